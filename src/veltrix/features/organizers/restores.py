"""API operations for organizers after a backup was restored.

Changes made after the backup may be lost, so a restore pauses ticket sales and draws. Organizers read here
which period was lost, resume their events, and confirm the access that the restore has suspended.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from typing import Annotated

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.commands import OpenEvent
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.restores import Pause, RestoreStore
from veltrix.foundation.records.suspensions import Suspensions
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.authentication import has_scope, require_scope
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.notification.settings import Endpoints
from veltrix.ports.queries import Queries

_Ids = Annotated[list[str], Meta(max_length=limits.PAGE_MAX_ROWS)]


class RestoreOut(msgspec.Struct):
    """Changes between `lost_from` and `lost_until` may be missing; both are null without a restore.
    `paused_sales` and `paused_draws` are the ids of the events that wait for the organizer. `acknowledged`
    is false until the organizer has dismissed the task."""

    lost_from: str | None
    lost_until: str | None
    paused_sales: list[str]
    paused_draws: list[str]
    acknowledged: bool
    # The ids of the suspended access, such as API keys and webhook endpoints, that awaits confirmation.
    suspended: list[str] = []
    # Whether erasures, unsubscriptions or withdrawals of consent since the backup were not repeated.
    privacy_requests_lost: bool = False


class RestoreDecision(msgspec.Struct, forbid_unknown_fields=True):
    """`resume_sales` reopens paused events, `keep_closed` leaves them closed, and `run_draws` lets their
    draws run. `acknowledge` dismisses the task that names the lost period."""

    resume_sales: _Ids = []
    keep_closed: _Ids = []
    run_draws: _Ids = []
    acknowledge: bool = False
    # The ids from `RestoreOut.suspended` whose suspension is to be lifted.
    confirm: _Ids = []


@dataclass(frozen=True)
class PauseOperations:
    queries: Queries
    event_cache: EventCache
    commands: SystemCommands
    restores: RestoreStore
    suspensions: Suspensions
    endpoints: Endpoints
    replace_helpers_link: Callable[[str, str], Awaitable[None]]
    """Replaces the secret link for door helpers, given the organizer and the id of the suspended access."""

    @Operation(
        "GET",
        "/v1/restore",
        "getRestore",
        "Read what the last restore lost and paused",
        ORGANIZER,
        scope=Scope.READ,
        returns="The lost period and the paused events",
    )
    async def read(self, key: ApiKey) -> RestoreOut:
        if (restore := await self.restores.last()) is None:
            return RestoreOut(None, None, [], [], acknowledged=True)
        paused: dict[Pause, list[str]] = {pause: [] for pause in Pause}
        for event, pause in await self.restores.paused(self.queries, key.organizer):
            if key.can_access_event(event.id):
                paused[pause].append(event.id)
        return RestoreOut(
            format_timestamp(await self.restores.lost_from_ms(key.organizer, restore)),
            format_timestamp(restore.restored_ms),
            paused[Pause.SALES],
            paused[Pause.DRAW],
            # A restore stays announced until the organizer acknowledges it.
            acknowledged=not await self.restores.is_announced(key.organizer),
            suspended=await self.suspensions.ids(key.organizer) if has_scope(key, Scope.ADMIN) else [],
            privacy_requests_lost=restore.privacy_requests_lost,
        )

    @Operation(
        "POST",
        "/v1/restore/resolve",
        "resolveRestore",
        "Resume sales, draws and access after a restore",
        ORGANIZER,
        "Register lost buyers again first, with `while_closed`, or their seats are sold twice. "
        "A draw mails its results at once. "
        "Events that are not paused are ignored, so repeating the request changes nothing.",
        scope=Scope.WRITE,
        replay="read",
        example={"acknowledge": True},
        returns="What is still paused",
    )
    async def resolve(self, key: ApiKey, body: RestoreDecision) -> RestoreOut:
        if body.confirm:
            await self._confirm(require_scope(key, Scope.ADMIN).organizer, set(body.confirm))
        chosen = {Pause.SALES: {*body.resume_sales, *body.keep_closed}, Pause.DRAW: set(body.run_draws)}
        for event, pause in await self.restores.paused(self.queries, key.organizer):
            if not key.can_access_event(event.id) or event.id not in chosen[pause]:
                continue
            if pause is Pause.SALES and event.id not in body.keep_closed:
                cached_event = await self.event_cache.latest(event.id)
                if not await self.commands.submit_named(
                    cached_event, OpenEvent(), "resume", str(event.version)
                ):
                    raise Problem("unavailable").retry_after(1)
            await self.restores.resume(event, pause)
        # An API key that is limited to some events cannot dismiss this organizer-wide task.
        if body.acknowledge and not key.events:
            await self.restores.acknowledge(key.organizer)
        return await self.read(key)

    async def _confirm(self, organizer: str, access_ids: set[str]) -> None:
        """Lift the suspension of the given ids, and re-enable the webhook endpoints among them."""
        suspended = access_ids.intersection(await self.suspensions.ids(organizer))
        for endpoint in await self.endpoints.endpoints(organizer):
            if endpoint.id in suspended:
                await self.endpoints.put_endpoint(replace(endpoint, enabled=True))
        for access_id in sorted(suspended):
            # A stolen API key may have been used to read a helpers' link, so the link is replaced.
            await self.replace_helpers_link(organizer, access_id)
            await self.suspensions.lift(organizer, access_id)
