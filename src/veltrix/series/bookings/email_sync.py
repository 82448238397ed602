"""Propagates a corrected e-mail address to related registrations: the other occurrences of a booking, or a
pass and its visits.

This is a background job, saved before the correction is submitted so that a crash cannot lose it. The job
stores only the command's id; the resulting fact has both addresses, encrypted. Until a registration is
corrected, its link gives no access to those that are (`is_same_person`).
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Final

import msgspec
from msgspec import UNSET

from veltrix.commands.booked_occurrences import BookedOccurrence, BookingLookup, decrypt_contact
from veltrix.commands.event_cache import EventCache
from veltrix.commands.gateway import DecidedCommand
from veltrix.commands.submitter import CommandSubmitter, RequestIdentity, fingerprint_content
from veltrix.domain import limits
from veltrix.domain.commands import Actor, Command, Transfer
from veltrix.domain.facts import ADDRESS_CORRECTED, Fact
from veltrix.domain.money.orders import order_of
from veltrix.domain.outcomes import Outcome
from veltrix.domain.passes import cards_of
from veltrix.domain.registration import Registration, RegistrationStatus
from veltrix.domain.rules.billing import open_invoice
from veltrix.domain.rules.events import has_passed
from veltrix.domain.rules_versions import VERSION_9
from veltrix.encoding.encryption import NONCE_BYTES, Person, encrypt_person
from veltrix.formatting.email_addresses import canonical_email, same_email
from veltrix.jobs.runner import JobContext, JobKind, JobRunner
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault
from veltrix.records.audit_log import AuditLog
from veltrix.schemas.personal_data import decrypt_payloads
from veltrix.schemas.registration_responses import decision_ref, seats_missing_details
from veltrix.series.bookings.mails import BookingMails
from veltrix.web.problems import Problem

_ROUTE: Final = "address of all dates"
_POLL_MS: Final = 30_000
"""How often the job checks whether the correction is decided, unless the request wakes it earlier."""
_POLLS_MAX: Final = limits.DAY_MS // _POLL_MS

FindPassRegistrations = Callable[[str, str], Awaitable[list[str]]]
"""Finds the ids of all registrations that were booked with a pass. Arguments: organizer, id of the pass."""


class EmailSyncParams(msgspec.Struct):
    """The id of the command that corrects an address, and whether the holder sent it."""

    command: str
    by_registrant: bool


class EmailSyncProgress(msgspec.Struct, omit_defaults=True):
    """`polls` counts the checks at which the command was still undecided."""

    polls: int = msgspec.field(default=0, name="looks")


_Context = JobContext[EmailSyncParams, EmailSyncProgress]


class EmailSync:
    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        clock: Clock,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        booked_occurrences: BookingLookup,
        audit_log: AuditLog,
        jobs: JobRunner,
        pass_registrations: FindPassRegistrations,
        mails: BookingMails | None,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._event_cache = event_cache
        self._submitter = submitter
        self._audit_log = audit_log
        self._jobs = jobs
        self._pass_registrations = pass_registrations
        self._booked_occurrences = booked_occurrences
        self._mails = mails
        self.job_kind = JobKind("address", EmailSyncParams, EmailSyncProgress, self.step)

    async def has_related(self, registration: Registration) -> bool:
        """Whether a correction of this registration's address would also apply to other registrations."""
        entry = await self._event_cache.find(registration.event)
        others = await self._related(entry.event.organizer, registration)
        return bool(others) and await self._submitter.rules.adopted(entry.partition, VERSION_9)

    @asynccontextmanager
    async def propagating(
        self, key: ApiKey | None, registration: Registration, command: Command
    ) -> AsyncIterator[None]:
        """Wrap the submission of a command. If it corrects an address, propagate the correction, and wait a
        few seconds for that. `key` is None if the holder makes the request."""
        if not isinstance(command, Transfer) or not await self.has_related(registration):
            yield
            return
        params = EmailSyncParams(command.box.command, by_registrant=key is None)
        if key is None:
            organizer = (await self._event_cache.find(registration.event)).event.organizer
            key = ApiKey(registration.id, organizer, frozenset({Scope.WRITE}), "", 0)
        due_ms = self._clock.now_ms() + _POLL_MS
        job = await self._jobs.start(
            key, self.job_kind, params, event=registration.event, once=command.box.command, due_ms=due_ms
        )
        yield
        if await self._queries.decision(command.box.command) is not None:
            await self._jobs.run_now(job, self._submitter.gateway.wait_default_s)

    async def step(self, context: _Context) -> int | None:
        """Wait until the correction is decided, then apply it to the related registrations with the old
        address."""
        progress = context.progress
        await self._queries.barrier()
        decided = await self._queries.decision(context.params.command)
        if decided is None:
            progress.polls += 1
            return self._clock.now_ms() + _POLL_MS if progress.polls < _POLLS_MAX else None
        if decided[1] is None or decided[1].fact.reason != ADDRESS_CORRECTED:
            return None
        return None if await self._propagate(context, decided[1].fact) else 0

    async def _propagate(self, context: _Context, fact: Fact) -> bool:
        """Correct the related registrations and mail the new links. False if the address changed again
        meanwhile."""
        previous, corrected = fact.previous, fact.registration
        assert previous is not None and corrected is not None, "it had another address"
        current = await self._load_registration(corrected.id)
        source = current if current.is_theirs(corrected.holder) else corrected
        *old_contacts, new_contact = await decrypt_payloads(
            self._vault, source.event, [previous.box, corrected.box, source.box]
        )
        if new_contact is None:
            return True
        same_holder = [current] if source is current else []
        for other in await self._related(context.organizer, corrected):
            person = await decrypt_contact(self._vault, other) if context.key.sees(other.event) else None
            if person is None:
                continue
            if same_email(person.email, new_contact.email):
                same_holder.append(other)
            elif any(
                old_contact is not None and same_email(person.email, old_contact.email)
                for old_contact in old_contacts
            ):
                await context.give_way()
                same_holder.append(await self._correct(context, other, person, new_contact.email))
        if (await self._load_registration(corrected.id)).holder != current.holder:
            return False
        occurrences = [
            BookedOccurrence(registration, (await self._event_cache.latest(registration.event)).event)
            for registration in same_holder
        ]
        if self._mails is not None and len(occurrences) > 1:
            await self._mails.notify_new_links(
                context.organizer, f"{source.id} address {source.holder}", occurrences
            )
        return True

    async def _related(self, organizer: str, registration: Registration) -> list[Registration]:
        """The rest of a registration's booking, or its pass and that pass's visits, whoever holds them
        now."""
        queries, spec = self._queries, (await self._event_cache.find(registration.event)).event.spec
        if cards_of(spec, registration):
            ids = await self._pass_registrations(organizer, registration.id)
        elif registration.is_passed_on:
            return []
        elif registration.visit is not UNSET:
            ids = [
                registration.visit.card,
                *await self._pass_registrations(organizer, registration.visit.card),
            ]
        else:
            ids = await self._booked_occurrences.related_registration_ids(organizer, registration)
        others = [await queries.registration(other_id) for other_id in ids if other_id != registration.id]
        return [
            other for other in others if other is not None and other.status is not RegistrationStatus.DELETED
        ]

    async def _correct(
        self, context: _Context, registration: Registration, person: Person, email: str
    ) -> Registration:
        """Correct one registration's address on behalf of the requester, and return the updated registration.
        Raises `Problem` if it has changed meanwhile or the command is not decided yet, so that the step is
        retried."""
        entry = await self._event_cache.latest(registration.event)
        await self._submitter.rules.require(entry.partition, VERSION_9)
        by_registrant, name = (
            context.params.by_registrant,
            f"{context.id}/{registration.id}/{registration.version}",
        )
        actor = Actor.REGISTRANT if by_registrant else Actor.ORGANIZER
        request = RequestIdentity(_ROUTE, context.job.by, name, generated_key=False, actor=actor)
        corrected = msgspec.structs.replace(person, email=email)
        if registration.status is RegistrationStatus.CONFIRMED:
            # One mail lists all links. But an open invoice is only attached to an individual confirmation.
            is_over = has_passed(entry.event, self._clock.now_ms())
            corrected.listed = is_over or (
                self._mails is not None and open_invoice(registration, order_of(registration)) is None
            )
        key_id, key = self._submitter.reserve.take_now() or await self._submitter.reserve.take()
        nonce, identity = (
            self._submitter.random_bytes.token(NONCE_BYTES),
            self._submitter.command_id(request, entry),
        )
        box = encrypt_person(
            corrected, key, nonce, registration.event, identity, key_id, registration.box.form_version
        )
        command = Transfer(
            registration.id,
            entry.hashes.person(canonical_email(email) or ""),
            box,
            corrects=True,
            friends=seats_missing_details(registration, person, entry.event.spec) or UNSET,
            follows=True,
        )
        envelope = self._submitter.envelope(request, entry, command, fingerprint_content((_ROUTE, name)))
        envelope.version, envelope.holder = (
            registration.version,
            registration.holder if by_registrant else None,
        )
        settled = await self._submitter.gateway.append_and_wait(
            envelope, entry.partition, limits.WAIT_DEFAULT_S, ""
        )
        if not isinstance(settled, DecidedCommand) or settled.decision.outcome is not Outcome.ACCEPTED:
            raise Problem("overloaded")
        if not by_registrant and not settled.replayed:
            decided = msgspec.json.encode({"decision": decision_ref(settled.decision)})
            self._audit_log.add(
                "changeRegistration", context.key, registration.id, registration.event, decided
            )
        assert settled.own is not None and settled.own.fact.registration is not None, "it has changed"
        return settled.own.fact.registration

    async def _load_registration(self, registration_id: str) -> Registration:
        registration = await self._queries.registration(registration_id)
        if registration is None:
            raise Problem("unknown_registration")
        return registration
