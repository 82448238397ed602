"""Tests for the mails that tell team members of new orders. `shop` sells 20 seats at €25."""

from __future__ import annotations

import asyncio

import msgspec
import pytest

from tests.support.outages import in_simulated_time
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import order_body
from tests.support.tasks.causes import register
from tests.support.tasks.organization import (
    advance_to_task_review,
    crash_once,
    mails,
    member,
    running_organization,
)
from tests.support.work import lines_at_most
from veltrix.domain import limits
from veltrix.domain.identifiers import partition_of
from veltrix.domain.values import replace
from veltrix.ports.members import Role

pytestmark = pytest.mark.extended

SOON_S = 30


async def subscribe(browser):
    await browser.open("/console/account/notifications")
    await browser.send({"orders": "1"})


async def headlines(shop, role=Role.OWNER):
    return [subject.partition(" · ")[0] for subject, _ in await mails(shop, role)]


@in_simulated_time
async def test_a_paid_order_is_mailed_once_a_member_has_asked_for_it():
    async with running_organization() as shop:
        await shop.buy("Ada")
        await asyncio.sleep(SOON_S)
        assert await mails(shop) == []
        await subscribe(shop.owner)
        await shop.buy("Bo", 2)
        await shop.order("Cy", 1)  # never paid
        await advance_to_task_review()
        ((subject, text),) = await mails(shop)
        assert subject.startswith("1 new order · ")
        assert "2 × " in text and "€50" in text and f"/console/events/{shop.event}/people/reg_" in text


@in_simulated_time
async def test_an_order_by_bank_transfer_is_mailed_before_its_payment_and_not_again():
    async with running_organization() as shop:
        await subscribe(shop.owner)
        await shop.platform.organizer.patch(f"/v1/events/{shop.event}", json=TRANSFER_PAYMENT)
        response = await shop.platform.register(shop.event, order_body("Ada") | {"payment": "transfer"})
        order = response.json()["registration"]["id"]
        await asyncio.sleep(SOON_S)
        ((_, text),) = await mails(shop)
        assert "1 awaits a bank transfer" in text
        await shop.post(f"/v1/registrations/{order}/confirm")
        assert (await shop.get(f"/v1/registrations/{order}"))["registration"]["status"] == "confirmed"
        await advance_to_task_review()
        assert await headlines(shop) == ["1 new order"]


@in_simulated_time
async def test_quick_orders_become_a_summary():
    async with running_organization() as shop:
        await subscribe(shop.owner)
        event = await shop.platform.open_event(pools=[{"key": "main", "capacity": 20}])
        for number in range(12):
            await register(shop, event, f"G{number}")
            await asyncio.sleep(SOON_S)
        assert await headlines(shop) == ["1 new order"] * 5
        await advance_to_task_review(minutes=15)
        assert (await headlines(shop))[5:] == ["7 new orders"]


@in_simulated_time
async def test_a_member_hears_only_of_their_own_events():
    async with running_organization() as shop:
        own, other = await shop.platform.open_event(), await shop.platform.open_event()
        await subscribe(await member(shop, Role.VIEWER, events=(own,)))
        for event in own, other:
            await register(shop, event)
        await advance_to_task_review()
        ((subject, text),) = await mails(shop, Role.VIEWER)
        assert subject.startswith("1 new order") and own in text and other not in text
        assert await mails(shop) == []


@pytest.mark.parametrize("crashes_after_queueing", [False, True])
@in_simulated_time
async def test_a_crash_neither_loses_nor_repeats_the_mail(crashes_after_queueing):
    async with running_organization() as shop:
        await subscribe(shop.owner)
        crashes = crash_once(shop.platform.notification_settings, "add_action", after=crashes_after_queueing)
        await register(shop, await shop.platform.open_event())
        for _ in range(3):
            await advance_to_task_review()
        assert (len(crashes), await headlines(shop)) == (1, ["1 new order"])


@in_simulated_time
async def test_the_choice_survives_clients_and_processes_of_release_1_2():
    async with running_organization() as shop:
        sign_ins = shop.platform.service.foundation.sign_ins
        (owner,) = await sign_ins.members.members("acme")
        earlier_fields = {"tasks": True, "summary": False, "language": ""}
        for notifications in earlier_fields | {"orders": True}, earlier_fields:
            response = await shop.platform.organizer.patch(
                f"/v1/members/{owner.id}", json={"notifications": notifications}
            )
            assert response.json()["notifications"] == earlier_fields | {"orders": True}
        stored = sign_ins.profile(await sign_ins.members.member(owner.id))
        assert msgspec.to_builtins(stored.notifications) == earlier_fields


@in_simulated_time
async def test_orders_cost_next_to_nothing_while_nobody_has_asked_for_the_mails():
    async with running_organization() as shop:
        service = shop.platform.service
        reaction, queries = service.features.tasks.order_mails.reaction, service.foundation.ports.queries
        await register(shop, await shop.platform.open_event())
        await reaction.catch_up()
        *_, last = await queries.facts(partition_of(shop.event), 0, 100)
        order, count = last.fact.registration, 2_000
        rush = [
            replace(
                last, seq=last.seq + n, fact=replace(last.fact, registration=replace(order, id=f"reg_{n}"))
            )
            for n in range(1, count + 1)
        ]
        with lines_at_most(20 * count):
            for numbered in rush:
                reaction.apply_fact(numbered)
            assert await reaction._page_after(last.partition, last.seq) == ([], rush[-1])


@in_simulated_time
async def test_a_summary_counts_orders_that_fill_several_pages_of_facts(monkeypatch):
    monkeypatch.setattr(limits, "READER_PAGE_FACTS", 3)
    async with running_organization() as shop:
        await subscribe(shop.owner)
        event = await shop.platform.open_event(pools=[{"key": "main", "capacity": 20}])
        await asyncio.gather(*(register(shop, event, f"G{number}") for number in range(10)))
        await advance_to_task_review()
        assert sum(int(headline.split()[0]) for headline in await headlines(shop)) == 10
