"""Parses and formats durations and sizes with units, such as "250 ms" and "64 KiB"."""

from __future__ import annotations

import re
from decimal import Decimal
from typing import Final

DURATION_UNITS_S: Final[dict[str, Decimal]] = {
    "ms": Decimal("0.001"),
    "s": Decimal(1),
    "min": Decimal(60),
    "h": Decimal(3600),
    "d": Decimal(86_400),
}
SIZE_UNITS_BYTES: Final[dict[str, Decimal]] = {
    "B": Decimal(1),
    "KiB": Decimal(1024),
    "MiB": Decimal(1024**2),
    "GiB": Decimal(1024**3),
    "kB": Decimal(1000),
    "MB": Decimal(1000**2),
    "GB": Decimal(1000**3),
}

# The limit of 12 digits keeps huge numbers from costing time.
_AMOUNT = re.compile(r"(\d{1,12}(?:\.\d{1,9})?)\s*([A-Za-zµ]*)", re.ASCII)


class InvalidAmount(ValueError):
    """The text is not an amount with a known unit; the message says why."""


def _parse(text: str, units: dict[str, Decimal], what: str) -> Decimal:
    match = _AMOUNT.fullmatch(text.strip())
    if match is None:
        raise InvalidAmount(f"is not {what}")
    number, unit = match.groups()
    if not unit:
        raise InvalidAmount(f"has no unit ({', '.join(units)})")
    if unit not in units:
        raise InvalidAmount(f"has the unknown unit {unit!r} (known are {', '.join(units)})")
    return Decimal(number) * units[unit]


def parse_duration_s(text: str) -> float:
    """Seconds in a duration such as "250 ms"; the space may be left out."""
    return float(_parse(text, DURATION_UNITS_S, "a duration"))


def parse_size_bytes(text: str) -> int:
    """Bytes in a size such as "64 KiB"; the space may be left out."""
    size = _parse(text, SIZE_UNITS_BYTES, "a size")
    if size != size.to_integral_value():
        raise InvalidAmount("is not a whole number of bytes")
    return int(size)


def _format_amount(amount: Decimal, units: dict[str, Decimal]) -> str:
    """Format an amount in the largest unit that gives a whole number, else in the smallest."""
    smallest = min(units, key=units.__getitem__)
    for unit in sorted(units, key=units.__getitem__, reverse=True):
        count = amount / units[unit]
        if amount and count == count.to_integral_value():
            return f"{int(count)} {unit}"
    return f"{(amount / units[smallest]).normalize():f} {smallest}"


def show_duration(seconds: float) -> str:
    """A duration as it would be written in the configuration."""
    return "0 s" if seconds == 0 else _format_amount(Decimal(str(seconds)), DURATION_UNITS_S)


def show_size(size_bytes: int) -> str:
    """A size as it would be written in the configuration."""
    binary = {unit: SIZE_UNITS_BYTES[unit] for unit in ("B", "KiB", "MiB", "GiB")}
    return "0 B" if size_bytes == 0 else _format_amount(Decimal(size_bytes), binary)
