"""Creates sample data for a club that imports its members, and reserves a ticket type for them."""

from __future__ import annotations

from tests.support.filling.announcements import CLUB
from tests.support.filling.platform import RemotePlatform

MEMBERS_CSV = """Name,Email,Valid until
Mona Member,mona@example.org,2099-12-31
Milo Member,mona@example.org,
Lars Lapsed,lars@example.org,2020-12-31
Enid Ended,enid@example.org,
"""


async def sell_to_members(platform: RemotePlatform) -> str:
    """Sell a members' ticket to a member, and return the id of the membership list."""
    membership_list = await _import_members(platform)
    for_members = {"key": "member", "membership": {"list": membership_list, "per_member": 2}}
    event = await platform.create_event(CLUB, "assembly", categories=[{"key": "seat"}, for_members])
    path = f"/v1/events/{event}"
    address = {"email": "mona@example.org"}
    await platform.api("", "POST", f"{path}/membership-codes", address)
    code = await platform.find_in_mail(address["email"], r"(?i)code: (\d{8})")
    proof = await platform.api("", "POST", f"{path}/membership-proofs", address | {"code": code})
    await platform.register_guest(event, "Mona Member", "member", membership_proof=proof["membership_proof"])
    platform.record_example(CLUB, **address)
    return membership_list


async def _import_members(platform: RemotePlatform) -> str:
    """Import a family and a lapsed member, and end one membership."""
    body = {"name": "Friends of Delta", "domains": ["staff.example.org"]}
    membership_list: str = (await platform.api(CLUB, "POST", "/v1/membership-lists", body))["id"]
    path = f"/v1/membership-lists/{membership_list}"
    upload = await platform.api(CLUB, "POST", f"{path}/uploads", content=MEMBERS_CSV, content_type="text/csv")
    await platform.api(CLUB, "POST", f"{path}/uploads/{upload['id']}/import", {})
    (leaver,) = (await platform.api(CLUB, "GET", f"{path}/memberships?q=enid"))["items"]
    await platform.api(CLUB, "PATCH", f"{path}/memberships/{leaver['id']}", {"ended": True})
    platform.record_example(CLUB, membership_list=membership_list, membership=leaver["id"])
    return membership_list
