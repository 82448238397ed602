"""Builds the rows of the attendee list, one for each person in an order.

In the API, `seats` are tickets, `category` is a ticket type, and `spot` is a reserved seat.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from veltrix.console.common.events import ticket_type_titles
from veltrix.console.common.pages import Fields, Visitor
from veltrix.console.people.answers_view import unsent_refund_minor
from veltrix.console.people.selection import ACTIVE
from veltrix.formatting.name_matching import fold_name, matches_search
from veltrix.formatting.seat_labels import reserved_seats_label
from veltrix.kit.parts import Badge
from veltrix.schemas.events import EventOut
from veltrix.schemas.registration_responses import BalanceOut, RegistrationOut, SeatOut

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
    name: str
    email: str
    is_buyer: bool = False


class PersonRows:
    def __init__(self, visitor: Visitor, event: EventOut, selection: Fields) -> None:
        self._visitor = visitor
        self._event = event
        self._selection = selection
        self._titles = ticket_type_titles(visitor, event)

    def for_order(self, order: RegistrationOut) -> list[PersonRow]:
        """Return the rows for the people in an order who match the selection."""
        contact = order.contact
        selection = self._selection
        erased = self._visitor.text["people"]["erased"]
        buyer = _Holder(contact.name if contact else erased, contact.email if contact else "", is_buyer=True)
        tickets = [ticket for ticket in order.seats if ticket.status != "cancelled"] or order.seats
        holders: dict[_Holder, list[SeatOut]] = {}
        for ticket in tickets:
            holders.setdefault(_holder(ticket, buyer), []).append(ticket)
        # The API has already selected the order, so if no single person matches, all of them are shown.
        shown = {
            holder: holder_tickets
            for holder, holder_tickets in holders.items()
            if self._is_selected(order, holder_tickets)
        } or holders
        if "q" in selection:  # the search text
            shown = {
                holder: holder_tickets
                for holder, holder_tickets in shown.items()
                if _matches_query(holder, selection["q"])
            } or shown
        elif order.status not in ACTIVE or _ORDER_FILTERS & selection.keys():
            shown = {buyer: tickets}
        return [
            PersonRow(
                order.id,
                holder.name,
                holder.email,
                "" if holder.is_buyer else buyer.name,
                self._describe_tickets(holder_tickets),
                sum(not (ticket.addon_to or ticket.donation) for ticket in holder_tickets),
                self._badges(
                    order, holder_tickets, with_amounts=holder.is_buyer or len(holder_tickets) == len(tickets)
                ),
                self._amount(order, holder_tickets, is_whole=len(holder_tickets) == len(tickets)),
                order.tags or (),
                len(holders) > 1,
            )
            for holder, holder_tickets in shown.items()
        ]

    def _is_selected(self, order: RegistrationOut, tickets: Sequence[SeatOut]) -> bool:
        selection = self._selection
        type_keys = {selection[name] for name in ("category", "addon") if name in selection}
        checked_in = str(any(ticket.checked_in_at for ticket in tickets)).lower()
        # The filter has the form "diet:vegan". An answer for the whole order applies to all its people.
        question, _, answer = selection.get("answer", "").partition(":")
        skips_answer_check = not question or question in (order.answers or {})
        return (
            type_keys <= {ticket.category for ticket in tickets}
            and selection.get("checked_in", checked_in) == checked_in
            and (
                skips_answer_check
                or any(_has_answer(ticket, question, answer) for ticket in tickets if not ticket.addon_to)
            )
        )

    def _describe_tickets(self, holder_tickets: Sequence[SeatOut]) -> str:
        # Count a group ticket once: `part_of` links its members to the group's main ticket.
        type_keys = {ticket.part_of or ticket.number: ticket.category for ticket in holder_tickets}
        counts = Counter(self._titles.get(key, key) for key in type_keys.values())
        parts = [f"{count} × {title}" if count > 1 else title for title, count in counts.items()]
        if seat_keys := [ticket.spot for ticket in holder_tickets if ticket.spot]:
            parts.append(reserved_seats_label(seat_keys, self._visitor.language))
        return " · ".join(parts)

    def _amount(self, order: RegistrationOut, tickets: Sequence[SeatOut], *, is_whole: bool) -> str:
        if not order.payment or order.status in ("waitlisted", "applied", "entered", "unverified"):
            return ""
        prices = sum(ticket.price.amount_minor for ticket in tickets if ticket.status != "waiting")
        minor = order.payment.total_minor if is_whole else prices
        return self._visitor.fmt.money(minor, order.payment.currency, column=True) if minor else ""

    def _badges(
        self, order: RegistrationOut, tickets: Sequence[SeatOut], *, with_amounts: bool
    ) -> list[Badge]:
        """Return badges for a notable status, an open balance and check-in."""
        words = self._visitor.text["standing"]
        payment = order.payment
        status = status_of(self._event, order)
        owes = bool(payment and payment.due_minor > 0 and status != "waitlisted")
        badges = []
        if status != "confirmed" and not (status == "held" and owes):
            badges.append(status_badge(self._visitor, status))
        if payment and with_amounts and (owes or payment.due_minor < 0):
            badges.append(_money_badge(self._visitor, payment, words))
        elif payment and owes and (status == "held" or payment.due_minor >= payment.total_minor):
            badges.append(Badge(words["unpaid"]))
        # The order's position in the result of the draw (ticket lottery).
        if order.entry and order.entry.place:
            badges.append(Badge(words["place"].format(count=order.entry.place), "plain"))
        if order.needs_mail_code:
            badges.append(Badge(words["unconfirmed"], "plain"))
        waiting = next((ticket for ticket in tickets if ticket.status == "waiting"), None)
        if waiting and status == "confirmed":
            badges.append(
                Badge(words["waits_for"].format(ticket=self._titles.get(waiting.category, "")), "plain")
            )
        if any(ticket.checked_in_at for ticket in tickets):
            badges.append(Badge(self._visitor.text["person"]["checked_in"], "good"))
        return badges


def status_of(event: EventOut, order: RegistrationOut) -> str:
    """Return the order's status, treating active orders of a cancelled event as cancelled."""
    return "cancelled" if event.status == "cancelled" and order.status in ACTIVE else order.status


def status_badge(visitor: Visitor, status: str) -> Badge:
    label = visitor.text["standing"][status]
    return Badge(
        label, "good" if status == "confirmed" else "warn" if status in ("held", "applied") else "plain"
    )


def _money_badge(visitor: Visitor, payment: BalanceOut, words: Mapping[str, str]) -> Badge:
    text_key = "due"
    amount_minor = payment.due_minor
    if amount_minor < 0:
        undecided_minor = (payment.undecided_minor or 0) - (payment.promised_minor or 0)
        unsent_minor = unsent_refund_minor(payment)
        text_key = "undecided" if undecided_minor else "give_back" if unsent_minor else "sending"
        amount_minor = undecided_minor or unsent_minor or -amount_minor
    label = words[text_key].format(amount=visitor.fmt.money(amount_minor, payment.currency))
    return Badge(label, "plain" if text_key == "sending" else "warn")


def _holder(ticket: SeatOut, buyer: _Holder) -> _Holder:
    """Return a ticket's attendee, or the buyer if it names nobody else."""
    attendee = ticket.attendee
    if not attendee or (attendee.name == buyer.name and attendee.email in (None, buyer.email)):
        return buyer
    return _Holder(attendee.name, attendee.email or "")


def _matches_query(holder: _Holder, query: str) -> bool:
    return matches_search(f"{holder.name} {holder.email}", query)


def _has_answer(ticket: SeatOut, question: str, expected_answer: str) -> bool:
    answer = (ticket.answers or {}).get(question, "")
    return any(
        fold_name(str(part)) == fold_name(expected_answer)
        for part in (answer if isinstance(answer, list) else [answer])
    )
