"""Creates sample data for guest lists that change later, and for payments made outside the platform."""

from __future__ import annotations

from tests.support.filling.admission import PAID_EVENT_FIELDS
from tests.support.filling.platform import RemotePlatform

GUEST_LIST_CSV = """Name,Email,Status,Amount paid
Pelle Part,pelle@example.org,on board,20.00
Fulvia Full,fulvia@example.org,on board,60.00
Abel Absent,abel@example.org,ashore,
Noa Noaddress,,on board,
"""


async def change_guest_lists(platform: RemotePlatform) -> None:
    await _late_companion(platform)
    await _applications(platform)
    await _paid_elsewhere(platform)


async def _late_companion(platform: RemotePlatform) -> None:
    """Add a companion to a private dinner, and change the venue while one invitation is unanswered."""
    fields = {"invited_only": True, "hides_details": True, "venue": "Boathouse", "seats_per_registration": 2}
    event = await platform.create_event("acme", "dinner", **fields)
    path = f"/v1/events/{event}"
    invitees = {"addresses": "mute@example.org, conny@example.org", "companions": 1}
    await platform.api("acme", "POST", f"{path}/invitations", invitees)
    newest, _ = (await platform.api("acme", "GET", f"{path}/invitations"))["items"]
    guest = await platform.register_guest(event, "Conny Company", invitation=newest["url"].rpartition("/")[2])
    await platform.post_action(guest["link"], "seats", {"category": "seat"})
    await platform.api("acme", "PATCH", path, {"venue": "Clubhouse"})


async def _applications(platform: RemotePlatform) -> None:
    """Approve an application that was declined, and erase another applicant."""
    event = await platform.create_event("acme", "residency", needs_approval=True, one_application=True)
    declined = await platform.register_guest(event, "Delia Declined")
    for action in ("decline", "approve"):
        await platform.post_action(declined["id"], action, who="acme")
    await platform.register_guest(event, "Erna Erased")
    await platform.api("acme", "POST", f"/v1/events/{event}/erasures", {"email": "erna@example.org"})


async def _paid_elsewhere(platform: RemotePlatform) -> None:
    """Import a guest list with custom statuses, a partial payment and a guest without an address.

    Then record an external refund.
    """
    event = await platform.create_event("acme", "cruise", **PAID_EVENT_FIELDS)
    path = f"/v1/events/{event}/uploads"
    upload = await platform.api("acme", "POST", path, content=GUEST_LIST_CSV, content_type="text/csv")
    mapping = {
        "columns": {"A": "name", "B": "email", "C": "status", "D": "paid"},
        "statuses": {"on board": "attending", "ashore": ""},
        "category": "seat",
        "missing_email": True,
    }
    job = await platform.wait_for_job(
        "acme", await platform.api("acme", "POST", f"{path}/{upload['id']}/import", mapping)
    )
    await platform.api("acme", "POST", f"/v1/jobs/{job['id']}/begin")
    assert (await platform.wait_for_job("acme", job))["status"] == "done"
    guest = await platform.register_guest(event, "Elmo Elsewhere", who="acme", arrangement="paid_elsewhere")
    await platform.post_action(guest["id"], "cancel", who="acme")
    await platform.post_action(guest["id"], "money-returns", {"elsewhere": True}, who="acme")
