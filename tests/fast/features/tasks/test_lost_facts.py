"""Tests the task list of a process that has missed facts, as after a restart."""

from tests.support.outages import in_simulated_time
from tests.support.restarts import disconnect_feed
from tests.support.tasks.organization import advance_to_task_review, running_organization, tasks_of_kind


@in_simulated_time
async def test_the_next_request_lists_the_task_of_a_missed_fact():
    async with running_organization() as shop:
        ada = await shop.buy("Ada")
        await advance_to_task_review()
        assert not await tasks_of_kind(shop, "refunds")
        disconnect_feed(shop.platform)
        await shop.post(f"/v1/registrations/{ada.id}/payments", amount_minor=5_000, source="transfer")
        shop.platform.service.features.tasks.list.note_lost_facts()
        assert await tasks_of_kind(shop, "refunds")
