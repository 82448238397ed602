"""Declares an event's simple boolean and integer settings, which have the same name in every layer.

Serialization, range validation, API conversion, copying and the console's form are all derived from the
declaration.
"""

from __future__ import annotations

from dataclasses import dataclass, field, fields
from types import MappingProxyType
from typing import Final, Literal, TypeVar

T = TypeVar("T", bound=int | None)

ADDED_LATER: Final = MappingProxyType({"added_later": True})
"""Metadata of fields that were added after the first release. Their defaults are not written, so old events
keep their bytes, and a replay compares equal."""


@dataclass(frozen=True, slots=True)
class Setting:
    """A setting's default and its inclusive range, from `least` to `most`."""

    default: int | None
    since: int
    """The first version of the business rules that supports a value other than the default."""
    least: Literal[0, 1]
    most: int

    @property
    def is_switch(self) -> bool:
        return isinstance(self.default, bool)


def setting(
    default: T, *, since: int, least: Literal[0, 1] = 0, most: int = 1, added_later: bool = True
) -> T:
    """Declare a dataclass field of `EventSpec` as a setting. For `added_later`, see `ADDED_LATER`."""
    metadata = {"added_later": added_later, "setting": Setting(default, since, least, most)}
    return field(default=default, metadata=metadata)


def settings_of(spec: type) -> dict[str, Setting]:
    return {entry.name: entry.metadata["setting"] for entry in fields(spec) if "setting" in entry.metadata}
