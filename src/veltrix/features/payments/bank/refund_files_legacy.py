"""Limits a refund file (a SEPA batch for the bank) while an upgrade from release 0.7.0 is incomplete.

A `BankRefund` is one transfer in the file. It has a `RefundPart` for each registration that it covers, and a
part's `routes` are the payments that it pays back.

Release 0.7.0 can record only one refund per registration and file, and that refund can name at most one
payment. For example, if €30 and €10 are owed from two of a registration's three payments, this file refunds
the €30. The €10 is left for the next file.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from veltrix.domain.statement import statement_of
from veltrix.features.payments.bank.refund_list import BankRefund, RefundPart


def limit_for_legacy_rules(refunds: Iterable[BankRefund]) -> Iterator[BankRefund]:
    """Yield refunds that share no registration, each reduced to what release 0.7.0 can record."""
    used_registrations = set[str]()
    for refund in refunds:
        registrations = {refund.registration.id, *(part.occurrence.registration.id for part in refund.parts)}
        if used_registrations.isdisjoint(registrations):
            used_registrations |= registrations
            yield refund._replace(parts=[_limit_to_one_payment(part) for part in refund.parts])


def refunded_payment_reference(part: RefundPart) -> str:
    """Return the reference of the payment to refund, so that the refund is not taken from other payments.

    The result is empty if the refund covers all payments, or if none of its payments has a reference.
    """
    registration, event = part.occurrence
    # A statement line describes one payment: `held_minor` is not refunded yet, and `owed_minor` is due back.
    unrefunded_lines = [line for line in statement_of(event, registration).payments if line.held_minor]
    if len(unrefunded_lines) == len(part.routes):
        return ""
    lines_with_reference = [route.line for route in part.routes if route.line.payment.reference]
    if not lines_with_reference:
        return ""
    return max(lines_with_reference, key=lambda line: line.owed_minor).payment.reference


def _limit_to_one_payment(part: RefundPart) -> RefundPart:
    if not (reference := refunded_payment_reference(part)):
        return part
    routes = [route for route in part.routes if route.line.payment.reference == reference]
    return part._replace(routes=routes, amount_minor=sum(route.line.owed_minor for route in routes))
