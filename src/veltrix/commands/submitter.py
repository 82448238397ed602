"""The way from a request to its response: identify the request, wrap its command in an envelope, append it to
the log, and turn the decision into a response."""

from __future__ import annotations

import base64
from collections.abc import Sequence
from dataclasses import dataclass

import msgspec

from veltrix.commands.announcer import Announcer
from veltrix.commands.decision_responses import DecisionResponses
from veltrix.commands.event_cache import PUBLIC, REGISTER, CachedEvent
from veltrix.commands.gateway import CommandGateway, Queued, Settled
from veltrix.commands.intake import Standing
from veltrix.commands.key_reserve import KeyReserve
from veltrix.commands.rules_versions import RulesInForce
from veltrix.domain.commands import (
    Actor,
    Command,
    Envelope,
)
from veltrix.domain.identifiers import command_id
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.ports.system import Clock, Entropy
from veltrix.schemas.registration_responses import Place, Undecided, decision_ref
from veltrix.web.headers import is_strong, preference
from veltrix.web.links import Links
from veltrix.web.problem_codes import STATUS
from veltrix.web.problems import Problem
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


class CommandSubmitter:
    """Submits commands. Its public attributes are what making a command needs: `rules` says whether a
    partition knows the command, and `reserve` and `random_bytes` give the key and nonce for personal data.
    `gateway` appends a command without making a response."""

    def __init__(
        self,
        gateway: CommandGateway,
        rules: RulesInForce,
        reserve: KeyReserve,
        random_bytes: RandomBytes,
        announcer: Announcer,
        responses: DecisionResponses,
        links: Links,
        clock: Clock,
    ) -> None:
        self.gateway = gateway
        self.rules = rules
        self.reserve = reserve
        self.random_bytes = random_bytes
        self.announcer = announcer
        self._responses = responses
        self._links = links
        self._clock = clock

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
            stamp_ms=self._clock.now_ms(),
            fingerprint=entry.hashes.request(content),
        )

    def command_id(self, request: Request, entry: CachedEvent) -> str:
        """The id of a command about an existing event."""
        if request.credential == PUBLIC and request.route == REGISTER:
            return entry.public_ids.of(request.key)
        return command_id(
            (entry.event.organizer, request.route, entry.event.id, request.credential, request.key)
        )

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
        wait_s = self.gateway.wait_default_s if preferred.wait_s is None else preferred.wait_s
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
        path = location or self._links.decision_path(command, queued.partition, queued.offset, fingerprint)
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
        answer = await self._responses.make(settled, made_key)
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
