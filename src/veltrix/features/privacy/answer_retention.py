"""Deletes the form answers of an event when the retention period set by its organizer has passed.

Ada's dietary needs are encrypted together with her name, in a payload that has its own key. The payload is in
an immutable log, so only destroying the key deletes them. A background job therefore:

1. Stores her data again under a new key, without answers but with her consents, which are kept as proof. The
   command for replacing a payload is `RemoveAttendee`; despite its name, nobody is removed here.
2. Assigns the old keys to a fictitious person, and erases that person. Because this is an ordinary erasure,
   audits accept the missing keys, and a vault that is restored from a backup is cleaned again.

The organizer's notes and tags become unreadable with the old keys, and bank details move to the new ones.
Every process of the registration service polls for events that are due.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

import msgspec
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import (
    AttributeKey,
    ErasePerson,
    RemoveAttendee,
)
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, Form, QuestionKind
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import KEY_SEPARATOR
from veltrix.features.privacy.key_rotation import KeyRotation
from veltrix.features.privacy.replacement_payloads import encrypt_replacement
from veltrix.features.privacy.stored_payloads import stored_payloads
from veltrix.formats.encoding.encryption import Answer as FormAnswer
from veltrix.formats.encoding.encryption import Person
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.jobs.runner import AnyJobContext, JobContext, JobKind, JobRunner
from veltrix.foundation.jobs.steps import NextStep, Step
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.notes import NoteStore
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.schemas.personal_data import decrypt_payloads, decrypt_registrations
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.errors import PortError
from veltrix.ports.event_query import EventQuery
from veltrix.ports.paging import all_registrations, find_events
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports

_ANSWER_RETENTION_POLL_S: Final = 3_600.0  # between scans for answers that are due for deletion
_DESTROY_BATCH_SIZE: Final = 5_000

KIND: Final = "answers"
_log = get_logger("registration")
_CONSENT_KINDS: Final = frozenset({QuestionKind.CONSENT, QuestionKind.PERMISSION})
_KEYS_PER_COMMAND: Final = 12


class AnswerDeletionParams(msgspec.Struct):
    """The deletion job's parameters. There are none, because it needs only its event."""


class AnswerDeletionProgress(msgspec.Struct, omit_defaults=True):
    """The arrival number of the last registration whose answers are deleted."""

    last_arrival: int = msgspec.field(default=-1, name="after")


_Context = JobContext[AnswerDeletionParams, AnswerDeletionProgress]


def answers_expire_ms(event: Event) -> int | None:
    """When the answers of an event are to be deleted, ms since the epoch; None if never."""
    days = event.spec.answers_kept_days
    if days is None or event.spec.postponed_ms:
        return None
    return event.spec.effective_end_ms() + days * limits.DAY_MS


def without_answers(person: Person, form: Form) -> Person:
    """A person's data without answers and imported metadata. Consents and permissions are kept."""
    consent_keys = {question.key for question in form.questions if question.kind in _CONSENT_KINDS}

    def only_consents(answers: dict[str, FormAnswer]) -> dict[str, FormAnswer]:
        return {key: answer for key, answer in answers.items() if key in consent_keys}

    # There is one entry per ticket, which is None if no answer remains.
    ticket_consents = [only_consents(answers or {}) or None for answers in person.ticket_answers]
    return msgspec.structs.replace(
        person,
        answers=only_consents(person.answers),
        ticket_answers=ticket_consents if any(ticket_consents) else [],
        metadata={},
        metadata_authors={},
    )


class AnswerRetention:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        system_commands: SystemCommands,
        jobs: JobRunner,
        rotation: KeyRotation,
        delete_files: Callable[[str, str], Awaitable[None]],
        delete_invitations: Callable[[AnyJobContext], Awaitable[int | None]],
    ) -> None:
        """`delete_files` deletes an organizer's files about an event.

        `delete_invitations` deletes a batch of the invitations to the job's event, and returns None if none
        were left.
        """
        self._ports = ports
        self._event_cache = event_cache
        self._submitter = submitter
        self._jobs = jobs
        self._rotation = rotation
        self._notes = NoteStore(ports.documents, ports.vault, signer, ports.entropy)
        self._delete_files = delete_files
        self._delete_invitations = delete_invitations
        self._commands = system_commands
        self._completed = RecordStore(ports.documents, signer, ports.entropy, "answers-deleted", int)
        self._done_until_ms = 0
        """The answers that became due before this time are known to be deleted."""
        self.job_kind = JobKind(KIND, AnswerDeletionParams, AnswerDeletionProgress, self.step)

    async def run(self) -> None:
        """Poll for due events until cancelled."""
        while True:
            try:
                await self.start_due_jobs()
            except PortError as error:
                _log.warning("answers_not_deleted", error=str(error))
            await asyncio.sleep(_ANSWER_RETENTION_POLL_S)

    async def start_due_jobs(self) -> None:
        """Start a job for each due event: at most one for each event and day, across all processes."""
        now_ms = self._ports.clock.now_ms()
        is_done = True
        async for event in self._due_events(now_ms):
            if await self._completed.get(event.organizer, event.id):
                continue
            is_done = False
            # Jobs are started with an API key, so this system job gets a synthetic one.
            key = ApiKey(KIND, event.organizer, frozenset({Scope.WRITE}), secret_hash="", created_ms=now_ms)
            daily_key = f"{event.id} {now_ms // limits.DAY_MS}"
            await self._jobs.start(
                key, self.job_kind, AnswerDeletionParams(), event=event.id, dedup_key=daily_key
            )
        if is_done:
            # The overlap covers a change that is committed later than its time in the log.
            self._done_until_ms = now_ms - limits.DAY_MS

    async def _due_events(self, now_ms: int) -> AsyncIterator[Event]:
        queries = self._ports.queries
        for organizer in await queries.organizers(limits.ORGANIZERS_SCANNED_MAX):
            query = EventQuery(organizer, answers_due_ms=(self._done_until_ms, now_ms))
            async for view in find_events(queries, query):
                yield view.event

    async def step(self, context: _Context) -> NextStep:
        """Run one step of the job.

        Each step re-encrypts a page of registrations without answers. The last steps delete the invitations,
        the old keys and the event's files.
        """
        cached_event = await self._event_cache.find(context.event)
        progress = context.progress
        due_ms = answers_expire_ms(cached_event.event)
        if due_ms is None or due_ms > self._ports.clock.now_ms():
            return Step.DONE  # the organizer has changed the event meanwhile
        queries = self._ports.queries
        page = await queries.registrations(Filter(context.event), progress.last_arrival, limits.JOB_CHUNK)
        if page:
            decrypted = await decrypt_registrations(self._ports.vault, page)
            notes = await self._notes.latest(context.organizer, [registration.id for registration in page])
            for registration, data in zip(page, decrypted, strict=True):
                await context.throttle()  # let waiting requests run
                if not await self._strip_answers(
                    cached_event, registration, data.person, data.tickets, has_notes=registration.id in notes
                ):
                    raise Problem("overloaded")  # changed concurrently; the step is retried
                context.count("done")
            progress.last_arrival = page[-1].arrival
            return Step.CONTINUE
        if await self._delete_invitations(context) is not None:
            return Step.CONTINUE
        await self._destroy_unused_keys(cached_event, context)
        organizer = context.organizer
        now_ms = self._ports.clock.now_ms()
        await self._delete_files(organizer, context.event)
        await self._completed.add(
            self._completed.new(organizer, context.event, now_ms, now_ms, event=context.event)
        )
        return Step.DONE

    async def _strip_answers(
        self,
        cached_event: CachedEvent,
        registration: Registration,
        contact: Person | None,
        guests: dict[int, Person | None],
        *,
        has_notes: bool,
    ) -> bool:
        """Remove the answers of one registration. Returns False if it has changed since it was read.

        The contact, each guest (by ticket number) and each former holder has a separate payload. Every
        replacement raises the registration's version by one, which the next command must expect. A
        registration with notes gets new keys even if it has no answers, so that the notes become unreadable.
        """
        version = registration.version
        form = cached_event.event.spec.form
        for ticket_number, person in ((None, contact), *guests.items()):
            if person is None:
                continue
            stripped = without_answers(person, form)
            if stripped == person and not has_notes:
                continue
            command = await self._reencrypt_command(cached_event, registration, stripped, ticket_number)
            if not await self._commands.submit_one(cached_event, command, version):
                return False
            version += 1
        former_holders = registration.former_holders or ()
        people = await decrypt_payloads(
            self._ports.vault, cached_event.event.id, [former.payload for former in former_holders]
        )
        for former, person in zip(former_holders, people, strict=True):
            if person is None:
                continue
            stripped = without_answers(person, form)
            if stripped == person and not has_notes:
                continue
            payload = await encrypt_replacement(
                self._submitter, cached_event, registration.id, stripped, former.payload
            )
            command = RemoveAttendee(registration.id, former.person, payload, order=former.order)
            if not await self._commands.submit_one(cached_event, command, version):
                return False
            version += 1
        return True

    async def _reencrypt_command(
        self, cached_event: CachedEvent, registration: Registration, data: Person, ticket_number: int | None
    ) -> RemoveAttendee:
        """Build the command that replaces the data of a registration or of one ticket, under a new key."""
        payload, person_hash = registration.payload, registration.person
        if ticket_number is not None:
            guest_ticket = registration.item(ticket_number)
            assert guest_ticket.payload is not None, "its data was read"
            payload = guest_ticket.payload
            person_hash = person_hash if guest_ticket.person is UNSET else guest_ticket.person
        encrypted = await encrypt_replacement(self._submitter, cached_event, registration.id, data, payload)
        return RemoveAttendee(
            registration.id, person_hash, encrypted, UNSET if ticket_number is None else ticket_number
        )

    async def _destroy_unused_keys(self, cached_event: CachedEvent, context: _Context) -> None:
        """Destroy all keys of the event that no registration uses any more.

        The log is scanned only up to its current end, and only after those commands are decided. Otherwise
        the key of a waiting command would look unused.
        """
        _, end_offset = await self._ports.log.bounds(cached_event.partition)
        await self._commands.wait_until_decided(cached_event.partition, end_offset)
        # Make the following reads current: stale data could make a key look unused.
        await self._ports.queries.sync_reads()
        used_key_ids = await self._used_keys(cached_event)
        unused_keys: dict[str, str] = {}
        async for payloads in stored_payloads(
            self._ports, cached_event.partition, [cached_event.event.id], offset=0, end=end_offset
        ):
            unused_keys |= {
                payload.key_id: payload.command
                for _, payload, _, _ in payloads
                if payload.key_id not in used_key_ids
            }
            await context.throttle()  # let waiting requests run
            if len(unused_keys) >= _DESTROY_BATCH_SIZE:
                await self._destroy(cached_event, unused_keys, context)
                unused_keys = {}
        await self._destroy(cached_event, unused_keys, context)

    async def _used_keys(self, cached_event: CachedEvent) -> set[str]:
        registrations = all_registrations(self._ports.queries, Filter(cached_event.event.id))
        return {payload.key_id async for registration in registrations for payload in registration.payloads()}

    async def _destroy(self, cached_event: CachedEvent, keys: dict[str, str], context: _Context) -> None:
        """Destroy the keys that still exist, by erasing a fictitious person to whom they are attributed.

        `keys` maps each key id to the id of the command that used it. Each batch of keys gets its own
        fictitious person, because a repeated erasure has no effect.
        """
        existing = await self._ports.vault.existing(list(keys)) if keys else set()
        remaining = [key_id for key_id in keys if key_id in existing]
        if not remaining:
            return
        fictitious_address = " ".join(["answers", context.id, *remaining])  # no e-mail address has a space
        fictitious_person = cached_event.hashes.person(fictitious_address)
        key_groups = [
            KEY_SEPARATOR.join(remaining[start : start + _KEYS_PER_COMMAND])
            for start in range(0, len(remaining), _KEYS_PER_COMMAND)
        ]
        attributions = [AttributeKey(fictitious_person, group, whole=True) for group in key_groups]
        # Name the registrations that lose their notes, so that the list of changes has them.
        async for notes in self._notes.changes_since(context.organizer, context.event, at_ms=0):
            attributions += [
                AttributeKey(fictitious_person, note.key_id, note.registration, whole=True)
                for note in notes
                if note.key_id in existing
            ]
        async with self._rotation.replacing(cached_event, keys):
            if not (
                await self._commands.submit_all(cached_event, attributions)
                and await self._commands.submit_one(cached_event, ErasePerson(fictitious_person))
            ):
                raise Problem("unavailable")
