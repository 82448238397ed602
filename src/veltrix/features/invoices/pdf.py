"""Renders invoices as PDF/A-3, an archival format that can embed the invoice's machine-readable XML.

The server calls `render_pdfs`, which runs `write_invoices` in a separate process. There the typesetter Typst
fills in the template, and `_with_metadata` labels the XML as the Factur-X standard requires, so that
accounting software finds it.

Only data that was frozen when the invoice was issued is used, so the invoice always looks the same.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from importlib.resources import files
from typing import Any, BinaryIO, Final, NamedTuple

import msgspec

from veltrix.features.invoices.content import InvoiceBranding, Profile
from veltrix.features.printing.typesetting import PDF_LIMITS, typst_compiler, without_emoji
from veltrix.foundation.web.problems import Problem
from veltrix.ports.isolation import Isolation, TaskFailed

_PDF_IDLE_S: Final = 3_600.0  # the timeout for PDFs that are rendered at idle priority

_MISSING_GLYPH_ERROR: Final = re.compile(r'the text `"(.+?)"` could not be displayed')
_UNICODE_ESCAPE: Final = re.compile(r"\\u\{([0-9a-f]+)\}")
_ATTEMPTS_MAX: Final = 20
"""The number of attempts to render before all `_RARE_CHARACTERS` are replaced at once."""
_RARE_CHARACTERS: Final = re.compile("[\u0590-\u1dff\u2190-\U0010ffff]")
"""Characters that Typst's fonts may lack: all but European letters, punctuation and currency signs."""
_BACKGROUND_LIMITS: Final = replace(PDF_LIMITS, total_s=_PDF_IDLE_S, background=True)
# The PDF object with the XMP metadata. Group 1 is its object number, and group 2 its XML.
_METADATA: Final = re.compile(
    rb"(\d+) 0 obj\s*<</Length \d+/Type/Metadata/Subtype/XML>>\s*stream\r?\n(.*?)\r?\nendstream", re.DOTALL
)
# Group 1 is the byte offset of the cross-reference table, which says where each object starts.
_STARTXREF: Final = re.compile(rb"startxref\s+(\d+)\s+%%EOF\s*$")
_TRAILER: Final = re.compile(rb"trailer\s*<<(.*?)>>\s*startxref", re.DOTALL)
_SCHEMAS: Final = b"<pdfaExtension:schemas><rdf:Bag>"
_NAMESPACE: Final = "urn:factur-x:pdfa:CrossIndustryDocument:invoice:1p0#"
_PROPERTIES: Final = {
    "DocumentFileName": "The name of the embedded XML document",
    "DocumentType": "The type of the hybrid document",
    "Version": "The version of the standard",
    "ConformanceLevel": "The profile of the XML document",
}


class _Embedding(NamedTuple):
    """The metadata of the embedded XML invoice, in the order of `_PROPERTIES`."""

    file_name: str
    document_type: str
    version: str
    level: str


_FACTUR_X: Final = _Embedding(
    file_name="factur-x.xml", document_type="INVOICE", version="1.0", level="EN 16931"
)
_XRECHNUNG: Final = _Embedding(
    file_name="xrechnung.xml", document_type="INVOICE", version="3.0", level="XRECHNUNG"
)


class InvoiceRenderInput(msgspec.Struct):
    """An invoice to render: its template data, date, electronic form (`xml`) and branding (`look`)."""

    data: dict[str, Any]
    date: str
    xml: str = ""
    look: InvoiceBranding | None = None
    profile: Profile | None = None


BrandingData = Mapping[InvoiceBranding | None, dict[str, Any]]
"""The template data of each branding. It is shared between invoices because logos are large."""


class _RenderRequest(msgspec.Struct):
    """The input of the rendering process: one organizer's branding data and invoices."""

    brandings: list[tuple[InvoiceBranding | None, dict[str, Any]]]
    invoices: list[InvoiceRenderInput]


async def render_pdfs(
    isolation: Isolation,
    brandings: BrandingData,
    invoices: Sequence[InvoiceRenderInput],
    *,
    background: bool = False,
) -> list[bytes]:
    """Return the PDF of each invoice. `background` renders at low priority. Raises `Problem`."""

    async def content() -> AsyncIterator[bytes]:
        yield msgspec.json.encode(_RenderRequest(list(brandings.items()), list(invoices)))

    try:
        with await isolation.run(
            write_invoices, content(), _BACKGROUND_LIMITS if background else PDF_LIMITS
        ) as output:
            sizes = msgspec.json.decode(output.readline(), type=list[int])
            return [output.read(size) for size in sizes]
    except TaskFailed:
        raise Problem("unavailable") from None


def write_invoices(source: BinaryIO, target: BinaryIO, _folder: str) -> None:
    """Read a `_RenderRequest`, and write a line with the PDF sizes followed by the PDFs.

    Runs in the separate process.
    """
    request = msgspec.json.decode(source.read(), type=_RenderRequest)
    compiler = typst_compiler()
    source_text = template()
    brandings = dict(request.brandings)
    pdfs = [
        render_pdf(compiler, source_text, brandings[invoice.look], invoice) for invoice in request.invoices
    ]
    target.write(msgspec.json.encode([len(pdf) for pdf in pdfs]) + b"\n")
    target.writelines(pdfs)


def template() -> bytes:
    """Return the Typst source of the invoice template."""
    common = files("veltrix.features.printing") / "templates" / "common.typ"
    invoice = files("veltrix.features.invoices") / "templates" / "invoice.typ"
    return common.read_bytes() + invoice.read_bytes()


def render_pdf(compiler: Any, source: bytes, branding: dict[str, Any], invoice: InvoiceRenderInput) -> bytes:
    """Render one invoice.

    PDF/A forbids characters that no font can show, so these are replaced. The embedded XML keeps them.
    """
    day = datetime.fromisoformat(invoice.date).replace(tzinfo=UTC)
    date = {"date": [day.year, day.month, day.day]}
    invoice_json = without_emoji(msgspec.json.encode(invoice.data | date).decode())
    # Merge the two JSON objects as text, so that the large logo is not scanned for emoji.
    data = f"{msgspec.json.encode(branding).decode()[:-1]},{invoice_json[1:]}"
    embedding = _XRECHNUNG if invoice.profile is Profile.XRECHNUNG else _FACTUR_X

    def typeset(data: str) -> bytes:
        output = compiler.compile(
            input=source,
            format="pdf",
            sys_inputs={"data": data, "xml": invoice.xml, "xml_name": embedding.file_name},
            pdf_standards=["a-3b"],
            timestamp=round(day.timestamp()),
        )
        assert isinstance(output, bytes), "a PDF is one file"
        return output

    for _ in range(_ATTEMPTS_MAX):
        try:
            pdf = typeset(data)
            break
        except RuntimeError as error:  # the base class of Typst's errors
            missing = _missing_glyph_replacements(getattr(error, "diagnostic", ""))
            if not missing:
                raise
            data = data.translate(missing)
    else:  # Typst reports only some missing characters per attempt
        pdf = typeset(_RARE_CHARACTERS.sub(lambda match: _replacement(match[0]), data))
    return _with_metadata(pdf, embedding) if invoice.xml else pdf


def _missing_glyph_replacements(diagnostic: str) -> dict[int, str]:
    """Return a translation table for the characters that Typst has no font for."""
    escaped = "".join(_MISSING_GLYPH_ERROR.findall(diagnostic))
    characters = _UNICODE_ESCAPE.sub(lambda match: chr(int(match[1], 16)), escaped)
    return {ord(character): _replacement(character) for character in characters if not character.isascii()}


def _replacement(character: str) -> str:
    """Return a question mark for a letter or digit, and "" for anything else, such as an emoji."""
    return "?" if unicodedata.category(character)[0] in "LN" else ""


def _with_metadata(pdf: bytes, embedding: _Embedding) -> bytes:
    """Add the metadata that points to the embedded XML invoice, which Typst cannot write.

    Editing the metadata in place would shift the byte offsets of later objects. So this is an incremental PDF
    update: it appends a new object with the same number, a cross-reference table for that object, and a
    trailer whose `/Prev` points to the original table.
    """
    metadata_match, startxref, trailer = _METADATA.search(pdf), _STARTXREF.search(pdf), _TRAILER.search(pdf)
    assert metadata_match and startxref and trailer and _SCHEMAS in metadata_match[2], (
        "Typst writes plain metadata and one table"
    )
    values = "".join(
        f"<fx:{name}>{value}</fx:{name}>" for name, value in zip(_PROPERTIES, embedding, strict=True)
    )
    # PDF/A allows custom properties only if the metadata also declares them in an extension schema.
    properties = "".join(
        '<rdf:li rdf:parseType="Resource">'
        f"<pdfaProperty:name>{name}</pdfaProperty:name>"
        "<pdfaProperty:valueType>Text</pdfaProperty:valueType>"
        "<pdfaProperty:category>external</pdfaProperty:category>"
        f"<pdfaProperty:description>{meaning}</pdfaProperty:description></rdf:li>"
        for name, meaning in _PROPERTIES.items()
    )
    schema = (
        '<rdf:li rdf:parseType="Resource">'
        "<pdfaSchema:schema>Factur-X PDFA Extension Schema</pdfaSchema:schema>"
        f"<pdfaSchema:namespaceURI>{_NAMESPACE}</pdfaSchema:namespaceURI>"
        f"<pdfaSchema:prefix>fx</pdfaSchema:prefix><pdfaSchema:property><rdf:Seq>{properties}</rdf:Seq>"
        "</pdfaSchema:property></rdf:li>"
    )
    description = (
        f'<rdf:Description rdf:about="" xmlns:fx="{_NAMESPACE}">{values}</rdf:Description></rdf:RDF>'
    )
    metadata = metadata_match[2].replace(_SCHEMAS, _SCHEMAS + schema.encode(), 1)
    metadata = metadata.replace(b"</rdf:RDF>", description.encode(), 1)
    object_header = b"%s 0 obj\n<</Length %d/Type/Metadata/Subtype/XML>>\nstream\n" % (
        metadata_match[1],
        len(metadata),
    )
    original = pdf if pdf.endswith(b"\n") else pdf + b"\n"
    updated_body = original + object_header + metadata + b"\nendstream\nendobj\n"
    xref_table = b"xref\n%s 1\n%010d 00000 n\r\n" % (metadata_match[1], len(original))
    new_trailer = b"trailer\n<<%s/Prev %s>>\nstartxref\n%d\n%%%%EOF\n" % (
        trailer[1],
        startxref[1],
        len(updated_body),
    )
    return updated_body + xref_table + new_trailer
