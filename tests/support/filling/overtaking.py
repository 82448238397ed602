"""Creates sample data for seats that an organizer gives ahead of the waitlist."""

from __future__ import annotations

from tests.support.filling.announcements import CLUB
from tests.support.filling.platform import RemotePlatform


async def overtake_waitlist(platform: RemotePlatform) -> None:
    """Seat a waiting order, an application and a new order, while the first on the waitlist keeps waiting."""
    fields = {"pools": [{"key": "room", "capacity": 1}], "waitlist": {"size": 5}, "needs_approval": True}
    event = await platform.create_event(CLUB, "masterclass", **fields)
    *approved, applicant = [
        await platform.register_guest(event, name)
        for name in ("Selma Seated", "Otto Overtaken", "Wyn Waited", "Alba Applied")
    ]
    for order in approved:
        await platform.post_action(order["id"], "approve", who=CLUB)
    for order in (approved[-1], applicant):
        await platform.post_action(order["id"], "approve", {"ahead_of_waitlist": True}, who=CLUB)
    await platform.register_guest(event, "Honor Guest", who=CLUB, ahead_of_waitlist=True)
