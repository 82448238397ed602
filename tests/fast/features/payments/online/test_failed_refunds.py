"""Tests that a failed online refund is owed exactly once, and is never resent automatically.

They run against a simulated provider. By default Ada has paid for two fully refundable €40 tickets, also in
the snapshots, which rules 10 (release 0.7.0) have left. A background worker sends refunds, whose ids are
`<payment>-1`, `<payment>-2` and so on. "Account" means the registration's stored list of payments and
refunds, which rules 10 lacked.
"""

from contextlib import asynccontextmanager
from unittest.mock import Mock

import pytest
from msgspec import UNSET

from tests.support.payments.refunds import (
    BO,
    buy_online,
    cancel_as_attendee,
    fail_first_refund,
    wait_for_recorded_refund,
    wait_for_refund,
)
from tests.support.payments.shop import (
    create_held_order,
    eventually,
    online_shop,
    recorded_online_shop,
    send_payment_webhook,
    start_online_payment,
    wait_for_refund_state,
)
from tests.support.platform import new_idempotency_key, notices_of
from tests.support.series.date_changes import create_rebookable_series
from veltrix.domain.accounts.account import RefundStatus
from veltrix.domain.commands import ClosePayment
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.features.upgrades import failed_refunds
from veltrix.ports.errors import Rejected, Unavailable

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
new_and_recorded = pytest.mark.parametrize("is_recorded", [False, True])
TERMS = {
    "payment": {"online": {}, "at_door": True},
    "pools": [{"key": "main", "capacity": 9}],
    "refund_steps": [{"hours": 24, "percent": 100}],
    "categories": [
        {"key": "std", "price": {"amount_minor": 4000}},
        {"key": "meal", "addon_to": [], "price": {"amount_minor": 1500}},
    ],
}


class Purchase:
    """Ada's paid tickets, and what the organizer and the provider see of her payment."""

    def __init__(self, platform, provider, events, registration, link, payment):
        self.platform, self.provider, self.events = platform, provider, events
        self.registration, self.link, self.payment = registration, link, payment
        self.path = f"/v1/registrations/{registration}"
        self.problems_path = f"/v1/events/{events[0]}/online-payment-problems"
        self.page = provider.page_of(payment)

    async def refund_ticket(self, ticket_number=2):
        """Cancel a ticket and wait until the provider accepts its refund."""
        assert (await cancel_as_attendee(self.platform, self.link, ticket_number)).is_success
        await wait_for_refund_state(self.platform, self.events[0], f"{self.payment}-1", "on_its_way", "done")

    async def fail_refund(self):
        """Make the provider report the first refund as failed."""
        await fail_first_refund(self.platform, self.provider, self.events[0], self.payment)

    async def wait_for_worker(self):
        """Wait until the worker has checked the payment again, and has nothing left to do."""
        payments = self.platform.service.features.online_payments
        await payments.records.make_due(await payments.records.get("acme", self.payment), due_ms=1)

        async def is_idle():
            record = await payments.records.get("acme", self.payment)
            return record.document.due_ms > self.platform.clock.now_ms() + 3_600_000

        await eventually(is_idle)

    async def owed_amounts(self):
        """Return the amounts of the failed refunds that the organizer still owes."""
        problems = (await self.platform.organizer.get(self.problems_path)).json()["items"]
        return [item["amount_minor"] for problem in problems for item in problem["refunds"] if item["owed"]]

    async def balance(self, registration=""):
        """Return the cents paid and due. A negative amount due is owed to the buyer."""
        response = await self.platform.organizer.get(f"/v1/registrations/{registration or self.registration}")
        payment = response.json()["registration"]["payment"]
        return payment["paid_minor"], payment["due_minor"]

    async def account_refunds(self):
        account = (await self.platform.ledger.registration(self.registration)).account
        return [] if account is UNSET else [(item.status, item.amount_minor) for item in account.refunds]

    async def post(self, action, body, link=""):
        client, path = (
            (self.platform.public, f"/v1/registrations/{link}")
            if link
            else (self.platform.organizer, self.path)
        )
        response = await client.post(
            f"{path}/{action}", json=body, headers={"idempotency-key": new_idempotency_key()}
        )
        assert response.is_success, response.text
        return response.json()

    async def rebook(self, link=""):
        """Rebook to the second occurrence and return the response body."""
        return await self.post("other-dates", {"event": self.events[1]}, link or self.link)


@asynccontextmanager
async def paid_purchase(tickets=2, *, series=False, **changes):
    terms = TERMS | changes
    async with online_shop(**terms) as (platform, provider, event):
        events = (await create_rebookable_series(platform, **terms))[1] if series else [event]
        purchase = Purchase(
            platform, provider, events, *await buy_online(platform, provider, events[0], "Ada", tickets)
        )
        await purchase.wait_for_worker()  # the worker stores the payment after the registration is confirmed
        yield purchase


@asynccontextmanager
async def recorded_purchase(snapshot):
    async with recorded_online_shop(f"online/{snapshot}") as (platform, provider):
        yield Purchase(platform, provider, **platform.recorded["purchase"])


@asynccontextmanager
async def failed_refund(is_recorded):
    """Yield a purchase in which the refund of the second ticket has failed, now or in a snapshot."""
    async with recorded_purchase("failed-refund") if is_recorded else paid_purchase() as ada:
        if not is_recorded:
            await ada.refund_ticket()
            await ada.fail_refund()
        yield ada


async def test_a_refund_is_sent_once_with_one_mail():
    """The refund counts as sent as soon as the provider accepts it."""
    async with paid_purchase() as ada:
        await ada.refund_ticket()
        await ada.wait_for_worker()
        assert ada.page.refunded_minor == 4000
        assert await ada.balance() == (4000, 0)
        assert (await notices_of(ada.platform))[NoticeKind.REFUNDED] == 1
        assert await ada.account_refunds() == [(RefundStatus.SENT, 4000)]


async def test_a_rejected_refund_waits_for_the_organizers_retry(monkeypatch):
    """A partial retry leaves the rest listed, and the response already has the new balance."""

    async def reject(*_):
        raise Rejected("balance_insufficient")

    async with paid_purchase() as ada:
        with monkeypatch.context() as patch:
            patch.setattr(ada.provider, "refund", reject)
            await cancel_as_attendee(ada.platform, ada.link, ticket_number=2)
            assert await eventually(ada.owed_amounts) == [4000]
        for amount_minor, owed_minor in ((1000, 3000), (3000, 0)):
            await ada.post("refunds", {"payment": ada.payment, "amount_minor": amount_minor})
            assert await ada.balance() == (4000 + owed_minor, -owed_minor)
            await ada.wait_for_worker()
            assert ada.page.refunded_minor == 4000 - owed_minor
            assert sum(await ada.owed_amounts()) == owed_minor


@new_and_recorded
async def test_new_refund_does_not_resend_a_failed_one(is_recorded):
    async with failed_refund(is_recorded) as ada:
        await cancel_as_attendee(ada.platform, ada.link)
        await wait_for_refund(ada.provider, ada.payment, 4000)
        await ada.wait_for_worker()
        assert ada.page.refunded_minor == 4000
        assert await ada.owed_amounts() == [4000]


async def test_failed_refund_is_not_resent_after_a_write_conflict(monkeypatch):
    """The failure reaches the log, but the worker's write of the payment record loses to a concurrent
    write.
    """
    async with paid_purchase() as ada:
        await ada.refund_ticket()
        await ada.wait_for_worker()
        payments = ada.platform.service.features.online_payments
        lost = []
        change = payments.records.change

        async def lose_first_failure(record, value, **fields):
            if not lost and value.refunds[0].state == "failed":
                lost.append(value)
                await payments.records.make_due(await payments.records.get("acme", ada.payment), due_ms=1)
            return await change(record, value, **fields)

        monkeypatch.setattr(payments.records, "change", lose_first_failure)
        await ada.fail_refund()
        await ada.wait_for_worker()
        assert len(lost) == 1
        assert await ada.owed_amounts() == [4000]
        assert len(ada.page.refunds) == 1


@new_and_recorded
async def test_a_failed_refund_shrinks_when_it_pays_for_an_addon(is_recorded):
    async with failed_refund(is_recorded) as ada:
        await ada.post("addons", {"seat": 1, "category": "meal"}, ada.link)
        assert await ada.owed_amounts() == [2500]
        await ada.platform.organizer.post(
            f"{ada.problems_path}/{ada.payment}/dismiss", json={"returned": True}
        )
        await ada.wait_for_worker()
        assert await ada.balance() == (5500, 0)
        assert await ada.owed_amounts() == []
        assert ada.page.refunded_minor == 0


@new_and_recorded
async def test_a_failed_refund_that_was_made_by_hand_is_not_paid_twice(is_recorded):
    """Manual refunds reduce the listed amount, and a later "returned in another way" records nothing."""
    async with failed_refund(is_recorded) as ada:
        await ada.post("payments", {"amount_minor": -1000})
        assert await ada.owed_amounts() == [3000]
        await ada.post("payments", {"amount_minor": -3000})
        assert (await ada.platform.organizer.get(ada.problems_path)).json()["items"] == []
        await ada.platform.organizer.post(
            f"{ada.problems_path}/{ada.payment}/dismiss", json={"returned": True}
        )
        await ada.wait_for_worker()
        assert await ada.balance() == (4000, 0)
        assert ada.page.refunded_minor == 0


async def test_a_failed_refund_of_undecided_money_is_owed():
    """Without refund terms, the organizer decides whether to refund a cancelled ticket.

    Requesting the refund is that decision.
    """
    async with paid_purchase(refund_steps=[], returning=True) as ada:
        await cancel_as_attendee(ada.platform, ada.link, ticket_number=2)
        await ada.post("refunds", {"payment": ada.payment, "amount_minor": 4000})
        await ada.fail_refund()
        await ada.wait_for_worker()
        assert await ada.owed_amounts() == [4000]
        assert ada.page.refunded_minor == 0
        assert await ada.account_refunds() == [(RefundStatus.FAILED, 4000)]


async def test_an_old_failed_refund_of_undecided_money_is_owed():
    """The event has no refund terms. Ada cancelled a ticket, and the organizer's refund failed."""
    async with recorded_purchase("failed-refund-of-undecided-money") as ada:
        await ada.wait_for_worker()
        assert await ada.owed_amounts() == [4000]
        assert await ada.account_refunds() == [(RefundStatus.FAILED, 4000)]


async def test_a_failed_refund_that_pays_the_price_again_is_listed_but_not_owed():
    """Resending the refund would leave the tickets underpaid."""
    async with paid_purchase() as ada:
        await ada.post("refunds", {"payment": ada.payment, "amount_minor": 500})
        assert await ada.balance() == (7500, 500)
        await ada.fail_refund()
        await ada.wait_for_worker()
        (problem,) = (await ada.platform.organizer.get(ada.problems_path)).json()["items"]
        assert [(refund["unsettled"], refund["owed"]) for refund in problem["refunds"]] == [(True, False)]
        assert await ada.balance() == (8000, 0)


async def test_failed_refund_is_not_resent_if_the_payment_record_is_stale():
    """The worker logged the failure, but crashed or lost a race before it stored the payment."""
    async with paid_purchase() as ada:
        records = ada.platform.service.features.online_payments.records
        await ada.refund_ticket()
        await ada.wait_for_worker()
        before = await records.get("acme", ada.payment)
        await ada.fail_refund()
        await ada.wait_for_worker()
        while await records.change(await records.get("acme", ada.payment), before.value) is None:
            pass
        await ada.wait_for_worker()
        assert ada.page.refunded_minor == 0
        assert await ada.owed_amounts() == [4000]


async def test_only_what_is_owed_counts_as_returned_in_another_way():
    """The first failed refund is not owed, because its money covers the ticket price again."""
    async with paid_purchase() as ada:
        await ada.post("refunds", {"payment": ada.payment, "amount_minor": 500})
        await wait_for_refund_state(ada.platform, ada.events[0], f"{ada.payment}-1", "on_its_way", "done")
        await ada.fail_refund()
        await ada.wait_for_worker()
        await cancel_as_attendee(ada.platform, ada.link, ticket_number=2)
        await wait_for_refund_state(ada.platform, ada.events[0], f"{ada.payment}-2", "on_its_way", "done")
        ada.provider.fail_refund([*ada.page.refunds][-1])
        await ada.wait_for_worker()
        assert await ada.owed_amounts() == [4000]
        await ada.platform.organizer.post(
            f"{ada.problems_path}/{ada.payment}/dismiss", json={"returned": True}
        )
        assert await ada.balance() == (4000, 0)
        assert await ada.owed_amounts() == []


@pytest.mark.parametrize("action", ["release", "cancel the event"])
async def test_payment_for_released_or_cancelled_tickets_is_refunded_automatically(action):
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        path = (
            f"/v1/registrations/{registration}/release"
            if action == "release"
            else f"/v1/events/{event}/cancel"
        )
        assert (await platform.organizer.post(path, json={})).is_success
        await send_payment_webhook(platform, payment)
        await wait_for_refund(provider, payment, 2500)
        (listed,) = (await platform.organizer.get(f"/v1/events/{event}/online-payments")).json()["items"]
        assert [refund["reason"] for refund in listed["refunds"]] == ["too_late"]


async def test_a_late_payment_for_a_transferred_ticket_of_a_cancelled_event_is_refunded():
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event, tickets=2)
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        ticket_number = (await platform.ledger.registration(registration)).items[1].number
        transferred = await platform.organizer.post(
            f"/v1/registrations/{registration}/transfer", json=BO | {"seat": ticket_number}
        )
        assert transferred.is_success, transferred.text
        assert (await platform.organizer.post(f"/v1/events/{event}/cancel", json={})).is_success
        await send_payment_webhook(platform, payment)
        await wait_for_refund(provider, payment, 5000)


@new_and_recorded
async def test_a_failed_refund_is_not_sent_again_after_rebooking(is_recorded):
    async with (
        recorded_purchase("failed-refund-and-rebooking") if is_recorded else paid_purchase(series=True) as ada
    ):
        if not is_recorded:
            await ada.refund_ticket()
            await ada.fail_refund()
            await ada.rebook()
        await ada.wait_for_worker()
        assert ada.page.refunded_minor == 0
        assert await ada.owed_amounts() == [4000]
        await ada.platform.organizer.post(
            f"{ada.problems_path}/{ada.payment}/dismiss", json={"returned": True}
        )
        await ada.wait_for_worker()
        assert ada.page.refunded_minor == 0
        assert await ada.owed_amounts() == []


async def test_a_failed_refund_of_a_cancelled_occurrence_pays_for_another():
    """If the new registration is cancelled too, a new refund is sent."""
    async with paid_purchase(tickets=1, series=True) as ada:
        await ada.platform.organizer.post(f"/v1/events/{ada.events[0]}/cancel")
        await ada.post("money-returns", {})
        await wait_for_refund_state(ada.platform, ada.events[0], f"{ada.payment}-1", "on_its_way", "done")
        await ada.fail_refund()
        new = (await ada.rebook())["registration"]
        await ada.wait_for_worker()
        assert await ada.balance(new) == (4000, 0)
        assert await ada.owed_amounts() == []
        assert ada.page.refunded_minor == 0
        await cancel_as_attendee(ada.platform, ada.platform.signer.link(new, holder=1))
        await wait_for_refund(ada.provider, ada.payment, 4000)


async def test_a_new_holder_gets_their_own_money_back_after_rebooking():
    """Ada paid for the tickets and a meal; Bo pays for a second meal, rebooks, and cancels his."""
    async with paid_purchase(series=True) as ada:
        platform, provider = ada.platform, ada.provider

        async def buy_meal(link, ticket_number):
            await ada.post("addons", {"seat": ticket_number, "category": "meal"}, link)
            payment = (await start_online_payment(platform, link))["id"]
            provider.pay(payment)
            await platform.public.get(f"/r/{link}/paid")
            return payment

        adas_meal = await buy_meal(ada.link, 1)
        await ada.post("transfer", BO)
        link = platform.signer.link(ada.registration, holder=2)
        bos_meal = await buy_meal(link, 2)
        new = await platform.ledger.registration((await ada.rebook(link))["registration"])
        (meal,) = [
            ticket for ticket in new.items if ticket.addon and ticket.addon.ticket == new.tickets()[1].number
        ]
        await cancel_as_attendee(platform, platform.signer.link(new.id, new.holder), meal.number)
        await wait_for_refund(provider, bos_meal, 1500)
        assert (ada.page.refunded_minor, provider.page_of(adas_meal).refunded_minor) == (0, 0)


async def test_a_closed_checkout_that_is_paid_after_a_transfer_keeps_its_payer():
    """Once the checkout is closed, the ledger no longer records who started it."""
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        payment = (await start_online_payment(platform, link))["id"]
        payments = platform.service.features.online_payments
        provider.pay(payment)
        record = await payments.records.get("acme", payment)
        await payments.purchases.submit(record, ClosePayment(registration, payment), "closed")
        assert (
            await platform.organizer.post(f"/v1/registrations/{registration}/transfer", json=BO)
        ).is_success
        await payments.advance(record)
        account = (await platform.ledger.registration(registration)).account
        assert [paid.payer for paid in account.payments] == [account.buyers[0].order]


async def test_a_new_holder_does_not_continue_the_previous_holders_checkout():
    """The checkout has Ada's e-mail address, and its payment would count as hers."""
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        ada_checkout = await start_online_payment(platform, link)
        assert (
            await platform.organizer.post(f"/v1/registrations/{registration}/transfer", json=BO)
        ).is_success
        link = platform.signer.link(registration, holder=2)
        assert ada_checkout["url"] not in (await platform.public.get(f"/r/{link}/pay")).text
        assert (await start_online_payment(platform, link))["id"] != ada_checkout["id"]
        assert not provider.pay(ada_checkout["id"])


async def test_an_old_failure_enters_the_account_after_the_update():
    """After the failure, Ada got €10 by hand and transferred her other ticket.

    Only the amount still owed is entered, without a mail. It does not move with the ticket.
    """
    async with recorded_purchase("failed-refund-and-transfer") as ada:

        async def is_entered():
            return (RefundStatus.FAILED, 3000) in await ada.account_refunds()

        await eventually(is_entered)
        await ada.wait_for_worker()
        assert await ada.owed_amounts() == [3000]
        assert ada.page.refunded_minor == 0
        assert await notices_of(ada.platform) == ada.platform.recorded["mails"]


async def test_an_old_failure_stays_owed_while_it_enters_the_account(monkeypatch):
    """Entering the failure takes two commands, and the worker is interrupted before the second."""
    with monkeypatch.context() as patch:
        patch.setattr(failed_refunds, "end_command", Mock(side_effect=Unavailable("the log is down")))
        async with recorded_purchase("failed-refund") as ada:

            async def is_begun():
                return (RefundStatus.SENDING, 4000) in await ada.account_refunds()

            await eventually(is_begun)
            assert await ada.owed_amounts() == [4000]

            patch.undo()
            await ada.wait_for_worker()
            assert (RefundStatus.FAILED, 4000) in await ada.account_refunds()
            assert await ada.owed_amounts() == [4000]
            assert ada.page.refunded_minor == 0


async def test_rules_10_refund_that_fails_after_the_upgrade_is_owed():
    """The second ticket's refund was sent. The account records this refund under a different id."""
    async with recorded_purchase("sent-refund") as ada:
        await ada.fail_refund()
        await ada.wait_for_worker()
        assert await ada.owed_amounts() == [4000]
        assert ada.page.refunded_minor == 0
        assert await ada.account_refunds() == [(RefundStatus.FAILED, 4000)]


async def test_an_old_refund_that_fails_is_not_mistaken_for_a_new_one():
    """Both refunds have the same payment and amount."""
    async with recorded_purchase("sent-refund") as ada:
        await cancel_as_attendee(ada.platform, ada.link)
        await wait_for_recorded_refund(ada.platform, ada.provider, ada.payment, 8000)
        await ada.fail_refund()
        refunds = (await ada.platform.ledger.registration(ada.registration)).account.refunds
        assert {refund.id.rpartition("-")[0]: refund.status for refund in refunds} == {
            f"{ada.payment}-1": RefundStatus.FAILED,
            f"{ada.payment}-2": RefundStatus.SENT,
        }


async def test_a_half_done_refund_is_finished_after_the_update():
    """Rules 10 had deducted the refund while the provider was down."""
    async with recorded_purchase("half-done-refund") as ada:
        await ada.wait_for_worker()
        assert ada.page.refunded_minor == 4000
        assert await ada.balance() == (4000, 0)


async def test_failure_in_rules_10_format_is_recorded_once_under_new_rules():
    """The commands of a refund and its failure were built for rules 10, but decided by rules 16."""
    async with recorded_purchase("failed-refund-during-update") as ada:
        await cancel_as_attendee(ada.platform, ada.link)
        await wait_for_refund(ada.provider, ada.payment, 4000)
        await ada.wait_for_worker()
        assert await ada.owed_amounts() == [4000]
        assert ada.page.refunded_minor == 4000
        assert await ada.account_refunds() == [(RefundStatus.FAILED, 4000), (RefundStatus.SENT, 4000)]
