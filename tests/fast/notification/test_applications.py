"""An applicant hears that the application arrived, and then gets exactly one answer."""

import pytest

from tests.support.notification.mails import opened
from tests.support.notification.stage import Stage, address_of, event_spec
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
from veltrix.domain.event import BankTransfer, OnlinePayment, PaymentTerms
from veltrix.encoding.encryption import Person

ACCOUNT = BankTransfer("Friends of Autumn", "DE02120300000000202051", 14)


async def application(**changes):
    """A stage on which Ada has applied, and has been told so."""
    stage = await Stage().begin()
    await stage.ask(AdoptRules(limits.NEWEST_RULES))
    ada = await stage.register(await stage.event(event_spec(needs_approval=True, **changes)))
    await mails(stage)
    return stage, ada


async def mails(stage):
    """Subject and text of all mails so far."""
    await stage.publish()
    await stage.parts().run()
    messages = [opened(mail.content).message for mail in stage.mails()]
    return [f"{each['subject']}\n{each.get_body(('plain',)).get_content()}" for each in messages]


async def test_an_application_asks_for_no_money():
    """The bank account comes with the approval."""
    stage, ada = await application(payment=PaymentTerms(transfer=ACCOUNT))
    await stage.ask(Approve(ada.id), ada.event)
    applied, approved = await mails(stage)
    assert "DE02" not in applied
    assert "DE02" in approved
    assert "approved" in approved


@pytest.mark.parametrize("payment", [None, PaymentTerms(online=OnlinePayment(30))])
async def test_an_approval_is_sent_at_once(payment):
    """Unlike a buyer, an applicant is not on the payment page already."""
    stage, ada = await application(payment=payment)
    await stage.ask(Approve(ada.id), ada.event)
    _, approved = await mails(stage)
    assert "approved" in approved


async def test_a_declined_applicant_reads_the_note():
    """It travels in the encrypted data of the person."""
    stage, ada = await application()
    box = await stage.box(ada.event, Person("Ada", address_of("Ada"), decline_note="Next year!"))
    await stage.ask(Decline(ada.id, ada.person, box), ada.event)
    _, declined = await mails(stage)
    assert "Next year!" in declined


@pytest.mark.parametrize("command", [CancelEvent(), EndEvent()])
async def test_an_open_application_is_answered_when_the_event_is_over(command):
    """Also when it is cancelled."""
    stage, ada = await application()
    if isinstance(command, EndEvent):
        stage.clock.ms = (await stage.view(ada.event)).spec.ends_ms()
    await stage.ask(command, ada.event)
    _, answer = await mails(stage)
    assert "Your application is closed" in answer


async def test_a_late_payer_reads_that_they_have_no_ticket():
    """The receipt alone would sound like a confirmation."""
    stage, ada = await application(payment=PaymentTerms(online=OnlinePayment(30)))
    await stage.ask(Approve(ada.id), ada.event)
    stage.clock.ms += 8 * limits.DAY_MS
    await stage.ask(ExpireHold(ada.id, 1), ada.event)
    await stage.ask(RecordPayment(ada.id, ada.person, 100), ada.event)
    assert "so you have no ticket" in (await mails(stage))[-1]
