"""Turns an HTTP write request into a queued command, and the command's outcome into the HTTP response.

A handler that cancels a ticket, for example, makes three calls:

1. `request_identity` collects who is asking, and the Idempotency-Key.
2. `envelope` gives the command an id derived from that identity, so a retry does not cancel twice.
3. `submit` appends the command to the log and waits for the processing service's decision.

An accepted command gets its normal response, and a refused one raises `Problem`. If the decision takes too
long, the response is 202 with a URL to poll.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

import msgspec

from veltrix.domain.commands import (
    Actor,
    Command,
    Envelope,
)
from veltrix.domain.identifiers import command_id
from veltrix.domain.orders.registration import EncryptedPayload
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.rules.admission import parse_mailbox_allowance
from veltrix.formats.encoding.encryption import NONCE_BYTES, Person, encrypt_person
from veltrix.foundation.commands.decision_responses import DecisionResponses
from veltrix.foundation.commands.event_cache import PUBLIC_CREDENTIAL, REGISTER_ROUTE, CachedEvent
from veltrix.foundation.commands.gateway import CommandGateway, DecidedCommand, QueuedCommand
from veltrix.foundation.commands.intake import QueueEntry
from veltrix.foundation.commands.key_reserve import KeyReserve
from veltrix.foundation.commands.mail_limit import MailLimit
from veltrix.foundation.commands.origins import Origins
from veltrix.foundation.schemas.registration_responses import Place, Undecided, decision_ref
from veltrix.foundation.web.headers import REPLAYED, generate_key, is_strong_key, parse_prefer
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.problem_codes import STATUS
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, JsonResponse, json_response
from veltrix.ports.system import Clock, Entropy

_RANDOM_BLOCK_BYTES = 4096
canonical_json = msgspec.json.Encoder(order="deterministic").encode
"""Encodes a request body in canonical form: without white space, keys sorted."""


@dataclass(slots=True)
class RequestIdentity:
    """The inputs of a command's id, which are the same for a retried request."""

    route: str
    credential: str
    """The id of the API key, the registrant's link, or "public" for an anonymous request."""
    key: str
    """The Idempotency-Key."""
    is_key_generated: bool
    """Whether the server generated `key` because the client sent none."""
    actor: Actor
    """Whether the request comes from an organizer or a registrant."""


class RandomBytes:
    """Random bytes, read in blocks because single reads are slow. Each byte is used once."""

    __slots__ = ("_block", "_entropy", "_offset")

    def __init__(self, entropy: Entropy) -> None:
        self._entropy = entropy
        self._block = b""
        self._offset = 0

    def token(self, size: int) -> bytes:
        start = self._offset
        if start + size > len(self._block):
            self._block, start = self._entropy.token(_RANDOM_BLOCK_BYTES), 0
        self._offset = start + size
        return self._block[start : start + size]


class CommandSubmitter:
    """Submits commands, and holds the services that handlers need to prepare a command."""

    def __init__(
        self,
        gateway: CommandGateway,
        reserve: KeyReserve,
        random_bytes: RandomBytes,
        mail_limit: MailLimit,
        responses: DecisionResponses,
        links: Links,
        clock: Clock,
        origins: Origins,
    ) -> None:
        self.gateway = gateway
        """Appends a command without building a response."""
        self.reserve = reserve
        """Provides unused keys for encrypting personal data. `random_bytes` provides the nonces."""
        self.random_bytes = random_bytes
        self.mail_limit = mail_limit
        """Limits the mails that visitors can trigger to one mailbox."""
        self.origins = origins
        """Identifies a buyer's network and mailbox, for the limit on unpaid tickets."""
        self._responses = responses
        self._links = links
        self._clock = clock

    def request_identity(self, request: HttpRequest, route: str, link: str | None = None) -> RequestIdentity:
        """Return the request's identity, generating an Idempotency-Key if the client sent none.

        `link` is the secret link with which a registrant manages a registration, if the request used one.
        """
        key = request.idempotency_key()
        is_generated = False
        if key is None:
            key, is_generated = generate_key(self.random_bytes.token), True
        # `request.key` is the organizer's API key.
        if request.key is not None:
            return RequestIdentity(route, request.key.id, key, is_generated, Actor.ORGANIZER)
        # Anybody who guesses an anonymous request's key could replay its response.
        if not is_generated and not is_strong_key(key):
            raise Problem("weak_key")
        return RequestIdentity(route, link or PUBLIC_CREDENTIAL, key, is_generated, Actor.REGISTRANT)

    async def encrypt(
        self, person: Person, event: str, command_id: str, form_version: int
    ) -> EncryptedPayload:
        """Encrypt the personal data of a command under a new key."""
        key_id, key = await self.reserve.take()
        nonce = self.random_bytes.token(NONCE_BYTES)
        return encrypt_person(person, key, nonce, event, command_id, key_id, form_version)

    def envelope(
        self,
        identity: RequestIdentity,
        cached_event: CachedEvent,
        body: Command,
        content: bytes,
        command: str = "",
    ) -> Envelope:
        """Wrap the command `body` with its id and metadata. `command`, if given, replaces the computed id.

        `content` is the result of `fingerprint_content`. Its hash, the fingerprint, reveals an
        Idempotency-Key that is reused for a different request.
        """
        organizer, event = cached_event.event.organizer, cached_event.event.id
        return Envelope(
            id=command or self.command_id(identity, cached_event),
            organizer=organizer,
            event=event,
            body=body,
            actor=identity.actor,
            stamp_ms=self._clock.now_ms(),
            fingerprint=cached_event.hashes.request(content),
        )

    def command_id(self, identity: RequestIdentity, cached_event: CachedEvent) -> str:
        """The id of a command about an existing event."""
        if identity.credential == PUBLIC_CREDENTIAL and identity.route == REGISTER_ROUTE:
            # A fast path for public orders: the same id as below, with all parts but the key already hashed.
            return cached_event.public_ids.of(identity.key)
        return command_id(
            (
                cached_event.event.organizer,
                identity.route,
                cached_event.event.id,
                identity.credential,
                identity.key,
            )
        )

    async def submit_form(
        self, request: HttpRequest, envelope: Envelope, partition: int
    ) -> DecidedCommand | QueuedCommand:
        """Append the command of an HTML form, retrying until it is decided or the retry budget is used up."""
        gateway = self.gateway
        attempt = partial(gateway.append_and_wait, envelope, partition, gateway.wait_default_s, request.trace)
        return await request.retry_policy.retry(attempt, lambda outcome: isinstance(outcome, QueuedCommand))

    async def submit(
        self,
        request: HttpRequest,
        identity: RequestIdentity,
        envelope: Envelope,
        partition: int,
        location: str = "",
        queue_entry: QueueEntry | None = None,
    ) -> JsonResponse[Any]:
        """Append a command, wait for the decision as long as `Prefer` says, and build the response.

        `location` replaces the polling URL for a client that may not see the decision, which shows a whole
        registration. `queue_entry` receives the command's offset in the log.
        """
        preferred = parse_prefer(request.headers.get(b"prefer"))
        wait_s = self.gateway.wait_default_s if preferred.wait_s is None else preferred.wait_s
        generated_key = identity.key if identity.is_key_generated else None
        try:
            outcome = await self.gateway.append_and_wait(
                envelope, partition, wait_s, request.trace, queue_entry
            )
        except Problem as problem:
            # The command may have reached the log, so tell the client how to retry safely and where to poll.
            if problem.code == "outcome_unknown" and generated_key is not None:
                problem.members["idempotency_key"] = generated_key
            if problem.code == "outcome_unknown" and location:
                problem.members["location"] = location
                problem.headers = [header for header in problem.headers if header[0] != b"location"]
                problem.headers.append((b"location", location.encode()))
            raise
        if isinstance(outcome, QueuedCommand):
            response = self.undecided_response(
                outcome, envelope.id, envelope.fingerprint, generated_key, location
            )
        else:
            response = await self.decided_response(request, outcome, generated_key)
        if preferred.applied:
            response.headers.append((b"preference-applied", preferred.applied))
        return response

    def undecided_response(
        self,
        queued: QueuedCommand,
        command: str,
        fingerprint: str,
        generated_key: str | None = None,
        location: str = "",
    ) -> JsonResponse[Any]:
        """The 202 response: the command is stored but undecided. Contains the queue position, and the URL of
        the decision or `location`."""
        path = location or self._links.decision_path(command, queued.partition, queued.offset, fingerprint)
        body = Undecided(
            status="undecided",
            place_in_line=queued.queue_position,
            decision=Place(queued.partition, queued.offset),
            location=path,
            estimated_wait_s=self.gateway.progress[queued.partition].estimated_wait_s(queued.offset),
        )
        if generated_key is not None:
            body.idempotency_key = generated_key
        return json_response(body, 202, [(b"location", path.encode()), (b"retry-after", b"1")])

    async def decided_response(
        self, request: HttpRequest, decided_command: DecidedCommand, generated_key: str | None = None
    ) -> JsonResponse[Any]:
        """Build the response to a decision, which is the same on every retry. A refusal raises `Problem`."""
        decision = decided_command.decision
        if decision.outcome is not Outcome.ACCEPTED:
            raise self.refusal_problem(request, decided_command, generated_key)
        response = await self._responses.build(decided_command, generated_key, request.key)
        if decided_command.replayed:
            response.headers.append(REPLAYED)
        return response

    def refusal_problem(
        self, request: HttpRequest, decided_command: DecidedCommand, generated_key: str | None = None
    ) -> Problem:
        """Build the error response for a refused command."""
        decision = decided_command.decision
        # A command without a refusal reason was set aside (quarantined) because processing it failed.
        refusal = decision.refusal or Refusal.QUARANTINED
        body_fields: dict[str, object] = {"refusal": refusal.value, "decision": decision_ref(decision)}
        if request.key is not None and decision.detail:
            body_fields["explanation"] = decision.detail
        if generated_key is not None:
            body_fields["idempotency_key"] = generated_key
        headers = [REPLAYED] if decided_command.replayed else []
        status = STATUS[refusal]
        if refusal is Refusal.VERSION_CONFLICT and b"if-match" not in request.headers:
            # 412 applies only if the client sent a precondition.
            status = 409
        # This refusal's message states how many unpaid tickets one mailbox may have.
        params = (
            {"most": parse_mailbox_allowance(decision.detail)} if refusal is Refusal.MAILBOX_UNPAID else None
        )
        return Problem(refusal.value, params=params, status=status, headers=headers, members=body_fields)


def fingerprint_content(parts: Sequence[str], body: object = None) -> bytes:
    """The bytes that a request's fingerprint is computed from: route and ids in `parts`, and the body."""
    return "\0".join(parts).encode() + b"\0" + canonical_json(body)
