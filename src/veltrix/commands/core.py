"""What all handlers of registration share: ports, caches, the command gateway, and `submit`, which appends a
command and answers the request."""

from __future__ import annotations

import base64
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

import msgspec

from veltrix.commands.code_lookup import TypedCodes
from veltrix.commands.consistent_reads import ConsistentReads
from veltrix.commands.decision_responses import DecisionResponses
from veltrix.commands.event_cache import PUBLIC, REGISTER, CachedEvent, EventCache
from veltrix.commands.gateway import CommandGateway, Queued, Settled
from veltrix.commands.intake import Demand, Standing
from veltrix.commands.key_reserve import KeyReserve
from veltrix.commands.rules_versions import RulesInForce
from veltrix.commands.settings import Settings
from veltrix.commands.waitlist_positions import WaitlistPositions
from veltrix.domain import limits
from veltrix.domain.commands import (
    Actor,
    Cancel,
    Command,
    Envelope,
    Move,
    RecordPayment,
    ReleaseHold,
    ReturnMoney,
    Withdraw,
)
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import command_id
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.registration import Registration
from veltrix.observability.tracing import OFF, Tracer
from veltrix.ports.registration import NotificationPorts, Ports
from veltrix.ports.system import Entropy
from veltrix.records.actors import Actors
from veltrix.records.audit_log import AuditLog
from veltrix.records.brandings import BrandingStore
from veltrix.records.locks import Turns
from veltrix.records.notes import Notes
from veltrix.records.refund_accounts import RefundAccounts
from veltrix.schemas.registration_responses import Place, Undecided, decision_ref
from veltrix.web.headers import is_strong, preference
from veltrix.web.links import Links
from veltrix.web.meters import Meters
from veltrix.web.problem_codes import STATUS
from veltrix.web.problems import Problem, invalid_query
from veltrix.web.rate_limits import RateLimits
from veltrix.web.requests import Answer, Call, json_answer

_REPLAYED = (b"idempotent-replayed", b"true")
_CHANCE_BLOCK_BYTES = 4096
_MAY_RETURN = Cancel | Move | RecordPayment | ReleaseHold | ReturnMoney | Withdraw
"""After these, a registration may have more money than its places cost."""
canonical = msgspec.json.Encoder(order="deterministic").encode
"""Encodes a request body in canonical form: without white space, keys sorted."""


class SoldTogether(Protocol):
    """Finds the dates of a course."""

    async def __call__(self, event: Event, *, most: int = 0) -> Mapping[str, Event]:
        """All of them by id, or the `most` earliest."""


@dataclass(slots=True)
class Request:
    """What a command's id is computed from. `made_key`: the server generated the Idempotency-Key."""

    route: str
    credential: str
    key: str
    made_key: bool
    actor: Actor


class RandomBytes:
    """Random bytes, read in blocks because single reads are slow. Each byte is used once."""

    __slots__ = ("_at", "_block", "_entropy")

    def __init__(self, entropy: Entropy) -> None:
        self._entropy = entropy
        self._block = b""
        self._at = 0

    def token(self, size: int) -> bytes:
        """`size` random bytes."""
        at = self._at
        if at + size > len(self._block):
            self._block, at = self._entropy.token(_CHANCE_BLOCK_BYTES), 0
        self._at = at + size
        return self._block[at : at + size]


class Core:
    """The shared parts of one registration process."""

    sold_together: SoldTogether | None = None
    """The events that the public books only together with this one, by id; see `is_alone`."""

    has_series: Callable[[str, str], Awaitable[bool]] | None = None
    """Whether an organizer's series is there. Events still name one that was dissolved."""

    hand_over_dates: Callable[[str, str, Sequence[str]], Awaitable[None]] | None = None
    """Gives the members who have an organizer's series these events instead. The console sets it."""

    expect_visit: Callable[[str, Registration], Awaitable[None]] | None = None
    """Called before a command after which a card may have a visit again, so that no crash delays that."""

    sells_online: Callable[[str], Awaitable[bool]] | None = None
    """Whether an organizer has an account for online payments."""

    def __init__(
        self, ports: Ports, signer: Signer, settings: Settings, meters: Meters, tracer: Tracer = OFF
    ) -> None:
        self.ports = ports
        self.settings = settings
        self.meters = meters
        self.tracer = tracer
        self.random_bytes = RandomBytes(ports.entropy)
        self.signer = signer
        self.actors = Actors(ports.access)
        self.audit_log = AuditLog(ports, signer, self.actors)
        self.notes = Notes(ports.documents, ports.vault, signer, ports.entropy)
        self.refund_accounts = RefundAccounts(ports.documents, ports.vault, signer, ports.entropy)
        self.links = Links(signer, settings.base_url)
        self.reserve = KeyReserve(ports.vault, settings.key_block, settings.keys_reserved_low)
        self.reads = ConsistentReads(lambda: self.ports.queries)
        self.code_guesses = RateLimits(
            ports.clock,
            1 / limits.CODE_GUESS_S,
            limits.CODE_GUESSES_MAX,
            settings.trusted_proxies,
            settings.rate_times,
            "codes ",
        )
        self.typed_codes = TypedCodes(self.code_guesses)
        self.rules = RulesInForce(ports.queries, ports.clock)
        self.event_cache = EventCache(ports.queries, ports.vault, fresh=self.reads)
        self.waitlists = WaitlistPositions(ports.queries)
        self.brandings = BrandingStore(ports.documents, signer, ports.entropy, ports.clock)
        self.gateway = CommandGateway(
            ports.log,
            ports.queries,
            ports.replies,
            ports.clock,
            self.links,
            settings,
            meters,
            tracer,
            on_fact=self.apply,
            on_sweep=lambda: meters.gauge("keys_reserved", len(self.reserve)),
        )
        self.responses = DecisionResponses(ports.queries, ports.vault, signer, self.links, self.waitlists)
        self.demand = Demand()
        self.listeners: dict[str, Callable[[], None]] = {}
        """Called after each fact about an event, by event id."""
        self.turns = Turns(ports.documents, signer, ports.entropy, ports.clock)
        self.stopping = False
        self.notification: NotificationPorts | None = None
        """Ports of notification, if it runs."""
        self.dates_of_series: Callable[[str], Awaitable[Mapping[str, str]]] | None = None
        """The series of an organizer's events, by event id, for lists that leave them out."""
        self.expect_refund: Callable[[str, Registration, bool], Awaitable[None]] | None = None
        """Called before a command that may return online payments, so that no crash delays that."""
        self.only_practises: Callable[[str], Awaitable[bool]] | None = None
        """Whether an organizer's account for online payments takes no real money, see `takes_money`."""

    def reconfigure(self, settings: Settings) -> None:
        """Use these settings from now on. What was built at the start keeps its values."""
        self.settings = self.gateway.settings = settings

    def apply(self, fact: NumberedFact) -> None:
        """Update the caches from a fact. Facts may come twice: with a reply and from the feed."""
        event = fact.fact.event
        if fact.fact.event_after is not None:
            self.event_cache.apply(fact)
        elif event in self.waitlists.lines:
            self.waitlists.apply(fact)
        if event in self.listeners:
            self.listeners[event]()

    async def consistent(self, query: dict[str, str]) -> None:
        """With `consistency=strong`, wait until following reads are linearizable. Raises `Problem`."""
        wanted = query.get("consistency")
        if wanted is None:
            return
        if wanted != "strong":
            raise invalid_query("consistency", "wrong_value", expected="strong")
        await self.ports.queries.barrier()

    def request(self, call: Call, route: str, link: str | None = None) -> Request:
        """The request's identity. Without an Idempotency-Key one is generated, and returned in the
        response."""
        key, made = call.idempotency_key(), False
        if key is None:
            key, made = base64.urlsafe_b64encode(self.random_bytes.token(18)).decode(), True
        if call.key is not None:
            return Request(route, call.key.id, key, made, Actor.ORGANIZER)
        if not made and not is_strong(key):
            raise Problem("weak_key")
        return Request(route, link or PUBLIC, key, made, Actor.REGISTRANT)

    def envelope(
        self, request: Request, entry: CachedEvent, body: Command, content: bytes, command: str = ""
    ) -> Envelope:
        """A command about an existing event. Its fingerprint is made of `content`."""
        organizer, event = entry.event.organizer, entry.event.id
        return Envelope(
            id=command or self.command_id(request, entry),
            organizer=organizer,
            event=event,
            body=body,
            actor=request.actor,
            stamp_ms=self.ports.clock.now_ms(),
            fingerprint=entry.hashes.request(content),
        )

    def command_id(self, request: Request, entry: CachedEvent) -> str:
        """The id of a command about an existing event."""
        if request.credential == PUBLIC and request.route == REGISTER:
            return entry.public_ids.of(request.key)
        return command_id(
            (entry.event.organizer, request.route, entry.event.id, request.credential, request.key)
        )

    async def is_alone(self, event: Event) -> bool:
        """Whether the public can book or give back an event alone. Some series are sold only as a whole."""
        return await self.first_of_course(event) is None

    async def first_of_course(self, event: Event) -> Event | None:
        """The first date of a course that is sold only as a whole; None if this event is sold alone."""
        if event.spec.series is None or self.sold_together is None:
            return None
        found = await self.sold_together(event, most=2)
        if not found.keys() - {event.id}:
            return None
        return min(found.values(), key=lambda each: each.spec.starts_ms())

    async def takes_money(self, event: Event) -> bool:
        """Whether people can pay for real tickets of an event online now."""
        if event.spec.payment is None or event.spec.payment.online is None:
            return False
        return self.only_practises is None or not await self.only_practises(event.organizer)

    async def announce(
        self, organizer: str, registration: Registration, command: Command, *, told: bool = False
    ) -> None:
        """Let online payments and cards know of a command for this registration that may return something.
        `told`: a mail about several dates says what goes back."""
        if self.expect_refund is not None and isinstance(command, _MAY_RETURN):
            await self.expect_refund(organizer, registration, told)
        has_card = registration.visit or registration.card
        if (
            self.expect_visit is not None
            and has_card
            and isinstance(command, Cancel | ReleaseHold | Withdraw)
        ):
            await self.expect_visit(organizer, registration)

    async def submit(
        self,
        call: Call,
        request: Request,
        envelope: Envelope,
        partition: int,
        location: str = "",
        standing: Standing | None = None,
    ) -> Answer:
        """Append a command, wait for the decision as long as `Prefer` says, and make the response.

        `location`: where somebody looks who may not see the decision, which shows a whole registration.
        `standing` is told where the command is in the log.
        """
        preferred = preference(call.headers.get(b"prefer"))
        wait_s = self.settings.wait_default_s if preferred.wait_s is None else preferred.wait_s
        made_key = request.key if request.made_key else None
        try:
            outcome = await self.gateway.append_and_wait(envelope, partition, wait_s, call.trace, standing)
        except Problem as problem:
            if problem.code == "outcome_unknown" and made_key is not None:
                problem.members["idempotency_key"] = made_key
            if problem.code == "outcome_unknown" and location:
                problem.members["location"] = location
                problem.headers = [each for each in problem.headers if each[0] != b"location"]
                problem.headers.append((b"location", location.encode()))
            raise
        if isinstance(outcome, Queued):
            answer = self.undecided(outcome, envelope.id, envelope.fingerprint, made_key, location)
        else:
            answer = await self.decided(call, outcome, made_key)
        if preferred.applied:
            answer.headers.append((b"preference-applied", preferred.applied))
        return answer

    def undecided(
        self, queued: Queued, command: str, fingerprint: str, made_key: str | None = None, location: str = ""
    ) -> Answer:
        """202: the command is durable. Has its place in line and the URL of the decision, or `location`."""
        path = location or self.links.decision_path(command, queued.partition, queued.offset, fingerprint)
        body = Undecided(
            "undecided",
            queued.place,
            Place(queued.partition, queued.offset),
            path,
            self.gateway.progress[queued.partition].estimated_wait_s(queued.offset),
        )
        if made_key is not None:
            body.idempotency_key = made_key
        return json_answer(body, 202, [(b"location", path.encode()), (b"retry-after", b"1")])

    async def decided(self, call: Call, settled: Settled, made_key: str | None = None) -> Answer:
        """The response to a decision; always the same for the same decision. Raises `Problem` for a
        refusal."""
        decision = settled.decision
        if decision.outcome is not Outcome.ACCEPTED:
            raise self.refused(call, settled, made_key)
        answer = await self.responses.make(settled, made_key)
        if settled.replayed:
            answer.headers.append(_REPLAYED)
        return answer

    def refused(self, call: Call, settled: Settled, made_key: str | None = None) -> Problem:
        """The problem for a refusal."""
        decision = settled.decision
        refusal = decision.refusal or Refusal.QUARANTINED
        members: dict[str, object] = {"refusal": refusal.value, "decision": decision_ref(decision)}
        if call.key is not None and decision.detail:
            members["explanation"] = decision.detail
        if made_key is not None:
            members["idempotency_key"] = made_key
        headers = [_REPLAYED] if settled.replayed else []
        status = STATUS[refusal]
        if refusal is Refusal.VERSION_CONFLICT and b"if-match" not in call.headers:
            status = 409
        return Problem(refusal.value, status=status, headers=headers, members=members)


def content_of(parts: Sequence[str], body: object = None) -> bytes:
    """The content of a fingerprint: route and ids in `parts`, and the body."""
    return "\0".join(parts).encode() + b"\0" + canonical(body)
