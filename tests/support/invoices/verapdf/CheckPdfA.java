import java.io.FileInputStream;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.verapdf.gf.foundry.VeraGreenfieldFoundryProvider;
import org.verapdf.pdfa.Foundries;
import org.verapdf.pdfa.flavours.PDFAFlavour;

/** Prints a line for each rule of PDF/A-3b that a file breaks, and at the end how many files it read. */
public class CheckPdfA {
    public static void main(String[] files) throws Exception {
        Logger.getLogger("org.verapdf").setLevel(Level.SEVERE);
        VeraGreenfieldFoundryProvider.initialise();
        for (String file : files) {
            try (var parser = Foundries.defaultInstance()
                            .createParser(new FileInputStream(file), PDFAFlavour.PDFA_3_B);
                    var validator = Foundries.defaultInstance()
                            .createValidator(PDFAFlavour.PDFA_3_B, false)) {
                for (var broken : validator.validate(parser).getTestAssertions()) {
                    System.out.println(file + ": " + broken.getRuleId().getClause() + " " + broken.getMessage());
                }
            }
        }
        System.out.println(files.length);
    }
}
