"""Implements `Idempotency-Key` for operations that the command log does not already deduplicate.

A request claims its key by storing a record with its fingerprint (a hash of its query and body), and holds a
lease while the handler runs. On success, the result's id is stored, but never the response, which may contain
personal data. A retry then reads the result's current state instead of running the handler. A refusal frees
the key.

After a crash or a 5xx response, a retry runs the handler again. Handlers must therefore derive new ids from
the key, or with `HttpRequest.derive_bytes`.
"""

from __future__ import annotations

import asyncio
import codecs
import hashlib
import hmac
from contextlib import suppress
from dataclasses import replace
from functools import wraps
from http import HTTPStatus
from typing import Any, Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.identifiers import REGISTRATION
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.headers import REPLAYED, generate_key, is_strong_key
from veltrix.foundation.web.operations import Idempotency, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, Sendable, whole_floats_to_int
from veltrix.foundation.web.routing import InProcessRouter
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.registration import Ports

_log = get_logger("registration")

_IDEMPOTENCY_WAIT_S: Final = 10.0  # how long to wait for a concurrent request with the same key

KIND: Final = "idempotency-key"
_NO_ORGANIZER: Final = ""
"""The organizer under which requests without an API key are recorded."""
_LEASE_MS: Final = round(limits.JOB_LEASE_S * 1000)
_POLL_S: Final = 0.05
_SEED_BYTES: Final = 16


class KeyUse(msgspec.Struct, omit_defaults=True):
    """The stored state of an idempotency key.

    `status` is 0 until the request succeeds. The request's secrets are derived from `seed` and the key, which
    is not stored. `interrupted` means that an attempt ended with an unknown outcome.
    """

    fingerprint: bytes
    seed: bytes
    leased_until_ms: int = 0
    interrupted: bool = False
    status: int = 0
    """The HTTP status of the successful response."""
    result: str = ""
    """The id that the handler left in `request.result`, by which a retry reads the result."""
    location: str = ""


class IdempotencyKeys:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        router: InProcessRouter,
        body_max_bytes: int,
        upload_max_bytes: int,
    ) -> None:
        self._records = RecordStore(ports.documents, signer, ports.entropy, KIND, KeyUse)
        self._secret = hashlib.blake2b(signer.secret, digest_size=32, person=b"veltrix-requests").digest()
        self._entropy = ports.entropy
        self._clock = ports.clock
        self._router = router
        self._body_max_bytes = body_max_bytes
        self._upload_max_bytes = upload_max_bytes

    def wrap_operation(self, operation: Operation) -> Operation:
        if not operation.accepts_idempotency_key or operation.idempotency is not Idempotency.RECORD:
            return operation

        @wraps(operation.handler)
        async def handler(request: HttpRequest) -> Sendable:
            return await self._handle(operation, request)

        return msgspec.structs.replace(operation, handler=handler)

    async def _handle(self, operation: Operation, request: HttpRequest) -> HttpResponse:
        """Run the handler under the client's key, under a generated key, or without recording any key.

        Nothing is recorded for a guessable key, or for a call from within this process that has no key.
        """
        key = request.idempotency_key()
        if key is None:
            key = generate_key(self._entropy.token)
            request.headers[b"idempotency-key"] = key.encode()
            if not request.in_process:
                return await self._handle_generated(operation, request, key)
        elif not _is_guessable(operation, request, key):
            return await self._handle_claimed(operation, request, key)
        request.seed = self._entropy.token(_SEED_BYTES)  # nothing is recorded
        return await _call(operation, request)

    async def _handle_claimed(self, operation: Operation, request: HttpRequest, key: str) -> HttpResponse:
        """Claim the key, and then replay the stored result or run the handler."""
        record = await self._claim(await self._new_record(operation, request, key))
        request.seed = self._hash(record.value.seed, key.encode())
        if record.value.status:
            return await self._replay(operation, request, record.value)
        request.is_resumed = record.value.interrupted
        finished = asyncio.Event()
        # Unless the handler succeeds or refuses, its effect is unknown.
        outcome = msgspec.structs.replace(record.value, interrupted=True)
        renewal = asyncio.create_task(self._renew_lease(record, finished), name="idempotency/lease")
        is_refused = False
        try:
            response = await _call(operation, request)
        except Problem as problem:
            # A repeated DELETE that finds nothing has succeeded: the interrupted attempt deleted the object.
            # Removing a payment account that does not exist gives a 409 with its own code, instead of a 404.
            is_gone = problem.status == HTTPStatus.NOT_FOUND or problem.code == "no_payment_account"
            if not (request.method == "DELETE" and is_gone and record.value.interrupted):
                is_refused = problem.status < HTTPStatus.INTERNAL_SERVER_ERROR
                raise
            # The lowest documented status is the operation's success status.
            outcome.status = min(operation.answers)
            return await self._replay(operation, request, outcome)
        else:
            outcome = _outcome_of(record.value, request, response)
            return response
        finally:
            finished.set()
            # A refusal frees the key, except after an interrupted attempt. That attempt may have had effects,
            # so its seed must be kept for deriving the same ids.
            frees_key = is_refused and not record.value.interrupted
            await self._release(await renewal, None if frees_key else outcome)

    async def _handle_generated(self, operation: Operation, request: HttpRequest, key: str) -> HttpResponse:
        """Handle a request with a server-generated key.

        No claim is needed, because clients learn the key only from the response.
        """
        record = await self._new_record(operation, request, key)
        request.seed = self._hash(record.value.seed, key.encode())
        try:
            response = await _call(operation, request)
        except Problem as problem:
            if problem.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
                await self._add(record, msgspec.structs.replace(record.value, interrupted=True))
            if problem.status >= HTTPStatus.INTERNAL_SERVER_ERROR or "decision" in problem.members:
                problem.members["idempotency_key"] = key
            raise
        await self._add(record, _outcome_of(record.value, request, response))
        if operation.returns_key_in_body or response.status == HTTPStatus.ACCEPTED:
            body = msgspec.json.decode(response.body) | {"idempotency_key": key}
            return replace(response, body=msgspec.json.encode(body))
        return replace(response, headers=[*response.headers, (b"idempotency-key", f'"{key}"'.encode())])

    async def _new_record(self, operation: Operation, request: HttpRequest, key: str) -> Record[KeyUse]:
        """Build the record of an idempotency key, scoped to the caller, operation and path parameters.

        If the path contains a secret registration link, that link identifies the caller and the API key is
        ignored.
        """
        # `ref` is either a registration id, which has the prefix `REGISTRATION`, or a secret link.
        api_key = request.key if request.params.get("ref", REGISTRATION).startswith(REGISTRATION) else None
        scope = (api_key.id if api_key else "", operation.name, *request.params.values(), key)
        record_id = self._hash(*(part.encode() for part in scope)).hex()[:32]
        query = b"&".join(sorted(request.scope["query_string"].split(b"&")))
        fingerprint = self._hash(record_id.encode(), query, await self._content(operation, request))
        days = limits.IDEMPOTENCY_KEY_DAYS if api_key else limits.PUBLIC_IDEMPOTENCY_KEY_DAYS
        now_ms = self._clock.now_ms()
        # The time is the version, so the holder of an earlier, deleted record cannot change this one.
        return self._records.new(
            api_key.organizer if api_key else _NO_ORGANIZER,
            record_id,
            KeyUse(fingerprint, self._entropy.token(_SEED_BYTES), leased_until_ms=now_ms + _LEASE_MS),
            now_ms,
            expires_ms=now_ms + days * limits.DAY_MS,
            version=now_ms,
        )

    async def _content(self, operation: Operation, request: HttpRequest) -> bytes:
        """Return the body for fingerprinting, without consuming it. JSON is canonicalized."""
        if not operation.body:
            return b""
        # A body without a schema type is a file upload.
        if operation.body[0].type is None:
            max_bytes = operation.upload_max_bytes or self._upload_max_bytes
            return await request.peek_body(max_bytes, limits.UPLOAD_TIMEOUT_S)
        body = await request.peek_body(operation.upload_max_bytes or self._body_max_bytes)
        try:
            value: Any = msgspec.json.decode(body.removeprefix(codecs.BOM_UTF8).strip() or b"null")
            return msgspec.json.encode(
                whole_floats_to_int({} if value is None else value), order="deterministic"
            )
        except (msgspec.DecodeError, UnicodeError, RecursionError):
            return body  # the handler says what is wrong

    def _hash(self, *parts: bytes) -> bytes:
        digest = hmac.new(self._secret, digestmod="sha256")
        for part in parts:
            digest.update(len(part).to_bytes(8, "big"))
            digest.update(part)
        return digest.digest()

    async def _claim(self, new: Record[KeyUse]) -> Record[KeyUse]:
        """Lease the key and return its record, or return the record of an earlier successful request.

        Waits for a concurrent attempt. Raises `Problem` key_reused or overloaded.
        """
        until_s = self._clock.monotonic_s() + _IDEMPOTENCY_WAIT_S
        record: Record[KeyUse] | None = None
        # Try to insert the record. If one exists, poll it until its request succeeds, its lease expires, or
        # it is deleted, which allows another insert.
        while record is not None or not all(await self._records.add(new)):
            record = await self._records.get(new.document.organizer, new.id)
            if record is not None:
                if record.value.fingerprint != new.value.fingerprint:
                    raise Problem("key_reused")
                if record.value.status:
                    return record
                if record.value.leased_until_ms <= self._clock.now_ms():
                    leased = await self._lease(record, interrupted=True)
                    if leased is not None:
                        return leased
            if self._clock.monotonic_s() >= until_s:
                raise Problem("overloaded").retry_after(1)
            await asyncio.sleep(_POLL_S)
        return new

    async def _lease(self, record: Record[KeyUse], *, interrupted: bool) -> Record[KeyUse] | None:
        until_ms = self._clock.now_ms() + _LEASE_MS
        leased = msgspec.structs.replace(record.value, leased_until_ms=until_ms, interrupted=interrupted)
        return await self._records.change(record, leased)

    async def _renew_lease(self, record: Record[KeyUse], finished: asyncio.Event) -> Record[KeyUse] | None:
        """Renew the lease until `finished` is set.

        Return the current record, or None if another attempt took it over.
        """
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(limits.JOB_RENEW_S):
                    await finished.wait()
                return record
            with suppress(PortError):
                renewed = await self._lease(record, interrupted=record.value.interrupted)
                if renewed is None:
                    return None
                record = renewed

    async def _release(self, record: Record[KeyUse] | None, outcome: KeyUse | None) -> None:
        """Store the outcome, or free the key. If that fails, the lease expires as after a crash."""
        if record is None:  # another attempt has taken the key over
            return
        try:
            if outcome is None:
                await self._records.remove(record.document.organizer, record.id)
            else:
                await self._records.change(record, msgspec.structs.replace(outcome, leased_until_ms=0))
        except PortError as error:
            _log.warning("idempotency_key_not_stored", error=str(error))

    async def _add(self, record: Record[KeyUse], outcome: KeyUse) -> None:
        document = record.document
        outcome = msgspec.structs.replace(outcome, leased_until_ms=0)
        try:
            await self._records.put(
                document.organizer,
                record.id,
                None,
                outcome,
                document.created_ms,
                expires_ms=document.expires_ms,
            )
        except PortError as error:
            _log.warning("idempotency_key_not_stored", error=str(error))

    async def _replay(self, operation: Operation, request: HttpRequest, use: KeyUse) -> HttpResponse:
        """Return the first response's status with the result's current state.

        Raises `Problem` if the result no longer exists.

        The result is read by the operation's `replay` handler, or else by a GET of its location or path.
        """
        if use.status == HTTPStatus.NO_CONTENT:
            return HttpResponse(use.status, headers=[REPLAYED])
        request.result, read = use.result, operation.replay
        if not callable(read):
            route, request.params = self._router.find(use.location or request.scope["path"])
            request.scope = {**request.scope, "query_string": b""}
            read = route.operations["GET"].handler
        try:
            response = await read(request)
        except Problem as problem:
            # Going through a dict keeps the header that marks a replay from appearing twice.
            problem.headers = [*dict([*problem.headers, REPLAYED]).items()]
            raise
        assert isinstance(response, HttpResponse), "a result is not streamed"
        location = [(b"location", use.location.encode())] if use.location else []
        headers = dict([*location, *response.headers, REPLAYED])
        return replace(response, status=use.status, headers=[*headers.items()])


def _is_guessable(operation: Operation, request: HttpRequest, key: str) -> bool:
    """Return whether strangers could send the same key.

    Such keys are not recorded, and handlers with a result refuse them.
    """
    return request.key is None and operation.open_to is Audience.EVERYBODY and not is_strong_key(key)


async def _call(operation: Operation, request: HttpRequest) -> HttpResponse:
    response = await operation.handler(request)
    assert isinstance(response, HttpResponse), "a result is not streamed"
    return response


def _outcome_of(use: KeyUse, request: HttpRequest, response: HttpResponse) -> KeyUse:
    if response.status == HTTPStatus.ACCEPTED:  # not decided yet
        return msgspec.structs.replace(use, interrupted=True)
    location = dict(response.headers).get(b"location", b"").decode()
    return msgspec.structs.replace(use, status=response.status, result=request.result, location=location)
