"""Tests for sending tasks to chat webhooks in the Slack and ntfy formats.

A task is a to-do item for an organizer, such as an application to answer. Its chat message has three lines:
the task's text, its subject (the event's title) and a link.
"""

from __future__ import annotations

import json

import pytest

from tests.support.console.browsing import running_console
from veltrix.formats.encoding.change_webhooks import PublicTask
from veltrix.ports.notification.settings import WebhookFormat
from veltrix.services.notification.chat_messages import chat_message

URL = "https://tickets.example.org"


def task(subject):
    return PublicTask(
        "a",
        "applications",
        "evt",
        count=1,
        text="1 application",
        subject=subject,
        url=URL,
        role="manager",
        urgent=False,
        deadline=None,
    )


@pytest.mark.parametrize("format_", [WebhookFormat.SLACK, WebhookFormat.NTFY])
def test_event_title_cannot_inject_mentions_or_links(format_):
    title = "<!channel> @all ~town #news [x](https://shop.example.com) tel:123 &commat;here"
    body, _ = chat_message(format_, [task(title)], URL)
    text = json.loads(body)["text"] if format_ is WebhookFormat.SLACK else body.decode()
    _, subject, link = text.splitlines()
    assert link == URL and set(subject).isdisjoint("<>@~#[]/.:&")


def test_ordinary_titles_stay_readable():
    """Slack's format needs the ampersand escaped."""
    body, headers = chat_message(WebhookFormat.SLACK, [task("Q&A: Dr. Who · 19:30")], URL)
    assert json.loads(body)["text"] == f"1 application\nQ&amp;A: Dr. Who · 19:30\n{URL}"
    assert headers == {"Content-Type": "application/json"}


def test_many_tasks_fit_one_push_message():
    """Tasks that do not fit are replaced by a link to the console."""
    body, _ = chat_message(WebhookFormat.NTFY, [task("🎭" * 500)] * 50, URL)
    assert len(body) < 4096 and body.endswith(b"/console")


async def test_chat_webhook_created_in_the_console_receives_only_tasks():
    async with running_console() as (platform, _, sign_in):
        owner = await sign_in()
        await owner.open("/console/webhooks/new")
        page = await owner.send(
            {"url": "https://chat.example.org/a", "receives": "slack"}, "/console/webhooks"
        )
        assert "Tasks, in a Slack-compatible chat" in page
        (endpoint,) = (await platform.organizer.get("/v1/endpoints")).json()["items"]
        path = f"/v1/endpoints/{endpoint['id']}"
        assert (await platform.organizer.patch(path, json={"kinds": []})).json()["kinds"] == ["tasks.waiting"]
        refused = await platform.organizer.patch(path, json={"kinds": ["registration.confirmed"]})
        assert refused.is_client_error and "tasks.waiting" in refused.text
