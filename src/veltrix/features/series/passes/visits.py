"""Books an occurrence of a recurring event with one visit of a multi-visit pass.

Ada has a ten-visit pass and books Tuesday's class. Her pass (`visit_pass`) and her `ticket` for Tuesday are
registrations at two different events, so no single command can change both. Instead:

1. A `Visit` is stored to track the progress.
2. One command deducts the visit from the pass, which leaves nine.
3. Another command requests the ticket.
4. If the ticket is refused, or later cancelled in time, a third command returns the visit to the pass.

The HTTP request normally runs these steps. Each step is idempotent, so a background worker can finish them
after a crash. Whenever a fact concerns a booked visit, a reaction schedules another check of that visit.
"""

from __future__ import annotations

from collections.abc import Mapping
from copy import deepcopy
from enum import StrEnum
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import (
    Actor,
    Cancel,
    Envelope,
    MemberProof,
    Register,
    ReturnVisit,
    UsePass,
    Withdraw,
)
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventSpec, EventStatus
from veltrix.domain.events.local_times import local_time
from veltrix.domain.events.times import known_or
from veltrix.domain.facts import VISIT_USED, FactKind, NumberedFact
from veltrix.domain.identifiers import REGISTRATION, command_id, received_id
from veltrix.domain.money.orders import transferred_registration_ids
from veltrix.domain.orders.registration import (
    ACTIVE,
    PassVisit,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Source,
)
from veltrix.domain.outcomes import Decision, Outcome, Refusal
from veltrix.domain.passes import consumes_visit, is_late_cancellation, pass_ids, pass_state, pass_terms_of
from veltrix.domain.slots.timetable import find_slot
from veltrix.domain.values import replace
from veltrix.features.registrations.booked_occurrences import is_same_person
from veltrix.features.registrations.consents import without_unseen_consents
from veltrix.features.registrations.register import RegisterHandler
from veltrix.features.registrations.transfers import follow_transfers
from veltrix.features.series.records import SeriesStore
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.reactions import Reaction, ReactionName, ReactionStore
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.jobs.system_commands import FENCED, SystemCommands
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_requests import (
    Contact,
    Key,
    RegisterBody,
    SeatKey,
    TicketIn,
    TimedAddOnIn,
    escape_pointer,
)
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.ports.documents import Documents
from veltrix.ports.queries import Queries
from veltrix.ports.registration import Ports
from veltrix.ports.system import Entropy

_log = get_logger("registration")

ROUTE: Final = "POST /v1/registrations/{ref}/visits"
VISIT_ID_PREFIX: Final = "vis_"
"""The prefix of visit ids."""
_RETRY_MS: Final = 2_000
_LEASE_MS: Final = 30_000
"""How long a new visit is left to its HTTP request before the background worker takes over."""
_POLL_MS: Final = 3 * 3_600_000
"""The interval between checks of a visit whose ticket was rebooked. Facts no longer name such a visit."""
_RECHECK_MS: Final = 60_000


class VisitStage(StrEnum):
    """The stage of a visit. `taking`: not decided yet. `booked`: a seat was booked with it. `returned`: it
    was returned to the pass, or never deducted."""

    TAKING = "taking"
    BOOKED = "booked"
    RETURNED = "returned"


class VisitIn(msgspec.Struct, forbid_unknown_fields=True):
    """Book this date of the pass's series. The other fields are those of a registration and its seat. Without
    them, the visit gets the earliest entry time and the best seat. The pass does not pay for add-ons."""

    event: Annotated[str, Meta(max_length=64, examples=["evt_0123456789abcdef0123456789abcdef"])]
    slot: Key | UnsetType = UNSET
    seat: SeatKey | UnsetType = msgspec.field(default=UNSET, name="spot")
    addons: Annotated[list[Key], Meta(max_length=limits.ADDONS_PER_TICKET_MAX)] | UnsetType = UNSET
    timed_addons: (
        Annotated[list[TimedAddOnIn], Meta(max_length=limits.TIMED_ADDONS_PER_TICKET_MAX)] | UnsetType
    ) = UNSET
    payment: PaymentMethod | UnsetType = UNSET


class Visit(msgspec.Struct):
    """The stored progress of booking one occurrence with a pass."""

    pass_id: str = msgspec.field(name="card")
    """The id of the registration that holds the pass."""
    sale: str
    """The id of the event that sold the pass."""
    date: str
    """The event id of the occurrence."""
    booked_start_ms: int = msgspec.field(name="starts_ms")
    """The start at the time of the request, for which the pass must be valid."""
    command: str
    """The id of the command that requests the ticket."""
    registration: str = ""
    """The id of the registration for the occurrence; empty until the ticket is booked."""
    refusal: str = ""
    """The error code, if no ticket was booked."""
    stage: VisitStage = VisitStage.TAKING
    actor: Actor = Actor.REGISTRANT
    holder: int = 1
    """The pass's holder version at the time of the request. A ticket transfer increments the version."""
    choice: VisitIn | UnsetType = UNSET
    """The holder's request, with the chosen slot, seat and add-ons."""


class VisitStore:
    def __init__(self, documents: Documents, entropy: Entropy, signer: Signer) -> None:
        self.records = RecordStore(documents, signer, entropy, "card_visit", Visit)

    async def paid_for(self, queries: Queries, organizer: str, ticket: Registration) -> bool:
        """Return whether a pass paid for a ticket that has no `visit` reference.

        A stored ticket may have lost that reference when it was transferred.
        """
        # A ticket that a pass pays for has no price of its own.
        if ticket.is_donation or ticket.tickets(with_ended=True)[0].price_minor:
            return False
        # Go back to the first registration that had this ticket.
        while ticket.account and ticket.account.origin:
            origin = await queries.registration(ticket.account.origin)
            if origin is None:
                break
            ticket = origin
        if ticket.visit:
            return True
        for record in await self.records.load_all(organizer, event=ticket.event):
            booked = record.value.registration and await queries.registration(record.value.registration)
            if booked and any(
                received.id == ticket.id for received in await follow_transfers(queries, booked)
            ):
                return True
        return False


class PassVisits:
    """Books visits, and tracks them until their occurrences are over."""

    def __init__(
        self,
        ports: Ports,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        system_commands: SystemCommands,
        store: VisitStore,
        series: SeriesStore,
        register: RegisterHandler,
        retries: Retries,
        reactions: ReactionStore,
    ) -> None:
        self._queries = ports.queries
        self._vault = ports.vault
        self._clock = ports.clock
        self._series = series
        self._event_cache = event_cache
        self._submitter = submitter
        self._register = register
        self._commands = system_commands
        self._store = store
        self.records = store.records
        self.work = DueWork(WorkKind.VISIT, self.records, self.advance, retries)
        self.reaction = Reaction(ReactionName.VISITS, reactions, _subjects_of, self._schedule_checks)

    async def use(self, request: RequestIdentity, visit_pass: Registration, choice: VisitIn) -> Record[Visit]:
        """Book an occurrence for the holder of a pass. Raises `Problem`.

        A repeated request resumes the stored visit. If that visit was abandoned (`FENCED`), a new visit is
        started under a derived idempotency key.
        """
        occurrence = await self._event_cache.find(choice.event)
        organizer = occurrence.event.organizer
        event = occurrence.event
        while True:
            identity = command_id(
                (organizer, ROUTE, visit_pass.id, event.id, request.credential, request.key)
            )
            visit_id = VISIT_ID_PREFIX + identity.partition("_")[2]
            record = await self.records.get(organizer, visit_id)
            if record is None or record.value.refusal != FENCED:
                break
            # An HTTP header cannot contain a newline, so this key collides with no client's key.
            request = replace(request, key=request.key + "\n")
        if record is None:
            record = await self._create(request, visit_id, visit_pass, occurrence, choice)
        return await self.advance(record) if record.value.stage is VisitStage.TAKING else record

    async def _create(
        self,
        request: RequestIdentity,
        visit_id: str,
        visit_pass: Registration,
        occurrence: CachedEvent,
        choice: VisitIn,
    ) -> Record[Visit]:
        """Store a visit, unless it exists. Raises `Problem` if its ticket could not be requested."""
        event = occurrence.event
        now_ms = self._clock.now_ms()
        ticket_request = replace(request, route=ROUTE, key=f"{visit_pass.id}/{request.key}")
        command = self._submitter.command_id(ticket_request, occurrence)
        visit = Visit(
            pass_id=visit_pass.id,
            sale=visit_pass.event,
            date=event.id,
            booked_start_ms=known_or(event.spec.starts_ms(), now_ms),
            command=command,
        )
        visit.actor, visit.holder, visit.choice = request.actor, visit_pass.holder, choice
        envelope = await self._build_envelope(visit_id, visit, visit_pass, occurrence)
        if request.actor is not Actor.ORGANIZER:
            await self._require_covered_list(visit_pass, event)
        # Fail before deducting the visit if the partition's rules version lacks this command.
        await self._submitter.gateway.require_rules_for(occurrence.partition, envelope.body)
        record = self.records.new(
            event.organizer,
            visit_id,
            visit,
            now_ms,
            event=event.id,
            about=visit_pass.id,
            due_ms=now_ms + _LEASE_MS,
        )
        (added,) = await self.records.add(record)
        return record if added else await self.records.get(event.organizer, visit_id) or record

    async def _require_covered_list(self, visit_pass: Registration, occurrence: Event) -> None:
        """Raise `Problem` if this date requires a membership list that neither the pass nor the series does.

        A visit checks no list, so a pass for everybody would otherwise book a date for members only.
        """
        if not occurrence.spec.membership_lists or occurrence.spec.series is None:
            return
        sale = (await self._event_cache.find(visit_pass.event)).event.spec
        type_key = pass_terms_of(sale, visit_pass)[0].visit_ticket_type
        required = occurrence.spec.membership_terms(type_key)
        if required is None:
            return
        pass_requirements = [sale.membership_terms(ticket.ticket_type) for ticket in visit_pass.tickets()]
        if any(terms and terms.list_id == required.list_id for terms in pass_requirements):
            return
        series = await self._series.get_cached(occurrence.organizer, occurrence.spec.series.id)
        if series is None or series.membership_lists().get(type_key) != required.list_id:
            raise Problem(Refusal.MEMBERSHIP_REQUIRED.value)

    async def recover(
        self, organizer: str, visit_pass: Registration, tickets: Mapping[str, Registration]
    ) -> None:
        """Recreate the records of visits that were deducted from the pass, but were lost in a restore.

        `tickets` maps visit ids to registrations. A visit without a ticket is credited back at the next
        check.
        """
        now_ms = self._clock.now_ms()
        for use in pass_state(visit_pass).uses:
            ticket = tickets.get(use.id)
            pass_id = ticket.visit.pass_id if ticket is not None and ticket.visit else visit_pass.id
            visit = Visit(
                pass_id=pass_id,
                sale=visit_pass.event,
                date=use.event,
                booked_start_ms=use.starts_ms,
                command="",
                stage=VisitStage.BOOKED,
            )
            visit.registration = "" if ticket is None else ticket.id
            await self.records.add(
                self.records.new(
                    organizer, use.id, visit, now_ms, event=use.event, about=pass_id, due_ms=now_ms
                )
            )

    async def used_visits(self, organizer: str, visit_pass: Registration) -> list[Record[Visit]]:
        """The visits that count against a pass, whoever booked them, the newest first."""
        records = [await self.records.get(organizer, use.id) for use in reversed(pass_state(visit_pass).uses)]
        return [record for record in records if record is not None]

    async def holder_visits(self, organizer: str, visit_pass: Registration) -> list[Record[Visit]]:
        """The used visits without those of previous holders."""
        records = await self.used_visits(organizer, visit_pass)
        return [
            record
            for record in records
            if record.value.pass_id == visit_pass.id
            and (
                not visit_pass.is_passed_on or await self.holder_ticket(record.value, visit_pass) is not None
            )
        ]

    async def holder_ticket(self, visit: Visit, visit_pass: Registration) -> Registration | None:
        """The visit's registration, if the holder of the pass holds it too."""
        ticket = await self._queries.registration(visit.registration) if visit.registration else None
        return (
            ticket if ticket is not None and await is_same_person(self._vault, visit_pass, ticket) else None
        )

    async def registration_ids(self, organizer: str, pass_id: str) -> list[str]:
        """The ids of all registrations that were booked with a pass."""
        records = await self._store.records.load_all(organizer, about=pass_id)
        return [record.value.registration for record in records if record.value.registration]

    async def build_withdrawal(self, sale: CachedEvent, visit_pass: Registration) -> Withdraw:
        """Build the command that withdraws from the purchase of a pass, whose past visits are not refunded.

        The pass knows only each visit's booked start. The command therefore lists the exceptions: visits that
        took place before that start, and visits that are still upcoming after it.
        """
        now_ms = self._clock.now_ms()
        took_place, booked_start_passed = set[str](), set[str]()
        for record in await self.used_visits(sale.event.organizer, visit_pass):
            ticket = (
                await self._current_ticket(record.value) if record.value.stage is VisitStage.BOOKED else None
            )
            occurrence = await self._load_occurrence(ticket.event if ticket else record.value.date)
            if (ticket and ticket.checked_in()) or (occurrence and occurrence.event.spec.has_begun(now_ms)):
                took_place.add(record.id)
            if record.value.booked_start_ms <= now_ms:
                booked_start_passed.add(record.id)
        return Withdraw(
            visit_pass.id,
            tuple(sorted(took_place - booked_start_passed)) or UNSET,
            upcoming=tuple(sorted(booked_start_passed - took_place)) or UNSET,
        )

    async def advance(self, record: Record[Visit]) -> Record[Visit]:
        """Advance a visit as far as possible now, and return it. A `due_ms` of 0 ends the checks."""
        visit = deepcopy(record.value)
        due_ms = 0
        if visit.stage is VisitStage.TAKING:
            due_ms = await self._deduct_and_book(record, visit)
        elif visit.stage is VisitStage.BOOKED:
            due_ms = await self._recheck(record, visit)
        changed = await self.records.change(record, visit, due_ms=due_ms)
        return changed or await self.records.reload(record)

    async def _schedule_checks(self, organizer: str, subjects: tuple[str, ...]) -> None:
        """Make visits due. Each subject is the id of a visit, or of the pass or occurrence of several."""
        for subject in subjects:
            if subject.startswith(VISIT_ID_PREFIX):
                records = [await self.records.get(organizer, subject)]
            else:
                # Visits are indexed by their pass (`about`), which is a registration, and by their event.
                field = "about" if subject.startswith(REGISTRATION) else "event"
                records = [*await self.records.load_all(organizer, **{field: subject})]
            for record in records:
                await self.records.make_due(record, self._clock.now_ms(), _if_watched)
        self.work.wake()

    async def _deduct_and_book(self, record: Record[Visit], visit: Visit) -> int:
        """Deduct the visit and request the ticket, crediting the visit back after a refusal.

        Return the next due time, or 0.
        """
        retry_ms = self._clock.now_ms() + _RETRY_MS
        deduction = await self._deduct_visit(record)
        if deduction is None:
            return retry_ms
        if deduction.outcome is not Outcome.ACCEPTED:
            visit.refusal = (deduction.refusal or Refusal.QUARANTINED).value
            visit.stage = VisitStage.RETURNED
            return 0
        occurrence = await self._load_occurrence(visit.date)
        decision = None if occurrence is None else await self._obtain_seat_decision(record, occurrence)
        if occurrence is not None and decision is None:
            return retry_ms
        if not await self._are_durable(deduction, decision):
            return retry_ms
        if decision is None:
            visit.refusal = Refusal.UNKNOWN_EVENT.value
            return await self._return_visit(record, visit)
        if decision.outcome is Outcome.ACCEPTED:
            # The decision's subject is the id of the new registration.
            visit.registration, visit.stage = decision.subject, VisitStage.BOOKED
            # If the buyer withdrew meanwhile, the resulting check skipped this visit, so check it now.
            is_covered = await self._current_pass(record) is not None
            return self._clock.now_ms() + (_RECHECK_MS if is_covered else 0)
        visit.refusal = (decision.refusal or Refusal.QUARANTINED).value
        return await self._return_visit(record, visit)

    async def _are_durable(self, *decisions: Decision | None) -> bool:
        """Whether later reads will show what these decisions did.

        A failover can undo a decision that was already reported. Until the command is decided again, a
        deducted visit looks as if it had been returned, and a booked ticket as if it had been deleted.
        """
        await self._queries.sync_reads()
        return all([await self._queries.decision(decision.command) for decision in decisions if decision])

    async def _recheck(self, record: Record[Visit], visit: Visit) -> int:
        """Credit a booked visit back if its ticket was cancelled in time or its occurrence was cancelled.

        If the pass no longer pays for the ticket, cancel the ticket, even if it was transferred. Return the
        time of the next check, or 0 if no check is needed.
        """
        now_ms = self._clock.now_ms()
        await self._queries.sync_reads()  # avoid a stale read: the next check may be weeks away
        ticket = await self._current_ticket(visit)
        occurrence = None if ticket is None else await self._load_occurrence(ticket.event)
        if ticket is None or occurrence is None:
            return await self._return_visit(record, visit)
        spec, status = occurrence.event.spec, occurrence.event.status
        slot = find_slot(spec, ticket.tickets(with_ended=True)[0].slot)
        # The organizer has cancelled the ticket's time slot, or moved the date. If the holder has then given
        # up the ticket, the visit is returned as for a cancelled date.
        is_called_off = (slot and slot.is_closed) or _has_moved(spec, visit)
        if status is EventStatus.CANCELLED or (is_called_off and not consumes_visit(ticket)):
            return await self._return_visit(record, visit, await self._usable_until_ms(occurrence.event))
        if not consumes_visit(ticket) or _is_cancelled_after_transfer(spec, ticket):
            return await self._return_visit(record, visit)
        visit_pass = await self._current_pass(record)
        is_too_late_to_cancel = status is EventStatus.ENDED or (
            visit_pass is not None and spec.has_begun(now_ms)
        )
        if is_too_late_to_cancel:
            # Watch the ticket for as long as its occurrence may be called off.
            until_ms = spec.effective_end_ms()
            if not ticket.checked_in():
                until_ms += limits.RESCHEDULE_UNATTENDED_MS
            return 0 if until_ms <= now_ms else until_ms
        if ticket.status in ACTIVE and not _covers(visit_pass, ticket):
            if not await self._cancel_ticket(record, ticket, occurrence):
                return now_ms
            return await self._return_visit(record, visit)
        if spec.has_ended(now_ms):
            return 0
        ends_ms = known_or(spec.ends_ms(), now_ms + limits.DAY_MS)
        is_rebooked = ticket.event != visit.date
        return min(now_ms + _POLL_MS, ends_ms) if is_rebooked else ends_ms

    async def _usable_until_ms(self, cancelled: Event) -> int:
        """Return the time until which the visit of a cancelled occurrence stays usable.

        That is `PASS_EXTENSION_DAYS` after the missed start, or the next occurrence's start if that is later.
        """
        membership = cancelled.spec.series
        series = await self._series.get_cached(cancelled.organizer, membership.id) if membership else None
        missed_ms = max(self._clock.now_ms(), known_or(cancelled.spec.starts_ms(), 0))
        next_ms = series.next_start_ms(missed_ms) if series else None
        return max(missed_ms + limits.PASS_EXTENSION_DAYS * limits.DAY_MS, next_ms or 0)

    async def _current_ticket(self, visit: Visit) -> Registration | None:
        """The registration that has the visit's ticket now, after any transfers and rebookings."""
        ticket = await self._queries.registration(visit.registration)
        while ticket is not None and (successor := _successor_id(ticket)):
            ticket = await self._queries.registration(successor)
        return ticket

    async def _current_pass(self, record: Record[Visit]) -> Registration | None:
        """Return the pass registration that the visit is now charged to, following ticket transfers.

        Return None if the visit was credited back, or was not charged when the buyer withdrew from the
        purchase.
        """
        candidates = [record.value.pass_id]
        while candidates:
            visit_pass = await self._queries.registration(candidates.pop())
            if visit_pass is None:
                continue
            if any(use.id == record.id for use in pass_state(visit_pass).uses):
                return visit_pass
            candidates += transferred_registration_ids(visit_pass)
        return None

    async def _cancel_ticket(
        self, record: Record[Visit], ticket: Registration, occurrence: CachedEvent
    ) -> bool:
        """Cancel a visit's ticket. False if that is not decided yet, or a ticket transfer came first."""
        visit_pass = await self._queries.registration(record.value.pass_id)
        is_announced = (  # by the mail about the cancelled pass
            visit_pass is not None
            and visit_pass.status is RegistrationStatus.CANCELLED
            and bool(visit_pass.tickets())
            and await is_same_person(self._vault, visit_pass, ticket)
        )
        # As in a rebooking, `moved` marks a cancellation that another mail announces.
        command = Cancel(ticket.id, moved=is_announced or UNSET)
        command_name = f"{record.id}/cancel/{ticket.id}"
        if await self._commands.submit_named(occurrence, command, "card", command_name) is None:
            return False
        await self._queries.sync_reads()
        current = await self._current_ticket(record.value)
        return current is None or current.id == ticket.id

    async def _return_visit(self, record: Record[Visit], visit: Visit, usable_until_ms: int = 0) -> int:
        """Credit the visit back to its pass, following concurrent transfers.

        `usable_until_ms` is set if the organizer caused the return. Return 0 when done, or a retry time.
        """
        sale = await self._event_cache.latest(visit.sale)
        tried_pass_ids = set[str]()
        await self._queries.sync_reads()
        # If the pass is transferred just before the command, the visit moves with it, so try the new pass
        # too.
        while True:
            visit_pass = await self._current_pass(record)
            if visit_pass is None or visit_pass.id in tried_pass_ids:
                break
            command = ReturnVisit(visit_pass.id, record.id, usable_until_ms=usable_until_ms or UNSET)
            if usable_until_ms:
                await self._series.pass_sales.note_returned_visit(sale.event, visit_pass.id)
            command_name = f"{record.id}/return/{visit_pass.id}"
            if await self._commands.submit_named(sale, command, "card", command_name) is None:
                return self._clock.now_ms() + _RETRY_MS
            tried_pass_ids.add(visit_pass.id)
            await self._queries.sync_reads()
        visit.stage = VisitStage.RETURNED
        return 0

    async def _deduct_visit(self, record: Record[Visit]) -> Decision | None:
        """Submit the idempotent command that deducts the visit. Returns its decision; None if there is none
        yet."""
        visit = record.value
        sale = await self._event_cache.latest(visit.sale)
        command = UsePass(visit.pass_id, record.id, visit.date, visit.booked_start_ms)
        result = await self._commands.submit_named(sale, command, "card", f"{record.id}/use")
        return None if result is None else result.decision

    async def _load_occurrence(self, event_id: str) -> CachedEvent | None:
        """The occurrence's event; None if it was deleted."""
        try:
            return await self._event_cache.latest(event_id)
        except Problem as problem:
            if problem.code != Refusal.UNKNOWN_EVENT:
                raise
            return None

    async def _obtain_seat_decision(self, record: Record[Visit], occurrence: CachedEvent) -> Decision | None:
        """Request the ticket if necessary, and return the decision, or None if it is still pending."""
        decided = await self._queries.decision(record.value.command)
        if decided is None:
            await self._request_seat(record, occurrence)
            decided = await self._queries.decision(record.value.command)
        return None if decided is None else decided[0]

    async def _request_seat(self, record: Record[Visit], occurrence: CachedEvent) -> None:
        """Submit the ticket request.

        If it is no longer valid, use up its command id so that it can never succeed.
        """
        visit = record.value
        gateway = self._submitter.gateway
        envelope = await self._envelope_if_still_valid(record, occurrence)
        if envelope is None:
            await self._commands.fence(occurrence.event.organizer, visit.date, visit.command)
            return
        try:
            await gateway.append_and_wait(envelope, occurrence.partition, gateway.wait_default_s, "")
        except Problem as problem:  # the outcome is read from the ledger
            _log.warning("visit_not_asked_for", event=envelope.event, reason=problem.code)

    async def _envelope_if_still_valid(
        self, record: Record[Visit], occurrence: CachedEvent
    ) -> Envelope | None:
        """Build the ticket request.

        Return None if the pass has since been cancelled or transferred, or its holder erased.
        """
        visit = record.value
        visit_pass = await self._queries.registration(visit.pass_id)
        if visit_pass is None or visit_pass.status not in ACTIVE or visit_pass.holder != visit.holder:
            return None
        try:
            return await self._build_envelope(record.id, visit, visit_pass, occurrence)
        except Problem as problem:
            if problem.is_retryable:
                raise
            return None

    async def _build_envelope(
        self, visit_id: str, visit: Visit, visit_pass: Registration, occurrence: CachedEvent
    ) -> Envelope:
        """Build the command that registers for the occurrence, with the answers given when the pass was
        bought. Raises `Problem`."""
        sale = (await self._event_cache.find(visit.sale)).event.spec
        pass_terms = pass_terms_of(sale, visit_pass)
        if not pass_terms:
            raise Problem("no_card")
        (decrypted,) = await decrypt_registrations(self._vault, [visit_pass])
        if decrypted.person is None:
            raise Problem("person_erased")
        person = without_unseen_consents(decrypted.person, sale.form, occurrence.event.spec.form)
        choice = visit.choice or VisitIn(visit.date)
        ticket = TicketIn(
            pass_terms[0].visit_ticket_type,
            answers=person.ticket_answers[0] if person.ticket_answers else None,
            addons=choice.addons,
            slot=choice.slot,
            timed_addons=choice.timed_addons,
            seat=choice.seat,
        )
        body = RegisterBody(
            Contact(person.name, person.email, person.locale or None), [ticket], person.answers
        )
        body.payment = choice.payment
        request = RequestIdentity(ROUTE, "", visit_id, is_key_generated=False, actor=visit.actor)
        source = Source.ORGANIZER if visit.actor is Actor.ORGANIZER else Source.PUBLIC
        envelope = None
        # The occurrence may ask other questions than the pass did, so drop refused answers and try again.
        while envelope is None:
            try:
                envelope = await self._register.build_envelope(
                    request,
                    occurrence,
                    body,
                    source,
                    person.locale,
                    incomplete=True,
                    command_id=visit.command,
                )
            except Problem as problem:
                if not _drop_refused_answers(body, problem):
                    raise
        assert isinstance(envelope.body, Register)
        envelope.body.visit = PassVisit(visit_id, visit_pass.id)
        if visit_pass.memberships is not UNSET:  # the ticket keeps the proven address too
            envelope.body.member = MemberProof(envelope.body.person, visit_pass.memberships, carried=True)
        envelope.fingerprint = occurrence.hashes.request(visit_id.encode())
        return envelope


def _subjects_of(numbered: NumberedFact) -> tuple[str, ...] | None:
    """Return the ids of the visit, passes or occurrence whose visits a fact may end."""
    fact = numbered.fact
    registration = fact.registration
    if registration is None:
        return (fact.event,) if fact.kind in (FactKind.EVENT_CANCELLED, FactKind.EVENT_DELETED) else None
    if registration.visit:
        # A check-in keeps a ticket valid although its pass is cancelled.
        may_end = registration.status not in ACTIVE or fact.kind is FactKind.TICKET_CHECK_IN_UNDONE
        return (registration.visit.id,) if may_end else None
    # If the pass has ended, the tickets that it paid for may have to be cancelled.
    if registration.pass_state:
        return None if fact.reason == VISIT_USED else pass_ids(registration)
    if fact.kind is FactKind.REGISTRATION_CANCELLED and not registration.has_price():
        return (fact.event,)  # see `_is_cancelled_after_transfer`
    return None


def _if_watched(record: Record[Visit]) -> Visit | None:
    """Return the visit if it is booked and still gets checks, and otherwise None.

    A visit that is still being booked is checked afterwards anyway.
    """
    return record.value if record.value.stage is VisitStage.BOOKED and record.document.due_ms else None


def _drop_refused_answers(body: RegisterBody, problem: Problem) -> bool:
    """Remove the answers that the date's form does not accept. Returns whether there were any."""
    refused = {fault.field for fault in problem.errors}
    has_dropped = False
    for pointer, answers in ("", body.answers), ("/seats/0", body.tickets[0].answers or {}):
        for key in [key for key in answers if f"{pointer}/answers/{escape_pointer(key)}" in refused]:
            del answers[key]
            has_dropped = True
    return has_dropped


def _has_moved(spec: EventSpec, visit: Visit) -> bool:
    """Whether the visit's date is postponed, or has moved to another day since the booking."""
    booked_day = local_time(visit.booked_start_ms, spec.time_zone)[:10]
    return not spec.has_date() or spec.planned_start[:10] != booked_day


def _successor_id(ticket: Registration) -> str | None:
    """Return the id of the registration that a ticket was transferred or rebooked to.

    Only tickets without a `visit` reference (see `VisitStore.paid_for`) can have been rebooked.
    """
    if (first := ticket.tickets(with_ended=True)[0]).passed_on is True:
        return received_id(ticket.id, first.number)
    return ticket.account.rebooked.to if ticket.account and ticket.account.rebooked else None


def _is_cancelled_after_transfer(spec: EventSpec, ticket: Registration) -> bool:
    """Return whether a ticket without a `visit` reference (see `VisitStore.paid_for`) was cancelled in
    time.
    """
    return (
        ticket.visit is UNSET
        and ticket.status is RegistrationStatus.CANCELLED
        and not is_late_cancellation(spec, ticket, ticket.changed_ms)
    )


def _covers(visit_pass: Registration | None, ticket: Registration) -> bool:
    """Whether the pass that counts a visit still pays for its ticket."""
    return visit_pass is not None and (
        visit_pass.status is not RegistrationStatus.CANCELLED or ticket.checked_in()
    )
