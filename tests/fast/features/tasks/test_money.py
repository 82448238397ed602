"""Tests for organizer tasks (to-do items in the console) about money: their reminders, links and order.

`shop` is a test organization in simulated time, and `shop.double` is its fake Stripe account.
`anext(causes.<kind>(shop))` creates the situation behind a task. `advance_to_task_review(minutes)` skips
ahead and waits for the periodic check that mails new tasks, and reminders two days before a deadline.
"""

from __future__ import annotations

import httpx
import pytest

from tests.support.outages import in_simulated_time
from tests.support.payments.questions import EventPaymentsClient, StatementImporter, statement
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.tasks import causes
from tests.support.tasks.organization import (
    advance_to_task_review,
    mails,
    running_organization,
    tasks_of_kind,
)
from veltrix.features.payments.online.purchases import Purchases

DAY_MINUTES = 24 * 60


async def create_disputed_order(shop, name):
    buyer = await shop.buy(name)
    shop.double.dispute(buyer.page)
    await shop.settle()
    await advance_to_task_review()
    return buyer


@in_simulated_time
async def test_each_dispute_gets_a_reminder_before_its_response_is_due():
    """Stripe allows ten days, so the responses are due on the 14th and the 19th.

    Each dispute causes a mail and a reminder. A subject names the earliest deadline that has not passed.
    """
    async with running_organization() as shop:
        await create_disputed_order(shop, "Ada")
        await advance_to_task_review(5 * DAY_MINUTES)
        await create_disputed_order(shop, "Bo")
        for _ in range(6):
            await advance_to_task_review(2 * DAY_MINUTES)
        subjects = [subject for subject, _ in await mails(shop) if "disputed" in subject]
        assert [subject.partition(" · by ")[2][:2] for subject in subjects] == ["14", "14", "14", "19"]


@pytest.mark.parametrize(("outcome_method", "deadlines"), [("win_dispute", []), ("lose_dispute", [None])])
@in_simulated_time
async def test_a_decided_dispute_needs_no_response(outcome_method, deadlines):
    """Only a lost dispute leaves a task."""
    async with running_organization() as shop:
        getattr(shop.double, outcome_method)((await create_disputed_order(shop, "Ada")).page)
        await shop.settle()
        assert await tasks_of_kind(shop, "disputes") == []
        assert [task["deadline"] for task in await tasks_of_kind(shop, "lost_disputes")] == deadlines


@pytest.mark.parametrize("row", ["{reference};30,00", "Ticket Ada Berg;25,00"])
@in_simulated_time
async def test_unmatched_transfer_gets_a_reminder_before_the_event(row):
    """The event is in 20 days, so the reminder comes after 18.

    Without the reminder, somebody who has paid could come to the door without a ticket.
    """
    async with running_organization() as shop:
        payments = EventPaymentsClient(
            shop.platform,
            await shop.platform.open_event(**TRANSFER_PAYMENT, **causes.starting_in(shop, days=20)),
        )
        await payments.import_statement(
            row.format(**(await payments.create_held_order("Ada Berg"))["payment"])
        )
        for minutes, mail_count in ((6, 1), (17 * DAY_MINUTES, 1), (DAY_MINUTES, 2), (DAY_MINUTES, 2)):
            await advance_to_task_review(minutes)
            assert sum("/payments" in text for _, text in await mails(shop)) == mail_count


@in_simulated_time
async def test_bank_statement_is_requested_before_reservations_expire():
    """Orders on three successive days each have ten days to pay.

    A statement is requested a day before an expiry. An import counts for two days, so three orders cause two
    requests. A dry run does not count as an import.
    """
    async with running_organization() as shop:
        payments = EventPaymentsClient(shop.platform, await shop.platform.open_event(**TRANSFER_PAYMENT))
        importer = StatementImporter(shop.platform)
        await payments.import_statement("Rent;1,00")
        for name in ("Ada", "Bo", "Cleo"):
            await payments.create_held_order(name)
            await advance_to_task_review(DAY_MINUTES)
        days_with_task = []
        file = statement("2031-03-05,1.00,Bank,,Interest")
        for day in range(4, 15):
            await importer.import_statement(file, "?dry_run=true")
            await advance_to_task_review(DAY_MINUTES)
            if await tasks_of_kind(shop, "transfers_due"):
                days_with_task.append(day)
                await importer.import_statement(file)
        assert days_with_task == [9, 11]
        assert sum("Import your bank file" in text for _, text in await mails(shop)) == 2


@in_simulated_time
async def test_a_refused_checkout_is_a_task_although_closing_it_is_delayed(monkeypatch):
    """The first `record_closed` call reports failure, as if its wait had timed out.

    The task "not_opened" means that the provider refused to open a checkout.
    """
    close = Purchases.record_closed
    results = [False]

    async def report_first_call_as_failed(self, record):
        is_closed = await close(self, record)
        return results.pop() if results else is_closed

    monkeypatch.setattr(Purchases, "record_closed", report_first_call_as_failed)
    async with running_organization() as shop:
        await anext(causes.not_opened(shop))
        for _ in range(2):
            await advance_to_task_review()
        assert not results and len(await tasks_of_kind(shop, "not_opened")) == 1


@pytest.mark.parametrize("kind", ["top_up", "stop_refunds"])
@in_simulated_time
async def test_waiting_refunds_lead_to_a_page_that_shows_them(kind):
    async with running_organization() as shop:
        await anext(getattr(causes, kind)(shop))
        await shop.settle()
        (task,) = await tasks_of_kind(shop, kind)
        assert "waits until you top up" in await shop.owner.open(httpx.URL(task["url"]).path)


@in_simulated_time
async def test_task_list_shows_each_kind_once_before_repeating_a_kind():
    """The console's home page and push messages show only the top of the list."""
    async with running_organization() as shop:
        await anext(causes.refunds(shop))
        for _ in range(3):
            await anext(causes.applications(shop))
        await advance_to_task_review()
        kinds = [task["kind"] for task in (await shop.get("/v1/tasks"))["tasks"]]
        assert kinds == ["applications", "refunds", "applications", "applications"]


@in_simulated_time
async def test_a_failed_refund_is_one_task_and_one_mail():
    """If the failure is dismissed without paying, the money is still listed as owed."""
    async with running_organization() as shop:
        ada = await shop.buy("Ada")
        shop.double.has_balance = False
        await shop.cancel(ada)
        shop.double.fail_queued_refunds()
        await shop.settle()
        for _ in range(3):
            await advance_to_task_review()
        subjects = [subject for subject, _ in await mails(shop)]
        assert "top up" in subjects[0] and subjects[1:] == ["1 refund failed · Party · 1 May"]
        assert await tasks_of_kind(shop, "failed_refunds") and not await tasks_of_kind(shop, "refunds")
        await shop.post(f"/v1/events/{shop.event}/online-payment-problems/{ada.payment}/dismiss")
        assert await tasks_of_kind(shop, "refunds") and not await tasks_of_kind(shop, "failed_refunds")


@in_simulated_time
async def test_saving_a_valid_stripe_key_resolves_the_refused_checkout_task():
    """The organizer need not wait for the next buyer."""
    async with running_organization() as shop:
        await anext(causes.not_opened(shop))
        await advance_to_task_review()
        assert await tasks_of_kind(shop, "not_opened")
        account = {"provider": "stripe", "secret": shop.double.secret}
        (await shop.platform.organizer.put("/v1/payment-account", json=account)).raise_for_status()
        await advance_to_task_review()
        assert not await tasks_of_kind(shop, "not_opened")
