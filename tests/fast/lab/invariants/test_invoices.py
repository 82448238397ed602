"""Tests that the simulator's invoice checks accept valid facts and report corrupted invoices.

The recorder runs commands through the real business rules, for tickets at 100 cents, and collects the facts.
Cancelling an invoiced ticket leaves three documents: the invoice, its cancellation and a new invoice.
"""

from __future__ import annotations

import pytest

from tests.support.domain.partition import dummy_payload
from tests.support.invariants.books import FactRecorder
from veltrix.domain import commands
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.orders.registration import Invoice, InvoiceWish, Registration
from veltrix.domain.values import replace
from veltrix.lab.invariants.invoices import (
    check_invoices,
    check_order_invoices,
    missing_invoices,
)


@pytest.fixture
def recorder() -> FactRecorder:
    """Return the facts of an invoiced order for two tickets, one of which is then cancelled."""
    recorder = FactRecorder()
    registration = recorder.register("std", "std")
    recorder.decide(commands.IssueInvoice(registration.id, "A", "en", dummy_payload("cmd_" + "7" * 32)))
    recorder.decide(commands.Cancel(registration.id, registration.items[0].number))
    return recorder


def violations(recorder: FactRecorder, *invoices: Invoice) -> str:
    """Return the violations reported after replacing the last fact's invoices with these."""
    *facts, last = recorder.facts
    after: Registration = replace(last.fact.registration, invoices=invoices)
    changed: Fact = replace(last.fact, registration=after)
    return "\n".join(check_invoices([*facts, replace(last, fact=changed)]))


def test_invoices_issued_by_the_real_rules_pass(recorder: FactRecorder):
    assert isinstance(recorder.facts[-1], NumberedFact)
    assert recorder.facts[-1].fact.kind is FactKind.REGISTRATION_TICKET_CANCELLED
    assert len(recorder.facts[-1].fact.registration.invoices) == 3
    assert not list(check_invoices(recorder.facts))


def test_changed_invoice_number_gap_and_wrong_total_are_reported(recorder: FactRecorder):
    first, cancellation, second = recorder.facts[-1].fact.registration.invoices
    assert "an invoice changed" in violations(recorder, replace(first, title="Other"), cancellation, second)
    assert "invoice 4 follows 2" in violations(recorder, first, cancellation, replace(second, number=4))
    assert "add up to 0, and it is charged 100" in violations(recorder, first, cancellation)


def test_new_invoice_for_a_cancelled_ticket_is_reported(recorder: FactRecorder):
    first, cancellation, second = recorder.facts[-1].fact.registration.invoices
    registration = recorder.facts[-1].fact.registration
    cancelled_ticket = cancellation.lines[0].ticket_numbers[0]
    recorder.decide(
        commands.ChangeAnswers(registration.id, registration.person, registration.payload, form_version=1)
    )
    second_cancellation = replace(second, number=4, cancels=True, about=second.name)
    lines = (replace(second.lines[0], ticket_numbers=(cancelled_ticket,)),)
    assert "on a new invoice" in violations(
        recorder, first, cancellation, second, second_cancellation, replace(second, number=5, lines=lines)
    )


def test_invoice_that_differs_from_the_orders_charges_is_reported():
    """Within one registration, the totals must match immediately.

    After a ticket transfer, they must match by the end of the run.
    """
    recorder = FactRecorder()
    ada = recorder.register("std", "std", "std")
    recorder.decide(commands.IssueInvoice(ada.id, "A", "en", dummy_payload("cmd_" + "7" * 32)))
    first, *_ = recorder.decide(commands.Cancel(ada.id, ticket_number=1)).registration.invoices
    assert "add up to 300, and it is charged 200" in violations(recorder, first)
    bob = recorder.decide(
        commands.Transfer(ada.id, "bob", dummy_payload("cmd_1"), ticket_number=2)
    ).registration
    assert not list(check_order_invoices(recorder.facts))
    recorder.decide(commands.Cancel(bob.id))
    assert not list(check_invoices(recorder.facts))
    assert "add up to 200, and it is charged 100" in "\n".join(check_order_invoices(recorder.facts))


def test_requested_invoice_is_reported_missing_only_once_paid():
    recorder = FactRecorder()
    invoice_request = InvoiceWish("A-", "en", dummy_payload("cmd_wish"))
    held = recorder.register("std")
    recorder.pay(held, 100)
    paid = recorder.facts[-1].fact.registration
    assert not list(missing_invoices([replace(held, invoice_wish=invoice_request)]))
    assert not list(missing_invoices([paid]))
    (violation,) = missing_invoices([replace(paid, invoice_wish=invoice_request)])
    assert "never issued" in violation
