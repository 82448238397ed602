"""Tests for `GET /v1/changes`, the paged list of changes to an organizer's events, orders and payments, on an
in-memory platform.

Most changes come from facts, which each partition of the command log numbers separately. `ChangeReader` is a
client that follows the list's cursor. `test_change_webhooks.py` compares the list with the webhooks.
"""

import asyncio
from unittest.mock import AsyncMock

import pytest

from tests.support.api.changes import (
    AMPLE_CAPACITY,
    ChangeReader,
    assert_complete,
    assert_copy_is_equal,
    report_dispute,
    sell_while_reading,
)
from tests.support.clock import wall_clock
from tests.support.invoices.business import COMPANY, SELLER
from tests.support.platform import order_body, parse_ndjson, running_platform
from veltrix.domain.limits import DAY_MS
from veltrix.formats.encoding.wire import rfc3339
from veltrix.foundation.records.change_log import RecordChangeLog
from veltrix.foundation.records.restores import Restore
from veltrix.foundation.web.authentication import new_api_key
from veltrix.foundation.web.problems import Problem
from veltrix.ports.access import Scope

pytestmark = pytest.mark.extended


async def test_reader_misses_nothing_during_writes_and_a_partition_takeover():
    async with running_platform(partitions=3) as platform:
        reader = ChangeReader()
        events = [await platform.open_event(**AMPLE_CAPACITY) for _ in range(5)]
        await sell_while_reading(platform, reader, events, range(15))
        await platform.stop_processing()
        await asyncio.gather(
            sell_while_reading(platform, reader, events, range(15, 30)), platform.start_processing()
        )
        await assert_complete(platform, reader, 30)


async def test_a_late_change_with_an_early_time_is_not_skipped():
    """An order is still unprocessed when the reader reads a later payment dispute."""
    async with running_platform() as platform:
        reader = ChangeReader()
        event = await platform.open_event()
        await platform.stop_processing()
        queued = await platform.register(event, prefer="respond-async")
        await asyncio.sleep(1)
        await report_dispute(platform, event, "pay_0")
        await reader.catch_up(platform.organizer)
        await platform.start_processing()
        await platform.public.get(queued.headers["location"])
        await assert_complete(platform, reader, 1)
        assert reader.changes[-1]["time"] < reader.changes[-2]["time"]


async def test_the_changes_since_yesterday_include_invoices_refunds_and_disputes():
    async with running_platform(partitions=2) as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        event = await platform.open_event(payment={"at_door": True})
        path = f"/v1/registrations/{(await platform.register(event)).json()['registration']['id']}"
        await report_dispute(platform, event, "pay_old")
        wall_clock.advance(DAY_MS)
        since = rfc3339(wall_clock.now_ms())
        await platform.organizer.post(f"{path}/invoices", json={"buyer": COMPANY})
        paid = await platform.organizer.post(f"{path}/payments", json={"amount_minor": 2500})
        await platform.organizer.post(f"{path}/refunds", json={"payment": paid.json()["payment"]})
        await report_dispute(platform, event, "pay_new")
        recent = await ChangeReader(limit=1).catch_up(platform.organizer, since=since)
        everything = await ChangeReader(limit=500).catch_up(platform.organizer)
        assert recent == [change for change in everything if change["time"] >= since] != everything
        kinds = ("invoice.issued", "refund.sent", "dispute.opened")
        assert {change["type"] for change in recent} >= {f"veltrix.{kind}.v1" for kind in kinds}


async def test_expanded_registrations_equal_the_export():
    async with running_platform() as platform:
        event = await platform.open_event(payment={"at_door": True})
        links = [
            (await platform.register(event, order_body(f"P{number}"))).json()["link"] for number in range(5)
        ]
        await platform.public.post(f"/v1/registrations/{links[0]}/cancel")
        page = await platform.organizer.get("/v1/changes?expand=registrations&consistency=strong")
        export = await platform.organizer.get(f"/v1/events/{event}/export?by=registration&format=ndjson")
        assert page.json()["registrations"] == parse_ndjson(export.text)


async def test_a_key_sees_only_the_changes_of_its_events():
    async with running_platform() as platform:
        reader = ChangeReader()
        events = [await platform.open_event() for _ in range(2)]
        await sell_while_reading(platform, reader, events, range(2))
        key, key_secret = new_api_key("acme", [Scope.READ], platform.entropy, platform.clock)
        platform.add_member_key(key, events[:1])
        visible = await ChangeReader().catch_up(platform.client(key_secret))
        assert [change["data"]["event"] for change in visible] == events[:1] * 4
        stranger = platform.client(await platform.new_key("read", organizer="other"))
        assert await ChangeReader().catch_up(stranger) == []
        assert (await stranger.get("/v1/changes", params={"cursor": reader.cursor})).status_code == 400


async def test_a_cursor_from_before_a_restore_is_refused():
    """After a restore, the cursor's positions may refer to different changes."""
    async with running_platform() as platform:
        reader = ChangeReader()
        await reader.catch_up(platform.organizer)
        await platform.service.foundation.stores.restores.save(Restore(backup_ms=1, restored_ms=2))
        response = await platform.organizer.get("/v1/changes", params={"cursor": reader.cursor})
        assert response.json()["type"].endswith(":bad_cursor")


async def test_facts_read_per_page_do_not_grow_with_the_number_of_orders(monkeypatch):
    """A page of five reads six facts: one more to see whether another page follows.

    The SQLite and PostgreSQL tests cover the cost of each read.
    """
    async with running_platform() as platform:
        event = await platform.open_event(**AMPLE_CAPACITY)
        facts_of = platform.ledger.facts_of
        counts = []

        async def counting_facts_of(*arguments):
            facts = await facts_of(*arguments)
            counts[-1] += len(facts)
            return facts

        monkeypatch.setattr(platform.ledger, "facts_of", counting_facts_of)
        for orders in (10, 90):
            await asyncio.gather(*(platform.register(event) for _ in range(orders)))
            counts.append(0)
            assert await ChangeReader(limit=5).read_page(platform.organizer, consistency="strong")
        assert counts == [6, 6]


@pytest.mark.parametrize("name", ["since", "expand"])
async def test_invalid_query_parameter_is_named_in_the_error(name):
    async with running_platform() as platform:
        response = await platform.organizer.get("/v1/changes", params={name: "yesterday"})
        assert [error["field"] for error in response.json()["errors"]] == [f"query:{name}"]


@pytest.mark.parametrize("step", [1, -1], ids=["buyers first", "buyers last"])
async def test_a_copy_stays_equal_through_the_erasure_of_people_in_every_role(step):
    """Ada buys twice and brings Bo. Cy is named later, Di gets a ticket, and Ed's address is corrected."""
    async with running_platform() as platform:
        reader, event = ChangeReader(), await platform.open_event(**AMPLE_CAPACITY)
        bo, cy, di = ({"name": name, "email": f"{name.lower()}@example.org"} for name in ("Bo", "Cy", "Di"))
        party = order_body() | {"seats": [{"category": "std"}] * 3 + [{"category": "std", "attendee": bo}]}
        first, _, mistyped = [
            f"/v1/registrations/{(await platform.register(event, body)).json()['registration']['id']}"
            for body in (party, order_body(), order_body("Edd"))
        ]
        erasures = [
            ("POST", f"/v1/events/{event}/erasures", {"email": f"{name}@example.org"})
            for name in ("ada", "ed", "bo", "cy", "di")[::step]
        ]
        for method, path, body in (
            ("PATCH", first, {"seats": [{"number": 2, "attendee": cy}]}),
            ("PATCH", first, {"metadata": {"crm": "7"}}),
            ("POST", f"{first}/transfer", {"seat": 3, "contact": di}),
            ("PATCH", mistyped, {"contact": {"email": "ed@example.org"}}),
            *erasures,
        ):
            assert (await platform.organizer.request(method, path, json=body)).is_success
            await assert_copy_is_equal(platform, reader, event)
        assert "@" not in str(reader.registrations)


async def test_a_copy_loses_the_notes_that_expire_with_the_answers():
    """The notes become unreadable after the order's last change, so the erasure must have the order."""
    async with running_platform() as platform:
        reader, event = ChangeReader(limit=1), await platform.open_event(answers_kept_days=1)
        order = (await platform.register(event)).json()["registration"]["id"]
        await platform.organizer.patch(f"/v1/registrations/{order}/note", json={"text": "Wheelchair"})
        wall_clock.move_to("2035-01-01T10:00")
        await platform.service.features.answer_deletion.start_due_jobs()
        await asyncio.sleep(10)
        while not reader.changes or reader.changes[-1]["type"] != "veltrix.person.erased.v1":
            reader.registrations.clear()
            if not await reader.read_page(platform.organizer, expand="registrations"):
                break
        assert (reader.changes[-1]["type"], reader.registrations[order]["note"]) == (
            "veltrix.person.erased.v1",
            "",
        )


async def test_a_copy_follows_notes_and_tags():
    async with running_platform() as platform:
        reader, event = ChangeReader(), await platform.open_event()
        orders = [(await platform.register(event)).json()["registration"]["id"] for _ in range(2)]
        await assert_copy_is_equal(platform, reader, event)
        for text in "Late", "Late", "":
            await platform.organizer.patch(f"/v1/registrations/{orders[0]}/note", json={"text": text})
            await assert_copy_is_equal(platform, reader, event)
        job = await platform.organizer.post(
            f"/v1/events/{event}/actions", json={"action": "add_tag", "tag": "vip"}
        )
        await platform.organizer.post(f"/v1/jobs/{job.json()['id']}/begin")
        await asyncio.sleep(5)
        await assert_copy_is_equal(platform, reader, event)
        noted = [
            change["subject"] for change in reader.changes if change["type"] == "veltrix.note.changed.v1"
        ]
        assert noted == [orders[0], orders[0], *orders]


async def test_a_retry_lists_the_note_of_an_interrupted_request(monkeypatch):
    async with running_platform() as platform:
        reader, event = ChangeReader(), await platform.open_event()
        path = f"/v1/registrations/{(await platform.register(event)).json()['registration']['id']}/note"
        await assert_copy_is_equal(platform, reader, event)
        with monkeypatch.context() as patch:
            patch.setattr(RecordChangeLog, "append", AsyncMock(side_effect=Problem("unavailable")))
            assert (await platform.organizer.patch(path, json={"text": "Late"})).status_code == 503
        await platform.organizer.patch(path, json={"text": "Late"})
        await assert_copy_is_equal(platform, reader, event)
