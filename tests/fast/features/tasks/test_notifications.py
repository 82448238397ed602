"""Tests for the mails and webhooks that notify team members of open tasks and daily sales.

A task is a to-do item, such as answering an application (a registration that needs approval). Tasks are found
by a periodic review, which `advance_to_task_review(minutes)` triggers by advancing the simulated time. `shop`
is a test organization with an owner, a chat webhook, and an event with 20 seats at €25.
"""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock

import pytest

from tests.support.outages import in_simulated_time
from tests.support.payments.restores import restorable_shop
from tests.support.payments.shop import buy_in_test_mode
from tests.support.rescheduling import open_event_client
from tests.support.series.passes import OFFER, buy_pass
from tests.support.series.series import add_date, create_weekly_series
from tests.support.tasks.causes import exhaust_sending_limit, register, starting_in
from tests.support.tasks.organization import (
    advance_to_task_review,
    crash_once,
    mails,
    member,
    running_organization,
    tasks_of_kind,
    webhook_tasks,
)
from veltrix.pages.console.common.sessions import Profile
from veltrix.ports.members import Role

pytestmark = pytest.mark.extended

DAY_MINUTES = 24 * 60


async def subjects(shop, role=Role.OWNER):
    return [subject.partition(" · ")[0] for subject, _ in await mails(shop, role)]


@in_simulated_time
async def test_first_application_is_mailed_immediately_and_later_ones_in_a_batch():
    async with running_organization(needs_approval=True) as shop:
        await register(shop, shop.event)
        await asyncio.sleep(25)
        assert await subjects(shop) == ["1 application to answer"]
        for number in range(20):
            await register(shop, shop.event, f"G{number}")
            await advance_to_task_review(minutes=1)
        for _ in range(2):
            await advance_to_task_review(minutes=60)
        assert await subjects(shop) == ["1 application to answer", "21 applications to answer"]


@in_simulated_time
async def test_new_application_is_mailed_even_if_the_count_is_unchanged():
    """One application is answered, and the next arrives before a review."""
    async with running_organization(needs_approval=True) as shop:
        ada = await register(shop, shop.event)
        await advance_to_task_review()
        await shop.post(f"/v1/registrations/{ada}/approve")
        await register(shop, shop.event, "Bo")
        await advance_to_task_review()
        assert await subjects(shop) == ["1 application to answer"] * 2


@in_simulated_time
async def test_task_gets_one_reminder_before_its_deadline():
    """The deadline is the event's start in ten days, and the reminder comes two days earlier."""
    async with running_organization() as shop:
        await register(
            shop, await shop.platform.open_event(needs_approval=True, **starting_in(shop, days=10))
        )
        for minutes, mail_count in (
            (1, 1),
            (7 * DAY_MINUTES, 1),
            (DAY_MINUTES + 60, 2),
            (DAY_MINUTES, 2),
            (2 * DAY_MINUTES, 2),
        ):
            await advance_to_task_review(minutes)
            assert await subjects(shop) == ["1 application to answer"] * mail_count


@pytest.mark.parametrize("crashes_after_queueing", [False, True])
@in_simulated_time
async def test_a_crash_around_the_mail_neither_loses_nor_repeats_it(crashes_after_queueing):
    async with running_organization(needs_approval=True) as shop:
        crashes = crash_once(shop.platform.notification_settings, "add_action", after=crashes_after_queueing)
        await register(shop, shop.event)
        for _ in range(3):
            await advance_to_task_review()
        assert (len(crashes), len(await mails(shop)), len(await webhook_tasks(shop))) == (1, 1, 1)


@pytest.mark.parametrize("has_snapshot", [False, True])
@in_simulated_time
async def test_task_that_arose_before_the_process_started_is_found(has_snapshot):
    """The owner's profile has no notification preferences yet."""
    async with restorable_shop(needs_approval=True) as shop:
        if has_snapshot:
            assert await tasks_of_kind(shop, "applications") == []
        await register(shop, shop.event)
        await shop.back_up()
        owner = await member(shop)
        sign_ins = shop.platform.service.foundation.sign_ins
        (stored,) = await sign_ins.members.members("acme")
        await sign_ins.members.save(sign_ins.with_profile(stored, Profile("Owner", "owner@example.org")))
        await advance_to_task_review()
        await register(shop, await shop.platform.open_event())
        await advance_to_task_review(DAY_MINUTES)
        assert await subjects(shop) == ["1 application to answer"]

        assert "daily summary" in await owner.open("/console")
        await owner.open("/console/account/notifications")
        await owner.send({"tasks": "1"})
        assert "daily summary" not in await owner.open("/console")


@in_simulated_time
async def test_sales_are_summarized_once_a_day():
    """A day without sales has no mail, and an automatic refund is no task."""
    async with running_organization() as shop:
        await advance_to_task_review()
        ada, _ = await shop.buy("Ada"), await shop.buy("Bo", 2)
        for _ in range(2):
            await advance_to_task_review(DAY_MINUTES)
        ((subject, text),) = await mails(shop)
        assert subject == "Daily summary: 3 more tickets"
        assert "3 more tickets · €75 · now 3 of 20" in text and "/console/account/notifications" in text
        shop.reachable = False
        await shop.cancel(ada)
        assert await tasks_of_kind(shop, "refunds") == []
        shop.reachable = True
        await shop.settle()
        await advance_to_task_review(DAY_MINUTES)
        assert (await subjects(shop))[1:] == ["Daily summary: 1 ticket fewer"]


@in_simulated_time
async def test_passes_from_before_a_break_are_not_summarized_again():
    async with running_organization() as shop:
        platform = shop.platform
        event = await open_event_client(platform, **starting_in(shop, days=5))
        series = await create_weekly_series(platform, event=event.id, rule="FREQ=WEEKLY;COUNT=1")
        sale = (await platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER)).json()["event"]
        await advance_to_task_review()
        await buy_pass(platform, sale)
        for days in 1, 60, 1, 1:
            await advance_to_task_review(days * DAY_MINUTES)
        await add_date(platform, series, starting_in(shop, days=30)["starts_at"])
        await advance_to_task_review(DAY_MINUTES)
        await buy_pass(platform, sale, "Bo")
        await advance_to_task_review(DAY_MINUTES)
        summaries = [subject for subject in await subjects(shop) if "summary" in subject]
        assert summaries == ["Daily summary: 1 more ticket"] * 2


@in_simulated_time
async def test_a_summary_leaves_out_test_orders():
    """Otherwise deleting the test orders would reduce the first real sales figure."""
    async with running_organization() as shop:
        await advance_to_task_review()
        await shop.platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        await buy_in_test_mode(shop.platform, shop.event)
        await advance_to_task_review(DAY_MINUTES)
        assert await mails(shop) == []
        await shop.platform.organizer.put("/v1/payment-account", json=shop.double.account)
        await advance_to_task_review()
        await shop.buy("Bo", 2)
        await advance_to_task_review(DAY_MINUTES)
        ((_, text),) = await mails(shop)
        assert "2 more tickets · €50 · now 2 of 20" in text


@pytest.mark.parametrize("limit", [{"per_minute": 10}, {"per_day": 13}], ids=["briefly", "only bulk mail"])
@in_simulated_time
async def test_ordinary_wait_for_the_mail_sending_limit_creates_no_task(limit):
    """Otherwise every large message would alarm the owner."""
    async with running_organization() as shop:
        await exhaust_sending_limit(shop, **limit)
        assert await tasks_of_kind(shop, "mail_over_limit") == []


@in_simulated_time
async def test_a_summary_lists_equal_sales_by_date():
    async with running_organization() as shop:
        await advance_to_task_review()
        for days in (14, 7, 21):
            await register(
                shop, await shop.platform.open_event(title=f"In {days}", **starting_in(shop, days=days))
            )
        await advance_to_task_review(DAY_MINUTES)
        ((_, text),) = await mails(shop)
        assert text.index("In 7") < text.index("In 14") < text.index("In 21")


@in_simulated_time
async def test_members_are_notified_only_if_opted_in_and_authorized():
    """The owner opts out, and the viewer never opts in. General webhook endpoints get no tasks."""
    async with running_organization(needs_approval=True, title="Secret") as shop:
        api = shop.platform.organizer
        managed_event = await shop.platform.open_event(needs_approval=True)
        await api.post("/v1/endpoints", json={"url": "https://crm.example.org/hook"})
        manager = await member(shop, Role.MANAGER, (managed_event,))
        for role in (Role.VIEWER, Role.DOOR):
            await member(shop, role)
        ids = {row["role"]: row["id"] for row in (await shop.get("/v1/members"))["items"]}
        for role, is_on in (("owner", False), ("manager", True), ("door", True)):
            preferences = {"tasks": is_on, "summary": is_on, "orders": False, "language": "de"}
            changed = await api.patch(f"/v1/members/{ids[role]}", json={"notifications": preferences})
            assert changed.json()["notifications"] == preferences
        await advance_to_task_review()
        for event in (shop.event, managed_event, await shop.platform.open_event(title="Secret")):
            await register(shop, event)
        await api.delete("/v1/payment-account")
        await advance_to_task_review(DAY_MINUTES)
        await advance_to_task_review()

        assert [await mails(shop, role) for role in (Role.OWNER, Role.VIEWER, Role.DOOR)] == [[], [], []]
        ((_, text),) = await mails(shop, Role.MANAGER)
        assert "Feier" in text
        for content in (text, await manager.open("/console"), await manager.open("/console?q=ada")):
            assert managed_event in content and "Secret" not in content and "payment-account" not in content
        assert sorted(task.kind for task in await webhook_tasks(shop)) == [
            "applications",
            "applications",
            "no_account",
        ]


@in_simulated_time
async def test_an_idle_organization_writes_no_record(monkeypatch):
    """Each write would be replicated, although the reviews find nothing new."""
    async with running_organization() as shop:
        for _ in range(3):
            await advance_to_task_review()
        documents = shop.platform.documents
        monkeypatch.setattr(documents, "change", change := AsyncMock(wraps=documents.change))
        for _ in range(5):
            await advance_to_task_review()
        assert [call.args[0].kind for call in change.call_args_list] == []
