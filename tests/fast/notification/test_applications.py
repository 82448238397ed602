"""Tests for the mails to applicants of events that require approval: an acknowledgement, then exactly one
decision.
"""

import pytest

from tests.support.notification.mails import parse_mail
from tests.support.notification.stage import NotificationHarness, address_of, event_spec
from veltrix.domain import limits
from veltrix.domain.commands import (
    AdoptRules,
    Approve,
    CancelEvent,
    Decline,
    EndEvent,
    ExpireHold,
    RecordPayment,
)
from veltrix.domain.events.event import BankTransfer, OnlinePayment, PaymentTerms
from veltrix.encoding.encryption import Person

ACCOUNT = BankTransfer("Friends of Autumn", "DE02120300000000202051", 14)


async def set_up_application(**changes):
    """Return the test environment and Ada's application, with the acknowledgement already sent."""
    stage = await NotificationHarness().begin()
    await stage.ask(AdoptRules(limits.NEWEST_RULES))
    ada = await stage.register(await stage.event(event_spec(needs_approval=True, **changes)))
    await mails(stage)
    return stage, ada


async def mails(stage):
    """Send pending mails, and return the subject and text of all mails so far."""
    await stage.publish()
    await stage.parts().run()
    messages = [parse_mail(mail.content).message for mail in stage.mails()]
    return [f"{message['subject']}\n{message.get_body(('plain',)).get_content()}" for message in messages]


async def test_bank_details_are_sent_only_with_the_approval():
    stage, ada = await set_up_application(payment=PaymentTerms(transfer=ACCOUNT))
    await stage.ask(Approve(ada.id), ada.event)
    applied, approved = await mails(stage)
    assert "DE02" not in applied
    assert "DE02" in approved
    assert "approved" in approved


@pytest.mark.parametrize("payment", [None, PaymentTerms(online=OnlinePayment(30))])
async def test_an_approval_is_sent_at_once(payment):
    """Unlike a buyer, an applicant is not on the payment page already."""
    stage, ada = await set_up_application(payment=payment)
    await stage.ask(Approve(ada.id), ada.event)
    _, approved = await mails(stage)
    assert "approved" in approved


async def test_decline_mail_includes_the_organizers_note():
    stage, ada = await set_up_application()
    box = await stage.box(ada.event, Person("Ada", address_of("Ada"), decline_note="Next year!"))
    await stage.ask(Decline(ada.id, ada.person, box), ada.event)
    _, declined = await mails(stage)
    assert "Next year!" in declined


@pytest.mark.parametrize("command", [CancelEvent(), EndEvent()])
async def test_applicant_is_notified_when_the_event_ends_or_is_cancelled(command):
    stage, ada = await set_up_application()
    if isinstance(command, EndEvent):
        stage.clock.ms = (await stage.view(ada.event)).spec.ends_ms()
    await stage.ask(command, ada.event)
    _, closing_mail = await mails(stage)
    assert "Your application is closed" in closing_mail


async def test_mail_for_a_late_payment_says_that_there_is_no_ticket():
    """The receipt alone would sound like a confirmation."""
    stage, ada = await set_up_application(payment=PaymentTerms(online=OnlinePayment(30)))
    await stage.ask(Approve(ada.id), ada.event)
    stage.clock.ms += 8 * limits.DAY_MS
    await stage.ask(ExpireHold(ada.id, 1), ada.event)
    await stage.ask(RecordPayment(ada.id, ada.person, 100), ada.event)
    assert "so you have no ticket" in (await mails(stage))[-1]
