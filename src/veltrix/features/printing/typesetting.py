"""Renders PDFs and PNG previews with Typst, in a separate, resource-limited process (`ports/isolation.py`).

Content is passed to a template as JSON data and is never part of its source, so text cannot inject markup.
"""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, AsyncIterator, Iterable, Mapping
from functools import cache
from importlib.resources import files
from pathlib import PurePath
from typing import Any, BinaryIO, Final

import msgspec

from veltrix.features.printing.pdf_merging import PdfMerger, PdfPart, renumber_objects
from veltrix.formats.formatting.qr_codes import qr_code
from veltrix.foundation.jobs.runner import Throttle
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.observability.logging import get_logger
from veltrix.ports.isolation import Isolation, Limits, TaskFailed

_log = get_logger("registration")

_PDF_MEMORY_MAX_BYTES: Final = 4 * 1024**3  # address space; the text engine reserves more than it uses
_PDF_MAX_BYTES: Final = 64 * 1024 * 1024
_PDF_CPU_S: Final = 120
_PDF_TOTAL_S: Final = 300.0
_PDF_WARM_S: Final = 60.0

PDF: Final = "application/pdf"
FONTS: Final = PurePath(__file__).with_name("fonts")
PDF_LIMITS: Final = Limits(
    _PDF_MEMORY_MAX_BYTES,
    _PDF_MAX_BYTES,
    _PDF_CPU_S,
    _PDF_TOTAL_S,
    warm_s=_PDF_WARM_S,
)
_PICTOGRAPH: Final = (
    "(?![★☆♩-♯✓✗])[\u231a\u231b\u2328\u23cf\u23e9-\u23fa\u24c2\u25fb-\u25fe\u2600-\u27bf\u2934\u2935"
    "\u2b05-\u2b07\u2b1b\u2b1c\u2b50\u2b55\u3030\u303d\u3297\u3299\U0001f000-\U0001faff]"
)
"""Matches an emoji, except for common symbols such as ★ and ✓, which Typst's fonts include."""
_EMOJI: Final = re.compile(
    f'(?P<before>[" ]?)(?:{_PICTOGRAPH}[\ufe0e\ufe0f\u200d\U000e0020-\U000e007f]*+ ?)++'
)
"""A run of emoji with their invisible modifiers and joiners, and the space or quote before the run."""
_EMOJI_STYLE: Final = re.compile("[\ufe0e\ufe0f\u20e3]")
"""The variation selectors and the keycap mark, which style an ordinary character as an emoji."""


class RenderRequest(msgspec.Struct):
    """A template's name and its data. The `code` of each item in `people` becomes a QR code."""

    template: str
    data: dict[str, Any]
    first: int = 0
    """For a part of a merged PDF, the number from which its PDF objects are numbered, so that the parts do
    not collide. The output then begins with a line of JSON, a `PdfPart`.
    """
    dpi: int = 0
    """If set, the output is a PNG of the first page at this resolution."""


async def render_png(isolation: Isolation, template: str, data: Mapping[str, Any], dpi: int) -> bytes:
    """Return the first page as PNG. Raises `Problem`."""
    return await _render(isolation, RenderRequest(template, dict(data), dpi=dpi))


async def render_pdf(isolation: Isolation, template: str, data: Mapping[str, Any]) -> bytes:
    """Return a PDF made from a template. Raises `Problem`."""
    return await _render(isolation, RenderRequest(template, dict(data)))


async def render_pdf_in_parts(
    isolation: Isolation, template: str, parts: Iterable[Mapping[str, Any]], throttle: Throttle
) -> AsyncGenerator[bytes, None]:
    """Render and stream one PDF in parts, to limit memory use and the time to the first byte.

    Each part begins on a new page, whose number is added to its data as `first_page`. Raises `Problem`.
    """
    merger = PdfMerger()
    for data in parts:
        request = RenderRequest(template, {**data, "first_page": merger.pages + 1}, merger.next_object)
        await throttle()
        header, _, content = (await _render(isolation, request)).partition(b"\n")
        yield merger.add(msgspec.json.decode(header, type=PdfPart), content)
    yield merger.end()


async def _render(isolation: Isolation, request: RenderRequest) -> bytes:
    async def content() -> AsyncIterator[bytes]:
        yield msgspec.json.encode(request)

    try:
        with await isolation.run(write_pdf, content(), PDF_LIMITS) as output:
            return output.read()
    except TaskFailed as error:
        _log.warning("pdf_not_written", error=str(error))
        raise Problem("unavailable") from None


def pdf_response(content: bytes, name: str) -> HttpResponse:
    """Return a response with a PDF that browsers display inline."""
    return HttpResponse(200, content, [pdf_disposition(name)], PDF.encode())


def pdf_disposition(name: str) -> tuple[bytes, bytes]:
    """Return the Content-Disposition header of an inline PDF."""
    return b"content-disposition", f'inline; filename="{name}.pdf"'.encode()


def without_emoji(data: str) -> str:
    """Remove emoji from JSON, because most servers have no font for them. One space stays between words."""

    def gap(emoji: re.Match[str]) -> str:
        # A quote marks the start or end of a JSON string, where no space should remain.
        if emoji["before"] == '"':
            return '"'
        following = data[emoji.end() : emoji.end() + 1]
        return " " if following != '"' and (emoji[0].endswith(" ") or following.isalnum()) else ""

    return _EMOJI_STYLE.sub("", _EMOJI.sub(gap, data))


def font_folders() -> list[Any]:
    """Veltrix's fonts, and then the system's fonts for other scripts. In Typst's own order, the system's
    version of Noto Sans would replace ours."""
    import typst  # only the separate process needs its 60 MB

    return [FONTS, *sorted({PurePath(font.path).parent for font in typst.Fonts().fonts() if font.path})]


@cache
def typst_compiler() -> Any:
    """Return the compiler of this process, which reads the fonts once. Pass `sys_inputs` with each document,
    or it keeps the previous ones."""
    import typst

    return typst.Compiler(font_paths=font_folders(), ignore_system_fonts=True)


def write_pdf(source: BinaryIO, target: BinaryIO, _folder: str) -> None:
    """The entry point of the separate process: read a `RenderRequest`, and write its PDF or PNG."""
    request = msgspec.json.decode(source.read(), type=RenderRequest)
    for person in request.data.get("people", ()):
        if person.get("code"):
            person["code"] = qr_code(person["code"]).svg(border_modules=0)
    folder = files("veltrix.features.printing") / "templates"
    template = b"".join((folder / f"{name}.typ").read_bytes() for name in ("common", request.template))
    data = without_emoji(msgspec.json.encode(request.data).decode())
    if request.dpi:
        pages: Any = typst_compiler().compile(
            template, format="png", ppi=request.dpi, sys_inputs={"data": data}
        )
        target.write(pages if isinstance(pages, bytes) else pages[0])
        return
    is_part = request.first != 0  # of a merged PDF
    pdf = typst_compiler().compile(template, format="pdf", sys_inputs={"data": data}, pdf_tags=not is_part)
    assert isinstance(pdf, bytes), "a PDF is one file"
    if is_part:
        part, pdf = renumber_objects(pdf, request.first)
        target.write(msgspec.json.encode(part) + b"\n")
    target.write(pdf)
