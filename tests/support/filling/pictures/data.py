"""Creates the fictional organizer and events that the manual's screenshots show."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import partial
from typing import Any
from urllib.parse import urlsplit

from tests.support.filling.platform import RemotePlatform

ORGANIZER = "acme"
SALE_START = datetime(2031, 5, 2, 8, tzinfo=UTC)
ORDERS_BY_DAY = (9, 12, 7, 5, 3, 4, 6, 5, 2, 3, 5, 4, 3, 4, 7, 4, 3, 5, 8, 10, 13)
DAY_S = 86_400
FIRST_NAMES = ("Ada", "Ben", "Cleo", "Dario", "Emma", "Finn", "Greta", "Hugo", "Ines", "Jonas", "Kira", "Leo")
SURNAMES = ("Adler", "Berg", "Costa", "Diaz", "Ernst", "Fuchs", "Graf", "Hahn", "Ivens", "Jansen", "Kern")
PRICES_EUR = {"regular": 24, "reduced": 12, "child": 0}
TRANSFER = {"account_holder": "Riverside Culture", "iban": "DE89 3704 0044 0532 0130 00", "days": 14}
SELLER = {"street": "Riverside Park 1", "postal_code": "20457", "city": "Hamburg", "country": "DE"}
FOODS = {"vegetarian": "Vegetarian", "fish": "Fish", "none": "Nothing, thanks"}
DESCRIPTION = """Three bands, one river and a long summer night.

The gates open at six. Bring a blanket, and something warm for later."""
BANK_STATEMENT = b"""Date,Name,Reference,Amount
2031-05-22,Paula Roth,Concert tickets,60.00
2031-05-22,Milan Weber,River night,24.00
"""


async def fill(platform: RemotePlatform) -> dict[str, str]:
    """Create the data, starting at `SALE_START`. Return the values for the scenes' placeholders."""
    owner = await _organization(platform)
    names = await _concert(platform)
    names |= {"forum": await _forum(platform)} | await _repeating_events(platform)
    draft = await platform.create_event(
        ORGANIZER,
        "jazz",
        opened=False,
        **_evening("Jazz in the Boathouse", "2031-09-12", _ticket("regular", "Ticket", 18)),
    )
    books = {"month": f"{SALE_START:%Y-%m}"}
    await platform.wait_for_job(ORGANIZER, await platform.api(ORGANIZER, "POST", "/v1/invoice-books", books))
    link = await platform.api(ORGANIZER, "POST", f"/v1/members/{owner}/links")
    return names | {"draft": f"/console/events/{draft}", "sign_in": urlsplit(link["url"]).path}


async def _organization(platform: RemotePlatform) -> str:
    """Set up the organizer's branding, invoice details and team, and return the owner's id."""
    api = partial(platform.api, ORGANIZER)
    legal = {name: f"https://example.org/{name}" for name in ("imprint", "privacy", "terms")}
    await api("PUT", "/v1/branding", {"name": "Riverside Culture", "contact": "hello@example.org", **legal})
    await api("PUT", "/v1/invoice-details", {"name": "Riverside Culture", "vat_id": "DE123456788", **SELLER})
    team = {"Mary Somers": "owner", "Tom Kilburn": "manager", "Rosa Vidal": "viewer", "Sam Okoro": "door"}
    members = [
        await api("POST", "/v1/members", {"name": name, "email": _address(name), "role": role})
        for name, role in team.items()
    ]
    return str(members[0]["member"]["id"])


async def _concert(platform: RemotePlatform) -> dict[str, str]:
    """Create a concert with three weeks of sales, pending refunds and unmatched payments."""
    api = partial(platform.api, ORGANIZER)
    tickets = (
        _ticket("regular", "Regular", PRICES_EUR["regular"]),
        _ticket("reduced", "Students", PRICES_EUR["reduced"]),
        _ticket("child", "Children", PRICES_EUR["child"]),
        _ticket("boat", "Boat trip", 9) | {"pools": ["boat"], "addon_to": []},
    )
    food = {"key": "food", "label": "What would you like to eat?", "kind": "choice", "scope": "seat"}
    details = {
        "description": DESCRIPTION,
        "pools": [{"key": "room", "capacity": 400}, {"key": "boat", "capacity": 40}],
        "form": {"questions": [food | {"choices": FOODS}]},
        "waitlist": {"size": 100},
        "access_codes": [{"code": "FRIENDS", "discount": {"percent": 20}}],
        "returning": True,
        "refund_steps": [{"hours": 336, "percent": 100}, {"hours": 168, "percent": 50}],
        "unpaid_limit": {},
    }
    concert = _evening("A Night by the River", "2031-06-14", *tickets) | details
    event = await platform.create_event(ORGANIZER, "river-night", **concert)
    orders: list[dict[str, Any]] = []
    for count in ORDERS_BY_DAY:
        for _ in range(count):
            orders.append(await _order(platform, event, len(orders) + 1))
            await platform.later(DAY_S / count)
    for order, iban in ((orders[0], "DE02120300000000202051"), (orders[1], "DE02500105170137075030")):
        await platform.post_action(order["link"], "cancel")
        account = {"account_holder": order["name"], "iban": iban}
        await api("PUT", f"/v1/registrations/{order['id']}/refund-account", account)
    partly_paid = orders[104]  # order number 105, which `_order` left unpaid
    await platform.post_action(partly_paid["id"], "payments", {"amount_minor": 3000}, who=ORGANIZER)
    await api("POST", "/v1/bank-statements", content=BANK_STATEMENT, content_type="text/csv")
    door = await api("POST", f"/v1/events/{event}/doors", {"label": "Main gate"})
    paid = await api("GET", f"/v1/registrations/{orders[-1]['link']}")
    return {
        "concert": f"/console/events/{event}",
        "order": f"/console/events/{event}/people/{partly_paid['id']}",
        "door": urlsplit(door["url"]).path,
        "ticket": paid["registration"]["seats"][0]["ticket"],
    }


async def _order(platform: RemotePlatform, event: str, number: int) -> dict[str, Any]:
    """Place an order for one to four people. From number 70 on, every fifth order stays unpaid."""
    name = f"{FIRST_NAMES[number % len(FIRST_NAMES)]} {SURNAMES[number % len(SURNAMES)]}"
    group = ("regular", "regular", "reduced", "child")[: 1 + number % 4]
    tickets: list[dict[str, Any]] = [
        {"category": ticket_type, "answers": {"food": list(FOODS)[(number + index) % 7 % len(FOODS)]}}
        for index, ticket_type in enumerate(group)
    ]
    for index, ticket in enumerate(tickets[1:], start=1):
        ticket["attendee"] = {
            "name": f"{FIRST_NAMES[(number + 5 * index) % len(FIRST_NAMES)]} {name.split()[1]}"
        }
    contact = {"name": name, "email": _address(name), "locale": "en"}
    order = await platform.register_guest(event, name, *tickets, contact=contact, payment="transfer")
    if number < 70 or number % 5:
        payment = {
            "amount_minor": sum(PRICES_EUR[ticket_type] for ticket_type in group) * 100,
            "source": "transfer",
        }
        await platform.post_action(order["id"], "payments", payment, who=ORGANIZER)
    return order | {"name": name}


async def _forum(platform: RemotePlatform) -> str:
    """Create an event with applications and invitations, and return its console path."""
    question = {"key": "work", "label": "What are you working on?", "kind": "text"}
    forum = _evening("Festival Makers’ Forum", "2031-07-03", _ticket("seat", "Ticket", 0))
    event = await platform.create_event(
        ORGANIZER, "forum", needs_approval=True, form={"questions": [question]}, **forum
    )
    for name, work in (("Yara Haddad", "A street music festival"), ("Piet Smit", "Open-air cinema")):
        await platform.register_guest(event, name, answers={"work": work})
    invited = ", ".join(f"{name} <{_address(name)}>" for name in ("Lena Vogt", "Omar Aziz", "Tess Moran"))
    await platform.api(ORGANIZER, "POST", f"/v1/events/{event}/invitations", {"addresses": invited})
    return f"/console/events/{event}"


async def _repeating_events(platform: RemotePlatform) -> dict[str, str]:
    """Create a five-day course and a series with a pass, and return their console paths."""
    days = {"starts_at": "2031-06-05T18:00", "ends_at": "2031-06-05T20:00", "rule": "FREQ=WEEKLY;COUNT=5"}
    pottery = _evening("Pottery for beginners", "2031-06-05", _ticket("seat", "Course", 120))
    del pottery["starts_at"], pottery["ends_at"]
    pottery |= {"slug": "pottery", "time_zone": "Europe/Berlin", "pools": [{"key": "room", "capacity": 8}]}
    course = (await platform.api(ORGANIZER, "POST", "/v1/events", pottery | {"days": days}))["id"]
    await platform.api(ORGANIZER, "POST", f"/v1/events/{course}/open")
    tour = _evening("Harbour tour", "2031-06-06", _ticket("seat", "Ticket", 15))
    first = await platform.create_event(
        ORGANIZER, "tour", **tour | {"pools": [{"key": "room", "capacity": 12}]}
    )
    rule = {"event": first, "rule": "FREQ=WEEKLY;COUNT=6", "changeable_until": 24}
    series = (await platform.api(ORGANIZER, "POST", "/v1/series", rule))["id"]
    visits = {"visits": 5, "months": 12, "price": {"amount_minor": 6000, "currency": "EUR"}}
    await platform.api(ORGANIZER, "POST", f"/v1/series/{series}/cards", visits)
    for name in ("Uma Rao", "Vito Neri", "Wanda Kos"):
        await platform.register_guest(first, name, "seat", "seat", "seat", payment="transfer")
    return {"course": f"/console/events/{course}", "series": f"/console/series/{series}"}


def _evening(title: str, day: str, *tickets: dict[str, Any]) -> dict[str, Any]:
    return {
        "title": title,
        "venue": "Old Boathouse, Riverside Park",
        "starts_at": f"{day}T19:00",
        "ends_at": f"{day}T23:00",
        "categories": tickets,
        "payment": {"transfer": TRANSFER} if tickets[0]["price"]["amount_minor"] else None,
    }


def _ticket(key: str, title: str, euros: int) -> dict[str, Any]:
    price = {"amount_minor": euros * 100, "currency": "EUR"}
    return {"key": key, "title": title, "pools": ["room"], "price": price, "tax_percent": 19}


def _address(name: str) -> str:
    return f"{name.lower().replace(' ', '.')}@example.org"
