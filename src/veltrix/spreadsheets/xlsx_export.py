"""Exports as .xlsx: sends the rows to a separate process, which writes the file."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Iterable
from typing import Any, BinaryIO, Final, NamedTuple

import msgspec

from veltrix.domain import limits
from veltrix.formatting.sanitizing import prose
from veltrix.observability.logging import get_logger
from veltrix.ports.isolation import Isolation, Limits, TaskFailed
from veltrix.spreadsheets.exported_columns import AMOUNTS
from veltrix.spreadsheets.xlsx_writer import Column, Kind, WriteOrder, write_export
from veltrix.web.problems import Problem

_log = get_logger("registration")

XLSX: Final = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"
_CHUNK_BYTES: Final = 256 * 1024
_LIMITS: Final = Limits(
    limits.SPREADSHEET_MEMORY_MAX_BYTES,
    limits.SPREADSHEET_WRITE_FILE_MAX_BYTES,
    limits.SPREADSHEET_WRITE_CPU_S,
    limits.SPREADSHEET_WRITE_TOTAL_S,
)
_KINDS: Final = {
    **dict.fromkeys(("seats", "version", "number"), Kind.NUMBER),
    **dict.fromkeys(("hold_deadline", "decided_at", "changed_at", "checked_in_at"), Kind.TIME),
    **dict.fromkeys(AMOUNTS, Kind.PRICE),
}
_encoder = msgspec.json.Encoder()


class Sheet(NamedTuple):
    """A sheet of a workbook: its columns, and its rows in pages."""

    order: WriteOrder
    pages: AsyncIterator[list[list[Any]]]


def order_of(names: Iterable[str], time_zone: str) -> WriteOrder:
    """The order for a sheet with these fields of an export."""
    columns = [Column(AMOUNTS.get(name, name), _KINDS.get(name, Kind.TEXT)) for name in names]
    return WriteOrder(columns, time_zone)


async def write_workbook(isolation: Isolation, *sheets: Sheet) -> BinaryIO:
    """A workbook. The caller closes it. Raises `Problem`."""

    async def content() -> AsyncIterator[bytes]:
        for sheet in sheets:
            yield _encoder.encode(sheet.order) + b"\n"
            async for page in sheet.pages:
                yield b"".join([_encoder.encode(list(map(_shown, row))) + b"\n" for row in page])

    try:
        return await isolation.run(write_export, content(), _LIMITS)
    except TaskFailed as error:
        _log.warning("spreadsheet_not_written", error=str(error))
        raise Problem("unavailable") from None


def _shown(value: Any) -> Any:
    return prose(value) if isinstance(value, str) else value  # spreadsheets display soft hyphens


async def chunks(file: BinaryIO) -> AsyncGenerator[bytes, None]:
    """The file in chunks."""
    while part := file.read(_CHUNK_BYTES):
        yield part
