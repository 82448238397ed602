"""Reversing a bank payment that was recorded for the wrong person.

The transfer becomes an unmatched payment (a "question" in the API) and can be assigned again.
"""

import pytest

from tests.support.console.browsing import running_console
from tests.support.payments.questions import EventPaymentsClient, StatementImporter
from tests.support.payments.refund_files import IBAN, RefundFileClient
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import EVENT, new_idempotency_key, running_platform
from tests.support.series.bookings import book, booking_body
from tests.support.series.date_changes import create_rebookable_series
from veltrix.domain.commands import ReversePayment
from veltrix.foundation.web.problems import Problem

pytestmark = pytest.mark.extended

ROW_WITHOUT_REFERENCE = f"2026-04-20,25.00,Kim Miller,{IBAN},Concert"


async def assign(importer, registration):
    """Assign the only unmatched payment to this registration."""
    (question,) = await importer.questions()
    parts = [{"registration": registration["id"], "amount_minor": question["amount_minor"]}]
    assert (await importer.answer(question, parts=parts)).is_success


async def create_wrong_assignment(platform):
    """Create €25 orders for Ada and Bo, and assign Kim's transfer to Ada.

    Return the importer and both orders.
    """
    importer = StatementImporter(platform)
    ada, bo = [
        await order_by_transfer(platform, await platform.open_event(**TRANSFER_PAYMENT), name)
        for name in ("Ada", "Bo")
    ]
    assert await importer.results(ROW_WITHOUT_REFERENCE) == ["no_reference"]
    await assign(importer, ada)
    return importer, ada, bo


async def reverse(platform, registration, key="", path="payments", **body):
    """Ask to reverse a payment, by default of €25. Repeating the idempotency `key` makes it a retry."""
    return await platform.organizer.post(
        f"/v1/registrations/{registration['id']}/{path}",
        json={"amount_minor": -2500, "mistaken": True} | body,
        headers={"idempotency-key": key or new_idempotency_key()},
    )


async def payments_of(platform, registration):
    view = (await platform.organizer.get(f"/v1/registrations/{registration['id']}")).json()
    return view["registration"]["payment"]["money"]


async def test_reversed_transfer_can_be_reassigned_repeatedly_across_events():
    async with running_platform() as platform:
        importer, ada, bo = await create_wrong_assignment(platform)
        for wrong, right in ((ada, bo), (bo, ada), (ada, bo)):
            key = new_idempotency_key()
            assert [(await reverse(platform, wrong, key)).status_code for _ in range(2)] == [200, 200]
            _, paid_minor, due_minor = await EventPaymentsClient(platform, wrong["event"]).balance(wrong)
            assert (paid_minor, due_minor) == (0, 2500)
            (question,) = await importer.questions()
            fields = [
                question[name] for name in ("reason", "amount_minor", "day", "payer", "account", "text")
            ]
            assert fields == ["reversed", 2500, "2026-04-20", "Kim Miller", IBAN, "Concert"]
            assert await importer.results(ROW_WITHOUT_REFERENCE) == ["reversed"]
            await assign(importer, right)
            assert (await reverse(platform, wrong, key)).status_code == 200
            assert await importer.results(ROW_WITHOUT_REFERENCE) == ["known"]
            assert await importer.questions() == []
            assert await importer.paid(wrong, right) == [0, 2500]
        refund_client = RefundFileClient(platform, bo["event"])
        await refund_client.refund(bo)
        assert await refund_client.pending_refunds() == [("Bo", 2500, IBAN, None)]


async def test_an_older_payment_is_reversed_by_its_id():
    async with running_platform() as platform:
        importer, ada, _ = await create_wrong_assignment(platform)
        await RefundFileClient(platform, ada["event"]).pay(ada, 1000)
        transfer, by_hand = await payments_of(platform, ada)
        for refused in ({"payment": by_hand["id"]}, {"payment": "pay_unknown"}, {}):
            assert (await reverse(platform, ada, **refused)).json()["type"].endswith("payment_refused")
        assert await importer.questions() == []
        assert (await reverse(platform, ada, payment=transfer["id"])).is_success
        assert [payment["id"] for payment in await payments_of(platform, ada)] == [by_hand["id"]]
        assert (await reverse(platform, ada, amount_minor=-1000)).is_success
        assert [question["amount_minor"] for question in await importer.questions()] == [2500]


@pytest.mark.parametrize("appended", [False, True])
async def test_an_interrupted_reversal_counts_the_money_once(monkeypatch, appended):
    """The money is either still recorded or unmatched, never both."""
    async with running_platform() as platform:
        importer, ada, _ = await create_wrong_assignment(platform)
        submitter = platform.service.foundation.submitter
        submit = submitter.submit

        async def interrupted(request, identity, envelope, *arguments):
            assert isinstance(envelope.body, ReversePayment)
            if appended:
                await submit(request, identity, envelope, *arguments)
            raise Problem("unavailable")

        monkeypatch.setattr(type(submitter), "submit", staticmethod(interrupted))
        assert (await reverse(platform, ada)).status_code == 503
        expected = ([0], 1) if appended else ([2500], 0)
        assert (await importer.paid(ada), len(await importer.questions())) == expected


async def test_the_console_reverses_a_transfer_at_all_dates_of_a_booking():
    async with running_console() as (platform, _, sign_in):
        _, events = await create_rebookable_series(
            platform, categories=EVENT["categories"], **TRANSFER_PAYMENT
        )
        dates = (await book(platform, booking_body(events[:2], payment="at_door"))).json()["dates"]
        first, second = ({"id": platform.signer.read_link(date["link"]).registration} for date in dates)
        importer = StatementImporter(platform)
        member = await sign_in()
        await importer.results(ROW_WITHOUT_REFERENCE.replace("25.00", "50.00"))
        await assign(importer, first)
        assert await importer.paid(first, second) == [2500, 2500]
        assert "Undo payment of €50" in await member.open(
            f"/console/events/{events[1]}/people/{second['id']}"
        )
        await member.send({"action": "take_back", "amount": "25.00"})
        assert member.confirmation.startswith("Undo the payment of €50 ")
        assert await importer.paid(first, second) == [0, 0]
        assert [question["amount_minor"] for question in await importer.questions()] == [5000]
        assert "Kim Miller" in await member.open("/console/finances")


@pytest.mark.parametrize("was_reversed", [False, True])
async def test_dismissed_transfer_is_reported_as_dismissed_on_reimport(was_reversed):
    async with running_platform() as platform:
        importer = StatementImporter(platform)
        if was_reversed:
            await reverse(platform, (await create_wrong_assignment(platform))[1])
        await importer.results(ROW_WITHOUT_REFERENCE)
        (question,) = await importer.questions()
        await importer.answer(question, "dismiss")
        assert await importer.results(ROW_WITHOUT_REFERENCE) == ["dismissed"]
        assert await importer.questions() == []


async def test_a_reversed_transfer_names_whom_it_was_taken_from():
    """For a transfer imported by release 0.7.0, the only other known details are amount and day."""
    async with running_console() as (platform, _, sign_in):
        importer, ada, _ = await create_wrong_assignment(platform)
        await reverse(platform, ada)
        (question,) = await importer.questions()
        assert (question["taken_from"]["registration"], question["taken_from"]["name"]) == (ada["id"], "Ada")
        page = await (await sign_in()).open("/console/finances")
        after = page.partition("It was recorded for")[2].lstrip()
        assert after.startswith(f'<a href="/console/events/{ada["event"]}/people/{ada["id"]}"')


@pytest.mark.parametrize("was_reversed", [False, True])
async def test_dismissed_transfer_can_be_reopened_with_its_account(was_reversed):
    async with running_console() as (platform, _, sign_in):
        importer = StatementImporter(platform)
        member = await sign_in()
        if was_reversed:
            await reverse(platform, (await create_wrong_assignment(platform))[1])
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        await importer.results(ROW_WITHOUT_REFERENCE)
        (question,) = await importer.questions()
        await importer.answer(question, "dismiss")
        assert "Kim Miller" not in await member.open("/console/finances")
        assert "Kim Miller" in await member.open("/console/finances?dismissed=true")
        await member.send({"action": "reopen", "payment": question["id"]})
        assert await importer.results(ROW_WITHOUT_REFERENCE) == [question["reason"]]
        cy = await order_by_transfer(platform, refund_client.event, "Cy")
        await assign(importer, cy)
        assert (await importer.answer(question, "reopen")).status_code == 404
        assert await importer.results(ROW_WITHOUT_REFERENCE) == ["known"]
        await refund_client.refund(cy)
        assert await refund_client.pending_refunds() == [("Cy", 2500, IBAN, None)]


async def test_reopened_transfer_recorded_for_another_event_is_flagged():
    async with running_platform() as platform:
        first, second = [
            StatementImporter(platform, await platform.open_event(**TRANSFER_PAYMENT)) for _ in range(2)
        ]
        await first.results(ROW_WITHOUT_REFERENCE)
        (question,) = await first.questions()
        await first.answer(question, "dismiss")
        await second.results(ROW_WITHOUT_REFERENCE)
        await assign(second, await order_by_transfer(platform, second.event, "Cy"))
        assert (await second.answer(question, "reopen")).status_code == 404
        assert (await first.answer(question, "reopen")).json()["reason"] == "recorded_before"


async def test_reversal_is_refused_if_a_refund_file_is_open_or_sent():
    async with running_platform() as platform:
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada", IBAN)
        await refund_client.refund(ada)
        file = await refund_client.create_file()
        for _ in range(2):
            assert (await reverse(platform, ada)).json()["type"].endswith("refund_in_progress")
            await platform.organizer.post(f"{refund_client.path}/refund-files/{file['id']}/sent")
