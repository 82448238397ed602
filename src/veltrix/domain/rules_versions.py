"""The differences between the two versions of the business rules, `BASE_RULES` and `NEWEST_RULES`.

Replaying the log must reproduce the original decisions, so every change of behaviour belongs to a rules
version, which each partition adopts separately. Both versions share the same code, and differ only as listed
here.

For a partition at the base version, `as_read_by` removes a command's new fields, so the command is decided as
the previous release decided it. Where behaviour changes without a new field, the rule asks
`Context.has(Fix.…)`.

A partition adopts a version only after all processes support it. `NEWEST_RULES` therefore also shows that no
process of the previous release will read a new kind of stored record.
"""

from __future__ import annotations

from enum import Enum, unique
from typing import Any, Final

from msgspec import UNSET

from veltrix.domain.commands import AdoptRules, ChangeEvent, Command, CreateEvent
from veltrix.domain.events.event import SETTINGS, EventSpec
from veltrix.domain.limits import BASE_RULES, NEWEST_RULES
from veltrix.domain.values import fields_of


class Since:
    TRANSFER_SPLITS_ORDER: Final = 4  # a transferred ticket becomes a separate registration
    WAITLIST_BY_POOL: Final = 4  # people wait only for the pools that lack seats
    TRANSFER_SPLITS_HOLD: Final = 6  # a ticket that awaits payment is split off by a transfer too
    JOURNAL: Final = 11  # the accounting journal
    RESTORE_PRECAUTIONS: Final = 11  # a restore begins new ranges of invoice and ticket numbers
    RECORD_WEBHOOKS: Final = 11
    GUEST_LIST_IMPORTS: Final = 12  # imports map statuses and deduct partial payments
    TASK_WEBHOOKS: Final = 12
    TABLES: Final = 13  # seating plans can have tables
    NOTE_CHANGES: Final = 14
    STORED_VAT: Final = 15  # no process loses an event's VAT history
    IMPORTS_WITHOUT_EMAIL: Final = 16
    CONSENT_WORDINGS: Final = 16  # every process asks each wording of a question in a booking


NEW_COMMANDS: Final[dict[type[Command], int]] = {}
"""The first version of each command that the base version lacks."""

NEW_FIELDS: Final[dict[type, dict[str, int]]] = {
    EventSpec: {
        setting.attribute: setting.since for setting in SETTINGS.values() if setting.since > BASE_RULES
    }
}
"""The first version of each field that the base version lacks in a command, in `EventSpec`, or in a part."""


@unique
class Fix(Enum):
    """A change in how existing commands are decided, from version `since`.

    Each member is a pair of `since` and `summary`, the label under which `veltrix doctor` lists the change.
    """

    RESCHEDULING = 13, "rescheduling, cancelling after the end, and events that span their slots"
    BOOKING_BY_TRANSFER = 13, "one bank transfer for several dates"
    POSTPONEMENT = 14, "postponing without a date, and moving an unattended event for 90 days"
    INVOICES_NAME_SLOTS = 14, "invoices that name each workshop and its day"
    UNKNOWN_TIMES = 15, "postponed events whose old date counts for nothing, and courses that pause"
    SERVICE_FROM_JOINING = 15, "invoices whose period begins when a waiting buyer joins a course"
    VAT_KEEPS_SPLIT = 15, "VAT corrections that keep the split of earlier sales"
    DEADLINES_FROM_ENTRY = 16, "refund deadlines that count from each ticket's entry slot"

    def __init__(self, since: int, summary: str) -> None:
        self.since = since
        self.summary = summary


def required_rules(command: Command) -> int:
    """Return the rules version that a partition must have adopted before it gets this command."""
    if isinstance(command, AdoptRules):
        return 0
    is_new = type(command) in NEW_COMMANDS or as_read_by(BASE_RULES, command) != command
    return NEWEST_RULES if is_new else BASE_RULES


def as_read_by(version: int, command: Command) -> Command:
    """Return the command without the fields that were introduced after this rules version."""
    # Most commands set no field that was added after the base version, and need not be rebuilt.
    has_new_field = any(getattr(command, name) is not UNSET for name in NEW_FIELDS.get(type(command), ()))
    # These two commands contain an event's settings, in which newer fields may be nested.
    if has_new_field or isinstance(command, CreateEvent | ChangeEvent):
        command = _without_newer_fields(version, command)
    return command


def _without_newer_fields(version: int, value: Any) -> Any:
    """Rebuild the value recursively, so that the fields which this version lacks get their defaults."""
    if isinstance(value, tuple):
        return tuple(_without_newer_fields(version, item) for item in value)
    if not (fields := fields_of(type(value))):
        return value
    first_versions = NEW_FIELDS.get(type(value), {})
    known_fields = {
        field.name: _without_newer_fields(version, getattr(value, field.name))
        for field in fields
        if first_versions.get(field.name, 0) <= version
    }
    return type(value)(**known_fields)
