"""The audit log: records every successful change that an API key or a console member makes.

Handlers are wrapped, so they need not report their changes. The changed object (the target) is taken from the
request's path. If the path has none, as when an object is created, it is taken from the response's value.
Requests do not wait for the log: changes are buffered and stored in batches a moment later.
"""

from __future__ import annotations

import asyncio
import re
from collections import deque
from collections.abc import Awaitable
from dataclasses import dataclass
from itertools import count
from typing import TYPE_CHECKING, Final, TypeVar

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.identifiers import EVENT, REGISTRATION
from veltrix.foundation.records.actors import ActorDirectory
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.schemas.registration_responses import CheckedIn, Place, Undecided
from veltrix.foundation.web.headers import REPLAYED
from veltrix.foundation.web.operations import Operation
from veltrix.foundation.web.problems import DecisionRef
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, JsonResponse, Sendable
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.observability.logging import get_logger
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.documents import Documents
from veltrix.ports.errors import PortError
from veltrix.ports.system import Entropy

if TYPE_CHECKING:  # only needed for annotations
    from veltrix.ports.registration import Ports

_log = get_logger("registration")

_AUDIT_DELAY_S: Final = 0.5
AUDIT_WAITING_MAX: Final = 20_000  # the most buffered changes; beyond that, the oldest are dropped
_Value = TypeVar("_Value")

KIND: Final = "audit"
CHECK_IN: Final = "checkIn"
UNDO_CHECK_IN: Final = "undoCheckIn"
_BATCH_SIZE: Final = 100  # a few milliseconds of work
_TARGET_PARAMS: Final = (
    "ref",
    "series",
    "endpoint",
    "notice",
    "job",
    "batch",
    "category",
    "code",
    "question",
    "invitee",
    "secret",
    "key",
    "member",
    "membership_list",
    "membership",
    "kind",
    "locale",
)
"""Path parameters that identify what was changed. Others may be secret or personal."""
_UNAUDITED_OPERATIONS: Final = (
    "previewAction",
    "previewInvitations",
    "previewMembershipImport",
    "saveDraft",
    "removeDraft",
    "recordDatesPayment",
    "cancelDatesTogether",
    "returnDatesMoney",
)
"""Operations that change nothing for others, or that add their own entries. Drafts are saved while the user
types."""
_ID: Final = re.compile(r"[a-z]{2,4}_[0-9a-f]{32}")
_RESOURCE_FIELDS: Final = ("registration", "endpoint", "key", "member", "message")
"""The fields in which a response may wrap the resource that was changed."""


class AuditLogRecord(msgspec.Struct, omit_defaults=True):
    """One change. `by` is the id of a key or member, `name` its name at that time, and `target` what was
    changed.

    `decision` is the partition and offset of the change's command. `pending` means that the command was still
    undecided when the response was sent.
    """

    operation: str
    by: str
    name: str
    target: str = ""
    decision: tuple[int, int] | None = None
    pending: bool = False


@dataclass(frozen=True, slots=True)
class _PendingChange:
    """A change that is not stored yet."""

    number: int
    """A counter that orders this process's changes, and keeps a record's id the same if a write is
    retried.
    """
    operation: str
    organizer: str
    by: str
    """The id of the API key or member."""
    at_ms: int
    target: str
    event: str
    decision: DecisionRef | Place | None
    """A `Place` if the command is not decided yet."""


def audit_records(documents: Documents, signer: Signer, entropy: Entropy) -> RecordStore[AuditLogRecord]:
    return RecordStore(documents, signer, entropy, KIND, AuditLogRecord)


class AuditLog:
    def __init__(self, ports: Ports, signer: Signer, actors: ActorDirectory) -> None:
        self.records = audit_records(ports.documents, signer, ports.entropy)
        self._ports = ports
        self._actors = actors
        self._pending: deque[_PendingChange] = deque()
        self._wake = asyncio.Event()
        self._numbers = count()
        # A random suffix that keeps the record ids of different processes apart. `flush` sets it.
        self._process_suffix = ""
        self._dropped_count = 0

    def wrap_operation(self, operation: Operation) -> Operation:
        """Return the operation with a handler that records successful calls, if it needs an audit."""
        is_write = operation.scope not in (None, Scope.READ) and not operation.page
        if operation.method == "GET" or not is_write or operation.name in _UNAUDITED_OPERATIONS:
            return operation
        handler = operation.handler

        async def recorded(request: HttpRequest) -> Sendable:
            response = await handler(request)
            # A handler clears `request.key` if a registrant's secret link authorized the request instead.
            if request.key is not None and response.status < 300 and not request.is_dry_run:
                self._add_from_response(request, operation, response)
            return response

        def dispatch(request: HttpRequest) -> Awaitable[Sendable]:
            """Skip the audit for public requests, which are by far the most frequent."""
            return handler(request) if request.key is None else recorded(request)

        return msgspec.structs.replace(operation, handler=dispatch)

    def add(
        self,
        operation: str,
        key: ApiKey,
        target: str = "",
        event: str = "",
        decision: DecisionRef | Place | None = None,
    ) -> None:
        """Record a change."""
        if len(self._pending) >= AUDIT_WAITING_MAX:
            self._pending.popleft()
            self._dropped_count += 1
        now_ms = self._ports.clock.now_ms()
        self._pending.append(
            _PendingChange(
                next(self._numbers), operation, key.organizer, key.id, now_ms, target, event, decision
            )
        )
        self._wake.set()

    def _add_from_response(self, request: HttpRequest, operation: Operation, response: Sendable) -> None:
        if isinstance(response, HttpResponse) and REPLAYED in response.headers:
            return  # a retry, which changed nothing
        value = response.value if isinstance(response, JsonResponse) else None
        action = operation.name
        # The same operation checks in and undoes a check-in, so only the response tells the two apart.
        if action == CHECK_IN and isinstance(value, CheckedIn) and value.checked_in_at is None:
            action = UNDO_CHECK_IN
        target, event = _target_and_event(value)
        if any(parameter.name == "event" for parameter in operation.query):
            event = lenient_query(request.scope).get("event", event)
        self.add(
            action,
            request.organizer_key,
            "/".join(request.params[name] for name in _TARGET_PARAMS if name in request.params) or target,
            request.params.get("event", event),
            value.decision if isinstance(value, Undecided) else _field(value, DecisionRef, "decision"),
        )

    async def run(self) -> None:
        """Flush the buffer after each change, until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            await asyncio.sleep(_AUDIT_DELAY_S)
            try:
                await self.flush()
            except PortError as error:
                _log.warning("audit_log_not_written", error=str(error), waiting=len(self._pending))
                self._wake.set()

    async def flush(self) -> None:
        """Store all buffered changes. Raises `PortError`; unstored changes then stay in the buffer."""
        self._process_suffix = self._process_suffix or self._ports.entropy.token(8).hex()
        if self._dropped_count:
            _log.error("audit_log_lost", changes=self._dropped_count)
            self._dropped_count = 0
        while self._pending:
            batch = [self._pending[index] for index in range(min(len(self._pending), _BATCH_SIZE))]
            names = {
                by: await self._actors.name(by, organizer)
                for by, organizer in {(change.by, change.organizer) for change in batch}
            }
            await self.records.add(*[await self._build_record(change, names[change.by]) for change in batch])
            for change in batch:
                if self._pending and self._pending[0] is change:  # else it was dropped meanwhile
                    self._pending.popleft()

    async def _build_record(self, change: _PendingChange, name: str) -> Record[AuditLogRecord]:
        target, event = change.target, change.event
        if target.startswith(EVENT):  # an id's prefix shows its type, and events have their own field
            target, event = "", target
        if not event and target.startswith(REGISTRATION):
            registration = await self._ports.queries.registration(target)
            event = "" if registration is None else registration.event
        entry = AuditLogRecord(
            change.operation, change.by, name, target, pending=isinstance(change.decision, Place)
        )
        if change.decision is not None:
            entry.decision = change.decision.partition, change.decision.offset
        return self.records.new(
            change.organizer, f"{change.number:012}.{self._process_suffix}", entry, change.at_ms, event=event,
            about=target if target.startswith(REGISTRATION) else "",
            expires_ms=change.at_ms + limits.AUDIT_LOG_DAYS * limits.DAY_MS,
        )  # fmt: skip


def _target_and_event(value: object) -> tuple[str, str]:
    """Return the ids of the resource in a response and of its event; empty if the response has none."""
    parts = _field(value, list, "parts")  # a payment that was assigned to orders has a part for each
    resource = parts[0] if parts else _field(value, msgspec.Struct, *_RESOURCE_FIELDS) or value
    job_params = _field(resource, dict, "order") or {}  # the API calls a job's parameters its `order`
    target = _field(resource, str, "id", "registration") or ""
    if not _ID.fullmatch(target):
        target = ""
    event = _field(resource, str, "event") or job_params.get("event", "")
    return target, event


def _field(value: object, type_: type[_Value], *names: str) -> _Value | None:
    """Return the first of the attributes `names` of `value` that has the type `type_`, or None."""
    fields = (getattr(value, name, None) for name in names)
    return next((field for field in fields if isinstance(field, type_)), None)
