"""Tests of bank transfers from buyers who also have an order for last year's event."""

import pytest

from tests.support.payments.questions import StatementImporter
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import new_idempotency_key, running_platform
from tests.support.registrations.retention import advance_past_event
from veltrix.domain.commands import Actor, EndEvent, Envelope, ExpireHold
from veltrix.domain.identifiers import command_id, partition_of

pytestmark = pytest.mark.extended


@pytest.fixture
async def platform():
    async with running_platform() as started:
        yield started


@pytest.fixture
async def old(platform):
    """Ada's unpaid reservation for the first year."""
    return await order_by_transfer(platform, await platform.open_event(**TRANSFER_PAYMENT), "Ada")


async def pay(platform, order):
    path = f"/v1/registrations/{order['id']}/payments"
    assert (await platform.organizer.post(path, json={"amount_minor": 2500})).is_success


async def order_next_year(platform, old, name="Ada"):
    await advance_past_event(platform, days=300)
    gateway, now_ms = platform.service.foundation.submitter.gateway, platform.clock.now_ms()
    for command in (ExpireHold(old["id"], hold_number=1), EndEvent()):  # as the ticker would
        identity = command_id([new_idempotency_key()])
        envelope = Envelope(identity, "acme", old["event"], command, Actor.SYSTEM, now_ms, fingerprint="")
        await gateway.append_and_wait(envelope, partition_of(old["event"]), 30, trace="")
    times = {"starts_at": "2032-05-01T10:00", "ends_at": "2032-05-01T18:00"}
    event = await platform.open_event(**TRANSFER_PAYMENT, **times, slug="next-year")
    return await order_by_transfer(platform, event, name)


def transfer_for(order):
    return f"2032-02-25,25.00,Ada,,{order['payment']['reference']}"


async def suggested(importer):
    (question,) = await importer.questions()
    return [part["registration"] for part in question["suggestion"]]


@pytest.mark.parametrize("for_one_event", [False, True])
async def test_last_years_reference_keeps_this_years_reservation(platform, old, for_one_event):
    await pay(platform, old)
    new = await order_next_year(platform, old)
    importer = StatementImporter(platform, new["event"] if for_one_event else "")
    for _ in range(2):
        assert await importer.results(transfer_for(old)) == ["no_reference"]
    (question,) = await importer.questions()
    assert (await platform.ledger.registration(new["id"])).payment.questions == (question["id"],)
    assert (await importer.answer(question)).is_success
    assert await StatementImporter(platform).results(transfer_for(old)) == ["known"]
    assert await importer.paid(old, new) == [2500, 2500]


async def test_last_years_reference_counts_if_its_payer_has_no_new_order(platform, old):
    await pay(platform, old)
    await order_next_year(platform, old, "Bob")
    importer = StatementImporter(platform)
    await importer.results(transfer_for(old))
    assert await suggested(importer) == [old["id"]]


@pytest.mark.parametrize("result", ["recorded", "recorded_before"])
async def test_late_payment_stays_with_last_years_order(platform, old, result):
    assert (await platform.organizer.post(f"/v1/registrations/{old['id']}/confirm")).is_success
    new = await order_next_year(platform, old)
    if result == "recorded_before":
        await pay(platform, old)
    assert await StatementImporter(platform, new["event"]).results(transfer_for(old)) == ["other_event"]
    importer = StatementImporter(platform)
    assert await importer.results(transfer_for(old)) == [result]
    assert await importer.paid(old, new) == [2500, 0]


async def test_name_suggests_this_years_order_before_last_years_expired_one(platform, old):
    new = await order_next_year(platform, old)
    assert (await platform.ledger.registration(old["id"])).status.value == "expired"
    importer = StatementImporter(platform)
    await importer.results("2032-02-25,25.00,Ada,,camp")
    assert await suggested(importer) == [new["id"]]


@pytest.mark.parametrize("name", ["Ada", "Bob"])
@pytest.mark.parametrize("for_one_event", [False, True])
async def test_reference_of_last_years_expired_order_is_ignored(platform, old, for_one_event, name):
    new = await order_next_year(platform, old, name)
    importer = StatementImporter(platform, new["event"] if for_one_event else "")
    for _ in range(2):
        assert await importer.results(transfer_for(old)) == ["no_reference"]
    assert await importer.paid(old, new) == [0, 0]
    if name == "Ada":
        (question,) = await importer.questions()
        assert (await importer.answer(question)).is_success
        for event in ("", old["event"]):
            assert await StatementImporter(platform, event).results(transfer_for(old)) == ["known"]
        assert await importer.paid(old, new) == [0, 2500]


async def test_transfer_under_review_gets_no_second_question_once_the_new_order_is_paid(platform, old):
    await pay(platform, old)
    new = await order_next_year(platform, old)
    importer = StatementImporter(platform)
    await importer.results(transfer_for(old))
    await pay(platform, new)
    assert await importer.results(transfer_for(old)) == ["no_reference"]
    assert await StatementImporter(platform, old["event"]).questions() == []


@pytest.mark.parametrize("is_answered", [False, True])
@pytest.mark.parametrize("for_one_event", [False, True])
async def test_transfer_is_recorded_once_although_the_old_order_changes(
    platform, old, for_one_event, is_answered
):
    new = await order_next_year(platform, old)
    importer = StatementImporter(platform, new["event"] if for_one_event else "")
    part_payment = transfer_for(old).replace("25.00", "10.00")
    await importer.results(part_payment)
    (question,) = await importer.questions()
    if is_answered:
        assert (await importer.answer(question)).is_success
    await platform.organizer.post(f"/v1/registrations/{old['id']}/payments", json={"amount_minor": 100})
    importers = [StatementImporter(platform, event) for event in ("", old["event"], new["event"])]
    for other in importers:
        await other.results(part_payment)
    for other in reversed(importers):
        for question in await other.questions():
            await other.answer(question)
    assert await importer.paid(old, new) == [100, 1000]


@pytest.mark.parametrize("payer", ["Ada", "Bob"])
async def test_last_years_transfer_is_not_suggested_for_this_years_order(platform, old, payer):
    await pay(platform, old)
    await order_next_year(platform, old)
    importer = StatementImporter(platform)
    await importer.results(f"2031-02-25,25.00,{payer},,camp")
    assert await suggested(importer) == []
