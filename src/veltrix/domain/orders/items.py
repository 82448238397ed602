"""The items of an order, and the ways to select them.

A family ticket for three with one dinner and a donation is five items: three tickets, an add-on and the
donation. `places` selects the four items that need capacity, and `priced_units` the three that have a price
of their own. `registration.py` explains how the fields are stored.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import StrEnum

from msgspec import UNSET, Struct, UnsetType, field

from veltrix.domain.events.event import Day
from veltrix.domain.events.programme import ticket_kind_key
from veltrix.domain.orders.holder_versions import HolderSkips, version_before
from veltrix.domain.orders.payment import (
    Arranged,
    Arrangement,
    EntryDelay,
    GrantedTerms,
    GroupPrice,
    LateJoin,
    Money,
)


class EncryptedPayload(Struct):
    """Personal data encrypted with the key `key_id`. `command` and `form_version` are authenticated too."""

    key_id: str
    command: str
    form_version: int
    sealed: bytes


class AddOnStatus(StrEnum):
    """Whether an add-on has its seat (`GIVEN`), has it until a payment deadline (`HELD`), or is waitlisted.

    A `FULL` add-on found no seat, and an `EXPIRED` one was not paid in time. Neither is active.
    """

    GIVEN = "given"
    HELD = "held"
    WAITING = "waiting"
    FULL = "full"
    EXPIRED = "expired"


class AddOn(Struct, frozen=True):
    """Marks an item as an add-on to a ticket of the same registration, such as a workshop or a dinner.

    `ticket` is the number of that ticket. `arrival` is the arrival number of the request, which determines
    the waitlist position. `until_ms` is the log time at which a held add-on is released. `missed_ms` is the
    missed bank transfer deadline, if the add-on is held for a grace period.
    """

    ticket: int
    arrival: int
    status: AddOnStatus
    until_ms: int | UnsetType = UNSET
    missed_ms: int | UnsetType = UNSET


class Visits(Struct, frozen=True):
    """How often a ticket was checked in on a check-in list, and when and by which device the last time.

    `list_key` is empty if the event has no lists. `device` is empty for scanners that use the API.
    """

    list_key: str
    times: int
    at_ms: int
    device: str = ""


class Ticket(Struct):
    """An item of an order: a ticket, an add-on or a donation. `number` is unique in the event."""

    number: int
    ticket_type: str = field(name="category")
    price_minor: int
    currency: str
    active: bool = True
    holder: int = 1
    """The holder version: a counter that rises with each transfer, which voids older codes and links."""
    checked_in_ms: int | None = None
    payload: EncryptedPayload | None = field(default=None, name="box")
    """The attendee's data, if they were registered with their own address or received only this ticket."""
    addon: AddOn | UnsetType = UNSET
    person: str | UnsetType = UNSET
    """The keyed hash of the attendee's own address."""
    code: str | UnsetType = UNSET
    """The access code that unlocked or discounted the ticket. A ticket with its add-ons is one use."""
    passed_on: bool | UnsetType = UNSET
    """Whether the ticket was transferred to a registration of its own."""
    visits: tuple[Visits, ...] | UnsetType = UNSET
    """The check-ins on each check-in list. `checked_in_ms` is the first of all."""
    kept_minor: int | UnsetType = UNSET
    """The cancellation fee, or the amount kept as a donation. 0 is a full refund; unset means undecided."""
    claimed: bool | UnsetType = UNSET
    """Whether `holder` has risen without a transfer to somebody else."""
    promised_minor: int | UnsetType = UNSET
    """The refund guaranteed at cancellation while the fee is undecided."""
    renewed: tuple[int, ...] | UnsetType = UNSET
    """The holder versions that replaced only the ticket code, not the link."""
    paid_by: tuple[Money, ...] | UnsetType = UNSET
    """The payment parts that paid for the ticket, oldest first, even if refunded; see `Money`."""
    downgrade_fee_minor: int | UnsetType = UNSET
    """What is retained of the difference after a change to a cheaper ticket type."""
    downgrade_minor: int | UnsetType = UNSET
    """The part of that difference which the organizer has yet to decide about."""
    ended_before_transfer: bool | UnsetType = UNSET
    """Whether the ticket was already inactive when its whole registration was transferred."""
    holder_skips: HolderSkips = UNSET
    arranged: Arranged | UnsetType = UNSET
    group_price: GroupPrice | UnsetType = UNSET
    refunded_minor: int | UnsetType = UNSET
    """What refunds in the provider's dashboard took off its price. It counts towards a promised refund."""

    slot: str | UnsetType = UNSET
    """The key of its time slot."""
    invoiced_as: str | UnsetType = UNSET
    """The ticket type before swaps that changed neither price nor tax, and so need no new invoice."""
    seat: str | UnsetType = field(default=UNSET, name="spot")
    """The key of the reserved seat. An ended ticket keeps the key: see `Registration.seat_of`."""
    wished_seat: str | UnsetType = field(default=UNSET, name="wished_spot")
    """The requested seat, if another one was assigned."""
    list_minor: int | UnsetType = UNSET
    """The price for all days when the ticket was ordered, if late joiners pay less."""
    late_join: LateJoin | UnsetType = UNSET
    """Set if the ticket got its seat after the purchase. Its price is then prorated from that time."""
    rebooked: bool | UnsetType = UNSET
    """The ticket has moved to another date, and its access code stays used at this one."""
    part_of: int | UnsetType = UNSET
    """For an additional member of a group ticket, the number of the group's first ticket."""
    donation: bool | UnsetType = UNSET
    """Set if the ticket type is a donation and admits nobody."""
    terms: GrantedTerms | UnsetType = UNSET
    """The ticket's own refund terms, in addition to those of its order."""
    smallest_group: int | UnsetType = UNSET
    """The minimum group size of the ticket's private slot at the time of booking."""
    kept_days: tuple[str, ...] | UnsetType = UNSET
    """The keys of the days that it still has, if the organizer ended it early."""
    entry_delay: EntryDelay | UnsetType = UNSET
    """How the ticket's entry slot shifts its refund deadlines. A stored ticket may lack this."""
    passed_with: int | UnsetType = UNSET
    """If several tickets were transferred to one new registration, the number of the first of them."""

    @property
    def admits(self) -> bool:
        """Whether the ticket admits a person, and so has a ticket code."""
        return self.addon is UNSET and self.donation is UNSET

    @property
    def kind(self) -> str:
        """The ticket type's key, combined with the time slot's key if the ticket has a slot."""
        return self.ticket_type if self.slot is UNSET else ticket_kind_key(self.ticket_type, self.slot)

    @property
    def party(self) -> int | str:
        """A key shared by people who come together: on one group ticket, or in one private slot."""
        if self.slot and self.smallest_group:  # only a private slot has a minimum group size
            return self.slot
        return self.part_of or self.number

    @property
    def covered_minor(self) -> int:
        return 0 if self.arranged is UNSET else self.arranged.covered_minor

    @property
    def is_paid_elsewhere(self) -> bool:
        """Whether the ticket was paid elsewhere, even if a later upgrade was charged here."""
        return self.arranged is not UNSET and self.arranged.kind is Arrangement.PAID_ELSEWHERE

    @property
    def is_of_former_holder(self) -> bool:
        """Whether the ticket ended before its registration was transferred. The new holder never sees it."""
        return not self.active and self.ended_before_transfer is True

    @property
    def is_left_donation(self) -> bool:
        """Whether this is a fully paid donation, which stays given although its order was transferred."""
        return bool(self.donation and self.is_of_former_holder and self.kept_minor == self.price_minor)

    @property
    def fee_minor(self) -> int:
        return (self.kept_minor or 0) + (self.downgrade_fee_minor or 0)

    def keeps(self, day: Day) -> bool:
        """Whether the day is not among those that the ticket has lost by ending early."""
        return self.kept_days is UNSET or day.key in self.kept_days

    def is_checked_in(self, day: Day | None) -> bool:
        """Whether the ticket was checked in on this day, or at all if `day` is None."""
        if day is None:
            return self.checked_in_ms is not None
        return any(visits.list_key == day.key for visits in self.visits or ())

    def link_holders(self) -> list[int]:
        """The holder versions whose links to this ticket are valid, the present one first."""
        holders = [self.holder]
        while holders[-1] in (self.renewed or ()):
            holders.append(version_before(holders[-1], self.holder_skips))
        return holders

    @property
    def is_transferred(self) -> bool:
        """Whether this ticket alone was given to somebody else, and stayed in the registration.

        Guests also have data of their own, but the contact registered them and may see their tickets.
        """
        # A guest has a `person` and is the first holder, unless a new code raised `holder` (`claimed`).
        # A recipient has a higher `holder`, and may lack a `person`.
        return (
            self.payload is not None and (self.person is UNSET or self.holder > 1) and self.claimed is UNSET
        )

    @property
    def began_registration(self) -> bool:
        """Whether a transfer has created a registration whose id derives from this ticket's number."""
        return self.passed_on is True and self.addon is UNSET and self.passed_with is UNSET

    @property
    def has_place(self) -> bool:
        """Whether the ticket uses capacity while its order has seats: it is active and not waitlisted."""
        return self.active and (self.addon is UNSET or self.addon.status is not AddOnStatus.WAITING)

    @property
    def held_until_ms(self) -> int | None:
        """The hold deadline of an unpaid add-on, or None if this is not one."""
        if not self.active or self.addon is UNSET or self.addon.until_ms is UNSET:
            return None
        return self.addon.until_ms

    @property
    def overdue_since_ms(self) -> int | None:
        """The missed deadline of an add-on that is held for a grace period."""
        if not self.addon or not self.held_until_ms:
            return None
        return self.addon.missed_ms or None


def leading_numbers(items: Sequence[Ticket]) -> list[int]:
    """Return the items' numbers, without further group members and without add-ons of listed tickets."""
    numbers = {item.number for item in items}
    return [
        item.number
        for item in items
        if not item.part_of and not (item.addon and item.addon.ticket in numbers)
    ]


class OrderItems:
    """Selects an order's active items. `with_ended` adds those that were cancelled or transferred singly.

    `items` and `active_tickets` mix all kinds of item, so `scripts/private_members.py` keeps them private.
    """

    __slots__ = ()
    items: tuple[Ticket, ...]

    def active_tickets(self) -> list[Ticket]:
        """Return the tickets, add-ons and donations that were not cancelled individually."""
        return [ticket for ticket in self.items if ticket.active]

    def tickets(self, *, with_ended: bool = False) -> list[Ticket]:
        """Return one ticket per person: each member of a group, but no add-on and no donation."""
        return [item for item in self.items if (item.active or with_ended) and item.admits]

    def addons(self, *, with_ended: bool = False) -> list[Ticket]:
        return [item for item in self.items if (item.active or with_ended) and item.addon]

    def donations(self, *, with_ended: bool = False) -> list[Ticket]:
        return [item for item in self.items if (item.active or with_ended) and item.donation]

    def places(self, *, with_ended: bool = False) -> list[Ticket]:
        """Return what needs capacity and may have a time slot: people's tickets and their add-ons."""
        return [item for item in self.items if (item.active or with_ended) and not item.donation]

    def priced_units(self, *, with_ended: bool = False) -> list[Ticket]:
        """Return the items that have a price of their own: a group once, add-ons and donations."""
        return [item for item in self.items if (item.active or with_ended) and item.part_of is UNSET]

    def tickets_and_donations(self, *, with_ended: bool = False) -> list[Ticket]:
        """Return the items except add-ons. An order ends when the last of these items is cancelled."""
        return [item for item in self.items if (item.active or with_ended) and item.addon is UNSET]

    def guests(self, *, with_ended: bool = False) -> list[Ticket]:
        """Return the items whose holders have their own address or personal data."""
        return [item for item in self.items if (item.active or with_ended) and (item.payload or item.person)]

    def rebooked_items(self) -> list[Ticket]:
        """Return the tickets and donations that a rebooking has moved.

        If none is marked, return all of them.
        """
        items = self.tickets_and_donations()
        return [item for item in items if item.rebooked] or items

    def with_addons(self, number: int | None) -> list[Ticket]:
        """Return a ticket and all add-ons that it has ever had."""
        return [item for item in self.items if number == (item.addon.ticket if item.addon else item.number)]

    def item_numbers(self) -> list[int]:
        """Return all numbers, in the order in which the contact's data lists names and answers."""
        return [item.number for item in self.items]

    def indexed(self, items: Iterable[Ticket]) -> list[tuple[int, Ticket]]:
        """Pair each item with its index in `item_numbers`."""
        indexes = {item.number: index for index, item in enumerate(self.items)}
        return [(indexes[item.number], item) for item in items]

    def find_item(self, number: int | None) -> Ticket | None:
        """Return the item with this number, even if it has ended."""
        return next((item for item in self.items if item.number == number), None)

    def item(self, number: int | None) -> Ticket:
        """Like `find_item`, for a number that is known to be this order's."""
        item = self.find_item(number)
        assert item is not None, "an order keeps its items"
        return item

    @property
    def currency(self) -> str:
        return self.items[0].currency

    def group_of(self, ticket: Ticket) -> list[Ticket]:
        """Return a group ticket's members, the priced one first, or just the ticket if it has no group."""
        leader_number = ticket.part_of or ticket.number
        return [other for other in self.items if leader_number in (other.number, other.part_of)]

    def party_of(self, ticket: Ticket) -> list[Ticket]:
        """Return the active tickets of the people who come with this ticket, including itself."""
        return [other for other in self.tickets() if other.party == ticket.party]

    def returned_with(self, ticket: Ticket) -> list[Ticket]:
        """Return what is cancelled with a ticket: its group and the group's active add-ons."""
        group = self.group_of(ticket)
        numbers = {ticket.number for ticket in group}
        return group + [
            other for other in self.active_tickets() if other.addon and other.addon.ticket in numbers
        ]

    @property
    def is_donation(self) -> bool:
        """Whether all active items are donations."""
        return {ticket.donation for ticket in self.items if ticket.active} == {True}

    def ticket_kinds(self) -> tuple[str, ...]:
        return tuple(ticket.kind for ticket in self.tickets())

    def place_of(self, ticket: int) -> int:
        """Return the ticket's position in the order, from 1. Cancelled tickets count, and add-ons do not.

        Donations come last, because they are not shown among the tickets.
        """
        items = sorted(self.items, key=lambda item: bool(item.donation))
        return [item.number for item in items if item.addon is UNSET].index(ticket) + 1

    def places_and_kinds(self, tickets: Sequence[Ticket]) -> tuple[tuple[int, str], ...]:
        """Return the position and the kind of each ticket, and of only the first member of a group."""
        return tuple((self.place_of(ticket.number), ticket.kind) for ticket in tickets if not ticket.part_of)

    def ticket_types_of(self, ticket: int) -> list[str]:
        """Return the types of an active ticket and its add-ons. A donation has no attendee and gives none."""
        return [
            item.ticket_type
            for item in self.items
            if item.active
            and not item.donation
            and (item.number == ticket if item.addon is UNSET else item.addon.ticket == ticket)
        ]

    def ends_early(self) -> bool:
        """Whether the organizer has ended one of its tickets before the last day."""
        return any(ticket.kept_days for ticket in self.items)

    def checked_in(self) -> bool:
        """Whether somebody was checked in with one of its tickets."""
        return any(ticket.checked_in_ms is not None for ticket in self.items if ticket.active)

    def admitted_to(self, ticket: int) -> list[str]:
        """Return the types of a ticket and its add-ons, except for cancelled and waiting ones."""
        return [
            item.ticket_type
            for item in self.items
            if item.has_place
            and (item.number == ticket if item.addon is UNSET else item.addon.ticket == ticket)
        ]


def count_tickets(items: Iterable[Ticket]) -> int:
    """Count the tickets among these tickets and donations."""
    return sum(item.admits for item in items)
