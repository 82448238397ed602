"""Copies a corrected e-mail address to the buyer's related registrations, and mails new links.

Ada books three occurrences of a series with a typo in her address, so three registrations have the typo.
Correcting one of them is a `Transfer` command to the right address. It raises the registration's `holder`
counter, which invalidates the old secret link. A background job then corrects the other two.

The job is saved before the first correction is submitted, so that a crash cannot lose it. It stores only the
command's id, waits for the command's result, and reads both addresses from the encrypted personal data in
that result. Meanwhile, an uncorrected link gives no access to corrected registrations.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Final

import msgspec
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import Actor, Command, Transfer
from veltrix.domain.identifiers import partition_of
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.domain.rules.billing import open_invoice
from veltrix.domain.rules.events import has_passed
from veltrix.domain.rules.memberships import is_members_order
from veltrix.domain.statement import order_statement
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.features.registrations.booked_occurrences import BookedOccurrence, BookingLookup
from veltrix.features.series.bookings.mails import BookingMails
from veltrix.features.series.bookings.related import RelatedRegistrations
from veltrix.formats.encoding.encryption import Person
from veltrix.formats.formatting.email_addresses import canonical_email, same_email
from veltrix.foundation.commands.buyers import BuyerContact, corrected_buyer, find_buyer
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity, fingerprint_content
from veltrix.foundation.jobs.runner import JobContext, JobKind, JobRunner
from veltrix.foundation.jobs.steps import At, NextStep, Step
from veltrix.foundation.records.audit_log import AuditLog
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.foundation.schemas.registration_responses import decision_ref
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.problems import Problem
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.registration import Ports

_ROUTE: Final = "address of all dates"
"""The pseudo-route from which the ids of the job's commands are derived."""
_POLL_MS: Final = 30_000
"""How often the job checks whether the correction is decided, unless the request wakes it earlier."""
_POLLS_MAX: Final = limits.DAY_MS // _POLL_MS


@dataclass(frozen=True)
class AddressCorrectedMail(DirectMail):
    """The mail with the new link for a buyer who has no valid ticket, and therefore gets no new
    confirmation.
    """

    kind = NoticeKind.ADDRESS_CORRECTED
    title: str
    url: str


class EmailSyncParams(msgspec.Struct):
    """The id of the command that corrects an address, and whether the holder sent it."""

    command: str
    by_registrant: bool


class EmailSyncProgress(msgspec.Struct, omit_defaults=True):
    """The job's saved state: how many times it has found the correction still undecided."""

    polls: int = msgspec.field(default=0, name="looks")


_Context = JobContext[EmailSyncParams, EmailSyncProgress]


class EmailSync:
    def __init__(
        self,
        ports: Ports,
        links: Links,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        bookings: BookingLookup,
        related: RelatedRegistrations,
        audit_log: AuditLog,
        jobs: JobRunner,
        mails: BookingMails,
        mailer: DirectMailer,
    ) -> None:
        self._queries = ports.queries
        self._vault = ports.vault
        self._clock = ports.clock
        self._links = links
        self._event_cache = event_cache
        self._submitter = submitter
        self._bookings = bookings
        self._related = related
        self._audit_log = audit_log
        self._jobs = jobs
        self._mails = mails
        self._mailer = mailer
        self._command_log = ports.log
        self.job_kind = JobKind("address", EmailSyncParams, EmailSyncProgress, self.step, indivisible=True)

    async def has_related(self, registration: Registration) -> bool:
        """Whether a correction of this registration's address would also apply to other registrations."""
        buyer = await find_buyer(self._queries, registration, order_of(registration))
        return buyer is not None and bool(await self._related.contacts_of(buyer))

    @asynccontextmanager
    async def propagating(
        self, key: ApiKey | None, registration: Registration, command: Command
    ) -> AsyncIterator[None]:
        """Wrap the submission of a command. If it corrects an address, propagate the correction, and wait a
        few seconds for that. `key` is None if the holder makes the request."""
        # Even without related registrations, the job may have to mail the new link: if the correction also
        # applies to inactive registrations (`follows`), or is for a former holder's `order`.
        if not isinstance(command, Transfer) or not (
            command.follows or command.order or await self.has_related(registration)
        ):
            yield
            return
        params = EmailSyncParams(command.payload.command, by_registrant=key is None)
        if key is None:
            organizer = (await self._event_cache.find(registration.event)).event.organizer
            # Jobs run under an API key, so build an unstored one for the holder.
            key = ApiKey(registration.id, organizer, frozenset({Scope.WRITE}), secret_hash="", created_ms=0)
        due_ms = self._clock.now_ms() + _POLL_MS
        job = await self._jobs.start(
            key,
            self.job_kind,
            params,
            event=registration.event,
            dedup_key=command.payload.command,
            due_ms=due_ms,
        )
        yield
        if await self._queries.decision(command.payload.command) is not None:
            await self._jobs.run_now(job, self._submitter.gateway.wait_default_s)

    async def step(self, context: _Context) -> NextStep:
        """Apply the decided correction to the related registrations that have the old address."""
        progress = context.progress
        # Before giving up, make sure that the command was never submitted, rather than still queued.
        if progress.polls + 1 >= _POLLS_MAX:
            await self._require_all_decided(context.event)
        # Make sure that the following read is not stale.
        await self._queries.sync_reads()
        decided = await self._queries.decision(context.params.command)
        if decided is None:
            progress.polls += 1
            return At(self._clock.now_ms() + _POLL_MS) if progress.polls < _POLLS_MAX else Step.DONE
        _, result = decided
        before_and_after = None if result is None else await corrected_buyer(self._queries, result.fact)
        if before_and_after is None:  # no address was corrected
            return Step.DONE
        # Repeat the step if the address changed again while being copied.
        is_complete = await self._propagate(context, *before_and_after)
        return Step.DONE if is_complete else Step.CONTINUE

    async def _require_all_decided(self, event: str) -> None:
        """Raise `Problem` while the correction may still wait in the log."""
        partition = partition_of(event)
        _, end_offset = await self._command_log.bounds(partition)
        head = await self._queries.head(partition)
        if head is None or head.next_offset < end_offset:
            raise Problem("overloaded")

    async def _propagate(self, context: _Context, before: BuyerContact, after: BuyerContact) -> bool:
        """Correct the related registrations and mail the new links. False if the address changed again
        meanwhile."""
        # If address A was corrected to B, and since then to C, both A and B must become C.
        latest = await self._reload(after)
        source = latest or after
        *earlier_versions, current_person = await decrypt_payloads(
            self._vault, source.registration.event, [before.payload, after.payload, source.payload]
        )
        if current_person is None:  # the person was erased
            return True
        corrected = [] if latest is None else [latest]
        for other in await self._related.contacts_of(after):
            if not await self._may_correct(context, other):
                continue
            (person,) = await decrypt_payloads(self._vault, other.registration.event, [other.payload])
            if person is None:
                continue
            if same_email(person.email, current_person.email):
                corrected.append(other)
            elif any(old and same_email(person.email, old.email) for old in earlier_versions):
                # Pause this background job while the system is busy.
                await context.throttle()
                corrected.append(await self._correct(context, other, person, current_person.email))
        # `holder` is the counter that each correction raises, so a new value means another correction.
        if (await self._reload(after) or after).holder != source.holder:
            return False
        dedup_key = f"{source.registration.id} address {source.holder}"
        await self._mail_links(context.organizer, dedup_key, corrected, source, current_person)
        return True

    async def _may_correct(self, context: _Context, buyer: BuyerContact) -> bool:
        """Whether the requester may correct this registration. A buyer cannot pass on a members' ticket."""
        registration = buyer.registration
        if not context.key.can_access_event(registration.event):
            return False
        if not (context.params.by_registrant and buyer.is_holder):
            return True
        event = (await self._event_cache.latest(registration.event)).event
        return not is_members_order(event.spec, registration)

    async def _mail_links(
        self,
        organizer: str,
        dedup_key: str,
        corrected: Sequence[BuyerContact],
        source: BuyerContact,
        person: Person,
    ) -> None:
        """Mail the new links.

        One mail lists all valid tickets. Any other registration gets a separate mail only if it is the
        `source` of the correction or a refund is due.
        """
        buyer_occurrences = []
        for buyer in corrected:
            event = (await self._event_cache.latest(buyer.registration.event)).event
            buyer_occurrences.append((buyer, BookedOccurrence(buyer.registration, event)))
        still_owned = [occurrence for buyer, occurrence in buyer_occurrences if buyer.is_holder]
        if any(occurrence.registration.id != source.registration.id for occurrence in still_owned):
            await self._mails.notify_new_links(organizer, dedup_key, still_owned)
        covered_ids = set[str]()
        for buyer, occurrence in buyer_occurrences:
            registration = buyer.registration
            spec = occurrence.event.spec
            statement = order_statement(buyer.order, [(occurrence.event, registration)])
            has_own_mail = occurrence.is_active or registration.status is RegistrationStatus.UNVERIFIED
            is_covered = buyer.is_holder and (has_own_mail or registration.id in covered_ids)
            if is_covered or not (buyer is source or statement.refundable_minor):
                continue
            # A buyer who has transferred the ticket gets a link only to their order's payments and invoices.
            sign_link = self._links.signer.link if buyer.is_holder else self._links.signer.order_link
            url = self._links.page(sign_link(registration.id, buyer.holder))
            mail = AddressCorrectedMail(
                await self._mailer.language(
                    person.locale, spec, occurrence.event.organizer, registration.event
                ),
                spec.title.best(person.locale),
                url,
            )
            await self._mailer.send(
                organizer,
                person.email,
                person.name,
                mail,
                dedup_key=f"{dedup_key} {registration.id}",
                order=buyer.order,
            )
            # Registrations that are refunded together need only one of these mails.
            if buyer.is_holder:
                covered_ids.update(other.id for other, _ in await self._bookings.refund_group(registration))

    async def _correct(
        self, context: _Context, buyer: BuyerContact, person: Person, email: str
    ) -> BuyerContact:
        """Correct the address in one registration on behalf of the requester. Raises `Problem` if it has
        changed meanwhile or the command is not decided yet, so that the step is retried."""
        registration = buyer.registration
        by_registrant = context.params.by_registrant
        cached_event = await self._event_cache.latest(registration.event)
        command_name = f"{context.id}/{registration.id}/{registration.version}"
        actor = Actor.REGISTRANT if by_registrant else Actor.ORGANIZER
        request = RequestIdentity(_ROUTE, context.job.by, command_name, is_key_generated=False, actor=actor)
        corrected_person = msgspec.structs.replace(person, email=email)
        if registration.status is RegistrationStatus.CONFIRMED:
            # `listed` replaces this registration's confirmation with the one mail that lists all links. An
            # upcoming event with an open invoice keeps its own mail, to which the invoice is attached.
            is_over = has_passed(cached_event.event, self._clock.now_ms())
            corrected_person.listed = is_over or (open_invoice(registration, order_of(registration)) is None)
        command_id = self._submitter.command_id(request, cached_event)
        command = Transfer(
            registration.id,
            cached_event.hashes.person(canonical_email(email) or ""),
            await self._submitter.encrypt(
                corrected_person, registration.event, command_id, buyer.payload.form_version
            ),
            corrects=True,
            follows=True,  # applies in any status
            order=UNSET if buyer.is_holder else buyer.order,
        )
        envelope = self._submitter.envelope(
            request, cached_event, command, fingerprint_content((_ROUTE, command_name))
        )
        envelope.version = registration.version
        envelope.holder = registration.holder if by_registrant else None
        result = await self._submitter.gateway.append_and_wait(
            envelope, cached_event.partition, limits.WAIT_DEFAULT_S, ""
        )
        if not isinstance(result, DecidedCommand) or not result.is_accepted:
            raise Problem("overloaded")
        if not by_registrant and not result.replayed:
            decision = decision_ref(result.decision)
            self._audit_log.add(
                "changeRegistration", context.key, registration.id, registration.event, decision
            )
        assert result.result_fact is not None, "the correction was accepted"
        before_and_after = await corrected_buyer(self._queries, result.result_fact.fact)
        assert before_and_after is not None, "the correction was accepted"
        _, after = before_and_after
        return after

    async def _reload(self, buyer: BuyerContact) -> BuyerContact | None:
        """The buyer's present data; None if they have transferred the registration and kept no order."""
        registration = await self._queries.registration(buyer.registration.id)
        if registration is None:
            raise Problem("unknown_registration")
        return await find_buyer(self._queries, registration, buyer.order)
