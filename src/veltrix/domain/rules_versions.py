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
