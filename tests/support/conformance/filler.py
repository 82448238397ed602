"""Builds values from type hints, so that no field has its default and a new field is filled by itself."""

from __future__ import annotations

import dataclasses
import itertools
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, date, datetime
from enum import Enum
from functools import cache, partial
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, TypeVar, Union, get_args, get_origin, get_type_hints

import msgspec

T = TypeVar("T")

_PARSED_TEXTS = {
    "time_zone": "Europe/Berlin",
    "starts_local": "2031-05-01T10:00",
    "ends_local": "2031-05-01T18:00",
    "time": "11:00",
    "hall": "[main]\nA: 1-99",
}
"""The values of the fields that a store parses."""
_SIMPLE_VALUES = (
    1,
    2,
    100,
    "de",
    "DE",
    "EUR",
    "1234",
    "#123456",
    "2031-05",
    "2031-05-01",
    "2031-05-01T10:00",
)
"""The candidates for a field whose constraints refuse an invented value."""
_INSTANT_MS = 1_900_000_000_000
"""Too large for a column of 32 bits."""
_EMPTY_TYPES = (NoneType, msgspec.UnsetType)
_hints_of = cache(partial(get_type_hints, include_extras=True))


def defaults_of(kind: Any) -> dict[str, Any] | None:
    """Return the default of each field of a dataclass, struct or named tuple; None for other types."""
    if not isinstance(kind, type):
        return None
    if dataclasses.is_dataclass(kind):
        return {field.name: field.default for field in dataclasses.fields(kind) if field.init}
    if issubclass(kind, msgspec.Struct):
        return {field.name: field.default for field in msgspec.structs.fields(kind)}
    if hasattr(kind, "_fields"):
        return {name: kind._field_defaults.get(name) for name in kind._fields}
    return None


class Filler:
    """Each number and text that it invents is unique, which exposes swapped columns and missed updates."""

    def __init__(self) -> None:
        self._numbers = itertools.count(2)
        self._enclosing: list[type] = []

    def __call__(self, kind: type[T], /, **given: Any) -> T:
        """Return a value of this type. `given` are the fields that a store's constraints dictate."""
        defaults = defaults_of(kind)
        if defaults is None:
            return self._value(kind, "value")
        self._enclosing.append(kind)
        invented = {
            name: self._value(_hints_of(kind)[name], name, default)
            for name, default in defaults.items()
            if name not in given
        }
        self._enclosing.pop()
        return kind(**invented, **given)

    def _value(self, hint: Any, name: str, default: Any = None) -> Any:
        origin, arguments = get_origin(hint), get_args(hint)
        if defaults_of(hint) is not None:
            return self(hint)
        if origin in (Union, UnionType):
            return next((self._value(kind, name, default) for kind in self._alternatives(hint)), default)
        if origin is Annotated:
            return _first_allowed(hint, default, self._value(arguments[0], name, default), *_SIMPLE_VALUES)
        if origin is Literal:
            return _other_than(default, arguments)
        if origin is None:
            return self._scalar(hint, name, default)
        if issubclass(origin, Mapping):
            return {self._value(arguments[0], name): item for item in self._items(arguments[1], name)}
        if origin is tuple and arguments[-1] is not Ellipsis:
            return tuple(self._value(argument, name) for argument in arguments)
        return (origin if origin in (tuple, set, frozenset) else list)(self._items(arguments[0], name))

    def _items(self, hint: Any, name: str) -> list[Any]:
        return [self._value(kind, name) for kind in self._alternatives(hint) * 2]

    def _alternatives(self, hint: Any) -> list[Any]:
        """Return the members of a union that hold a value. A type that contains itself does so only once."""
        kinds = get_args(hint) if get_origin(hint) in (Union, UnionType) else [hint]
        return [kind for kind in kinds if kind not in _EMPTY_TYPES and self._enclosing.count(kind) < 2]

    def _scalar(self, hint: Any, name: str, default: Any) -> Any:
        if hint is bool:
            return default is not True
        if issubclass(hint, Enum):
            return _other_than(default, hint)
        number = _other_than(default, self._numbers)
        text = _PARSED_TEXTS.get(name, f"{name}-é-{number}")
        return {
            int: _INSTANT_MS + number if name.endswith("_ms") else number,
            float: number + 0.1,
            date: date.fromordinal(number),
            datetime: datetime.fromtimestamp(number, UTC),
            str: text,
            Any: text,
            object: text,
            bytes: b"\0\xff" + text.encode(),
            msgspec.Raw: msgspec.Raw(msgspec.json.encode(text)),
        }[hint]


def _first_allowed(hint: Any, default: Any, *candidates: Any) -> Any:
    for value in candidates:
        with suppress(msgspec.ValidationError):
            msgspec.json.decode(msgspec.json.encode(value), type=hint)
            if value != default:
                return value
    raise AssertionError(f"add a value to _SIMPLE_VALUES that fits {hint}")


def _other_than(default: Any, values: Any) -> Any:
    return next((value for value in values if value != default), default)
