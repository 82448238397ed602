"""Sends the requests of a random payment scenario (story) as the organizer or as a buyer, and records what
each person was shown.
"""

from __future__ import annotations

import email
import json
import re
import uuid
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta
from random import Random
from typing import Any

from tests.support.money_stories.snapshot import Books, Event, Json, Registration, Snapshot, read_snapshot
from tests.support.money_stories.transport import Response, Transport
from tests.support.money_stories.world import ORGANIZER_IBAN, Person, Purchase, World

PRICES = {"std": 4000, "vip": 7000, "kid": 2000, "meal": 1500, "parking": 900}
"""The price of each ticket type and add-on. All amounts are in cents."""
TAX_PERCENT = {"std": 19, "vip": 19, "kid": 7, "meal": 7, "parking": 19}
TICKETS, ADDONS = ("std", "vip", "kid"), ("meal", "parking")
FAMILY = {"key": "family", "price": {"amount_minor": 9500}, "tax_percent": 19, "admits": 3, "pools": ["room"]}
GIFT = {"key": "gift", "price": {"amount_minor": 2500}, "admits": 0, "pools": []}
REFUND_PERCENT = {"100 % refund": 100, "50 % refund": 50, "no refund terms": 0, "not returnable": 0}
REFUND_HOURS = 24
"""The refund terms apply until this many hours before the event."""
DISCOUNT_CODE = "SPRING-SALE"
LIMITED_CODE, LIMITED_USES, LIMITED_PRICE = "FIRST-TWO", 2, 1111
"""A code with limited uses. No other discount gives its price, so tickets bought with it can be counted."""
VENUE_FEATURES = ("seats", "slots", "limited code", "box office")
HALL_SEATS, SLOT_CAPACITY, TOUR_PRICE = 6, 4, 1200
SLOTS = {"entry": ("entry/1", "entry/2"), "tour": ("tour/1", "tour/2")}
OCCURRENCES = 3
"""The number of dates in a series."""
DAYS = 7
"""The number of days, one per week, of an event with several days."""
ADMISSIONS = ("open", "open", "approval", "draw", "waitlist")
"""The admission modes to choose from at random. "open" is listed twice to make it more likely."""
DRAW_DAYS = 2
"""The number of days from the story's start until a draw (ticket lottery) closes."""
PASS_VISITS, PASS_PRICE = 3, 9000
SELLER = {
    "name": "Example Society",
    "street": "1 Road",
    "postal_code": "10115",
    "city": "Berlin",
    "country": "DE",
    "vat_id": "DE123456788",
}
LINK = re.compile(r'(?:/r/|"link":")([a-z0-9]{30,})')
"""Finds the secret token of a registration or order in a page, mail or JSON response."""
ORDER_LINK = "c1"
"""The prefix of an order link, which a former holder keeps after transferring the tickets."""
JOB_WAITS_MAX = 10
"""How often an export job is polled before the story fails."""


class ServerError(Exception):
    """A 5xx response, or a refusal of a request that must succeed."""


@dataclass(frozen=True)
class Setup:
    """The event settings of one story."""

    kind: str
    """One of "event", "series", "course" and "pass"."""
    terms: str
    """The refund terms, as a key of `REFUND_PERCENT`."""
    starts_in_days: int
    transfer_days: int
    """The time allowed for a bank transfer."""
    has_days: bool = False
    """Whether the event has several days."""
    admission: str = ""
    """Empty, or one of `ADMISSIONS`. Each also enables quantity discounts, prorating and grace periods."""
    venue: tuple[str, ...] = ()
    """A subset of `VENUE_FEATURES`."""
    separate_invoices: bool = False
    is_gala: bool = False
    """Whether the story has group tickets, donations and check-ins."""

    def __str__(self) -> str:
        return (
            f"{self.kind}{' with days' * self.has_days}, {self.terms}, starts in {self.starts_in_days} days, "
            f"{self.transfer_days} days for bank transfers"
            f"{f', admission: {self.admission}' * bool(self.admission)}"
            f"{''.join(f', {feature}' for feature in self.venue)}"
            f"{', separate invoices' * self.separate_invoices}"
            f"{', gala' * self.is_gala}"
        )


@dataclass
class Actor:
    """A person who acts on a registration through its link, or the organizer (no `person`) through its id."""

    person: Person | None
    ref: str
    """The person's link token or, for the organizer, the registration's id."""
    registration: Registration

    def __str__(self) -> str:
        if self.person is None:
            return f"The organizer, for {self.registration.holder} at {self.registration.event},"
        return f"{self.person}, at {self.registration.event},"

    @property
    def purchase(self) -> Purchase:
        return self.registration.holder.purchase

    @property
    def path(self) -> str:
        return f"/v1/registrations/{self.ref}"


@dataclass
class FormerHolder:
    """A person who has transferred all tickets, and now acts through an order link."""

    person: Person
    ref: str

    def __str__(self) -> str:
        return f"{self.person}, by an order link,"

    @property
    def purchase(self) -> Purchase:
        return self.person.purchase

    @property
    def path(self) -> str:
        return f"/v1/registrations/{self.ref}"


@dataclass
class SeenContent:
    """A page, response or mail that a person saw. `address` is set for a mail."""

    person: Person
    where: str
    text: str
    address: str = ""


class Player:
    """The client and state of one story."""

    def __init__(self, transport: Transport, setup: Setup, seed: int) -> None:
        self.transport, self.setup = transport, setup
        self.world = World(transport.provider, f"{transport.organizer}.example.org")
        self.started = transport.now()
        self.events: list[Event] = []
        self.pass_ticket_type = ""
        self.snapshot = Snapshot(self.world)
        self.sightings: list[SeenContent] = []
        """What people were shown during the current step."""
        self.transfer_parties: set[Person] = set()
        """The people involved in a ticket transfer during the current step."""
        self.link_owners: dict[str, Person] = {}
        """The first person who saw each link."""
        self.ticket_owners: dict[str, Person] = {}
        self.registrations_by_link: dict[str, Registration] = {}
        self.former_holders: list[FormerHolder] = []
        self.paid_tickets: set[tuple[str, int, int]] = set()
        """The (registration id, number, price) of the tickets that were seen while nothing was due."""
        self.journal_rows: dict[str, Json] = {}
        """Each row of the accounting journal as it was first read, by id."""
        self.closed_months: dict[str, Books] = {}
        self.narration: list[str] = []
        self.responses = Counter[str]()
        self._keys = Random(f"{transport.organizer} {seed}")

    @property
    def occurrences(self) -> list[Event]:
        return self.events[:OCCURRENCES]

    def narrate(self, line: str) -> None:
        self.narration.append(line)

    def entry_time(self, choose: Callable[[Iterable[str]], str]) -> Json:
        """Return the field that a new ticket needs in a story with slots."""
        return {"slot": choose(SLOTS["entry"])} if "slots" in self.setup.venue else {}

    # Requests

    async def request(self, person: Person | None, method: str, path: str, body: Any = None) -> Response:
        """Send a request as `person`, or as the organizer if None. `body` is JSON or a bank statement."""
        headers = {"accept-language": "en"}
        if person is None:
            headers["authorization"] = f"Bearer {self.transport.api_key}"
        if method != "GET":
            headers["idempotency-key"] = str(uuid.UUID(bytes=self._keys.randbytes(16), version=4))
            headers["content-type"] = "text/csv" if isinstance(body, bytes) else "application/json"
        if path.startswith("/r/"):
            headers["content-type"] = "application/x-www-form-urlencoded"
        content = body if isinstance(body, bytes) else b"" if body is None else json.dumps(body).encode()
        response = await self._send(method, path, headers, content)
        if person is not None:
            self.record_seen(SeenContent(person, f"{method} {_route(path)}", response.content.decode()))
        return response

    async def attempt(
        self, person: Person | None, path: str, body: Any = None, method: str = "POST"
    ) -> Response:
        """Request a change that may be refused, and note any refusal in the story's last line."""
        response = await self.request(person, method, path, body)
        self.responses["accepted" if response.ok else response.problem] += 1
        if not response.ok:
            self.narration[-1] += f" [refused: {response.problem}]"
        return response

    async def request_ok(self, method: str, path: str, body: Any = None) -> Response:
        response = await self.request(None, method, path, body)
        if not response.ok:
            raise ServerError(f"{method} {_route(path)}: {response.content.decode()[:300]}")
        return response

    async def read(self, path: str) -> Json:
        return (await self.request_ok("GET", path)).json

    async def _send(self, method: str, path: str, headers: dict[str, str], content: bytes) -> Response:
        response = await self.transport.request(method, path, headers, content)
        if response.status >= 500:
            errors = "\n".join(self.transport.new_errors())
            raise ServerError(f"{method} {_route(path)}: {response.status} {response.problem}\n{errors}")
        return response

    def record_seen(self, sighting: SeenContent) -> None:
        self.sightings.append(sighting)
        for link in LINK.findall(sighting.text):
            if link not in self.link_owners:
                self.link_owners[link] = sighting.person
                sighting.person.links.append(link)

    # Observing

    async def settle(self) -> None:
        """Deliver the provider's webhooks, wait until the platform is idle, and deliver its mails."""
        provider = self.world.provider
        while provider.notices:
            _, headers, body = provider.notices.pop(0)
            path = f"/payment-notices/{provider.name}/{self.transport.organizer}"
            await self._send("POST", path, headers, body)
        await self.transport.settle()
        for address, content in await self.transport.new_mails():
            message = email.message_from_bytes(content)
            parts = [part for part in message.walk() if part.get_content_maintype() == "text"]
            text = "\n".join(part.get_payload(decode=True).decode() for part in parts)
            self.record_seen(
                SeenContent(
                    self.world.find_person(address), f"the mail {message['subject']!r}", text, address
                )
            )

    async def refresh_snapshot(self) -> Snapshot:
        """Wait until the platform is idle and take a snapshot. Retry if it did more work meanwhile."""
        before = self.snapshot
        while self.snapshot is before or await self.transport.has_new_activity(0):
            await self.settle()
            self.snapshot = await read_snapshot(self.read, self.world, self.events)
        self.journal_rows = {row["id"]: row for row in self.snapshot.journal} | self.journal_rows
        paid_before = {registration.id: registration.amount("paid") for registration in before.registrations}
        for registration in self.snapshot.registrations:
            if registration.amount("paid") < paid_before.get(registration.id, 0):
                self.paid_tickets = {key for key in self.paid_tickets if key[0] != registration.id}
            if registration.amount("due") <= 0:
                self.paid_tickets |= {
                    ticket_key(registration, ticket) for ticket in registration.active_items
                }
        return self.snapshot

    async def open_links(self) -> None:
        """Open every person's links through the API.

        If a purchase involves several people, whose data could be mixed up, also read the related pages and
        lists.
        """
        events = {event.id: event for event in self.events}
        self.former_holders = []
        for person in self.world.people:
            for link in person.links:  # grows if a response has another link
                response = await self.request(person, "GET", f"/v1/registrations/{link}?consistency=strong")
                self.registrations_by_link.pop(link, None)
                if response.ok and not person.is_group_member:  # a member has no order to act on
                    data = response.json["registration"]
                    self.registrations_by_link[link] = Registration(data, events[data["event"]], person)
                if len(person.purchase.people) > 1:
                    await self._browse(person, link)

    async def _browse(self, person: Person, link: str) -> None:
        page = await self.request(person, "GET", f"/r/{link}?lang=en")
        is_order_link = page.ok and link.startswith(ORDER_LINK)
        if is_order_link:
            self.former_holders.append(FormerHolder(person, link))
        lists = {
            "invoices": person.purchase.invoice_requested,
            "dates": self.setup.kind != "event",
            "other-dates": self.setup.kind != "event",
            "visits": self.setup.kind == "pass",
        }
        for name in (
            name
            for name, relevant in lists.items()
            if relevant and (is_order_link or link in self.registrations_by_link)
        ):
            await self.request(person, "GET", f"/v1/registrations/{link}/{name}")

    def holder_actors(self) -> list[Actor]:
        """Return an actor for each working link."""
        return [Actor(view.holder, link, view) for link, view in self.registrations_by_link.items()]

    def organizer_actors(self) -> list[Actor]:
        """Return an organizer actor for each registration."""
        return [Actor(None, registration.id, registration) for registration in self.snapshot.registrations]

    async def export_accounting(self, month: str) -> Books:
        """Export the accounting workbook of a month, and return it."""
        job = (await self.request_ok("POST", "/v1/invoice-books", {"month": month, "files": False})).json
        for _ in range(JOB_WAITS_MAX):
            if job["status"] == "done":
                return Books(job, (await self.request_ok("GET", f"/v1/jobs/{job['id']}/file")).content)
            await self.transport.settle()
            job = await self.read(f"/v1/jobs/{job['id']}")
        raise ServerError(f"the books of {month} are {job['status']}: {job['problem']}")

    def months(self) -> list[str]:
        """Return all months of the story, including the present one."""
        months = []
        moment = self.started
        while moment <= self.transport.now():
            months.append(f"{moment:%Y-%m}")
            moment = next_month(moment)
        return months

    # Setting up

    async def set_up(self) -> None:
        self.narrate(f"-- The organizer has an account at {self.world.provider.name.title()}.")
        await self.request_ok("PUT", "/v1/payment-account", self.world.provider.account)
        await self.request_ok("PUT", "/v1/invoice-details", SELLER)
        first = (await self.request_ok("POST", "/v1/events", self._with_venue(self._event_body()))).json["id"]
        await self.request_ok("POST", f"/v1/events/{first}/open")
        if self.setup.kind == "event":
            self.events = [Event(first, "the event")]
            return
        body = {"event": first, "rule": f"FREQ=WEEKLY;INTERVAL=4;COUNT={OCCURRENCES}", "open": True}
        body |= {"changeable_until": 2, "only_together": self.setup.kind == "course"}
        series = (await self.request_ok("POST", "/v1/series", body)).json["id"]
        await self.settle()
        occurrences = (await self.read(f"/v1/series/{series}/dates"))["items"]
        self.events = [Event(item["event"], f"date {number}") for number, item in enumerate(occurrences, 1)]
        if self.setup.kind == "pass":
            offer = {"visits": PASS_VISITS, "months": 12, "price": {"amount_minor": PASS_PRICE}}
            sale = (await self.request_ok("POST", f"/v1/series/{series}/cards", offer)).json
            self.events.append(Event(sale["event"], "the pass"))
            self.pass_ticket_type = sale["offers"][0]["category"]
            await self.settle()

    def occurrence_start(self, event: Event) -> datetime:
        days = self.setup.starts_in_days + 28 * self.events.index(event)
        return (self.started + timedelta(days)).replace(hour=19, minute=0, second=0, microsecond=0)

    def _event_body(self) -> Json:
        day = self.started.date() + timedelta(self.setup.starts_in_days)
        percent = REFUND_PERCENT[self.setup.terms]
        ticket_types = [
            {"key": key, "title": key, "price": {"amount_minor": price}, "tax_percent": TAX_PERCENT[key]}
            | {"pools": ["room"]}
            | ({"addon_to": []} if key in ADDONS else {})
            for key, price in PRICES.items()
        ]
        account = {"account_holder": SELLER["name"], "iban": ORGANIZER_IBAN, "days": self.setup.transfer_days}
        times = {"starts_at": f"{day}T19:00", "ends_at": f"{day}T21:00"}
        return {
            "slug": "evening",
            "title": "Evening",
            "time_zone": "UTC",
            **({"days": times | {"rule": f"FREQ=WEEKLY;COUNT={DAYS}"}} if self.setup.has_days else times),
            "pools": [{"key": "room", "capacity": 99}],
            "categories": ticket_types,
            "access_codes": [{"code": DISCOUNT_CODE, "discount": {"percent": 17}}],
            "payment": {"online": {"minutes": 600}, "at_door": True, "transfer": account},
            "passing_on": True,
            "separate_invoices": self.setup.separate_invoices,
            "returning": self.setup.terms != "not returnable",
            "refund_steps": [{"hours": REFUND_HOURS, "percent": percent}] if percent else [],
        } | self._admission_settings()

    def _with_venue(self, event: Json) -> Json:
        if "limited code" in self.setup.venue:
            code = {"code": LIMITED_CODE, "uses": LIMITED_USES, "categories": ["std"], "locks": False}
            event["access_codes"].append(code | {"discount": {"price_minor": LIMITED_PRICE}})
        if "slots" in self.setup.venue:
            tour = {"key": "tour", "price": {"amount_minor": TOUR_PRICE}, "tax_percent": 7, "addon_to": []}
            event["categories"].append(tour | {"pools": ["room"]})
            row = {"minutes": 30, "count": 2, "capacity": SLOT_CAPACITY} | (
                {"day": "day-2"} if self.setup.has_days else {}
            )
            event["programme"] = [
                {"time": time, "title": key, "slots": row | {"key": key, "categories": ticket_types}}
                for key, time, ticket_types in (("entry", "19:00", TICKETS), ("tour", "20:00", ["tour"]))
            ]
        if "seats" in self.setup.venue:
            event |= self.capacity_settings(min(HALL_SEATS, event["pools"][0]["capacity"]))
            for ticket_type in event["categories"]:
                ticket_type["pools"] = ["extras" if "addon_to" in ticket_type else "room"]
        if self.setup.is_gala:
            event["categories"] += [FAMILY, GIFT]
            for entry in event.get("programme", ())[:1]:
                entry["slots"]["categories"] += ("family",)
        return event

    def capacity_settings(self, tickets: int) -> Json:
        room = {"key": "room", "capacity": tickets}
        if "seats" not in self.setup.venue:
            return {"pools": [room]}
        return {
            "pools": [room, {"key": "extras", "capacity": 99}],
            "hall": f"[room]\nA: 1-{tickets}",
            "choose_spots": True,
        }

    def _admission_settings(self) -> Json:
        if not self.setup.admission:
            return {}
        scarce = {"pools": [{"key": "room", "capacity": 4}], "waitlist": {"size": 9}}
        draw = {"closes_at": (self.started + timedelta(DRAW_DAYS)).isoformat(), "beacon": False}
        settings = {
            "approval": scarce | {"needs_approval": True},
            "draw": scarce | {"draw": draw},
            "waitlist": scarce,
        }
        return settings.get(self.setup.admission, {}) | {
            "prorated": True,
            "transfers_in_time": True,
            "transfer_grace_days": 7,
            "quantity_discounts": [
                {"min_tickets": 2, "percent": 20, "categories": ["std", "kid"]},
                {"min_tickets": 3, "percent": 10, "all_tickets": True},
            ],
        }


def next_month(moment: datetime) -> datetime:
    """Return the first instant of the following month."""
    first = moment.replace(day=1, hour=0, minute=0, second=0, microsecond=0)
    return (first + timedelta(32)).replace(day=1)


def ticket_key(registration: Registration, ticket: Json) -> tuple[str, int, int]:
    return registration.id, ticket["number"], ticket["price"]["amount_minor"]


def _route(path: str) -> str:
    """Return a path without ids, links and query."""
    return re.sub(r"[\w-]{20,}(?<!-problems)", "…", path.partition("?")[0])
