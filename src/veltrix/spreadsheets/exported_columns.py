"""The columns of our own exports. Lists with them can be imported again."""

from __future__ import annotations

from typing import Final

REGISTRATION_COLUMNS: Final = (
    "id", "arrival", "status", "name", "email", "locale", "seats", "categories", "source", "external_ref",
    "hold_deadline", "decided_at", "changed_at", "version", "erased",
)  # fmt: skip
MONEY_COLUMNS: Final = ("total_minor", "paid_minor", "due_minor", "currency", "reference")
"""At the end of an export by registration."""
SEAT_COLUMNS: Final = (
    "registration", "arrival", "registration_status", "number", "category", "status", "amount_minor",
    "currency", "ticket", "checked_in_at", "name", "email", "contact_name", "contact_email", "erased",
)  # fmt: skip
AMOUNTS: Final = {"amount_minor": "price", "total_minor": "total", "paid_minor": "paid", "due_minor": "due"}
"""Columns in minor units, and their names in workbooks, which show them as amounts."""
_PEOPLE: Final = {"name", "email", "locale", "category", "categories"}
OTHERS: Final = frozenset(
    {*REGISTRATION_COLUMNS, *SEAT_COLUMNS, *MONEY_COLUMNS, *AMOUNTS.values(), "note", "tags"} - _PEOPLE
)
"""The columns that say nothing about people, tickets or answers."""
KNOWING: Final = (
    *("id", "registration", "registration_status", "status"),
    *("contact_name", "contact_email", "erased"),
)
"""The columns beside names, tickets and answers that say what a row is."""


def is_export(heading: list[str]) -> bool:
    """Whether a list has the columns of an export: by registration, or by seat."""
    names = {cell.strip() for cell in heading}
    return {"arrival", "status", "erased"} <= names and bool({"id", "registration"} & names)
