"""Copies and inspects values, whether they are dataclasses or structs.

Stored values are structs, because a struct's field can have another name in Python than in the stored bytes.
"""

from __future__ import annotations

import dataclasses
from functools import cache
from typing import Any, NamedTuple, TypeVar, get_type_hints

from msgspec import Struct, structs

T = TypeVar("T")


class Field(NamedTuple):
    name: str
    stored_name: str
    default: Any
    marks: tuple[object, ...]
    """The metadata of an `Annotated` type."""


def replace(value: T, /, **changes: Any) -> T:
    """Return a copy with these fields changed. `scripts/private_members.py` checks their names and types."""
    copy: Any = structs.replace if isinstance(value, Struct) else dataclasses.replace
    changed: T = copy(value, **changes)
    return changed


def fields_of(kind: type) -> tuple[Field, ...]:
    """Return the fields of a type that is stored as a JSON object. Any other type has none."""
    return _cached_fields(kind)


@cache
def _cached_fields(kind: type) -> tuple[Field, ...]:
    if issubclass(kind, Struct) and not kind.__struct_config__.array_like:
        declared = [(field.name, field.encode_name, field.default) for field in structs.fields(kind)]
    elif dataclasses.is_dataclass(kind):
        declared = [(field.name, field.name, field.default) for field in dataclasses.fields(kind)]
    else:
        return ()
    hints = get_type_hints(kind, include_extras=True)
    return tuple(
        Field(name, stored_name, default, getattr(hints[name], "__metadata__", ()))
        for name, stored_name, default in declared
    )


def attribute_of(kind: type, stored_name: str) -> str:
    """Return Python's name for a stored or public field. Any other name is returned unchanged."""
    names = (field.name for field in fields_of(kind) if field.stored_name == stored_name)
    return next(names, stored_name)
