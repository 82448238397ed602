"""Tests of refunds that the bank returns, which appear as a credit in the next bank statement.

The credit must not count as a payment, and the failed IBAN is not reused. The import raises a "question" (an
unmatched payment) for the organizer to confirm. Owed refunds are listed as (name, cents, IBAN, refund file
id).
"""

import pytest

from tests.support.console.browsing import running_console
from tests.support.payments.questions import StatementImporter
from tests.support.payments.refund_files import IBAN, OTHER_IBAN, RefundFileClient
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import running_platform
from tests.support.series.series import advance_clock_to
from tests.support.site.passing_on import transfer_harness

pytestmark = pytest.mark.extended


async def send_file(refund_client):
    """Create a SEPA refund file, mark it as sent, and return its API path."""
    path = f"{refund_client.path}/refund-files/{(await refund_client.create_file())['id']}"
    assert (await refund_client.platform.organizer.post(f"{path}/sent")).is_success
    return path


async def send_refund(platform):
    """Refund Ada's €25 ticket. Return the client, her registration and the refund file's path."""
    refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
    ada = await refund_client.create_paid_order("Ada", IBAN)
    await refund_client.refund(ada)
    return refund_client, ada, await send_file(refund_client)


async def mark_returned(platform, file):
    """Report, as the organizer, that the bank returned the first transfer of the refund file."""
    assert (await platform.organizer.post(f"{file}/returned", json={"transfer": 1})).is_success


async def enter_account(platform, registration, iban):
    path = f"/v1/registrations/{registration['id']}/refund-account"
    assert (await platform.organizer.put(path, json={"account_holder": "Ada", "iban": iban})).is_success


def credit(registration=None, iban=IBAN, day="2031-02-03"):
    """Return the statement row of a returned transfer (German: Rücküberweisung)."""
    reference = registration["payment"]["reference"] if registration else ""
    return f"{day},25.00,Ada Löwe,{iban},Rueckueberweisung {reference} Evening"


@pytest.mark.parametrize(("marked", "has_reference"), [("before", True), ("after", False), ("never", True)])
async def test_a_returned_refund_is_owed_once(marked, has_reference):
    """The organizer may also mark the refund as returned, before or after the import."""
    async with running_console() as (platform, _, sign_in):
        refund_client, ada, file = await send_refund(platform)
        importer = StatementImporter(platform)
        member = await sign_in()
        # The credit is recognized either by the payment reference alone, or by the IBAN alone.
        row = credit(ada, iban="") if has_reference else credit()
        if marked == "before":
            await mark_returned(platform, file)
        assert [await importer.results(row) for _ in range(2)] == [["returned_refund"]] * 2
        (question,) = await importer.questions()
        text = await member.open("/console/finances")
        assert "a refund that the bank returned" in text
        assert ">Assign<" not in text
        await member.send({"action": "record", "payment": question["id"]})
        if marked == "after":
            await mark_returned(platform, file)
        assert await refund_client.pending_refunds() == [("Ada", 2500, None, None)]
        assert (await platform.organizer.get(f"{file}/transfers")).json()["items"][0]["returned"]
        assert await importer.results(row) == ["known"]
        assert await importer.questions() == []


async def test_each_credit_returns_its_own_refund():
    """The first credit arrives after the refund was sent again."""
    async with running_platform() as platform:
        refund_client, ada, file = await send_refund(platform)
        importer = StatementImporter(platform, refund_client.event)
        await mark_returned(platform, file)
        await enter_account(platform, ada, OTHER_IBAN)
        await send_file(refund_client)
        for day, due_minor in (("2031-02-03", 0), ("2031-02-20", -2500)):
            assert await importer.results(credit(ada, iban="", day=day)) == ["returned_refund"]
            assert (await importer.answer(*await importer.questions())).is_success
            assert await refund_client.amount_due(ada) == due_minor


async def test_other_credits_from_the_account_are_payments():
    """One credit predates the refund, one has another reference, and the organizer assigns the third."""
    async with running_platform() as platform:
        refund_client, ada, _ = await send_refund(platform)
        bo, cy = [await order_by_transfer(platform, refund_client.event, name) for name in ("Bo", "Cy")]
        importer = StatementImporter(platform)
        results = await importer.results(credit(ada, day="2020-01-01"), credit(bo), credit())
        assert results == ["too_much", "recorded", "returned_refund"]
        (question,) = [item for item in await importer.questions() if item["reason"] == "returned_refund"]
        await importer.answer(question, parts=[{"registration": cy["id"], "amount_minor": 2500}])
        assert await importer.paid(bo, cy) == [2500, 2500]
        assert await refund_client.pending_refunds() == []


async def test_the_account_of_a_returned_refund_must_be_entered_anew():
    """The first iteration covers the paying account, and the second an entered account."""
    async with running_platform() as platform:
        refund_client, ada, file = await send_refund(platform)
        for _ in range(2):
            await mark_returned(platform, file)
            assert (await refund_client.create_file())["type"].endswith("no_refund_by_file")
            page = (await platform.public.get(f"/r/{platform.signer.link(ada['id'], holder=1)}?lang=en")).text
            assert 'name="iban"' in page
            assert "DE89 … 3000" not in page
            await enter_account(platform, ada, IBAN)
            await mark_returned(platform, file)  # repeating this must not discard the account just entered
            assert await refund_client.pending_refunds() == [("Ada", 2500, IBAN, None)]
            file = await send_file(refund_client)


async def test_the_mail_about_a_returned_refund_asks_for_an_account():
    """Ada overpays her €40 ticket by €5, and the bank returns that refund."""
    async with transfer_harness() as mail_harness:
        refund_client, (ada, _) = (
            RefundFileClient(mail_harness.platform, mail_harness.event),
            await mail_harness.register("std", invoice=False),
        )
        await mail_harness.pay(ada, 4000)
        await mail_harness.pay(ada, 500)
        await enter_account(mail_harness.platform, {"id": ada}, IBAN)
        file = await send_file(refund_client)
        await mail_harness.mails()
        await mark_returned(mail_harness.platform, file)
        text = (await mail_harness.mails())["ada"]
        assert "Please enter an account" in text
        assert "do not need to do anything" not in text


@pytest.mark.parametrize(
    ("day", "result"), [("2029-02-03", "returned_refund"), ("2031-02-03", "no_reference")]
)
async def test_an_old_refund_is_returned_only_by_a_statement_of_its_time(day, result):
    async with running_platform() as platform:
        advance_clock_to(platform, "2029-02-01T12:00")
        await send_refund(platform)
        advance_clock_to(platform, "2031-02-04T12:00")
        assert await StatementImporter(platform).results(credit(day=day)) == [result]
