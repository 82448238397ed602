"""End-to-end tests for webhooks about invoices, refunds, disputes and series."""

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
from tests.support.house import a_house, person
from tests.support.invoices.business import COMPANY, SELLER
from tests.support.notification.webhooks import OK, Poster
from tests.support.payments.shop import a_shop, begun, came, eventually, noticed, practised
from tests.support.series.passes import a_card, a_sale, book
from tests.support.series.series import a_series, dates, settled
from veltrix.adapters.memory import MemoryMailbox
from veltrix.domain import limits
from veltrix.encoding.change_webhooks import CHANGE_KINDS
from veltrix.notification.config import NotificationConfig
from veltrix.notification.service import NotificationService
from veltrix.notification.stores import NotificationStores
from veltrix.ports.errors import OutcomeUnknown
from veltrix.ports.notification.notices import NoticeStatus, Wanted
from veltrix.ports.notification.settings import Endpoint
from veltrix.ports.payment_provider import ProviderRefund, RefundOrder, RefundState
from veltrix.records.withheld_mails import WithheldMailStore


@pytest.fixture(autouse=True)
def _quick_polls(monkeypatch):
    monkeypatch.setattr(limits, "FACTS_POLL_S", 0.05)
    monkeypatch.setattr(limits, "ACTION_POLL_S", 0.05)


@cache
def described():
    return document()["components"]


async def subscribe(house, kinds=CHANGE_KINDS, **fields):
    body = {"url": "https://shop.example.org/hooks", "kinds": sorted(kinds), **fields}
    created = await house.organizer.post("/v1/endpoints", json=body)
    assert created.status_code == 201, created.text
    return created.json()["endpoint"]["id"]


async def delivered(house):
    """Run a new notification service until every webhook is sent, and return the bodies by endpoint.

    Each body is checked against the AsyncAPI schema and the list of changes.
    """
    poster = Poster(lambda _: OK)
    service = NotificationService(
        notices=house.notices,
        queries=house.ledger,
        feed=house.feed,
        vault=house.vault,
        mail=[MemoryMailbox()],
        clock=house.clock,
        entropy=house.entropy,
        settings=NotificationConfig("http://house", "Acme <acme@example.org>", house.signer, 1),
        withheld=WithheldMailStore(house.documents, house.signer, house.entropy),
        stores=NotificationStores(
            house.notification_settings, house.notices, house.notices, poster, b"t" * 32
        ),
    )

    async def is_done():
        actions = await house.notification_settings.actions((await house.notices.progress()).seq, 1)
        is_planned = await house.notices.position(0) == (await house.ledger.head(0)).next_seq - 1
        notices = await house.notices.search(Wanted(channel="webhook"), None, 1_000)
        return is_planned and not actions and all(row.status is NoticeStatus.ACCEPTED for row in notices)

    await service.start()
    try:
        await eventually(is_done)
    finally:
        await service.stop()
    components, bodies = described(), {}
    listed = {change["id"]: change for change in await ChangeReader().catch_up(house.organizer)}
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


async def paid_online(house, provider, event, **fields):
    created = (await house.register(event, person() | fields)).json()
    payment = (await begun(house, created["link"]))["id"]
    provider.pay(payment)
    await noticed(house, payment)
    await came(house, created["registration"]["id"], "confirmed")
    return created["registration"]["id"], payment


async def refunded(house, registration, payment, amount_minor=100):
    body = {"payment": payment, "amount_minor": amount_minor, "accept_less": True}
    response = await house.organizer.post(f"/v1/registrations/{registration}/refunds", json=body)
    assert response.status_code == 200, response.text
    return response.json()["refunds"][-1]["id"]


async def reported(house, payment, condition):
    """Deliver the provider's webhook twice, and wait until the stored payment meets the condition."""
    for _ in range(2):
        await noticed(house, payment)

    async def is_met():
        return condition((await house.service.base.stores.payments.get("acme", payment)).value)

    await eventually(is_met)


def later(house, seconds):
    wall_clock.advance(seconds * 1000)


@pytest.mark.parametrize("ordered", [False, True])
async def test_invoice_and_refund_webhooks_go_once_to_explicit_subscribers(ordered):
    async with a_shop() as (house, provider, event):
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        endpoint_id, default_endpoint = await subscribe(house, ordered=ordered), await subscribe(house, ())
        registration, payment = await paid_online(house, provider, event, invoice=COMPANY)
        refund = await refunded(house, registration, payment)
        bodies = await delivered(house)
        assert kinds_of(bodies[endpoint_id]) == {"invoice.issued": 2, "invoice.credited": 1, "refund.sent": 1}
        assert kinds_of(bodies[default_endpoint]).keys().isdisjoint(CHANGE_KINDS)
        assert "registration.payment_recorded" in kinds_of(bodies[default_endpoint])
        (sent,) = data_of(bodies[endpoint_id], "refund.sent")
        assert sent["refund"] == {
            "id": refund, "amount_minor": 100, "currency": "EUR", "source": "provider", "payments": [payment],
        }  # fmt: skip
        (credited,) = data_of(bodies[endpoint_id], "invoice.credited")
        assert (await house.organizer.get(credited["invoice"]["url"])).content.startswith(b"%PDF")
        assert "Ada" not in json.dumps(bodies[endpoint_id])
        assert await delivered(house) == {}

        assert provider.fail_refund(refund)
        later(house, 10)
        await reported(house, payment, lambda value: value.refunds[0].state == "failed")
        await eventually(lambda: has_failed(house, registration))
        assert [
            data["refund"]["id"] for data in data_of((await delivered(house))[endpoint_id], "refund.failed")
        ] == [refund]


async def has_failed(house, registration):
    return (await house.ledger.registration(registration)).account.refunds[-1].status == "failed"


async def test_refund_in_test_mode_is_reported_and_flagged():
    """Refunds in test mode have no journal rows."""
    async with a_shop() as (house, _, event):
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        endpoint_id, confirmation_endpoint = (
            await subscribe(house),
            await subscribe(house, ["registration.confirmed"]),
        )
        registration, *_ = await practised(house, event)
        (payment,) = (await house.organizer.get(f"/v1/events/{event}/online-payments")).json()["items"]
        await refunded(house, registration, payment["id"])
        bodies = await delivered(house)
        assert kinds_of(bodies[endpoint_id]) == {"refund.sent": 1}
        assert [
            body["data"]["registration"]["practice"]
            for body in bodies[endpoint_id] + bodies[confirmation_endpoint]
        ] == [True] * 2


async def test_refund_superseded_in_the_provider_dashboard_is_reported_as_failed():
    """No fact records this failure, because no money was set aside for the refund."""
    async with a_shop() as (house, provider, event):
        endpoint_id = await subscribe(house)
        registration, payment = await paid_online(house, provider, event)
        await reported(house, payment, lambda value: value.stage == "paid" and value.looked_ms)
        page = provider.page_of(payment)
        page.orders["theirs"] = RefundOrder("theirs", 1, payment, "", 700, "EUR")
        page.refunds["theirs"] = ProviderRefund("theirs", RefundState.DONE)
        refund = await refunded(house, registration, payment, 700)
        await reported(house, payment, lambda value: len(value.refunds) == 2 and not value.refunds_unread)
        (failed,) = data_of((await delivered(house))[endpoint_id], "refund.failed")
        assert (failed["refund"]["id"], failed["registration"]["id"]) == (refund, registration)
        assert "practice" not in failed["registration"]


def die_once_after_queueing(house):
    """Make the next webhook get queued and then raise, as if the process had crashed."""
    settings, crashes = house.notification_settings, []
    add_actions = settings.add_actions

    async def add_and_die(actions):
        settings.add_actions = add_actions
        crashes.append(await add_actions(actions))
        raise OutcomeUnknown("killed")

    settings.add_actions = add_and_die
    return crashes


async def test_dispute_change_is_reported_once_despite_a_crash_and_repeated_webhooks():
    async with a_shop() as (house, provider, event):
        endpoint_id = await subscribe(house)
        registration, payment = await paid_online(house, provider, event)
        page, crashes = provider.page_of(payment), die_once_after_queueing(house)
        later(house, 10)
        for withdrawn_minor in (100, 0):
            page.disputed, page.withdrawn_minor = True, withdrawn_minor
            await reported(
                house, payment, lambda value: value.announced_dispute == (True, page.withdrawn_minor)
            )
        bodies = (await delivered(house))[endpoint_id]
        assert crashes
        assert kinds_of(bodies) == {"dispute.opened": 1, "dispute.changed": 1}
        dispute = data_of(bodies, "dispute.opened")[0]["dispute"]
        assert (dispute["payment"], dispute["registration"], dispute["withdrawn_minor"]) == (
            payment,
            registration,
            100,
        )


async def test_a_series_is_reported_from_its_creation_to_its_end():
    """A no-op update sends no webhook, and the deletion completes after a crash."""
    async with a_house() as house:
        await house.adopted()
        endpoint_id = await subscribe(house)
        series = await a_series(house)
        for _ in range(2):
            await house.organizer.patch(f"/v1/series/{series}", json={"changeable_until": 5})
        await settled(house, series)
        events = {date["event"] for date in await dates(house, series)}
        die_once_after_queueing(house)
        assert (await house.organizer.delete(f"/v1/series/{series}")).status_code == 503
        later(house, round(limits.WORK_LEASE_S) + 1)

        async def is_gone():
            house.service.features.series.generator.work.wake()
            return (await house.organizer.get(f"/v1/series/{series}")).status_code == 404

        await eventually(is_gone)
        bodies = (await delivered(house))[endpoint_id]
        counts = kinds_of(bodies)
        assert [counts[f"series.{name}"] for name in ("created", "changed", "deleted")] == [1, 1, 1]
        assert {data["event"] for data in data_of(bodies, "series.date_changed")} == events
        assert {body["data"]["series"] for body in bodies} == {series}


async def test_a_visit_is_reported_as_a_change_of_its_pass():
    async with a_house() as house:
        await house.adopted()
        endpoint_id = await subscribe(house, ["card.changed"])
        series, sale = await a_sale(house)
        link = await a_card(house, sale, begin=True)
        assert (await book(house, link, (await dates(house, series))[0]["event"])).is_success
        assert [body["data"]["event"] for body in (await delivered(house))[endpoint_id]] == [sale]


async def test_nothing_new_is_stored_while_rules_10_are_pinned(monkeypatch):
    """Release 0.7.0 cannot send these webhooks.

    The API rejects such a subscription, but the command line can still store one.
    """
    monkeypatch.setattr(limits, "RULES_ADOPTION_WAIT_S", 0)
    async with a_house(rules_version=10) as house:
        await house.adopted()
        body = {"url": "https://shop.example.org/hooks", "kinds": ["refund.sent"]}
        refused = await house.organizer.post("/v1/endpoints", json=body)
        assert refused.json()["type"].endswith("upgrade_in_progress")
        await house.notification_settings.put_endpoint(Endpoint("ep_1", "acme", body["url"], CHANGE_KINDS))
        await a_series(house)
        assert await delivered(house) == {}
        assert await house.notification_settings.actions(0, 10) == []
