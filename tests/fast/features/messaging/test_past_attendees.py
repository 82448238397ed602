"""Tests for messages that announce an event to consenting attendees of earlier events.

People consent through a form question of the kind `permission`, and their latest answer counts.
`harness.event` is the new event.
"""

from __future__ import annotations

import pytest

from tests.support.messaging.harness import SEND_NOW, message_harness
from tests.support.platform import order_body

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("frequent_polls")]

CONSENT_QUESTION = {"key": "news", "label": "Write to me about other events", "kind": "permission"}
EVENT_WITH_CONSENT = {"form": {"questions": [CONSENT_QUESTION]}, "pools": [{"key": "main", "capacity": 9}]}
ANNOUNCEMENT_TEXTS = {
    "en": {"subject": "New: {{ title }}", "text": "Hello {{ name }}, come to {{ title }}: {{ link }}"}
}


async def create_earlier_events(harness):
    """Create two earlier events, and return their ids.

    Bob consents at the first and declines at the second.
    """
    platform = harness.platform
    events = []
    years = {
        "2029": {"Ada": True, "Bob": True, "Eve": False, "Kim": True},
        "2030": {"Ada": True, "Bob": False},
    }
    for year, people in years.items():
        times = {"starts_at": f"{year}-05-01T10:00", "ends_at": f"{year}-05-01T18:00"}
        title = {"default": "en", "values": {"en": f"Party {year}"}}
        event = await platform.open_event(**EVENT_WITH_CONSENT, **times, slug=f"y{year}", title=title)
        for name, agrees in people.items():
            response = await platform.register(event, order_body(name, answers={"news": agrees}))
            assert response.status_code == 201, response.text
        events.append(event)
    return events


async def test_only_consenting_unregistered_people_get_the_message_until_they_unsubscribe():
    """Only Ada qualifies: Eve never consented, Bob withdrew, and Kim has already registered for the new
    event.
    """
    async with message_harness() as harness:
        platform = harness.platform
        earlier = await create_earlier_events(harness)
        await harness.register("Kim")
        path = f"/v1/events/{harness.event}/earlier-people"
        audience = (await platform.organizer.get(f"{path}?events={','.join(earlier)}")).json()
        assert [event["id"] for event in audience["events"]] == earlier[::-1]
        assert (audience["people"], audience["complete"]) == (1, True)
        created = await harness.create_message(texts=ANNOUNCEMENT_TEXTS, earlier=earlier, send=SEND_NOW)
        sent = await harness.wait_until_ended(created["message"]["id"])
        assert (sent["message"]["status"], sent["message"]["people"]) == ("sent", 1)
        mails = harness.received_texts()
        assert mails.keys() == {"ada"}
        assert "come to Party: http" in mails["ada"] and f"/e/{harness.event}" in mails["ada"]
        assert "you agreed to it when you registered for Party 2030" in mails["ada"]
        link = next(word for word in mails["ada"].split() if "/u/acme/news/" in word)
        one_click = {"content-type": "application/x-www-form-urlencoded"}
        stopped = await platform.public.post(
            link[link.index("/u/") :], content=b"List-Unsubscribe=One-Click", headers=one_click
        )
        assert stopped.status_code == 200
        again = await harness.create_message(texts=ANNOUNCEMENT_TEXTS, earlier=earlier, send=SEND_NOW)
        ended = await harness.wait_until_ended(again["message"]["id"])
        assert (ended["message"]["people"], ended["deliveries"]["delivered"]) == (0, 0)


async def test_only_other_events_with_a_consent_question_can_be_selected():
    async with message_harness(sending=False) as harness:
        without_consent_question = await harness.platform.open_event(slug="silent")
        for event_id in (without_consent_question, harness.event, "evt_" + "0" * 32):
            refused = await harness.create_message(status=422, earlier=[event_id])
            assert refused["errors"][0]["field"] == "/earlier/0"
            path = f"/v1/events/{harness.event}/earlier-people?events={event_id}"
            uncounted = await harness.platform.organizer.get(path)
            assert uncounted.status_code == 400
            assert uncounted.json()["errors"][0]["field"] == "query:events"


async def test_template_syntax_in_the_event_title_does_not_break_sending():
    """The event's texts are substituted before the message is rendered for each recipient (Ada and Kim)."""
    async with message_harness(title="{{ name }} {% if %}") as harness:
        earlier = await create_earlier_events(harness)
        created = await harness.create_message(texts=ANNOUNCEMENT_TEXTS, earlier=earlier, send=SEND_NOW)
        assert (await harness.wait_until_ended(created["message"]["id"]))["deliveries"]["delivered"] == 2


async def test_a_cancellation_stops_the_message_that_advertises_the_event():
    async with message_harness(sending=False) as harness:
        earlier = await create_earlier_events(harness)
        created = await harness.create_message(texts=ANNOUNCEMENT_TEXTS, earlier=earlier, send=SEND_NOW)
        await harness.until(lambda: harness.platform.notification_settings.actions(after_seq=1, limit=1))
        await harness.platform.organizer.post(f"/v1/events/{harness.event}/cancel")
        ended = (await harness.wait_until_ended(created["message"]["id"]))["message"]
        assert (ended["status"], ended["reason"]) == ("stopped", "cancelled")
