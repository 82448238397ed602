"""The mail "Please pay" for an online payment waits some minutes, and is sent only if it is still needed."""

from dataclasses import replace

import pytest

from tests.support.notification.mails import opened
from tests.support.notification.stage import Stage, address_of, event_spec, person_of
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
from veltrix.domain.event import BankTransfer, OnlinePayment, PaymentTerms
from veltrix.domain.registration import MoneySource, PaymentMethod
from veltrix.encoding.encryption import Person
from veltrix.lab.invariants.notices import NoticeState, unfinished_notices, wrong_notice_counts

DELAY_MS = limits.PAYMENT_REQUEST_DELAY_MS
ACCOUNT = BankTransfer("Friends of Autumn", "DE02120300000000202051", 14)


async def order(stage, event, method=PaymentMethod.ONLINE):
    """Ada orders a ticket."""
    box = await stage.box(event, Person("Ada", address_of("Ada")))
    body = Register(person_of("Ada"), box, ("std",), 1, payment=method)
    [held] = await stage.ask(body, event, actor=Actor.REGISTRANT)
    return held.fact.registration


async def held_order(method=PaymentMethod.ONLINE, minutes=30, rules=limits.NEWEST_RULES):
    """A stage with one unpaid order."""
    stage = await Stage().begin()
    await stage.ask(AdoptRules(rules))
    terms = PaymentTerms(transfer=ACCOUNT, online=OnlinePayment(minutes))
    return stage, await order(stage, await stage.event(event_spec(payment=terms)), method)


async def pay(stage, held):
    """The provider reports the payment."""
    body = RecordPayment(held.id, person_of("Ada"), 4900, "pay_" + held.id[4:], MoneySource.PROVIDER)
    await stage.ask(body, held.event)


async def subjects_after(stage, wait_ms):
    """The subjects of all mails so far, without the title. A newly started process sends them."""
    stage.clock.ms += wait_ms
    await stage.publish()
    await stage.parts().run()
    return [opened(mail.content).message["subject"].partition(":")[0] for mail in stage.mails()]


@pytest.mark.parametrize(("minutes", "delay_ms"), [(30, DELAY_MS), (5, 100_000)])
async def test_an_unpaid_order_is_asked_for_once(minutes, delay_ms):
    """Not sooner after a restart, well before the hold ends, and before the confirmation."""
    stage, held = await held_order(minutes=minutes)
    assert await subjects_after(stage, 0) == []
    assert await subjects_after(stage, delay_ms - 1) == []
    assert await subjects_after(stage, 1) == ["Please pay"]
    await pay(stage, held)
    assert await subjects_after(stage, DELAY_MS) == ["Please pay", "You are registered"]


@pytest.mark.parametrize("planned_before", [True, False])
async def test_who_pays_at_once_gets_only_the_confirmation(planned_before):
    """It does not wait for the request. The same holds if notification was down meanwhile."""
    stage, held = await held_order()
    if planned_before:
        assert await subjects_after(stage, 0) == []
    await pay(stage, held)
    assert await subjects_after(stage, 0 if planned_before else DELAY_MS) == ["You are registered"]
    assert await subjects_after(stage, DELAY_MS) == ["You are registered"]


@pytest.mark.parametrize(("wait_ms", "mails"), [(0, 0), (DELAY_MS, 2)])
async def test_a_replaced_order_ends_silently_unless_it_was_mailed(wait_ms, mails):
    """Its address may be the one that the buyer has corrected."""
    stage, held = await held_order()
    await subjects_after(stage, wait_ms)
    await stage.ask(ReleaseHold(held.id), held.event)
    assert len(await subjects_after(stage, DELAY_MS)) == mails


@pytest.mark.parametrize("whole_event", [True, False])
async def test_nobody_is_asked_to_pay_for_what_is_cancelled(whole_event):
    """The mail about the cancellation is the last."""
    stage, held = await held_order()
    await subjects_after(stage, 0)
    await stage.ask(CancelEvent() if whole_event else Cancel(held.id), held.event)
    (subject,) = await subjects_after(stage, DELAY_MS)
    assert subject != "Please pay"


async def test_one_request_covers_a_ticket_that_was_added():
    """It has the price of both."""
    stage, held = await held_order()
    await stage.ask(AddTicket(held.id, "std"), held.event)
    assert await subjects_after(stage, 0) == []
    assert await subjects_after(stage, DELAY_MS) == ["Please pay"]
    assert "€98" in opened(stage.mails()[0].content).text


@pytest.mark.parametrize(
    ("method", "rules"), [(PaymentMethod.TRANSFER, limits.NEWEST_RULES), (PaymentMethod.ONLINE, 10)]
)
async def test_other_requests_go_out_at_once(method, rules):
    """Bank details are needed to pay, and release 0.7.0 would send a delayed request after the payment."""
    stage, _ = await held_order(method, rules=rules)
    assert await subjects_after(stage, 0) == ["Please pay"]


async def test_the_confirmation_mentions_an_earlier_order():
    """No mail before it could."""
    stage, first = await held_order()
    await pay(stage, first)
    await pay(stage, await order(stage, first.event))
    await subjects_after(stage, 0)
    assert [len(opened(mail.content).links) for mail in stage.mails()] == [1, 2]


async def test_the_delayed_request_is_the_one_notice_of_its_fact():
    """The law counts it, misses it, wants it to end, and allows no other notice to be delayed."""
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
