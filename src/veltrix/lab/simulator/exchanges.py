"""Records the requests and responses of simulated clients, and converts them for the invariant checks.

The checks read histories: all attempts to register for one event or to cancel, with their outcomes. `veltrix
load` builds the same histories from a real deployment, so the same checks apply to both. A link is the secret
token that gives a buyer access to a registration.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, Final

from veltrix.lab.invariants.answers import Arrival
from veltrix.lab.invariants.history import Attempt, Kind, Outcome, read_value
from veltrix.lab.simulator.cluster import Cluster, Host, SimResponse

NO_KEY_PREFIX: Final = "no key, request"
BUYER: Final = "buyer"
"""The name of the clients that give up after a few tries, instead of retrying once the faults have ended."""
ERRAND_KEY_PREFIX: Final = "errand-"
"""The prefix of the idempotency keys of `errands.py`. Other clients leave those registrations alone."""
_OVERLOAD_CODES: Final = ("overloaded", "event_busy")
RECENT_REGISTRATIONS_MAX: Final = 60
"""How many recent registrations are remembered for clients that need one."""
_NS_PER_S: Final = 1_000_000_000
_STATUS_BY_ROW_RESULT: Final = {"accepted": 201, "refused": 409, "undecided": 202, "failed": 503}
"""The HTTP status that corresponds to each result of an imported row."""


@dataclass(slots=True)
class Exchange:
    """One request and its response. `status` is None if no response arrived. Times are virtual seconds."""

    number: int
    client: str
    host: str
    """The process that was called, as "<host name>.<start count>"."""
    method: str
    path: str
    key: str
    """The idempotency key, or a unique placeholder that begins with `NO_KEY_PREFIX`."""
    body: Any
    sent_s: float
    public: bool = True
    """Whether the request had an idempotency key and no API key."""
    received_s: float | None = None
    status: int | None = None
    answer: Any = None
    """The decoded response body."""
    event: str | None = field(init=False, default=None)
    """The event's id, if the request asks for a new registration."""
    cancelled_link: str | None = field(init=False, default=None)
    """The registration's link, if the request cancels a whole registration."""
    scan_id: str | None = field(init=False, default=None)
    """The scan's id, if the request is a ticket scan."""

    def __post_init__(self) -> None:
        if self.method != "POST":
            return
        match self.path.split("/"):
            case _, _, "events", event, "registrations":
                self.event = event
            case _, _, "registrations", link, "cancel" if not self.body:
                self.cancelled_link = link
            case _, _, "events", _, "check-ins":
                self.scan_id = self.body["scan_id"]

    @property
    def is_import(self) -> bool:
        """Whether the request imported a list of people."""
        return isinstance(self.body, list)

    @property
    def place(self) -> tuple[int, int] | None:
        """Return (partition, offset) of the command, if the response names them."""
        decision = self.answer.get("decision") if isinstance(self.answer, dict) else None
        return None if decision is None else (decision["partition"], decision["offset"])

    @property
    def was_shed(self) -> bool:
        """Whether the request was rejected because of overload."""
        return self.status == 503 and self.answer["type"].rpartition(":")[2] in _OVERLOAD_CODES


class Recorder:
    """Wraps a cluster's `request` method to record every exchange."""

    def __init__(self, cluster: Cluster) -> None:
        self.exchanges: list[Exchange] = []
        self.recent_registrations: deque[Exchange] = deque(maxlen=RECENT_REGISTRATIONS_MAX)
        self._cluster = cluster
        self._request = cluster.request
        cluster.request = self._request_and_record  # type: ignore[method-assign]  # intercepts all requests

    async def _request_and_record(
        self,
        client: str,
        host: Host,
        method: str,
        path: str,
        body: object,
        headers: dict[str, str],
        patience_s: float,
    ) -> SimResponse | None:
        number = len(self.exchanges)
        loop = self._cluster.loop
        key = headers.get("idempotency-key", f"{NO_KEY_PREFIX} {number}")
        public = "authorization" not in headers and "idempotency-key" in headers
        process = f"{host.name}.{host.start_count}"
        exchange = Exchange(number, client, process, method, path, key, body, loop.time(), public)
        self.exchanges.append(exchange)
        response = await self._request(client, host, method, path, body, headers, patience_s)
        if response is not None:
            exchange.received_s = loop.time()
            exchange.status, exchange.answer, _ = response
            if link_in(exchange) is not None and not key.startswith(ERRAND_KEY_PREFIX):
                self.recent_registrations.append(exchange)
        return response


def expand_imports(exchanges: Iterable[Exchange]) -> Iterator[Exchange]:
    """Replace each import by one request for each of its rows."""
    for exchange in exchanges:
        if not exchange.is_import:
            yield exchange
            continue
        rows = {row["row"]: row for row in exchange.answer if "row" in row} if exchange.status == 200 else {}
        path = exchange.path.replace("/imports", "/registrations")
        for number, body in enumerate(exchange.body, start=1):
            key = f"{exchange.key}/{number}"
            status, answer = exchange.status, exchange.answer
            if number in rows:
                row = rows[number]
                status = _STATUS_BY_ROW_RESULT.get(row["result"], 400)
                answer = row
                if status == 201:  # nest the registration, as the response to a single request does
                    answer = {**row, "registration": {**row, "id": row["registration"]}}
            yield replace(exchange, path=path, key=key, body=body, status=status, answer=answer)


def link_in(exchange: Exchange) -> str | None:
    """Return the link of the registration that this request created, if the response arrived."""
    is_created = exchange.status == 201 and isinstance(exchange.answer, dict)
    return exchange.answer.get("link") if is_created else None


def held_until_ms(exchange: Exchange) -> int | None:
    """Return until when the created registration is held, as the response said."""
    deadline = exchange.answer["registration"].get("hold_deadline")
    return None if not deadline else round(datetime.fromisoformat(deadline).timestamp() * 1000)


def registration_requests_by_event(exchanges: Iterable[Exchange]) -> dict[str, list[Exchange]]:
    """Return all requests for new registrations, by event."""
    by_event: dict[str, list[Exchange]] = defaultdict(list)
    for exchange in exchanges:
        if exchange.event is not None:
            by_event[exchange.event].append(exchange)
    return by_event


def arrivals_by_partition(exchanges: Iterable[Exchange]) -> dict[int, list[Arrival]]:
    """Return every log position that a response named, by partition, whatever the request was."""
    first_sent_s: dict[str, float] = {}
    arrivals: dict[int, list[Arrival]] = defaultdict(list)
    for exchange in exchanges:
        if exchange.method == "GET":
            continue
        first_s = first_sent_s.setdefault(exchange.key, exchange.sent_s)
        if exchange.place is not None and exchange.received_s is not None:
            partition, offset = exchange.place
            sent_ns, answered_ns = round(first_s * _NS_PER_S), round(exchange.received_s * _NS_PER_S)
            arrivals[partition].append(Arrival(offset, exchange.key, sent_ns, answered_ns))
    return arrivals


def attempts_of(requests: Sequence[Exchange], cancels: Iterable[Exchange]) -> tuple[Attempt, ...]:
    """Convert one event's registration and cancellation requests to `Attempt`s, ordered by sending time.

    If an idempotency key was used with several bodies, the body that got a decision counts as the original,
    even if it was sent later.
    """
    by_key: dict[str, list[Exchange]] = defaultdict(list)
    creations_by_link: dict[str, Exchange] = {}
    for exchange in requests:
        by_key[exchange.key].append(exchange)
        if exchange.status in (200, 201) and isinstance(exchange.answer, dict) and "link" in exchange.answer:
            creations_by_link.setdefault(exchange.answer["link"], exchange)
    attempts = [attempt for exchanges in by_key.values() for attempt in _attempts_of_key(exchanges)]
    cancellations_by_key: dict[str, list[Exchange]] = defaultdict(list)
    for exchange in cancels:
        if exchange.cancelled_link in creations_by_link:
            cancellations_by_key[exchange.key].append(exchange)
    for exchanges in cancellations_by_key.values():
        creation = creations_by_link[str(exchanges[0].cancelled_link)]
        for index, exchange in enumerate(exchanges):
            attempt = _attempt(
                exchange,
                Kind.CANCEL,
                creation.body,
                retried=_gives_up(exchange) or index < len(exchanges) - 1,
            )
            attempt.target = creation.answer["registration"]["id"]
            attempts.append(attempt)
    return tuple(sorted(attempts, key=lambda attempt: (attempt.sent_ns, attempt.number)))


def _attempts_of_key(exchanges: Sequence[Exchange]) -> Iterator[Attempt]:
    is_same_body = all(request.body is exchanges[0].body for request in exchanges)  # avoids slow repr
    bodies: dict[str, list[Exchange]] = defaultdict(list)
    for exchange in exchanges:
        bodies["" if is_same_body else repr(exchange.body)].append(exchange)
    decided_bodies = []
    if not is_same_body:
        decided_bodies = [body for body, group in bodies.items() if any(map(_got_decision, group))]
    original_body = decided_bodies[0] if decided_bodies else next(iter(bodies))
    for body, group in bodies.items():
        for index, exchange in enumerate(group):
            command_kind = Kind.RETRY if index else Kind.REGISTER
            kind = command_kind if body == original_body else Kind.OTHER_BODY
            yield _attempt(
                exchange, kind, exchange.body, retried=_gives_up(exchange) or index < len(group) - 1
            )


def _got_decision(exchange: Exchange) -> bool:
    if exchange.status is None:
        return False
    _, answer, _ = read_value(exchange.status, exchange.answer)
    return bool(answer)


def _gives_up(exchange: Exchange) -> bool:
    """Return whether the client abandons this request instead of retrying it after the faults end.

    Such a request is marked as `retried`, so that the checks do not demand a final answer to it.
    """
    return exchange.key.startswith(NO_KEY_PREFIX) or exchange.client == BUYER


def _attempt(exchange: Exchange, kind: Kind, body: Any, *, retried: bool) -> Attempt:
    outcome = Outcome.TIMED_OUT
    answer = None
    detail = ""
    if exchange.status is not None:
        outcome, answer, detail = read_value(exchange.status, exchange.answer)
    contact = body["contact"]
    return Attempt(
        number=exchange.number,
        person=exchange.number,
        kind=kind,
        key=exchange.key,
        email=contact["email"],
        name=contact["name"],
        ticket_types=tuple(ticket["category"] for ticket in body["seats"]),
        sent_ns=round(exchange.sent_s * _NS_PER_S),
        outcome=outcome,
        received_ns=None if exchange.received_s is None else round(exchange.received_s * _NS_PER_S),
        status_code=exchange.status or 0,
        answer=answer,
        detail=detail,
        retried=retried,
    )
