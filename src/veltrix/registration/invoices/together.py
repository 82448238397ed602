"""One invoice for dates that were booked together.

The registration for the first date has it, with lines for all. Another process may decide the other dates, so
it is asked for anew whenever one of them costs something else.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final, NamedTuple

from msgspec import UNSET

from veltrix.domain.cards import service_time
from veltrix.domain.commands import IssueInvoice
from veltrix.domain.event import EventSpec
from veltrix.domain.invoicing import box_of, invoice_lines, is_settled, open_invoice, says_the_same
from veltrix.domain.registration import OTHER_DATES, Invoice, InvoiceLine, PaymentState, Registration
from veltrix.ports.access import ApiKey
from veltrix.registration.bodies.personal_data import decrypt_registrations
from veltrix.registration.bodies.responses import attendee_of
from veltrix.registration.commands.core import Core
from veltrix.registration.http.problems import Problem
from veltrix.registration.organizer.system_commands import SystemCommands
from veltrix.registration.records.bookings import Booking, BookingStage, booking_records
from veltrix.registration.registrations.actions import Subject

_DAY: Final = len("2031-03-18")
_TAKEN: Final = frozenset({BookingStage.HELD, BookingStage.CONFIRMING, BookingStage.CONFIRMED})


Dates = list[tuple[int, Registration]]
"""The registrations for other dates, each with what the numbers of its seats begin with on the invoice."""


class OtherLines(NamedTuple):
    """What other dates cost, by line, and what was paid for them."""

    lines: tuple[InvoiceLine, ...] = ()
    paid_minor: int = 0


def _paid_minor(dates: Dates) -> int:
    """What was paid for these dates, without what is too much."""
    paid = [(other.payment, other.total_minor()) for _, other in dates]
    return sum(min(payment.paid_minor, total_minor) for payment, total_minor in paid if payment is not UNSET)


def has_present_days(holds: Invoice, spec: EventSpec, first: Registration, others: OtherLines) -> bool:
    """Whether an invoice says when its dates take place now."""
    starts, ends = service_time(spec, first)
    if not others.lines:
        return (holds.starts, holds.ends) == (starts, ends)
    days = {seat: line.day for line in others.lines for seat in line.seats}
    return all(line.day == days.get(line.seats[0], starts[:_DAY]) for line in holds.lines)


def _repeats_the_past(spec: EventSpec, first: Registration, dates: Dates, others: OtherLines) -> bool:
    """Whether the invoice that holds is a correction with days or payments that are not true any more. The
    decider knows the other dates only from the invoice before, and copies what that said."""
    holds = open_invoice(first)
    if holds is None or holds.about is UNSET or not others.lines:
        return False
    if not has_present_days(holds, spec, first, others):
        return True
    is_newest = holds.version == first.version and all(
        other.changed_ms <= first.changed_ms for _, other in dates
    )
    return is_newest and others.paid_minor != (holds.others_paid_minor or 0)


class Together:
    """Finds what belongs on an invoice for several dates."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._commands = SystemCommands(core)
        self._bookings = booking_records(core.ports.documents, core.signer, core.ports.entropy)

    async def first(self, subject: Subject, key: ApiKey | None) -> Subject:
        """The registration that has the invoice, as far as whoever asks may see it."""
        core, first = self._core, await self.first_of(subject.registration)
        if first is subject.registration or subject.seat is not None:
            return subject
        if subject.link is None and (key is None or not key.sees(first.event)):
            return subject
        entry = await core.event_cache.latest(first.event)
        if subject.link is None:
            return Subject(first, entry)
        return Subject(first, entry, first.holder, core.signer.link(first.id, first.holder))

    async def first_of(self, found: Registration) -> Registration:
        """The registration that has the invoice: that for the first date, unless somebody else has one of
        them now."""
        booking = await self._booking(found)
        if booking is None or found.holder != 1:
            return found
        first = await self._core.ports.queries.registration(booking.dates[0].registration)
        return found if first is None or first.holder != 1 or first.id == found.id else first

    async def others(self, first: Registration) -> Dates:
        """The dates that were booked with this first one; none for another one."""
        booking = await self._booking(first)
        if booking is None or booking.dates[0].registration != first.id:
            return []
        return await self._others(booking)

    async def lines(self, dates: Dates, language: str) -> OtherLines:
        """What these dates cost."""
        lines = list[InvoiceLine]()
        for number, other in dates:
            event = (await self._core.event_cache.latest(other.event)).event
            for line in invoice_lines(event, other, language):
                seats = tuple(number + seat for seat in line.seats)
                lines.append(replace(line, seats=seats, day=event.spec.starts_local[:_DAY]))
        return OtherLines(tuple(lines), _paid_minor(dates))

    async def settled(self, first: Registration) -> Invoice | None:
        """The invoice that holds, if it asked for money that has all arrived since."""
        return open_invoice(first) if is_settled(first, _paid_minor(await self.others(first))) else None

    async def names(self, dates: Dates) -> dict[int, str]:
        """Who comes to these dates, by the numbers that their seats have on the invoice."""
        opened = await decrypt_registrations(self._core.ports.vault, [other for _, other in dates])
        names = {}
        for (number, other), data in zip(dates, opened, strict=True):
            for index, seat in enumerate(other.seats):
                attendee = attendee_of(other, index, data) if seat.addon is UNSET else None
                if attendee is not None and attendee.name:
                    names[number + seat.number] = attendee.name
        return names

    async def bill(self, booking: Booking) -> bool:
        """Write the invoice that somebody asked for with these dates, or correct it. Returns whether there is
        one. Raises `Problem` if that is not decided yet."""
        first = await self._core.ports.queries.registration(booking.dates[0].registration)
        if first is None or len(booking.dates) == 1:
            return False
        wish, holds = first.invoice_wish, open_invoice(first)
        if holds is not None:
            box = box_of(first)
            prefix, language = holds.prefix, holds.language
        elif wish is not UNSET and not (wish.receipt and first.payment_state() is PaymentState.DUE):
            prefix, language, box = wish.prefix, wish.language, wish.box
        else:
            return wish is not UNSET
        entry = await self._core.event_cache.latest(first.event)
        dates = await self._others(booking)
        others = await self.lines(dates, language)
        charged = (*invoice_lines(entry.event, first, language), *others.lines)
        same = says_the_same(() if holds is None else holds.lines, charged)
        if same and not _repeats_the_past(entry.event.spec, first, dates, others):
            return True
        command = IssueInvoice(
            first.id, prefix, language, box, others.lines or UNSET, others.paid_minor or UNSET
        )
        name = f"{first.id}/{first.version}/{sum(line.price_minor * len(line.seats) for line in charged)}"
        if await self._commands.settled(entry, command, "invoice for several dates", name) is None:
            raise Problem("overloaded")
        return True

    async def _others(self, booking: Booking) -> Dates:
        found = [await self._core.ports.queries.registration(each.registration) for each in booking.dates[1:]]
        return [(index * OTHER_DATES, other) for index, other in enumerate(found, 1) if other is not None]

    async def _booking(self, found: Registration) -> Booking | None:
        """The booking of several dates that a registration belongs to."""
        if found.booking is UNSET:
            return None
        entry = await self._core.event_cache.find(found.event)
        booking = await self._bookings.get(entry.event.organizer, found.booking)
        if booking is None or booking.value.stage not in _TAKEN:
            return None
        return booking.value if len(booking.value.dates) > 1 else None
