"""One invoice for a booking (several occurrences of a series booked at once).

The invoice belongs to the first occurrence's registration and has lines for all. Another process may decide
the other registrations, so the invoice is requested again when one of their prices changes.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final, NamedTuple

from msgspec import UNSET, UnsetType

from veltrix.commands.booked_occurrences import is_same_person
from veltrix.commands.event_cache import EventCache
from veltrix.commands.rules_versions import RulesVersions
from veltrix.domain.commands import IssueInvoice
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event, EventSpec
from veltrix.domain.money.invoicing import (
    box_of,
    invoice_lines,
    is_settled,
    is_shared,
    open_invoice,
    other_lines,
    passed_seats,
    says_the_same,
    total_of,
    was_shared,
    without_seats,
)
from veltrix.domain.passes import service_time
from veltrix.domain.registration import (
    OTHER_DATES,
    OTHER_DATES_BEFORE_9,
    Invoice,
    InvoiceLine,
    PaymentState,
    Registration,
)
from veltrix.domain.rules.lookup import payment_of
from veltrix.domain.rules_versions import VERSION_9
from veltrix.invoices.content import asking_ends_ms
from veltrix.invoices.other_occurrences import CoInvoicedRegistration, on_invoice
from veltrix.jobs.system_commands import SystemCommands
from veltrix.ports.access import ApiKey
from veltrix.ports.registration import Ports
from veltrix.records.bookings import Booking, BookingStage, booking_records
from veltrix.registrations.actions import RegistrationAccess
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.schemas.registration_responses import attendee_out
from veltrix.texts import LANGUAGES
from veltrix.web.problems import Problem

_DAY: Final = len("2031-03-18")
_TAKEN: Final = frozenset({BookingStage.HELD, BookingStage.CONFIRMING, BookingStage.CONFIRMED})


Dates = list[CoInvoicedRegistration]


class OtherOccurrenceLines(NamedTuple):
    """What other dates cost, by line, and what was paid for them."""

    lines: tuple[InvoiceLine, ...] = ()
    paid_minor: int = 0


class CurrentInvoiceStatus(NamedTuple):
    """The invoice that holds: `settled` if it asked for money that has all arrived since, `outdated` if it is
    for several dates and waits for its correction."""

    settled: Invoice | None = None
    outdated: Invoice | None = None


def _numbers_apart(first: Registration) -> int:
    """How far apart the seats of two dates are numbered. An invoice that holds keeps its numbers."""
    holds = open_invoice(first)
    lines = () if holds is None else other_lines(holds, first)
    return OTHER_DATES_BEFORE_9 if any(line.seats[0] < OTHER_DATES for line in lines) else OTHER_DATES


def _is_outdated(event: Event, first: Registration, language: str, others: OtherOccurrenceLines) -> bool:
    """Whether the dates cost something else than the invoice says, or it thanks for money that is gone."""
    holds = open_invoice(first)
    charged = (*invoice_lines(event, first, language), *others.lines)
    if not says_the_same(() if holds is None else holds.lines, charged):
        return True
    if holds is None or not others.lines:
        return False
    own_minor = total_of(without_seats(holds.lines, passed_seats(first)))
    return (
        payment_of(first).paid_minor + others.paid_minor < own_minor
        and holds.total_minor() <= holds.paid_minor
    )


def has_present_days(
    holds: Invoice, spec: EventSpec, first: Registration, others: OtherOccurrenceLines
) -> bool:
    """Whether an invoice says when its dates take place now, as far as somebody still has them."""
    starts, ends = service_time(spec, first)
    if not others.lines:
        return (holds.starts, holds.ends) == (starts, ends) or all(line.kept for line in holds.lines)
    days = {seat: line.day for line in others.lines for seat in line.seats}
    return all(line.day == days.get(line.seats[0], starts[:_DAY]) for line in holds.lines if not line.kept)


def _repeats_the_past(
    spec: EventSpec, first: Registration, dates: Dates, others: OtherOccurrenceLines
) -> bool:
    """Whether the invoice that holds is a correction with days or payments that are not true any more.
    Before rules version 9, the decider copied what the invoice before said about the other dates."""
    holds = open_invoice(first)
    if holds is None or holds.about is UNSET or not others.lines:
        return False
    if not has_present_days(holds, spec, first, others):
        return True
    is_newest = holds.version == first.version and all(
        other.changed_ms <= first.changed_ms for other, _ in dates
    )
    return is_newest and others.paid_minor != (holds.others_paid_minor or 0)


class BookingInvoices:
    """Finds what belongs on an invoice for several dates."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        rules: RulesVersions,
        system_commands: SystemCommands,
    ) -> None:
        self._ports = ports
        self._signer = signer
        self._event_cache = event_cache
        self._rules = rules
        self._commands = system_commands
        self._bookings = booking_records(ports.documents, signer, ports.entropy)

    async def first(self, subject: RegistrationAccess, key: ApiKey | None) -> RegistrationAccess:
        """The registration that has the invoice, as far as whoever asks may see it."""
        first = await self.first_of(subject.registration)
        if first is subject.registration or subject.seat is not None:
            return subject
        if subject.link is None and (key is None or not key.sees(first.event)):
            return subject
        if subject.link is not None and not await is_same_person(
            self._ports.vault, subject.registration, first
        ):
            return subject
        entry = await self._event_cache.latest(first.event)
        if subject.link is None:
            return RegistrationAccess(first, entry)
        return RegistrationAccess(first, entry, first.holder, self._signer.link(first.id, first.holder))

    async def first_of(self, found: Registration) -> Registration:
        """The registration that has the invoice: that for the first date, unless somebody else has one of
        them now."""
        booking = await self._booking(found)
        if booking is None or found.is_passed_on:
            return found
        first = await self._ports.queries.registration(booking.dates[0].registration)
        return found if first is None or first.is_passed_on or first.id == found.id else first

    async def others(self, first: Registration) -> Dates:
        """The dates that belong on an invoice of this first one; none for another one, nor for somebody who
        only got the first one from its buyer."""
        booking = await self._booking(first)
        if booking is None or booking.dates[0].registration != first.id:
            return []
        return await self._others(booking, first) if not first.is_passed_on or is_shared(first) else []

    async def is_on_buyers_invoice(self, found: Registration) -> bool:
        """Whether somebody got a date from its buyer, whose invoice for several dates has it. So it is with
        a date that still has the buyer's wrong address."""
        booking = await self._booking(found, found.from_booking)
        if booking is None:
            return False
        first = await self._ports.queries.registration(booking.dates[0].registration)
        holds = None if first is None else open_invoice(first)
        if first is None or holds is None or first.held_since(holds.holder) != 1:
            return False
        is_buyers = not found.is_passed_on and found.from_booking is UNSET
        if is_buyers and (first.is_passed_on or await is_same_person(self._ports.vault, found, first)):
            return False
        if first.id == found.id:
            return is_shared(first)
        return any(other.id == found.id and other.invoices for other, _ in await self._others(booking, first))

    async def lines(self, first: Registration, dates: Dates, language: str) -> OtherOccurrenceLines:
        """What these dates cost on an invoice of the first one. What was paid too much is left out."""
        if not dates:
            return OtherOccurrenceLines()
        partition = (await self._event_cache.find(first.event)).partition
        marks_fees = await self._rules.adopted(partition, VERSION_9)
        lines, paid_minor = list[InvoiceLine](), 0
        for other, numbers in dates:
            event = (await self._event_cache.latest(other.event)).event
            own = without_seats(
                invoice_lines(event, other, language, marks_fees=marks_fees), passed_seats(other)
            )
            paid_minor += min(payment_of(other).paid_minor, total_of(own))
            for line in own:
                seats = tuple(numbers[seat] for seat in line.seats)
                lines.append(replace(line, seats=seats, day=event.spec.starts_local[:_DAY]))
        return OtherOccurrenceLines(tuple(lines), paid_minor)

    async def is_unpaid(self, first: Registration) -> bool:
        """Whether money is missing for one of the dates that belong on its invoice."""
        if first.payment_state() is PaymentState.DUE:
            return True
        others = await self.lines(first, await self.others(first), LANGUAGES[0])
        return others.paid_minor < total_of(others.lines)

    async def standing(self, first: Registration) -> CurrentInvoiceStatus:
        """What became of the invoice that holds since it was written."""
        holds = open_invoice(first)
        if holds is None:
            return CurrentInvoiceStatus()
        others = await self.lines(first, await self.others(first), holds.language)
        event = (await self._event_cache.latest(first.event)).event if is_shared(first) else None
        if event is not None and _is_outdated(event, first, holds.language, others):
            return CurrentInvoiceStatus(outdated=holds)
        return CurrentInvoiceStatus(settled=holds if is_settled(first, others.paid_minor) else None)

    async def names(self, dates: Dates) -> dict[int, str]:
        """Who comes to these dates, by the numbers that their seats have on the invoice."""
        theirs = [each for each in dates if each.registration.booking is not UNSET]
        opened = await decrypt_registrations(self._ports.vault, [other for other, _ in theirs])
        names = {}
        for (other, numbers), data in zip(theirs, opened, strict=True):
            for index, seat in enumerate(other.seats):
                attendee = attendee_out(other, index, data) if seat.addon is UNSET else None
                if attendee is not None and attendee.name:
                    names[numbers[seat.number]] = attendee.name
        return names

    async def bill(self, booking: Booking) -> int:
        """Write the invoice that somebody asked for with these dates, or correct it. Returns until when
        people can ask for one; 0 if they have not. Raises `Problem` if that is not decided yet."""
        first = await self._ports.queries.registration(booking.dates[0].registration)
        if first is None or len(booking.dates) == 1:
            return 0
        wish, holds = first.invoice_wish, open_invoice(first)
        if holds is not None and (first.held_since(holds.holder) == 1 or is_shared(first)):
            prefix, language, box = holds.prefix, holds.language, box_of(first)
        elif first.invoices and was_shared(first):  # a fee may be kept of money that came later
            prefix, language, box = first.invoices[-1].prefix, first.invoices[-1].language, box_of(first)
        elif wish is UNSET or booking.stage is BookingStage.RELEASED:
            return 0
        elif wish.receipt and await self.is_unpaid(first):
            return await self._asking_ends_ms(booking)
        else:
            prefix, language, box = wish.prefix, wish.language, wish.box
        entry = await self._event_cache.latest(first.event)
        dates = await self._others(booking, first)
        others = await self.lines(first, dates, language)
        event = entry.event
        if _is_outdated(event, first, language, others) or _repeats_the_past(
            event.spec, first, dates, others
        ):
            lines, paid_minor = others.lines or UNSET, others.paid_minor or UNSET
            command = IssueInvoice(first.id, prefix, language, box, lines, paid_minor)
            total_minor = total_of((*invoice_lines(event, first, language), *others.lines))
            name = f"{first.id}/{first.version}/{total_minor}"
            if await self._commands.submit_named(entry, command, "invoice for several dates", name) is None:
                raise Problem("overloaded")
        return await self._asking_ends_ms(booking)

    async def _asking_ends_ms(self, booking: Booking) -> int:
        entries = [await self._event_cache.find(each.event) for each in booking.dates]
        return max(asking_ends_ms(each.event.spec) for each in entries)

    async def _others(self, booking: Booking, first: Registration) -> Dates:
        """All dates but the first, with the tickets that were passed on from them."""
        dates, holds, apart = Dates(), open_invoice(first), _numbers_apart(first)
        for index, each in enumerate(booking.dates[1:], 1):
            other = await self._ports.queries.registration(each.registration)
            if other is not None:
                dates += await on_invoice(self._ports.queries, other, index * apart, holds)
        return dates

    async def _booking(self, found: Registration, otherwise: str | UnsetType = UNSET) -> Booking | None:
        """The booking of several dates that a registration belongs to, or `otherwise` this one."""
        identity = found.booking or otherwise
        if identity is UNSET:
            return None
        entry = await self._event_cache.find(found.event)
        booking = await self._bookings.get(entry.event.organizer, identity)
        if booking is None or booking.value.stage not in _TAKEN:
            return None
        return booking.value if len(booking.value.dates) > 1 else None
