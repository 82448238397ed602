"""Invoices render names in all writing systems, and no character makes rendering fail."""

import re
from random import Random

import pypdfium2
import pytest
import typst
from msgspec import structs

from tests.support.invoices.business import text_of_pdf
from tests.support.invoices.random_invoices import NAMES_BY_SCRIPT, SELLER, any_invoice
from tests.support.pdf_fonts import system_fonts
from veltrix.features.invoices.branding import branding_template_data
from veltrix.features.invoices.content import InvoiceParty
from veltrix.features.invoices.layout import render_input_of
from veltrix.features.invoices.pdf import render_pdf, template
from veltrix.features.printing import typesetting
from veltrix.features.printing.typesetting import FONTS


def render_invoice(buyer, compiler=None):
    """Return the PDF of an invoice for this buyer. Without a compiler, it has only the shipped fonts."""
    invoice, texts = any_invoice(Random(3))
    texts = structs.replace(texts, seller=SELLER, buyer=InvoiceParty(buyer, city="X", country="DE"))
    compiler = compiler or typst.Compiler(font_paths=[FONTS], ignore_system_fonts=True)
    return render_pdf(compiler, template(), branding_template_data(), render_input_of(invoice, texts))


@pytest.mark.parametrize("script", NAMES_BY_SCRIPT)
def test_a_name_in_any_script_can_be_read(script, compiler_with_system_fonts):
    name = NAMES_BY_SCRIPT[script]
    assert name in text_of_pdf(render_invoice(name, compiler_with_system_fonts))


@pytest.mark.parametrize(
    "name",
    ["Ada 👨‍👩‍👧 🎉", "Bo \ue000 {x}", *NAMES_BY_SCRIPT.values(), "".join(map(chr, range(0x4E00, 0x4E60)))],
)
def test_invoice_renders_any_character_without_system_fonts(name):
    pdf = render_invoice(name)
    assert len(pypdfium2.PdfDocument(pdf)) >= 1
    assert "Harbour" in text_of_pdf(pdf)


def test_european_names_give_the_same_invoice_without_system_fonts(compiler_with_system_fonts):
    """Latin, Greek and Cyrillic letters come from the font that Veltrix ships."""
    name = "Łucja Nguyễn Ελένη Їжак"
    pdf = render_invoice(name)
    assert pdf == render_invoice(name, compiler_with_system_fonts)
    assert name in text_of_pdf(pdf)
    assert set(re.findall(rb"/FontName ?/\w+\+(\w+)", pdf)) == {b"NotoSans"}


def test_the_shipped_font_precedes_the_systems_version():
    """Of two fonts with the same name and style, Typst uses the first."""
    with system_fonts():
        fonts = typst.Fonts(include_system_fonts=False, font_paths=typesetting.font_folders()).fonts()
    paths = [font.path for font in fonts if font.family == "Noto Sans"]
    assert any(not path.startswith(str(FONTS)) for path in paths), "the system has a version too"
    assert set(paths[:2]) == {str(FONTS / f"NotoSans-{weight}.ttf") for weight in ("Regular", "Bold")}
