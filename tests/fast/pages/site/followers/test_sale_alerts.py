"""Tests the one mail that says when a sale opens."""

import asyncio

import pytest

from tests.support.clock import wall_clock
from tests.support.followers import LATER_SALE, mailed_texts, sign_up, turn_on
from tests.support.platform import running_platform
from veltrix.domain import limits
from veltrix.domain.mail.budget import MailBudget
from veltrix.features.followers.sale_alerts import SaleAlertStore
from veltrix.features.followers.store import Consent
from veltrix.features.messaging.mail_backlog import MailBacklog
from veltrix.ports.errors import Unavailable

ADA = "ada@example.org"


@pytest.fixture
async def platform(monkeypatch):
    async def no_backlog(*_arguments):  # no notification service runs
        return 0

    monkeypatch.setattr(MailBacklog, "wait_ms", no_backlog)
    monkeypatch.setattr(limits, "SIGN_UP_LINK_DAYS", 100)  # the tests read mails that are older than a week
    async with running_platform() as running:
        await turn_on(running)
        yield running


@pytest.fixture
async def event(platform):
    event = await platform.open_event(**LATER_SALE, pools=[{"key": "main", "capacity": 1}])
    await sign_up(platform, ADA, f"/sale-alert/{event}")
    return event


async def alerts_at(platform, moment):
    wall_clock.move_to(moment)
    await asyncio.sleep(2 * limits.SALE_ALERT_CHECK_MS / 1000 + 5)
    return await mailed_texts(platform, "ref=sale-alert")


async def waiting(platform):
    return {
        sale["event"]: sale["waiting"]
        for sale in (await platform.organizer.get("/v1/sale-alerts")).json()["items"]
    }


async def change(platform, event, **changes):
    changed = await platform.organizer.patch(f"/v1/events/{event}", json=changes)
    assert changed.status_code == 200, changed.text


async def test_one_mail_names_the_opening_and_the_address_is_deleted(platform, event):
    assert await alerts_at(platform, "2027-02-01T09:30") == []
    assert await waiting(platform) == {event: 1}
    ((recipient, text),) = await alerts_at(platform, "2027-02-01T09:45")
    assert recipient == ADA and "Monday 1\xa0February, 10:00" in text
    assert await waiting(platform) == {}
    assert len(await alerts_at(platform, "2027-02-01T10:05")) == 1
    assert (await platform.organizer.get(f"/v1/events/{event}/sale-alerts")).json() == {
        "waiting": 0,
        "told": 1,
    }
    assert (await platform.organizer.get("/v1/followers")).json()["total"] == 0


async def test_the_mail_follows_a_later_opening(platform, event):
    await change(platform, event, windows=[{"opens_at": "2027-02-03T18:00:00+01:00"}])
    assert await alerts_at(platform, "2027-02-01T09:50") == []
    ((_, text),) = await alerts_at(platform, "2027-02-03T17:50")
    assert "Wednesday 3\xa0February, 18:00" in text


async def test_a_sale_that_is_opened_at_once_is_announced_as_open(platform, event):
    await change(platform, event, windows=[])
    ((_, text),) = await alerts_at(platform, "2027-01-13T12:00")
    assert "You can order now" in text
    late = await platform.public.post(f"/sale-alert/{event}", data={"email": "bo@example.org"})
    assert late.headers["location"].startswith(f"/e/{event}")


async def test_nothing_is_sent_for_a_cancelled_event(platform, event):
    assert (await platform.organizer.post(f"/v1/events/{event}/cancel")).status_code == 200
    assert await alerts_at(platform, "2027-02-01T09:50") == []
    assert await waiting(platform) == {}


async def test_nothing_is_sent_for_a_sold_out_event(platform, event):
    await change(platform, event, windows=[])
    assert (await platform.register(event)).status_code == 201
    assert await alerts_at(platform, "2027-01-13T12:00") == []
    assert await waiting(platform) == {}


async def test_the_mails_start_early_enough_for_the_sending_limit(platform, event, monkeypatch):
    async def route(_backlog, _organizer):
        return "email", MailBudget(per_hour=10)  # bulk mail gets 8

    monkeypatch.setattr(MailBacklog, "route", route)
    for number in range(19):
        store = platform.service.foundation.stores.sale_alerts
        await store.add("acme", event, f"r{number}@example.org", Consent("en", "", 1))
    assert await alerts_at(platform, "2027-02-01T07:30") == []
    assert len(await alerts_at(platform, "2027-02-01T07:46")) == 8


async def test_a_batch_that_is_interrupted_sends_no_second_mail(platform, event, monkeypatch):
    remove, failures = SaleAlertStore.remove, [Unavailable("the database is gone")]

    async def failing_once(*arguments):
        if failures:
            raise failures.pop()
        await remove(*arguments)

    monkeypatch.setattr(SaleAlertStore, "remove", failing_once)
    assert len(await alerts_at(platform, "2027-02-01T09:50")) == 1
    assert not failures and await waiting(platform) == {}
