"""Creates sample data for a draw (a ticket lottery) that uses the public randomness beacon."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from tests.support.filling.admission import confirm_by_mail
from tests.support.filling.fill import ENTRY_PERIOD_S
from tests.support.filling.platform import RemotePlatform


async def open_beacon_draw(platform: RemotePlatform) -> str:
    """Open a draw with three entries for one seat and one waitlist place, and return the event's id.

    The platform's clock must be at the real time.
    """
    soon = (datetime.now(UTC) + timedelta(seconds=ENTRY_PERIOD_S)).isoformat(timespec="seconds")
    fields = {"pools": [{"key": "room", "capacity": 1}], "waitlist": {"size": 1}}
    event = await platform.create_event("acme", "lottery", draw={"closes_at": soon}, **fields)
    for entry in [await platform.register_guest(event, f"{name} Lot") for name in ("Lina", "Loki", "Lutz")]:
        await confirm_by_mail(platform, entry)
        platform.record_example("", ref=entry["link"])
    return event


async def finish_beacon_draw(platform: RemotePlatform, event: str) -> None:
    """Advance the platform's clock until the draw is done."""

    async def is_done() -> bool:
        await platform.later(0.25)
        return (await platform.api("", "GET", f"/v1/events/{event}/draw"))["phase"] == "done"

    await platform.until(is_done)
