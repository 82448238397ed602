"""Declares an event's simple boolean and integer settings, which have the same name in every layer.

Serialization, range validation, API conversion, copying and the console's form are all derived from the
declaration.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Final, Literal, TypeVar

from veltrix.domain.limits import BASE_RULES
from veltrix.domain.values import Field, fields_of, replace

T = TypeVar("T")

_ADDED_LATER: Final = "added later"

AddedLater = Annotated[T, _ADDED_LATER]
"""The type of a field that stored events may lack. Its default is not written, so those events keep their
bytes, and a replay compares equal."""


@dataclass(frozen=True, slots=True)
class Setting:
    """Annotates a field of `EventSpec` as a setting, whose inclusive range is `least` to `most`.

    `settings_of` takes `attribute` and `default` from the field.
    """

    since: int = BASE_RULES
    """The first supported rules version that accepts a value other than the default."""
    least: Literal[0, 1] = 0
    most: int = 1
    added_later: bool = True
    """See `AddedLater`."""
    attribute: str = ""
    default: int | None = None

    @property
    def is_switch(self) -> bool:
        return isinstance(self.default, bool)


def is_added_later(field: Field) -> bool:
    return any(
        mark.added_later if isinstance(mark, Setting) else mark == _ADDED_LATER for mark in field.marks
    )


def settings_of(spec: type) -> dict[str, Setting]:
    """Return the settings by their name in storage, the API and forms."""
    return {
        field.stored_name: replace(mark, attribute=field.name, default=field.default)
        for field in fields_of(spec)
        for mark in field.marks
        if isinstance(mark, Setting)
    }
