"""Creates sample data for announcements: event changes, pinned messages and task notifications.

The data is recorded with each release, to test that later releases can read it. `platform.read_later` names a
page that those tests open, and the texts that the page must contain.
"""

from __future__ import annotations

from tests.support.filling.platform import RemotePlatform

CLUB = "delta"
"""The organizer that owns this sample data."""
ANONYMOUS = ""
"""The sender of requests without an API key."""
TASK_FORMATS = ("cloudevents", "slack", "ntfy")
"""The webhook formats that can notify an organizer of a task, such as an application to approve."""


async def create_announcement_samples(platform: RemotePlatform) -> None:
    branding = {"name": "Delta Club", "region": "US", "languages": ["en", "es"]}
    await platform.api(CLUB, "PUT", "/v1/branding", branding)
    await _task_channels(platform)  # first, because task checks pause for minutes without subscribers
    await _new_time_and_place(platform)
    await _pinned_message(platform)
    platform.record_example(CLUB, q="Marta")  # a value for the API's search parameter that finds a guest


async def _new_time_and_place(platform: RemotePlatform) -> None:
    """Change an event three times, notifying attendees of the first two changes."""
    event = await platform.create_event(CLUB, "lecture", venue="Customs House", languages=["en", "es", "pl"])
    guest = await platform.register_guest(event, "Marta Moved", locale="es")
    for change in (
        {"venue": "Fire Station, Hill Road 9", "change_note": "A pipe burst."},
        {"starts_at": "2031-06-10T10:00"},
        {"venue": "Fire Station, Hill Road 8", "notify": False},
    ):
        await platform.api(CLUB, "PATCH", f"/v1/events/{event}", change)
    platform.read_later(ANONYMOUS, f"/r/{guest['link']}", has=["Customs House", "A pipe burst."])


async def _pinned_message(platform: RemotePlatform) -> None:
    """Pin a message on all dates of a series, and create a check-in link for all of them."""
    first = await platform.create_event(CLUB, "choir")
    _, dates = await platform.repeat_weekly(CLUB, first, 2)
    for date in dates:
        guest = await platform.register_guest(date, "Pina Pinned")
    texts = {"en": {"subject": "News", "text": "Bring a cup."}}
    message = {"texts": texts, "pinned": True, "dates": "all", "send": {"when": "now"}}
    await platform.api(CLUB, "POST", f"/v1/events/{first}/messages", message)
    await platform.api(CLUB, "POST", f"/v1/events/{first}/doors", {"label": "All term", "all_dates": True})

    async def is_pinned() -> bool:
        return "Bring a cup." in await platform.api(ANONYMOUS, "GET", f"/r/{guest['link']}")

    await platform.until(is_pinned)
    platform.read_later(ANONYMOUS, f"/r/{guest['link']}", has=["Bring a cup."])


async def _task_channels(platform: RemotePlatform) -> None:
    """Notify a member, and a webhook endpoint of each format, of a pending application."""
    endpoints = []
    for name in TASK_FORMATS:
        body = {"url": f"{platform.external_url}/hooks", "format": name, "kinds": ["tasks.waiting"]}
        endpoints.append((await platform.api(CLUB, "POST", "/v1/endpoints", body))["endpoint"]["id"])
    await platform.sign_in_new_member(
        CLUB, "club-owner", name="Della Delta", email="della@example.org", role="owner"
    )
    (member,) = (await platform.api(CLUB, "GET", "/v1/members"))["items"]
    notifications = {"tasks": True, "summary": True, "orders": True, "language": "fr"}
    await platform.api(CLUB, "PATCH", f"/v1/members/{member['id']}", {"notifications": notifications})
    event = await platform.create_event(CLUB, "audition", needs_approval=True)
    await platform.register_guest(event, "Abby Applies")

    async def is_notified() -> bool:
        notices = await platform.api(CLUB, "GET", "/v1/notices?channel=webhook&status=accepted")
        return bool(notices["items"])

    await platform.until(is_notified)
    for endpoint in endpoints:  # so that loading the recorded data sends no webhooks
        await platform.api(CLUB, "PATCH", f"/v1/endpoints/{endpoint}", {"enabled": False})


async def refresh_stored_tasks(platform: RemotePlatform, organizer: str) -> None:
    """Refresh the stored tasks by listing them per event. One request for all events may run out of time."""
    for event in (await platform.api(organizer, "GET", "/v1/events?limit=100"))["items"]:
        await platform.api(organizer, "GET", f"/v1/tasks?event={event['id']}")
