"""Describes a caller's access to one registration, as an organizer or through a secret link.

A link contains a holder version, a counter that each ticket transfer increments to invalidate old links.
"""

from __future__ import annotations

from dataclasses import dataclass

from msgspec import UNSET

from veltrix.commands.event_cache import CachedEvent
from veltrix.domain.commands import ChangeAnswers, Decline, Envelope, Transfer
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import FormerHolder, Registration
from veltrix.encoding.requested_files import RequestedFile


@dataclass(slots=True)
class RegistrationAccess:
    """The registration that a request is about, its cached event, and the caller's access rights.

    `link` and `holder` (the link's holder version) are None for organizers. `seat` is set if the link covers
    only one ticket. `location` is the URL to poll if the decision would reveal more than the caller may see.
    `as_contact` is false if the caller acts for an attendee who offered their ticket for transfer.
    `former_holder` is set for a previous holder's order link, which requires `Audience.FORMER_HOLDER`.
    """

    registration: Registration
    cached_event: CachedEvent
    holder: int | None = None
    link: str | None = None
    seat: int | None = None
    location: str = ""
    as_contact: bool = True
    former_holder: FormerHolder | None = None

    @property
    def order(self) -> str:
        """The id of the order whose payments and invoices are shown; by default the current holder's."""
        return order_of(self.registration) if self.former_holder is None else self.former_holder.order

    @property
    def person(self) -> str:
        """The keyed hash of the link holder's address: the contact's, or that of a single ticket's attendee.

        Empty for a single ticket that was transferred before rules version 4, which did not store the hash.
        """
        if self.seat is None:
            return self.registration.person
        (ticket,) = (candidate for candidate in self.registration.seats if candidate.number == self.seat)
        return "" if ticket.person is UNSET else ticket.person

    @property
    def is_unclaimed(self) -> bool:
        """Whether the link is for a single ticket whose attendee has not entered their name yet."""
        return any(
            ticket.number == self.seat and ticket.box is None and ticket.active
            for ticket in self.registration.seats
        )

    def may_read(self, file: RequestedFile) -> bool:
        return self.link is None or file.guest_seat == self.seat

    def add_preconditions(self, envelope: Envelope) -> None:
        """Add the link's holder version and ticket number to a command, for the decider to check.

        A change of personal data replaces all of that data, so it also requires the registration's version.
        """
        envelope.holder, envelope.seat = self.holder, self.seat
        body = envelope.body
        if isinstance(body, ChangeAnswers | Decline) or (isinstance(body, Transfer) and body.corrects):
            envelope.version = self.registration.version
