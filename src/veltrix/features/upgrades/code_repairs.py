"""Activates the single-use access codes that releases up to 1.0.0 stored but ignored.

A reaction repairs such events automatically. If activation would make a public ticket type require a code, or
if the event has `access_codes` in the format of release 0.1, the organizer decides in a task instead.
"""

from __future__ import annotations

from typing import Final

from veltrix.domain.codes import has_inactive_batches, locked_by_activation
from veltrix.domain.commands import ChangeEvent
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.facts import NumberedFact
from veltrix.domain.outcomes import Refusal
from veltrix.domain.rules.events import finished_refusal
from veltrix.domain.values import replace
from veltrix.features.events.operations import EVENT_CHANGE_ERRORS
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.submitter import CommandSubmitter, fingerprint_content
from veltrix.foundation.jobs.reactions import Reaction, ReactionName, ReactionStore
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.operations import EVENTS, Idempotency, Operation
from veltrix.foundation.web.requests import HttpRequest, JsonResponse
from veltrix.ports.access import Scope

CODE_REPAIR_SHOWN_MS: Final = 14 * 86_400_000  # how long a task reports repaired codes

_PATH: Final = "/v1/events/{event}/activate-codes"


class CodeRepairs:
    def __init__(
        self,
        reactions: ReactionStore,
        signer: Signer,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        system_commands: SystemCommands,
    ) -> None:
        self._ports = ports = reactions.ports
        self._event_cache = event_cache
        self._submitter = submitter
        self._system_commands = system_commands
        self.repairs = RecordStore(ports.documents, signer, ports.entropy, "code-repair", int)
        """By event id, the time until which a task tells the organizer about the automatic repair."""
        self.reaction = Reaction(ReactionName.CODE_REPAIRS, reactions, _affected_event, self._repair)

    @Operation(
        "POST",
        _PATH,
        "activateCodes",
        "Activate inactive single-use codes",
        EVENTS,
        "Resolves the task `inactive_codes`. Each code with `locks` then locks only its own categories.",
        scope=Scope.WRITE,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        etag=True,
        returns="The event after the change",
        problems=(*EVENT_CHANGE_ERRORS, Refusal.VERSION_CONFLICT),
    )
    async def activate(self, request: HttpRequest, cached_event: CachedEvent) -> JsonResponse[EventOut]:
        route = f"POST {_PATH}"
        identity = self._submitter.request_identity(request, route)
        command = _activation(cached_event.event)
        envelope = self._submitter.envelope(identity, cached_event, command, fingerprint_content((route,)))
        return await self._submitter.submit(request, identity, envelope, cached_event.partition)

    async def _repair(self, organizer: str, event_id: str) -> None:
        """Activate an event's codes if that is harmless.

        If the event changes concurrently, the command is refused. The fact of that change then triggers
        another attempt.
        """
        view = await self._ports.queries.event(event_id)
        if view is None or not _is_harmless_to_repair(view.event):
            return
        now_ms = self._ports.clock.now_ms()
        until_ms = now_ms + CODE_REPAIR_SHOWN_MS
        await self.repairs.update(
            organizer, event_id, lambda _: until_ms, now_ms, event=event_id, expires_ms=until_ms
        )
        await self._system_commands.submit_one(
            await self._event_cache.find(event_id), _activation(view.event)
        )


def _affected_event(numbered: NumberedFact) -> str | None:
    """Return the id of the fact's event if that event has inactive codes, and otherwise None."""
    event = numbered.fact.event_after
    return event.id if event and has_inactive_batches(event.spec) else None


def _is_harmless_to_repair(event: Event) -> bool:
    if not has_inactive_batches(event.spec) or event.spec.access_codes or finished_refusal(event):
        return False
    return event.status is EventStatus.DRAFT or not locked_by_activation(event.spec)


def _activation(event: Event) -> ChangeEvent:
    """Return the command that switches the event to the code rules under which single-use codes work."""
    spec = event.spec
    return ChangeEvent(replace(spec, codes_by_ticket_type=True) if spec.code_batches else spec, event.version)
