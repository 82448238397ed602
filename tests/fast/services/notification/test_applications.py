"""Tests for the mails to applicants of events that require approval: an acknowledgement, then exactly one
decision.

`NotificationHarness` runs real commands in memory, here under the newest version of the business rules, and
collects the mails.
"""

import pytest

from tests.support.notification.harness import NotificationHarness, address_of, event_spec
from tests.support.notification.mails import parse_mail
from veltrix.domain import limits
from veltrix.domain.commands import (
    Approve,
    CancelEvent,
    Decline,
    EndEvent,
    ExpireHold,
    RecordPayment,
)
from veltrix.domain.events.event import BankTransfer, OnlinePayment, PaymentTerms, PoolSpec
from veltrix.formats.encoding.encryption import Person

BANK_ACCOUNT = BankTransfer("Friends of Autumn", "DE02120300000000202051", days=14)


async def set_up_application(**changes):
    """Return the test environment and Ada's application, with the acknowledgement already sent."""
    harness = await NotificationHarness().begin()
    ada = await harness.register(await harness.event(event_spec(needs_approval=True, **changes)))
    await mails(harness)
    return harness, ada


async def mails(harness):
    """Send pending mails, and return the subject and text of all mails so far."""
    await harness.publish()
    await harness.new_process().run()
    messages = [parse_mail(mail.content).message for mail in harness.mails()]
    return [f"{message['subject']}\n{message.get_body(('plain',)).get_content()}" for message in messages]


async def test_bank_details_are_sent_only_with_the_approval():
    harness, ada = await set_up_application(payment=PaymentTerms(transfer=BANK_ACCOUNT))
    await harness.submit(Approve(ada.id), ada.event)
    applied, approved = await mails(harness)
    assert "DE02" not in applied
    assert "DE02" in approved
    assert "approved" in approved


@pytest.mark.parametrize("payment", [None, PaymentTerms(online=OnlinePayment(minutes=30))])
async def test_an_approval_is_sent_at_once(payment):
    """Unlike a buyer, an applicant is not on the payment page already."""
    harness, ada = await set_up_application(payment=payment)
    await harness.submit(Approve(ada.id), ada.event)
    _, approved = await mails(harness)
    assert "approved" in approved


async def test_an_approval_ahead_of_the_waitlist_is_announced_as_an_approval():
    harness, ada = await set_up_application(pools=(PoolSpec("main", 1),))
    bo = await harness.register(ada.event, "Bo")
    await harness.submit(Approve(bo.id), ada.event)
    await mails(harness)
    await harness.submit(Approve(ada.id, ahead_of_waitlist=True), ada.event)
    *_, approved = await mails(harness)
    assert "Ada" in approved and "approved" in approved


async def test_decline_mail_includes_the_organizers_note():
    harness, ada = await set_up_application()
    encrypted_person = await harness.encrypt_person(
        ada.event, Person("Ada", address_of("Ada"), decline_note="Next year!")
    )
    await harness.submit(Decline(ada.id, ada.person, encrypted_person), ada.event)
    _, declined = await mails(harness)
    assert "Next year!" in declined


@pytest.mark.parametrize("command", [CancelEvent(), EndEvent()])
async def test_applicant_is_notified_when_the_event_ends_or_is_cancelled(command):
    harness, ada = await set_up_application()
    if isinstance(command, EndEvent):
        harness.clock.ms = (await harness.view(ada.event)).spec.ends_ms()
    await harness.submit(command, ada.event)
    _, closing_mail = await mails(harness)
    assert "Your application is closed" in closing_mail


async def test_mail_for_a_late_payment_says_that_there_is_no_ticket():
    """The payment arrives after the reservation has expired.

    A receipt alone would sound like a confirmation.
    """
    harness, ada = await set_up_application(payment=PaymentTerms(online=OnlinePayment(minutes=30)))
    await harness.submit(Approve(ada.id), ada.event)
    harness.clock.ms += 8 * limits.DAY_MS
    await harness.submit(ExpireHold(ada.id, hold_number=1), ada.event)
    await harness.submit(RecordPayment(ada.id, ada.person, amount_minor=100), ada.event)
    assert "so you have no ticket" in (await mails(harness))[-1]
