"""Tests for the "Please pay" mail of an online payment, which is delayed by a few minutes and sent only if
the order is still unpaid.
"""

from dataclasses import replace

import pytest

from tests.support.notification.mails import parse_mail
from tests.support.notification.stage import NotificationHarness, address_of, event_spec, person_of
from veltrix.domain import limits
from veltrix.domain.commands import (
    Actor,
    AddTicket,
    AdoptRules,
    Cancel,
    CancelEvent,
    RecordPayment,
    Register,
    ReleaseHold,
)
from veltrix.domain.events.event import BankTransfer, OnlinePayment, PaymentTerms
from veltrix.domain.orders.registration import MoneySource, PaymentMethod
from veltrix.encoding.encryption import Person
from veltrix.lab.invariants.notices import NoticeState, unfinished_notices, wrong_notice_counts

DELAY_MS = limits.PAYMENT_REQUEST_DELAY_MS
ACCOUNT = BankTransfer("Friends of Autumn", "DE02120300000000202051", 14)


async def place_order(stage, event, method=PaymentMethod.ONLINE):
    box = await stage.box(event, Person("Ada", address_of("Ada")))
    body = Register(person_of("Ada"), box, ("std",), 1, payment=method)
    [held] = await stage.ask(body, event, actor=Actor.REGISTRANT)
    return held.fact.registration


async def held_order(method=PaymentMethod.ONLINE, minutes=30, rules=limits.NEWEST_RULES):
    """Return a test environment and an unpaid order in it."""
    stage = await NotificationHarness().begin()
    await stage.ask(AdoptRules(rules))
    terms = PaymentTerms(transfer=ACCOUNT, online=OnlinePayment(minutes))
    return stage, await place_order(stage, await stage.event(event_spec(payment=terms)), method)


async def pay(stage, held):
    """Record the provider's payment for the order."""
    body = RecordPayment(held.id, person_of("Ada"), 4900, "pay_" + held.id[4:], MoneySource.PROVIDER)
    await stage.ask(body, held.event)


async def subjects_after(stage, wait_ms):
    """Advance the clock, run a new process, and return all subjects so far without the event title."""
    stage.clock.ms += wait_ms
    await stage.publish()
    await stage.parts().run()
    return [parse_mail(mail.content).message["subject"].partition(":")[0] for mail in stage.mails()]


@pytest.mark.parametrize(("minutes", "delay_ms"), [(30, DELAY_MS), (5, 100_000)])
async def test_unpaid_order_gets_one_payment_request_after_the_delay(minutes, delay_ms):
    stage, held = await held_order(minutes=minutes)
    assert await subjects_after(stage, 0) == []
    assert await subjects_after(stage, delay_ms - 1) == []
    assert await subjects_after(stage, 1) == ["Please pay"]
    await pay(stage, held)
    assert await subjects_after(stage, DELAY_MS) == ["Please pay", "You are registered"]


@pytest.mark.parametrize("planned_before", [True, False])
async def test_prompt_payer_gets_only_the_confirmation(planned_before):
    stage, held = await held_order()
    if planned_before:
        assert await subjects_after(stage, 0) == []
    await pay(stage, held)
    assert await subjects_after(stage, 0 if planned_before else DELAY_MS) == ["You are registered"]
    assert await subjects_after(stage, DELAY_MS) == ["You are registered"]


@pytest.mark.parametrize(("wait_ms", "mails"), [(0, 0), (DELAY_MS, 2)])
async def test_a_replaced_order_ends_silently_unless_it_was_mailed(wait_ms, mails):
    """The buyer may have replaced the order to correct a wrong address."""
    stage, held = await held_order()
    await subjects_after(stage, wait_ms)
    await stage.ask(ReleaseHold(held.id), held.event)
    assert len(await subjects_after(stage, DELAY_MS)) == mails


@pytest.mark.parametrize("whole_event", [True, False])
async def test_no_payment_request_is_sent_after_cancellation(whole_event):
    stage, held = await held_order()
    await subjects_after(stage, 0)
    await stage.ask(CancelEvent() if whole_event else Cancel(held.id), held.event)
    (subject,) = await subjects_after(stage, DELAY_MS)
    assert subject != "Please pay"


async def test_one_request_covers_a_ticket_that_was_added():
    stage, held = await held_order()
    await stage.ask(AddTicket(held.id, "std"), held.event)
    assert await subjects_after(stage, 0) == []
    assert await subjects_after(stage, DELAY_MS) == ["Please pay"]
    assert "€98" in parse_mail(stage.mails()[0].content).text


@pytest.mark.parametrize(
    ("method", "rules"), [(PaymentMethod.TRANSFER, limits.NEWEST_RULES), (PaymentMethod.ONLINE, 10)]
)
async def test_request_is_immediate_for_bank_transfers_and_under_old_rules(method, rules):
    """Bank details are needed to pay, and release 0.7.0 would send a delayed request after the payment."""
    stage, _ = await held_order(method, rules=rules)
    assert await subjects_after(stage, 0) == ["Please pay"]


async def test_the_confirmation_mentions_an_earlier_order():
    stage, first = await held_order()
    await pay(stage, first)
    await pay(stage, await place_order(stage, first.event))
    await subjects_after(stage, 0)
    assert [len(parse_mail(mail.content).links) for mail in stage.mails()] == [1, 2]


async def test_invariant_checks_count_the_delayed_request_as_its_facts_notice():
    stage, held = await held_order()
    await pay(stage, held)
    await subjects_after(stage, 0)
    request, confirmation = (NoticeState(*row) for row in await stage.notices.of_registration(held.id))
    assert list(wrong_notice_counts(stage.facts, [request, confirmation])) == []
    assert "0 notices for 1 recipients" in next(wrong_notice_counts(stage.facts, [confirmation]))
    immediate = replace(request, notice=replace(request.notice, partition=0))
    assert "2 notices to one" in next(wrong_notice_counts(stage.facts, [request, immediate, confirmation]))
    late = replace(request, notice=replace(request.notice, seq=confirmation.notice.seq))
    assert "asks for no online payment" in next(wrong_notice_counts(stage.facts, [request, late]))
    assert "is still pending" in next(unfinished_notices([request]))
