"""Running totals of an event's registrations, tickets, check-ins and payments.

The search index (`people_index.py`) maintains them for the event summary. A `Statement` holds the amounts
that one registration owes and has paid, in minor currency units. `registration.seats` are tickets, `category`
is a ticket type, and the `practice` counters cover test mode.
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

    def add(self, registration: Registration, statement: Statement | None, times: int = 1) -> None:
        """Count a registration, with its statement if it has payment terms. `times=-1` subtracts it."""
        counts = self._counts
        counts["registrations"][registration.status.value] += times
        hour = registration.decided_ms // HOUR_MS
        seated = registration.status in SEATED
        self._registrations_by_hour[hour] += times
        if registration.status in ACTIVE:
            for ticket_type in {ticket.category for ticket in registration.seats if ticket.active}:
                counts["with_ticket"][ticket_type] += times
        for ticket in registration.seats:
            if ticket.has_place and (seated or registration.status is RegistrationStatus.WAITLISTED):
                counts["taken" if seated else "waiting"][ticket.category] += times
                self._tickets_by_hour[hour] += times * (seated and ticket.admits)
                counts["checked_in"][ticket.category] += times * (ticket.checked_in_ms is not None)
            elif ticket.active and seated:
                counts["waiting"][ticket.category] += times
            elif ticket.active and registration.status is RegistrationStatus.ENTERED:
                counts["entered"][ticket.category] += times
        payment, deadline_ms = registration.payment, registration.hold_deadline_ms
        # Count awaited bank transfers by the hour of their deadline, unless a payment awaits review.
        if deadline_ms and payment and payment.method is PaymentMethod.TRANSFER and not payment.questions:
            counts["transfer_hours"][str(deadline_ms // HOUR_MS)] += times
        if statement is not None:
            counts["money"]["priced"] += times * (seated and registration.has_price())
            self._add_money(statement, times)
            if registration.is_test_mode:
                counts["practice"]["tickets"] += times * seated * len(registration.tickets())
                counts["practice"]["paid"] += times * sum(line.held_minor for line in statement.payments)

    def _add_money(self, statement: Statement, times: int) -> None:
        money = self._counts["money"]
        for state in statement.states:
            self._counts["payments"][state.value] += times
        money["due"] += times * statement.due_minor
        money["fee"] += times * statement.fee_minor
        money["withdrawn"] += times * statement.withdrawn_minor
        money["charged_back"] += times * statement.charged_back_minor
        self._counts["received"][MoneySource.PROVIDER.value] += times * statement.charged_back_minor
        for line in statement.payments:
            self._counts["received"][line.payment.source.value] += times * (
                line.held_minor + line.refunded_minor
            )
            money["paid"] += times * line.held_minor
            money["refund"] += times * line.refundable_minor
            money["undecided"] += times * line.undecided_minor
            money["returned"] += times * line.refunded_minor
        if statement.payments and (returnable_minor := statement.returnable_minor):
            money["returnable"] += times * returnable_minor
            money["payers"] += times

    def totals(self, *, complete: bool) -> Totals:
        """Return a snapshot of the positive counters.

        `complete` says whether all registrations were counted.
        """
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
