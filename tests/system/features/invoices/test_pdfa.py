"""Validates invoices as PDF/A-3b with veraPDF."""

import subprocess
from random import Random

import pytest
from msgspec import structs

from tests.support.invoices.random_invoices import NAMES_BY_SCRIPT, any_invoice
from tests.support.paths import SUPPORT
from tests.support.programs import installed, program
from veltrix.domain.values import replace
from veltrix.features.invoices.branding import branding_template_data
from veltrix.features.invoices.content import InvoiceParty
from veltrix.features.invoices.layout import render_input_of
from veltrix.features.invoices.pdf import render_pdf, template
from veltrix.formats.formatting.formats import STANDARD_LANGUAGES

VERAPDF_DIR = SUPPORT / "invoices" / "verapdf"
INVOICES_PER_LANGUAGE = 4


def broken_rules(files):
    """Return the rule violations that veraPDF reports for these files."""
    jars = installed("verapdf")
    java = [program("java"), "-cp", f"{jars}/*", str(VERAPDF_DIR / "CheckPdfA.java"), *map(str, files)]
    lines = subprocess.run(java, check=True, capture_output=True, text=True, timeout=600).stdout.splitlines()
    assert lines[-1] == str(len(files))
    return lines[:-1]


@pytest.mark.slow
def test_invoices_with_non_latin_names_and_emoji_are_valid_pdfa(tmp_path, compiler_with_system_fonts):
    random = Random(5)
    compiler = compiler_with_system_fonts
    files = []
    for language in STANDARD_LANGUAGES:
        for _ in range(INVOICES_PER_LANGUAGE):
            invoice, texts = any_invoice(random)
            name = f"{random.choice([*NAMES_BY_SCRIPT.values()])} 🎉"
            texts = structs.replace(texts, buyer=InvoiceParty(name, city="Wien", country="AT"))
            render_input = render_input_of(replace(invoice, language=language), texts)
            files.append(tmp_path / f"{language}-{len(files)}.pdf")
            files[-1].write_bytes(render_pdf(compiler, template(), branding_template_data(), render_input))
    corrupted = tmp_path / "wrong.pdf"
    corrupted.write_bytes(files[0].read_bytes().replace(b"fx:ConformanceLevel", b"fx:ConformanceLevle"))
    violations = broken_rules([*files, corrupted])
    assert violations, "veraPDF must reject the corrupted file"
    assert [violation for violation in violations if not violation.startswith(str(corrupted))] == []
