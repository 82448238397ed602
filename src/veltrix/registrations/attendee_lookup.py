"""Finds people by e-mail address in an event's encrypted data.

Attendees whom a contact registered are named in encrypted data only, so no index can find them. All data of
the event is decrypted, a page at a time, with pauses for other requests.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterator, Sequence
from typing import Final, TypeVar

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.registration import Registration
from veltrix.formatting.email_addresses import spellings
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports
from veltrix.schemas.personal_data import RegistrationData, decrypt_registrations

_AT_ONCE: Final = 100
"""Registrations decrypted without a pause: a few milliseconds of work."""

T = TypeVar("T")
Match = Callable[[str | None], bool]
"""Whether an address belongs to the person that is searched for."""


def match(email: str) -> Match:
    """A test for this address in any spelling."""
    canonical = spellings(email)[:1]

    def same(other: str | None) -> bool:
        return other is not None and spellings(other)[:1] == canonical != ()

    return same


def seats_of(registration: Registration, opened: RegistrationData, same: Match) -> list[int]:
    """The numbers of a person's seats in a registration.

    Attendees have the seats that name them or were transferred to them; the contact has the remaining ones.
    Add-ons belong to their ticket.
    """
    person = opened.person
    numbers: list[int] = []
    for index, seat in enumerate(registration.seats):
        if seat.addon is not UNSET:  # its ticket came before it
            if seat.addon.ticket in numbers:
                numbers.append(seat.number)
            continue
        if seat.number in opened.seats:
            holder = opened.seats[seat.number]
            email = None if holder is None else holder.email
        elif person is None:
            email = None
        else:
            attendee = person.attendees[index] if index < len(person.attendees) else None
            email = person.email if attendee is None else attendee.email
        if same(email):
            numbers.append(seat.number)
    return numbers


async def find_registrations(
    ports: Ports, wanted: Filter, same: Match, after: int = -1
) -> AsyncGenerator[tuple[Registration, RegistrationData, list[int]], None]:
    """Registrations of which a person is contact or attendee, by arrival, with the numbers of their
    seats."""
    while page := await ports.queries.registrations(wanted, after, limits.PAGE_MAX_ROWS):
        for some in slices(page):
            for registration, opened in zip(
                some, await decrypt_registrations(ports.vault, some), strict=True
            ):
                seats = seats_of(registration, opened, same)
                if seats or (opened.person is not None and same(opened.person.email)):
                    yield registration, opened, seats
            await asyncio.sleep(0)
        after = page[-1].arrival
        if len(page) < limits.PAGE_MAX_ROWS:
            return


def slices(items: Sequence[T]) -> Iterator[Sequence[T]]:
    """Slices small enough not to block the event loop."""
    return (items[start : start + _AT_ONCE] for start in range(0, len(items), _AT_ONCE))
