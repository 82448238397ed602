"""A corrected address holds for all dates that somebody booked together, and for a card with its visits.

Other processes may decide those, and any process may die. So it is a background job, which is saved before
the correction is asked for. It only names that command, whose fact has both addresses, encrypted. Until a
date has followed, its link leads to none that has (`is_same_person`).
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Final

import msgspec
from msgspec import UNSET

from veltrix.commands.booked_occurrences import DatesTogether, DateTogether, contact_of
from veltrix.commands.event_cache import EventCache
from veltrix.commands.gateway import Settled
from veltrix.commands.submitter import CommandSubmitter, Request, content_of
from veltrix.domain import limits
from veltrix.domain.commands import Actor, Command, Transfer
from veltrix.domain.facts import ADDRESS_CORRECTED, Fact
from veltrix.domain.money.invoicing import open_invoice
from veltrix.domain.outcomes import Outcome
from veltrix.domain.passes import cards_of
from veltrix.domain.registration import Registration, RegistrationStatus
from veltrix.domain.rules.version_9 import VERSION_9, has_passed
from veltrix.encoding.encryption import NONCE_BYTES, Person, seal
from veltrix.formatting.email_addresses import canonical_email, same_email
from veltrix.jobs.runner import JobContext, JobKind, Jobs
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.registration import Ports
from veltrix.records.audit_log import AuditLog
from veltrix.schemas.personal_data import decrypt_payloads
from veltrix.schemas.registration_responses import decision_ref, unknown_friends
from veltrix.series.bookings.mails import BookingMails
from veltrix.web.problems import Problem

_ROUTE: Final = "address of all dates"
_LOOK_MS: Final = 30_000
"""How often the job looks whether the correction is decided, if no request tells it."""
_LOOKS: Final = limits.DAY_MS // _LOOK_MS

FindPlaces = Callable[[str, str], Awaitable[list[str]]]
"""Finds the ids of all registrations that were made with a card, by its organizer and its id."""


class EmailSyncParams(msgspec.Struct):
    """The id of the command that corrects an address, and whether the holder sent it."""

    command: str
    by_registrant: bool


class EmailSyncProgress(msgspec.Struct, omit_defaults=True):
    """How often the command was not decided yet."""

    polls: int = msgspec.field(default=0, name="looks")


_Context = JobContext[EmailSyncParams, EmailSyncProgress]


class AddressFollowing:
    """Starts these jobs, and does their steps."""

    def __init__(
        self,
        ports: Ports,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        booked_occurrences: DatesTogether,
        audit_log: AuditLog,
        jobs: Jobs,
        places_of: FindPlaces,
        mails: BookingMails | None,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._submitter = submitter
        self._audit_log = audit_log
        self._jobs = jobs
        self._places_of = places_of
        self._dates = booked_occurrences
        self._mails = mails
        self.job_kind = JobKind("address", EmailSyncParams, EmailSyncProgress, self.step)

    async def has_others(self, found: Registration) -> bool:
        """Whether a correction of this registration's address holds for others, too."""
        entry = await self._event_cache.find(found.event)
        others = await self._others(entry.event.organizer, found)
        return bool(others) and await self._submitter.rules.adopted(entry.partition, VERSION_9)

    @asynccontextmanager
    async def after(self, key: ApiKey | None, found: Registration, command: Command) -> AsyncIterator[None]:
        """Let the others follow if the command that is sent in this block corrects an address, and wait some
        seconds for them. Without a key, their holder asks for it."""
        if not isinstance(command, Transfer) or not await self.has_others(found):
            yield
            return
        params = EmailSyncParams(command.box.command, by_registrant=key is None)
        if key is None:
            organizer = (await self._event_cache.find(found.event)).event.organizer
            key = ApiKey(found.id, organizer, frozenset({Scope.WRITE}), "", 0)
        due_ms = self._ports.clock.now_ms() + _LOOK_MS
        job = await self._jobs.start(
            key, self.job_kind, params, event=found.event, once=command.box.command, due_ms=due_ms
        )
        yield
        if await self._ports.queries.decision(command.box.command) is not None:
            await self._jobs.hurry(job, self._submitter.gateway.wait_default_s)

    async def step(self, context: _Context) -> int | None:
        """Once the correction is decided, give its address to all that still have the former one."""
        progress = context.progress
        await self._ports.queries.barrier()
        decided = await self._ports.queries.decision(context.params.command)
        if decided is None:
            progress.polls += 1
            return self._ports.clock.now_ms() + _LOOK_MS if progress.polls < _LOOKS else None
        if decided[1] is None or decided[1].fact.reason != ADDRESS_CORRECTED:
            return None
        return None if await self._spread(context, decided[1].fact) else 0

    async def _spread(self, context: _Context, fact: Fact) -> bool:
        """Correct the others, and tell of it. False if the address was corrected again meanwhile."""
        before, after = fact.previous, fact.registration
        assert before is not None and after is not None, "it had another address"
        now = await self._found(after.id)
        source = now if now.is_theirs(after.holder) else after
        *former, right = await decrypt_payloads(
            self._ports.vault, source.event, [before.box, after.box, source.box]
        )
        if right is None:
            return True
        theirs = [now] if source is now else []
        for other in await self._others(context.organizer, after):
            person = await contact_of(self._ports.vault, other) if context.key.sees(other.event) else None
            if person is None:
                continue
            if same_email(person.email, right.email):
                theirs.append(other)
            elif any(each is not None and same_email(person.email, each.email) for each in former):
                await context.give_way()
                theirs.append(await self._correct(context, other, person, right.email))
        if (await self._found(after.id)).holder != now.holder:
            return False
        dates = [DateTogether(each, (await self._event_cache.latest(each.event)).event) for each in theirs]
        if self._mails is not None and len(dates) > 1:
            await self._mails.tell_address(context.organizer, f"{source.id} address {source.holder}", dates)
        return True

    async def _others(self, organizer: str, found: Registration) -> list[Registration]:
        """What was booked with a registration, whoever has it now: other dates, or a card and its visits."""
        queries, spec = self._ports.queries, (await self._event_cache.find(found.event)).event.spec
        if cards_of(spec, found):
            ids = await self._places_of(organizer, found.id)
        elif found.is_passed_on:
            return []
        elif found.visit is not UNSET:
            ids = [found.visit.card, *await self._places_of(organizer, found.visit.card)]
        else:
            ids = await self._dates.ever_with(organizer, found)
        others = [await queries.registration(each) for each in ids if each != found.id]
        return [each for each in others if each is not None and each.status is not RegistrationStatus.DELETED]

    async def _correct(
        self, context: _Context, found: Registration, person: Person, email: str
    ) -> Registration:
        """Give a registration the address in the name of whoever asked; the registration after that. Raises
        `Problem` if it has changed meanwhile or is not decided yet, after which the step is repeated."""
        entry = await self._event_cache.latest(found.event)
        await self._submitter.rules.require(entry.partition, VERSION_9)
        by_registrant, name = context.params.by_registrant, f"{context.id}/{found.id}/{found.version}"
        actor = Actor.REGISTRANT if by_registrant else Actor.ORGANIZER
        request = Request(_ROUTE, context.job.by, name, made_key=False, actor=actor)
        after = msgspec.structs.replace(person, email=email)
        if found.status is RegistrationStatus.CONFIRMED:
            # One mail has the links to all. Only a confirmation of its own brings an invoice along.
            is_over = has_passed(entry.event, self._ports.clock.now_ms())
            after.listed = is_over or (self._mails is not None and open_invoice(found) is None)
        key_id, key = self._submitter.reserve.take_now() or await self._submitter.reserve.take()
        nonce, identity = (
            self._submitter.random_bytes.token(NONCE_BYTES),
            self._submitter.command_id(request, entry),
        )
        box = seal(after, key, nonce, found.event, identity, key_id, found.box.form_version)
        command = Transfer(
            found.id,
            entry.hashes.person(canonical_email(email) or ""),
            box,
            corrects=True,
            friends=unknown_friends(found, person, entry.event.spec) or UNSET,
            follows=True,
        )
        envelope = self._submitter.envelope(request, entry, command, content_of((_ROUTE, name)))
        envelope.version, envelope.holder = found.version, found.holder if by_registrant else None
        settled = await self._submitter.gateway.append_and_wait(
            envelope, entry.partition, limits.WAIT_DEFAULT_S, ""
        )
        if not isinstance(settled, Settled) or settled.decision.outcome is not Outcome.ACCEPTED:
            raise Problem("overloaded")
        if not by_registrant and not settled.replayed:
            decided = msgspec.json.encode({"decision": decision_ref(settled.decision)})
            self._audit_log.add("changeRegistration", context.key, found.id, found.event, decided)
        assert settled.own is not None and settled.own.fact.registration is not None, "it has changed"
        return settled.own.fact.registration

    async def _found(self, registration: str) -> Registration:
        found = await self._ports.queries.registration(registration)
        if found is None:
            raise Problem("unknown_registration")
        return found
