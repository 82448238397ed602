"""Tests that unsubscribing from messages withdraws the consent to news, in exports and in the changes."""

import asyncio

from tests.support.api.changes import AMPLE_CAPACITY, ChangeReader, assert_copy_is_equal
from tests.support.platform import notices_of, order_body, running_platform
from veltrix.domain import limits
from veltrix.domain.mail.spec import MESSAGES, REMINDERS
from veltrix.features.messaging.suppressions import email_hashes
from veltrix.features.privacy.news_consents import CONSENT_REVIEW_PAUSE_MS
from veltrix.ports.notification.settings import Reason, Suppression

FORM = {"questions": [{"key": key, "label": key, "kind": "permission"} for key in ("news", "photos")]}


async def subscribe(platform, event, name):
    body = order_body(name, answers={"news": True, "photos": True})
    return (await platform.register(event, body)).json()["registration"]["id"]


def address_of(platform, name):
    return email_hashes(platform.signer, "acme", f"{name}@example.org")[0]


async def unsubscribe(platform, name, category=MESSAGES):
    token = platform.signer.unsubscribe_token("acme", address_of(platform, name), category)
    response = await platform.public.post(
        f"/u/acme/{category}/{token}", data={"List-Unsubscribe": "One-Click"}
    )
    assert response.is_success


async def withdrawn(platform, *orders):
    """Return the keys of each order's withdrawn consents, which its answers must match."""
    result = []
    for order in orders:
        shown = (await platform.organizer.get(f"/v1/registrations/{order}")).json()["registration"]
        result.append([consent["key"] for consent in shown["consents"] if consent.get("withdrawn_at")])
        assert result[-1] == [key for key, is_given in shown["answers"].items() if not is_given]
    return result


async def test_unsubscribing_withdraws_the_consent_in_all_orders_without_a_mail(monkeypatch):
    """One of Ada's orders is cancelled. Bo only stops reminders."""
    monkeypatch.setattr(limits, "JOB_CHUNK", 1)
    async with running_platform() as platform:
        reader, events = ChangeReader(), [await platform.open_event(form=FORM) for _ in range(2)]
        orders = [await subscribe(platform, event, name) for event in events for name in ("Bo", "Ada")]
        await platform.organizer.post(f"/v1/registrations/{orders[1]}/cancel")
        await assert_copy_is_equal(platform, reader, *events)
        mails = await notices_of(platform)
        await unsubscribe(platform, "bo", REMINDERS)
        await unsubscribe(platform, "ada")
        await asyncio.sleep(5)
        assert await withdrawn(platform, *orders) == [[], ["news"]] * 2
        await assert_copy_is_equal(platform, reader, *events)
        assert (reader.changes[-1]["data"]["reason"], await notices_of(platform)) == (
            "consent_withdrawn",
            mails,
        )


async def test_a_review_waits_through_a_restart_and_keeps_a_later_consent():
    async with running_platform() as platform:
        event = await platform.open_event(form=FORM, **AMPLE_CAPACITY)
        await unsubscribe(platform, "ada")
        await asyncio.sleep(5)
        orders = [await subscribe(platform, event, name) for name in ("Ada", "Bo")]
        await unsubscribe(platform, "bo")
        await platform.service.stop()
        await platform.start_registration()
        await asyncio.sleep(CONSENT_REVIEW_PAUSE_MS / 1000 + 10)
        assert await withdrawn(platform, *orders) == [[], ["news"]]


async def test_an_unsubscription_of_an_earlier_release_is_applied_after_the_update():
    async with running_platform() as platform:
        order = await subscribe(platform, await platform.open_event(form=FORM), "Ada")
        stored = Suppression(
            "acme", address_of(platform, "ada"), MESSAGES, Reason.UNSUBSCRIBE, platform.clock.now_ms()
        )
        await platform.notification_settings.suppress([stored])
        await platform.service.stop()
        await platform.start_registration()
        await asyncio.sleep(5)
        assert await withdrawn(platform, order) == [["news"]]


async def test_only_a_current_copy_of_the_order_renews_a_withdrawn_consent():
    async with running_platform() as platform:
        order = await subscribe(platform, await platform.open_event(form=FORM), "Ada")
        path = f"/v1/registrations/{order}"
        outdated = (await platform.organizer.get(path)).json()["registration"]
        await unsubscribe(platform, "ada")
        await asyncio.sleep(5)
        mails = await notices_of(platform)
        response = await platform.organizer.patch(path, json=outdated | {"metadata": {"crm": "7"}})
        current = response.json()["registration"]
        assert await withdrawn(platform, order) == [["news"]]
        assert (current["metadata"], await notices_of(platform)) == ({"crm": "7"}, mails)
        await platform.organizer.patch(path, json=current | {"answers": {"news": True}})
        assert await withdrawn(platform, order) == [[]]
