"""Finds the dates that somebody booked together, also after they took other ones instead."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from msgspec import UNSET

from veltrix.commands.event_cache import EventCache
from veltrix.commands.feature_interfaces import SeriesReader
from veltrix.commands.rules_versions import RulesInForce
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event, EventStatus
from veltrix.domain.money.course_fees import course_fees
from veltrix.domain.money.refunds import back_minor, may_return, sure_minor, undecided_minor
from veltrix.domain.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.domain.rules.version_10 import VERSION_10
from veltrix.encoding.encryption import Person
from veltrix.formatting.email_addresses import same_email
from veltrix.ports.registration import Ports
from veltrix.ports.vault import Vault
from veltrix.records.bookings import Booking, booking_records, taken_dates
from veltrix.records.store import Record
from veltrix.schemas.personal_data import decrypt_payloads

_FOLLOWED: Final = 20


class DateTogether(NamedTuple):
    """A date that somebody booked with others."""

    registration: Registration
    event: Event

    @property
    def is_called_off(self) -> bool:
        """Whether the organizer cancelled the date. That leaves its registration as it was."""
        return self.event.status is EventStatus.CANCELLED

    @property
    def stands(self) -> bool:
        """Whether somebody still has the date."""
        return self.registration.status in ACTIVE and not self.is_called_off

    @property
    def due_minor(self) -> int:
        """What is still to be paid for it; negative if a refund is owed."""
        payment = self.registration.payment
        due_minor = 0 if payment is UNSET else self.registration.total_minor() - payment.paid_minor
        return min(0, due_minor) if self.is_called_off else due_minor


class DatesTogether:
    """Reads which dates belong together."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        rules: RulesInForce,
        series_reader: SeriesReader,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._rules = rules
        self._series_reader = series_reader
        self._bookings = booking_records(ports.documents, signer, ports.entropy)
        self._taken = taken_dates(ports.documents, signer, ports.entropy)

    async def of(self, found: Registration) -> list[DateTogether]:
        """The dates that were booked with a registration, and itself, the earliest first. Somebody who got a
        date from its first holder has only that one."""
        event = (await self._event_cache.find(found.event)).event
        own = [DateTogether(found, event)]
        if found.booking is UNSET or found.is_passed_on:
            return own
        booking = await self._booking(event.organizer, found.booking)
        if booking is None or len(booking.value.dates) == 1:
            return own
        dates = dict[str, DateTogether]()
        for each in booking.value.registrations():
            other = await self.present(event.organizer, each.registration)
            if (
                other is None
                or other.is_passed_on
                or not await is_same_person(self._ports.vault, found, other)
            ):
                continue
            registration = found if other.id == found.id else other
            other_event = (await self._event_cache.find(registration.event)).event
            dates[registration.id] = DateTogether(registration, other_event)
        dates.setdefault(found.id, own[0])
        return sorted(dates.values(), key=lambda date: date.event.spec.starts_ms())

    async def given_back_with(self, found: Registration) -> list[DateTogether]:
        """The dates whose money people read of as one sum: this one, and if it was given back, the others of
        which that is true, as far as their refunds are decided alike. Of a course that nobody has a date of
        any more, these are all: it does not matter for which of them the money was recorded."""
        own = DateTogether(found, (await self._event_cache.find(found.event)).event)
        if found.status is not RegistrationStatus.CANCELLED:
            return [own]
        dates = await self.of(found)
        gone = [
            each
            for each in dates
            if each.registration.status is RegistrationStatus.CANCELLED
            and each.registration.seats[0].currency == found.seats[0].currency
        ]
        paid = [each for each in gone if was_paid(each.registration)]
        if (
            paid
            and not any(each.stands for each in dates)
            and not await self._series_reader.is_alone(own.event)
        ):
            return gone
        undecided = bool(undecided_minor(found))
        alike = [each for each in paid if bool(undecided_minor(each.registration)) == undecided]
        return alike if was_paid(found) else [own]

    async def fees(self, dates: Sequence[DateTogether], now_ms: int) -> dict[str, int]:
        """What each of these dates bears of the fee if they are given back now: see `course_fees`. Empty
        unless they are a course whose rules know of that."""
        fees = course_fees([(each.event.spec, each.registration) for each in dates], now_ms)
        if (
            not fees
            or await self._series_reader.is_alone(dates[0].event)
            or not await self.have_rules(dates, VERSION_10)
        ):
            return {}
        return fees

    async def have_rules(self, dates: Sequence[DateTogether], version: int) -> bool:
        """Whether all these dates are decided by this rules version, or a newer one."""
        partitions = {(await self._event_cache.find(each.event.id)).partition for each in dates}
        return all([await self._rules.adopted(each, version) for each in sorted(partitions)])

    async def ever_with(self, organizer: str, found: Registration) -> list[str]:
        """The ids of a registration, of those that were booked with it, and of all taken instead."""
        booking = None if found.booking is UNSET else await self._booking(organizer, found.booking)
        booked = [] if booking is None else booking.value.registrations()
        ids = list(dict.fromkeys([found.id, *(each.registration for each in booked)]))
        for each in ids:
            taken = await self._taken.get(organizer, each)
            if taken is not None and taken.value.registration and taken.value.registration not in ids:
                ids.append(taken.value.registration)  # that one may be given up, too
        return ids

    async def _booking(self, organizer: str, booking: str) -> Record[Booking] | None:
        """A booking, or the first one if it is of a date that was taken instead."""
        found = await self._bookings.get(organizer, booking)
        if found is not None and found.value.instead_of:
            return await self._bookings.get(organizer, found.value.instead_of)
        return found

    async def look_again(self, found: Registration) -> None:
        """Have the dates of a booking confirmed soon, if all are paid."""
        organizer = (await self._event_cache.find(found.event)).event.organizer
        while found.booking is not UNSET and (booking := await self._bookings.get(organizer, found.booking)):
            now_ms = self._ports.clock.now_ms()
            if not booking.document.due_ms or await self._bookings.change(
                booking, booking.value, due_ms=now_ms
            ):
                return

    async def present(self, organizer: str, registration: str) -> Registration | None:
        """A registration, or the one that somebody took instead."""
        found = None
        for _ in range(_FOLLOWED):
            found = await self._ports.queries.registration(registration)
            if found is None:
                return None
            if DateTogether(found, (await self._event_cache.find(found.event)).event).stands:
                return found
            taken = await self._taken.get(organizer, found.id)
            if taken is None or not taken.value.registration:
                return found
            registration = taken.value.registration
        return found


def was_paid(found: Registration) -> bool:
    """Whether money came for it, also if that has gone back by now."""
    return found.payment is not UNSET and bool(found.payment.paid_minor or found.payment.returned)


async def not_called_off(event_cache: EventCache, dates: Sequence[Registration]) -> list[Registration]:
    """These dates without those that the organizer cancelled."""
    return [
        each
        for each in dates
        if (await event_cache.find(each.event)).event.status is not EventStatus.CANCELLED
    ]


async def contact_of(vault: Vault, found: Registration) -> Person | None:
    """The personal data of whoever has a registration; None if they were erased."""
    (person,) = await decrypt_payloads(vault, found.event, [found.box])
    return person


async def is_same_person(vault: Vault, one: Registration, other: Registration) -> bool:
    """Whether two registrations that were booked together still have the same address, so that the link of
    one may lead to the other. Addresses are corrected one after the other."""
    if one.id == other.id or one.holder == other.holder == 1:
        return True
    first, second = await contact_of(vault, one), await contact_of(vault, other)
    return first is not None and second is not None and same_email(first.email, second.email)


def may_give_back(date: DateTogether, now_ms: int) -> bool:
    """Whether whoever has a date can give it back now."""
    found, event = date.registration, date.event
    over = event.status in (EventStatus.CANCELLED, EventStatus.ENDED) or event.spec.starts_ms() <= now_ms
    if over or found.status not in ACTIVE or any(seat.checked_in_ms is not None for seat in found.seats):
        return False
    return found.status is not RegistrationStatus.CONFIRMED or may_return(event.spec, found, now_ms)


def back_together(dates: Sequence[DateTogether], fees: Mapping[str, int], now_ms: int) -> tuple[int, int]:
    """What comes back if somebody gives these dates back now, and what is kept, as far as that is known.
    What they paid too much comes with it. `fees`: see `DatesTogether.fees`."""
    paid, kept = 0, 0
    for date in dates:
        found, event = date
        known = back_minor(event.spec, found, {seat.number for seat in found.active_seats()}, now_ms)
        if known is not None:
            paid += sum(known) + refund_together([date]) - undecided_minor(found)
            kept += min(sum(known), fees.get(found.id, known[1]))
    return paid - kept, kept


def refund_together(dates: Sequence[DateTogether]) -> int:
    """What is owed back for these dates."""
    return sum(max(0, -each.due_minor) for each in dates)


def keepable_together(dates: Sequence[DateTogether]) -> int:
    """What of that the organizer can still decide to keep."""
    return sum(undecided_minor(found) - sure_minor(event.spec, found) for found, event in dates)


def owed_together(dates: Sequence[DateTogether]) -> int:
    """What is still to be paid for all dates that somebody has."""
    return sum(max(0, each.due_minor) for each in dates if each.stands)


def cash_to_take_back(dates: Sequence[DateTogether]) -> int:
    """How much cash for these dates can be taken back as a mistake."""
    return sum(paid_minor(each, at_door=True) for each in dates)


def paid_minor(date: DateTogether, *, at_door: bool) -> int:
    """What was paid for a date, or the cash that was recorded last."""
    payment = date.registration.payment
    if payment is UNSET:
        return 0
    return payment.last_cash_minor() if at_door else payment.paid_minor


def is_shown(date: DateTogether) -> bool:
    """Whether somebody has a date, or money of it is not settled."""
    return date.stands or (date.registration.status is not RegistrationStatus.DELETED and date.due_minor != 0)
