"""Formats and parses the texts, amounts and times in the form of the Tickets page."""

from __future__ import annotations

import re
from datetime import date, datetime, timedelta
from zoneinfo import ZoneInfo

from veltrix.formats.formatting.formats import format_amount_input
from veltrix.formats.formatting.formats import format_percent as written
from veltrix.formats.formatting.number_parsing import (
    ParseFailure,
    parse_amount,
    parse_count,
    parse_percent,
    whole_number,
)
from veltrix.formats.formatting.time_parsing import typed_instant
from veltrix.foundation.schemas.payment_methods import TextOut
from veltrix.pages.console.common.pages import Fields


def default_text(text: TextOut | None) -> str:
    """Return a translatable text in its default language, which is the language that the form edits."""
    return "" if text is None else text.values[text.default]


def amount_text(minor: int | None, currency: str, language: str) -> str:
    """Format an amount in minor units for an input field; empty for 0 or None."""
    return format_amount_input(minor, currency, language) if minor else ""


def percent_text(percent: float | None, language: str) -> str:
    """Format a percentage for an input field; empty for 0 or None."""
    return written(round(percent * 100), language) if percent else ""


def format_local_time(instant: str | None, zone: str) -> str:
    """Format an instant for a `datetime-local` input in the time zone `zone`."""
    return "" if instant is None else _moment(instant, zone).strftime("%Y-%m-%dT%H:%M")


def last_day(instant: str | None, zone: str) -> str:
    """Format a deadline as its last day, so that midnight counts as the previous day."""
    return "" if instant is None else f"{day_before(instant, zone):%Y-%m-%d}"


def day_before(instant: str, zone: str) -> date:
    """Return the local date of the moment just before `instant`."""
    return (_moment(instant, zone) - timedelta(microseconds=1)).date()


def _moment(instant: str, zone: str) -> datetime:
    return datetime.fromisoformat(instant).astimezone(ZoneInfo(zone))


class Row:
    """The submitted and original values of the form fields with a common prefix.

    Callers parse only changed fields, so that other values stay exactly as stored.
    """

    def __init__(self, fields: Fields, original: Fields, prefix: str = "") -> None:
        self._fields = fields
        self._original = original
        self.prefix = prefix
        self.language = fields.get("lang", "en")

    def rows(self, letter: str) -> list[Row]:
        """Return the nested rows whose prefix is `letter` and a number, in display order."""
        pattern = re.compile(rf"{re.escape(self.prefix + letter)}(\d{{1,4}})\.")
        numbers = {int(match[1]) for name in self._fields if (match := pattern.match(name))}
        rows = {
            number: Row(self._fields, self._original, f"{self.prefix}{letter}{number}.") for number in numbers
        }
        return [
            rows[number]
            for number in sorted(rows, key=lambda number: (rows[number].sort_position(number), number))
        ]

    @property
    def top_level_row(self) -> Row:
        """The top-level row that contains this row, such as `t0.` for `t0.s1.`."""
        return Row(self._fields, self._original, self.prefix.partition(".")[0] + ".")

    def sort_position(self, number: int) -> int:
        """Return the row's sort position, or `number` if the form has none."""
        position = whole_number(self.text("place"))
        return number if position is None else position

    def text(self, name: str) -> str:
        """Return a field's submitted text, stripped."""
        return self._fields.get(self.prefix + name, "").strip()

    def original_text(self, name: str) -> str:
        """Return a field's original text."""
        return self._original.get(self.prefix + name, "")

    def changed(self, *names: str) -> bool:
        """Return whether any of the named fields differs from its original value."""
        return any(self.text(name) != self.original_text(name) for name in names)

    def amount(self, name: str, currency: str) -> int | ParseFailure:
        """Parse an amount in minor units; 0 if the field is empty."""
        text = self.text(name)
        return parse_amount(text, currency, self.language) if text else 0

    def integer(self, name: str) -> int | ParseFailure | None:
        """Parse a whole number; None if the field is empty."""
        text = self.text(name)
        return parse_count(text) if text else None

    def percent(self, name: str) -> float | ParseFailure:
        """Parse a percentage; 0 if the field is empty."""
        text = self.text(name)
        hundredths = parse_percent(text, self.language) if text else 0
        return hundredths / 100 if isinstance(hundredths, int) else hundredths

    def instant(self, name: str, zone: str) -> str | None:
        """The time of a `datetime-local` input, or the end of the day of a `date` input."""
        return typed_instant(self.text(name), zone, end_of_day=True)
