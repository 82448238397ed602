"""Lists, totals, bank matching and books read the stored order rows, which follow the ledger's facts."""

import asyncio
from copy import deepcopy
from unittest.mock import AsyncMock, patch

import pytest

from tests.support.order_rows import (
    platform_row_differences,
    row_differences,
    rows_of_an_earlier_release,
    text_differences,
)
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import running_platform
from veltrix.adapters.memory import MemoryOrderRows
from veltrix.domain import limits
from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.ports.errors import Unavailable
from veltrix.ports.order_rows import Label

pytestmark = pytest.mark.extended

ROOMY = {"pools": [{"key": "main", "capacity": 99}]}


async def sale(platform):
    """Return an event, and Ada's paid and Bo's unpaid order."""
    event = await platform.open_event(**TRANSFER_PAYMENT | ROOMY)
    ada, bo = [await order_by_transfer(platform, event, name) for name in ("Ada", "Bo")]
    await pay(platform, ada)
    return event, ada, bo


async def pay(platform, order):
    body = {"amount_minor": order["payment"]["total_minor"]}
    (await platform.organizer.post(f"/v1/registrations/{order['id']}/payments", json=body)).raise_for_status()


async def read(platform, path):
    return (await platform.organizer.get(path)).raise_for_status().json()


async def erase(platform, event, email):
    (await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": email})).raise_for_status()


async def overview(platform, event):
    return [
        await read(platform, f"/v1/events/{event}/{page}")
        for page in ("summary", "payments", "registrations?q=", "registrations?q=ada")
    ]


def process_without_feed(platform, store, ledger=None):
    return OrderRows(store, ledger or platform.ledger, platform.log.identity.partitions, platform.clock)


async def lose_rows(platform):
    for partition, cursor in (await platform.order_rows.cursors()).items():
        await platform.order_rows.reset(partition, cursor)


def spy(store, method):
    return patch.object(store, method, AsyncMock(wraps=getattr(store, method)))


async def test_rows_are_written_although_nobody_reads_them():
    async with running_platform() as platform:
        event, _, bo = await sale(platform)
        await asyncio.sleep(2 * limits.ORDER_ROWS_DELAY_S)
        assert list(await platform.order_rows.select(event, Label.DUE, 0, 9)) == [bo["id"]]


@pytest.mark.parametrize(("vault_s", "later_writes"), [(0, 0), (20, 1)])
async def test_a_new_row_gets_its_text_in_the_same_write_unless_the_vault_is_slow(vault_s, later_writes):
    async with running_platform() as platform:
        event, *_ = await sale(platform)
        await asyncio.sleep(10)
        order, keys = await order_by_transfer(platform, event, "Cy"), platform.vault.keys

        async def slow_keys(key_ids):
            return await asyncio.sleep(vault_s, await keys(key_ids))

        with patch.object(platform.vault, "keys", slow_keys), spy(platform.order_rows, "add_texts") as add:
            await asyncio.sleep(2 * limits.ORDER_ROWS_DELAY_S)
            assert order["id"] in await platform.order_rows.select(event, Label.DUE, 0, 9)
            await asyncio.sleep(30)
        assert (add.await_count, await platform.order_rows.without_text(0, 9)) == (later_writes, [])
        assert await platform_row_differences(platform) == []


async def test_search_texts_wait_for_the_end_of_a_rush_and_searches_find_the_same():
    async with running_platform() as platform:
        event, *_ = await sale(platform)
        await asyncio.sleep(10)
        gateway = platform.service.foundation.submitter.gateway
        gateway.waiting_requests += limits.RUSH_OPEN_REQUESTS
        orders = [await order_by_transfer(platform, event, name) for name in ("Cy", "Cyd", "Di")]
        await asyncio.sleep(10 * limits.RUSH_YIELD_MAX_S)
        assert orders[-1]["id"] in await platform.order_rows.select(event, Label.DUE, 0, 9)
        assert len(await platform.order_rows.without_text(0, 9)) == 3
        found = await read(platform, f"/v1/events/{event}/registrations?q=cy")
        assert len(found["items"]) == 2

        gateway.waiting_requests -= limits.RUSH_OPEN_REQUESTS
        await asyncio.sleep(2 * limits.ORDER_ROWS_DELAY_S)
        assert await platform.order_rows.without_text(0, 9) == []
        assert await read(platform, f"/v1/events/{event}/registrations?q=cy") == found
        assert await platform_row_differences(platform) == []


async def test_summary_and_tasks_read_no_order_and_no_key():
    async with running_platform() as platform:
        event, *_ = await sale(platform)
        with spy(platform.ledger, "registrations") as orders, spy(platform.vault, "keys") as keys:
            summary = await read(platform, f"/v1/events/{event}/summary")
            assert (await read(platform, "/v1/tasks"))["complete"]
        assert (summary["complete"], summary["registrations"]) == (True, {"confirmed": 1, "held": 1})
        assert orders.call_count == keys.call_count == 0


async def test_figures_of_a_large_event_do_not_wait_for_its_suspicious_orders(monkeypatch):
    monkeypatch.setattr(limits, "SUMMARY_DECRYPTED_MAX", 2)
    async with running_platform() as platform:
        event, *_ = await sale(platform)
        for name in ("Cy", "Di"):
            await order_by_transfer(platform, event, name)
        with patch.object(platform.vault, "keys", lambda _: asyncio.Event().wait()):
            summary = await read(platform, f"/v1/events/{event}/summary")
        assert (summary["complete"], summary["registrations"]) == (False, {"confirmed": 1, "held": 3})


async def test_a_refused_registration_is_not_counted():
    async with running_platform() as platform:
        event = await platform.open_event(one_per_email=True)
        assert [(await platform.register(event)).is_success for _ in range(2)] == [True, False]
        assert (await read(platform, f"/v1/events/{event}/summary"))["registrations"] == {"confirmed": 1}


async def test_rows_equal_rebuilt_rows_after_an_erasure():
    async with running_platform() as platform:
        event, *_ = await sale(platform)
        assert await platform_row_differences(platform) == []
        await erase(platform, event, "bo@example.org")
        assert await platform_row_differences(platform) == []


async def test_processes_that_share_rows_see_the_facts_of_a_process_without_rows():
    async with running_platform() as platform:
        event, _, bo = await sale(platform)
        store = MemoryOrderRows()
        processes = [process_without_feed(platform, store) for _ in range(2)]
        await processes[0].writer.catch_up()
        assert await text_differences(store, platform.ledger, platform.vault, "acme") == []
        await pay(platform, bo)
        await erase(platform, event, "ada@example.org")
        seen = await asyncio.gather(*(process.of_event(event) for process in processes))
        assert [orders.count(Label.PAID) for orders in seen] == [2, 2]
        assert (
            await row_differences(processes[1], platform.ledger, platform.log.identity.partitions, "acme")
            == []
        )
        assert await text_differences(store, platform.ledger, platform.vault, "acme") == []


async def test_rows_that_are_newer_than_a_restored_ledger_are_rebuilt():
    async with running_platform() as platform:
        event, _, bo = await sale(platform)
        backup = deepcopy(platform.ledger)
        await pay(platform, bo)
        await sale(platform)
        assert await platform_row_differences(platform) == []
        store = deepcopy(platform.order_rows)
        restored = process_without_feed(platform, store, backup)
        assert await (await restored.of_event(event)).ids(Label.DUE) == [bo["id"]]
        assert await row_differences(restored, backup, platform.log.identity.partitions, "acme") == []
        assert await text_differences(store, backup, platform.vault, "acme") == []


async def test_another_process_replaces_the_rows_that_a_cancellation_has_outdated(monkeypatch):
    monkeypatch.setattr(limits, "READER_PAGE_FACTS", 1)
    async with running_platform() as platform:
        event, ada, _ = await sale(platform)
        store = MemoryOrderRows()
        first, second = (process_without_feed(platform, store) for _ in range(2))
        assert await first.events_needing_attention("acme") == ([], True)
        (await platform.organizer.post(f"/v1/events/{event}/cancel")).raise_for_status()
        assert await first.events_needing_attention("acme") == ([event], True)
        assert await store.outdated_events()
        orders = await second.of_event(event)
        assert (await orders.ids(Label.MONEY_KEPT), orders.count(Label.DUE)) == ([ada["id"]], 0)
        assert await second.events_needing_attention("acme") == ([event], True)


async def test_rows_that_an_earlier_release_writes_are_refilled_in_the_background():
    async with running_platform() as platform:
        event, _, bo = await sale(platform)
        await asyncio.sleep(60)
        await pay(platform, bo)
        with rows_of_an_earlier_release():
            await process_without_feed(platform, platform.order_rows).writer.catch_up()
        assert await platform.order_rows.events_to_refill("acme", 9) == [event]
        with spy(platform.order_rows, "reset") as reset:
            await asyncio.sleep(60)
        assert (await platform.order_rows.events_to_refill("acme", 9), reset.await_count) == ([], 0)
        assert (await platform.order_rows.totals(event))["labels/PAID"] == 2


async def test_an_event_that_an_earlier_release_has_changed_gets_its_outline_again():
    async with running_platform() as platform:
        event, *_ = await sale(platform)
        await asyncio.sleep(60)
        (await platform.organizer.patch(f"/v1/events/{event}", json={"title": "Gala"})).raise_for_status()
        with rows_of_an_earlier_release():
            await process_without_feed(platform, platform.order_rows).writer.catch_up()
        assert await platform.order_rows.events_to_refill("acme", 9) == [event]
        await asyncio.sleep(60)
        assert (await platform.order_rows.outlines([event]))[event].title.best("en") == "Gala"


async def test_older_rows_make_their_organizer_incomplete_but_an_event_is_read_completely():
    async with running_platform() as platform:
        event, *_ = await sale(platform)
        process = process_without_feed(platform, MemoryOrderRows())
        with rows_of_an_earlier_release():
            await process.writer.catch_up()
        assert (await process.try_complete("acme"), await process.try_complete("other")) == (False, True)
        assert (await process.of_event(event)).count(Label.ORDER) == 2
        assert await process.try_complete("acme")


@pytest.mark.parametrize(("scanned_max", "waits_for_rows"), [(3, False), (2, True)])
async def test_answers_are_complete_while_the_rows_are_missing(monkeypatch, scanned_max, waits_for_rows):
    async with running_platform() as platform:
        event, *_ = await sale(platform)
        expected = await overview(platform, event)
        await asyncio.sleep(60)
        monkeypatch.setattr("veltrix.features.registrations.order_rows.reader.ORDER_ROWS_BACKLOG_FACTS", 0)
        monkeypatch.setattr(
            "veltrix.features.registrations.order_rows.reader.ORDER_ROWS_SCANNED_MAX", scanned_max
        )
        await lose_rows(platform)
        assert await platform.service.foundation.orders.events_needing_attention("acme") == ([], False)
        assert await overview(platform, event) == expected
        assert bool(await platform.order_rows.totals(event)) == waits_for_rows


async def test_answers_are_complete_while_the_rows_cannot_be_written():
    async with running_platform() as platform:
        with patch.object(platform.order_rows, "write", side_effect=Unavailable("the disk is full")):
            event, *_ = await sale(platform)
            answers = await overview(platform, event)
        assert answers == await overview(platform, event)


async def test_a_statement_finds_the_debtor_while_the_rows_are_missing_and_reads_no_settled_order():
    async with running_platform() as platform:
        _, _, bo = await sale(platform)
        await asyncio.sleep(60)
        await lose_rows(platform)
        amount = f"{bo['payment']['total_minor'] / 100:.2f}"
        statement = f"Date,Amount,Name,Purpose,Currency\n2031-01-13,{amount},Bo,tickets,EUR\n"
        with spy(platform.ledger, "registrations") as scans:
            response = await platform.organizer.post(
                "/v1/bank-statements?dry_run=true", content=statement, headers={"content-type": "text/csv"}
            )
        assert bo["id"] in response.text
        assert scans.call_count == 0
