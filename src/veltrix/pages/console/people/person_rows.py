"""Builds the rows of the console's attendee list.

The API returns orders, but the list shows people. If Ada buys tickets for herself and Ben, her order becomes
two rows, and a search for "Ben" shows only his.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from veltrix.features.registrations.selections import has_answer
from veltrix.formats.formatting.name_matching import matches_search
from veltrix.formats.formatting.seat_labels import reserved_seats_label
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.registration_responses import BalanceOut, RegistrationOut, TicketOut
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.common.ticket_names import TicketNames
from veltrix.pages.console.people.answers_view import unsent_refund_minor
from veltrix.pages.console.people.selection import ACTIVE
from veltrix.pages.kit.parts import Badge

_ORDER_FILTERS: Final = frozenset({"payment", "mail", "twice", "suspicious", "pending"})
"""Filters about the buyer, under which each order gets a single row.

"twice" finds people with several registrations, "suspicious" finds unpaid orders from a source with many such
orders, and "pending" finds open payment cases, such as overdue bank transfers.
"""


@dataclass(frozen=True, slots=True)
class PersonRow:
    """One person's tickets in an order."""

    order: str
    """The id of the registration."""
    name: str
    email: str
    buyer: str
    """The buyer's name if somebody else bought the tickets; otherwise empty."""
    tickets: str
    ticket_count: int
    badges: Sequence[Badge]
    amount: str
    tags: Sequence[str]
    shares_order: bool
    """Whether the order has other attendees."""


@dataclass(frozen=True, slots=True)
class _Holder:
    """The person for whom a ticket is: its named attendee, or else the buyer."""

    name: str
    email: str
    is_buyer: bool = False


class PersonRows:
    """Splits orders into rows. `filters` are the list's query parameters, such as `checked_in=true`."""

    def __init__(self, visitor: Visitor, event: EventOut, filters: Fields) -> None:
        self._visitor = visitor
        self._event = event
        self._filters = filters
        self._names = TicketNames(visitor, event)

    def for_order(self, order: RegistrationOut) -> list[PersonRow]:
        """Return the rows for the people in an order who match the filters."""
        contact = order.contact
        filters = self._filters
        erased = self._visitor.text["people"]["erased"]
        buyer = _Holder(contact.name if contact else erased, contact.email if contact else "", is_buyer=True)
        # Cancelled tickets are listed only if the order has no others.
        tickets = [ticket for ticket in order.items if ticket.status != "cancelled"] or order.items
        tickets_by_holder: dict[_Holder, list[TicketOut]] = {}
        for ticket in tickets:
            tickets_by_holder.setdefault(_holder(ticket, buyer), []).append(ticket)
        # The API has already selected the order, so if no single person matches, all of them are shown.
        shown = {
            holder: holder_tickets
            for holder, holder_tickets in tickets_by_holder.items()
            if self._is_selected(order, holder_tickets)
        } or tickets_by_holder
        if "q" in filters:  # the search text
            shown = {
                holder: holder_tickets
                for holder, holder_tickets in shown.items()
                if _matches_query(holder, filters["q"])
            } or shown
        elif order.status not in ACTIVE or _ORDER_FILTERS & filters.keys():
            shown = {buyer: tickets}
        return [
            PersonRow(
                order=order.id,
                name=holder.name,
                email=holder.email,
                buyer="" if holder.is_buyer else buyer.name,
                tickets=self._describe_tickets(holder_tickets),
                ticket_count=sum(ticket.admits for ticket in holder_tickets),
                badges=self._badges(
                    order, holder_tickets, with_amounts=holder.is_buyer or len(holder_tickets) == len(tickets)
                ),
                amount=self._amount(order, holder_tickets, is_whole=len(holder_tickets) == len(tickets)),
                tags=order.tags or (),
                shares_order=len(tickets_by_holder) > 1,
            )
            for holder, holder_tickets in shown.items()
        ]

    def _is_selected(self, order: RegistrationOut, tickets: Sequence[TicketOut]) -> bool:
        """Return whether one person's tickets match the filters for ticket type, check-in and answer."""
        filters = self._filters
        wanted_types = [filters[name].split(",") for name in ("category", "addon") if name in filters]
        checked_in = str(any(ticket.checked_in_at for ticket in tickets)).lower()
        # The filter has the form "diet:vegan". An answer for the whole order applies to all its people.
        question, _, answer = filters.get("answer", "").partition(":")
        skips_answer_check = not question or question in (order.answers or {})
        for type_keys in wanted_types:
            if not any(ticket.ticket_type in type_keys for ticket in tickets):
                return False
        if "checked_in" in filters and filters["checked_in"] != checked_in:
            return False
        return skips_answer_check or any(
            has_answer(ticket.answers or {}, question, answer) for ticket in tickets if not ticket.addon_to
        )

    def _describe_tickets(self, holder_tickets: Sequence[TicketOut]) -> str:
        parts = [self._names.summary(holder_tickets)]
        if seat_keys := [ticket.seat for ticket in holder_tickets if ticket.seat]:
            parts.append(reserved_seats_label(seat_keys, self._visitor.language))
        return " · ".join(parts)

    def _amount(self, order: RegistrationOut, tickets: Sequence[TicketOut], *, is_whole: bool) -> str:
        """Format the order's total if the row covers the whole order, or else the prices of the row's
        tickets.
        """
        # These orders still wait for a free seat, an approval, a draw or an e-mail verification.
        if not order.payment or order.status in ("waitlisted", "applied", "entered", "unverified"):
            return ""
        prices_minor = sum(ticket.price.amount_minor for ticket in tickets if ticket.status != "waiting")
        amount_minor = order.payment.total_minor if is_whole else prices_minor
        return (
            self._visitor.fmt.money(amount_minor, order.payment.currency, column=True) if amount_minor else ""
        )

    def _badges(
        self, order: RegistrationOut, tickets: Sequence[TicketOut], *, with_amounts: bool
    ) -> list[Badge]:
        """Return badges for a notable status, an open balance and check-in.

        The balance belongs to the whole order, so the rows of further attendees (not `with_amounts`) say at
        most "unpaid".
        """
        words = self._visitor.text["standing"]
        balance = order.payment
        status = status_of(self._event, order)
        owes = bool(balance and balance.due_minor > 0 and status != "waitlisted")
        badges = []
        # If the tickets are held until they are paid, the payment badge below already says so.
        if status != "confirmed" and not (status == "held" and owes):
            badges.append(status_badge(self._visitor, status))
        if balance and with_amounts and (owes or balance.due_minor < 0):
            badges.append(_money_badge(self._visitor, balance, words))
        elif balance and owes and (status == "held" or balance.due_minor >= balance.total_minor):
            badges.append(Badge(words["unpaid"]))
        # The order's position in the result of the draw.
        if order.entry and order.entry.place:
            badges.append(Badge(words["place"].format(count=order.entry.place), "plain"))
        if order.needs_mail_code:
            badges.append(Badge(words["unconfirmed"], "plain"))
        waiting = next((ticket for ticket in tickets if ticket.status == "waiting"), None)
        if waiting and status == "confirmed":
            badges.append(Badge(words["waits_for"].format(ticket=self._names.title(waiting)), "plain"))
        if any(ticket.checked_in_at for ticket in tickets):
            badges.append(Badge(self._visitor.text["person"]["checked_in"], "good"))
        return badges


def status_of(event: EventOut, order: RegistrationOut) -> str:
    """Return the order's status, treating active orders of a cancelled event as cancelled."""
    return "cancelled" if event.status == "cancelled" and order.status in ACTIVE else order.status


def status_badge(visitor: Visitor, status: str) -> Badge:
    label = visitor.text["standing"][status]
    if status == "confirmed":
        return Badge(label, "good")
    return Badge(label, "warn" if status in ("held", "applied") else "plain")


def _money_badge(visitor: Visitor, balance: BalanceOut, words: Mapping[str, str]) -> Badge:
    """Show the amount due or, if that is negative, the earliest unfinished stage of the refund.

    The organizer first decides whether to refund ("undecided"), then has to pay ("give_back"), and finally
    waits for the bank or the payment provider ("sending").
    """
    label_key = "due"
    amount_minor = balance.due_minor
    if amount_minor < 0:
        # The part that the refund terms promise needs no decision.
        undecided_minor = (balance.undecided_minor or 0) - (balance.promised_minor or 0)
        unsent_minor = unsent_refund_minor(balance)
        if undecided_minor:
            label_key, amount_minor = "undecided", undecided_minor
        elif unsent_minor:
            label_key, amount_minor = "give_back", unsent_minor
        else:
            label_key, amount_minor = "sending", -amount_minor
    label = words[label_key].format(amount=visitor.fmt.money(amount_minor, balance.currency))
    return Badge(label, "plain" if label_key == "sending" else "warn")


def _holder(ticket: TicketOut, buyer: _Holder) -> _Holder:
    """Return a ticket's attendee, or the buyer if it names nobody else."""
    attendee = ticket.attendee
    if not attendee or (attendee.name == buyer.name and attendee.email in (None, buyer.email)):
        return buyer
    return _Holder(attendee.name, attendee.email or "")


def _matches_query(holder: _Holder, query: str) -> bool:
    return matches_search(f"{holder.name} {holder.email}", query)
