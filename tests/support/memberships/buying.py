"""A club that sells tickets to its members, and a member's steps to prove an address."""

import asyncio
import re
from datetime import date
from itertools import count

from tests.support.console.browsing import mails
from tests.support.platform import order_body
from tests.support.series.priced_series import accepted, ticket_type
from veltrix.features.memberships.store import Membership, MembershipList

CLUB = "mls_club"
ADA = "ada@example.org"
_numbers = count()


def member_type(key="member", price_minor=0, per_member=1, **fields):
    return ticket_type(key, price_minor, membership={"list": CLUB, "per_member": per_member}, **fields)


def club_event(*ticket_types):
    """Return the settings of an event with a regular ticket type and, by default, one for members."""
    return {
        "pools": [{"key": "main", "capacity": 50}],
        "categories": [ticket_type("std", 0), *(ticket_types or [member_type()])],
    }


def store_of(platform):
    return platform.service.foundation.stores.memberships


async def create_club(platform, *emails, last_day: date | None = None):
    """Create the list, which also admits a university's domain, with a membership for each address."""
    await store_of(platform).save("acme", MembershipList(CLUB, "Club members", ("uni.example.org",)))
    for email in emails:
        membership = Membership(f"msp_{next(_numbers)}", last_day=last_day)
        await store_of(platform).add("acme", CLUB, email, [membership])


async def end_memberships(platform, email=ADA):
    await store_of(platform).households.update("acme", CLUB, [email], lambda _address, _stored: None)


async def member_mails(platform) -> list[tuple[str, str]]:
    """Wait for the requested mails, and return the recipient and the text of each."""
    pending = [task for task in asyncio.all_tasks() if task.get_name() == "registration/requested mail"]
    await asyncio.gather(*pending)
    texts = [(recipient, mail.get_body(("plain",)).get_content()) for recipient, mail in mails(platform)]
    return [(recipient, text) for recipient, text in texts if "member=" in text]


def code_in(text: str) -> str:
    return re.findall(r"code: (\d{8})", text, re.IGNORECASE)[0]


def link_in(text: str) -> str:
    """Return the path and query of the mail's link."""
    return re.findall(r"https?://[^/\s]+(/\S+member=[\w-]+)", text)[0]


async def prove(platform, event, email=ADA) -> str:
    """Request a code through the API, and exchange it for a proof."""
    sent = await platform.public.post(f"/v1/events/{event}/membership-codes", json={"email": email})
    assert sent.status_code == 204, sent.text
    body = {"email": email, "code": code_in((await member_mails(platform))[-1][1])}
    proven = await platform.public.post(f"/v1/events/{event}/membership-proofs", json=body)
    return accepted(proven)["membership_proof"]


async def order_as_member(platform, event, proof, tickets=1, key="member", email=ADA):
    body = order_body(tickets=tickets, ticket_type=key, membership_proof=proof)
    body["contact"]["email"] = email
    return await platform.register(event, body)


def problem_of(response) -> str:
    return response.json()["type"].rpartition(":")[2]
