"""Creates sample data for a running course: attendance, certificates, a moved day and an early leaver."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from tests.support.filling.announcements import CLUB
from tests.support.filling.platform import RemotePlatform

PRICE_MINOR = 9_000


def _lesson(start: datetime) -> dict[str, str]:
    return {"starts_at": f"{start:%Y-%m-%dT%H:%M}", "ends_at": f"{start + timedelta(hours=2):%Y-%m-%dT%H:%M}"}


async def teach_course(platform: RemotePlatform) -> None:
    """Check two pupils in for the first of three lessons, which has just begun."""
    now = datetime.now(UTC)
    days = [_lesson(now + timedelta(weeks=week)) for week in range(3)]
    event = await platform.create_event(
        CLUB,
        "lessons",
        time_zone="UTC",
        starts_at=days[0]["starts_at"],
        ends_at=days[-1]["ends_at"],
        days=days,
        categories=[{"key": "seat", "price": {"amount_minor": PRICE_MINOR}}],
        payment={"at_door": True},
    )
    path = f"/v1/events/{event}"
    leaver, pupil = [await platform.register_guest(event, name) for name in ("Levi Leaver", "Petra Pupil")]
    for order in (leaver, pupil):
        await platform.post_action(order["id"], "payments", {"amount_minor": PRICE_MINOR}, who=CLUB)
        scan = {"scan_id": f"lesson-{order['id']}", "ticket": order["seats"][0]["ticket"], "list": "day-1"}
        await platform.api(CLUB, "POST", f"{path}/check-ins", scan)
    await platform.api(CLUB, "POST", f"{path}/days/day-2/move", _lesson(now + timedelta(days=8)))
    await platform.wait_for_jobs(CLUB, event)
    early_end = {"seat": leaver["seats"][0]["number"], "from_day": "day-3"}
    await platform.post_action(leaver["id"], "end-ticket", early_end, who=CLUB)
    design = {"certificates": {"min_days": 1, "released": True}}
    await platform.api(CLUB, "PUT", f"{path}/print-design", design)
    platform.record_example("", ref=pupil["link"])
    platform.read_later("club-owner", f"/console/events/{event}/people/{leaver['id']}", has=["Last date"])
