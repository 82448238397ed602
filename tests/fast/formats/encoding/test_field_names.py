"""Records the names and the order of all fields that are stored or sent."""

from __future__ import annotations

import pkgutil
from collections.abc import Iterable, Iterator
from dataclasses import fields, is_dataclass
from importlib import import_module
from typing import Any, get_args, get_origin, get_type_hints

from msgspec import Struct

from tests.support.goldens import Goldens
from veltrix.domain.outcomes import Decision

PACKAGES = ("domain", "formats", "ports", "foundation", "features", "pages", "services")


def structs_of(package: str) -> Iterator[type[Struct]]:
    for module in pkgutil.walk_packages(import_module(package).__path__, f"{package}."):
        for value in vars(import_module(module.name)).values():
            if isinstance(value, type) and value.__module__ == module.name and issubclass(value, Struct):
                yield value


def with_their_parts(roots: Iterable[type]) -> set[type]:
    """Return these types, and all structs and dataclasses that their fields can contain."""
    found: set[type] = set()
    hints: list[Any] = list(roots)
    while hints:
        hint = hints.pop()
        if get_origin(hint) is not None:
            hints += get_args(hint)
        elif (
            isinstance(hint, type) and hint not in found and (issubclass(hint, Struct) or is_dataclass(hint))
        ):
            found.add(hint)
            hints += get_type_hints(hint).values()
    return found


def encoded_names(kind: type) -> Iterable[str]:
    if not issubclass(kind, Struct):
        return [field.name for field in fields(kind)]
    if kind.__struct_config__.array_like:
        return [f"[{len(kind.__struct_fields__)} values]"]
    return kind.__struct_encode_fields__


def test_encoded_field_names_are_as_recorded(goldens: Goldens):
    """A line may gain fields at its end. To rename a field in Python, declare it with `field(name=...)`."""
    structs = [struct for package in PACKAGES for struct in structs_of(f"veltrix.{package}")]
    lines = sorted(
        " ".join([f"{kind.__name__}:", *encoded_names(kind)])
        for kind in with_their_parts([Decision, *structs])
    )
    goldens.check("field_names.txt", "".join(f"{line}\n" for line in lines).encode())
