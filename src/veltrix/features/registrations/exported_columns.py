"""The columns of exports in the formats `csv`, `excel` and `xlsx`. The importer recognizes them, so an export
can be imported again.

Imported tickets keep their add-ons, seats and time slots. If a `readable` workbook ends with columns of keys,
the importer reads those instead of the labels. Orders that such a workbook shows as unpaid stay unpaid, and
settled ones are not billed again.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum, auto
from operator import attrgetter
from typing import Any, Final, NamedTuple

from veltrix.foundation.spreadsheets.column_types import ColumnType


class ColumnGroup(Enum):
    """Adjacent columns, which an export has or lacks depending on its rows and its event."""

    REGISTRATION = auto()
    TICKET = auto()
    NOTES = auto()
    MONEY = auto()
    DRAW = auto()
    PLACES = auto()
    REFERRAL = auto()


class ExportColumn(NamedTuple):
    name: str
    kind: ColumnType = ColumnType.TEXT
    cell: Callable[[Any], Any] | None = None
    """Extracts the cell from a `RegistrationOut` or an `ExportedTicket`. None reads the attribute `name`."""
    workbook_name: str = ""
    """The column's name in workbooks, if that differs because they show amounts instead of minor units."""

    def cell_getter(self) -> Callable[[Any], Any]:
        return self.cell or attrgetter(self.name)


def _of_contact(field: str) -> Callable[[Any], Any]:
    return lambda row: getattr(row.contact, field) if row.contact else None


def _of_payment(field: str) -> Callable[[Any], Any]:
    return lambda row: getattr(row.payment, field) if row.payment else None


def _of_draw_entry(field: str) -> Callable[[Any], Any]:
    return lambda row: getattr(row.entry, field) if row.entry and row.entry.listed else None


def _active_ticket_types(row: Any) -> list[str]:
    return [ticket.ticket_type for ticket in row.items if ticket.status == "active"]


COLUMNS: Final[dict[ColumnGroup, tuple[ExportColumn, ...]]] = {
    ColumnGroup.REGISTRATION: (
        ExportColumn("id"),
        ExportColumn("arrival"),
        ExportColumn("status"),
        ExportColumn("name", cell=_of_contact("name")),
        ExportColumn("email", cell=_of_contact("email")),
        ExportColumn("locale", cell=_of_contact("locale")),
        ExportColumn("seats", ColumnType.NUMBER, lambda row: len(_active_ticket_types(row))),
        ExportColumn("categories", cell=lambda row: " ".join(_active_ticket_types(row))),
        ExportColumn("source"),
        ExportColumn("external_ref"),
        ExportColumn("hold_deadline", ColumnType.TIME),
        ExportColumn("decided_at", ColumnType.TIME),
        ExportColumn("changed_at", ColumnType.TIME),
        ExportColumn("version", ColumnType.NUMBER),
        ExportColumn("erased"),
    ),
    ColumnGroup.TICKET: (
        ExportColumn("registration"),
        ExportColumn("arrival"),
        ExportColumn("registration_status"),
        ExportColumn("number", ColumnType.NUMBER),
        ExportColumn("category", cell=attrgetter("ticket_type")),
        ExportColumn("status"),
        ExportColumn("amount_minor", ColumnType.PRICE, workbook_name="price"),
        ExportColumn("currency"),
        ExportColumn("ticket", cell=attrgetter("ticket_code")),
        ExportColumn("checked_in_at", ColumnType.TIME),
        ExportColumn("name"),
        ExportColumn("email"),
        ExportColumn("contact_name"),
        ExportColumn("contact_email"),
        ExportColumn("erased"),
    ),
    ColumnGroup.NOTES: (
        ExportColumn("note", cell=lambda row: row.note or ""),
        ExportColumn("tags", cell=lambda row: ", ".join(row.tags or [])),
    ),
    ColumnGroup.MONEY: (
        ExportColumn("total_minor", ColumnType.PRICE, _of_payment("total_minor"), workbook_name="total"),
        ExportColumn("paid_minor", ColumnType.PRICE, _of_payment("paid_minor"), workbook_name="paid"),
        ExportColumn("due_minor", ColumnType.PRICE, _of_payment("due_minor"), workbook_name="due"),
        ExportColumn("currency", cell=_of_payment("currency")),
        ExportColumn("reference", cell=_of_payment("reference")),
    ),
    ColumnGroup.DRAW: (
        ExportColumn("entry", cell=_of_draw_entry("id")),
        ExportColumn("draw_place", cell=_of_draw_entry("place")),
    ),
    ColumnGroup.PLACES: (
        ExportColumn("slot"),
        ExportColumn("slot_starts_at"),
        ExportColumn("spot", cell=attrgetter("seat")),
        ExportColumn("addon_to"),
        ExportColumn("price_minor", cell=lambda row: str(row.amount_minor)),
    ),
    ColumnGroup.REFERRAL: (ExportColumn("referral", cell=lambda row: row.referral or None),),
}
_IMPORTED_COLUMNS: Final = {"name", "email", "locale", "category", "categories"}
EXPORT_ONLY_COLUMNS: Final = frozenset(
    name
    for group in COLUMNS.values()
    for column in group
    for name in (column.name, column.workbook_name)
    if name and name not in _IMPORTED_COLUMNS
)
"""Export columns that an import does not map to fields, and does not report as unknown."""
ROW_IDENTITY_COLUMNS: Final = (
    *("id", "registration", "registration_status", "number", "status"),
    *("contact_name", "contact_email", "erased"),
)
"""Export columns from which an import learns a row's registration, status and contact."""


def is_export(heading: list[str]) -> bool:
    """Whether a header row is that of an export, by registration or by ticket."""
    names = {cell.strip() for cell in heading}
    return {"arrival", "status", "erased"} <= names and bool({"id", "registration"} & names)
