"""Resolves an entered time zone, such as `America/New York` or `Berlin`, to its IANA name."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from functools import cache
from importlib.resources import files
from typing import Final

_GAP: Final = re.compile(r"[\s_]+")
_SLASH: Final = re.compile(r"[\s_]*/[\s_]*")


def resolve_time_zone(text: str) -> str:
    """The IANA name, or the unchanged text if no zone matches."""
    return _zones().get(_folded(text), text)


def _folded(text: str) -> str:
    return _GAP.sub("_", _SLASH.sub("/", text.strip())).casefold()


@cache
def _zones() -> Mapping[str, str]:
    """All zones by their names, and by their cities where only one zone has that city."""
    names = (files("tzdata") / "zones").read_text("ascii").split()
    cities = Counter(_folded(name.rpartition("/")[2]) for name in names)
    by_city = {_folded(name.rpartition("/")[2]): name for name in names if "/" in name}
    by_unique_city = {city: name for city, name in by_city.items() if cities[city] == 1}
    return by_unique_city | {_folded(name): name for name in names}
