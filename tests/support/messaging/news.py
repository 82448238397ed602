"""Helpers for tests of news, which use a `MessageHarness`."""

from __future__ import annotations

import asyncio
from typing import Any

from tests.support.messaging.harness import SEND_NOW, MessageHarness
from tests.support.notification.mails import parse_mail

NEWS_TEXTS = {
    "en": {"subject": "News of the term", "text": "Hello {{ name }},\n\nbooking is **open**."},
    "de": {"subject": "Neues vom Halbjahr", "text": "Hallo {{ name }}!"},
}


async def follow(platform: Any, *names: str, language: str = "en") -> None:
    confirmations = platform.service.features.mails.follower_confirmations
    for name in names:
        await confirmations.confirm("acme", f"{name}@example.org", language, "Send me news")


async def member_list(platform: Any, *members: dict[str, str]) -> str:
    created = await platform.organizer.post("/v1/membership-lists", json={"name": "Choir <b>"})
    list_id: str = created.json()["id"]
    for member in members:
        added = await platform.organizer.post(f"/v1/membership-lists/{list_id}/memberships", json=member)
        added.raise_for_status()
    return list_id


async def create_news(harness: MessageHarness, status: int = 201, **changes: Any) -> dict[str, Any]:
    """Send news to the followers, unless `changes` say otherwise."""
    body = {"texts": NEWS_TEXTS, "to": {"followers": True}, "send": SEND_NOW} | changes
    response = await harness.platform.organizer.post("/v1/news", json=body)
    assert response.status_code == status, response.text
    return dict(response.json())


async def ended(harness: MessageHarness, news: dict[str, Any]) -> dict[str, Any]:
    """Return the news once none of its mails waits."""
    for _ in range(300):
        view = (await harness.platform.organizer.get(f"/v1/news/{news['message']['id']}")).json()
        if view["message"]["ended_at"] and not view["deliveries"]["waiting"]:
            return dict(view)
        await asyncio.sleep(1)
    raise AssertionError(view)


async def send_news(harness: MessageHarness, **changes: Any) -> dict[str, Any]:
    """Send news, and return its mails by the local part of the address."""
    earlier = set(harness.mailbox.sent)
    await ended(harness, await create_news(harness, **changes))
    new = [sent for notice, sent in harness.mailbox.sent.items() if notice not in earlier]
    mails = [(sent.recipient.partition("@")[0], parse_mail(sent.content)) for sent in new]
    news = [(name, mail) for name, mail in mails if "news." in mail.message.get("list-id", "")]
    assert len(dict(news)) == len(news), "nobody gets it twice"
    return dict(news)
