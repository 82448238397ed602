"""The view model of one ticket with its add-ons, which `registration_view.py` builds."""

from __future__ import annotations

from typing import NamedTuple

from veltrix.pages.site.common.payment_view import RefundPreview
from veltrix.pages.site.common.ticket_types import TicketTypeView


class AddOnView(NamedTuple):
    """An extra that was booked with a ticket, such as a workshop or a dinner."""

    number: int
    title: str
    price: str
    active: bool
    state: str  # a note if the add-on is waitlisted, held or inactive; empty if it is valid
    waits: bool  # whether the add-on is waitlisted
    may_cancel: bool
    back: RefundPreview | None  # the refund if the add-on is cancelled now
    is_timed: bool  # whether the add-on has a time slot


class TicketView(NamedTuple):
    """A ticket as its holder sees it."""

    number: int
    place: int  # the position within the registration
    title: str
    price: str
    active: bool
    state: str  # why the ticket is inactive; empty if it is active
    attendee: str
    email: str
    checked_in: bool
    ticket_code: str  # empty unless the ticket is valid
    qr: str  # the ticket code as a QR code in SVG
    may_cancel: bool
    back: RefundPreview | None  # the refund if the ticket and its add-ons are cancelled now
    may_pass_on: bool  # whether the ticket may be transferred
    addons: list[AddOnView]
    more: list[TicketTypeView]  # the add-ons that can still be added
    claim: str  # the link with which the attendee enters missing details
    seat: str  # the label of the reserved seat, if any
    group_size: int  # the number of people on a group ticket, otherwise 1
    is_donation: bool

    @property
    def title_with_seat(self) -> str:
        return f"{self.title} · {self.seat}" if self.seat else self.title

    @property
    def included(self) -> str:
        """The ticket's title, followed by the titles of its valid add-ons that have no time slot."""
        return " · ".join([self.title_with_seat, *self.addon_titles])

    @property
    def addon_titles(self) -> list[str]:
        return [addon.title for addon in self.addons if not (addon.state or addon.is_timed)]

    def included_prices(self, free: str) -> str:
        """The prices of what is `included`. Add-ons whose price is the label `free` are left out."""
        prices = (addon.price for addon in self.addons if not (addon.state or addon.is_timed))
        return " + ".join([self.price, *(price for price in prices if price != free)])
