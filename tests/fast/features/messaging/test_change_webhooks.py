"""End-to-end tests for webhooks about invoices, refunds, disputes and series (recurring events).

An endpoint receives these kinds (`CHANGE_KINDS`) only if it subscribes to them by name. The tests use an
in-memory platform and a simulated payment provider. A notice is one queued webhook.
"""

from __future__ import annotations

import json
from collections import Counter
from functools import cache
from unittest.mock import ANY

import jsonschema_rs
import pytest

from tests.support.api.changes import ChangeReader
from tests.support.clock import wall_clock
from tests.support.docs.asyncapi import document
from tests.support.invoices.business import COMPANY, SELLER
from tests.support.notification.webhooks import OK, ScriptedPoster
from tests.support.payments.shop import (
    buy_in_test_mode,
    eventually,
    online_shop,
    send_payment_webhook,
    start_online_payment,
    wait_for_status,
)
from tests.support.platform import order_body, running_platform
from tests.support.series.passes import book, buy_pass, create_pass_sale
from tests.support.series.series import create_weekly_series, fetch_dates, wait_for_series
from veltrix.adapters.memory import MemoryMailbox
from veltrix.domain import limits
from veltrix.formats.encoding.change_webhooks import CHANGE_KINDS
from veltrix.foundation.records.withheld_mails import WithheldMailStore
from veltrix.ports.errors import OutcomeUnknown
from veltrix.ports.notification.notices import NoticeFilter, NoticeStatus
from veltrix.ports.payment_provider import ProviderRefund, RefundOrder, RefundState
from veltrix.services.notification.config import NotificationConfig
from veltrix.services.notification.service import NotificationService
from veltrix.services.notification.stores import NotificationStores


@pytest.fixture(autouse=True)
def _quick_polls(monkeypatch):
    monkeypatch.setattr(limits, "FACTS_POLL_S", 0.05)
    monkeypatch.setattr("veltrix.services.notification.admin_actions.ACTION_POLL_S", 0.05)


@cache
def asyncapi_components():
    return document()["components"]


async def subscribe(platform, kinds=CHANGE_KINDS, **fields):
    body = {"url": "https://shop.example.org/hooks", "kinds": sorted(kinds), **fields}
    created = await platform.organizer.post("/v1/endpoints", json=body)
    assert created.status_code == 201, created.text
    return created.json()["endpoint"]["id"]


async def deliver_webhooks(platform):
    """Run a new notification service until every webhook is sent, and return the bodies by endpoint.

    Each body is checked against the AsyncAPI schema and the list of changes.
    """
    poster = ScriptedPoster(lambda _: OK)
    service = NotificationService(
        notices=platform.notices,
        queries=platform.ledger,
        feed=platform.feed,
        vault=platform.vault,
        mail=[MemoryMailbox()],
        clock=platform.clock,
        entropy=platform.entropy,
        settings=NotificationConfig("http://house", "Acme <acme@example.org>", platform.signer, partitions=1),
        withheld=WithheldMailStore(platform.documents, platform.signer, platform.entropy),
        stores=NotificationStores(
            platform.notification_settings, platform.notices, platform.notices, poster, b"t" * 32
        ),
    )

    async def is_done():
        actions = await platform.notification_settings.actions(
            after_seq=(await platform.notices.progress()).seq, limit=1
        )
        is_planned = await platform.notices.position(0) == (await platform.ledger.head(0)).next_seq - 1
        notices = await platform.notices.search(NoticeFilter(channel="webhook"), before=None, limit=1_000)
        return is_planned and not actions and all(row.status is NoticeStatus.ACCEPTED for row in notices)

    await service.start()
    try:
        await eventually(is_done)
    finally:
        await service.stop()
    components = asyncapi_components()
    bodies = {}
    listed = {change["id"]: change for change in await ChangeReader().catch_up(platform.organizer)}
    for post in poster.posts:
        body = json.loads(post.body)
        kind = body["type"].removeprefix("veltrix.").removesuffix(".v1")
        jsonschema_rs.validate(components["messages"][kind]["payload"] | {"components": components}, body)
        if not kind.startswith("invitation."):
            assert listed[body["id"]] | {"time": ANY, "source": ANY, "data": ANY} == body
            assert listed[body["id"]]["data"].keys() == body["data"].keys()
        bodies.setdefault(post.endpoint, []).append(body | {"kind": kind})
    assert all(
        len({body["id"] for body in endpoint_bodies}) == len(endpoint_bodies)
        for endpoint_bodies in bodies.values()
    )
    return bodies


def kinds_of(bodies):
    return Counter(body["kind"] for body in bodies)


def data_of(bodies, kind):
    return [body["data"] for body in bodies if body["kind"] == kind]


async def register_and_pay_online(platform, provider, event, **fields):
    created = (await platform.register(event, order_body() | fields)).json()
    payment = (await start_online_payment(platform, created["link"]))["id"]
    provider.pay(payment)
    await send_payment_webhook(platform, payment)
    await wait_for_status(platform, created["registration"]["id"], "confirmed")
    return created["registration"]["id"], payment


async def refund_payment(platform, registration, payment, amount_minor=100):
    body = {"payment": payment, "amount_minor": amount_minor, "accept_less": True}
    response = await platform.organizer.post(f"/v1/registrations/{registration}/refunds", json=body)
    assert response.status_code == 200, response.text
    return response.json()["refunds"][-1]["id"]


async def notify_and_wait(platform, payment, condition):
    """Deliver the provider's webhook twice, and wait until the stored payment meets the condition."""
    for _ in range(2):
        await send_payment_webhook(platform, payment)

    async def is_met():
        return condition((await platform.service.foundation.stores.payments.get("acme", payment)).value)

    await eventually(is_met)


def advance_clock(platform, seconds):
    wall_clock.advance(seconds * 1000)


@pytest.mark.parametrize("ordered", [False, True])
async def test_invoice_and_refund_webhooks_go_once_to_explicit_subscribers(ordered):
    """The partial refund credits the first invoice and issues a corrected one, so two invoices are issued."""
    async with online_shop() as (platform, provider, event):
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        endpoint_id = await subscribe(platform, ordered=ordered)
        default_endpoint = await subscribe(platform, ())
        registration, payment = await register_and_pay_online(platform, provider, event, invoice=COMPANY)
        refund = await refund_payment(platform, registration, payment)
        bodies = await deliver_webhooks(platform)
        assert kinds_of(bodies[endpoint_id]) == {"invoice.issued": 2, "invoice.credited": 1, "refund.sent": 1}
        assert kinds_of(bodies[default_endpoint]).keys().isdisjoint(CHANGE_KINDS)
        assert "registration.payment_recorded" in kinds_of(bodies[default_endpoint])
        (sent,) = data_of(bodies[endpoint_id], "refund.sent")
        assert sent["refund"] == {
            "id": refund, "amount_minor": 100, "currency": "EUR", "source": "provider", "payments": [payment],
        }  # fmt: skip
        (credited,) = data_of(bodies[endpoint_id], "invoice.credited")
        assert (await platform.organizer.get(credited["invoice"]["url"])).content.startswith(b"%PDF")
        assert "Ada" not in json.dumps(bodies[endpoint_id])
        assert await deliver_webhooks(platform) == {}

        assert provider.fail_refund(refund)
        advance_clock(platform, 10)
        await notify_and_wait(platform, payment, lambda value: value.refunds[0].state == "failed")
        await eventually(lambda: has_failed_refund(platform, registration))
        assert [
            data["refund"]["id"]
            for data in data_of((await deliver_webhooks(platform))[endpoint_id], "refund.failed")
        ] == [refund]


async def has_failed_refund(platform, registration):
    return (await platform.ledger.registration(registration)).account.refunds[-1].status == "failed"


async def test_refund_in_test_mode_is_reported_and_flagged():
    """Test refunds are missing from the accounting journal, but must still trigger a webhook."""
    async with online_shop() as (platform, _, event):
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        endpoint_id = await subscribe(platform)
        confirmation_endpoint = await subscribe(platform, ["registration.confirmed"])
        registration, *_ = await buy_in_test_mode(platform, event)
        (payment,) = (await platform.organizer.get(f"/v1/events/{event}/online-payments")).json()["items"]
        await refund_payment(platform, registration, payment["id"])
        bodies = await deliver_webhooks(platform)
        assert kinds_of(bodies[endpoint_id]) == {"refund.sent": 1}
        assert [
            body["data"]["registration"]["practice"]
            for body in bodies[endpoint_id] + bodies[confirmation_endpoint]
        ] == [True] * 2


async def test_refund_superseded_in_the_provider_dashboard_is_reported_as_failed():
    """The organizer has already refunded the amount at the provider (refund "theirs").

    The order's history does not record the failure, because no money was set aside for the second refund.
    """
    async with online_shop() as (platform, provider, event):
        endpoint_id = await subscribe(platform)
        registration, payment = await register_and_pay_online(platform, provider, event)
        await notify_and_wait(platform, payment, lambda value: value.stage == "paid" and value.looked_ms)
        checkout = provider.page_of(payment)
        checkout.orders["theirs"] = RefundOrder(
            "theirs", attempt=1, payment=payment, reference="", amount_minor=700, currency="EUR"
        )
        checkout.refunds["theirs"] = ProviderRefund("theirs", RefundState.DONE)
        refund = await refund_payment(platform, registration, payment, 700)
        await notify_and_wait(
            platform, payment, lambda value: len(value.refunds) == 2 and not value.refunds_unread
        )
        (failed,) = data_of((await deliver_webhooks(platform))[endpoint_id], "refund.failed")
        assert (failed["refund"]["id"], failed["registration"]["id"]) == (refund, registration)
        assert "practice" not in failed["registration"]


def crash_once_after_queueing(platform):
    """Make the next webhook get queued and then raise, as if the process had crashed."""
    settings = platform.notification_settings
    crashes = []
    add_actions = settings.add_actions

    async def add_and_die(actions):
        settings.add_actions = add_actions
        crashes.append(await add_actions(actions))
        raise OutcomeUnknown("killed")

    settings.add_actions = add_and_die
    return crashes


async def test_dispute_change_is_reported_once_despite_a_crash_and_repeated_webhooks():
    async with online_shop() as (platform, provider, event):
        endpoint_id = await subscribe(platform)
        registration, payment = await register_and_pay_online(platform, provider, event)
        checkout = provider.page_of(payment)
        crashes = crash_once_after_queueing(platform)
        advance_clock(platform, 10)
        for withdrawn_minor in (100, 0):
            checkout.disputed, checkout.withdrawn_minor = True, withdrawn_minor
            await notify_and_wait(
                platform, payment, lambda value: value.announced_dispute == (True, checkout.withdrawn_minor)
            )
        bodies = (await deliver_webhooks(platform))[endpoint_id]
        assert crashes
        assert kinds_of(bodies) == {"dispute.opened": 1, "dispute.changed": 1}
        dispute = data_of(bodies, "dispute.opened")[0]["dispute"]
        assert dispute["payment"] == payment
        assert dispute["registration"] == registration
        assert dispute["withdrawn_minor"] == 100


async def test_a_series_is_reported_from_its_creation_to_its_end():
    """A no-op update sends no webhook, and the deletion completes after a crash."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        endpoint_id = await subscribe(platform)
        series = await create_weekly_series(platform)
        for _ in range(2):
            await platform.organizer.patch(f"/v1/series/{series}", json={"changeable_until": 5})
        await wait_for_series(platform, series)
        events = {date["event"] for date in await fetch_dates(platform, series)}
        crash_once_after_queueing(platform)
        assert (await platform.organizer.delete(f"/v1/series/{series}")).status_code == 503
        advance_clock(platform, round(limits.WORK_LEASE_S) + 1)

        async def is_gone():
            platform.service.features.series.generator.work.wake()
            return (await platform.organizer.get(f"/v1/series/{series}")).status_code == 404

        await eventually(is_gone)
        bodies = (await deliver_webhooks(platform))[endpoint_id]
        counts = kinds_of(bodies)
        assert [counts[f"series.{name}"] for name in ("created", "changed", "deleted")] == [1, 1, 1]
        assert {data["event"] for data in data_of(bodies, "series.date_changed")} == events
        assert {body["data"]["series"] for body in bodies} == {series}


async def test_a_visit_is_reported_as_a_change_of_its_pass():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        endpoint_id = await subscribe(platform, ["card.changed"])
        series, pass_event = await create_pass_sale(platform)
        link = await buy_pass(platform, pass_event, begin=True)
        assert (await book(platform, link, (await fetch_dates(platform, series))[0]["event"])).is_success
        assert [body["data"]["event"] for body in (await deliver_webhooks(platform))[endpoint_id]] == [
            pass_event
        ]
