"""Records what organizers change: every successful request by an API key or a member of the console.

Requests do not wait for it: changes are collected and stored together, a moment later.
"""

from __future__ import annotations

import asyncio
import re
from collections import deque
from collections.abc import Awaitable
from dataclasses import dataclass, replace
from itertools import count
from typing import TYPE_CHECKING, Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.identifiers import EVENT, REGISTRATION
from veltrix.observability.logging import get_logger
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.errors import PortError
from veltrix.records.actors import Actors
from veltrix.records.store import Record, Records
from veltrix.web.operations import Operation
from veltrix.web.requests import Answer, Call, Sendable

if TYPE_CHECKING:  # it has an audit log
    from veltrix.ports.registration import Ports

_log = get_logger("registration")

KIND: Final = "audit"
CHECK_IN: Final = "checkIn"
UNDO: Final = "undoCheckIn"
_AT_ONCE: Final = 100  # a few milliseconds of work
_REPLAYED: Final = b"idempotent-replayed"
_NAMED: Final = (
    "ref",
    "series",
    "endpoint",
    "notice",
    "job",
    "batch",
    "secret",
    "key",
    "member",
    "kind",
    "locale",
)
"""Path parameters that say what was changed. Others may be secret or personal."""
_NO_CHANGE: Final = (
    "previewAction",
    "saveDraft",
    "removeDraft",
    "recordDatesPayment",
    "cancelDatesTogether",
    "returnDatesMoney",
)
"""Operations that change nothing for others, or note each change themselves. Drafts are saved while somebody
types."""
_HEAD_BYTES: Final = 2_000
_TAIL_BYTES: Final = 300
_ID: Final = re.compile(rb'"(?:id|registration)":"([a-z]{2,4}_[0-9a-f]{32})"')
_EVENT: Final = re.compile(rb'"event":"(evt_[0-9a-f]{32})"')
_DECISION: Final = re.compile(rb'"decision":\{"partition":(\d+),"offset":(\d+)')
_UNDECIDED: Final = b'{"status":"undecided"'


class Entry(msgspec.Struct, omit_defaults=True):
    """One change. `by` is the id of a key or member, `name` what it was called then, and `target` what was
    changed.

    `decision` is the partition and offset of a command. `pending`: it was not decided yet when the request
    was answered.
    """

    operation: str
    by: str
    name: str
    target: str = ""
    decision: tuple[int, int] | None = None
    pending: bool = False


@dataclass(frozen=True, slots=True)
class _Change:
    """A change that is not stored yet. `body` has the beginning and the end of the answer."""

    number: int
    operation: str
    organizer: str
    by: str
    at_ms: int
    target: str
    event: str
    body: bytes


class AuditLog:
    """The changes of all organizers."""

    def __init__(self, ports: Ports, signer: Signer, actors: Actors) -> None:
        self.records = Records(ports.documents, signer, ports.entropy, KIND, Entry)
        self._ports = ports
        self._actors = actors
        self._waiting: deque[_Change] = deque()
        self._wake = asyncio.Event()
        self._numbers = count()
        self._process = ""
        self._lost = 0

    def recorded(self, operation: Operation) -> Operation:
        """The operation; if it changes anything, it records its successful calls from now on."""
        changes = operation.scope not in (None, Scope.READ) and not operation.page
        if operation.method == "GET" or not changes or operation.name in _NO_CHANGE:
            return operation
        handler = operation.handler

        async def recorded(call: Call) -> Sendable:
            answer = await handler(call)
            # Some handlers use a link instead of the key.
            if call.key is not None and answer.status < 300 and not _is_dry_run(operation, call):
                self._note(call, operation.name, answer)
            return answer

        def either(call: Call) -> Awaitable[Sendable]:
            """Requests of the public, which are by far the most, go to the handler itself."""
            return handler(call) if call.key is None else recorded(call)

        return replace(operation, handler=either)

    def add(self, operation: str, key: ApiKey, target: str = "", event: str = "", body: bytes = b"") -> None:
        """Record a change. What `target` and `event` leave open is read from the answer's `body`."""
        if len(self._waiting) >= limits.AUDIT_WAITING_MAX:
            self._waiting.popleft()
            self._lost += 1
        now_ms = self._ports.clock.now_ms()
        self._waiting.append(
            _Change(next(self._numbers), operation, key.organizer, key.id, now_ms, target, event, body)
        )
        self._wake.set()

    def _note(self, call: Call, operation: str, answer: Sendable) -> None:
        body = b""
        if isinstance(answer, Answer):
            if any(name == _REPLAYED for name, _ in answer.headers):
                return
            body = answer.body[:_HEAD_BYTES] + answer.body[_HEAD_BYTES:][-_TAIL_BYTES:]
        target = "/".join(call.params[name] for name in _NAMED if name in call.params)
        self.add(operation, call.organizer_key, target, call.params.get("event", ""), body)

    async def run(self) -> None:
        """Store what was collected, until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            await asyncio.sleep(limits.AUDIT_DELAY_S)
            try:
                await self.store()
            except PortError as error:
                _log.warning("audit_log_not_written", error=str(error), waiting=len(self._waiting))
                self._wake.set()

    async def store(self) -> None:
        """Store everything that was collected. Raises `PortError`, and then keeps the rest."""
        self._process = self._process or self._ports.entropy.token(8).hex()
        if self._lost:
            _log.error("audit_log_lost", changes=self._lost)
            self._lost = 0
        while self._waiting:
            some = [self._waiting[index] for index in range(min(len(self._waiting), _AT_ONCE))]
            names = {
                by: await self._actors.name(by, of) for by, of in {(each.by, each.organizer) for each in some}
            }
            await self.records.add(*[await self._record(each, names[each.by]) for each in some])
            for each in some:
                if self._waiting and self._waiting[0] is each:  # else it was dropped meanwhile
                    self._waiting.popleft()

    async def _record(self, change: _Change, name: str) -> Record[Entry]:
        target, event, operation = change.target, change.event, change.operation
        if not target and (found := _ID.search(change.body)):
            target = found.group(1).decode()
        if target.startswith(EVENT):
            target, event = "", target
        if not event and (found := _EVENT.search(change.body)):
            event = found.group(1).decode()
        if not event and target.startswith(REGISTRATION):
            registration = await self._ports.queries.registration(target)
            event = "" if registration is None else registration.event
        decision = _DECISION.search(change.body)
        if operation == CHECK_IN and b'"checked_in_at":null' in change.body:
            operation = UNDO
        entry = Entry(operation, change.by, name, target, pending=change.body.startswith(_UNDECIDED))
        if decision is not None:
            entry.decision = int(decision.group(1)), int(decision.group(2))
        return self.records.new(
            change.organizer, f"{change.number:012}.{self._process}", entry, change.at_ms, event=event,
            about=target if target.startswith(REGISTRATION) else "",
            expires_ms=change.at_ms + limits.AUDIT_LOG_DAYS * limits.DAY_MS,
        )  # fmt: skip


def _is_dry_run(operation: Operation, call: Call) -> bool:
    has_dry_run = any(parameter.name == "dry_run" for parameter in operation.query)
    return has_dry_run and b"dry_run=true" in call.scope["query_string"].split(b"&")
