"""Tests of refunds for courses that have already begun, and for money handled outside Veltrix.

The course costs €180 for eight weekly evenings from 10 March. Simulated time starts on 4 March 2031, so after
43 days two evenings (€45) remain. `shop.double` is a fake Stripe or Mollie. Tasks are the items on the
organizer's to-do list. `advance_to_task_review(minutes)` advances the clock and lets that list update.
"""

import pytest

from tests.support.journal import platform_journal_problems
from tests.support.outages import in_simulated_time
from tests.support.payments.refunds import cancel_as_attendee
from tests.support.payments.restores import restorable_shop
from tests.support.platform import order_body
from tests.support.tasks.organization import advance_to_task_review, member, tasks_of_kind
from veltrix.domain.identifiers import received_id

pytestmark = pytest.mark.extended

DAY_MINUTES = 24 * 60
COURSE = {
    "starts_at": "2031-03-10T18:00",
    "ends_at": "2031-04-28T20:00",
    "days": {"starts_at": "2031-03-10T18:00", "ends_at": "2031-03-10T20:00", "rule": "FREQ=WEEKLY;COUNT=8"},
    "categories": [{"key": "std", "title": "Course", "price": {"amount_minor": 18000}}],
}


async def _open_cancel_dialog(shop):
    """Open the console's dialog for cancelling the event, and return the session."""
    owner = await member(shop)
    path = f"/console/events/{shop.event}"
    await owner.open(path)
    owner.page = await owner.client.post(
        path, data={"csrf": owner.hidden_fields()["csrf"], "action": "cancel"}
    )
    return owner


@pytest.mark.parametrize(("choice", "refunds"), [("remaining", [4500]), ("1", [18000]), ("", [])])
@in_simulated_time
async def test_cancelling_a_begun_course_suggests_the_remaining_days(choice, refunds):
    """The form's choices refund the remaining days, everything ("1") or nothing ("")."""
    async with restorable_shop(**COURSE) as shop:
        ada = await shop.buy("Ada")
        await advance_to_task_review(43 * DAY_MINUTES)
        owner = await _open_cancel_dialog(shop)
        assert 'value="remaining" checked' in owner.page.text and "remaining days: €45" in owner.page.text
        await owner.send({"action": "cancel", "from_day": "day-7", "return_money": choice})
        await advance_to_task_review(7 * DAY_MINUTES)
        await shop.settle()
        assert shop.refunds(ada) == refunds
        assert bool(await tasks_of_kind(shop, "money_kept")) == (not refunds)
        assert 'value="day-7" checked' in await shop.console("/actions")
        await shop.post(f"/v1/registrations/{ada.id}/money-returns", from_day="day-7")
        await shop.settle()
        assert shop.refunds(ada) == (refunds or [4500])


@pytest.mark.parametrize(("prorated", "price"), [(True, 9000), (False, 18000)])
@in_simulated_time
async def test_late_joiner_is_refunded_in_proportion_to_their_own_days(prorated, price):
    """Ada joins for four evenings. One is cancelled alone, and two more with the course."""
    async with restorable_shop(**COURSE, prorated=prorated) as shop:
        await advance_to_task_review(29 * DAY_MINUTES)
        assert f"€{price // 100}" in (await shop.platform.public.get(f"/e/{shop.event}")).text
        ada = await shop.buy("Ada")
        assert await shop.balance(ada) == ("confirmed", price)
        await shop.post(f"/v1/events/{shop.event}/days/day-8/cancel", refund=True)
        await advance_to_task_review(7 * DAY_MINUTES)
        impact = await shop.get(f"/v1/events/{shop.event}/cancellation-impact")
        path = f"/v1/registrations/{ada.id}/money-returns"
        assert (await shop.platform.organizer.post(path, json={"from_day": "day-6"})).is_client_error
        await shop.post(f"/v1/events/{shop.event}/cancel")
        await shop.post(path, from_day=impact["from_day"])
        await shop.settle()
        assert shop.refunds(ada) == [price // 4, price // 2] and impact["refund_minor"] == price // 2
        # The organizer retains a quarter of the price, shown in euros, for the evening that took place.
        assert f"€{price // 400}" in (page := (await shop.platform.public.get(f"/r/{ada.link}")).text)
        assert "retained" in page and "cancellation fee" not in page


async def _register_as_paid_elsewhere(shop):
    body = order_body(arrangement="paid_elsewhere")
    return (await shop.platform.organizer.post(f"/v1/events/{shop.event}/registrations", json=body)).json()


@in_simulated_time
async def test_each_refund_of_a_ticket_paid_elsewhere_is_a_task():
    async with restorable_shop(**COURSE) as shop:
        order = (await _register_as_paid_elsewhere(shop))["registration"]["id"]
        await shop.post(f"/v1/events/{shop.event}/days/day-8/cancel", refund=True)
        await advance_to_task_review()
        assert await tasks_of_kind(shop, "refunds_elsewhere")
        owner = await member(shop)
        assert "Mark as refunded" in await owner.open(f"/console/events/{shop.event}/people/{order}")
        await owner.send({"action": "mark_refunded"})
        await advance_to_task_review()
        assert not await tasks_of_kind(shop, "refunds_elsewhere")
        # One evening's €22.50 of the €180 has already been refunded.
        assert "paid elsewhere (€157.50" in (await _open_cancel_dialog(shop)).page.text
        await shop.post(f"/v1/events/{shop.event}/cancel")
        await advance_to_task_review()
        assert await tasks_of_kind(shop, "refunds_elsewhere")
        body = {"action": "mark_refunded", "at_once": True}
        await shop.platform.organizer.post(f"/v1/events/{shop.event}/actions", json=body)
        await advance_to_task_review()
        assert not await tasks_of_kind(shop, "refunds_elsewhere")


@pytest.mark.parametrize(("hours", "is_owed"), [(24, True), (2000, False)])
@in_simulated_time
async def test_the_refund_terms_apply_to_tickets_paid_elsewhere(hours, is_owed):
    """A holder who cancels too late causes no task.

    Refunds end `hours` before the event, and the deadline of 2,000 hours has already passed.
    """
    async with restorable_shop(refund_steps=[{"hours": hours, "percent": 100}]) as shop:
        order = (await _register_as_paid_elsewhere(shop))["registration"]["id"]
        assert (
            await cancel_as_attendee(shop.platform, shop.platform.signer.link(order, holder=1))
        ).is_success
        await advance_to_task_review()
        assert bool(await tasks_of_kind(shop, "refunds_elsewhere")) is is_owed


@pytest.mark.parametrize("provider", ["stripe", "mollie"])
@pytest.mark.parametrize(("amount", "total"), [(2500, 2500), (2000, 2000), (500, 2000)])
@in_simulated_time
async def test_a_refund_in_the_dashboard_is_not_due_again(provider, amount, total):
    """The organizer decides about the ticket, and the refund counts towards the promised 80 %.

    Cancelling the €25 ticket refunds €20, so `total` is the larger of that and the dashboard's `amount`.
    """
    async with restorable_shop(provider) as shop:
        ada = await shop.buy("Ada")
        shop.double.refund_in_dashboard(ada.page, amount)
        await shop.settle()
        assert not (await shop.get(f"/v1/registrations/{ada.id}"))["registration"]["payment"]["due_minor"]
        assert "Pay €" not in (await shop.platform.public.get(f"/r/{ada.link}")).text
        assert len(await shop.unaccounted()) == 1
        await shop.post(f"/v1/registrations/{ada.id}/cancel")
        await shop.settle()
        assert sum(shop.refunds(ada)) == total and not await shop.unaccounted()


@in_simulated_time
async def test_a_partial_payment_elsewhere_is_to_be_refunded_too():
    async with restorable_shop(**COURSE) as shop:
        rows = "Name,Email,Ticket Type,Amount paid,Status\nAda,ada@example.org,Course,50.00,Partially paid\n"
        path = f"/v1/events/{shop.event}"
        await shop.platform.organizer.post(
            f"{path}/imports", content=rows, headers={"content-type": "text/csv"}
        )
        assert (await shop.get(f"{path}/cancellation-impact"))["elsewhere_minor"] == 5000


@in_simulated_time
async def test_the_suggested_refund_leaves_out_disputed_money():
    async with restorable_shop(**COURSE) as shop:
        ada, bo = await shop.buy("Ada"), await shop.buy("Bo")
        await advance_to_task_review(43 * DAY_MINUTES)
        shop.double.dispute(bo.page)
        await shop.settle()
        assert (await shop.get(f"/v1/events/{shop.event}/cancellation-impact"))["unsent_minor"] == 4500
        owner = await _open_cancel_dialog(shop)
        assert "remaining days: €45 (orders: 1)" in owner.page.text
        assert "€45 for the remaining days, or €180 for all days" in owner.page.text
        await owner.send({"action": "cancel", "from_day": "day-7", "return_money": "remaining"})
        await advance_to_task_review(DAY_MINUTES)
        await shop.settle()
        assert (shop.refunds(ada), shop.refunds(bo)) == ([4500], [])
        page = (await shop.platform.public.get(f"/r/{bo.link}")).text
        assert "€180 charged back" in page and "retained" not in page and "dates are left" not in page
        assert "dates left" not in await shop.console()


@in_simulated_time
async def test_a_lost_dispute_outlasts_the_cancellation_of_its_course():
    """If the chargeback is reversed later, the organizer decides about the refund."""
    async with restorable_shop("mollie", **COURSE) as shop:
        ada, _ = await shop.buy("Ada"), await shop.buy("Bo")
        await advance_to_task_review(43 * DAY_MINUTES)
        shop.double.dispute(ada.page)
        await shop.settle()
        owner = await _open_cancel_dialog(shop)
        assert "Cancelling writes off €180" in owner.page.text
        await owner.send({"action": "cancel", "from_day": "day-7", "return_money": "remaining"})
        await advance_to_task_review(DAY_MINUTES)
        assert "lost_disputes" in await shop.tasks()
        assert "is written off" in await shop.console("/payments")
        shop.double.win_dispute(ada.page)
        await shop.settle()
        await advance_to_task_review(7 * DAY_MINUTES)
        assert shop.refunds(ada) == []
        assert await shop.tasks() & {"lost_disputes", "money_kept"} == {"money_kept"}
        await shop.post(f"/v1/registrations/{ada.id}/money-returns", from_day="day-7")
        await shop.settle()
        assert shop.refunds(ada) == [4500]
        assert await platform_journal_problems(shop.platform) == []


@in_simulated_time
async def test_a_chargeback_of_past_days_after_the_cancellation_is_a_task():
    async with restorable_shop("mollie", **COURSE) as shop:
        ada = await shop.buy("Ada")
        await advance_to_task_review(43 * DAY_MINUTES)
        owner = await _open_cancel_dialog(shop)
        await owner.send({"action": "cancel", "from_day": "day-7", "return_money": "remaining"})
        await advance_to_task_review(DAY_MINUTES)
        shop.double.dispute(ada.page)
        await shop.settle()
        assert "lost_disputes" in await shop.tasks()
        await shop.post(f"/v1/events/{shop.event}/online-payment-problems/{ada.payment}/dismiss")
        assert "lost_disputes" not in await shop.tasks()


@in_simulated_time
async def test_a_refund_elsewhere_leads_to_the_payers_order_after_transfers():
    async with restorable_shop(**COURSE) as shop:
        payer = holder = (await _register_as_paid_elsewhere(shop))["registration"]["id"]
        for name in "gus", "hal":
            path = f"/v1/registrations/{holder}"
            number = (await shop.platform.organizer.get(path)).json()["registration"]["seats"][0]["number"]
            await shop.post(
                f"{path}/transfer", seat=number, contact={"name": name, "email": f"{name}@example.org"}
            )
            holder = received_id(holder, number)
        await shop.post(f"/v1/registrations/{holder}/cancel")
        await advance_to_task_review()
        people = f"/console/events/{shop.event}/people"
        page = await (await member(shop)).open(f"{people}/{holder}")
        assert "Paid by a previous ticket holder" in page and f'href="{people}/{payer}"' in page
