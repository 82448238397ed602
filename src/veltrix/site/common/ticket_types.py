"""What an event's tickets and add-ons cost, and whether they can be had now."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from decimal import Decimal
from enum import StrEnum
from typing import Final, NamedTuple

from veltrix.domain.codes import locked_categories, price_with
from veltrix.domain.currencies import MINOR_DIGITS
from veltrix.domain.event import AccessCode, Category, Discount, EventSpec, EventStatus, WaitlistMode, Window
from veltrix.formatting.formats import amount, day_near, money, percents, whole
from veltrix.ports.queries import EventView, PoolView
from veltrix.site.common.event_summary import is_elsewhere
from veltrix.texts import texts


class Offer(StrEnum):
    """What a request for a ticket would get now.

    `next`: it is sold once another ticket is sold out or over. `locked`: people need a code for it.
    """

    FREE = "free"
    WAITLIST = "waitlist"
    FULL = "full"
    LATER = "later"
    OVER = "over"
    NEXT = "next"
    LOCKED = "locked"


ON_SALE: Final = (Offer.FREE, Offer.WAITLIST)


class AppliedCode(NamedTuple):
    """A code that somebody entered. `left`: for how many tickets it can still be used; None is unlimited."""

    code: AccessCode
    left: int | None


class PriceChoice(NamedTuple):
    """What people can pay for a ticket whose price they choose: in words, and as the form's input has it.

    `discount` is that of the code that was entered.
    """

    hint: str
    least: str
    usual: str
    step: str
    discount: Discount | None


class CategoryView(NamedTuple):
    """A ticket or add-on in one language.

    `price_minor` is its price with the code that was entered, `full_minor` the one without; `before` is the
    latter as text, if they differ. `free`: the seats left in its scarcest pool. `note` says so in words, and
    `period` until when it is sold. `live`: the page updates the note. `leads`: another ticket is sold once
    this one is gone. With `choice`, people choose their price, and it says how.
    """

    key: str
    title: str
    summary: str
    price: str
    price_minor: int
    full_minor: int
    before: str
    tax: str
    currency: str
    pools: tuple[str, ...]
    free: int
    offer: Offer
    note: str
    period: str
    live: bool
    leads: bool
    locked: bool
    addon_to: tuple[str, ...] | None
    group: str | None
    choice: PriceChoice | None

    def fits(self, ticket: str) -> bool:
        """Whether it is an add-on to tickets of this category."""
        return self.addon_to is not None and (not self.addon_to or ticket in self.addon_to)


class TicketTypes:
    """The categories of an event, as a visitor with this code sees them now."""

    def __init__(
        self,
        spec: EventSpec,
        language: str,
        now_ms: int,
        pools: Sequence[PoolView] = (),
        waiting: int = 0,
        applied: AppliedCode | None = None,
    ) -> None:
        self._spec = spec
        self._language = language
        self._text: Mapping[str, str] = texts(language, "pages")
        self._now_ms = now_ms
        self._free = {pool.key: pool.free for pool in pools}
        self._waiting = waiting
        self._applied = applied
        self._locked = locked_categories(spec)
        self._next = {each.after for each in spec.categories if each.after is not None}

    def views(self) -> list[CategoryView]:
        """All that the visitor may see."""
        return [self._view(each) for each in self._spec.categories if self._is_shown(each)]

    def _is_shown(self, category: Category) -> bool:
        return not category.hidden or (
            self._applied is not None and self._applied.code.unlocks((category.key,))
        )

    def _view(self, category: Category) -> CategoryView:
        text, language, currency = self._text, self._language, category.currency
        offer = self._offer(category)
        price_minor = price_with(None if self._applied is None else self._applied.code, category)
        full_minor = category.price_minor
        free = least(self._free, category.pools)
        note = text[f"offer_{offer.value}"]
        if offer is Offer.FREE:
            note = note.format(free=whole(free, language))
        elif offer is Offer.LATER:
            note = note.format(time=self._day((category.window or Window()).opens_ms or 0))
        elif offer is Offer.NEXT:
            before = self._spec.category(category.after or "")
            note = note.format(ticket="" if before is None else before.title.best(language))
            if before is not None and before.title == category.title:
                note = text["next_price"]
        return CategoryView(
            category.key,
            category.title.best(language),
            category.summary.best(language) if category.summary else "",
            self._price(category, price_minor),
            price_minor,
            full_minor,
            amount(full_minor, currency, language)
            if price_minor != full_minor and category.minimum_minor is None
            else "",
            text["price_tax"].format(tax=percents(category.tax_rates_bp, language))
            if category.tax_rates_bp and price_minor
            else "",
            currency,
            category.pools,
            free,
            offer,
            note,
            self._period(category) if offer in ON_SALE else "",
            offer in ON_SALE or (offer is Offer.FULL and category.key not in self._next),
            category.key in self._next,
            category.key in self._locked,
            category.addon_to,
            category.group,
            self._choice(category),
        )

    def _price(self, category: Category, price_minor: int) -> str:
        least_minor, currency = category.minimum_minor, category.currency
        if least_minor is None:
            return money(price_minor, currency, self._language)
        if not least_minor:
            return self._text["price_chosen"]
        return self._text["price_from"].format(least=amount(least_minor, currency, self._language))

    def _choice(self, category: Category) -> PriceChoice | None:
        """What people can pay, if they choose it."""
        least_minor, currency = category.minimum_minor, category.currency
        if least_minor is None:
            return None
        usual = amount(category.price_minor, currency, self._language)
        least = amount(least_minor, currency, self._language)
        hint = self._text["price_choice" if least_minor else "price_any"].format(usual=usual, least=least)
        code = None if self._applied is None else self._applied.code
        return PriceChoice(
            hint,
            decimal_of(least_minor, currency),
            decimal_of(category.price_minor, currency),
            decimal_of(1, currency),
            code.discount if code is not None and code.opens((category.key,)) else None,
        )

    def _offer(self, category: Category) -> Offer:
        """What a request for it would get, also by its place in a row of prices and by its code."""
        offer = self._by_seats(category)
        if offer is Offer.OVER:
            return offer
        if category.key in self._locked and (
            self._applied is None or not self._applied.code.unlocks((category.key,))
        ):
            return Offer.LOCKED
        before = None if category.after is None else self._spec.category(category.after)
        if before is not None and self._is_left(before, category):
            return Offer.NEXT
        following = [each for each in self._spec.categories if each.after == category.key]
        if offer is Offer.WAITLIST and any(not self._is_left(category, each) for each in following):
            return Offer.FULL  # nobody waits for the old price, which does not come back
        return offer

    def _is_left(self, category: Category, following: Category) -> bool:
        """Whether it is still sold, or will be, so that the ticket that follows is not yet. While only the
        seats that both need are taken, people wait for the first one."""
        offer = self._by_seats(category)
        if offer is Offer.WAITLIST:
            own = [pool for pool in category.pools if pool not in following.pools]
            return not own or least(self._free, own) > 0
        return offer in (Offer.FREE, Offer.LATER)

    def _by_seats(self, category: Category) -> Offer:
        """What a request for it would get by its dates and free seats alone."""
        window, waitlist = category.window, self._spec.waitlist
        if window is not None and not window.contains(self._now_ms):
            early = window.opens_ms is not None and self._now_ms < window.opens_ms
            return Offer.LATER if early else Offer.OVER
        if least(self._free, category.pools) and not (self._waiting and is_strict(self._spec)):
            return Offer.FREE
        if waitlist is None:
            return Offer.FULL
        # Each add-on has a waitlist of its own.
        is_full = category.addon_to is None and self._waiting >= waitlist.size
        return Offer.FULL if is_full else Offer.WAITLIST

    def _day(self, ms: int, *, ends: bool = False) -> str:
        zone, far = self._spec.time_zone, is_elsewhere(self._spec.venue)
        return day_near(ms, self._now_ms, zone, self._language, ends=ends, dated=far)

    def _period(self, category: Category) -> str:
        """Until when it is sold, or until how many are, if another ticket follows."""
        closes_ms = None if category.window is None else category.window.closes_ms
        count = self._share(category) if category.key in self._next else 0
        key = "until_day_or_sold" if closes_ms and count else "until_day" if closes_ms else "until_sold"
        if not closes_ms and not count:
            return ""
        return self._text[key].format(day=self._day(closes_ms or 0, ends=True), count=count)

    def _share(self, category: Category) -> int:
        """How many there are at most: the capacity of the pools that nothing else uses; 0 without one."""
        others = {pool for each in self._spec.categories if each is not category for pool in each.pools}
        own = [pool.capacity for pool in self._spec.pools if pool.key in {*category.pools} - others]
        return min(own, default=0)


def decimal_of(minor: int, currency: str) -> str:
    """An amount as number inputs have it: with a point, in every language."""
    return str(Decimal(minor).scaleb(-MINOR_DIGITS.get(currency, 2)))


def minor_of(text: str, currency: str) -> int | None:
    """The amount in a number input; None if it is none."""
    if not re.fullmatch(r"\d{1,12}(?:\.\d{1,4})?", text, re.ASCII):
        return None
    minor = Decimal(text).scaleb(MINOR_DIGITS.get(currency, 2))
    return int(minor) if minor == int(minor) else None


def is_strict(spec: EventSpec) -> bool:
    """Whether new registrations join the waitlist as soon as anybody waits. With several pools, that depends
    on the pools they wait for."""
    return spec.waitlist is not None and spec.waitlist.mode is WaitlistMode.STRICT and len(spec.pools) == 1


def would_wait(view: EventView, tickets: Sequence[str]) -> bool:
    """Whether tickets of these categories would be waited for, as `offer` in the page's script reckons it."""
    spec = view.event.spec
    if view.event.status is not EventStatus.OPEN or not spec.waitlist or view.waiting >= spec.waitlist.size:
        return False
    categories = filter(None, map(spec.category, tickets))
    taken = Counter(pool for category in categories for pool in category.pools)
    is_short = any(pool.free < taken[pool.key] for pool in view.pools)
    return is_short or (is_strict(spec) and view.waiting > 0)


def least(room: Mapping[str, int], pools: Collection[str]) -> int:
    """The room in the scarcest of these pools."""
    return min((room.get(pool, 0) for pool in pools), default=0)


def total_minor(
    seats: Sequence[Collection[str]],
    views: Sequence[CategoryView],
    applied: AppliedCode | None,
    chosen_minor: Sequence[int | None] = (),
) -> int:
    """What these seats cost, each with the categories of its ticket and add-ons. If the code can be used for
    fewer seats, those that need it come first. `chosen_minor` are the prices that people chose for their
    tickets."""
    by_key = {each.key: each for each in views}
    chosen = [[by_key[key] for key in keys if key in by_key] for keys in seats]
    for each, own_minor in zip(chosen, chosen_minor, strict=False):
        each[:] = [one if own_minor is None else _at_price(one, own_minor) for one in each]
    reduced = [
        index for index, each in enumerate(chosen) if any(one.price_minor != one.full_minor for one in each)
    ]
    reduced.sort(key=lambda index: not any(one.locked for one in chosen[index]))
    covered = set(reduced if applied is None else reduced[: applied.left])
    return sum(
        one.price_minor if index in covered else one.full_minor
        for index, each in enumerate(chosen)
        for one in each
        if one.addon_to is None or one.offer is Offer.FREE  # nothing is owed for a place in line
    )


def _at_price(view: CategoryView, own_minor: int) -> CategoryView:
    """A ticket for the price that somebody chose, if they can."""
    if view.choice is None:
        return view
    discount = view.choice.discount
    price_minor = own_minor if discount is None else discount.applied(own_minor)
    return view._replace(price_minor=price_minor, full_minor=own_minor)
