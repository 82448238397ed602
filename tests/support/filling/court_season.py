"""Creates sample data for a series of court bookings, with prices by the hour and a closed period."""

from __future__ import annotations

from tests.support.filling.announcements import CLUB
from tests.support.filling.organizers import PNG_HEADERS
from tests.support.filling.platform import RemotePlatform
from tests.support.meetups import png
from tests.support.platform import new_idempotency_key
from tests.support.slots import programme_item

COURT = {
    "starts_at": "2031-06-10T16:00",
    "ends_at": "2031-06-10T20:00",
    "categories": [
        {"key": "day", "price": {"amount_minor": 2400}, "entry_hours": {"from": "16:00", "until": "18:00"}},
        {"key": "late", "price": {"amount_minor": 3200}, "entry_hours": {"from": "18:00", "until": "00:00"}},
    ],
    "programme": [programme_item("court", "16:00", minutes=60, count=4, categories=["day", "late"])],
    "payment": {"at_door": True},
    "refund_steps": [{"hours": 24, "percent": 100}],
}
EVENING_TICKET = {"category": "late", "slot": "court/4"}


async def run_court_season(platform: RemotePlatform) -> None:
    """Book two dates, rebook a third, close the series for a week, and keep the cancelled date's money."""
    first = await platform.create_event(CLUB, "court", **COURT)
    series, dates = await platform.repeat_weekly(CLUB, first, 3, changeable_until=24)
    await _change_appearance(platform, series, dates[0])
    booking = {
        "contact": {"name": "Boris Booker", "email": "boris@example.org"},
        "dates": [{"event": date, "seats": [EVENING_TICKET]} for date in dates[:2]],
        "referral": "club-poster",
    }
    await platform.api("", "POST", "/v1/bookings", booking, idempotency_key=new_idempotency_key())
    ticket = {"category": "day", "slot": "court/2"}
    rebooker = await platform.register_guest(dates[0], "Remo Rebooker", ticket, referral="search")
    await platform.post_action(rebooker["link"], "other-dates", {"event": dates[1]})
    payer = await platform.register_guest(dates[2], "Keith Kept", EVENING_TICKET)
    await platform.post_action(payer["id"], "payments", {"amount_minor": 3200}, who=CLUB)

    closure = {"from": "2031-06-23", "to": "2031-06-29", "note": "The court gets a new surface."}
    await _finish(platform, f"/v1/series/{series}/closures", closure)
    await _finish(platform, f"/v1/events/{dates[2]}/actions", {"action": "keep_money", "at_once": True})
    platform.record_example(CLUB, series=series, **{"from": "2031-06-16", "to": "2031-06-29"})
    platform.read_later(CLUB, "/v1/sales-report?date=event&from=2031-01-01&to=2031-12-31")


async def _change_appearance(platform: RemotePlatform, series: str, date: str) -> None:
    """Give the series an upright picture and a new title, while one date keeps a title of its own."""
    picture = await platform.api(CLUB, "POST", "/v1/images", content=png(size=(300, 600)), **PNG_HEADERS)
    await platform.api(CLUB, "PUT", f"/v1/series/{series}/branding", {"picture": picture["id"]})
    await platform.api(CLUB, "PATCH", f"/v1/events/{date}", {"title": "Opening day"})
    update = {"event": date, "patch": {"title": "Centre court"}, "keep_own_texts": True, "merge": True}
    await _finish(platform, f"/v1/series/{series}/changes", update)


async def _finish(platform: RemotePlatform, path: str, body: dict[str, object]) -> None:
    job = await platform.wait_for_job(CLUB, await platform.api(CLUB, "POST", path, body))
    assert job["status"] == "done", job
