"""Tests that refunds for cancelled tickets and events follow the refund terms shown at purchase.

Tickets cost €25 and are paid through a simulated provider. `HALF_REFUND_TERMS` are terms that refund 50%, and
`returning=False` forbids buyers to cancel. `/r/{link}` is the buyer's order page. A negative `due_minor` is
owed to the buyer.
"""

import html
import re

import pytest

from tests.support.payments.refund_files import RefundFileClient
from tests.support.payments.refunds import (
    HALF_REFUND_TERMS,
    buy_online,
    cancel_as_attendee,
    fail_first_refund,
    wait_for_recorded_refund,
    wait_for_refund,
)
from tests.support.payments.shop import (
    buy_in_test_mode,
    create_held_order,
    eventually,
    online_shop,
    send_payment_webhook,
    start_online_payment,
    wait_for_refund_state,
)
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.site.order_page import amounts_by_kind, fetch_page_text
from veltrix.features.bulk.actions import BulkActions

PAY_AT_DOOR_EVENT = {
    "categories": [{"key": "std", "pools": ["main"], "price": {"amount_minor": 1000, "currency": "EUR"}}],
    "payment": {"at_door": True},
}


async def test_cancellation_automatically_refunds_the_advertised_share():
    async with online_shop(**HALF_REFUND_TERMS) as (platform, provider, event):
        for step in ("tickets", "details"):
            assert (await platform.public.get(f"/e/{event}?step={step}")).text.count("50% refund until") == 1
        registration, link, payment = await buy_online(platform, provider, event)
        assert "refund until" not in await fetch_page_text(platform, f"/r/{link}")
        page = await fetch_page_text(platform, f"/r/{link}/cancel")
        assert "You get €12.50 back To your card or online account." in page
        assert "The cancellation fee is €12.50." in page
        assert "50% refund until" in page
        view = (await cancel_as_attendee(platform, link)).json()["registration"]
        assert (view["payment"]["total_minor"], view["payment"]["due_minor"]) == (1250, -1250)
        await wait_for_refund(provider, payment, 1250)

        async def settled():
            view = (await platform.organizer.get(f"/v1/registrations/{registration}")).json()["registration"]
            return view["payment"]["due_minor"] == 0

        await eventually(settled)
        page = (await platform.public.get(f"/r/{link}?lang=en")).text
        assert amounts_by_kind(page) == {"Fee": "€12.50", "Paid": "€25.00", "Refunded": "€12.50"}


async def test_organizer_cancellation_refunds_the_promised_share_and_leaves_the_rest_open():
    async with online_shop(**HALF_REFUND_TERMS) as (platform, provider, event):
        registration, link, payment = await buy_online(platform, provider, event)
        await platform.organizer.post(f"/v1/registrations/{registration}/cancel")
        await wait_for_recorded_refund(platform, provider, payment, 1250)
        text = html.unescape((await platform.public.get(f"/r/{link}?lang=en")).text)
        assert amounts_by_kind(text)["Not decided yet"] == "€12.50"
        assert amounts_by_kind(text)["Refunded"] == "€12.50"
        assert "You get back" not in amounts_by_kind(text)
        await platform.organizer.post(
            f"/v1/registrations/{registration}/money-returns",
            headers={"idempotency-key": new_idempotency_key()},
        )
        await wait_for_refund(provider, payment, 2500)


async def test_order_page_shows_a_promised_bank_refund_before_it_is_sent():
    async with running_platform() as platform:
        refund_client = RefundFileClient(
            platform, await platform.open_event(**TRANSFER_PAYMENT, **HALF_REFUND_TERMS)
        )
        ada = await refund_client.create_paid_order("Ada")
        await refund_client.cancel(ada)
        page = await platform.public.get(
            f"/r/{platform.service.foundation.signer.link(ada['id'], holder=1)}?lang=en"
        )
        assert amounts_by_kind(page.text)["You get back"] == "€12.50"


async def test_order_total_includes_the_cancellation_fee():
    async with online_shop(**HALF_REFUND_TERMS) as (platform, provider, event):
        _, link, payment = await buy_online(platform, provider, event, "Ada", 2)
        assert "Fee" not in amounts_by_kind((await platform.public.get(f"/r/{link}?lang=en")).text)
        await cancel_as_attendee(platform, link, ticket_number=2)
        await wait_for_recorded_refund(platform, provider, payment, 1250)
        page = (await platform.public.get(f"/r/{link}?lang=en")).text
        assert amounts_by_kind(page)["Fee"] == "€12.50"
        assert "Total €37.50" in await fetch_page_text(platform, f"/r/{link}/details")


async def test_stricter_terms_do_not_apply_to_earlier_buyers():
    async with online_shop(**HALF_REFUND_TERMS) as (platform, provider, event):
        _, link, payment = await buy_online(platform, provider, event)
        changed = await platform.organizer.patch(
            f"/v1/events/{event}", json={"refund_steps": [], "returning": False}
        )
        assert changed.status_code == 200, changed.text
        assert "You get €12.50 back" in await fetch_page_text(platform, f"/r/{link}/cancel")
        assert (await cancel_as_attendee(platform, link)).status_code == 200
        await wait_for_refund(provider, payment, 1250)


async def test_page_shows_regular_terms_after_the_full_refund_period_of_a_move():
    """Otherwise buyers would think that all refunds end with that two-week period."""
    async with online_shop(**HALF_REFUND_TERMS) as (platform, provider, event):
        _, link, _ = await buy_online(platform, provider, event)
        await platform.organizer.patch(f"/v1/events/{event}", json={"venue": "New Barn"})
        page = (await platform.public.get(f"/r/{link}/cancel?lang=en")).text
        assert re.search(r"you get a full refund until [^.]+\. 50% refund until", page)


async def test_venue_change_grants_earlier_buyers_a_full_refund():
    """The organizer can opt out with `full_refund_until=None`, for example to correct a typo."""
    async with online_shop(returning=False) as (platform, provider, event):
        path = f"/v1/events/{event}"
        response = await platform.organizer.patch(path, json={"venue": "Barn"})
        assert response.json()["full_refund_until"] is None, "there are no buyers yet"
        _, link, payment = await buy_online(platform, provider, event)
        response = await platform.organizer.patch(path, json={"venue": "Old Barn", "full_refund_until": None})
        assert response.json()["full_refund_until"] is None
        assert (await cancel_as_attendee(platform, link)).status_code == 403
        response = await platform.organizer.patch(path, json={"venue": "New Barn"})
        assert response.json()["full_refund_until"]
        response = await platform.organizer.patch(path, json={"seats_per_registration": 3})
        assert response.json()["full_refund_until"]
        page = (await platform.public.get(f"/r/{link}/cancel?lang=en")).text
        assert "you get a full refund" in page
        assert "% refund" not in page
        _, late_link, _ = await buy_online(platform, provider, event, "Bo")
        assert (await cancel_as_attendee(platform, late_link)).status_code == 403
        assert (await cancel_as_attendee(platform, link)).status_code == 200
        await wait_for_refund(provider, payment, 2500)


@pytest.mark.parametrize(("at_once", "result"), [(True, "done"), (False, "changed")])
async def test_bulk_refund_skips_changed_registrations_only_after_a_preview(monkeypatch, at_once, result):
    """Cancelling an event corrects invoices while the job runs, which must not prevent any refund."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**PAY_AT_DOOR_EVENT)
        registration_id = (await platform.register(event, order_body())).json()["registration"]["id"]
        path = f"/v1/registrations/{registration_id}"
        await platform.organizer.post(f"{path}/payments", json={"amount_minor": 500})
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        plan = BulkActions._plan_chunk

        async def pay_then_plan(self, running):
            assert (await platform.organizer.post(f"{path}/payments", json={"amount_minor": 100})).is_success
            return await plan(self, running)

        monkeypatch.setattr(BulkActions, "_plan_chunk", pay_then_plan)
        action = {"action": "return_money", "at_once": at_once}
        job = (await platform.organizer.post(f"/v1/events/{event}/actions", json=action)).json()["id"]
        if not at_once:
            await platform.organizer.post(f"/v1/jobs/{job}/begin", json={})

        async def counts():
            view = (await platform.organizer.get(f"/v1/jobs/{job}")).json()
            return view["status"] == "done" and view["counts"]

        assert await eventually(counts) == {result: 1}
        payment = (await platform.organizer.get(path)).json()["registration"]["payment"]
        assert (payment["total_minor"] == 0) is at_once


async def test_bulk_refund_of_a_cancelled_event_covers_online_and_bank_payments():
    """Online payments are refunded automatically. A bank refund stays owed until it is recorded."""
    transfer = {"account_holder": "Acme", "iban": "DE89370400440532013000", "days": 14}
    async with online_shop(payment={"online": {}, "transfer": transfer}) as (platform, provider, event):
        _, _, payment = await buy_online(platform, provider, event)
        created = (await platform.register(event, order_body("Bo") | {"payment": "transfer"})).json()
        bo = f"/v1/registrations/{created['registration']['id']}"
        await platform.organizer.post(f"{bo}/payments", json={"amount_minor": 2500, "source": "transfer"})
        await platform.register(event, order_body("Cy") | {"payment": "transfer"})

        async def create_preview():
            job = await platform.organizer.post(
                f"/v1/events/{event}/actions", json={"action": "return_money"}
            )
            assert job.status_code == 201, job.text

            async def ready():
                view = (await platform.organizer.get(f"/v1/jobs/{job.json()['id']}")).json()
                return view["status"] == "preview" and view

            return await eventually(ready)

        assert (await create_preview())["total"] == 0
        assert (await platform.organizer.post(f"/v1/events/{event}/cancel")).status_code == 200

        async def summary_has_both_payers():
            sums = (await platform.organizer.get(f"/v1/events/{event}/summary")).json()["payments"]
            return (sums["payers"], sums["returnable_minor"]) == (2, 5000)

        await eventually(summary_has_both_payers)
        job = await create_preview()
        assert (job["total"], job["give_back_minor"]) == (2, 5000)
        await platform.organizer.post(f"/v1/jobs/{job['id']}/begin", json={})

        async def done():
            view = (await platform.organizer.get(f"/v1/jobs/{job['id']}")).json()
            return view["status"] == "done" and view["counts"] == {"done": 2}

        await eventually(done)
        await wait_for_refund(provider, payment, 2500)

        async def owed():
            return (await platform.organizer.get(bo)).json()["registration"]["payment"]["due_minor"] == -2500

        await eventually(owed)
        await platform.organizer.post(f"{bo}/payments", json={"amount_minor": -2500, "source": "transfer"})
        assert (await platform.organizer.get(bo)).json()["registration"]["payment"]["due_minor"] == 0


async def test_payment_for_a_cancelled_event_is_refunded():
    async with online_shop() as (platform, provider, event):
        _, link = await create_held_order(platform, event)
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        assert (await platform.organizer.post(f"/v1/events/{event}/cancel")).status_code == 200
        await send_payment_webhook(platform, payment)
        await wait_for_refund(provider, payment, 2500)


async def test_failed_refund_stays_listed_until_returned_in_another_way():
    """The refund must not be resent, even if a webhook arrives before the payment record has the failure."""
    async with online_shop(**HALF_REFUND_TERMS) as (platform, provider, event):
        registration, link, payment = await buy_online(platform, provider, event)
        payments = platform.service.features.online_payments
        submit = payments.refunds._submit
        webhooks = []

        async def submit_with_webhook(record, command, part):
            settled = await submit(record, command, part)
            if part.endswith("/failed") and not webhooks:
                webhooks.append(await payments.note_webhook("acme", payment))
            return settled

        payments.refunds._submit = submit_with_webhook
        assert (await cancel_as_attendee(platform, link)).status_code == 200
        await wait_for_refund(provider, payment, 1250)
        await wait_for_refund_state(platform, event, f"{payment}-1", "on_its_way", "done")
        problem = await fail_first_refund(platform, provider, event, payment)
        path = f"/v1/events/{event}/online-payment-problems"

        async def listed_problems():
            return (await platform.organizer.get(path)).json()["items"]

        async def due_minor():
            view = (await platform.organizer.get(f"/v1/registrations/{registration}")).json()["registration"]
            return view["payment"]["due_minor"]

        assert [refund["state"] for refund in problem["refunds"]] == ["failed"]
        assert await due_minor() == -1250
        response = await platform.organizer.post(f"{path}/{payment}/dismiss", json={"returned": True})
        assert response.status_code == 200, response.text
        assert await listed_problems() == []
        assert await due_minor() == 0


@pytest.mark.parametrize(("recorded", "returned"), [(False, True), (True, True), (True, False), (True, None)])
async def test_refund_returned_in_another_way_counts_once(recorded, returned):
    """The organizer may record it, dismiss the problem, or both. Another ticket is still refunded in full."""
    async with online_shop(**HALF_REFUND_TERMS) as (platform, provider, event):
        registration, link, payment = await buy_online(platform, provider, event, "Ada", 2)
        path = f"/v1/registrations/{registration}"
        tickets = (await platform.organizer.get(path)).json()["registration"]["seats"]
        await cancel_as_attendee(platform, link, tickets[0]["number"])
        await wait_for_refund(provider, payment, 1250)
        await fail_first_refund(platform, provider, event, payment)
        if recorded:
            assert (
                await platform.organizer.post(f"{path}/payments", json={"amount_minor": -1250})
            ).is_success
        problems = f"/v1/events/{event}/online-payment-problems"
        if returned is not None:
            await platform.organizer.post(f"{problems}/{payment}/dismiss", json={"returned": returned})
        assert (await platform.organizer.get(problems)).json()["items"] == []
        (view,) = (await platform.organizer.get(f"{path}/online-payments")).json()["items"]
        assert not view["refunds"][0]["owed"]
        assert (await platform.organizer.get(path)).json()["registration"]["payment"]["paid_minor"] == 3750
        await cancel_as_attendee(platform, link)
        await wait_for_refund(provider, payment, 1250)


async def test_a_percentage_is_refunded_for_a_cancelled_event():
    async with online_shop() as (platform, provider, event):
        ada, _, payment = await buy_online(platform, provider, event)
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        path = f"/v1/registrations/{ada}/money-returns"
        assert (await platform.organizer.post(path, json={"percent": 20})).is_success
        await wait_for_refund(provider, payment, 500)


async def test_partial_bulk_refund_lowers_the_price_and_keeps_tickets_valid():
    async with online_shop(payment={"online": {}, "at_door": True}) as (platform, provider, event):
        ada, _, payment = await buy_online(platform, provider, event)
        created = (await platform.register(event, order_body("Bo") | {"payment": "at_door"})).json()
        bo = created["registration"]["id"]
        await platform.organizer.post(f"/v1/registrations/{bo}/payments", json={"amount_minor": 2500})
        await platform.register(event, order_body("Cy") | {"payment": "at_door"})
        action = {"action": "return_part"}
        missing = await platform.organizer.post(f"/v1/events/{event}/actions", json=action)
        assert missing.json()["errors"][0]["field"] == "/percent"
        job = (
            await platform.organizer.post(f"/v1/events/{event}/actions", json=action | {"percent": 20})
        ).json()

        async def job_with_status(status):
            view = (await platform.organizer.get(f"/v1/jobs/{job['id']}")).json()
            return view["status"] == status and view

        preview = await eventually(lambda: job_with_status("preview"))
        assert (preview["total"], preview["give_back_minor"]) == (2, 1000)
        await platform.organizer.post(f"/v1/jobs/{job['id']}/begin", json={})
        assert (await eventually(lambda: job_with_status("done")))["counts"] == {"done": 2}
        await wait_for_refund(provider, payment, 500)
        for registration, due_minor in ((ada, 0), (bo, -500)):

            async def settled(path=f"/v1/registrations/{registration}", due_minor=due_minor):
                view = (await platform.organizer.get(path)).json()["registration"]
                return (view["status"], view["payment"]["due_minor"]) == ("confirmed", due_minor)

            await eventually(settled)


async def test_late_payment_for_a_cancelled_event_is_refunded_despite_a_transfer():
    async with online_shop() as (platform, provider, event):
        buyer, link = await create_held_order(platform, event, tickets=2)
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        tickets = (await platform.organizer.get(f"/v1/registrations/{buyer}")).json()["registration"]["seats"]
        transfer = {"seat": tickets[0]["number"], "contact": {"name": "Bo", "email": "bo@example.org"}}
        transferred = await platform.organizer.post(f"/v1/registrations/{buyer}/transfer", json=transfer)
        assert transferred.is_success, transferred.text
        assert (await platform.organizer.post(f"/v1/events/{event}/cancel")).status_code == 200
        await send_payment_webhook(platform, payment)
        await wait_for_refund(provider, payment, 5000)


async def test_test_mode_payments_are_totalled_separately():
    async with online_shop() as (platform, provider, event):
        await buy_online(platform, provider, event)
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        await buy_in_test_mode(platform, event, "Bo")
        sums = (await platform.organizer.get(f"/v1/events/{event}/payment-books")).json()["items"]
        assert [(row.get("practice"), row["paid_minor"]) for row in sums] == [(None, 2500), (True, 2500)]
