"""The timeline of a registration, for its organizer: GET /v1/registrations/{ref}/history.

A timeline might read: Ada registered, a confirmation was mailed, Grace recorded a payment of €30. No such
list is stored, so it is merged from facts, the audit log of organizers' requests, mails and notes. The
helpers return (time in ms, `HistoryEntry`) pairs for sorting.

The database has no index of facts by registration, so facts are found through the holder's commands, and
through the notices (mails and webhooks) that they caused. The audit log names the organizer who sent a
command; other senders are read from the command log.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.accounts.account import Pot
from veltrix.domain.accounts.journal import EntryKind
from veltrix.domain.commands import Actor
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.facts import (
    ACCOUNT_SETTLED,
    ADDRESS_CORRECTED,
    ADMITTED_AHEAD,
    APPLICATION_WITHDRAWN,
    APPROVED,
    APPROVED_AHEAD,
    CHARGEBACK,
    CLOCK_CORRECTED,
    CONSENT_WITHDRAWN,
    DATE_CHANGED,
    DAY_REFUND,
    ENTRY_WITHDRAWN,
    ERASURE,
    MONEY_KEPT,
    MONEY_KEPT_FOR_SEVERAL_DATES,
    PAYMENT_QUESTION,
    PAYMENT_REVERSED,
    REFUND,
    REFUND_DECIDED,
    REFUND_FAILED,
    REFUND_OWED,
    REFUND_PROGRESS,
    REFUNDED_ELSEWHERE,
    SEATS_CHANGED,
    TEST_PAYMENT,
    TICKET_ADDED,
    TICKET_ENDED,
    TRANSFER_OVERDUE,
    WITHDRAWAL_DEFERRED,
    Fact,
    FactKind,
    NumberedFact,
)
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.money.bookings import awaits_payment
from veltrix.domain.notices import has_days_to_pay
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.domain.statement import recorded_amounts
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.formats.encoding.wire import WireError, decode_command
from veltrix.foundation.commands.feature_interfaces import OtherRefundAccount, RefundAccounts
from veltrix.foundation.records.audit_log import CHECK_IN, UNDO_CHECK_IN, AuditLog, AuditLogRecord
from veltrix.foundation.records.notes import NoteChange, NoteStore
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.operations import ORGANIZER, REGISTRATION_READ_ERRORS, Operation
from veltrix.ports.access import Scope
from veltrix.ports.errors import PortError
from veltrix.ports.log import Log
from veltrix.ports.notification.notices import (
    NOTHING_TO_PAY,
    Deliveries,
    Delivery,
    NoticeFilter,
    NoticeStatus,
)
from veltrix.ports.paging import history_of
from veltrix.ports.queries import Queries

# The kinds of history entries that do not come from facts.
MAIL: Final = "mail"
NOTE: Final = "note.changed"
REQUEST: Final = "request"
OTHER_REFUND_ACCOUNT: Final = "other_refund_account"
_AUTOMATIC_FACTS: Final = frozenset(
    {
        FactKind.REGISTRATION_PROMOTED,
        FactKind.REGISTRATION_EXPIRED,
        FactKind.ADDON_PROMOTED,
        FactKind.ADDON_EXPIRED,
    }
)
"""Facts that are attributed to the system: promotions from the waitlist, and expiries."""
_PAYMENT_FACTS: Final = frozenset({FactKind.REGISTRATION_PAYMENT_RECORDED, FactKind.REGISTRATION_CONFIRMED})
_SCAN_FACTS: Final = {CHECK_IN: FactKind.TICKET_CHECKED_IN, UNDO_CHECK_IN: FactKind.TICKET_CHECK_IN_UNDONE}
"""The kind of entry to show for each check-in operation in the audit log."""
_FACTS_WITH_TICKET_TYPE: Final = frozenset(
    {FactKind.REGISTRATION_MOVED, FactKind.REGISTRATION_TICKET_CANCELLED}
)
_REASONS_SHOWN_AS_KIND: Final = frozenset(
    {
        ADDRESS_CORRECTED,
        CONSENT_WITHDRAWN,
        TICKET_ADDED,
        TICKET_ENDED,
        SEATS_CHANGED,
        APPROVED,
        APPROVED_AHEAD,
        ADMITTED_AHEAD,
        APPLICATION_WITHDRAWN,
        ENTRY_WITHDRAWN,
        WITHDRAWAL_DEFERRED,
        TRANSFER_OVERDUE,
        REFUNDED_ELSEWHERE,
    }
)
"""Fact reasons that are shown as the entry's kind, instead of the fact's own kind."""
_HIDDEN_REASONS: Final = frozenset(
    {PAYMENT_QUESTION, REFUND_PROGRESS, ACCOUNT_SETTLED, CHARGEBACK, TEST_PAYMENT}
)
"""Fact reasons that are omitted from the history."""
_MONEY_REASONS: Final[dict[str | None, str]] = {
    REFUND: REFUND,
    REFUND_FAILED: REFUND_FAILED,
    PAYMENT_REVERSED: PAYMENT_REVERSED,
    MONEY_KEPT: MONEY_KEPT,
    MONEY_KEPT_FOR_SEVERAL_DATES: MONEY_KEPT,
    REFUND_DECIDED: REFUND_DECIDED,
    REFUND_OWED: REFUND_DECIDED,
    DAY_REFUND: REFUND_DECIDED,
}
"""Maps the reason of a fact about money to the coarser `reason` that the history shows."""
_REASON_BY_JOURNAL_ENTRY: Final[dict[EntryKind, str | UnsetType]] = {
    EntryKind.PAYMENT: UNSET,
    EntryKind.REFUND: REFUND,
    EntryKind.REFUND_FAILED: REFUND_FAILED,
    EntryKind.REVERSAL: PAYMENT_REVERSED,
}
"""The `reason` to show for each kind of accounting journal entry, in order of precedence."""
_EXTERNAL_POTS: Final = (Pot.OUTSIDE, Pot.TRANSIT)
"""The accounting journal's accounts ("pots") for money that is outside the registration."""
_HOLDERS_MAX: Final = 10
"""The maximum number of current and previous holders whose commands are searched."""

_LogPosition = tuple[int, int]
"""The partition and offset of a command."""


class HistoryEntry(msgspec.Struct, kw_only=True):
    """A history entry. `kind` is that of the fact (`registration.confirmed`), or one of `address_corrected`,
    `ticket_added`, `approved`, `admitted_ahead` or `approved_ahead` (of the waitlist),
    `application_withdrawn`, `entry_withdrawn`, `spots_changed`, `mail`, `ticket_ended`, `note.changed` and
    `request`: a change by the API's `operation`. `other_refund_account`: the account `iban` was entered for
    refunds, although the money was `paid_from` others.

    `by` is `registrant`, `organizer` or `system`, or null if unknown; `name` is the organizer's key or
    member. `notice` is the kind of a mail, and `status` its delivery status: that of the notice, or
    `together` if one mail covered the whole booking, or `unsent` if it was only written to a file.
    For money, `reason` is `refund`, `refund_failed`,
    `mistaken` (a payment was reversed), `date_changed` (it moved with a rebooking), or the organizer's
    decision: `money_returns` or `money_kept`.
    """

    time: str
    kind: str
    by: str | None
    name: str | None = None
    ticket_number: int | UnsetType = msgspec.field(default=UNSET, name="seat")
    ticket_type: str | UnsetType = msgspec.field(default=UNSET, name="category")
    slot: str | UnsetType = UNSET
    amount_minor: int | UnsetType = UNSET
    currency: str | UnsetType = UNSET
    reason: str | UnsetType = UNSET
    operation: str | UnsetType = UNSET  # for the kind `request`: the API operation that was called
    note: str | UnsetType = UNSET
    tags: list[str] | UnsetType = UNSET
    notice: str | UnsetType = UNSET
    status: str | UnsetType = UNSET
    # For the kind `other_refund_account`: the IBAN entered for refunds, and the different IBANs that paid.
    iban: str | UnsetType = UNSET
    paid_from: list[str] | UnsetType = UNSET


class History(msgspec.Struct):
    """The history of a registration, newest first."""

    items: list[HistoryEntry]
    next_cursor: str | None = None
    # For a transferred ticket that was paid outside Veltrix, the registration of its first buyer.
    bought_with: str | UnsetType = UNSET


class HistoryOperations:
    def __init__(
        self,
        log: Log,
        queries: Queries,
        notes: NoteStore,
        refund_accounts: RefundAccounts,
        audit_log: AuditLog,
        deliveries: Deliveries,
    ) -> None:
        self._log = log
        self._queries = queries
        self._notes = notes
        self._refund_accounts = refund_accounts
        self._audit_log = audit_log
        self._deliveries = deliveries

    @Operation(
        "GET",
        "/v1/registrations/{ref}/history",
        "getHistory",
        "Read the history of a registration",
        ORGANIZER,
        f"The last {limits.HISTORY_MAX_ROWS} changes, payments, check-ins, mails and notes, with authors.",
        scope=Scope.READ,
        masks_ibans=True,
        returns="The history, newest first",
        problems=(*REGISTRATION_READ_ERRORS, "organizers_only"),
    )
    async def read(self, access: RegistrationAccess) -> History:
        registration = access.registration
        event = access.cached_event.event
        organizer = event.organizer
        await self._audit_log.flush()  # flush this process's pending entries
        deliveries = await self._load_deliveries(registration)
        facts = await self._load_facts(registration, deliveries)
        audit_records = await self._audit_log.records.page(
            organizer, limits.HISTORY_MAX_ROWS, about=registration.id
        )
        notes = await self._notes.changes(organizer, registration.id)
        refund_accounts = await self._refund_accounts.other_accounts(organizer, registration)
        audit_by_position = {record.value.decision: record.value for record in audit_records}
        # The sort is stable: entries with the same timestamp must already be in order, the newest first.
        timeline = [
            *reversed(await self._fact_entries(facts, audit_by_position)),
            *_audit_entries(audit_records, facts),
            *_legacy_check_ins(registration, audit_records),
            *(
                _mail_entry(delivery)
                for delivery in deliveries
                if not _is_hidden_notice(delivery, registration, event)
            ),
            *(_note_entry(note) for note in notes if not note.erased),
            *map(_account_entry, refund_accounts),
        ]
        timeline.sort(key=lambda timed: timed[0], reverse=True)
        history = History([entry for _, entry in timeline[: limits.HISTORY_MAX_ROWS]])
        # If a ticket was paid outside Veltrix, no payment names its buyer. So follow the transfers back to
        # the registration with which the ticket was bought.
        if any(item.arranged for item in registration.places(with_ended=True)):
            for _ in range(limits.PASSED_ON_FOLLOWED):
                if (giver := await self._find_giver(registration)) is None:
                    break
                history.bought_with, registration = giver.id, giver
        return history

    async def _find_giver(self, registration: Registration) -> Registration | None:
        """Return the registration from which this one was split off by a transfer."""
        facts = await facts_about(self._queries, registration)
        # The registration's earliest known state names its first holder, who received the ticket.
        earliest = next((each.fact.previous for each in facts if each.fact.previous), registration)
        async for decision, numbered in history_of(self._queries, registration.event, earliest.person):
            # The transfer's subject is the new registration, while its fact is about the giver's.
            giver = numbered.fact.registration if numbered else None
            if giver and decision.subject == registration.id and giver.id != registration.id:
                return giver
        return None

    async def _load_deliveries(self, registration: Registration) -> list[Delivery]:
        """Return the deliveries of all notices about a registration: mails and webhooks."""
        query = NoticeFilter(registration=registration.id)
        return await self._deliveries.search(query, None, limits.HISTORY_MAX_ROWS)

    async def _load_facts(self, registration: Registration, deliveries: list[Delivery]) -> list[NumberedFact]:
        """Return the facts about a registration that can be found, in order."""
        queries = self._queries
        facts = {
            (numbered.partition, numbered.seq): numbered
            for numbered in await facts_about(queries, registration)
        }
        positions = {(delivery.notice.fact_partition, delivery.notice.seq) for delivery in deliveries}
        for partition, seq in positions - facts.keys():
            if partition is not None and seq > 0:
                # Read the single fact with the sequence number `seq`.
                for candidate in await queries.facts(partition, seq - 1, 1):
                    if (
                        candidate.fact.registration is not None
                        and candidate.fact.registration.id == registration.id
                    ):
                        facts[partition, candidate.seq] = candidate
        return [facts[position] for position in sorted(facts)]

    async def _fact_entries(
        self, facts: list[NumberedFact], audit_by_position: Mapping[_LogPosition | None, AuditLogRecord]
    ) -> list[tuple[int, HistoryEntry]]:
        timeline = []
        paid_before_minor = 0
        actors = await asyncio.gather(*(self._find_actor(numbered, audit_by_position) for numbered in facts))
        for numbered, (actor_kind, actor_name) in zip(facts, actors, strict=True):
            fact = numbered.fact
            registration = numbered.fact.registration
            assert registration is not None, "only facts about a registration are loaded"
            _, paid_minor = recorded_amounts(registration)
            amount_minor = _amount_minor(fact, paid_minor - paid_before_minor)
            paid_before_minor = paid_minor
            if fact.reason in _HIDDEN_REASONS:
                continue
            kind = str(fact.reason) if fact.reason in _REASONS_SHOWN_AS_KIND else fact.kind.value
            entry = HistoryEntry(
                time=format_timestamp(numbered.log_time_ms), kind=kind, by=actor_kind, name=actor_name
            )
            entry.reason = _money_reason(fact)
            if fact.ticket_number is not None:
                entry.ticket_number = fact.ticket_number
                ticket = registration.find_item(fact.ticket_number)
                if ticket and fact.kind in _FACTS_WITH_TICKET_TYPE:
                    entry.ticket_type, entry.slot = ticket.ticket_type, ticket.slot
                elif ticket and ticket.addon is not UNSET:
                    entry.slot = ticket.slot
            if amount_minor:
                entry.amount_minor, entry.currency = amount_minor, registration.currency
            timeline.append((numbered.log_time_ms, entry))
        return timeline

    async def _find_actor(
        self, numbered: NumberedFact, audit_by_position: Mapping[_LogPosition | None, AuditLogRecord]
    ) -> tuple[str | None, str | None]:
        """Return the kind of actor that caused a fact, and the name of the organizer's key or member. None if
        unknown."""
        fact = numbered.fact
        position = (numbered.partition, numbered.offset)
        is_automatic = fact.kind in _AUTOMATIC_FACTS and fact.reason != ADMITTED_AHEAD
        if is_automatic or fact.reason in (CLOCK_CORRECTED, ERASURE):
            return Actor.SYSTEM.value, None
        if position in audit_by_position:
            return Actor.ORGANIZER.value, audit_by_position[position].name
        try:
            # Read one record, without waiting.
            (record,) = await self._log.read(*position, max_records=1, wait_s=0)
            return decode_command(record.value).actor.value, None
        except (PortError, WireError, ValueError):  # the log no longer has it
            return None, None


def _money_reason(fact: Fact) -> str | UnsetType:
    """Return the reason to show for a change of money.

    `DATE_CHANGED` marks both a rebooking and a payment or refund for several occurrences at once. The fact's
    movements of money (`entries`) tell these apart.
    """
    if fact.reason != DATE_CHANGED or not fact.entries:
        return _MONEY_REASONS.get(fact.reason, UNSET)
    kinds = {movement.kind for movement in fact.entries}
    if EntryKind.MOVE in kinds:
        return DATE_CHANGED
    return next((reason for kind, reason in _REASON_BY_JOURNAL_ENTRY.items() if kind in kinds), UNSET)


def _amount_minor(fact: Fact, paid_change_minor: int) -> int:
    """Return the amount to show for a fact: the amount kept as a fee or marked for refund, or else the net
    amount received.

    For a fact without journal entries, as in test mode, `paid_change_minor` is used.
    """
    assert fact.registration is not None, "only facts about a registration are loaded"
    if fact.registration.account is UNSET or fact.registration.is_test_mode:
        return paid_change_minor if fact.kind in _PAYMENT_FACTS else 0
    reason = _money_reason(fact)
    if reason in (MONEY_KEPT, REFUND_DECIDED):
        pots = (Pot.FEE, Pot.PRICE) if reason == MONEY_KEPT else (Pot.OWED,)  # a kept donation is a price
        return sum(movement.amount_minor for movement in fact.entries if movement.to_pot in pots)
    incoming_minor = sum(entry.amount_minor for entry in fact.entries if entry.from_pot in _EXTERNAL_POTS)
    outgoing_minor = sum(entry.amount_minor for entry in fact.entries if entry.to_pot in _EXTERNAL_POTS)
    return incoming_minor - outgoing_minor


def _audit_entries(
    audit_records: Iterable[Record[AuditLogRecord]], facts: Iterable[NumberedFact]
) -> Iterator[tuple[int, HistoryEntry]]:
    """Yield history entries for the audit records that no fact or note already covers."""
    # The start of a refund is hidden as a fact, so the organizer's request is shown instead.
    covered = {(fact.partition, fact.offset) for fact in facts if fact.fact.reason != REFUND_PROGRESS}
    for record in audit_records:
        audited_request = record.value
        at_ms = record.document.created_ms
        if audited_request.decision in covered or audited_request.operation == "changeNote":
            continue
        scan_kind = _SCAN_FACTS.get(audited_request.operation)
        history_entry = HistoryEntry(
            time=format_timestamp(at_ms),
            kind=scan_kind or REQUEST,
            by=Actor.ORGANIZER.value,
            name=audited_request.name,
        )
        if scan_kind is None:
            history_entry.operation = audited_request.operation
        yield at_ms, history_entry


def _legacy_check_ins(
    registration: Registration, audit_records: Iterable[Record[AuditLogRecord]]
) -> Iterator[tuple[int, HistoryEntry]]:
    """Check-ins from before there was an audit log."""
    if any(record.value.operation == CHECK_IN for record in audit_records):
        return
    for ticket in registration.tickets(with_ended=True):
        if ticket.checked_in_ms is not None:
            yield (
                ticket.checked_in_ms,
                HistoryEntry(
                    time=format_timestamp(ticket.checked_in_ms),
                    kind=FactKind.TICKET_CHECKED_IN,
                    by=Actor.ORGANIZER.value,
                    ticket_number=ticket.number,
                ),
            )


def _is_hidden_notice(delivery: Delivery, registration: Registration, event: Event) -> bool:
    """Return whether to leave a notice out of the history: it is a webhook, or a request or reminder to pay
    that is not needed."""
    notice = delivery.notice
    takes_place = event.status is not EventStatus.CANCELLED
    # A pending or expired notice has not been checked for whether it is still needed. An expired notice is
    # worth showing only if the order expired too.
    is_unchecked = delivery.status is NoticeStatus.PENDING or (
        delivery.status is NoticeStatus.EXPIRED and registration.status is not RegistrationStatus.EXPIRED
    )
    if notice.is_delayed_request:  # asks for an online payment some minutes after the order
        is_due = takes_place and awaits_payment(registration)
        return delivery.detail == NOTHING_TO_PAY or (is_unchecked and not is_due)
    is_due = takes_place and has_days_to_pay(registration)
    return notice.to_endpoint or (is_unchecked and notice.kind == NoticeKind.PAYMENT_DUE and not is_due)


def _mail_entry(delivery: Delivery) -> tuple[int, HistoryEntry]:
    notice = delivery.notice
    entry = HistoryEntry(
        time=format_timestamp(notice.created_ms),
        kind=MAIL,
        by=Actor.SYSTEM.value,
        notice=notice.kind,
        # `told` is the delivery status as shown to organizers.
        status=delivery.told,
    )
    return notice.created_ms, entry


def _account_entry(account: OtherRefundAccount) -> tuple[int, HistoryEntry]:
    entry = HistoryEntry(
        time=format_timestamp(account.entered_ms),
        kind=OTHER_REFUND_ACCOUNT,
        by=(Actor.ORGANIZER if account.by_organizer else Actor.REGISTRANT).value,
        iban=account.iban,
        paid_from=list(account.paid_from),
    )
    return account.entered_ms, entry


def _note_entry(change: NoteChange) -> tuple[int, HistoryEntry]:
    note = change.note
    entry = HistoryEntry(
        time=format_timestamp(change.at_ms),
        kind=NOTE,
        by=Actor.ORGANIZER.value,
        name=note.by,
        note=note.text,
        tags=note.tags,
    )
    return change.at_ms, entry


async def facts_about(queries: Queries, registration: Registration) -> list[NumberedFact]:
    """Return the facts that directly resulted from commands about a registration, in order. Follows ticket
    transfers back to previous holders."""
    facts = dict[int, NumberedFact]()
    holders = [registration.person]
    for person in holders:  # also visits the previous holders that the loop appends
        async for _, numbered in history_of(queries, registration.event, person):
            if numbered and numbered.fact.registration and numbered.fact.registration.id == registration.id:
                facts[numbered.seq] = numbered
                previous = numbered.fact.previous
                if previous is not None and previous.person not in holders and len(holders) < _HOLDERS_MAX:
                    holders.append(previous.person)
    return [facts[seq] for seq in sorted(facts)]
