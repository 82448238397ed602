"""Creates a sample conference with questions, add-ons, codes, payments, transfers, check-ins and messages.

The first argument of a `RemotePlatform` request names the caller: "acme" is the organizer, and "" is the
public. `read_later` and `record_example` record paths and parameters with which tests read the data back.
"""

from __future__ import annotations

import html
import json
import re
from datetime import UTC, datetime
from typing import Any

from tests.support.console.browsing import Browser
from tests.support.filling.organizers import PNG_HEADERS, create_team, picture
from tests.support.filling.platform import RemotePlatform, cookies_of, send
from tests.support.payments.questions import statement
from tests.support.platform import new_idempotency_key

QUESTIONS: list[dict[str, Any]] = [
    {
        "key": "firm",
        "label": {"default": "en", "values": {"en": "Company", "de": "Firma"}},
        "kind": "text",
        "scope": "registration",
        "required": True,
    },
    {"key": "wishes", "label": "Wishes", "kind": "long_text", "scope": "registration"},
    {"key": "mail", "label": "Second address", "kind": "email", "scope": "registration"},
    {"key": "phone", "label": "Phone", "kind": "phone", "scope": "registration"},
    {"key": "land", "label": "Country", "kind": "country", "scope": "registration"},
    {
        "key": "terms",
        "label": "I accept the house rules",
        "kind": "consent",
        "scope": "registration",
        "required": True,
    },
    {
        "key": "diet",
        "label": "Diet",
        "kind": "choice",
        "scope": "seat",
        "choices": {
            "vegan": "Vegan",
            "all": {"default": "en", "values": {"en": "Everything", "de": "Alles"}},
        },
    },
    {
        "key": "days",
        "label": "Days",
        "kind": "multiple",
        "scope": "seat",
        "choices": {"one": "Day 1", "two": "Day 2"},
    },
    {"key": "age", "label": "Age", "kind": "number", "scope": "seat"},
    {"key": "born", "label": "Born", "kind": "date", "scope": "seat"},
    {
        "key": "first",
        "label": "First time here",
        "kind": "boolean",
        "scope": "seat",
        "categories": ["regular", "early"],
    },
]
ORDER_ANSWERS = {
    "firm": "Löwe & Söhne",
    "wishes": "A chair\nby the door",
    "mail": "second@example.org",
    "phone": "+49 30 123456",
    "land": "DE",
    "terms": True,
}
TICKET_ANSWERS = {"diet": "vegan", "days": ["one", "two"], "age": 37, "born": "1990-02-28"}


def _euros(minor: int) -> dict[str, Any]:
    return {"amount_minor": minor, "currency": "EUR"}


SALE_OPENS_AT, SALE_CLOSES_AT = "2026-01-01T00:00:00Z", "2031-06-09T00:00:00Z"
TICKET_TYPES: list[dict[str, Any]] = [
    {
        "key": "early",
        "title": "Early bird",
        "pools": ["hall", "early"],
        "price": _euros(14900),
        "tax_percent": 19,
    },
    {
        "key": "regular",
        "title": "Regular",
        "pools": ["hall"],
        "price": _euros(19900),
        "tax_percent": 19,
        "after": "early",
        "summary": "Both days",
    },
    {
        "key": "vip",
        "title": "VIP",
        "pools": ["hall"],
        "price": _euros(49900),
        "tax_percent": 7.7,
        "opens_at": SALE_OPENS_AT,
        "closes_at": "2031-06-01T00:00:00Z",
    },
    {"key": "speaker", "title": "Speaker", "pools": ["hall"], "hidden": True},
    {
        "key": "rust",
        "title": "Workshop Rust",
        "pools": ["rust"],
        "price": _euros(2000),
        "addon_to": [],
        "group": "morning",
    },
    {"key": "go", "title": "Workshop Go", "pools": ["dinner"], "addon_to": [], "group": "morning"},
    {
        "key": "dinner",
        "title": "Dinner",
        "pools": ["dinner"],
        "price": _euros(4550),
        "addon_to": ["regular", "vip", "speaker"],
    },
]
CODES: dict[str, list[dict[str, Any]]] = {
    "access_codes": [
        {"code": "FRIENDS", "label": "Friends", "uses": 5, "discount": {"percent": 12.5}},
        {"code": "MINUS20", "discount": {"amount_minor": 2000}, "opens_at": SALE_OPENS_AT},
        {
            "code": "PRESS",
            "label": "Press",
            "categories": ["vip"],
            "discount": {"price_minor": 5000},
            "locks": False,
        },
        {"code": "NEVER", "label": "Nobody used it", "uses": 1, "categories": ["speaker"]},
    ],
    "code_batches": [
        {"key": "speakers", "count": 5, "label": "For speakers", "categories": ["speaker"]},
        {"key": "half", "count": 3, "discount": {"percent": 50}},
    ],
}
CHECK_IN_LISTS = [
    {"key": "day-1", "title": "Day 1"},
    {
        "key": "day-2",
        "title": "Day 2",
        "opens_at": "2031-06-11T05:00:00Z",
        "closes_at": "2031-06-11T20:00:00Z",
    },
    {"key": "rust", "title": "Workshop Rust", "categories": ["rust"]},
    {"key": "lunch", "title": "Lunch", "times": 2},
]
TRANSFER = {
    "account_holder": "Example Society",
    "iban": "DE89 3704 0044 0532 0130 00",
    "bic": "COBADEFFXXX",
    "days": 90,
    "remind_days": 3,
    "instructions": "Thank you!",
}
CONFERENCE: dict[str, Any] = {
    "title": {"default": "en", "values": {"en": "Dev Days", "de": "Entwicklertage"}},
    "description": {
        "default": "en",
        "values": {"en": "Two days.\n\nBring a friend.", "de": "Zwei Tage."},
    },
    "venue": "Old Town Hall",
    "pools": [
        {"key": "hall", "capacity": 40},
        {"key": "early", "capacity": 4},
        {"key": "rust", "capacity": 2},
        {"key": "dinner", "capacity": 30},
    ],
    "categories": TICKET_TYPES,
    "windows": [{"opens_at": SALE_OPENS_AT, "closes_at": SALE_CLOSES_AT}],
    "seats_per_registration": 6,
    "seats_per_person": 12,
    "waitlist": {"size": 50},
    "reminders": [168, 24],
    "form": {"version": 3, "min_version": 1, "questions": QUESTIONS},
    "passing_on": True,
    "returning": True,
    "payment": {"at_door": True, "transfer": TRANSFER},
    "check_in_lists": CHECK_IN_LISTS,
    **CODES,
}
FORM_FIELDS: dict[str, Any] = {"answers": ORDER_ANSWERS, "form_version": 3}
BY_TRANSFER = FORM_FIELDS | {"payment": "transfer"}
AT_DOOR = FORM_FIELDS | {"payment": "at_door"}
BANK_FILE = """"Umsätze Girokonto";;;;
Buchungstag;Auftraggeber / Begünstigter;Verwendungszweck;Betrag (EUR);Saldo
18.12.2026;Ada Löwe;Karte {ada};318,00;1.025,00
18.12.2026;Miete GmbH;Miete Dezember;-1.300,00;-275,00
19.12.2026;Ben;{ben} danke;"149,00 EUR";-225,00
19.12.2026;Olaf;{olaf};300,00;-225,00
19.12.2026;Unbekannt;Spende;10,00;-215,00
"""


async def conference(platform: RemotePlatform) -> str:
    """Create the conference and return its id."""
    event = await platform.create_event("acme", "devdays", **CONFERENCE)
    logo = await platform.api("acme", "POST", "/v1/images", content=picture("#224488"), **PNG_HEADERS)
    branding = {"name": "Dev Days", "colour": "#224488", "logo": logo["id"]}
    await platform.api("acme", "PUT", f"/v1/events/{event}/branding", branding)
    cards = [
        {"key": "ada", "name": "Ada Lovelace", "line": "Keynote", "url": "https://example.org/ada"},
        {"key": "acme", "name": "Acme", "picture": logo["id"]},
    ]
    sections = [{"key": "hosts", "title": "Hosts", "cards": cards}]
    presentation = {"sections": sections, "instructions": "Use the side door."}
    await platform.api("acme", "PUT", f"/v1/events/{event}/presentation", presentation)
    await platform.api("acme", "PUT", f"/v1/events/{event}/short-address", {"word": "devdays"})
    await create_team(platform, event)
    ben = await _payments(platform, event)
    await _bank_problems(platform)
    dora = await _codes(platform, event)
    await _changes(platform, event, ben, dora)
    await _at_the_door(platform, event, dora)
    await _messages(platform, event)
    await _invitations(platform, event)
    await _jobs(platform, event)
    await _series(platform)
    platform.read_later("", "/e/acme/devdays", f"/embed/{event}", has=["Dev Days"])
    platform.read_later("", f"/e/{event}?step=details", has=["Dev Days", "Company"])
    platform.read_later("", f"/embed/{event}/seats", f"/tickets/{event}", "/e/acme", has=["Dev Days"])
    return event


async def _series(platform: RemotePlatform) -> None:
    """Create a weekly series with a booking of all dates and a pass."""
    event = await platform.create_event(
        "acme", "pottery", title={"default": "en", "values": {"en": "Pottery", "de": "Töpfern"}}
    )
    body = {
        "event": event,
        "rule": "FREQ=WEEKLY;COUNT=3",
        "warn": {"people": 5, "days": 90},
        "changeable_until": 0,
    }
    series = (await platform.api("acme", "POST", "/v1/series", body))["id"]
    platform.read_later(
        "acme", f"/console/series/{series}", f"/console/series/{series}/calendar", has=["Pottery"]
    )
    platform.read_later(
        "owner", f"/console/series/{series}/money", has=["Pottery"]
    )  # a free series has no such tab
    ada = await platform.register_guest(event, "Ada Potter", "seat")
    platform.record_example("", organizer="acme", series=series)
    platform.read_later("", f"/e/acme/{series}", f"/r/{ada['link']}", has=["Pottery"])
    platform.read_later("", f"/r/{ada['link']}/dates/cancel")

    async def has_all_dates() -> bool:
        return not (await platform.api("acme", "GET", f"/v1/series/{series}"))["unmade"]

    await platform.until(has_all_dates)
    dates = (await platform.api("acme", "GET", f"/v1/series/{series}/dates"))["items"]
    booked = {
        "contact": {"name": "Cy Potter", "email": "cy@example.org"},
        "dates": [{"event": item["event"], "seats": [{"category": "seat"}]} for item in dates],
    }
    links = (await platform.api("", "POST", "/v1/bookings", booked, idempotency_key=new_idempotency_key()))[
        "dates"
    ]
    platform.read_later("", f"/r/{links[0]['link']}", has=["Cy Potter"])
    offer = {"visits": 10, "months": 60, "price": {"amount_minor": 9000, "currency": "EUR"}}
    sale = (await platform.api("acme", "POST", f"/v1/series/{series}/cards", offer))["event"]
    visit_pass = await platform.register_guest(sale, "Bo Potter", "visits-10", answers={"begin": True})
    await platform.post_action(visit_pass["id"], "payments", {"amount_minor": 9000}, who="acme")
    platform.read_later("", f"/r/{visit_pass['link']}", f"/r/{visit_pass['link']}/withdraw", has=["Pottery"])
    platform.read_later("acme", f"/console/events/{sale}/people/{visit_pass['id']}", has=["Bo Potter"])


async def _payments(platform: RemotePlatform, event: str) -> dict[str, Any]:
    """Create bank transfer orders that are paid, partly paid, overpaid, unpaid and refunded. Return Ben's."""

    async def record_payment(registration: dict[str, Any], amount: int, reference: str = "") -> None:
        body = {"amount_minor": amount, "reference": reference}
        await platform.post_action(registration["id"], "payments", body, who="acme")

    ada = await platform.register_guest(
        event,
        "Ada Lovelace",
        {"category": "early", "answers": TICKET_ANSWERS | {"first": True}, "addons": ["rust"]},
        {
            "category": "early",
            "attendee": {"name": "Byron King", "email": "byron@example.org"},
            "addons": ["go"],
        },
        **BY_TRANSFER,
        metadata={"table": "7"},
        consents=[{"key": "terms", "version": "2031-01"}],
        locale="de",
    )
    ben = await platform.register_guest(event, "Ben Bank", "early", **BY_TRANSFER)
    pia = await platform.register_guest(event, "Pia Part", "early", **BY_TRANSFER)
    olaf = await platform.register_guest(event, "Olaf Over", "regular", **BY_TRANSFER, access_code="FRIENDS")
    await platform.register_guest(event, "Hella Held", "regular", **BY_TRANSFER)
    for name, refund_state in (("Rita Refund", "back"), ("Otto Owed", "in a file"), ("Iris Iban", "owed")):
        refunded = await platform.register_guest(event, name, "regular", **BY_TRANSFER)
        await record_payment(refunded, 19900, "statement 3")
        await platform.post_action(refunded["link"], "cancel")
        if refund_state == "back":
            await record_payment(refunded, -19900, "refund 3")
        elif refund_state == "in a file":
            await platform.post_action(refunded["id"], "money-returns", who="acme")
            account = {"account_holder": name, "iban": "FR14 2004 1010 0505 0001 3M02 606"}
            await platform.api("acme", "PUT", f"/v1/registrations/{refunded['id']}/refund-account", account)
            await platform.api("acme", "POST", f"/v1/events/{event}/refund-files")
    await record_payment(pia, 5000, "cash")
    references = {
        "ada": ada["payment"]["reference"],
        "ben": ben["payment"]["reference"].lower().replace("-", " "),
        "olaf": olaf["payment"]["reference"],
    }
    file = BANK_FILE.format(**references).encode("cp1252")
    path = f"/v1/bank-statements?event={event}"
    report = await platform.api("acme", "POST", path, content=file, content_type="text/csv")
    results = {item["result"] for item in report["payments"]}
    assert len(results) > 1, "some are recorded, and others are not"
    platform.record_example("", ref=ada["link"])
    platform.read_later("", f"/r/{ada['link']}", has=["Dev Days", "Ada Lovelace", "Byron King"])
    return ben


async def _bank_problems(platform: RemotePlatform) -> None:
    """Create a refund that the bank returned, and an unmatched payment that the organizer dismissed."""
    ticket_types = [{"key": "seat", "title": "Plain seat", "price": _euros(2500)}]
    event = await platform.create_event(
        "acme", "bank", categories=ticket_types, payment={"transfer": TRANSFER}
    )
    buyer = await platform.register_guest(event, "Rolf Returned", payment="transfer")
    day = datetime.now(UTC).date()
    rows = [
        f"{day},25.00,Rolf Returned,DE78370400440000000111,{buyer['payment']['reference']}",
        f"{day},7.77,Gerd Gift,DE31370400440000000666,a gift",
    ]
    file = {"content": statement(*rows), "content_type": "text/csv"}
    await platform.api("acme", "POST", "/v1/bank-statements", **file)
    questions = (await platform.api("acme", "GET", "/v1/payment-questions"))["items"]
    (gift,) = [question["id"] for question in questions if question["amount_minor"] == 777]
    await platform.api("acme", "POST", f"/v1/payment-questions/{gift}/dismiss")
    platform.read_later("acme", "/v1/payment-questions?dismissed=true")
    await platform.post_action(buyer["id"], "cancel", who="acme")
    await platform.post_action(buyer["id"], "money-returns", who="acme")
    files = f"/v1/events/{event}/refund-files"
    path = f"{files}/{(await platform.api('acme', 'POST', files))['id']}"
    await platform.api("acme", "POST", f"{path}/sent")
    await platform.api("acme", "POST", f"{path}/returned", {"transfer": 1})


async def _codes(platform: RemotePlatform, event: str) -> dict[str, Any]:
    """Create orders with codes and add-ons, one of them waitlisted for a workshop. Return Dora's."""
    dora = await platform.register_guest(
        event,
        "Dora Door",
        {"category": "regular", "addons": ["rust", "dinner"], "answers": TICKET_ANSWERS},
        **AT_DOOR,
        access_code="MINUS20",
    )
    waiting = await platform.register_guest(
        event, "Wim Workshop", {"category": "regular", "addons": ["rust"]}, **AT_DOOR
    )
    codes = {}
    for batch in ("speakers", "half"):
        path = f"/v1/events/{event}/code-batches/{batch}"
        codes[batch] = (await platform.api("acme", "GET", path))["codes"][0]["code"]
        platform.record_example("acme", event=event, batch=batch)
    speaker = await platform.register_guest(
        event, "Sue Speaker", "speaker", **FORM_FIELDS, access_code=codes["speakers"]
    )
    await platform.register_guest(event, "Petra Press", "vip", **AT_DOOR, access_code="PRESS")
    await platform.register_guest(event, "Hal Half", "regular", **AT_DOOR, access_code=codes["half"])
    dinner = {"seat": speaker["seats"][0]["number"], "category": "dinner"}
    await platform.post_action(speaker["id"], "addons", dinner, who="acme")
    for guest in (dora, waiting):
        platform.record_example("", ref=guest["link"])
    return dora


async def _changes(platform: RemotePlatform, event: str, ben: dict[str, Any], dora: dict[str, Any]) -> None:
    """Offer, transfer and upgrade tickets, add notes, and erase a person."""
    ticket_selections = [{"seat": item["seats"][0]["number"]} for item in (ben, dora)]
    offers = [
        (await platform.post_action(item["link"], "offers", ticket))["offer"]
        for item, ticket in zip((ben, dora), ticket_selections, strict=True)
    ]
    nora = {"contact": {"name": "Nora New", "email": "nora@example.org"}, "answers": ORDER_ANSWERS}
    await platform.api("", "POST", f"/v1/offers/{offers[0]}/accept", nora)
    giver = await platform.register_guest(event, "Gil Giver", "regular", "regular", **AT_DOOR)
    tess = {"contact": {"name": "Tess Taker", "email": "tess@example.org"}, "answers": ORDER_ANSWERS}
    await platform.post_action(giver["link"], "transfer", tess | {"seat": giver["seats"][1]["number"]})
    upgraded = await platform.register_guest(event, "Mo Moved", "regular", **AT_DOOR)
    upgrade = {"seat": upgraded["seats"][0]["number"], "category": "vip"}
    await platform.post_action(upgraded["id"], "move", upgrade, who="acme")
    change = {"contact": {"name": "Mo Renamed"}, "answers": {"wishes": None, "firm": "New & Co"}}
    await platform.api("", "PATCH", f"/v1/registrations/{upgraded['link']}", change)
    note = {"text": "Arrives late.", "add_tags": ["helper", "vip"]}
    await platform.api("acme", "PATCH", f"/v1/registrations/{upgraded['id']}/note", note)
    erased = await platform.register_guest(event, "Erik Erased", "regular", **AT_DOOR)
    await platform.api("acme", "PATCH", f"/v1/registrations/{erased['id']}/note", {"text": "Erik called."})
    await platform.api("acme", "POST", f"/v1/events/{event}/erasures", {"email": "erik@example.org"})
    platform.record_example("", offer=offers[1])
    platform.read_later("", f"/o/{offers[1]}", has=["Dev Days"])


async def _at_the_door(platform: RemotePlatform, event: str, guest: dict[str, Any]) -> None:
    """Record check-ins through the API and from offline phones, a walk-in, and an undone check-in."""
    base = f"/v1/events/{event}"
    rows = await platform.api("acme", "GET", f"{base}/export?by=seat&format=ndjson&status=confirmed")
    items = [
        row for row in map(json.loads, rows.splitlines()) if row["category"] in ("early", "regular", "vip")
    ]
    first, second, third = [row["ticket"] for row in items if row.get("ticket")][:3]
    platform.record_example("checker", event=event, ticket=first)
    scans = [
        {"ticket": first},
        {"ticket": first, "list": "lunch"},
        {"ticket": first, "list": "lunch"},
        {"ticket": second, "list": "day-1"},
        {"ticket": third},
        {"ticket": third, "undo": True},
    ]
    for number, scan in enumerate(scans):
        await platform.api("checker", "POST", f"{base}/check-ins", scan | {"scan_id": f"scan-{number}"})
    walk_in = {"seats": [{"category": "vip"}], "scan_id": "walk-1", "name": "Walt Walk"}
    await platform.api(
        "door", "POST", f"{base}/door-sales", walk_in | {"paid_by": "at_door", "check_in": True}
    )
    link = (await platform.api("acme", "POST", f"{base}/doors", {"label": "North gate"}))["url"]
    await platform.api("acme", "POST", f"{base}/doors", {"label": "Workshop only", "lists": ["rust"]})
    ticket = guest["seats"][0]["number"]
    tickets = (await platform.api("door", "GET", f"{base}/check-ins"))["tickets"]
    holder = next(item["holder"] for item in tickets if item["seat"] == ticket)
    scan = {"seat": ticket, "holder": holder, "registration": guest["id"], "offline": True}
    for name, expected_result in {"Tom": "in", "Tina": "used", "Tim": ""}.items():
        phone = platform.browser()
        await phone.open(link[link.index("/door/") :])
        page = await send(phone, {"name": name})
        config = json.loads(html.unescape(re.findall(r'data-door="([^"]*)"', page)[0]))
        if name == "Tom":
            platform.cookies["phone"] = cookies_of(phone)
            await _box_office(platform, event, phone)
        if expected_result:
            now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
            upload = {"scans": [scan | {"scan_id": f"off-{name}", "scanned_at": now}]}
            response = await phone.client.post(
                f"/door/{event}/scans", json=upload, headers={"x-door": config["csrf"]}
            )
            assert response.json()["results"][0]["result"] == expected_result, response.text
    devices = (await platform.api("acme", "GET", f"{base}/doors"))["devices"]
    (revoked_device,) = [item["id"] for item in devices if item["name"] == "Tim"]
    await platform.api("acme", "DELETE", f"{base}/doors/{revoked_device}")
    platform.read_later("phone", f"/door/{event}/tickets", f"/door/{event}/settings")
    platform.read_later("phone", f"/door/{event}", has=["Dev Days"])
    platform.read_later("", link[link.index("/door/") :], f"/t/{config['short']}/{first}", has=["Dev Days"])


async def _box_office(platform: RemotePlatform, event: str, phone: Browser) -> None:
    """Sell one regular ticket at the box office, paid by card terminal."""
    path = f"/door/{event}/box-office"
    await phone.open(path)
    await send(phone, {"n.regular": "1", "name": "Walter Walker", "action": "terminal"}, path)
    platform.read_later("phone", phone.page.url.path, f"{path}/summary", has=["Dev Days"])


async def _invitations(platform: RemotePlatform, event: str) -> None:
    """Create one declined and one unanswered invitation."""
    path = f"/v1/events/{event}/invitations"
    addresses = "Ines Roth <ines@example.org>, ivo@example.org"
    await platform.api("acme", "POST", path, {"addresses": addresses, "message": "Do come.", "companions": 1})
    unanswered, declined = (
        item["url"].rpartition("/")[2] for item in (await platform.api("acme", "GET", path))["items"]
    )
    await platform.api("", "POST", f"/v1/invitations/{declined}/decline")
    platform.record_example("", invitation=unanswered)
    platform.read_later("", f"/i/{unanswered}", f"/i/{unanswered}/order", f"/i/{declined}", has=["Dev Days"])


async def _messages(platform: RemotePlatform, event: str) -> None:
    """Create a draft message, a sent one, and three scheduled ones."""
    texts = {
        "en": {"subject": "News of {{ title }}", "text": "Hello {{ name }},\n\n{{ link }}"},
        "de": {"subject": "Neues", "text": "Hallo {{ name }}, {{ link }}"},
    }
    sends = [
        None,
        {"when": "now"},
        {"when": "at", "time": "2031-05-01T10:00:00Z"},
        {"when": "before_start", "hours": 48},
        {"when": "after_end", "hours": 24},
    ]
    for send_when in sends:
        message = {"texts": texts, "to": {"category": "regular"}, "guests": False, "send": send_when}
        await platform.api("acme", "POST", f"/v1/events/{event}/messages", message)
    news_texts = {
        "en": {"subject": "Next year", "text": "Hello {{ name }}"},
        "de": {"subject": "Nächstes Jahr", "text": "Hallo {{ name }}"},
        "fr": {"subject": "L'an prochain", "text": "Bonjour {{ name }}"},
    }
    news = {"texts": news_texts, "to": {"followers": True}}
    for send_when in ({"when": "at", "time": "2031-03-01T09:00:00+01:00"}, {"when": "now"}):
        await platform.api("acme", "POST", "/v1/news", news | {"send": send_when})


async def _jobs(platform: RemotePlatform, event: str) -> None:
    """Create bulk action, export and import jobs, one of which is never started, and upload bank files."""
    base = f"/v1/events/{event}"
    people = {"people": {"status": "confirmed"}}

    async def run_job(job: dict[str, Any]) -> None:
        await platform.wait_for_job("acme", job)
        await platform.api("acme", "POST", f"/v1/jobs/{job['id']}/begin")
        ended = await platform.wait_for_job("acme", job)
        assert ended["status"] == "done", ended

    tag = {"action": "add_tag", "tag": "seen", **people}
    await run_job(await platform.api("acme", "POST", f"{base}/actions", tag))
    resend = {"action": "send_tickets", **people}
    await platform.wait_for_job("acme", await platform.api("acme", "POST", f"{base}/actions", resend))
    export = {"format": "csv", **people}
    file = await platform.wait_for_job("acme", await platform.api("acme", "POST", f"{base}/exports", export))
    assert file["file"], file
    rows = b"Attendee;E-Mail;Firm;Agreed\nUla Upload;ula@example.org;Upload Ltd;yes\nBroken;nowhere;;\n"
    upload = await platform.api("acme", "POST", f"{base}/uploads", content=rows, content_type="text/csv")
    columns = {"A": "name", "B": "email", "C": "answers.firm", "D": "answers.terms"}
    mapping = {"columns": columns, "category": "vip"}
    path = f"{base}/uploads/{upload['id']}"
    await run_job(await platform.api("acme", "POST", f"{path}/import", mapping))
    platform.record_example("acme", event=event, upload=upload["id"])
    platform.read_later("owner", f"/console/events/{event}/lists/{upload['id']}", has=["Ula Upload"])
    ambiguous_csv = b"when,sum one,sum two\n2031-01-04,25,10\n"
    path = f"/v1/bank-statements/uploads?event={event}"
    upload = await platform.api("acme", "POST", path, content=ambiguous_csv, content_type="text/csv")
    platform.read_later("acme", f"/v1/bank-statements/uploads/{upload['id']}?event={event}")
    platform.read_later("acme", f"/v1/payment-questions?event={event}")
    platform.read_later("owner", f"/console/events/{event}/payments/files/{upload['id']}", has=["sum one"])
    path = "/v1/bank-statements/uploads"
    upload = await platform.api("acme", "POST", path, content=ambiguous_csv, content_type="text/csv")
    platform.record_example("acme", upload=upload["id"])
    platform.read_later("owner", f"/console/finances/files/{upload['id']}", has=["sum one"])
    platform.read_later("owner", f"/console/events/{event}/export")
