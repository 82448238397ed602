"""Tests for the "Please pay" mail of an online payment, which is delayed by a few minutes and sent only if
the order is still unpaid.

`NotificationHarness` runs real commands in memory. An order is held (reserved) until it is paid, and a ticket
costs €49. Each fact is planned as a notice (queued mail), which is sent when it is due.
"""

from dataclasses import replace

import pytest

from tests.support.notification.harness import NotificationHarness, address_of, event_spec, person_of
from tests.support.notification.mails import parse_mail
from veltrix.domain import limits
from veltrix.domain.commands import (
    Actor,
    AddTicket,
    Cancel,
    CancelEvent,
    RecordPayment,
    Register,
    ReleaseHold,
)
from veltrix.domain.events.event import BankTransfer, OnlinePayment, PaymentTerms
from veltrix.domain.orders.registration import MoneySource, PaymentMethod
from veltrix.formats.encoding.encryption import Person
from veltrix.lab.invariants.notices import NoticeState, unfinished_notices, wrong_notice_counts

DELAY_MS = limits.PAYMENT_REQUEST_DELAY_MS
ACCOUNT = BankTransfer("Friends of Autumn", "DE02120300000000202051", days=14)


async def place_order(harness, event, method=PaymentMethod.ONLINE):
    encrypted_person = await harness.encrypt_person(event, Person("Ada", address_of("Ada")))
    command = Register(person_of("Ada"), encrypted_person, ("std",), form_version=1, payment=method)
    [held] = await harness.submit(command, event, actor=Actor.REGISTRANT)
    return held.fact.registration


async def held_order(method=PaymentMethod.ONLINE, minutes=30):
    """Return a test environment and an unpaid order in it."""
    harness = await NotificationHarness().begin()
    terms = PaymentTerms(transfer=ACCOUNT, online=OnlinePayment(minutes))
    return harness, await place_order(harness, await harness.event(event_spec(payment=terms)), method)


async def pay(harness, held):
    """Record the provider's payment for the order."""
    command = RecordPayment(
        held.id,
        person_of("Ada"),
        amount_minor=4900,
        reference="pay_" + held.id[4:],
        source=MoneySource.PROVIDER,
    )
    await harness.submit(command, held.event)


async def subjects_after(harness, wait_ms):
    """Advance the clock, run a new process, and return all subjects so far without the event title."""
    harness.clock.ms += wait_ms
    await harness.publish()
    await harness.new_process().run()
    return [parse_mail(mail.content).message["subject"].partition(":")[0] for mail in harness.mails()]


@pytest.mark.parametrize(("minutes", "delay_ms"), [(30, DELAY_MS), (5, 100_000)])
async def test_unpaid_order_gets_one_payment_request_after_the_delay(minutes, delay_ms):
    """The delay is at most a third of the time to pay: 100 s of five minutes."""
    harness, held = await held_order(minutes=minutes)
    assert await subjects_after(harness, wait_ms=0) == []
    assert await subjects_after(harness, wait_ms=delay_ms - 1) == []
    assert await subjects_after(harness, wait_ms=1) == ["Please pay"]
    await pay(harness, held)
    assert await subjects_after(harness, DELAY_MS) == ["Please pay", "You are registered"]


@pytest.mark.parametrize("planned_before", [True, False])
async def test_prompt_payer_gets_only_the_confirmation(planned_before):
    harness, held = await held_order()
    if planned_before:
        assert await subjects_after(harness, wait_ms=0) == []
    await pay(harness, held)
    assert await subjects_after(harness, wait_ms=0 if planned_before else DELAY_MS) == ["You are registered"]
    assert await subjects_after(harness, DELAY_MS) == ["You are registered"]


@pytest.mark.parametrize(("wait_ms", "mails"), [(0, 0), (DELAY_MS, 2)])
async def test_a_replaced_order_ends_silently_unless_it_was_mailed(wait_ms, mails):
    """The buyer may have replaced the order to correct a wrong address."""
    harness, held = await held_order()
    await subjects_after(harness, wait_ms)
    await harness.submit(ReleaseHold(held.id), held.event)
    assert len(await subjects_after(harness, DELAY_MS)) == mails


@pytest.mark.parametrize("whole_event", [True, False])
async def test_no_payment_request_is_sent_after_cancellation(whole_event):
    harness, held = await held_order()
    await subjects_after(harness, wait_ms=0)
    await harness.submit(CancelEvent() if whole_event else Cancel(held.id), held.event)
    (subject,) = await subjects_after(harness, DELAY_MS)
    assert subject != "Please pay"


async def test_one_request_covers_a_ticket_that_was_added():
    harness, held = await held_order()
    await harness.submit(AddTicket(held.id, "std"), held.event)
    assert await subjects_after(harness, wait_ms=0) == []
    assert await subjects_after(harness, DELAY_MS) == ["Please pay"]
    assert "€98" in parse_mail(harness.mails()[0].content).text


async def test_request_is_immediate_for_bank_transfers():
    """Bank details are needed to pay."""
    harness, _ = await held_order(PaymentMethod.TRANSFER)
    assert await subjects_after(harness, wait_ms=0) == ["Please pay"]


async def test_the_confirmation_mentions_an_earlier_order():
    """The second confirmation has an additional link because of the earlier order."""
    harness, first = await held_order()
    await pay(harness, first)
    await pay(harness, await place_order(harness, first.event))
    await subjects_after(harness, wait_ms=0)
    assert [len(parse_mail(mail.content).links) for mail in harness.mails()] == [1, 2]


async def test_invariant_checks_count_the_delayed_request_as_its_facts_notice():
    """The audit accepts the delayed request, and reports it if it is missing, duplicated or tied to the wrong
    fact.

    Delayed requests are stored under a special partition number, so `partition=0` makes an immediate
    duplicate.
    """
    harness, held = await held_order()
    await pay(harness, held)
    await subjects_after(harness, wait_ms=0)
    request, confirmation = (NoticeState(*row) for row in await harness.notices.of_registration(held.id))
    assert list(wrong_notice_counts(harness.facts, [request, confirmation])) == []
    assert "0 notices for 1 recipients" in next(wrong_notice_counts(harness.facts, [confirmation]))
    immediate = replace(request, notice=replace(request.notice, partition=0))
    assert "2 notices to one" in next(wrong_notice_counts(harness.facts, [request, immediate, confirmation]))
    late = replace(request, notice=replace(request.notice, seq=confirmation.notice.seq))
    assert "asks for no online payment" in next(wrong_notice_counts(harness.facts, [request, late]))
    assert "is still pending" in next(unfinished_notices([request]))
