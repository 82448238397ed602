"""The column names of Veltrix's own exports. The importer recognizes them, so an export can be imported
again."""

from __future__ import annotations

from typing import Final

REGISTRATION_COLUMNS: Final = (
    "id", "arrival", "status", "name", "email", "locale", "seats", "categories", "source", "external_ref",
    "hold_deadline", "decided_at", "changed_at", "version", "erased",
)  # fmt: skip
MONEY_COLUMNS: Final = ("total_minor", "paid_minor", "due_minor", "currency", "reference")
"""The money columns at the end of an export by registration."""
DRAW_COLUMNS: Final = ("entry", "draw_place")
"""The columns that follow `MONEY_COLUMNS` if the event has a draw."""
TICKET_COLUMNS: Final = (
    "registration", "arrival", "registration_status", "number", "category", "status", "amount_minor",
    "currency", "ticket", "checked_in_at", "name", "email", "contact_name", "contact_email", "erased",
)  # fmt: skip
DAY_PREFIX: Final = "days."
"""The prefix of the per-day check-in time columns at the end of an export by ticket."""
AMOUNT_COLUMNS: Final = {
    "amount_minor": "price",
    "total_minor": "total",
    "paid_minor": "paid",
    "due_minor": "due",
}
"""Columns in minor units, and their names in workbooks, which show them as amounts."""
_IMPORTED_COLUMNS: Final = {"name", "email", "locale", "category", "categories"}
EXPORT_ONLY_COLUMNS: Final = frozenset(
    {
        *REGISTRATION_COLUMNS,
        *TICKET_COLUMNS,
        *MONEY_COLUMNS,
        *DRAW_COLUMNS,
        *AMOUNT_COLUMNS.values(),
        "spot",
        "slot",
        "slot_starts_at",
        "addon_to",
        "price_minor",
        "note",
        "tags",
    }
    - _IMPORTED_COLUMNS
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
