"""Removes a single invitation, or all invitations of a deleted event, together with their stored mails.

Invitations are numbered per event and stored in blocks of consecutive numbers. When an event is deleted, a
background job deletes one block per step.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager

import msgspec

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.features.invitations.store import InvitationStore
from veltrix.foundation.jobs.runner import AnyJobContext, JobContext, JobKind, JobRunner, NoProgress
from veltrix.foundation.jobs.steps import NextStep, Step
from veltrix.ports.access import ApiKey
from veltrix.ports.queries import Queries
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock


class DeletionParams(msgspec.Struct):
    """The deletion job's parameters, which are empty because the job already names its event."""


class InvitationRemoval:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        store: InvitationStore,
        notification: NotificationPorts,
        jobs: JobRunner,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._store = store
        self._notification = notification
        self._jobs = jobs
        self.job_kind = JobKind("invitation_deletion", DeletionParams, NoProgress, self.step)

    async def remove(self, event: Event, number: int) -> bool:
        """Remove an invitation and its queued mails, which invalidates its link.

        Return whether it existed.
        """
        block = await self._store.block_of(event.organizer, event.id, number)
        invitation = None if block is None else block.get(number)
        if invitation is None:
            return False
        await self._forget_mails(invitation.mails)
        await self._store.update(event.organizer, event.id, number, lambda stored: stored.remove(number))
        return True

    @asynccontextmanager
    async def deleting(self, key: ApiKey, event: Event) -> AsyncIterator[None]:
        """Wrap an event's deletion to delete its invitations too.

        The job is stored first, to survive a crash.
        """
        if not await self._store.last_number(event.organizer, event.id):
            yield
            return
        due_ms = self._clock.now_ms() + limits.INVITATION_JOB_DELAY_MS
        job = await self._jobs.start(key, self.job_kind, DeletionParams(), event=event.id, due_ms=due_ms)
        yield
        if await self._queries.event(event.id) is None:
            # The event is deleted, so start the delayed job now, without waiting for it to finish.
            await self._jobs.run_now(job, wait_s=0)

    async def step(self, context: JobContext[DeletionParams, NoProgress]) -> NextStep:
        """Delete the last stored block of invitations, unless the event's deletion was refused."""
        if await self._queries.event(context.event) is not None:
            return Step.DONE
        deleted = await self.delete_last_block(context)
        if deleted is None:
            return Step.DONE
        context.count("deleted", deleted)
        return Step.CONTINUE

    async def delete_last_block(self, context: AnyJobContext) -> int | None:
        """Delete the event's last block and return its number of invitations, or None if no block is left."""
        organizer, event = context.organizer, context.event
        last = await self._store.last_number(organizer, event)
        block = await self._store.block_of(organizer, event, last) if last else None
        if block is None:
            return None
        for invitation in block.invitations:
            # Throttle the job, so that it does not delay requests.
            await context.throttle()
            await self._forget_mails(invitation.mails)
        await self._store.remove_block_of(organizer, event, last)
        return len(block.invitations)

    async def _forget_mails(self, numbers: Iterable[int]) -> None:
        for number in numbers:
            await self._notification.notification_settings.forget_payload(number)
