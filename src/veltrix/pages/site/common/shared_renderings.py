"""Renders a template once for all visitors whose pages differ only in personal values, such as names and
links.

The personal values are replaced by placeholders before rendering, and filled in per request. All remaining
template values form the cache key. A personal value that was not replaced therefore only causes a cache miss,
and can never be shown to another visitor.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Any, Final, Generic, TypeVar

import msgspec
from markupsafe import Markup, escape

from veltrix.domain import limits

T = TypeVar("T")
SECOND_MS: Final = 1_000
MINUTE_MS: Final = 60_000
_DELIMITER: Final = "\0"  # encloses a placeholder; user input never contains this character


class PeriodCache(Generic[T]):
    """A cache that is cleared every `period_ms`, so that cached results may depend on the current time."""

    def __init__(self, period_ms: int) -> None:
        self._period_ms = period_ms
        self._period = 0
        self._results: dict[Hashable, T] = {}

    def get(self, key: Hashable, now_ms: int, make: Callable[[], T]) -> T:
        period = now_ms // self._period_ms
        if self._period != period or len(self._results) > limits.PAGES_CACHED:
            self._period, self._results = period, {}
        result = self._results.get(key)
        if result is None:
            result = self._results[key] = make()
        return result


class Placeholders:
    """Replaces one visitor's personal values with placeholders, and later fills them into the rendered page.

    `fields` maps each named tuple type to the indexes of the fields that contain personal values, directly or
    nested. A template may only print a placeholder or test whether it is empty.
    """

    def __init__(self, fields: Mapping[type, Sequence[int]]) -> None:
        self._fields = fields
        self._values: list[object] = []

    def insert(self, value: Any) -> Any:
        """Return a copy of `value` in which the personal values are recursively replaced by placeholders."""
        if not value:
            return value
        if isinstance(value, (str, int)):
            self._values.append(value)
            return f"{_DELIMITER}{len(self._values) - 1}{_DELIMITER}"
        if isinstance(value, list):
            return list(map(self.insert, value))
        if isinstance(value, dict):
            return {name: self.insert(item) for name, item in value.items()}
        items = list(value)
        for index in self._fields[type(value)]:
            if items[index]:
                items[index] = self.insert(items[index])
        return tuple.__new__(type(value), items)

    def fill(self, parts: Sequence[bytes]) -> bytes:
        """Join `parts`, which alternate between HTML and placeholder numbers, with the escaped values."""
        filled = list(parts)
        numbers = parts[1::2]
        escaped = {number: escape(self._values[int(number)]).encode() for number in set(numbers)}
        filled[1::2] = map(escaped.__getitem__, numbers)
        return b"".join(filled)


def field_indexes(names: Mapping[Any, str]) -> dict[type, list[int]]:
    """Convert space-separated field names to the indexes that `Placeholders` takes as `fields`."""
    return {kind: [kind._fields.index(name) for name in fields.split()] for kind, fields in names.items()}


class SharedRenderings:
    def __init__(self) -> None:
        self._parts = PeriodCache[list[bytes]](MINUTE_MS)

    def page(
        self, inputs: object, placeholders: Placeholders, now_ms: int, render: Callable[[], bytes]
    ) -> bytes:
        """Return the cached result of `render` with the placeholders filled in.

        The result of `render` must depend only on `inputs` and the current minute.
        """

        def split() -> list[bytes]:
            return render().split(_DELIMITER.encode())

        key = _cache_key(inputs)
        return placeholders.fill(split() if key is None else self._parts.get(key, now_ms, split))


def _cache_key(inputs: object) -> bytes | None:
    """Serialize the inputs as a cache key, or return None if they cannot be serialized."""
    try:
        return msgspec.msgpack.encode(inputs, enc_hook=_encodable)
    except (TypeError, OverflowError):
        return None


def _encodable(value: object) -> object:
    if isinstance(value, Mapping):  # such as a read-only default
        return dict(value)
    if isinstance(value, Markup):
        return msgspec.msgpack.Ext(0, value.encode())
    raise TypeError(f"{type(value)} cannot be compared")
