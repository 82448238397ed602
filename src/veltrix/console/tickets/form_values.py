"""How the form of the page Tickets writes texts, amounts and times, and reads them."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import date, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

from veltrix.console.common.pages import Fields
from veltrix.console.setup.event_presets import kept_translations
from veltrix.formatting.formats import format_amount_input
from veltrix.formatting.formats import format_percent as written
from veltrix.formatting.number_parsing import (
    ParseFailure,
    parse_amount,
    parse_count,
    parse_percent,
    whole_number,
)
from veltrix.formatting.time_parsing import typed_instant
from veltrix.schemas.payment_methods import TextOut


def plain(text: TextOut | None) -> str:
    """A text in its first language, which the form edits."""
    return "" if text is None else text.values[text.default]


def worded(before: Mapping[str, Any] | None, text: str, language: str) -> Any:
    """A text as edited. People's translations stay; a new one is in the page's language."""
    if not text:
        return None
    default = language if before is None else before["default"]
    others = {} if before is None else kept_translations(before, text)
    return {"default": default, "values": others | {default: text}}


def amount_text(minor: int | None, currency: str, language: str) -> str:
    """An amount as people type it; empty for none."""
    return format_amount_input(minor, currency, language) if minor else ""


def percent_text(percent: float | None, language: str) -> str:
    """A percentage as people type it; empty for none."""
    return written(round(percent * 100), language) if percent else ""


def local(instant: str | None, zone: str) -> str:
    """A time as `datetime-local` inputs have it, in the event's time zone."""
    return "" if instant is None else _moment(instant, zone).strftime("%Y-%m-%dT%H:%M")


def last_day(instant: str | None, zone: str) -> str:
    """The last day before a time: who sells until midnight means the day before."""
    return "" if instant is None else f"{day_before(instant, zone):%Y-%m-%d}"


def day_before(instant: str, zone: str) -> date:
    """The day that ends with a time, or during it."""
    return (_moment(instant, zone) - timedelta(microseconds=1)).date()


def _moment(instant: str, zone: str) -> datetime:
    return datetime.fromisoformat(instant).astimezone(ZoneInfo(zone))


class Row:
    """The fields of one row, beside what they were when nobody had changed them.

    What somebody did not change is not read, so that it stays exactly as it is.
    """

    def __init__(self, fields: Fields, shown: Fields, prefix: str = "") -> None:
        self._fields = fields
        self._shown = shown
        self.prefix = prefix
        self.language = fields.get("lang", "en")

    def rows(self, letter: str) -> list[Row]:
        """The rows of a kind within this one, in the order in which they are shown."""
        pattern = re.compile(rf"{re.escape(self.prefix + letter)}(\d{{1,4}})\.")
        numbers = {int(match[1]) for name in self._fields if (match := pattern.match(name))}
        rows = {
            number: Row(self._fields, self._shown, f"{self.prefix}{letter}{number}.") for number in numbers
        }
        return [rows[number] for number in sorted(rows, key=lambda each: (rows[each].place(each), each))]

    @property
    def outermost(self) -> Row:
        """The row of the ticket that this row belongs to."""
        return Row(self._fields, self._shown, self.prefix.partition(".")[0] + ".")

    def place(self, number: int) -> int:
        """Where it stands among the others; its number if nobody says so."""
        place = whole_number(self.text("place"))
        return number if place is None else place

    def text(self, name: str) -> str:
        """What somebody typed."""
        return self._fields.get(self.prefix + name, "").strip()

    def before(self, name: str) -> str:
        """What stood there."""
        return self._shown.get(self.prefix + name, "")

    def changed(self, *names: str) -> bool:
        """Whether one of these fields is different now."""
        return any(self.text(name) != self.before(name) for name in names)

    def amount(self, name: str, currency: str) -> int | ParseFailure:
        """An amount in minor units; nothing is free."""
        text = self.text(name)
        return parse_amount(text, currency, self.language) if text else 0

    def whole(self, name: str) -> int | ParseFailure | None:
        """A number, if there is one."""
        text = self.text(name)
        return parse_count(text) if text else None

    def percent(self, name: str) -> float | ParseFailure:
        """A percentage; nothing is 0."""
        text = self.text(name)
        hundredths = parse_percent(text, self.language) if text else 0
        return hundredths / 100 if isinstance(hundredths, int) else hundredths

    def instant(self, name: str, zone: str) -> str | None:
        """The time of a `datetime-local` input, or the end of the day of a `date` input."""
        return typed_instant(self.text(name), zone, end_of_day=True)
