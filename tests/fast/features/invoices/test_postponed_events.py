"""The abandoned date, 4 October 2031, is no date of service, and no retention counts from it."""

import pytest

from tests.support.invoices.electronic import EN_16931, rule_set, values, xml_documents
from tests.support.invoices.lost_addresses import (
    COMPANY,
    approve,
    postponed_with_application,
)
from tests.support.platform import new_idempotency_key, running_platform
from tests.support.released.contents import content_of
from tests.support.rescheduling import EventClient, move_clock_to_utc, settle


async def invoices_of(platform, order):
    return (await platform.organizer.get(f"/v1/registrations/{order['id']}/invoices")).json()


async def request_invoice(platform, order, **buyer):
    path, headers = f"/v1/registrations/{order['link']}/invoices", {"idempotency-key": new_idempotency_key()}
    (await platform.public.post(path, json={"buyer": COMPANY | buyer}, headers=headers)).raise_for_status()


async def pass_time_until(day):
    await move_clock_to_utc(f"{day}T09:00")
    for _ in range(4):
        await settle()


async def test_address_and_the_right_to_an_invoice_outlast_a_long_postponement():
    async with running_platform() as platform:
        _, order = await postponed_with_application(platform)
        await pass_time_until("2032-07-01")
        await approve(platform, order)
        await request_invoice(platform, order, name="Other Ltd")
        names = [invoice["buyer"]["name"] for invoice in (await invoices_of(platform, order))["items"]]
        assert names == ["Example Ltd", "Example Ltd", "Other Ltd"]


async def test_retention_counts_from_the_cancellation():
    async with running_platform() as platform:
        event, order = await postponed_with_application(platform)
        await pass_time_until("2032-07-01")
        await event.call("POST", "/cancel")
        for day, is_kept in ("2032-12-30", True), ("2033-01-03", False):
            await pass_time_until(day)
            assert ("requested_buyer" in await invoices_of(platform, order)) == is_kept


@pytest.mark.extended
async def test_invoice_and_printed_documents_do_not_announce_the_old_date():
    async with running_platform() as platform:
        event, order = await postponed_with_application(platform)
        await approve(platform, order)
        (invoice,) = (await invoices_of(platform, order))["items"]
        path = f"/v1/registrations/{order['id']}/invoices/{invoice['number']}"
        for document, words in {
            f"{path}/pdf": "4 October 2031 (postponed)",
            f"{event.path}/qr-code?format=pdf": "Postponed, new date to follow",
            f"{event.path}/attendance-list": "Postponed, new date to follow",
        }.items():
            text = content_of((await platform.organizer.get(document)).content)["pages"][0]["text"]
            assert words in text and "4 October" not in text.replace(words, "")


@pytest.mark.extended
async def test_electronic_invoices_name_the_postponed_date_and_issued_ones_never_change():
    """Rules 15 invoiced an order of a postponed event. The snapshot has that invoice's XML."""
    async with running_platform(snapshot="invoices/postponed-invoice") as platform:
        await platform.wait_for_rules_adoption()
        order, issued = platform.recorded["order"], platform.recorded["xml"].encode()
        await request_invoice(platform, order, name="Other Ltd")
        unchanged, credit_note, invoice = await xml_documents(platform, order["id"])
    assert unchanged == issued and not values(issued, "OccurrenceDateTime")
    with rule_set(EN_16931) as failed_rules:
        for xml in credit_note, invoice:
            assert values(xml, "OccurrenceDateTime/DateTimeString") == ["20311004"]
            notes = [" ".join(note.split()) for note in values(xml, "IncludedNote/Content")]
            assert any(note.endswith(": 4 October 2031 (postponed)") for note in notes)
            assert failed_rules(xml) == []


@pytest.mark.parametrize(("address", "is_lost"), [("destroyed", True), ("kept", False)])
async def test_after_the_update_an_invoice_waits_for_its_destroyed_address(address, is_lost):
    """Under rules 14, an application for a postponed event asked for an invoice."""
    async with running_platform(snapshot=f"invoices/{address}-address") as platform:
        await settle()
        order = platform.recorded["order"]
        await approve(platform, order)
        page = f"/r/{order['link']}"
        assert ("billing address again" in (await platform.public.get(page)).text) == is_lost
        assert len((await invoices_of(platform, order))["items"]) == (0 if is_lost else 1)
        await request_invoice(platform, order)
        (invoice,) = (await invoices_of(platform, order))["items"]
        assert invoice["buyer"]["name"] == "Example Ltd"
        assert "billing address again" not in (await platform.public.get(page)).text


async def test_update_asks_for_no_address_that_expired_after_the_new_date():
    """Under rules 14, an application's invoice address expired six months after the event's new date."""
    async with running_platform(snapshot="invoices/expired-address") as platform:
        await settle()
        event, order = EventClient(platform, platform.recorded["event"]), platform.recorded["order"]
        assert "requested_buyer" not in await invoices_of(platform, order)
        assert await event.read(order) == platform.recorded["view"]
