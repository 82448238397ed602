"""Keeps a type's name in the API description independent of its name in Python."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from msgspec import Struct

S = TypeVar("S", bound=type[Struct])


def published_as(name: str) -> Callable[[S], S]:
    """Name a struct's OpenAPI component, from which generated clients take the names of their classes."""

    def rename(struct: S) -> S:
        struct.__name__ = name
        return struct

    return rename
