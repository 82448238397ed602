"""Loads the data for an order's page."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import quote, urlencode

from msgspec import UnsetType

from veltrix.features.payments.booking_operations import DatesTogetherOut
from veltrix.features.payments.online.operations import PaymentList, PaymentShown
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.registration_responses import (
    AttendeeOut,
    BalanceOut,
    RegistrationOut,
    RegistrationView,
    TicketOut,
)
from veltrix.foundation.web.problems import Problem
from veltrix.pages.console.common.events import read_event, ticket_type_titles
from veltrix.pages.console.common.pages import Visitor
from veltrix.pages.console.common.seats import seat_labels
from veltrix.pages.console.common.slot_rows import SlotRowView, read_slot_rows, slot_names
from veltrix.pages.console.people.selection import ACTIVE


@dataclass(frozen=True, slots=True)
class Action:
    """A button or menu item.

    It opens `href` or, if `post` is set, submits those fields to the order's page.
    """

    label: str
    href: str = ""
    post: dict[str, str] | None = None
    dialog: bool = True
    icon: str = ""
    hint: str = ""
    danger: bool = False


@dataclass(frozen=True, slots=True)
class Order:
    """A registration with the related data that its page shows."""

    event: EventOut
    view: RegistrationView
    online: list[PaymentShown]
    """The registration's online payments."""
    booking: DatesTogetherOut
    """The occurrences of a series that were booked together with this registration."""
    titles: dict[str, str]
    """Display names by the key of a ticket type, slot or seat."""
    slot_rows: Mapping[str, SlotRowView]

    @property
    def registration(self) -> RegistrationOut:
        return self.view.registration

    @property
    def payment(self) -> BalanceOut | None:
        return self.registration.payment or None

    @property
    def path(self) -> str:
        return f"/console/events/{self.event.id}/people/{self.registration.id}"

    @property
    def is_active(self) -> bool:
        return self.registration.status in ACTIVE and self.view.contact is not None

    @property
    def can_change(self) -> bool:
        return self.can_cancel and self.view.contact is not None

    @property
    def can_cancel(self) -> bool:
        """Unlike other changes, a cancellation needs no personal data."""
        return self.registration.status in ACTIVE and self.event.status != "cancelled"

    @property
    def tickets(self) -> list[TicketOut]:
        """The tickets that are not cancelled, excluding add-ons."""
        return [
            ticket
            for ticket in self.registration.items
            if ticket.status != "cancelled" and not ticket.addon_to
        ]

    @property
    def guests(self) -> dict[str, AttendeeOut]:
        """The attendees whose e-mail address is not the buyer's, by address."""
        buyer_email = self.view.contact and self.view.contact.email
        attendees = (ticket.attendee for ticket in self.registration.items if ticket.attendee)
        return {guest.email: guest for guest in attendees if guest.email and guest.email != buyer_email}

    def held_ids(self, *, whole_booking: bool) -> list[str]:
        """Return the ids of the registrations that expire unless they are paid or confirmed."""
        if whole_booking:
            return [date.registration for date in self.booking.dates if date.status == "held"]
        return [self.registration.id] if self.registration.status == "held" else []

    def title_of(self, ticket: TicketOut) -> str:
        """Return the names of the ticket's type, time slot and seat.

        The type is left out for an add-on with a time slot, and for a group's further member with a seat.
        """
        omits_type = (ticket.slot and ticket.addon_to) or (ticket.seat and ticket.part_of)
        return self.join_titles(None if omits_type else ticket.ticket_type, ticket.slot, ticket.seat)

    def join_titles(self, *keys: str | UnsetType | None) -> str:
        return " · ".join(self.titles.get(key, key) for key in keys if key)

    def ticket_label(self, ticket: TicketOut) -> str:
        """Return a label for a ticket: its title, followed by the attendee's name if there is one."""
        title = self.title_of(ticket)
        return f"{title} · {ticket.attendee.name}" if ticket.attendee else title

    def dialog(self, action: str, **fields: object) -> str:
        """Return the URL that opens an action's dialog with `fields` prefilled."""
        return f"{self.path}?{urlencode({'open': action, **fields})}"


def api_path(visitor: Visitor) -> str:
    return f"/v1/registrations/{quote(visitor.request.params['registration'])}"


async def read_order(visitor: Visitor) -> Order:
    """Load the order named in the URL. Raises `Problem` if it belongs to another event."""
    event = await read_event(visitor)
    path = api_path(visitor)
    view = await visitor.api.read(RegistrationView, path)
    if view.registration.event != event.id:
        raise Problem("unknown_registration")
    online = await visitor.api.read(PaymentList, f"{path}/online-payments")
    booking = await visitor.api.read(DatesTogetherOut, f"{path}/dates")
    rows = await read_slot_rows(visitor, event)
    titles = ticket_type_titles(visitor, event) | slot_names(visitor, event, rows)
    titles |= seat_labels(visitor, view.registration.items)
    return Order(event, view, online.items, booking, titles, rows)
