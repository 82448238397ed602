"""Reads the tickets and extras of the page Tickets from its form."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from itertools import pairwise
from typing import Any, Final, NamedTuple

from veltrix.console.common.forms import short_name, unique
from veltrix.console.tickets.form_fields import HIDDEN, ROWS, currency_of
from veltrix.console.tickets.form_values import Row, worded
from veltrix.console.tickets.tax_parts import scaled_parts, with_part
from veltrix.console.tickets.ticket_types import (
    CATEGORY,
    EVENT,
    Kind,
    house_pool,
    is_over,
    kinds_of,
    step_pool,
)
from veltrix.formatting.number_parsing import ParseFailure

_NEW: Final[Mapping[str, Any]] = {
    "title": None, "price": {"amount_minor": 0, "currency": "EUR"}, "opens_at": None, "closes_at": None,
    "summary": None, "addon_to": None, "group": None, "hidden": False, "after": None, "tax_percent": 0.0,
    "minimum_minor": None, "needs_code": False, "tax_parts": [], "worth_minor": None, "card": None,
}  # fmt: skip
_SHARED: Final = ("summary", "hidden", "needs_code", "tax_percent", "opens_at")
"""What all prices of a ticket have in common."""
_LAST_PLACES: Final = {
    "": "title", "/price": "price", "/minimum_minor": "least", "/tax_percent": "tax", "/opens_at": "opens",
    "/closes_at": "closes", "/summary": "summary", "/group": "group", "/pools": "seats",
    "/tax_parts": "part_price", "/worth_minor": "worth",
}  # fmt: skip
_STEP_PLACES: Final = {
    "": "price",
    "/price": "price",
    "/title": "title",
    "/closes_at": "until",
    "/pools": "sold",
}


class Sales(NamedTuple):
    """The tickets by category: those that have a place, and with them those that wait for one."""

    taken: Mapping[str, int]
    wanted: Mapping[str, int]


class Offer:
    """The tickets and extras of an event, with what a form changes."""

    def __init__(self, event: EVENT, form: Row, now_ms: int, sales: Sales) -> None:
        self._event = event
        self._draft: bool = event["status"] == "draft"  # later, tickets keep their currency and capacities
        self._now = datetime.fromtimestamp(now_ms // 1000, UTC).isoformat()
        self._now_ms = now_ms
        self._sales = sales
        self._currency = (form.text("currency") if self._draft else "") or currency_of(event)
        self._recoined = self._draft and form.changed("currency")
        self._known = {kind.key: kind for extras in ROWS.values() for kind in kinds_of(event, extras=extras)}
        self._house = house_pool(event)
        self._kinds: list[list[CATEGORY]] = []
        self._for_all: set[str] = set()
        self._new_names: dict[str, str] = {}
        self._moved = False
        self._fields: dict[str, str] = {}
        self.boxes: dict[str, str] = {}
        """The boxes that remove a ticket, by its categories."""
        self.pools: dict[str, dict[str, Any]] = {each["key"]: dict(each) for each in event["pools"]}
        self._taken = {*self.pools, *(each["key"] for each in event["categories"])}
        for row in form.rows("p"):
            self._read_shared(row)

    def read(self, row: Row, *, extra: bool) -> None:
        """Read the row of a ticket or an extra. A new row that nobody filled in is left out."""
        kind = self._known.get(row.text("key"))
        if row.text("gone") and self._removed(row, kind):
            return
        if kind is None and not row.text("title") and not row.text("price"):
            return
        self._moved = self._moved or (kind is not None and row.changed("place"))
        last = self._ticket(row, kind, extra=extra)
        steps = self._steps(row, kind, last)
        if steps:
            last["after"] = steps[-1]["key"]
        elif kind is not None and kind.steps:
            last["after"] = kind.steps[0]["after"]
        self._kinds.append([*steps, last])
        self._new_names[last["key"]] = f"+{row.text('new')}"
        self._name_fields(last, row, _LAST_PLACES)
        if not row.text("who"):
            self._for_all.update(each["key"] for each in self._kinds[-1])

    # -- what was read

    @property
    def categories(self) -> list[CATEGORY]:
        """All prices of all tickets and extras."""
        return [category for kind in self._kinds for category in kind]

    @property
    def keys(self) -> list[str]:
        """The keys of all tickets and extras."""
        return [kind[-1]["key"] for kind in self._kinds]

    @property
    def costs(self) -> bool:
        """Whether something has to be paid."""
        return any(
            each["price"]["amount_minor"] or each["minimum_minor"] is not None for each in self.categories
        )

    def all_prices(self, keys: Collection[str]) -> list[str]:
        """The categories of these tickets and extras."""
        return [category["key"] for kind in self._kinds if kind[-1]["key"] in keys for category in kind]

    def chosen(self, row: Row, *, before: bool = False) -> list[str]:
        """The tickets and extras that are ticked in a row. Those that are new have no key in the form yet."""
        if before:
            return [key for key in self.keys if row.before(f"for.{key}")]
        return [key for key in self.keys if row.text(f"for.{key}") or row.text(f"for.{self._new_names[key]}")]

    def mentioned(self, keys: list[str]) -> list[str]:
        """These categories without those that are gone, and with the new prices of their tickets."""
        there = {each["key"] for each in self.categories}
        known = {each["key"] for each in self._event["categories"]}
        return [key for key in keys if key in there] + [k for k in self.all_prices(keys) if k not in known]

    def is_for_all(self, category: CATEGORY) -> bool:
        """Whether the form says that everybody can buy it."""
        return category["key"] in self._for_all

    def in_order(self) -> list[CATEGORY]:
        """All categories; in their old order, if nobody moved, added or removed one."""
        before = [each["key"] for each in self._event["categories"]]
        made = {each["key"]: each for each in self.categories}
        if made.keys() == set(before) and not self._moved:
            return [made[key] for key in before]
        return [*made.values()]

    def places(self) -> dict[str, str]:
        """The fields of the form by JSON pointer."""
        places = {"/categories": next(iter(self.boxes.values()), "")}  # if none is left
        for index, category in enumerate(self.in_order()):
            for end in _LAST_PLACES | _STEP_PLACES:
                if field := self._fields.get(f"{category['key']}{end}"):
                    places[f"/categories/{index}{end}"] = field
        for index, pool in enumerate(self.pools):
            if field := self._fields.get(f"pool {pool}"):
                places[f"/pools/{index}"] = field
        return places

    # -- how it is read

    def _read_shared(self, row: Row) -> None:
        """The seats that several tickets share. Tickets without a limit of their own follow them."""
        pool = self.pools.get(row.text("key"))
        if pool is None or not row.changed("seats"):
            return
        before = pool["capacity"]
        self._resize(pool["key"], row, "seats")
        for kind in self._known.values():
            own = self.pools.get(kind.pool)
            if pool["key"] == self._house and own is not None and own["capacity"] >= before:
                own["capacity"] = self.pools[pool["key"]]["capacity"]

    def _resize(self, pool: str, row: Row, name: str) -> None:
        """Set a capacity as typed; without a number, to that of all tickets together."""
        self._fields[f"pool {pool}"] = row.prefix + name
        capacity: Any = row.whole(name)
        if capacity is None:
            house = self.pools.get(self._house)
            capacity = ParseFailure("missing") if house is None or pool == self._house else house["capacity"]
        users = (each["key"] for each in self._event["categories"] if pool in each["pools"])
        sold = sum(self._sales.taken.get(key, 0) for key in users)
        if isinstance(capacity, int) and capacity < sold:
            capacity = ParseFailure("fewer_than_sold", count=sold)
        self.pools[pool] = {"key": pool, "capacity": capacity}

    def _removed(self, row: Row, kind: Kind | None) -> bool:
        """Remove a ticket that nobody could buy yet. Later it ends and is hidden instead."""
        if kind is None:
            return True
        if self._draft:
            for pool in (kind.pool, *(step_pool(step, kind.last) for step in kind.steps)):
                self.pools.pop(pool, None)
        self.boxes |= dict.fromkeys(kind.keys, f"{row.prefix}gone")
        return self._draft

    def _ticket(self, row: Row, kind: Kind | None, *, extra: bool) -> CATEGORY:
        """The category with the last price."""
        made = self._new(row, extra=extra) if kind is None else dict(kind.last)
        zone = self._event["time_zone"]
        if row.changed("title") or kind is None:
            text = row.text("title")
            made["title"] = worded(made["title"], text, row.language) if text else ParseFailure("missing")
        if row.changed("summary"):
            made["summary"] = worded(made["summary"], row.text("summary"), row.language)
        if row.changed("price", "least") or self._recoined:
            self._set_price(row, made)
        if row.changed("tax"):
            made["tax_percent"] = row.percent("tax")
        if row.changed("part", "part_price", "part_tax"):
            made["tax_parts"] = with_part(row, made)
        if row.changed("worth"):
            worth = row.amount("worth", made["price"]["currency"])
            made["worth_minor"] = worth if row.text("worth") else None
        if row.changed("opens"):
            made["opens_at"] = row.instant("opens", zone)
        if row.changed("closes", "off"):
            made["closes_at"] = row.instant("closes", zone)
        if row.changed("who"):
            made |= {"hidden": row.text("who") == HIDDEN, "needs_code": bool(row.text("who"))}
        if kind is not None and row.changed("seats"):
            self._limit(row, kind.pool, made)
        if extra:
            self._set_extra(row, made)
        if row.text("gone"):
            made |= {"hidden": True, "needs_code": True}
        return made | self._end(row, made)

    def _new(self, row: Row, *, extra: bool) -> CATEGORY:
        """A new ticket or extra. It has a capacity of its own, so that it can be limited later too."""
        key = self._key(short_name(row.text("title")) or "ticket")
        self._resize(key, row, "seats")
        pools = [key] if extra or not self._house else [self._house, key]
        price = {"amount_minor": 0, "currency": self._currency}
        return {**_NEW, "key": key, "pools": pools, "price": price, "addon_to": [] if extra else None}

    def _key(self, wanted: str) -> str:
        key = unique(wanted, self._taken)
        self._taken.add(key)
        return key

    def _set_price(self, row: Row, made: CATEGORY) -> None:
        """The price, or the usual price and the least that people can choose."""
        currency = self._currency if self._recoined else made["price"]["currency"]
        price, least = row.amount("price", currency), None
        if row.text("least"):
            least = row.amount("least", currency)
            price = price or least
        made |= {"price": {"amount_minor": price, "currency": currency}, "minimum_minor": least}

    def _set_extra(self, row: Row, made: CATEGORY) -> None:
        """What only extras have: the group of which people choose one, and the tickets that it goes with."""
        if row.changed("group"):
            made["group"] = short_name(row.text("group")) or None
        if self.chosen(row) != self.chosen(row, before=True):
            made["addon_to"] = self.all_prices(self.chosen(row))
        elif made["addon_to"]:
            made["addon_to"] = self.mentioned(made["addon_to"]) or ParseFailure("no_ticket_left")

    def _limit(self, row: Row, pool: str, made: CATEGORY) -> None:
        """Limit a ticket that exists. Once people can buy it, only its number can change."""
        if pool:
            self._resize(pool, row, "seats")
        elif self._draft:
            pool = self._key(made["key"])
            self._resize(pool, row, "seats")
            made["pools"] = [*made["pools"], pool]
        else:
            made["pools"] = ParseFailure("late_limit")

    def _steps(self, row: Row, kind: Kind | None, last: CATEGORY) -> list[CATEGORY]:
        """The categories with the prices before the last one."""
        known = {} if kind is None else {each["key"]: each for each in kind.steps}
        made: list[CATEGORY] = []
        for inner in row.rows("s"):
            step = known.get(inner.text("key"))
            if inner.text("until") or inner.text("sold") or inner.text("price"):
                made.append(self._step(row, inner, step, last))
            elif step is not None and not self._draft:  # it was on sale, and ends now
                made.append(
                    step | {"closes_at": step["closes_at"] if is_over(step, self._now_ms) else self._now}
                )
            elif step is not None:
                self.pools.pop(step_pool(step, last), None)
        for before, each in pairwise(made):
            each["after"] = before["key"]
        return made

    def _step(self, row: Row, inner: Row, step: CATEGORY | None, last: CATEGORY) -> CATEGORY:
        """An earlier price of a ticket: until a day, until so many are sold, or both."""
        made = (
            dict(step)
            if step
            else {**last, "key": self._key(last["key"]), "after": None, "minimum_minor": None}
        )
        made |= {name: last[name] for name in _SHARED}
        if step is None or inner.changed("title") or row.changed("title"):
            own = inner.text("title")
            made["title"] = (
                worded(step["title"] if step else None, own, row.language) if own else last["title"]
            )
        if step is None or inner.changed("price") or self._recoined:
            currency = last["price"]["currency"]
            made["price"] = {"amount_minor": inner.amount("price", currency), "currency": currency}
        made |= {
            "tax_parts": scaled_parts(last, made["price"]["amount_minor"]),
            "worth_minor": last["worth_minor"],
        }
        if step is None or inner.changed("until"):
            made["closes_at"] = inner.instant("until", self._event["time_zone"])
        self._limit_step(inner, step, made, last)
        if made["closes_at"] is None and not inner.text("sold"):
            made["closes_at"] = ParseFailure("no_end")
        self._name_fields(made, inner, _STEP_PLACES)
        self._name_fields(made, row, _LAST_PLACES)
        return made | self._end(row, made)

    def _limit_step(self, inner: Row, step: CATEGORY | None, made: CATEGORY, last: CATEGORY) -> None:
        """Until how many are sold at an earlier price, which takes a seat wherever the last one does."""
        if isinstance(last["pools"], ParseFailure):
            return
        pool = step_pool(step, self._known[last["key"]].last) if step else ""
        if inner.text("sold") and not pool and step is not None and not self._draft:
            made["pools"] = ParseFailure("late_limit")
            return
        if inner.text("sold") and not pool:
            pool = self._key(made["key"])
        if pool and self._draft and not inner.text("sold"):
            del self.pools[pool]
            pool = ""
        elif pool and (step is None or inner.changed("sold")):
            self._resize(pool, inner, "sold")
        pools = [*last["pools"], *([pool] if pool else [])]
        if set(pools) != set(made["pools"]):
            made["pools"] = pools

    def _end(self, row: Row, made: CATEGORY) -> dict[str, Any]:
        """Take a category off sale now, if the form says so."""
        ends = row.text("gone") or (row.text("off") and row.changed("off"))
        if not ends or is_over(made, self._now_ms):
            return {}
        sold = self._sales.wanted.get(made["key"], 0)
        if row.text("gone") and sold:
            self._fields[f"{made['key']}/closes_at"] = f"{row.prefix}gone"
            return {"closes_at": ParseFailure("sold_already", count=sold)}
        return {"closes_at": self._now, "opens_at": None}

    def _name_fields(self, category: CATEGORY, row: Row, places: Mapping[str, str]) -> None:
        """Note which field each part of a category comes from, unless that is known."""
        named = {f"{category['key']}{end}": row.prefix + name for end, name in places.items()}
        self._fields = named | self._fields
