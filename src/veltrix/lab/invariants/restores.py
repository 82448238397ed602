"""Checks invoices and money after an older backup was restored in a test run.

A restore loses recent facts, but not their external effects: issued invoices, refunds that the bank has sent,
and payments at the provider. The checks compare the restored state with these effects.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import Invoice, Registration
from veltrix.lab.invariants.online import PaymentAtProvider, provider_money

_SIGNS: Final = {"unknown_payment": 1, "excess_refund": -1}
"""For each kind of reported difference: 1 if the provider has more money than recorded, -1 if less."""


@dataclass(frozen=True, slots=True)
class BankRefund:
    """A refund that the bank has paid out. `file` identifies the batch file that ordered it."""

    file: str
    registration: str
    amount_minor: int


def reused_invoice_numbers(facts: Iterable[NumberedFact]) -> Iterator[str]:
    """Report invoice numbers used for two documents. `facts` must include those that the restore lost."""
    documents: dict[str, tuple[str, Invoice]] = {}
    for numbered in facts:
        registration = numbered.fact.registration
        if registration is None:
            continue
        for invoice in registration.invoices or ():
            first_use = documents.setdefault(invoice.name, (registration.id, invoice))
            if first_use != (registration.id, invoice):
                yield (
                    f"the invoice number {invoice.name} names documents "
                    f"of {first_use[0]} and {registration.id}"
                )


def doubled_bank_refunds(refunds: Iterable[BankRefund], refundable_minor: int) -> Iterator[str]:
    """Check that the bank refunds nobody more than the refund terms promise."""
    sent = Counter[str]()
    for refund in refunds:
        sent[refund.registration] += refund.amount_minor
    for registration, sent_minor in sent.items():
        if sent_minor > refundable_minor:
            yield f"the bank has refunded {sent_minor} to {registration}, who was owed {refundable_minor}"


def unaccounted_money(
    payments: Iterable[PaymentAtProvider], registrations: Iterable[Registration]
) -> dict[str, int]:
    """Return, by payment, how much more money the provider has than the accounts show."""
    differences = Counter[str]()
    for payment in payments:
        differences[payment.payment] += payment.paid_minor - payment.refunded_minor
    for registration in registrations:
        differences.subtract(provider_money(registration))
    return {
        payment: difference_minor for payment, difference_minor in differences.items() if difference_minor
    }


def unreported_differences(
    differences: Mapping[str, int], listed: Iterable[Mapping[str, Any]]
) -> Iterator[str]:
    """Check that every difference is in the organizer's list of unaccounted payments."""
    listed_minor = Counter[str]()
    for item in listed:
        listed_minor[item["payment"]] += _SIGNS.get(item["kind"], 0) * item["amount_minor"]
    for payment in sorted(differences.keys() | listed_minor.keys()):
        if (difference_minor := differences.get(payment, 0)) != listed_minor[payment]:
            yield (
                f"the provider has {difference_minor:+} of {payment} beyond the journal; "
                f"{listed_minor[payment]:+} is listed"
            )


def wrong_verdict(unaccounted: Iterable[str], named: Container[str], *, passed: bool) -> Iterator[str]:
    """Check that a restore with unaccounted payments fails and names each of them."""
    for payment in unaccounted:
        if passed:
            yield f"the restore passed, and {payment} is unaccounted for"
        elif payment not in named:
            yield f"the restore did not name {payment}, which is unaccounted for"
