"""Deletes the answers of an event some days after its end, if its organizer wants that.

Each registration's data is encrypted again without answers, under a new key. Then all older keys of the event
are destroyed, with the erasure of somebody who does not exist: so log, ledger and audit stay valid, and a
restored vault is cleaned again. What people agreed to stays, as proof.

Every registration process looks for such events now and then. The work is a background job.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from typing import Final

import msgspec
from msgspec import UNSET

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.submitter import CommandSubmitter
from veltrix.domain import limits
from veltrix.domain.commands import (
    AttributeKey,
    Envelope,
    ErasePerson,
    IssueInvoice,
    Register,
    RemoveAttendee,
)
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event, Form, QuestionKind
from veltrix.domain.outcomes import KEY_SEPARATOR
from veltrix.domain.registration import EncryptedPayload, Registration
from veltrix.domain.rules.version_7 import VERSION_7
from veltrix.encoding.encryption import NONCE_BYTES, Person, seal
from veltrix.encoding.wire import WireError, decode_command
from veltrix.jobs.runner import JobContext, JobKind, Jobs
from veltrix.jobs.system_commands import SystemCommands, identity_of
from veltrix.observability.logging import get_logger
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.errors import PortError
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports
from veltrix.records.store import Records
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.web.problems import Problem

KIND: Final = "answers"
_log = get_logger("registration")
_ORGANIZERS_MAX: Final = 100_000
_AGREED: Final = frozenset({QuestionKind.CONSENT, QuestionKind.PERMISSION})
_KEYS_AT_ONCE: Final = 12
"""The keys that one command names."""


class AnswerDeletionParams(msgspec.Struct):
    """Empty: the job's event says everything."""


class AnswerDeletionProgress(msgspec.Struct, omit_defaults=True):
    """The arrival number of the last registration whose answers are deleted."""

    last_arrival: int = msgspec.field(default=-1, name="after")


_Context = JobContext[AnswerDeletionParams, AnswerDeletionProgress]


def deleted_from_ms(event: Event) -> int | None:
    """When the answers of an event are to be deleted, ms since the epoch; None if never."""
    days = event.spec.answers_kept_days
    return None if days is None else event.spec.ends_ms() + days * limits.DAY_MS


def without_answers(person: Person, form: Form) -> Person:
    """Somebody's data without answers and what was imported with it. What they agreed to stays."""
    agreed = {each.key for each in form.questions if each.kind in _AGREED}
    seats = [{key: each[key] for key in each or {} if key in agreed} for each in person.seat_answers if each]
    kept = [
        None if each is None else {key: each[key] for key in each if key in agreed} or None
        for each in person.seat_answers
    ]
    return msgspec.structs.replace(
        person,
        answers={key: answer for key, answer in person.answers.items() if key in agreed},
        seat_answers=kept if any(seats) else [],
        metadata={},
    )


class AnswerDeletion:
    """Finds events whose answers are due, and deletes them in a job."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        system_commands: SystemCommands,
        jobs: Jobs,
        forget_files: Callable[[str, str], Awaitable[None]],
    ) -> None:
        """`forget_files` deletes an organizer's files about an event."""
        self._ports = ports
        self._event_cache = event_cache
        self._submitter = submitter
        self._jobs = jobs
        self._forget_files = forget_files
        self._commands = system_commands
        self._done = Records(ports.documents, signer, ports.entropy, "answers-deleted", int)
        self.job_kind = JobKind(KIND, AnswerDeletionParams, AnswerDeletionProgress, self.step)

    async def run(self) -> None:
        """Look for events that are due, until cancelled."""
        while True:
            try:
                await self.look()
            except PortError as error:
                _log.warning("answers_not_deleted", error=str(error))
            await asyncio.sleep(limits.ANSWERS_LOOK_S)

    async def look(self) -> None:
        """Start a job for each event that is due. All processes together start one a day."""
        now_ms = self._ports.clock.now_ms()
        async for event in self._events():
            due_ms = deleted_from_ms(event)
            if due_ms is None or due_ms > now_ms or await self._done.get(event.organizer, event.id):
                continue
            key = ApiKey(KIND, event.organizer, frozenset({Scope.WRITE}), "", now_ms)
            day = f"{event.id} {now_ms // limits.DAY_MS}"
            await self._jobs.start(key, self.job_kind, AnswerDeletionParams(), event=event.id, once=day)

    async def _events(self) -> AsyncIterator[Event]:
        queries = self._ports.queries
        for organizer in await queries.organizers(_ORGANIZERS_MAX):
            after = ""
            while page := await queries.events(organizer, after, limits.PAGE_MAX_ROWS):
                for view in page:
                    yield view.event
                after = page[-1].event.id

    async def step(self, context: _Context) -> int | None:
        """Encrypt the next people's data again, without answers; at last destroy all older keys."""
        entry, progress = await self._event_cache.find(context.event), context.progress
        due_ms = deleted_from_ms(entry.event)
        if due_ms is None or due_ms > self._ports.clock.now_ms():
            return None  # the organizer has changed the event meanwhile
        await self._submitter.rules.require(entry.partition, VERSION_7)
        queries = self._ports.queries
        page = await queries.registrations(Filter(context.event), progress.last_arrival, limits.JOB_CHUNK)
        if page:
            opened = await decrypt_registrations(self._ports.vault, page)
            for registration, data in zip(page, opened, strict=True):
                await context.give_way()
                if not await self._clean(entry, registration, data.person, data.seats):
                    raise Problem("overloaded")  # somebody changed it meanwhile; the step is repeated
                context.count("done")
            progress.last_arrival = page[-1].arrival
            return 0
        await self._destroy_keys(entry, context)
        organizer, now_ms = context.organizer, self._ports.clock.now_ms()
        await self._forget_files(organizer, context.event)
        await self._done.add(self._done.new(organizer, context.event, now_ms, now_ms, event=context.event))
        return None

    async def _clean(
        self,
        entry: CachedEvent,
        found: Registration,
        contact: Person | None,
        guests: dict[int, Person | None],
    ) -> bool:
        """Replace the data of one registration; False if it has changed since it was read."""
        version, form = found.version, entry.event.spec.form
        for number, person in ((None, contact), *guests.items()):
            if person is None or (left := without_answers(person, form)) == person:
                continue
            command = await self._replaced(entry, found, left, number)
            if not await self._commands.ask_one(entry, command, version):
                return False
            version += 1
        return True

    async def _replaced(
        self, entry: CachedEvent, found: Registration, data: Person, seat: int | None
    ) -> RemoveAttendee:
        """The command that gives a registration or one seat this data, under a new key."""
        box, person = found.box, found.person
        if seat is not None:
            (holder,) = (each for each in found.seats if each.number == seat)
            assert holder.box is not None, "its data was read"
            box, person = holder.box, person if holder.person is UNSET else holder.person
        key_id, key = self._submitter.reserve.take_now() or await self._submitter.reserve.take()
        command, nonce = identity_of(entry, found.id, key_id), self._submitter.random_bytes.token(NONCE_BYTES)
        sealed = seal(data, key, nonce, entry.event.id, command, key_id, box.form_version)
        return RemoveAttendee(found.id, person, sealed, UNSET if seat is None else seat)

    async def _destroy_keys(self, entry: CachedEvent, context: _Context) -> None:
        """Destroy all keys of the event that no registration uses any more."""
        log = self._ports.log
        offset, end = await log.bounds(entry.partition)
        await self._commands.decided(entry.partition, end)
        await self._ports.queries.barrier()
        used, number = await self._used_keys(entry), 0
        keys: dict[str, None] = {}
        marker = entry.event.id.encode()
        while offset < end:
            most = min(limits.READ_BATCH_MAX, end - offset)
            records = await log.read(entry.partition, offset, most, limits.READ_WAIT_S)
            if not records:
                raise Problem("unavailable").retry_after(1)
            offset = records[-1].offset + 1
            for record in records:
                if marker in record.value:
                    keys |= dict.fromkeys(each.key_id for each in _boxes_in(record.value, entry.event.id))
            await context.give_way()
            if len(keys) >= limits.KEYS_DESTROYED_AT_ONCE or offset >= end:
                await self._destroy(entry, [each for each in keys if each not in used], context, number)
                keys, number = {}, number + 1

    async def _used_keys(self, entry: CachedEvent) -> set[str]:
        used, after = set[str](), -1
        while page := await self._ports.queries.registrations(
            Filter(entry.event.id), after, limits.PAGE_MAX_ROWS
        ):
            for each in page:
                used.add(each.box.key_id)
                used.update(seat.box.key_id for seat in each.seats if seat.box is not None)
            after = page[-1].arrival
        return used

    async def _destroy(self, entry: CachedEvent, keys: list[str], context: _Context, number: int) -> None:
        """Have these keys destroyed, as far as they exist: they get an owner, who is then erased."""
        there = await self._ports.vault.existing(keys) if keys else set()
        left = [each for each in keys if each in there]
        if not left:
            return
        nobody = entry.hashes.person(f"answers {context.id} {number}")  # no e-mail address has a space
        named = [
            KEY_SEPARATOR.join(left[at : at + _KEYS_AT_ONCE]) for at in range(0, len(left), _KEYS_AT_ONCE)
        ]
        await self._commands.ask(entry, [AttributeKey(nobody, each, whole=True) for each in named])
        await self._commands.ask_one(entry, ErasePerson(nobody))


def _boxes_in(record: bytes, event: str) -> Iterator[EncryptedPayload]:
    """All personal data in a command about this event."""
    try:
        envelope: Envelope = decode_command(record)
    except WireError:
        return
    if envelope.event != event:
        return
    if envelope.box is not None and not isinstance(envelope.body, IssueInvoice):
        yield envelope.box
    if isinstance(envelope.body, Register):
        yield from (guest.box for guest in envelope.body.guests or () if guest is not None)
