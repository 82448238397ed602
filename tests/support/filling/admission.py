"""Creates sample data for special kinds of admission: courses, slots, seats, invitations and draws.

Tests later read this data back. `read_later` records a page to fetch then, with the texts that it must have.
`record_example` records URL parameters that no list in the API reveals, such as an order's private link
(`ref`). The first argument of these methods and of `api` names the caller: an organizer such as "acme", or ""
for the public.
"""

from __future__ import annotations

import re
from email import policy
from email.parser import Parser
from typing import Any

from tests.support.filling.conference import TRANSFER
from tests.support.filling.platform import RemotePlatform
from tests.support.notification.mail_server import MailServer, serving
from tests.support.site.camp import CAMP, PDF, QUESTIONS, child, family
from tests.support.site.mailed_codes import mailed_code
from tests.support.slots import programme_item

PAID_EVENT_FIELDS: dict[str, Any] = {
    "categories": [
        {"key": "seat", "title": "Plain seat", "price": {"amount_minor": 6000, "currency": "EUR"}}
    ],
    "payment": {"transfer": TRANSFER},
}


async def create_admission_samples(platform: RemotePlatform) -> None:
    await _course(platform)
    await _time_slots(platform)
    await _reserved_seats(platform)
    await _invited_only(platform)
    await _unpaid_limit(platform)
    await _open_draw(platform)
    await _camp(platform)
    await _combined_mail(platform)


async def _combined_mail(platform: RemotePlatform) -> None:
    """Place so many orders from one address that its mails are combined, then lift that mail limit."""
    event = await platform.create_event(
        "acme",
        "outing",
        categories=[{"key": "seat"}],
        pools=[{"key": "main", "capacity": 20}],
    )
    for number in range(7):
        await platform.register_guest(event, f"Office {number}")  # all get the address office@example.org

    async def has_arrived() -> bool:
        mails = (
            Parser(policy=policy.default).parsestr(mail)
            for mail in platform.mails().values()
            if re.search(r"\nTo:.*office@example\.org", mail)  # parsing all mails would stall the services
        )
        for mail in mails:
            if link := re.search(r"/a/([\w-]+)/tickets", mail.get_body(("plain",)).get_content()):
                platform.record_example("", proof=link[1])
                await platform.api("", "DELETE", f"/v1/addresses/{link[1]}/mail-limit")
                return True
        return False

    await platform.until(has_arrived)


async def _course(platform: RemotePlatform) -> None:
    """Create a four-day online course with guests, move one day, and cancel another with a refund."""
    days = {"starts_at": "2031-06-10T09:00", "ends_at": "2031-06-10T17:00", "rule": "FREQ=WEEKLY;COUNT=4"}
    fields = {"days": days, "ends_at": "2031-07-01T17:00", "join_url": "https://meet.example.org/clay"}
    event = await platform.create_event("acme", "clay", **PAID_EVENT_FIELDS, **fields)
    cleo = await platform.register_guest(event, "Cleo Clay", payment="transfer")
    await platform.post_action(cleo["id"], "payments", {"amount_minor": 6000}, who="acme")
    for name, arrangement in {"Fritz": "free", "Elsa": "paid_elsewhere", "Lars": "pay_later"}.items():
        await platform.register_guest(event, f"{name} Added", who="acme", arrangement=arrangement)
    path = f"/v1/events/{event}/days"
    moved = {"starts_at": "2031-06-25T09:00", "ends_at": "2031-06-25T17:00"}
    await platform.api("acme", "POST", f"{path}/day-3/move", moved)
    await platform.api("acme", "POST", f"{path}/day-2/cancel", {"refund": True})

    async def is_refunded() -> bool:
        view = await platform.api("acme", "GET", f"/v1/registrations/{cleo['id']}")
        return view["registration"]["payment"]["due_minor"] < 0

    await platform.until(is_refunded)
    platform.record_example("acme", event=event, day="day-4")
    platform.record_example("acme", event=event, email="cleo@example.org")
    platform.record_example("", ref=cleo["link"])
    platform.read_later("", f"/r/{cleo['link']}", has=["Cleo Clay"])


async def _reserved_seats(platform: RemotePlatform) -> None:
    """Create an event with a seating plan, and move a ticket to another seat."""
    ticket_types = [{"key": "seat", "title": "Plain seat", "pools": ["seats"]}]
    # The section "Stalls" has rows A to C, each with eight seats and an aisle in the middle.
    fields = {"hall": "= Stalls\nA-C: 1-4 _ 5-8", "choose_spots": True}
    event = await platform.create_event("acme", "theatre", categories=ticket_types, **fields)
    body = {"contact": {"name": "Rita Row", "email": "rita@example.org"}, "seats": [{"category": "seat"}]}
    created = await platform.api("acme", "POST", f"/v1/events/{event}/registrations", body)
    await platform.post_action(
        created["registration"]["id"], "spots", {"seats": [{"seat": 1, "spot": "Stalls/C/1"}]}, who="acme"
    )
    platform.record_example("acme", event=event)
    platform.read_later("", f"/r/{created['link']}", has=["Rita Row"])


async def _time_slots(platform: RemotePlatform) -> None:
    """Create an event with timed entry and a tour, and cancel one of the tour's slots."""
    ticket_types = [{"key": "seat", "title": "Plain seat"}, {"key": "tour", "title": "Tour", "addon_to": []}]
    programme = [
        programme_item("entry", "10:00", "seat", capacity=3),
        programme_item("tour", "11:00", place="Gate"),
    ]
    event = await platform.create_event(
        "acme", "museum", categories=ticket_types, programme=programme, payment={"at_door": True}
    )
    ticket = {"category": "seat", "slot": "entry/1", "timed_addons": [{"category": "tour", "slot": "tour/1"}]}
    body = {"contact": {"name": "Tim Timed", "email": "tim@example.org"}, "seats": [ticket]}
    created = await platform.api("acme", "POST", f"/v1/events/{event}/registrations", body)
    await platform.api("acme", "POST", f"/v1/events/{event}/slots/cancel", {"slots": ["tour/3"]})
    platform.record_example("acme", event=event)
    platform.read_later("", f"/r/{created['link']}", has=["Tim Timed"])


async def _camp(platform: RemotePlatform) -> None:
    """Register two children for a camp, one of them with an uploaded consent form."""
    blank = await platform.api("acme", "POST", "/v1/blank-forms?name=card.pdf", content=PDF)
    card = {"key": "card", "label": "Membership card", "kind": "file", "blank_form": blank["blank_form"]}
    form = {"questions": [*QUESTIONS, card]}
    event = await platform.create_event("acme", "camp", **CAMP | {"form": form})
    file = await platform.api("", "POST", f"/v1/events/{event}/answer-files", content=PDF)
    body = family(
        child(consent=file["answer"]), child("Ben"), parent="Carla", answers={"card": file["answer"]}
    )
    created = await platform.api("", "POST", f"/v1/events/{event}/registrations", body)
    platform.record_example("", ref=created["link"], question="card")
    platform.read_later("", blank["blank_form"])
    platform.read_later("owner", f"/console/events/{event}/settings/blank-form?row=card")
    platform.read_later("", f"/r/{created['link']}/change", has=["file.pdf"])


async def _invited_only(platform: RemotePlatform) -> None:
    """Create an invitation-only event with one accepted and one revoked invitation."""
    event = await platform.create_event("acme", "reception", invited_only=True)
    path = f"/v1/events/{event}/invitations"
    await platform.api("acme", "POST", path, {"addresses": "revoked@example.org, ilse@example.org"})
    newest, oldest = (await platform.api("acme", "GET", path))["items"]
    invitation = newest["url"].rpartition("/")[2]
    await platform.register_guest(event, "Ilse Invited", invitation=invitation)
    await platform.api("acme", "DELETE", f"{path}/{oldest['number']}")
    platform.record_example("", invitation=invitation)


async def _unpaid_limit(platform: RemotePlatform) -> None:
    """Place two orders beyond the limit of unpaid orders per IP network, and confirm one of them by mail.

    The limit requires working mail, so the organizer first saves a mail account.
    """
    limit = {"unpaid_limit": {"network_percent": 5}, "seats_per_registration": 1}
    event = await platform.create_event("beta", "limited", **PAID_EVENT_FIELDS, **limit)
    async with serving(MailServer()) as server:
        account = {"host": "127.0.0.1", "port": server.port, "security": "none", "username": ""}
        await platform.api("beta", "PUT", "/v1/mail-account", account | {"sender": "beta@example.org"})
        orders = [
            await platform.register_guest(event, f"{name} Unpaid", payment="transfer")
            for name in ("Udo", "Uli", "Uz")
        ]
        assert [order.get("needs_mail_code", False) for order in orders] == [False, True, True]
        await confirm_by_mail(platform, orders[1], server)

        async def are_all_sent() -> bool:
            notices = (await platform.api("beta", "GET", f"/v1/notices?event={event}"))["items"]
            return sum(notice["status"] == "accepted" for notice in notices) > len(orders)

        await platform.until(are_all_sent)


async def _open_draw(platform: RemotePlatform) -> None:
    """Open a draw (a ticket lottery) with one confirmed, one withdrawn and one unverified entry."""
    event = await platform.create_event(
        "acme", "final", **PAID_EVENT_FIELDS, draw={"closes_at": "2031-05-01T08:00:00Z"}
    )
    entries = [
        await platform.register_guest(event, f"{name} Hopes", payment="transfer")
        for name in ("Hana", "Heidi", "Henk")
    ]
    for entry in entries[:2]:
        await confirm_by_mail(platform, entry)
    await platform.post_action(entries[1]["link"], "cancel")
    for entry in entries:
        platform.record_example("", ref=entry["link"])
    platform.read_later("", "/e/acme/final", "/e/acme/final/draw", has=["Final evening"])


async def confirm_by_mail(
    platform: RemotePlatform, registration: dict[str, Any], server: MailServer | None = None
) -> None:
    """Wait for the mail with the registration's code, at this server or in the spool, and send the code."""
    code = None

    async def is_mailed() -> bool:
        nonlocal code
        mails = [sent[2].decode() for sent in server.accepted] if server else platform.mails().values()
        with_code = [mail for mail in mails if "?code" in re.sub(r"=\r?\n", "", mail)]  # parsing is slow
        code = mailed_code(with_code, registration["link"])
        return code is not None

    await platform.until(is_mailed)
    await platform.post_action(registration["link"], "confirm", {"mail_code": code})
