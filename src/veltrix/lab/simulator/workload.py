"""The clients of a simulated cluster: people who register, change and read, organizers, and ticket scanners.

Clients retry unanswered requests with the same idempotency key, at any host. Requests and their times are
recorded for the invariant checks. A link is the secret token that gives a buyer access to a registration.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from veltrix.domain import limits
from veltrix.formats.encoding.wire import rfc3339
from veltrix.lab.simulator.chance import LightRandom
from veltrix.lab.simulator.cluster import NDJSON, SIMULATION_START_MS, Cluster, Host, SimResponse
from veltrix.lab.simulator.exchanges import Exchange, held_until_ms

REQUEST_TIMEOUT_S: Final = 4.0
IMPORT_TIMEOUT_S: Final = 20.0
RATE_PER_S: Final = 14.5
"""The mean number of clients that arrive per simulated second."""
ORGANIZER_SHARE: Final = 0.02
"""The share of clients that act as an organizer."""
ERASING_SHARE: Final = 0.05
"""The share of clients that erase a person's data, in a workload `with_guests`."""
TRIES: Final = 4
"""How often a client tries under faults. Clients without a decision try again once everything is healthy."""
BACKOFF_BASE_S: Final = 2.0
BACKOFF_MAX_S: Final = 8.0
BACKOFF_SHARE: Final = 0.9
"""The share of retries that back off exponentially and respect Retry-After. The others come quickly."""
BURST_SHARE: Final = 0.002
"""The share of clients that start a burst of registrations."""
BURST_SIZES: Final = (10, 20, 40, 150)
"""The possible sizes of a burst of simultaneous registrations."""
IMPORT_SHARE: Final = 0.015
"""The share of clients that import a list of people."""
IMPORT_SIZES: Final = (3, 10, 30, 60)
"""The number of people in an organizer's import."""
FREE: Final = {"amount_minor": 0, "currency": "EUR"}
DECISION_TIMEOUT_S: Final = limits.KEEP_GRANT_S + 20.0
"""The time within which a client must get its decision after the faults end.

It allows for a host that can reach only the coordinator, and so keeps its partition for a while.
"""
START_S: Final = 60
"""Within this time after the start, every partition has adopted its rules."""
RETRY_CONCURRENCY: Final = 20
"""The number of undecided requests that are retried concurrently after the faults have ended."""


@dataclass(slots=True)
class ClientRequest:
    """A request and its response, in virtual seconds. `status` is None without a response."""

    kind: str
    key: str
    event: str
    body: Any
    sent_s: float
    received_s: float = -1.0
    status: int | None = None
    answer: Any = None
    tries: int = 1

    @property
    def is_final(self) -> bool:
        """Whether the response is final, so that no retry is needed.

        For an import, every row must be final.
        """
        if self.kind == "import" and self.status == 200:
            return not any(row.get("result") in ("undecided", "failed") for row in self.answer)
        return self.status is not None and self.status not in (202, 429, 503)

    @property
    def place(self) -> tuple[int, int] | None:
        """Return (partition, offset) of the decision, if the response names them."""
        decision = self.answer.get("decision") if isinstance(self.answer, dict) else None
        return None if decision is None else (decision["partition"], decision["offset"])


@dataclass
class Workload:
    """The people who register, and the events that they register for."""

    cluster: Cluster
    random: LightRandom
    headers: dict[str, str]
    events: list[str] = field(default_factory=list)
    history: list[ClientRequest] = field(default_factory=list)
    links: list[tuple[str, str]] = field(default_factory=list)
    ticket_types: dict[str, list[str]] = field(default_factory=dict)
    retry_until_s: float = math.inf
    """The time at which clients stop retrying. `retry_undecided` resends their requests after the faults."""
    with_guests: bool = False
    """Whether contacts name their guests, and organizers often erase a person's data."""
    _counter: int = 0

    def __post_init__(self) -> None:
        self.organizers = Organizers(self.cluster, self.headers)

    async def publish(self, count: int) -> None:
        """Publish events of different kinds while everything is healthy."""
        for number in range(count):
            spec = self._spec(number)
            created = await self.ask("POST", "/v1/events", spec, self.headers)
            event = created["id"]
            await self.ask("POST", f"/v1/events/{event}/open", None, self.headers)
            self.events.append(event)
            self.ticket_types[event] = [
                ticket_type["key"]
                for ticket_type in spec["categories"]
                if "addon_to" not in ticket_type and "hidden" not in ticket_type
            ]
        # The setup is done, so enable the hooks that inject rare behaviour into the services.
        self.cluster.buggify.is_disabled = False

    async def retry_undecided(self) -> None:
        """Repeat every undecided request until it is decided, once everything is healthy."""
        self.retry_until_s = math.inf
        undecided = iter([request for request in self.history if not request.is_final])
        await asyncio.gather(*(self._retry_requests(undecided) for _ in range(RETRY_CONCURRENCY)))

    async def _retry_requests(self, undecided: Iterator[ClientRequest]) -> None:
        """Repeat requests one after the other."""
        for request in undecided:
            until_s = self.cluster.loop.time() + DECISION_TIMEOUT_S
            while not request.is_final and self.cluster.loop.time() < until_s:
                # These are enough attempts to reach a process that is not paused.
                await self._ask_until_decided(request, max_attempts=40)

    def _spec(self, number: int) -> dict[str, Any]:
        random = self.random
        waitlist = {"size": random.choice([0, 5, 1000]), "mode": random.choice(["strict", "skip"])}
        spec: dict[str, Any] = {
            "slug": f"event-{number}",
            "title": "Event",
            "time_zone": "Europe/Berlin",
            "starts_at": "2031-10-04T19:00",
            "ends_at": "2031-10-04T22:00",
            "pools": [{"key": "main", "capacity": random.choice([3, 20, 200])}],
            "categories": [{"key": "std", "title": "S", "pools": ["main"], "price": FREE}],
        }
        if random.random() < 0.5:  # add a ticket type that needs a seat in two pools
            spec["pools"].append({"key": "dinner", "capacity": random.choice([2, 10, 100])})
            dining = {"key": "dining", "title": "D", "pools": ["main", "dinner"], "price": FREE}
            spec["categories"].append(dining)
        if waitlist["size"]:
            spec["waitlist"] = waitlist | {"promote_after_close": False}
        if random.random() < 0.3:
            spec["holds"] = {"ttl_s": 10}
        return spec

    async def _run_client(self) -> None:
        roll = self.random.random()
        if roll < ORGANIZER_SHARE:
            await self._organize()
        elif self.with_guests and roll > 1 - ERASING_SHARE:
            await self._organize(erase=True)
        elif roll < ORGANIZER_SHARE + BURST_SHARE:
            await self._register_burst()
        elif roll < ORGANIZER_SHARE + BURST_SHARE + IMPORT_SHARE:
            await self._import()
        elif roll < 0.15 and self.links:
            await self._cancel()
        elif roll < 0.25 and self.history:
            await self._repeat(self.random.choice(self.history), change_body=self.random.random() < 0.3)
        else:
            await self._register()

    async def _organize(self, *, erase: bool = False) -> None:
        """Let the organizer act on an event, usually the most popular one."""
        event = self._random_event()
        emails = [
            email
            for request in self.history[-100:]
            if request.kind == "register" and request.event == event
            for email in emails_in(request.body)
        ]
        if not erase:
            await self.organizers.act(self.random, event, emails)
        elif emails:
            await self.organizers.erase(self.random, event, self.random.choice(emails))

    async def _register_burst(self) -> None:
        """Send a burst of simultaneous registrations."""
        event = self._random_event()
        await asyncio.gather(*(self._register(event) for _ in range(self.random.choice(BURST_SIZES))))

    async def _import(self) -> None:
        """Import a list of people."""
        event = self._random_event()
        random = self.random
        people = [self._person(event) for _ in range(random.choice(IMPORT_SIZES))]
        self._counter += 1
        request = ClientRequest(
            "import", f"key-{self._counter:028d}", event, people, self.cluster.loop.time()
        )
        self.history.append(request)
        await self._ask_until_decided(request, TRIES)

    def _person(self, event: str) -> dict[str, Any]:
        """Return a new person's request body."""
        self._counter += 1
        number = self._counter
        random = self.random
        ticket_types = self.ticket_types[event]
        size = random.choice([1, 1, 1, 2, 4])
        tickets: list[dict[str, Any]] = [{"category": random.choice(ticket_types)} for _ in range(size)]
        guest_tickets = tickets[1:] if self.with_guests else []
        for index, ticket in enumerate(guest_tickets, start=1):
            name = f"guest{index}of{number}"
            ticket["attendee"] = {"name": name, "email": f"{name}@example.org"}
        return {
            "contact": {"name": f"Person {number}", "email": f"person{number}@example.org"},
            "seats": tickets,
        }

    def _random_event(self) -> str:
        """Return any event, half of the time the popular one."""
        return self.events[0] if self.random.random() < 0.5 else self.random.choice(self.events)

    async def _register(self, event: str = "") -> None:
        event = event or self._random_event()
        body = self._person(event)
        request = ClientRequest(
            "register", f"key-{self._counter:028d}", event, body, self.cluster.loop.time()
        )
        self.history.append(request)
        await self._ask_until_decided(request, TRIES)
        if request.status == 201:
            self.links.append((request.answer["link"], event))

    async def _repeat(self, original: ClientRequest, *, change_body: bool) -> None:
        """Repeat a request, or send another body under its key."""
        if original.kind != "register":
            return
        body = original.body
        if change_body:
            body = {**body, "contact": {**body["contact"], "name": "Somebody else"}}
        kind = "other body" if change_body else "register"
        request = ClientRequest(kind, original.key, original.event, body, self.cluster.loop.time())
        self.history.append(request)
        await self._ask_until_decided(request, TRIES)

    async def _cancel(self) -> None:
        link, event = self.links.pop(self.random.randrange(len(self.links)))
        self._counter += 1
        request = ClientRequest(
            "cancel", f"key-{self._counter:028d}", event, {"link": link}, self.cluster.loop.time()
        )
        self.history.append(request)
        await self._ask_until_decided(request, TRIES)

    async def _ask_until_decided(self, request: ClientRequest, max_attempts: int) -> None:
        """Retry a request with its idempotency key until it is decided, or `max_attempts` are used up."""
        hosts = self._hosts()
        random = self.random
        first_host = random.randrange(len(hosts))
        for attempt in range(max_attempts):
            host = hosts[(first_host + attempt) % len(hosts)]  # each retry goes to the next host
            path = f"/v1/events/{request.event}/registrations"
            body = request.body
            headers = {"idempotency-key": request.key, "prefer": "wait=3"}
            timeout_s = REQUEST_TIMEOUT_S
            if request.kind == "cancel":
                path = f"/v1/registrations/{request.body['link']}/cancel"
                body = {}
            elif request.kind == "import":
                path = f"/v1/events/{request.event}/imports"
                timeout_s = IMPORT_TIMEOUT_S
                headers = {**self.headers, "idempotency-key": request.key, "content-type": NDJSON}
            client = f"client {random.randrange(50)}"
            response = await self.cluster.request(client, host, "POST", path, body, headers, timeout_s)
            wait_s = 0.0
            if response is not None:
                request.received_s = self.cluster.loop.time()
                request.status, request.answer, wait_s = response
                if request.is_final:
                    return
            request.tries += 1
            wait_s = min(max(wait_s, BACKOFF_BASE_S * 2**attempt), BACKOFF_MAX_S)
            if random.random() >= BACKOFF_SHARE:
                wait_s = 0.25
            wait_s *= 0.5 + random.random()
            if self.cluster.loop.time() + wait_s > self.retry_until_s:
                return
            await asyncio.sleep(wait_s)

    def _hosts(self) -> list[Host]:
        return [host for host in self.cluster.hosts.values() if host.kind == "registration"]

    async def ask(self, method: str, path: str, body: Any, headers: dict[str, str]) -> Any:
        """Send a setup request that must succeed, retrying on 503 until the partitions have their rules."""
        response = None
        for _ in range(START_S):
            response = await self.cluster.request(
                "organizer", self.random.choice(self._hosts()), method, path, body, headers, patience_s=20.0
            )
            if response is None or response.status != 503:
                break
            await asyncio.sleep(1.0)
        assert response is not None and response.status in (200, 201), (
            f"{method} {path} while all is well: {response}"
        )
        return response.value


def emails_in(body: dict[str, Any]) -> list[str]:
    """Return the addresses of everybody whom a registration names, the contact first."""
    attendees = [ticket["attendee"] for ticket in body["seats"] if "attendee" in ticket]
    return [person["email"] for person in (body["contact"], *attendees)]


class Organizers:
    """Organizers who change capacities, texts and times, close and open events, and erase people."""

    def __init__(self, cluster: Cluster, headers: dict[str, str]) -> None:
        self._cluster = cluster
        self._headers = headers
        self._request_count = 0

    async def act(self, random: LightRandom, event: str, emails: list[str]) -> None:
        """Make one random change to an event."""
        roll = random.random()
        if roll < 0.35:
            await self._resize(random, event)
        elif roll < 0.55:
            await self._change_title_or_time(random, event)
        elif roll < 0.75:
            await self._close_a_while(random, event)
        elif roll < 0.77:
            await self._ask(random, "POST", f"/v1/events/{event}/cancel", None)
        elif emails:
            await self.erase(random, event, random.choice(emails))

    async def _resize(self, random: LightRandom, event: str) -> None:
        """Change the capacities, perhaps below what is taken."""
        view = await self._ask(random, "GET", f"/v1/events/{event}", None)
        if view is None:
            return
        pools = [{"key": pool["key"], "capacity": random.choice([1, 5, 50, 300])} for pool in view["pools"]]
        await self._ask(random, "PATCH", f"/v1/events/{event}", {"pools": pools})

    async def _change_title_or_time(self, random: LightRandom, event: str) -> None:
        """Change the title, or the time, about which everybody is notified."""
        change: dict[str, Any] = {"title": f"Event {random.randrange(1000)}"}
        if random.random() < 0.5:
            change = {"starts_at": f"2031-10-04T1{random.randrange(10)}:00"}
        await self._ask(random, "PATCH", f"/v1/events/{event}", change)

    async def _close_a_while(self, random: LightRandom, event: str) -> None:
        if await self._ask(random, "POST", f"/v1/events/{event}/close", None) is not None:
            await asyncio.sleep(random.expovariate(2.0))
            await self._ask(random, "POST", f"/v1/events/{event}/open", None)

    async def erase(self, random: LightRandom, event: str, email: str) -> None:
        """Erase a person from an event."""
        await self._ask(random, "POST", f"/v1/events/{event}/erasures", {"email": email})

    async def _ask(self, random: LightRandom, method: str, path: str, body: Any) -> Any:
        self._request_count += 1
        headers = {
            **self._headers,
            "prefer": "wait=3",
            "idempotency-key": f"organizer-{self._request_count:020d}",
        }
        if method == "GET":
            del headers["idempotency-key"]
        return await ask_until_answered(self._cluster, random, "organizer", method, path, body, headers)


async def ask_until_answered(
    cluster: Cluster,
    random: LightRandom,
    client: str,
    method: str,
    path: str,
    body: Any,
    headers: dict[str, str],
    empty: Any = None,
    *,
    until_s: float = 0.0,
) -> Any:
    """Repeat a request at any process until it is answered. Returns None without an answer or after a
    refusal, and `empty` for a success without a body. It gives up after `TRIES`, but not before `until_s`."""
    tries = 0
    while tries < TRIES or cluster.loop.time() < until_s:
        tries += 1
        hosts = [host for host in cluster.hosts.values() if host.kind == "registration"]
        response = await cluster.request(
            client, random.choice(hosts), method, path, body, headers, REQUEST_TIMEOUT_S
        )
        if response is not None and response.status not in (202, 429, 503):
            value = empty if response.value is None else response.value
            return value if response.status < 300 else None
        await asyncio.sleep(0.5 * random.random())
    return None


DOUBLE_SCAN_SHARE: Final = 0.15
"""The share of tickets shown at two doors at once."""
LEAVE_SHARE: Final = 0.1
"""The share of check-ins that are undone."""
OFFLINE_SHARE: Final = 0.1
"""The share of scans that are uploaded late, by `OFFLINE_S` on average."""
OFFLINE_S: Final = 5.0


class TicketScanners:
    """Scanners at the doors. Each repeats a scan until it is answered.

    Some tickets are shown at two doors at once, some people leave again, and some scans come late from an
    offline scanner. `headers` carry a key that may check in; `recent` has the latest requests that created a
    registration. `lists` are the events' check-in lists.
    """

    def __init__(
        self,
        cluster: Cluster,
        headers: dict[str, str],
        recent: Sequence[Exchange],
        lists: Sequence[str] = (),
    ) -> None:
        self._cluster = cluster
        self._headers = headers
        self._recent = recent
        self._lists = lists
        self._scan_count = 0

    async def scan_order(self, random: LightRandom) -> None:
        """Scan the tickets of a recent registration, one after the other."""
        orders = [exchange.answer["registration"] for exchange in self._recent]
        confirmed = [order for order in orders if order["status"] == "confirmed"]
        if not confirmed:
            return
        order = random.choice(confirmed)
        event = order["event"]
        for ticket_code in [item["ticket"] for item in order["seats"] if "ticket" in item]:
            copies = 2 if random.random() < DOUBLE_SCAN_SHARE else 1
            await asyncio.gather(*(self._scan(random, event, ticket_code) for _ in range(copies)))
            if random.random() < LEAVE_SHARE:
                await self._scan(random, event, ticket_code, undo=True)

    async def _scan(self, random: LightRandom, event: str, ticket_code: str, *, undo: bool = False) -> None:
        self._scan_count += 1
        scan = f"scan-{self._scan_count:020d}"
        body: dict[str, Any] = {"ticket": ticket_code, "scan_id": scan, "undo": undo}
        if self._lists:
            body["list"] = random.choice(self._lists)
        if random.random() < OFFLINE_SHARE:
            body["scanned_at"] = rfc3339(SIMULATION_START_MS + round(self._cluster.loop.time() * 1000))
            await asyncio.sleep(random.expovariate(1 / OFFLINE_S))
        door = f"door {random.randrange(4)}"
        path = f"/v1/events/{event}/check-ins"
        headers = {**self._headers, "prefer": "wait=3", "idempotency-key": scan}
        await ask_until_answered(self._cluster, random, door, "POST", path, body, headers)


TICKET_TYPES: Final = ("std", "dining")
"""The ticket types of the simulated events. Some events lack "dining"."""
CONCURRENT_CHANGE_SHARE: Final = 0.3
"""The share of transfers during which the former holder also tries to change a ticket."""


class ChangingRegistrants:
    """People who change their registration: another ticket type, one ticket less, or a transfer.

    The freed seats go to the waitlist, which thus moves without any cancellation. `recent` has the latest
    requests that created a registration.
    """

    def __init__(self, cluster: Cluster, recent: Sequence[Exchange]) -> None:
        self._cluster = cluster
        self._recent = recent
        self._request_count = 0

    async def change(self, random: LightRandom) -> None:
        """Make one random change."""
        if not self._recent:
            return
        order = random.choice(self._recent).answer
        link = order["link"]
        tickets = order["registration"]["seats"]
        ticket = random.choice(tickets)
        roll = random.random()
        if roll < 0.5:
            await self._move(random, link, ticket)
        elif roll < 0.7 and len(tickets) > 1:
            await self._ask(random, link, "cancel", {"seat": ticket["number"]})
        else:
            await self._transfer(random, link, ticket)

    async def _move(self, random: LightRandom, link: str, ticket: dict[str, Any]) -> None:
        other = next(ticket_type for ticket_type in TICKET_TYPES if ticket_type != ticket["category"])
        await self._ask(random, link, "move", {"seat": ticket["number"], "category": other})

    async def _transfer(self, random: LightRandom, link: str, ticket: dict[str, Any]) -> None:
        """Transfer the registration, or one of its tickets."""
        name = f"friend {self._request_count}"
        body: dict[str, Any] = {
            "contact": {"name": name, "email": f"{name.replace(' ', '')}@example.org"},
        }
        roll = random.random()
        if roll < CONCURRENT_CHANGE_SHARE:
            await asyncio.gather(self._ask(random, link, "transfer", body), self._move(random, link, ticket))
        else:
            if roll < (1 + CONCURRENT_CHANGE_SHARE) / 2:  # half of the remaining transfers
                body["seat"] = ticket["number"]
            await self._ask(random, link, "transfer", body)

    async def _ask(self, random: LightRandom, link: str, action: str, body: dict[str, Any]) -> None:
        self._request_count += 1
        headers = {"idempotency-key": f"holder-{self._request_count:025d}", "prefer": "wait=3"}
        path = f"/v1/registrations/{link}/{action}"
        await ask_until_answered(self._cluster, random, "holder", "POST", path, body, headers)


POLL_COUNT: Final = 3
DEADLINE_JITTER_S: Final = 0.3
"""Holds are confirmed this close to their deadline, before or after it."""
HOLD_WAIT_MAX_S: Final = 700.0
"""Nobody waits for a deadline that is further away: the run would exceed its time limit."""


class Visitors:
    """People who read, confirm a hold at the last moment, or register without an idempotency key.

    `recent` has the latest requests that created a registration.
    """

    def __init__(self, cluster: Cluster, events: list[str], recent: Sequence[Exchange]) -> None:
        self._cluster = cluster
        self._events = events
        self._recent = recent
        self._visitor_count = 0

    async def visit(self, random: LightRandom) -> None:
        """Run one visitor with a random behaviour."""
        self._visitor_count += 1
        name = f"visitor {self._visitor_count}"
        roll = random.random()
        if roll < 0.4:
            await self._read(name, random)
        elif roll < 0.7:
            await self._confirm_late(name, random)
        else:
            await self._register_without_key(name, random)

    async def _read(self, name: str, random: LightRandom) -> None:
        """Read a registration and an event's free seats a few times, at any process."""
        link = random.choice(self._recent).answer["link"] if self._recent else ""
        if link:
            for _ in range(POLL_COUNT):
                strong = random.choice(["", "?consistency=strong"])
                await self._ask(name, random, "GET", f"/v1/registrations/{link}{strong}", None, {})
                await asyncio.sleep(random.expovariate(2.0))
        event = random.choice(self._events)
        for _ in range(POLL_COUNT):
            await self._ask(name, random, "GET", f"/v1/events/{event}/seats", None, {})
            await asyncio.sleep(random.expovariate(2.0))

    async def _confirm_late(self, name: str, random: LightRandom) -> None:
        """Confirm a hold right before or after its deadline."""
        held = [
            (until_ms, exchange.answer["link"])
            for exchange in self._recent
            if (until_ms := held_until_ms(exchange)) is not None
        ]
        if not held:
            return
        until_ms, link = random.choice(held)
        at_s = (until_ms - SIMULATION_START_MS) / 1000 + random.uniform(-DEADLINE_JITTER_S, DEADLINE_JITTER_S)
        if (wait_s := at_s - self._cluster.loop.time()) > HOLD_WAIT_MAX_S:
            return
        await asyncio.sleep(max(0.0, wait_s))
        headers = {"idempotency-key": f"confirm-{self._visitor_count:024d}", "prefer": "wait=3"}
        await self._ask(name, random, "POST", f"/v1/registrations/{link}/confirm", {}, headers)

    async def _register_without_key(self, name: str, random: LightRandom) -> None:
        """Register once without an idempotency key. After a 202, ask for the decision."""
        body = {
            "contact": {"name": name, "email": f"{name.replace(' ', '')}@example.org"},
            "seats": [{"category": "std"}],
        }
        event = random.choice(self._events)
        headers = {"prefer": "wait=3"}
        response = await self._ask(name, random, "POST", f"/v1/events/{event}/registrations", body, headers)
        for _ in range(POLL_COUNT):
            if response is None or response.status != 202:
                return
            response = (
                await self._ask(name, random, "GET", response.value["location"], None, headers) or response
            )

    async def _ask(
        self, name: str, random: LightRandom, method: str, path: str, body: object, headers: dict[str, str]
    ) -> SimResponse | None:
        hosts = [host for host in self._cluster.hosts.values() if host.kind == "registration"]
        host: Host = random.choice(hosts)
        return await self._cluster.request(name, host, method, path, body, headers, REQUEST_TIMEOUT_S)
