"""An in-memory fake of the registration API with injectable faults, for testing the load generator.

It decides requests immediately, in the order in which it reads them.
"""

import asyncio
import json
from collections import Counter
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any

import httptools

KEY = "vk_test_secret"
Json = dict[str, Any]


@dataclass
class Faults:
    """The faults to inject. An integer n triggers the fault every n-th time, and 0 disables it."""

    oversell: bool = False
    oversell_quietly: bool = False  # oversell, but report counts within the capacity
    pools_lie: bool = False  # report one taken seat too few
    double_duplicate: int = 0  # process a retried request again
    double_person: bool = False  # ignore the limit of one registration per address
    same_seat: int = 0  # reuse a ticket number
    accept_other_body: bool = False  # accept a reused idempotency key with a different body
    other_answer_on_retry: bool = False
    lose: int = 0  # acknowledge a registration without storing it
    swap_name: int = 0  # store a wrong name
    forget_cancel: bool = False  # acknowledge a cancellation without applying it
    offsets_fall: bool = False  # number the commands in descending order
    swap_offsets: int = 0
    overtake: int = 0  # confirm regardless of the capacity and the waitlist
    wrong_promotion: bool = False  # promote from the end of the waitlist
    refuse_with_room: int = 0  # respond with "full" even if seats are free
    undecided: int = 0  # respond with 202 and a URL to poll
    undecided_forever: bool = False
    throttle: int = 0  # respond with 429
    unavailable: int = 0  # respond with 503
    hang: int = 0  # never respond
    reset: int = 0  # abort the connection
    error: int = 0  # respond with 500
    garbage: int = 0  # respond with HTML instead of JSON
    close_after: int = 0  # close the connection after responding
    in_small_pieces: bool = False  # send chunked responses in several writes


@dataclass
class FakeRegistration:
    """A stored registration. `need` counts the seats that it requires from each capacity pool."""

    id: str
    offset: int
    status: str
    email: str
    name: str
    seats: list[Json]
    need: Counter[str]


@dataclass
class FakeServer:
    """The state and the request handlers of a server with a single event."""

    faults: Faults = field(default_factory=Faults)
    one_per_email: bool = True
    strict: bool = True
    """Whether newcomers must queue behind waitlisted registrations, even if they would fit."""
    spec: Json = field(default_factory=dict)
    """The event's settings."""
    next_offset: int = 1
    next_ticket_number: int = 1
    registrations: Json = field(default_factory=dict)
    answers: Json = field(default_factory=dict)
    """The request body, status and response for each idempotency key."""
    deferred: Json = field(default_factory=dict)
    """The final status and response for each URL that a 202 told the client to poll."""
    fault_counters: Counter[str] = field(default_factory=Counter)
    connections: int = 0
    locales: set[str] = field(default_factory=set)
    listener: asyncio.Server | None = None

    def triggers(self, name: str) -> bool:
        """Count an opportunity for the named fault, and return whether it occurs now."""
        n: int = getattr(self.faults, name)
        if not n:
            return False
        self.fault_counters[name] += 1
        return self.fault_counters[name] % n == 0

    def capacity(self, pool: str) -> int:
        """Return the capacity that decisions use, which the oversell faults double."""
        real: int = next(spec["capacity"] for spec in self.spec["pools"] if spec["key"] == pool)
        return real * 2 if self.faults.oversell or self.faults.oversell_quietly else real

    def taken(self) -> Counter[str]:
        """Return the number of confirmed seats in each pool."""
        taken: Counter[str] = Counter()
        for registration in self.registrations.values():
            if registration.status == "confirmed":
                taken.update(registration.need)
        return taken

    def fits(self, need: Counter[str]) -> bool:
        """Return whether every pool has enough free seats for `need`."""
        taken = self.taken()
        return all(taken[pool] + seats <= self.capacity(pool) for pool, seats in need.items())

    def is_short(self, demand: Counter[str], need: Counter[str]) -> bool:
        """Return whether a pool in `need` has too few free seats for a waitlisted registration's `demand`."""
        taken = self.taken()
        return any(taken[pool] + demand[pool] > self.capacity(pool) for pool in need if pool in demand)

    def waiting(self) -> list[FakeRegistration]:
        """Return the waitlisted registrations in arrival order."""
        registrations = [
            registration
            for registration in self.registrations.values()
            if registration.status == "waitlisted"
        ]
        return sorted(registrations, key=lambda registration: registration.offset)

    def offset(self) -> int:
        """Return the log offset of the next command."""
        self.next_offset += 1
        if self.faults.offsets_fall:
            return 1_000_000 - self.next_offset
        if self.triggers("swap_offsets"):
            self.next_offset += 3
            return self.next_offset - 1
        if self.faults.swap_offsets and self.fault_counters["swap_offsets"] % self.faults.swap_offsets < 3:
            return self.next_offset - 2
        return self.next_offset

    def register(self, body: Json) -> tuple[int, Json]:
        """Decide a registration."""
        offset = self.offset()
        contact, email = body["contact"], body["contact"]["email"]
        need: Counter[str] = Counter()
        for ticket in body["seats"]:
            ticket_type = next(spec for spec in self.spec["categories"] if spec["key"] == ticket["category"])
            need.update(ticket_type["pools"])
        active = [
            existing
            for existing in self.registrations.values()
            if existing.email == email and existing.status != "cancelled"
        ]
        if self.one_per_email and active and not self.faults.double_person:
            return self.refused("already_registered", offset)
        must_queue = self.strict and any(self.is_short(waiting.need, need) for waiting in self.waiting())
        if self.triggers("refuse_with_room"):
            return self.refused("full", offset)
        if (self.fits(need) and not must_queue) or self.triggers("overtake"):
            status = "confirmed"
        elif self.spec["waitlist"] is None or any(self.capacity(pool) < need[pool] for pool in need):
            return self.refused("full", offset)
        elif len(self.waiting()) >= self.spec["waitlist"]["size"]:
            return self.refused("waitlist_full", offset)
        else:
            status = "waitlisted"
        tickets = []
        for ticket in body["seats"]:
            number = (
                self.next_ticket_number - 1
                if self.next_ticket_number > 1 and self.triggers("same_seat")
                else self.next_ticket_number
            )
            tickets.append({"number": number, "category": ticket["category"], "status": "active"})
            self.next_ticket_number += 1
        registration = FakeRegistration(
            f"reg_{offset:032x}", offset, status, email, contact["name"], tickets, need
        )
        response = self.accepted(registration, offset)
        if not self.triggers("lose"):
            self.registrations[registration.id] = registration
        if self.triggers("swap_name"):
            registration.name = "Somebody Else"
        return 201, response

    def accepted(self, registration: FakeRegistration, offset: int) -> Json:
        """Return the response body for an accepted command."""
        return {
            "registration": {
                "id": registration.id,
                "event": self.spec["id"],
                "status": registration.status,
                "arrival": f"0.{registration.offset}",
                "seats": registration.seats,
                "version": 1,
            },
            "link": f"r1{registration.id[4:]}",
            "decision": {"partition": 0, "offset": offset},
        }

    @staticmethod
    def refused(refusal: str, offset: int) -> tuple[int, Json]:
        """Return the status and body for a refused command."""
        problem = {"type": f"urn:veltrix:problem:{refusal}", "title": refusal, "status": 409}
        return 409, {**problem, "refusal": refusal, "decision": {"partition": 0, "offset": offset}}

    def cancel(self, link: str) -> tuple[int, Json]:
        """Cancel a registration and promote from the waitlist."""
        offset = self.offset()
        registration = self.registrations.get("reg_" + link[2:])
        if registration is None:
            return self.refused("unknown_registration", offset)
        response = self.accepted(
            FakeRegistration(
                registration.id,
                registration.offset,
                "cancelled",
                "",
                "",
                registration.seats,
                registration.need,
            ),
            offset,
        )
        if not self.faults.forget_cancel:
            registration.status = "cancelled"
        self.promote()
        return 200, response

    def promote(self) -> None:
        """Confirm the waitlisted registrations that fit."""
        waiting = self.waiting()
        for registration in reversed(waiting) if self.faults.wrong_promotion else waiting:
            if self.fits(registration.need):
                registration.status = "confirmed"

    def post(self, path: str, headers: Json, body: Json) -> tuple[int, Json]:
        """Handle a command, or replay the stored response for its idempotency key."""
        key = headers.get("idempotency-key", "")
        fingerprint = json.dumps(body)
        if "contact" in body:
            self.locales.add(body["contact"]["locale"])
        if key in self.answers and not (path.endswith("registrations") and self.triggers("double_duplicate")):
            stored_fingerprint, status, response = self.answers[key]
            if stored_fingerprint != fingerprint and not self.faults.accept_other_body:
                return 422, {"type": "urn:veltrix:problem:key_reused", "title": "key reused", "status": 422}
            if self.faults.other_answer_on_retry and "registration" in response:
                response = {**response, "registration": {**response["registration"], "status": "held"}}
            return status, response
        if path.endswith("/cancel"):
            status, response = self.cancel(path.split("/")[3])
        else:
            status, response = self.register(body)
        self.answers[key] = (fingerprint, status, response)
        return status, response

    def export(self) -> bytes:
        """Return all registrations as newline-delimited JSON."""
        rows = [
            {
                "id": registration.id,
                "arrival": f"0.{registration.offset}",
                "status": registration.status,
                "seats": registration.seats,
                "contact": {"name": registration.name, "email": registration.email},
            }
            for registration in sorted(
                self.registrations.values(), key=lambda registration: registration.offset
            )
        ]
        return b"".join(json.dumps(row).encode() + b"\n" for row in rows)

    def seats(self) -> Json:
        """Return the availability response: capacity, taken and free seats of each pool."""
        taken = self.taken()
        pools = []
        for pool in self.spec["pools"]:
            number = taken[pool["key"]] - (1 if self.faults.pools_lie else 0)
            if self.faults.oversell_quietly:
                number = min(number, pool["capacity"])
            free = max(0, pool["capacity"] - number)
            pools.append({"key": pool["key"], "capacity": pool["capacity"], "taken": number, "free": free})
        as_of = {"partition": 0, "offset": 2_000_000 if self.faults.offsets_fall else self.next_offset}
        return {"event": self.spec["id"], "as_of": as_of, "pools": pools, "waiting": len(self.waiting())}

    def respond(self, method: str, path: str, headers: Json, body: bytes) -> tuple[int, Json | bytes, Json]:
        """Return status, body and headers. Status 0 resets the connection, and -1 never responds."""
        path = path.partition("?")[0]
        if path.startswith("/v1/decisions/"):
            if self.faults.undecided_forever:
                return 202, {"status": "undecided"}, {"Location": path}
            return (*self.deferred[path], {})
        public = path.endswith(("/registrations", "/cancel")) or (method == "GET" and "export" not in path)
        if not public and headers.get("authorization") != f"Bearer {KEY}":
            return 401, {"title": "unauthorized", "status": 401}, {}
        if path == "/v1/events":
            self.spec = {**json.loads(body), "id": "evt_" + "0" * 32}
            self.spec["one_per_email"] = self.one_per_email = bool(self.spec["one_per_email"])
            return 201, {"event": self.spec}, {}
        if path.endswith("/open"):
            return 200, {"event": self.spec}, {}
        if path.endswith("/export"):
            return 200, self.export(), {}
        if path.endswith("/seats"):
            return 200, self.seats(), {}
        if method != "POST":
            return 200, json.loads(body or "{}") if path == "/v1/website" else self.spec, {}
        for name, status in (
            ("reset", 0),
            ("hang", -1),
            ("throttle", 429),
            ("unavailable", 503),
            ("error", 500),
        ):
            if self.triggers(name):
                return status, {"title": name, "status": status}, {"Retry-After": "1"}
        if self.triggers("garbage"):
            return 201, b"<html>", {}
        status, response = self.post(path, headers, json.loads(body))
        if self.triggers("undecided"):
            location = f"/v1/decisions/d1{len(self.deferred)}"
            self.deferred[location] = (200 if status == 201 else status, response)
            return 202, {"status": "undecided", "location": location}, {"Location": location}
        return status, response, {}


class HttpConnection(asyncio.Protocol):
    def __init__(self, server: FakeServer) -> None:
        self.server = server
        self.parser = httptools.HttpRequestParser(self)

    def connection_made(self, transport):
        self.transport = transport
        self.server.connections += 1

    def on_message_begin(self):
        self.headers, self.body = {}, b""

    def on_url(self, url):
        self.path = url.decode()

    def on_header(self, name, value):
        self.headers[name.decode().lower()] = value.decode()

    def on_body(self, body):
        self.body += body

    def on_message_complete(self):
        method = self.parser.get_method().decode()
        status, response, extra = self.server.respond(method, self.path, self.headers, self.body)
        if status == 0:
            self.transport.abort()
        if status <= 0:
            return
        close = method == "POST" and self.server.triggers("close_after")
        body = response if isinstance(response, bytes) else json.dumps(response).encode()
        head = f"HTTP/1.1 {status} X\r\nContent-Type: application/json\r\n"
        head += "".join(f"{name}: {value}\r\n" for name, value in extra.items())
        head += "Connection: close\r\n" if close else ""
        if self.server.faults.in_small_pieces:
            pieces = [body[start : start + 50] for start in range(0, len(body), 50)]
            chunks = b"".join(f"{len(piece):x}\r\n".encode() + piece + b"\r\n" for piece in pieces)
            data = (head + "Transfer-Encoding: chunked\r\n\r\n").encode() + chunks + b"0\r\n\r\n"
            self.write_slowly(data)
        else:
            self.transport.write((head + f"Content-Length: {len(body)}\r\n\r\n").encode() + body)
        if close:
            self.transport.close()

    def write_slowly(self, data):
        """Write a response in three pieces, so that the client must reassemble it."""
        self.transport.write(data[:7])
        self.transport.write(data[7:60])
        asyncio.get_running_loop().call_soon(self.transport.write, data[60:])

    def data_received(self, data):
        self.parser.feed_data(data)


@asynccontextmanager
async def serving(faults: Faults | None = None, **state):
    """Run the server on a free port, and yield it with its base URL."""
    server = FakeServer(faults or Faults(), **state)
    listener = await asyncio.get_running_loop().create_server(
        lambda: HttpConnection(server), "127.0.0.1", 0, backlog=1024
    )
    server.listener = listener
    port = listener.sockets[0].getsockname()[1]
    try:
        yield server, f"http://127.0.0.1:{port}"
    finally:
        listener.close()
        if hasattr(listener, "close_clients"):
            listener.close_clients()
