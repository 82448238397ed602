"""Computes the price and availability of an event's ticket types and add-ons for the public pages.

A ticket type (in `spec.ticket_types`) takes a seat from each of its pools, which are shared capacities. For
example, "Regular" uses the pool "hall" of 500 seats, and "Early bird" uses both "hall" and its own pool of
50. If "Regular" comes `after` "Early bird", the two are price steps: "Regular" goes on sale once the 50 are
sold or the early sale ends.

`event_view.py` calls `TicketTypeViewBuilder.views`, and the checkout templates show one row for each view.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from enum import StrEnum
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.codes import locked_ticket_types
from veltrix.domain.events.event import EventSpec, EventStatus, TicketType, WaitlistMode, Window
from veltrix.domain.money.pricing import (
    AppliedCode,
    first_step,
    is_code_used_for,
    price_steps,
    price_with,
    prorated,
    steps_on_sale,
)
from veltrix.domain.seats.hall import WHEELCHAIR_POOL, hall_of
from veltrix.domain.slots.schedule import has_no_day_left
from veltrix.domain.slots.timetable import has_no_slot_left
from veltrix.formats.formatting.formats import format_amount_input
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.seat_labels import area_label
from veltrix.formats.formatting.venues import may_attend_remotely
from veltrix.formats.texts import texts
from veltrix.pages.site.common.draw_view import awaits_draw
from veltrix.ports.queries import EventView, PoolView


class TicketTypeAvailability(StrEnum):
    """The current availability of a ticket type."""

    FREE = "free"
    """Seats are available. This says nothing about the price."""
    WAITLIST = "waitlist"
    FULL = "full"
    LATER = "later"
    """The sale has not begun."""
    OVER = "over"
    """The sale has ended."""
    NEXT = "next"
    """An earlier price step is still sold."""
    LOCKED = "locked"
    """An access code is needed."""


ON_SALE: Final = (TicketTypeAvailability.FREE, TicketTypeAvailability.WAITLIST)


class PriceChoice(NamedTuple):
    """The price input of a pay-what-you-want ticket."""

    hint: str
    usual: str
    """The suggested price, formatted for the input."""


class TicketTypeView(NamedTuple):
    """A ticket type or add-on in one language."""

    key: str
    title: str
    summary: str
    price: str
    """The formatted price that the visitor pays."""
    price_minor: int
    full_minor: int
    """The price without the discount of the visitor's access code."""
    before: str
    """The formatted price before the discount; empty without a discount."""
    taxed: bool
    """Whether the price includes VAT."""
    currency: str
    pools: tuple[str, ...]
    free: int
    """The number of free seats, in whichever of its pools has the fewest."""
    offer: TicketTypeAvailability
    """Whether the type can be ordered now, and otherwise why not."""
    note: str
    """The text that explains `offer` to the visitor, such as the number of tickets left."""
    period: str
    """The text that says when the sale ends: at a deadline, or after a number of tickets."""
    has_successor: bool
    """Whether a later price step follows."""
    locked: bool
    """Whether ordering this type requires an access code."""
    addon_to: tuple[str, ...] | None
    """For an add-on, the ticket types that it fits (empty for all). None for a ticket."""
    group: str | None
    """The name of a set of add-ons of which an attendee can have only one."""
    choice: PriceChoice | None
    """Set if buyers choose the price."""
    steps: dict[str, list[str]]
    """The keys of this and the later price steps on sale. Each maps to the pools that end the step when they
    sell out.
    """
    is_code_applied: bool
    """Whether ordering this type uses the visitor's access code."""
    needs_approval: bool
    admits: int
    """The number of people per ticket; 0 for a donation."""
    is_for_members: bool
    """Whether the type requires a membership list. `offer` is what a member would get."""

    @property
    def joins_waitlist(self) -> bool:
        return self.offer is TicketTypeAvailability.WAITLIST and not self.needs_approval

    def fits(self, ticket_type: str) -> bool:
        """Whether it is an add-on to tickets of this type."""
        return self.addon_to is not None and (not self.addon_to or ticket_type in self.addon_to)


class TicketTypeViewBuilder:
    """Builds the `TicketTypeView`s of an event as one visitor sees them now.

    `pools` has the free seats, `waiting` is the number of orders on the waitlist, and `applied` is the access
    code that the visitor has entered, if any.
    """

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
        # For readers in other zones, "tomorrow" may be another day.
        self._fmt = Formatter(language, now_ms, read_later=may_attend_remotely(spec))
        self._free_by_pool = {pool.key: pool.free for pool in pools}
        self._waiting = waiting
        self._code = None if applied is None else applied.code
        self._locked = locked_ticket_types(spec)
        # The price steps that a later step follows.
        self._predecessor_keys = {
            ticket_type.after for ticket_type in spec.ticket_types if ticket_type.after is not None
        }

    def views(self) -> list[TicketTypeView]:
        """All ticket types except hidden ones that the access code does not unlock."""
        return [
            self._view(prorated(self._spec, ticket_type, self._now_ms))
            for ticket_type in self._spec.ticket_types
            if self._is_shown(ticket_type)
        ]

    def _is_shown(self, ticket_type: TicketType) -> bool:
        return not ticket_type.hidden or self._is_unlocked_by_code(ticket_type)

    def _is_unlocked_by_code(self, ticket_type: TicketType) -> bool:
        return self._code is not None and self._code.unlocks((ticket_type.key,))

    def _view(self, ticket_type: TicketType) -> TicketTypeView:
        language = self._language
        currency = ticket_type.currency
        availability = self._availability(ticket_type)
        price_minor = price_with(self._code, ticket_type)
        full_minor = ticket_type.price_minor
        free = seats_in_scarcest_pool(self._free_by_pool, ticket_type.pools)
        summary = ticket_type.summary.best(language) if ticket_type.summary else self._days_text(ticket_type)
        summary_parts = (summary, admits_text(ticket_type.admits, language), self._seating_text(ticket_type))
        shows_full_price = price_minor != full_minor and ticket_type.minimum_minor is None
        return TicketTypeView(
            key=ticket_type.key,
            title=ticket_type.title.best(language),
            summary=" · ".join(filter(None, summary_parts)),
            price=self._price_text(ticket_type, price_minor),
            price_minor=price_minor,
            full_minor=full_minor,
            before=self._fmt.money(full_minor, currency) if shows_full_price else "",
            taxed=bool(price_minor and any(ticket_type.tax_rates_bp)),
            currency=currency,
            pools=ticket_type.pools,
            free=free,
            offer=availability,
            note=self._availability_note(ticket_type, availability, free),
            period=self._sales_period_text(ticket_type) if availability in ON_SALE else "",
            has_successor=ticket_type.key in self._predecessor_keys,
            locked=ticket_type.key in self._locked,
            addon_to=ticket_type.addon_to,
            group=ticket_type.group,
            choice=self._price_choice(ticket_type),
            steps={
                step.key: pools
                for step, pools in steps_on_sale(self._spec, ticket_type.key, self._now_ms, self._code)
            },
            is_code_applied=self._code is not None
            and is_code_used_for(AppliedCode(self._code, left=None), ticket_type),
            needs_approval=ticket_type.addon_to is None and self._spec.needs_approval_for((ticket_type.key,)),
            admits=ticket_type.admits,
            is_for_members=ticket_type.membership is not None,
        )

    def _availability_note(
        self, ticket_type: TicketType, availability: TicketTypeAvailability, free_seats: int
    ) -> str:
        if availability is TicketTypeAvailability.NEXT:
            return ""
        note = self._text[f"offer_{availability.value}"]
        if availability is TicketTypeAvailability.FREE:
            if not ticket_type.admits:  # a donation never sells out
                return ""
            return note.format(free=self._fmt.count(free_seats // ticket_type.admits))
        if availability is TicketTypeAvailability.LATER:
            opens_ms = (ticket_type.window or Window()).opens_ms or 0
            return note.format(time=moment_text(self._spec, opens_ms, self._fmt))
        return note

    def _seating_text(self, ticket_type: TicketType) -> str:
        """Return the price area, or the note that a companion seat is included and needs no ticket."""
        hall = hall_of(self._spec)
        if hall is None or (pool := hall.pool_of(ticket_type)) is None:
            return ""
        if pool == WHEELCHAIR_POOL:
            return self._text["companion_seat"] if hall.includes_companions else ""
        return area_label(hall, pool, self._language)

    def _days_text(self, ticket_type: TicketType) -> str:
        days = [day for day in self._spec.scheduled_days() if day.key in (ticket_type.valid_days or ())]
        return self._fmt.comma.join(
            self._fmt.day(self._spec.starts_ms(day), self._spec.time_zone, weekday=True, short=True)
            for day in days
        )

    def _price_text(self, ticket_type: TicketType, price_minor: int) -> str:
        minimum_minor, currency = ticket_type.minimum_minor, ticket_type.currency
        if minimum_minor is None:
            return self._fmt.price(price_minor, currency)
        if not minimum_minor:
            return self._text["price_chosen"]
        return self._text["price_from"].format(least=self._fmt.money(minimum_minor, currency))

    def _price_choice(self, ticket_type: TicketType) -> PriceChoice | None:
        """The price input; None if the price is fixed."""
        minimum_minor, currency = ticket_type.minimum_minor, ticket_type.currency
        if minimum_minor is None:
            return None
        suggested = self._fmt.money(ticket_type.price_minor, currency)
        minimum = self._fmt.money(minimum_minor, currency)
        hint = self._text["price_choice" if minimum_minor else "price_any"].format(
            usual=suggested, least=minimum
        )
        return PriceChoice(hint, format_amount_input(ticket_type.price_minor, currency, self._language))

    def _availability(self, ticket_type: TicketType) -> TicketTypeAvailability:
        """The availability, taking access codes and preceding or following price steps into account."""
        availability = self._base_availability(ticket_type)
        if availability is TicketTypeAvailability.OVER:
            return availability
        if ticket_type.key in self._locked and not self._is_unlocked_by_code(ticket_type):
            return TicketTypeAvailability.LOCKED
        predecessor = None if ticket_type.after is None else self._spec.ticket_type(ticket_type.after)
        if predecessor is not None and any(
            self._is_still_sold(earlier, ticket_type)
            for earlier in (predecessor, *self._earlier_steps(ticket_type))
        ):
            return TicketTypeAvailability.NEXT
        successors = [other for other in self._spec.ticket_types if other.after == ticket_type.key]
        if availability is TicketTypeAvailability.WAITLIST and any(
            not self._is_still_sold(ticket_type, successor) for successor in successors
        ):
            return TicketTypeAvailability.FULL  # nobody waits for the old price, which does not come back
        return availability

    def _earlier_steps(self, ticket_type: TicketType) -> list[TicketType]:
        steps = price_steps(self._spec, first_step(self._spec, ticket_type.key, self._code), self._code)
        return steps[: steps.index(ticket_type)]

    def _is_still_sold(self, ticket_type: TicketType, following: TicketType) -> bool:
        """Return whether `ticket_type` is or will be sold, so that `following` is not on sale yet.

        While only the pools shared by both are full, visitors join the waitlist of `ticket_type`.
        """
        availability = self._base_availability(ticket_type)
        if availability is TicketTypeAvailability.WAITLIST:
            own_pools = [pool for pool in ticket_type.pools if pool not in following.pools]
            return (
                not own_pools or seats_in_scarcest_pool(self._free_by_pool, own_pools) >= ticket_type.admits
            )
        return availability in (TicketTypeAvailability.FREE, TicketTypeAvailability.LATER)

    def _base_availability(self, ticket_type: TicketType) -> TicketTypeAvailability:
        """The availability by sales window and free seats alone."""
        window = ticket_type.window
        waitlist = self._spec.waitlist
        if window is not None and not window.contains(self._now_ms):
            early = window.opens_ms is not None and self._now_ms < window.opens_ms
            return TicketTypeAvailability.LATER if early else TicketTypeAvailability.OVER
        if has_no_day_left(self._spec, ticket_type, self._now_ms):
            return TicketTypeAvailability.OVER
        if has_no_slot_left(self._spec, ticket_type.key, self._now_ms):
            return TicketTypeAvailability.OVER
        # With a strict waitlist, nobody overtakes the waiting orders. Only donations need no seat.
        must_queue = ticket_type.admits and self._waiting and has_strict_waitlist(self._spec)
        free_seats = seats_in_scarcest_pool(self._free_by_pool, ticket_type.pools)
        if free_seats >= ticket_type.admits and not must_queue:
            return TicketTypeAvailability.FREE
        if waitlist is None:
            return TicketTypeAvailability.FULL
        # Each add-on has a waitlist of its own.
        is_full = ticket_type.addon_to is None and self._waiting >= waitlist.size
        return TicketTypeAvailability.FULL if is_full else TicketTypeAvailability.WAITLIST

    def _sales_period_text(self, ticket_type: TicketType) -> str:
        """Until when the type is sold or, without a deadline, how many tickets this price step has."""
        if ticket_type.window is not None and ticket_type.window.closes_ms:
            return self._fmt.deadline(ticket_type.window.closes_ms, self._spec.time_zone)
        count = self._own_capacity(ticket_type) if ticket_type.key in self._predecessor_keys else 0
        return self._text["until_sold"].format(count=count) if count else ""

    def _own_capacity(self, ticket_type: TicketType) -> int:
        """The smallest capacity among the pools that only this type uses; 0 if there is no such pool."""
        shared_pools = {
            pool for other in self._spec.ticket_types if other is not ticket_type for pool in other.pools
        }
        capacities = [
            pool.capacity for pool in self._spec.pools if pool.key in {*ticket_type.pools} - shared_pools
        ]
        return min(capacities, default=0) // ticket_type.item_count


def admits_text(admits: int, language: str) -> str:
    """Describe how many people a ticket admits. Return "" for the usual one person."""
    key = "admits_several" if admits else "admits_nobody"
    return "" if admits == 1 else str(texts(language, "pages")[key].format(count=admits))


def moment_text(spec: EventSpec, at_ms: int, fmt: Formatter) -> str:
    """A day and time, with the zone if readers may be in another one."""
    zone = f" {fmt.zone(at_ms, spec.time_zone)}" if may_attend_remotely(spec) else ""
    return fmt.when(at_ms, spec.time_zone) + zone


def has_strict_waitlist(spec: EventSpec) -> bool:
    """Return whether every new order joins the waitlist as soon as anybody is waiting.

    Return False for events with several pools or with time slots, where it depends on what is ordered.
    """
    return (
        spec.waitlist is not None
        and spec.waitlist.mode is WaitlistMode.STRICT
        and len(spec.pools) == 1
        and not spec.slot_rows
    )


def would_be_waitlisted(view: EventView, tickets: Sequence[str]) -> bool:
    """Whether a registration for these types would join the waitlist. Mirrors `offer` in the page's
    script."""
    spec = view.event.spec
    if view.event.status is not EventStatus.OPEN or not spec.waitlist or view.waiting >= spec.waitlist.size:
        return False
    if spec.needs_approval_for(tickets) or awaits_draw(view.event):
        return False
    ticket_types = filter(None, map(spec.ticket_type, tickets))
    needed_by_pool = Counter(pool for ticket_type in ticket_types for pool in ticket_type.pools)
    lacks_seats = any(pool.free < needed_by_pool[pool.key] for pool in view.pools)
    return lacks_seats or (has_strict_waitlist(spec) and view.waiting > 0 and bool(needed_by_pool))


def free_by_pool(view: EventView) -> dict[str, int]:
    return {pool.key: pool.free for pool in view.pools}


def seats_in_scarcest_pool(seats_by_pool: Mapping[str, int], pools: Collection[str]) -> int:
    """The number of seats in the scarcest of these pools. A donation has no pool, and never sells out."""
    return min((seats_by_pool.get(pool, 0) for pool in pools), default=limits.CAPACITY_MAX)
