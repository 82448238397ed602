"""Builds the alerts on an order's page, such as "payment overdue", each with buttons that resolve it.

Most alerts concern money. Suppose that a paid ticket of €100 is cancelled, and the refund terms promise 60%.
The €100 are then `undecided`: €60 of them are `promised`, and the alert asks the organizer whether to refund
the other €40 too or to keep them as a fee. Afterwards, the alert asks to send the refund, unless the payment
provider does that automatically.

`person.py` handles the actions that the buttons post.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlencode

from veltrix.domain.events.times import is_reached
from veltrix.features.payments.online.operations import PaymentShown, RefundOut
from veltrix.features.registrations.history import History
from veltrix.formats.formatting.formats import format_amount_input
from veltrix.foundation.schemas.registration_responses import BalanceOut, RegistrationOut
from veltrix.pages.console.common.pages import Visitor
from veltrix.pages.console.people.answers_view import unsent_refund_minor
from veltrix.pages.console.people.applications import (
    can_decide_applications,
    outlook_of,
    read_seats,
    seats_left,
)
from veltrix.pages.console.people.order import Action, Order
from veltrix.pages.console.people.selection import default_selection, search_orders
from veltrix.pages.kit.parts import Tone

_SEPA_CURRENCY: Final = "EUR"
_DUPLICATES_SEARCHED: Final = 20


@dataclass(frozen=True, slots=True)
class Alert:
    """A problem with an order. The first two actions appear as buttons, the rest in a menu."""

    title: str
    text: str
    actions: Sequence[Action] = ()
    tone: Tone = "warn"


async def alerts_of(visitor: Visitor, order: Order, history: History) -> list[Alert]:
    """Return an order's alerts, the most important first."""
    contact = order.view.contact
    words = visitor.text["asks"]  # the translated texts of alerts
    if contact is None:
        return []
    alerts = list(_MoneyAlerts(visitor, order, order.payment).all()) if order.payment else []
    if order.registration.status in ("applied", "declined") and can_decide_applications(order.event):
        alerts.append(await _application_alert(visitor, order))
    # The organizer must refund a cancelled ticket that was paid outside Veltrix. Only a ticket with a special
    # payment `arrangement` can be one, so other orders skip the search.
    pending = {"registrations": order.registration.id, "pending": "refund_elsewhere"}
    if (
        any(ticket.arrangement for ticket in order.registration.items)
        and (await search_orders(visitor, pending, limit=1)).total
    ):
        alerts.append(_refund_elsewhere_alert(visitor, order, history))
    if not order.is_active:
        return alerts
    own_id = order.registration.id
    # Check whether a mail to the contact has bounced.
    if (await search_orders(visitor, {"registrations": own_id, "mail": "returned"}, limit=1)).total:
        correct = [Action(words["correct"], order.dialog("edit"))] if order.can_change else []
        # If the address does work, the organizer can take it off the list of blocked addresses.
        unblock = Action(
            words["works"], f"/console/suppressions?{urlencode({'find': contact.email})}", dialog=False
        )
        text = words["returned_text"].format(email=contact.email)
        alerts.insert(0, Alert(words["returned"], text, [*correct, unblock], "bad"))
    if not (contact.email and _has_tickets(order.registration)):
        return alerts
    # Point out other orders with the same e-mail address, which may be accidental duplicates.
    matches = await search_orders(
        visitor, {"q": contact.email, **default_selection(order.event)}, _DUPLICATES_SEARCHED
    )
    duplicate_ids = [
        other.id
        for other in filter(_has_tickets, matches.items)
        if other.id != own_id and other.contact and other.contact.email.lower() == contact.email.lower()
    ]
    if duplicate_ids:
        people_path = f"/console/events/{order.event.id}/people"
        href = (
            f"{people_path}/{duplicate_ids[0]}"
            if len(duplicate_ids) == 1
            else f"{people_path}?{urlencode({'q': contact.email})}"
        )
        show_duplicates = Action(words["look"].format(count=len(duplicate_ids)), href, dialog=False)
        alerts.append(Alert(words["twice"], text="", actions=[show_duplicates]))
    return alerts


def _refund_elsewhere_alert(visitor: Visitor, order: Order, history: History) -> Alert:
    words = visitor.text["asks"]
    text = words["paid_elsewhere_text"]
    actions = [Action(visitor.text["bulk"]["mark_refunded"], post={"action": "mark_refunded"})]
    # After a ticket transfer, `bought_with` is the id of the registration with which the ticket was bought.
    if history.bought_with:
        text = f"{visitor.text['bank_refunds']['unknown_payer']}. {text}"
        href = f"/console/events/{order.event.id}/people/{history.bought_with}"
        actions.insert(0, Action(words["payers_order"], href, dialog=False))
    return Alert(visitor.text["people"]["pending"]["refund_elsewhere"], text, actions)


def _has_tickets(order: RegistrationOut) -> bool:
    return any(item.admits and item.status == "active" for item in order.items)


async def _application_alert(visitor: Visitor, order: Order) -> Alert:
    words = visitor.text["applications"]
    availability = await read_seats(visitor, order.event)
    # An approval would give the applicant "seats" or a place on the "waitlist", or fail if both are "full".
    outlook = outlook_of(order.event, availability, order.registration)
    approve = Action(
        words["approve" if outlook == "seats" else "approve_waitlist"], post={"action": "approve"}
    )
    actions = [] if outlook == "full" else [approve]
    free_seats_text = seats_left(visitor, availability)
    if order.registration.status == "declined":
        return Alert(words["still_approvable"], free_seats_text, actions, "plain")
    return Alert(
        words["waits"], free_seats_text, [*actions, Action(words["decline"], order.dialog("decline"))]
    )


class _MoneyAlerts:
    """The alerts about an order's balance: at most one for money due, and one for a refund.

    Orders for several dates of a recurring event can be paid together, as one booking. An alert about the
    whole booking then replaces the alert about the single order.
    """

    def __init__(self, visitor: Visitor, order: Order, balance: BalanceOut) -> None:
        self._visitor = visitor
        self._order = order
        self._balance = balance
        self._words = visitor.text["asks"]

    def all(self) -> Iterator[Alert]:
        due = self._lost_dispute() or self._booking_due() or self._amount_due()
        # Only the order's own alert can deal with an online refund that has failed.
        booking_refund = None if self._failed_refunds(self._order.online) else self._booking_refund()
        yield from filter(None, (due, booking_refund or self._refund_due()))

    def _format_text(self, name: str, amount_minor: int) -> str:
        return str(self._words[name].format(amount=self._format_money(amount_minor)))

    def _format_money(self, amount_minor: int) -> str:
        return self._visitor.fmt.money(amount_minor, self._balance.currency)

    def _post_action(self, label: str, action: str, amount_minor: int, **fields: str) -> Action:
        """Return a button that posts `action` with an amount in minor currency units."""
        amount = format_amount_input(amount_minor, self._balance.currency, self._visitor.language)
        return Action(self._words[label], post={"action": action, "amount": amount, **fields})

    def _reminder(self) -> list[Action]:
        contact = self._order.view.contact
        # A reminder goes to the contact, who must not be asked for a previous holder's debt.
        if not (contact and contact.email) or self._balance.previous_holders_due_minor:
            return []
        return [Action(self._words["remind"], post={"action": "remind"})]

    def _lost_dispute(self) -> Alert | None:
        """Return an alert if money is due again because the payer's bank took a payment back (a
        chargeback).
        """
        balance, words = self._balance, self._words
        is_lost = any(payment.dispute_status == "lost" for payment in self._order.online)
        if not (is_lost and balance.charged_back_minor and balance.due_minor > 0):
            return None
        cancel = Action(self._visitor.text["person"]["cancel"], post={"action": "cancel"})
        waive = Action(words["keep_tickets"], post={"action": "enough"})
        title = self._format_text("charged_back", balance.charged_back_minor)
        return Alert(title, words["charged_back_text"], (cancel, waive, *self._reminder()), "bad")

    def _booking_due(self) -> Alert | None:
        """Return the alert for an outstanding bank transfer that covers a whole booking, if any."""
        booking = self._order.booking
        balance = self._balance
        words = self._words
        if (
            len(booking.dates) <= 1
            or not booking.due_minor
            or balance.method != "transfer"
            or balance.due_minor < 0
        ):
            return None
        record_payment = Action(words["arrived_all"], self._order.dialog("paid_all"))
        return Alert(
            self._format_text("due", booking.due_minor),
            words["due_together"],
            (*self._reminder(), record_payment),
        )

    def _amount_due(self) -> Alert | None:
        """Return the alert for a partly paid, overdue or unpaid order, if any."""
        balance, words, order = self._balance, self._words, self._order
        if balance.due_minor <= 0 or not self._is_payment_expected():
            return None
        if arrived_minor := balance.total_minor - balance.due_minor:
            text = words["arrived"].format(
                paid=self._format_money(arrived_minor), total=self._format_money(balance.total_minor)
            )
            waive = Action(words["accept"], post={"action": "enough"})
            return Alert(self._format_text("missing", balance.due_minor), text, (*self._reminder(), waive))
        text = ""
        if deadline := order.registration.hold_deadline:
            text = words["until"].format(deadline=self._visitor.fmt.deadline(deadline, order.event.time_zone))
        record_payment = Action(words["arrived_all"], order.dialog("paid"))
        if order.registration.overdue_since:
            release = Action(
                self._visitor.text["bulk"]["buttons"]["release_overdue"], post={"action": "release"}
            )
            return Alert(
                self._format_text("overdue", balance.due_minor),
                text,
                (record_payment, release, *self._reminder()),
            )
        confirm = Action(self._visitor.text["person"]["confirm"], post={"action": "confirm"})
        actions = (
            (record_payment, confirm) if balance.method == "online" else (*self._reminder(), record_payment)
        )
        return Alert(self._format_text("due", balance.due_minor), text, actions)

    def _booking_refund(self) -> Alert | None:
        """Return a single refund alert for all cancelled occurrences of a booking.

        Return None if nothing is owed, or if the refund is automatic and needs no decision.
        """
        refund = self._order.booking.refund
        words = self._words
        if not refund or (refund.online and not refund.undecided):
            return None
        owed_minor = refund.refund_minor
        promised_minor = refund.refund_minor - refund.keepable_minor
        actions = []
        if refund.undecided:
            actions.append(
                self._post_action("give_online" if refund.online else "grant", "return_all", owed_minor)
            )
        if refund.keepable_minor:
            actions.append(self._post_action("keep", "keep_all", refund.keepable_minor))
        if not refund.online:
            actions.append(self._post_action("given_back", "paid_all", owed_minor, refund="1"))
            actions += self._refund_file_links() if promised_minor else ()
        sentences = [words["due_together"], words["online_text" if refund.online else "give_back_text"]]
        if refund.undecided and promised_minor:
            sentences.append(self._format_text("promised", promised_minor))
        title = self._format_text(
            "undecided" if refund.undecided else "give_back", refund.keepable_minor or owed_minor
        )
        return Alert(title, " ".join(sentences), actions)

    def _refund_due(self) -> Alert | None:
        """Return the alert for a refund that has not been sent yet, with actions to decide its undecided
        part.
        """
        balance, words = self._balance, self._words
        if not (refund_minor := unsent_refund_minor(balance)):
            return None
        undecided_minor = balance.undecided_minor or 0
        promised_minor = balance.promised_minor or 0
        keepable_minor = undecided_minor - promised_minor
        is_automatic = self._is_automatic()
        title = self._format_text(
            "undecided" if keepable_minor else "give_back", keepable_minor or refund_minor
        )
        notes = list(self._previous_holders())
        decision_buttons = []
        if keepable_minor:
            decision_buttons = [
                self._post_action(
                    "give_online" if is_automatic else "grant", "return", min(refund_minor, undecided_minor)
                ),
                self._post_action("keep", "keep", keepable_minor),
            ]
            if promised_minor:
                notes.insert(0, self._format_text("promised", promised_minor))
        if is_automatic:
            text = words["online_text" if keepable_minor else "online_soon"]
            return Alert(title, " ".join((text, *notes)), decision_buttons)
        # Offer a bank transfer only if some of the refund is already certain.
        refund_file_links = self._refund_file_links() if keepable_minor < refund_minor else []
        # During a dispute, the payer's bank may return the money itself, so warn before it is refunded by
        # hand.
        if self._failed_refunds([payment for payment in self._order.online if payment.is_contested]):
            text = " ".join((words["disputed_text"], *notes))
            return Alert(
                self._format_text("disputed", refund_minor),
                text,
                [*decision_buttons, *refund_file_links],
                "bad",
            )
        record_refund = self._post_action("given_back", "paid", refund_minor, refund="1")
        sentences = notes if keepable_minor else [words["give_back_text"], *notes]
        return Alert(title, " ".join(sentences), [*decision_buttons, record_refund, *refund_file_links])

    def _previous_holders(self) -> Iterator[str]:
        """Describe the refunds owed to people who paid and then transferred their ticket.

        Older payments have no `paid_by`, so their payer is taken from the failed online refund, if there is
        one.
        """
        payers = {
            online_payment.id: refund.owed_to
            for online_payment in self._order.online
            for refund in self._failed_refunds([online_payment])
        }
        owed_by_payer = Counter[tuple[str | None, str | None]]()
        for payment in self._balance.money or ():
            # `of_giver` marks a payment by a previous holder.
            if payment.of_giver:
                payer = payment.paid_by or payers.get(payment.id or "")
                owed_by_payer[(payer.name, payer.email) if payer else (None, None)] += (
                    payment.give_back_minor or 0
                )
        # Unary plus drops the payers who are owed nothing.
        for (name, email), amount_minor in (+owed_by_payer).items():
            text = self._words["previous_holder" if email else "previous_holder_unknown"]
            yield text.format(amount=self._format_money(amount_minor), name=name, email=email)

    def _refund_file_links(self) -> list[Action]:
        """Return a link to the page of bank refunds, if the order uses bank transfer and is in euros."""
        balance = self._balance
        methods = {balance.method, *(payment.source for payment in balance.money or ())}
        if "transfer" not in methods or balance.currency != _SEPA_CURRENCY:
            return []
        href = f"/console/events/{self._order.event.id}/payments/refunds"
        return [Action(self._words["bank_file"], href, dialog=False)]

    def _is_payment_expected(self) -> bool:
        """Whether the amount due is expected by now. Payment at the door counts only after the event."""
        balance = self._balance
        if balance.method == "at_door":
            return is_reached(self._order.event.end, self._visitor.fmt.now_ms)
        # An online payment is expected if a part has arrived, or while the tickets are held for it.
        is_pending = bool(balance.paid_minor) or self._order.registration.status == "held"
        return balance.method == "transfer" or (balance.method == "online" and is_pending)

    def _is_automatic(self) -> bool:
        """Return whether the payment provider can make the whole refund, and no failed refund is
        outstanding.
        """
        sources = {payment.source for payment in self._balance.money or () if payment.give_back_minor}
        return sources == {"provider"} and not self._failed_refunds(self._order.online)

    def _failed_refunds(self, online_payments: Sequence[PaymentShown]) -> list[RefundOut]:
        """The order's online refunds that failed and are still owed."""
        refunds = (refund for payment in online_payments for refund in payment.refunds)
        return [
            refund for refund in refunds if refund.owed and refund.registration == self._order.registration.id
        ]
