"""Sets a PDF with Typst, in a process of its own: see `ports/isolation.py`.

The content is data for a template and never part of its source, so text cannot become markup.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Iterable, Mapping
from importlib.resources import files
from typing import Any, BinaryIO, Final

import msgspec

from veltrix.domain import limits
from veltrix.formatting.qr_codes import qr_code
from veltrix.jobs.runner import GiveWay
from veltrix.observability.logging import get_logger
from veltrix.ports.isolation import Isolation, Limits, TaskFailed
from veltrix.printing.pdf_merging import JoinedPdf, Part, renumbered
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer

_log = get_logger("registration")

PDF: Final = "application/pdf"
PDF_LIMITS: Final = Limits(
    limits.PDF_MEMORY_MAX_BYTES, limits.PDF_MAX_BYTES, limits.PDF_CPU_S, limits.PDF_TOTAL_S
)


class PrintOrder(msgspec.Struct):
    """The template, and its data. Texts below the key `code` become QR codes.

    `first` is for parts of a joined PDF: the number of its first object. The output begins with a `Part`.
    With `dpi`, the output is a picture of the first page.
    """

    template: str
    data: dict[str, Any]
    first: int = 0
    dpi: int = 0


async def picture(isolation: Isolation, template: str, data: Mapping[str, Any], dpi: int) -> bytes:
    """The first page as PNG. Raises `Problem`."""
    return await _written(isolation, PrintOrder(template, dict(data), dpi=dpi))


async def typeset(isolation: Isolation, template: str, data: Mapping[str, Any]) -> bytes:
    """A PDF made from a template. Raises `Problem`."""
    return await _written(isolation, PrintOrder(template, dict(data)))


async def typeset_parts(
    isolation: Isolation, template: str, parts: Iterable[Mapping[str, Any]], give_way: GiveWay
) -> AsyncGenerator[bytes, None]:
    """One PDF that is set and sent in parts, so that memory and the time until something arrives stay small.

    Each part begins on a new page, whose number its data gets as `first_page`. Raises `Problem`.
    """
    joined = JoinedPdf()
    for data in parts:
        order = PrintOrder(template, {**data, "first_page": joined.pages + 1}, joined.next_object)
        await give_way()
        head, _, content = (await _written(isolation, order)).partition(b"\n")
        yield joined.add(msgspec.json.decode(head, type=Part), content)
    yield joined.end()


async def _written(isolation: Isolation, order: PrintOrder) -> bytes:
    async def content() -> AsyncIterator[bytes]:
        yield msgspec.json.encode(order)

    try:
        with await isolation.run(write_pdf, content(), PDF_LIMITS) as written:
            return written.read()
    except TaskFailed as error:
        _log.warning("pdf_not_written", error=str(error))
        raise Problem("unavailable") from None


def pdf_answer(content: bytes, name: str) -> Answer:
    """A PDF that browsers open."""
    return Answer(200, content, [pdf_name(name)], PDF.encode())


def pdf_name(name: str) -> tuple[bytes, bytes]:
    """The header with the name of a PDF that browsers open."""
    return b"content-disposition", f'inline; filename="{name}.pdf"'.encode()


def write_pdf(source: BinaryIO, target: BinaryIO, _folder: str) -> None:
    """Read a `PrintOrder`, and write its PDF. The task of the separate process."""
    import typst  # only this process needs its 60 MB

    order = msgspec.json.decode(source.read(), type=PrintOrder)
    for each in order.data.get("people", ()):
        if each.get("code"):
            each["code"] = qr_code(each["code"]).svg(border_modules=0)
    folder = files("veltrix.printing") / "templates"
    template = b"".join((folder / f"{name}.typ").read_bytes() for name in ("common", order.template))
    data = msgspec.json.encode(order.data).decode()
    if order.dpi:
        pages: Any = typst.compile(template, format="png", ppi=order.dpi, sys_inputs={"data": data})
        target.write(pages if isinstance(pages, bytes) else pages[0])
        return
    written = typst.compile(template, format="pdf", sys_inputs={"data": data}, pdf_tags=not order.first)
    assert isinstance(written, bytes), "a PDF is one file"
    if order.first:
        part, written = renumbered(written, order.first)
        target.write(msgspec.json.encode(part) + b"\n")
    target.write(written)
