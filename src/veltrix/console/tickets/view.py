"""What the page Tickets shows of each ticket, extra and code before somebody opens it."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from datetime import date
from typing import NamedTuple

from veltrix.console.common.events import best
from veltrix.console.common.pages import Fields, Visitor
from veltrix.console.tickets.access_codes import sentence
from veltrix.console.tickets.form_fields import ROWS, currency_of
from veltrix.console.tickets.form_parsing import Sales
from veltrix.console.tickets.form_values import Row, day_before
from veltrix.console.tickets.ticket_types import (
    EVENT,
    Kind,
    closed_to_public,
    house_pool,
    is_over,
    kinds_of,
)
from veltrix.formatting.formats import amount, format_day, format_percent
from veltrix.formatting.number_parsing import ParseFailure


class RowView(NamedTuple):
    """A row of the page. `prefix` begins its fields' names; `steps` are the prefixes of its earlier prices.

    `sold` of `most` are sold, which is 0 without a limit. `badges` say what is special about it.
    """

    prefix: str
    key: str
    name: str
    about: str = ""
    price: str = ""
    sold: int = 0
    most: int = 0
    badges: tuple[str, ...] = ()
    steps: tuple[str, ...] = ()


class Views:
    """Makes the rows of an event for the page, with the fields as somebody typed them."""

    def __init__(self, visitor: Visitor, event: EVENT, fields: Fields, sales: Sales) -> None:
        self._words: Mapping[str, str] = visitor.text["tickets"]
        self._visitor = visitor
        self._event = event
        self._sales = sales
        self._form = Row(fields | {"lang": visitor.language}, {})
        self._closed = closed_to_public(event)
        self._now_ms = visitor.console.clock.now_ms()
        self._capacities = {pool["key"]: pool["capacity"] for pool in event["pools"]}
        self._kinds = {kind.key: kind for extras in ROWS.values() for kind in kinds_of(event, extras=extras)}
        self.names = {key: best(kind.last["title"], visitor) for key, kind in self._kinds.items()}

    def kinds(self, letter: str) -> list[RowView]:
        """The tickets, or the extras. What was removed after people could buy it is left out."""
        return [
            self._new(row, letter) if kind is None else self._known(row, kind)
            for row in self._form.rows(letter)
            if (kind := self._kinds.get(row.text("key"))) is None or not self._is_gone(kind)
        ]

    def choices(self, letters: str) -> dict[str, str]:
        """The names of tickets (`t`) and extras (`x`), also of new ones, to tick some of them."""
        rows = [each for letter in letters for each in self.kinds(letter)]
        return {each.key or f"+{self._form.text(each.prefix + 'new')}": each.name for each in rows}

    @property
    def shared(self) -> list[RowView]:
        """The capacities of all tickets together, and of several ones."""
        house, made = house_pool(self._event), []
        for row in self._form.rows("p"):
            pool = row.text("key")
            names = [
                name
                for key, name in self.names.items()
                if any(pool in each["pools"] for each in self._kinds[key].categories)
            ]
            text = self._words["seats_for"].format(names=", ".join(names) or pool)
            made.append(RowView(row.prefix, pool, self._words["seats"] if pool == house else text))
        return made

    def codes(self, letter: str) -> list[RowView]:
        """The single codes, or the batches."""
        known = {
            code.get("id") or code["key"]: (place, code)
            for place, code in enumerate(self._event["access_codes" if letter == "c" else "code_batches"], 1)
        }
        made = []
        for row in self._form.rows(letter):
            place, code = known.get(row.text("key"), (0, None))
            if code is None:
                made.append(RowView(row.prefix, "", row.text("code") or self._words[f"new_{letter}"]))
                continue
            name = code["label"] or self._words["code_named"].format(number=place)
            most = code["count"] if "count" in code else code["uses"] or 0
            about = sentence(code, self._words, self.names, self._closed, self)
            made.append(RowView(row.prefix, row.text("key"), name, about, sold=code["used"] or 0, most=most))
        return made

    # -- how a code's sentence writes numbers and days

    def percent(self, share: float) -> str:
        """A percentage."""
        return format_percent(round(share * 100), self._visitor.language)

    def amount(self, minor: int) -> str:
        """An amount in the event's currency."""
        return amount(minor, currency_of(self._event), self._visitor.language)

    def day(self, instant: str) -> str:
        """The last day before a time."""
        return format_day(day_before(instant, self._event["time_zone"]), self._visitor.language)

    # -- rows

    def _new(self, row: Row, letter: str) -> RowView:
        name = row.text("title") or self._words[f"new_{letter}"]
        return RowView(
            row.prefix, "", name, self._about(row, None), self._price(row), steps=_steps(row, letter)
        )

    def _known(self, row: Row, kind: Kind) -> RowView:
        capacity = self._capacities.get(kind.pool) or max(
            (self._capacities[pool] for pool in kind.last["pools"]), default=0
        )
        return RowView(
            row.prefix,
            kind.key,
            row.text("title") or self.names[kind.key],
            self._about(row, kind),
            self._price(row),
            sum(self._sales.taken.get(key, 0) for key in kind.keys),
            capacity,
            self._badges(kind),
            _steps(row, row.prefix[0]),
        )

    def _badges(self, kind: Kind) -> tuple[str, ...]:
        words, last = self._words, kind.last
        closed = last["hidden"] or kind.key in self._closed
        over = is_over(last, self._now_ms)
        return tuple(words[name] for name, shown in (("badge_code", closed), ("badge_off", over)) if shown)

    def _price(self, row: Row) -> str:
        """What it costs, as typed."""
        words, currency = self._words, self._form.text("currency")
        if row.text("least"):
            least = row.amount("least", currency)
            if least == 0:
                return words["price_open"]
            return words["price_from"].format(least=self._written(least, row.text("least")))
        return self._written(row.amount("price", currency), row.text("price"))

    def _written(self, minor: int | ParseFailure, typed: str) -> str:
        """An amount; as typed if it is none."""
        if not isinstance(minor, int):
            return typed
        return (
            amount(minor, self._form.text("currency"), self._visitor.language)
            if minor
            else self._words["free"]
        )

    def _about(self, row: Row, kind: Kind | None) -> str:
        """A line under the name: its earlier prices and what it goes with, or else its own line."""
        words, group = self._words, row.text("group")
        over = {step["key"] for step in (kind.steps if kind else ()) if is_over(step, self._now_ms)}
        parts = [self._step(step) for step in row.rows("s") if step.text("key") not in over]
        if group:
            count = sum(each.text("group") == group for each in self._form.rows("x"))
            parts.append(words["one_of" if count > 1 else "alone"].format(count=count, group=group))
        if names := [name for key, name in self.names.items() if row.text(f"for.{key}")]:
            parts.append(words["goes_with"].format(tickets=", ".join(names)))
        return " · ".join(filter(None, parts)) or row.text("summary")

    def _step(self, step: Row) -> str:
        """An earlier price, and until when it is; empty if nothing was typed."""
        words, ends = self._words, []
        if until := step.text("until"):
            with suppress(ValueError):
                until = format_day(date.fromisoformat(until), self._visitor.language)
            ends.append(words["until_day"].format(day=until))
        if sold := step.text("sold"):
            ends.append(words["until_sold"].format(count=sold))
        if not ends:
            return ""
        minor = step.amount("price", self._form.text("currency"))
        return f"{self._written(minor, step.text('price'))} {words['or'].join(ends)}"

    def _is_gone(self, kind: Kind) -> bool:
        """Whether it was removed after people could have bought it."""
        last = kind.last
        removed = last["hidden"] and last["needs_code"] and is_over(last, self._now_ms)
        return removed and not any(self._sales.wanted.get(key) for key in kind.keys)


def _steps(row: Row, letter: str) -> tuple[str, ...]:
    """The earlier prices in the form, or an empty row for the first one."""
    if letter != "t":
        return ()
    return tuple(each.prefix for each in row.rows("s")) or (f"{row.prefix}s0.",)
