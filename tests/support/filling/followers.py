"""Creates sample data for followers, their news, and people who want to be told when a sale opens."""

from __future__ import annotations

from tests.support.filling.announcements import CLUB
from tests.support.filling.platform import RemotePlatform

FOLLOW_PATH = f"/v1/organizers/{CLUB}/followers"
LATER_SALE = {"windows": [{"opens_at": "2031-02-01T10:00:00+01:00"}]}


async def gather_followers(platform: RemotePlatform, membership_list: str) -> None:
    """Sign up followers and people who wait for a sale. Send news to the followers and the list's members."""
    await platform.api(CLUB, "PUT", "/v1/follow-settings", {"follow": True, "sale_alerts": True})
    for email in ("fiona@example.org", "finn@example.org"):
        await _sign_up(platform, FOLLOW_PATH, email)
    unconfirmed = await _request_link(platform, FOLLOW_PATH, "hesitant@example.org")
    platform.read_later("", f"/f/{unconfirmed}", has=["Delta Club", "hesitant@example.org"])
    event = await _await_sales(platform)
    await _send_news(platform, event, membership_list)
    await _lift_unsubscription(platform, "finn@example.org")


async def _request_link(platform: RemotePlatform, path: str, email: str) -> str:
    """Ask to sign up, and return the proof in the mailed link."""
    await platform.api("", "POST", path, {"email": email})
    platform.record_example(CLUB, email=email)
    return await platform.find_in_mail(email, r"/f/([\w-]+)")


async def _sign_up(platform: RemotePlatform, path: str, email: str) -> None:
    await platform.api("", "POST", f"/v1/sign-ups/{await _request_link(platform, path, email)}/confirm")


async def _await_sales(platform: RemotePlatform) -> str:
    """Leave one person waiting for a sale, and tell another. Return the event that is on sale."""
    for slug, email in (("premiere", "wanda.waits@example.org"), ("preview", "toni.told@example.org")):
        event = await platform.create_event(CLUB, slug, **LATER_SALE)
        await _sign_up(platform, f"/v1/events/{event}/sale-alerts", email)
    await platform.api(CLUB, "PATCH", f"/v1/events/{event}", {"windows": []})

    async def is_told() -> bool:
        return bool((await platform.api(CLUB, "GET", f"/v1/events/{event}/sale-alerts"))["told"])

    await platform.until(is_told)
    return event


async def _send_news(platform: RemotePlatform, event: str, membership_list: str) -> None:
    """Save a draft, send news that presents an event, and order through its link."""
    news = {
        "texts": {"en": {"subject": "Our new season", "text": "Join us."}},
        "to": {"followers": True, "attendees": True, "membership_lists": [membership_list]},
        "events": [event],
    }
    await platform.api(CLUB, "POST", "/v1/news", news)
    sent = (await platform.api(CLUB, "POST", "/v1/news", news | {"send": {"when": "now"}}))["message"]

    async def has_ended() -> bool:
        return bool((await platform.api(CLUB, "GET", f"/v1/news/{sent['id']}"))["message"]["ended_at"])

    await platform.until(has_ended)
    await platform.register_guest(event, "Fiona Follower", referral=sent["referral"])


async def _lift_unsubscription(platform: RemotePlatform, email: str) -> None:
    """Unsubscribe from the news, and lift the suppression. A restore needs the record of that."""
    path = await platform.find_in_mail(email, r"List-Unsubscribe:\s*<https?://[^/]+([^>]+)>")
    form = {"content": b"List-Unsubscribe=One-Click", "content_type": "application/x-www-form-urlencoded"}
    await platform.api("", "POST", path, **form)
    await platform.api(CLUB, "DELETE", f"/v1/suppressions/{email}?category=news")
