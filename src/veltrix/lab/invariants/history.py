"""The recorded history of a test run, which the checks in `answers` and `model` examine.

It consists of every request with its response, and the ledger: the export of all registrations after the run.
A "decision" is the server's acceptance or refusal of a request; a 202 means that it is still pending.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from functools import cached_property
from typing import Any, Final

import msgspec


class Kind(StrEnum):
    """The purpose of a request.

    `DUPLICATE` repeats a registration request concurrently, and `RETRY` after its response. `OTHER_BODY`
    reuses its idempotency key with a different body. `AGAIN` registers the same person with a new key.
    """

    REGISTER = "register"
    DUPLICATE = "duplicate"
    RETRY = "retry"
    OTHER_BODY = "other body"
    AGAIN = "again"
    CANCEL = "cancel"


REPEATS = frozenset({Kind.DUPLICATE, Kind.RETRY})
"""The kinds that repeat an earlier key and body. They must get the same answer and have no effect."""


class Outcome(StrEnum):
    """The result of a request. The first three are final; the others count as unanswered."""

    ACCEPTED = "accepted"
    REFUSED = "refused"
    KEY_REUSED = "key reused"
    UNDECIDED = "202 undecided"
    THROTTLED = "429 too many"
    UNAVAILABLE = "503 unavailable"
    RESET = "connection reset"
    TIMED_OUT = "timed out"
    WRONG = "wrong answer"


ANSWERED = frozenset({Outcome.ACCEPTED, Outcome.REFUSED, Outcome.KEY_REUSED})


@dataclass(frozen=True, slots=True)
class ObservedTicket:
    """A ticket as shown in a response or in the export."""

    number: int
    ticket_type: str
    active: bool = True


@dataclass(frozen=True, slots=True)
class Answer:
    """A decision as the client read it. `refusal` is empty for accepted commands.

    `offset` is the command's position in the log of `partition`; it defines who came first. `items` is empty
    where an answer names none, as in the report of an import.
    """

    partition: int
    offset: int
    registration: str = ""
    status: str = ""
    arrival: str = ""
    items: tuple[ObservedTicket, ...] = ()
    refusal: str = ""

    @property
    def label(self) -> str:
        """Return the name that reports use."""
        return self.refusal.replace("_", " ") if self.refusal else self.status


@dataclass(slots=True)
class Attempt:
    """One request and its result. Times are nanoseconds of the load generator's monotonic clock."""

    number: int
    person: int
    kind: Kind
    key: str
    """The Idempotency-Key."""
    email: str
    name: str
    ticket_types: tuple[str, ...]
    sent_ns: int
    outcome: Outcome
    received_ns: int | None = None
    """When the first response arrived, even if it was a 202."""
    intended_ns: int | None = None
    """When the request was scheduled to be sent, in a run with a fixed arrival rate (open loop)."""
    status_code: int = 0
    answer: Answer | None = None
    """The decision, even if it was fetched after a 202."""
    target: str = ""
    """For a cancellation, the id of the registration to cancel."""
    detail: str = ""
    settled_ns: int | None = None
    """When the decision arrived, if it was fetched after a 202."""
    previous_attempts: int = 0
    """The number of earlier attempts of the same request."""
    retried: bool = False
    """Whether another attempt followed."""
    impatient: bool = False
    """Whether the request asked the server not to wait for the decision."""
    unpaid_ns: int = 0
    """For an order that was paid online, the time from sending the order to seeing the result."""

    @property
    def latency_ns(self) -> int | None:
        """Return the time until the final answer, or None if there is none.

        The time counts from the scheduled start in an open loop, and otherwise from sending.
        """
        answered_ns = self.received_ns if self.settled_ns is None else self.settled_ns
        if answered_ns is None or self.outcome not in ANSWERED:
            return None
        return answered_ns - (self.sent_ns if self.intended_ns is None else self.intended_ns)


@dataclass(frozen=True, slots=True)
class EventRules:
    """The event's rules as clients see them."""

    event: str
    capacities: Mapping[str, int]
    ticket_types: Mapping[str, tuple[str, ...]]
    """The pools (shared capacities) from which each ticket type takes a seat."""
    one_per_email: bool = False
    waitlist: int | None = None
    """The size of the waitlist, or None if there is no waitlist."""
    strict: bool = True
    """Whether a waiting party blocks newcomers even while too few seats are free for that party."""
    holds: bool = False
    """Whether orders are first held, and can expire."""
    exclusive: bool = False
    """Whether only this run changed the event, so that the history explains every change."""


@dataclass(frozen=True, slots=True)
class ExportedRegistration:
    """A registration in the export."""

    id: str
    arrival: str
    status: str
    items: tuple[ObservedTicket, ...]
    email: str = ""
    name: str = ""


@dataclass(frozen=True, slots=True)
class PoolRow:
    """A pool's numbers as the event shows them."""

    key: str
    capacity: int
    taken: int
    free: int


@dataclass(slots=True)
class CommandAttempts:
    """All requests with the same key and body: one command.

    `decided_attempt` is the earliest sent request whose decision is known.
    """

    first: Attempt
    attempts: list[Attempt]
    decided_attempt: Attempt | None = None

    @property
    def answer(self) -> Answer | None:
        return None if self.decided_attempt is None else self.decided_attempt.answer


@dataclass(frozen=True)
class History:
    """The history of one event. `ledger` and `pools` are None if they could not be read."""

    rules: EventRules
    attempts: tuple[Attempt, ...]
    ledger: tuple[ExportedRegistration, ...] | None = None
    pools: tuple[PoolRow, ...] | None = None
    changed: frozenset[str] = frozenset()
    """The ids of registrations that gave up seats without a recorded cancellation."""
    rebooked: frozenset[str] = frozenset()
    """The ids of registrations that a client asked to move to another event."""
    replacements: frozenset[str] = frozenset()
    """The ids of registrations that such a move created in this event."""

    @cached_property
    def commands(self) -> dict[str, CommandAttempts]:
        """Return the commands by idempotency key, omitting requests that reuse a key with another body."""
        commands: dict[str, CommandAttempts] = {}
        for attempt in self.attempts:
            if attempt.kind is Kind.OTHER_BODY:
                continue
            command = commands.get(attempt.key)
            if command is None:
                command = commands[attempt.key] = CommandAttempts(attempt, [])
            command.attempts.append(attempt)
            if command.decided_attempt is None and attempt.answer is not None:
                command.decided_attempt = attempt
        return commands


_KEY_REUSED: Final = "key_reused"
_NOT_FINAL: Final = {
    202: Outcome.UNDECIDED,
    429: Outcome.THROTTLED,
    503: Outcome.UNAVAILABLE,
}


class _TicketBody(msgspec.Struct):
    number: int
    ticket_type: str = msgspec.field(name="category")
    status: str = "active"


class _Registration(msgspec.Struct):
    id: str
    status: str
    arrival: str = ""
    items: list[_TicketBody] = msgspec.field(default_factory=list, name="seats")


class _Decision(msgspec.Struct):
    partition: int
    offset: int


class Body(msgspec.Struct):
    """The fields of a response body that the checks use."""

    registration: _Registration | None = None
    link: str = ""
    decision: _Decision | None = None
    refusal: str = ""
    type: str = ""
    detail: str = ""
    location: str = ""


_decoder = msgspec.json.Decoder(Body)


def read_answer(status: int, body: bytes) -> tuple[Outcome, Answer | None, str]:
    """Parse a response into its outcome, its decision if any, and a human-readable detail."""
    return _read(status, lambda: _decoder.decode(body))


def read_value(status: int, value: Any) -> tuple[Outcome, Answer | None, str]:
    """Parse a response like `read_answer`, from a body that is already decoded."""
    return _read(status, lambda: msgspec.convert(value, Body))


def _read(status: int, decode: Callable[[], Body]) -> tuple[Outcome, Answer | None, str]:
    if status in _NOT_FINAL:
        return _NOT_FINAL[status], None, ""
    try:
        value = decode()
    except msgspec.MsgspecError as error:
        return Outcome.WRONG, None, f"{status}, and no valid JSON: {error}"
    if status in (200, 201) and value.registration is not None and value.decision is not None:
        return Outcome.ACCEPTED, _accepted(value.registration, value.decision), ""
    if status == 422 and value.type.endswith(_KEY_REUSED):
        return Outcome.KEY_REUSED, None, ""
    if 400 <= status < 500 and value.refusal and value.decision is not None:
        decision = value.decision
        return Outcome.REFUSED, Answer(decision.partition, decision.offset, refusal=value.refusal), ""
    return Outcome.WRONG, None, f"{status} {value.type or 'without a decision'} {value.detail}".strip()


def _accepted(registration: _Registration, decision: _Decision) -> Answer:
    return Answer(
        decision.partition,
        decision.offset,
        registration.id,
        registration.status,
        registration.arrival,
        tuple(
            ObservedTicket(ticket.number, ticket.ticket_type, ticket.status == "active")
            for ticket in registration.items
        ),
    )
