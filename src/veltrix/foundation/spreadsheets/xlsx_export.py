"""Creates .xlsx workbooks for exports and reports: streams the rows to a separate process (`xlsx_writer.py`),
which writes the file."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator
from typing import Any, BinaryIO, Final, NamedTuple

import msgspec

from veltrix.domain import limits
from veltrix.formats.formatting.sanitizing import sanitize_multiline
from veltrix.foundation.spreadsheets.xlsx_writer import SheetSpec, write_export
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import Headers, StreamingResponse
from veltrix.observability.logging import get_logger
from veltrix.ports.isolation import Isolation, Limits, TaskFailed

_log = get_logger("registration")

_SPREADSHEET_WRITE_CPU_S: Final = 900
_SPREADSHEET_WRITE_TOTAL_S: Final = 3_600.0
_SPREADSHEET_WRITE_FILE_MAX_BYTES: Final = 4 * 1024 * 1024 * 1024

XLSX: Final = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"
_CHUNK_BYTES: Final = 256 * 1024
_LIMITS: Final = Limits(
    limits.SPREADSHEET_MEMORY_MAX_BYTES,
    _SPREADSHEET_WRITE_FILE_MAX_BYTES,
    _SPREADSHEET_WRITE_CPU_S,
    _SPREADSHEET_WRITE_TOTAL_S,
)
_encoder = msgspec.json.Encoder()


class Sheet(NamedTuple):
    """A sheet of a workbook: its columns, and its rows in pages."""

    spec: SheetSpec
    pages: AsyncIterator[list[list[Any]]]


async def write_workbook(isolation: Isolation, *sheets: Sheet) -> BinaryIO:
    """Write the sheets and return the open file, which the caller must close. Raises `Problem`."""

    async def content() -> AsyncIterator[bytes]:
        for sheet in sheets:
            yield _encoder.encode(sheet.spec) + b"\n"
            async for page in sheet.pages:
                yield b"".join([_encoder.encode(list(map(_clean_cell, row))) + b"\n" for row in page])

    try:
        return await isolation.run(write_export, content(), _LIMITS)
    except TaskFailed as error:
        _log.warning("spreadsheet_not_written", error=str(error))
        raise Problem("unavailable") from None


def _clean_cell(value: Any) -> Any:
    return sanitize_multiline(value) if isinstance(value, str) else value  # spreadsheets display soft hyphens


async def chunks(file: BinaryIO) -> AsyncGenerator[bytes, None]:
    while part := file.read(_CHUNK_BYTES):
        yield part


def download(workbook: BinaryIO, headers: Headers) -> StreamingResponse:
    """The response that streams a written workbook, and then closes it."""
    return StreamingResponse(lambda: chunks(workbook), XLSX.encode(), headers, on_close=workbook.close)
