"""Tests that the task list forgets past events, but not their tasks."""

from tests.support.outages import in_simulated_time
from tests.support.tasks.organization import (
    advance_to_task_review,
    running_organization,
    tasks_of_kind,
    webhook_tasks,
)
from veltrix.domain import limits


async def advance_until_forgotten(shop):
    service = shop.platform.service
    ports = service.foundation.ports
    forgotten_ms = (await ports.queries.event(shop.event)).event.spec.ends_ms() + limits.TASK_WATCHED_MS
    await advance_to_task_review()
    assert shop.event in await service.features.tasks.list._load("acme")
    await advance_to_task_review((forgotten_ms - ports.clock.now_ms()) / 60_000)
    await advance_to_task_review()
    assert (await service.features.tasks.list.of_organizer("acme")).views == {}
    assert await service.features.tasks.list._load("acme") == {}


@in_simulated_time
async def test_money_that_becomes_owed_for_a_forgotten_event_is_listed_and_notified():
    async with running_organization() as shop:
        ada = await shop.buy("Ada")
        await advance_until_forgotten(shop)
        await shop.post(f"/v1/registrations/{ada.id}/payments", amount_minor=5_000, source="transfer")
        await advance_to_task_review()
        assert "refunds" in [task.kind for task in await webhook_tasks(shop)]
        assert [task["event"] for task in await tasks_of_kind(shop, "refunds")] == [shop.event]


@in_simulated_time
async def test_a_dispute_names_its_forgotten_event():
    async with running_organization() as shop:
        ada = await shop.buy("Ada")
        await advance_until_forgotten(shop)
        shop.double.dispute(ada.page)
        await shop.settle()
        (task,) = await tasks_of_kind(shop, "disputes")
        assert task["subject"] and shop.event in task["url"]


@in_simulated_time
async def test_the_list_is_incomplete_while_the_rows_of_orders_are_behind(monkeypatch):
    async def far_behind(*_):
        return [], False

    async with running_organization() as shop:
        assert (await shop.get("/v1/tasks"))["complete"]
        monkeypatch.setattr(shop.platform.service.foundation.orders, "events_needing_attention", far_behind)
        assert not (await shop.get("/v1/tasks"))["complete"]
