"""Fills a platform with sample data for its features, and lists the requests that read the data back.

The first argument of a `RemotePlatform` request names the caller: an organizer such as "acme", a team member
such as "owner", or "" for the public. `read_later` and `record_example` record the requests.
"""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime, timedelta
from email import message_from_string
from email.policy import default
from urllib.parse import urlsplit
from zoneinfo import ZoneInfo

from tests.support.filling.admission import confirm_by_mail, create_admission_samples
from tests.support.filling.conference import conference
from tests.support.filling.organizers import create_membership_list, create_organizers
from tests.support.filling.platform import RemotePlatform

END_S = 125
"""After this time the shortest event has ended, and holds have expired."""
ENTRY_PERIOD_S = 40
"""How long a sample draw (a ticket lottery) accepts entries."""
MAILS_MIN = 20
"""How many mails to wait for before a bounce and an unsubscription are recorded."""
BOUNCE_MAIL = """From: mailer-daemon@example.org
To: bounces@example.org
Subject: failed
MIME-Version: 1.0
Content-Type: multipart/report; report-type=delivery-status; boundary="b"

--b
Content-Type: text/plain

No such user.
--b
Content-Type: message/delivery-status

Reporting-MTA: dns; mx.example.org

Final-Recipient: rfc822; x@example.org
Action: failed
Status: 5.1.1

--b
Content-Type: message/rfc822

Message-ID: {id}
Subject: x

x
--b--
"""

SELLER = {
    "name": "Acme Events Ltd",
    "street": "Seestrasse 1",
    "postal_code": "8002",
    "city": "Zürich",
    "country": "CH",
    "vat_id": "CHE-123.456.788 MWST",
    "exempt": "No VAT is due for this event.",
}


async def fill(platform: RemotePlatform) -> None:
    """Create the sample data, and wait for the background work that it triggers."""
    endpoints = await create_organizers(platform)
    event = await conference(platform)
    others = await _other_events(platform)
    await _tokyo(platform)
    await create_admission_samples(platform)
    draw = await _draw(platform)
    await platform.later(END_S)
    await _wait_for_draw(platform, draw)
    await _wait_for_expiry(platform, others["short"])
    await _mails(platform)
    await create_membership_list(platform)
    # Mute both webhook endpoints, so that a platform that later loads this data sends no webhooks.
    muting_changes = {"kinds": ["event.cancelled"]}, {"enabled": False}
    for endpoint, change in zip(endpoints, muting_changes, strict=False):
        await platform.api("acme", "PATCH", f"/v1/endpoints/{endpoint}", change)
    _add_filtered_requests(platform, event)
    # The event titles that each team member must see. "Begun, not created" is an unfinished event form.
    for who, texts in {
        "owner": ["Dev Days", "Begun, not created"],
        "manager": ["Dev Days", "Gala"],
        "viewer": ["Dev Days"],
        "door": ["Dev Days"],
        "beta-owner": ["Tokyo"],
    }.items():
        platform.read_later(who, "/console", has=texts)
    platform.read_later("owner", "/console/account", has=["Laptop", "Example ID"])  # ways to sign in
    platform.read_later("owner", "/console/team", has=["Viewer Limited"])
    platform.read_later("owner", "/console/branding", has=["Acme e.V."])


async def _other_events(platform: RemotePlatform) -> dict[str, str]:
    """Create smaller events in every state, and return their ids by name."""
    closed, cancelled = [await platform.create_event("acme", slug) for slug in ("closed", "cancelled")]
    for event in (closed, cancelled):
        await platform.register_guest(event, "Quin Guest")
    rows = [
        {"contact": {"name": f"Row {n}", "email": f"row{n}@example.org"}, "seats": [{"category": "seat"}]}
        for n in range(3)
    ]
    lines = "".join(json.dumps(row) + "\n" for row in rows).encode()
    path = f"/v1/events/{closed}/imports"
    await platform.api("acme", "POST", path, content=lines, content_type="application/x-ndjson")
    await platform.api("acme", "POST", f"/v1/events/{closed}/close")
    await platform.api("acme", "POST", f"/v1/events/{cancelled}/cancel")
    draft = await platform.create_event("acme", "draft", opened=False, venue="Not decided")
    link = (await platform.api("acme", "POST", f"/v1/events/{draft}/preview"))["url"]
    platform.read_later("", urlsplit(link).path, has=["Not decided"])
    platform.read_later("owner", f"/console/events/{draft}/days/plan")
    soon = datetime.now(UTC) + timedelta(minutes=1)
    times = [moment.strftime("%Y-%m-%dT%H:%M") for moment in (soon, soon + timedelta(minutes=1))]
    ended = await platform.create_event(
        "acme", "ended", time_zone="UTC", starts_at=times[0], ends_at=times[1]
    )
    await platform.register_guest(ended, "Rob Early")
    platform.read_later("", await platform.register_async(ended, "Robin"), has=["Robin"])
    holds = await _holds(platform)
    website = {"sites": ["https://www.example.org"], "unlisted": [holds["holds"]]}
    await platform.api("acme", "PUT", "/v1/website", website)
    await _applications(platform)
    states = {"closed": closed, "cancelled": cancelled, "draft": draft, "ended": ended}
    return {"gala": await _gala(platform), "online": await _online(platform)} | holds | states


async def _gala(platform: RemotePlatform) -> str:
    """Create an event in Swiss francs with a waitlist, cancellations, and an invoice reissued to a
    company.
    """
    await platform.api("acme", "PUT", "/v1/invoice-details", SELLER)
    gala = await platform.create_event(
        "acme",
        "gala",
        categories=[{"key": "seat", "title": "Sitz", "price": {"amount_minor": 2550, "currency": "CHF"}}],
        pools=[{"key": "room", "capacity": 3}],
        waitlist={"size": 3, "mode": "skip", "promote_after_close": True},
        one_per_email=True,
        payment={"at_door": True},
        time_zone="Europe/Zurich",
        returning=True,
        seats_per_registration=3,
    )
    ticket_counts = {"Gina Gala": 1, "Hugo Gala": 2, "Ida Waits": 1, "Jan Waits": 2, "Kim Waits": 1}
    people = [
        await platform.register_guest(gala, name, *["seat"] * ticket_count)
        for name, ticket_count in ticket_counts.items()
    ]
    for number in (0, 4):
        await platform.post_action(people[number]["link"], "cancel")
    await platform.post_action(people[1]["link"], "invoices", {})
    buyer = {"name": "Acme Rockets", "city": "Bern", "country": "CH", "order": "PO 7781"}
    await platform.post_action(people[1]["id"], "invoices", {"buyer": buyer}, who="acme")
    month = datetime.now(ZoneInfo("Europe/Zurich")).strftime("%Y-%m")
    await platform.wait_for_job(
        "acme", await platform.api("acme", "POST", "/v1/invoice-books", {"month": month})
    )
    return gala


async def _online(platform: RemotePlatform) -> str:
    """Create an event with online payment and three orders: paid, payment started, and not started."""
    await platform.api("acme", "PUT", "/v1/payment-account", {"provider": "practice"})
    event = await platform.create_event(
        "acme",
        "online",
        title="Paid online",
        categories=[{"key": "seat", "title": "Plain seat", "price": {"amount_minor": 1500}}],
        payment={"online": {"minutes": 10_000}},
    )
    for name, action in (("Olga Paid", "pay"), ("Otto Pays", "look"), ("Oda Waits", "")):
        guest = await platform.register_guest(event, name)
        if action:
            payment = await platform.post_action(guest["link"], "online-payments", {})
            path = f"/practice-payments/{payment['id']}"
            platform.read_later("", f"/r/{guest['link']}/pay", path)
        if action == "pay":
            form = {"content": b"do=pay", "content_type": "application/x-www-form-urlencoded"}
            await platform.api("", "POST", path, status=303, **form)
    return event


async def _applications(platform: RemotePlatform) -> None:
    """Create an event with one approved, one declined and two pending applications."""
    event = await platform.create_event("acme", "retreat", title="Retreat", needs_approval=True)
    anna, dirk, *_ = [
        await platform.register_guest(event, f"{name} Applies") for name in ("Anna", "Dirk", "Una", "Ulf")
    ]
    await platform.api("acme", "POST", f"/v1/registrations/{anna['id']}/approve", {})
    await platform.api("acme", "POST", f"/v1/registrations/{dirk['id']}/decline", {"note": "Next year!"})


async def _draw(platform: RemotePlatform) -> str:
    """Open a draw for one seat, with two confirmed entries and an unconfirmed one.

    It closes within a minute, because a cluster's log time follows Kafka's clock, which cannot be moved.
    """
    soon = (datetime.now(UTC) + timedelta(seconds=ENTRY_PERIOD_S)).isoformat(timespec="seconds")
    terms = {"closes_at": soon, "beacon": False}
    pools = [{"key": "room", "capacity": 1}]
    event = await platform.create_event("acme", "raffle", title="Raffle", draw=terms, pools=pools)
    _, *entries = [
        await platform.register_guest(event, f"{name} Enters") for name in ("Edda", "Emil", "Enzo")
    ]
    for entry in entries:
        await confirm_by_mail(platform, entry)
        platform.read_later("", f"/r/{entry['link']}", f"/r/{entry['link']}/draw")
    return event


async def _wait_for_draw(platform: RemotePlatform, event: str) -> None:
    async def is_done() -> bool:
        return (await platform.api("", "GET", f"/v1/events/{event}/draw"))["phase"] == "done"

    await platform.api("acme", "PATCH", f"/v1/events/{event}", {"venue": "Town hall"})  # wakes the worker
    await platform.until(is_done)


async def _holds(platform: RemotePlatform) -> dict[str, str]:
    """Create holds (temporary reservations) that are confirmed, released, extended or left to expire."""
    long_holds = {"ttl_s": 7_776_000, "registrant_may_confirm": True}
    event = await platform.create_event(
        "acme", "holds", holds=long_holds, title="Holds", seats_per_registration=5
    )
    lea, max_, nina, otis = [
        await platform.register_guest(event, f"{name} Hold", "seat", "seat")
        for name in ("Lea", "Max", "Nina", "Otis")
    ]
    await platform.post_action(lea["link"], "confirm")
    await platform.post_action(lea["id"], "cancel", {"seat": lea["seats"][1]["number"]}, who="acme")
    await platform.post_action(max_["link"], "release")
    await platform.post_action(nina["id"], "extend", {"ttl_s": 7_000_000}, who="acme")
    await platform.post_action(otis["id"], "confirm", {"external_ref": "invoice 4711"}, who="acme")
    short = await platform.create_event("acme", "short", holds={"ttl_s": 10})
    await platform.register_guest(short, "Paul Expired")
    return {"holds": event, "short": short}


async def _wait_for_expiry(platform: RemotePlatform, event: str) -> None:
    """Wait until the platform has ended an event's holds."""
    path = f"/v1/events/{event}/summary"

    async def ended() -> bool:
        return "held" not in (await platform.api("acme", "GET", path))["registrations"]

    await platform.until(ended)


async def _tokyo(platform: RemotePlatform) -> None:
    """Create an event of another organizer, in a currency without cents."""
    tokyo = await platform.create_event(
        "beta",
        "tokyo",
        time_zone="Asia/Tokyo",
        categories=[{"key": "seat", "title": "席", "price": {"amount_minor": 5000, "currency": "JPY"}}],
        payment={"at_door": True},
        title={"default": "ja", "values": {"ja": "東京の夕べ", "en": "Tokyo evening"}},
    )
    await platform.register_guest(tokyo, "Sakura 山田", locale="ja")


async def _mails(platform: RemotePlatform) -> None:
    """Record a bounce and an unsubscription."""

    def conference_notices() -> list[str]:
        mails = [message_from_string(text, policy=default) for text in platform.mails().values()]
        ids = [mail["message-id"] for mail in mails if "Dev Days" in mail["subject"]]
        return [message_id for message_id in ids if "ltr_" not in message_id]  # skip direct mails

    async def sent() -> bool:
        return len(platform.mails()) >= MAILS_MIN and bool(conference_notices())

    await platform.until(sent)
    texts = [text.replace("\r", "").replace("\n ", "") for text in platform.mails().values()]
    message_id = conference_notices()[0]
    bounce = BOUNCE_MAIL.format(id=message_id).replace("\n", "\r\n").encode()
    await platform.api("acme", "POST", "/v1/bounces", content=bounce, content_type="message/rfc822")
    links = [link for text in texts for link in re.findall(r"List-Unsubscribe: <([^>]+)>", text)]
    form = {"content": b"List-Unsubscribe=One-Click", "content_type": "application/x-www-form-urlencoded"}
    await platform.api("", "POST", urlsplit(links[0]).path, **form)


def _add_filtered_requests(platform: RemotePlatform, event: str) -> None:
    """Record requests with optional filters or fewer rights, which the OpenAPI description does not yield."""
    filters = [
        *("q=Löwe", "payment=due", "payment=refund_owed", "tag=vip", "addon=rust", "answer=diet:vegan"),
        *("checked_in=true", "email=byron@example.org"),
    ]
    platform.read_later("acme", *(f"/v1/events/{event}/registrations?{query}" for query in filters))
    platform.read_later("acme", f"/v1/jobs?event={event}", "/v1/notices?channel=webhook&limit=5&status=dead")
    platform.read_later("reader", "/v1/events?limit=100")
    for name in ("ada", "byron", "ben", "dora", "erik", "nora", "paul", "rita", "silent0", "walt", "nobody"):
        platform.record_example("acme", email=f"{name}@example.org")
