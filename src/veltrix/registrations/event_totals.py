"""Running totals of an event's registrations, tickets, check-ins and payments.

The search index (`people_index.py`) updates them with each change, so that the event summary need not read
all registrations. `Totals` describes the counters. Tickets (`registration.seats`) are counted by ticket type
(`category`), and money in minor currency units.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from veltrix.domain.accounts.account import MoneySource, RefundStatus
from veltrix.domain.accounts.journal import EntryKind
from veltrix.domain.orders.registration import ACTIVE, SEATED, PaymentMethod, Registration, RegistrationStatus
from veltrix.domain.statement import Statement
from veltrix.ports.people_search import Movement, Totals

HOUR_MS: Final = 3_600_000


class EventTotals:
    """The totals of one event. To update a registration, subtract its old state and add its new one."""

    def __init__(self) -> None:
        self._counts: dict[str, Counter[str]] = {name: Counter() for name in Totals.COUNTED}
        # The numbers of registrations and of admission tickets, by the hour of registration.
        self._registrations_by_hour: Counter[int] = Counter()
        self._tickets_by_hour: Counter[int] = Counter()

    def add(self, registration: Registration, statement: Statement | None, sign: int = 1) -> None:
        """Add a registration to the totals, or subtract it if `sign` is -1.

        `statement` has the amounts that the registration owes and has paid, if it has payment terms.
        A term that is multiplied by a condition counts only if the condition holds.
        """
        counts = self._counts
        counts["registrations"][registration.status.value] += sign
        hour = registration.decided_ms // HOUR_MS
        is_held_or_confirmed = registration.status in SEATED
        self._registrations_by_hour[hour] += sign
        if registration.status in ACTIVE:
            for ticket_type in {ticket.category for ticket in registration.seats if ticket.active}:
                counts["with_ticket"][ticket_type] += sign
        for ticket in registration.seats:
            # `has_place` excludes cancelled tickets, and add-ons that are on their own waitlist.
            if ticket.has_place and (
                is_held_or_confirmed or registration.status is RegistrationStatus.WAITLISTED
            ):
                counts["taken" if is_held_or_confirmed else "waiting"][ticket.category] += sign
                self._tickets_by_hour[hour] += sign * (is_held_or_confirmed and ticket.admits)
                counts["checked_in"][ticket.category] += sign * (ticket.checked_in_ms is not None)
            elif ticket.active and is_held_or_confirmed:
                # An add-on is waitlisted, although its order has seats.
                counts["waiting"][ticket.category] += sign
            elif ticket.active and registration.status is RegistrationStatus.ENTERED:
                # The ticket is requested in a lottery that has not been drawn yet.
                counts["entered"][ticket.category] += sign
        payment, deadline_ms = registration.payment, registration.hold_deadline_ms
        # Count awaited bank transfers by the hour of their deadline, unless a payment awaits review.
        if deadline_ms and payment and payment.method is PaymentMethod.TRANSFER and not payment.questions:
            counts["transfer_hours"][str(deadline_ms // HOUR_MS)] += sign
        if statement is not None:
            # The number of orders that have seats and are not free.
            counts["money"]["priced"] += sign * (is_held_or_confirmed and registration.has_price())
            self._add_money(statement, sign)
            if registration.is_test_mode:
                counts["practice"]["tickets"] += sign * is_held_or_confirmed * len(registration.tickets())
                counts["practice"]["paid"] += sign * sum(line.held_minor for line in statement.payments)

    def _add_money(self, statement: Statement, sign: int) -> None:
        money = self._counts["money"]
        for state in statement.states:
            self._counts["payments"][state.value] += sign
        money["due"] += sign * statement.due_minor
        money["fee"] += sign * statement.fee_minor  # cancellation fees
        money["withdrawn"] += sign * statement.withdrawn_minor  # by banks, including open disputes
        money["charged_back"] += sign * statement.charged_back_minor
        # "received" is the gross amount, so it includes money that was later charged back or refunded.
        self._counts["received"][MoneySource.PROVIDER.value] += sign * statement.charged_back_minor
        for line in statement.payments:
            self._counts["received"][line.payment.source.value] += sign * (
                line.held_minor + line.refunded_minor
            )
            money["paid"] += sign * line.held_minor
            money["refund"] += sign * line.refundable_minor  # refundable, and not paid out yet
            money["undecided"] += sign * line.undecided_minor  # may become a fee or a refund
            money["returned"] += sign * line.refunded_minor  # already paid out
        # The amount that a full refund of the event would pay out, and the number of orders that get it.
        if statement.payments and (returnable_minor := statement.returnable_minor):
            money["returnable"] += sign * returnable_minor
            money["payers"] += sign

    def totals(self, *, complete: bool) -> Totals:
        """Return a snapshot of the positive counters.

        `complete` says whether all registrations were counted.
        """
        # A unary plus drops the entries of a `Counter` that are not positive.
        counted = {name: dict(+counts) for name, counts in self._counts.items()}
        hours, tickets = (
            dict(sorted((+counts).items())) for counts in (self._registrations_by_hour, self._tickets_by_hour)
        )
        return Totals(counted, hours, complete, tickets)


def payment_movements(statements: Iterable[tuple[str, Statement]]) -> list[Movement]:
    """Return the payments and sent refunds in (registration id, statement) pairs, given in order of arrival.

    A payment that covers several registrations is listed once, with its total, under the first registration.
    """
    payments, refunds = dict[str, Movement](), list[Movement]()
    for registration_id, statement in statements:
        for payment in statement.arrivals:
            if (first := payments.get(payment.id)) is not None:
                payments[payment.id] = replace(first, amount_minor=first.amount_minor + payment.arrived_minor)
                continue
            payments[payment.id] = Movement(
                registration_id, payment.source.value, payment.arrived_minor, payment.at_ms,
                payment.reference, payment.id, payment.day, (payment.payer,),
            )  # fmt: skip
        for refund in statement.refunds:
            if refund.status is RefundStatus.SENT:
                refunded = {part.payment for part in refund.parts}
                payers = tuple(
                    line.payment.payer for line in statement.payments if line.payment.id in refunded
                )
                refunds.append(
                    Movement(
                        registration_id, refund.source.value, -refund.amount_minor, refund.at_ms,
                        refund.reference, refund.id, refund.day, payers, EntryKind.REFUND,
                    )
                )  # fmt: skip
    return [movement for movement in (*payments.values(), *refunds) if movement.amount_minor]
