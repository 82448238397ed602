"""A refund that the bank returns appears as a credit in the next statement.

It must not count as a payment, and its account is not reused.
"""

import pytest

from tests.support.console.browsing import running_console
from tests.support.payments.questions import StatementImporter
from tests.support.payments.refund_files import IBAN, OTHER, RefundFileClient
from tests.support.payments.transfers import TERMS, order_by_transfer
from tests.support.platform import running_platform
from tests.support.site.passing_on import transfer_harness


async def send_file(harness):
    path = f"{harness.path}/refund-files/{(await harness.make())['id']}"
    assert (await harness.platform.organizer.post(f"{path}/sent")).is_success
    return path


async def send_refund(platform):
    harness = RefundFileClient(platform, await platform.open_event(**TERMS))
    ada = await harness.paid("Ada", IBAN)
    await harness.refund(ada)
    return harness, ada, await send_file(harness)


async def mark_returned(platform, file):
    assert (await platform.organizer.post(f"{file}/returned", json={"transfer": 1})).is_success


async def enter_account(platform, registration, iban):
    path = f"/v1/registrations/{registration['id']}/refund-account"
    assert (await platform.organizer.put(path, json={"account_holder": "Ada", "iban": iban})).is_success


def credit(registration=None, iban=IBAN, day="2031-02-03"):
    reference = registration["payment"]["reference"] if registration else ""
    return f"{day},25.00,Ada Löwe,{iban},Rueckueberweisung {reference} Evening"


@pytest.mark.parametrize(("marked", "has_reference"), [("before", True), ("after", False), ("never", True)])
async def test_a_returned_refund_is_owed_once(marked, has_reference):
    """The organizer may also mark the refund as returned, before or after the import."""
    async with running_console() as (platform, _, sign_in):
        harness, ada, file = await send_refund(platform)
        treasurer, member = StatementImporter(platform), await sign_in()
        row = credit(ada, "") if has_reference else credit()
        if marked == "before":
            await mark_returned(platform, file)
        assert [await treasurer.results(row) for _ in range(2)] == [["returned_refund"]] * 2
        (question,) = await treasurer.questions()
        text = await member.open("/console/finances")
        assert ("a refund that the bank returned" in text, ">Assign<" in text) == (True, False)
        await member.send({"action": "record", "payment": question["id"]})
        if marked == "after":
            await mark_returned(platform, file)
        assert await harness.owed() == [("Ada", 2500, None, None)]
        assert (await platform.organizer.get(f"{file}/transfers")).json()["items"][0]["returned"]
        assert (await treasurer.results(row), await treasurer.questions()) == (["known"], [])


async def test_each_credit_returns_its_own_refund():
    """The first credit arrives after the refund was sent again."""
    async with running_platform() as platform:
        harness, ada, file = await send_refund(platform)
        treasurer = StatementImporter(platform, harness.event)
        await mark_returned(platform, file)
        await enter_account(platform, ada, OTHER)
        await send_file(harness)
        for day, due_minor in (("2031-02-03", 0), ("2031-02-20", -2500)):
            assert await treasurer.results(credit(ada, "", day)) == ["returned_refund"]
            assert (await treasurer.answer(*await treasurer.questions())).is_success
            assert await harness.due(ada) == due_minor


async def test_other_credits_from_the_account_are_payments():
    """One credit predates the refund, one has another reference, and the organizer assigns the third."""
    async with running_platform() as platform:
        harness, ada, _ = await send_refund(platform)
        bo, cy = [await order_by_transfer(platform, harness.event, name) for name in ("Bo", "Cy")]
        treasurer = StatementImporter(platform)
        results = await treasurer.results(credit(ada, day="2020-01-01"), credit(bo), credit())
        assert results == ["too_much", "recorded", "returned_refund"]
        (question,) = [item for item in await treasurer.questions() if item["reason"] == "returned_refund"]
        await treasurer.answer(question, parts=[{"registration": cy["id"], "amount_minor": 2500}])
        assert (await treasurer.paid(bo, cy), await harness.owed()) == ([2500, 2500], [])


async def test_the_account_of_a_returned_refund_must_be_entered_anew():
    """The first iteration covers the paying account, and the second an entered account."""
    async with running_platform() as platform:
        harness, ada, file = await send_refund(platform)
        for _ in range(2):
            await mark_returned(platform, file)
            assert (await harness.make())["type"].endswith("no_refund_by_file")
            page = (await platform.public.get(f"/r/{platform.signer.link(ada['id'], 1)}?lang=en")).text
            assert ('name="iban"' in page, "DE89 … 3000" in page) == (True, False)
            await enter_account(platform, ada, IBAN)
            await mark_returned(platform, file)
            assert await harness.owed() == [("Ada", 2500, IBAN, None)]
            file = await send_file(harness)


async def test_the_mail_about_a_returned_refund_asks_for_an_account():
    async with transfer_harness() as scene:
        harness, (ada, _) = (
            RefundFileClient(scene.platform, scene.event),
            await scene.register("std", invoice=False),
        )
        await scene.pay(ada, 4000)
        await scene.pay(ada, 500)
        await enter_account(scene.platform, {"id": ada}, IBAN)
        file = await send_file(harness)
        await scene.mails()
        await mark_returned(scene.platform, file)
        text = (await scene.mails())["ada"]
        assert ("Please enter an account" in text, "do not need to do anything" in text) == (True, False)
