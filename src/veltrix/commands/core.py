"""What all handlers of registration share: ports, caches, the command gateway, and `submit`, which appends a
command and answers the request."""

from __future__ import annotations

import base64
from collections.abc import Callable, Sequence
from dataclasses import dataclass

import msgspec

from veltrix.commands.announcer import Announcer
from veltrix.commands.cache_updates import CacheUpdates
from veltrix.commands.code_lookup import TypedCodes
from veltrix.commands.consistent_reads import ConsistentReads
from veltrix.commands.decision_responses import DecisionResponses
from veltrix.commands.event_cache import PUBLIC, REGISTER, CachedEvent, EventCache
from veltrix.commands.feature_interfaces import OnlineSales, SeriesReader
from veltrix.commands.gateway import CommandGateway, Queued, Settled
from veltrix.commands.intake import Demand, Standing
from veltrix.commands.key_reserve import KeyReserve
from veltrix.commands.progress import Progress
from veltrix.commands.rules_versions import RulesInForce
from veltrix.commands.service_state import ServiceState
from veltrix.commands.settings import Settings
from veltrix.commands.waitlist_positions import WaitlistPositions
from veltrix.domain import limits
from veltrix.domain.commands import (
    Actor,
    Command,
    Envelope,
)
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event
from veltrix.domain.identifiers import command_id
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.registration import Registration
from veltrix.observability.tracing import Tracer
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
canonical = msgspec.json.Encoder(order="deterministic").encode
"""Encodes a request body in canonical form: without white space, keys sorted."""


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

    def __init__(  # noqa: PLR0913 - it has everything
        self,
        ports: Ports,
        signer: Signer,
        settings: Settings,
        meters: Meters,
        tracer: Tracer,
        *,
        notification: NotificationPorts | None,
        series_reader: SeriesReader,
        online_sales: OnlineSales,
        announcer: Announcer,
        actors: Actors,
        on_progress: Callable[[Progress], None],
    ) -> None:
        self.ports = ports
        self.settings = settings
        self.meters = meters
        self.tracer = tracer
        self.random_bytes = RandomBytes(ports.entropy)
        self.signer = signer
        self.actors = actors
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
        self.cache_updates = CacheUpdates(self.event_cache, self.waitlists)
        self.brandings = BrandingStore(ports.documents, signer, ports.entropy, ports.clock)
        self.gateway = CommandGateway(
            ports, self.links, settings, meters, tracer,
            on_fact=self.cache_updates.apply,
on_progress=on_progress,
            on_sweep=lambda: meters.gauge("keys_reserved", len(self.reserve)),
        )  # fmt: skip
        self.responses = DecisionResponses(ports.queries, ports.vault, signer, self.links, self.waitlists)
        self.demand = Demand()
        self.turns = Turns(ports.documents, signer, ports.entropy, ports.clock)
        self.state, self.notification = ServiceState(), notification
        self.series_reader, self.online_sales, self.announcer = series_reader, online_sales, announcer

    def reconfigure(self, settings: Settings) -> None:
        """Use these settings from now on. What was built at the start keeps its values."""
        self.settings = self.gateway.settings = settings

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
        """See `SeriesReader`."""
        return await self.series_reader.is_alone(event)

    async def takes_money(self, event: Event) -> bool:
        """See `OnlineSales`."""
        return await self.online_sales.takes_money(event)

    async def announce(
        self, organizer: str, registration: Registration, command: Command, *, told: bool = False
    ) -> None:
        """See `Announcer`."""
        await self.announcer.announce(organizer, registration, command, told=told)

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
