"""Describes a caller's access to one registration, as an organizer or through a secret link.

A link contains a holder version, a counter that each ticket transfer increments to invalidate old links.
"""

from __future__ import annotations

from dataclasses import dataclass

from msgspec import UNSET

from veltrix.domain.commands import ChangeAnswers, Decline, Envelope, RemoveAttendee, Transfer
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import FormerHolder, Registration
from veltrix.formats.encoding.requested_files import RequestedFile
from veltrix.foundation.commands.event_cache import CachedEvent


@dataclass(slots=True)
class RegistrationAccess:
    """The registration that a request is about, its cached event, and the caller's access rights."""

    registration: Registration
    cached_event: CachedEvent
    holder: int | None = None
    """The link's holder version; None for organizers."""
    link: str | None = None
    """The link's secret token; None for organizers."""
    ticket_number: int | None = None
    """The ticket's number, if the link covers only one ticket."""
    location: str = ""
    """The URL to poll for a queued command, if the usual result URL would show the caller too much."""
    as_contact: bool = True
    """False if the caller acts for an attendee who offered their ticket for transfer."""
    former_holder: FormerHolder | None = None
    """Set if a previous holder uses their order link. Only routes for `Audience.FORMER_HOLDER` allow that."""

    @property
    def order(self) -> str:
        """The id of the order whose payments and invoices are shown; by default the current holder's."""
        return order_of(self.registration) if self.former_holder is None else self.former_holder.order

    @property
    def person(self) -> str:
        """The keyed hash of the link holder's address: the contact's, or that of a single ticket's attendee.

        Empty for a single ticket whose transfer did not store the hash.
        """
        if self.ticket_number is None:
            return self.registration.person
        ticket = self.registration.item(self.ticket_number)
        return "" if ticket.person is UNSET else ticket.person

    @property
    def is_unclaimed(self) -> bool:
        """Whether the link is for a single ticket whose attendee has not entered their name yet."""
        # A ticket has a payload of its own if its attendee's data is encrypted separately.
        return any(
            ticket.number == self.ticket_number and ticket.payload is None
            for ticket in self.registration.tickets_and_donations()
        )

    def may_read(self, file: RequestedFile) -> bool:
        """Organizers may read every upload. The contact and each attendee may read only their own."""
        return self.link is None or file.guest_ticket_number == self.ticket_number

    def add_preconditions(self, envelope: Envelope) -> None:
        """Add the link's holder version and ticket number to a command, for the decider to check.

        A change of personal data replaces all of that data, so it also requires the registration's version.
        """
        envelope.holder, envelope.ticket_number = self.holder, self.ticket_number
        body = envelope.body
        # A `Transfer` with `corrects` only changes the same person's e-mail address.
        if isinstance(body, ChangeAnswers | Decline | RemoveAttendee) or (
            isinstance(body, Transfer) and body.corrects
        ):
            envelope.version = self.registration.version
