"""The first step of `veltrix restore`: guards against conflicts with activity that was lost since the backup.

If a backup from 10:00 is restored at 12:00, Veltrix knows nothing about these two hours (the lost period):

- Invoices and tickets may have been issued. Events therefore start new number ranges, so that no invoice
  number or ticket code is issued twice (`domain/rules/restores.py`).
- Bank transfers may have arrived. Reservations (holds) are extended, so organizers can record them again.
- Bank refunds may have been sent, so they need confirmation
  (`features/payments/bank/unconfirmed_refunds.py`).
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Final

from veltrix.adapters.system import SystemEntropy
from veltrix.domain import limits
from veltrix.domain.commands import Actor, AdoptRules, Command, Envelope, ExtendHold, MarkRestored
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import command_id, partition_of
from veltrix.domain.money.orders import order_of
from veltrix.domain.money.payment_reference import find_payment_references
from veltrix.domain.notices import has_days_to_pay
from veltrix.domain.orders.registration import SEATED, PaymentState, Registration
from veltrix.domain.rules.restores import ticket_numbers_to_skip
from veltrix.features.payments.bank.refund_file_records import RefundFileStore
from veltrix.features.payments.bank.unconfirmed_refunds import UnconfirmedRefunds
from veltrix.features.payments.bank.unmatched_payments import (
    Reason,
    UnmatchedPayment,
    UnmatchedPaymentStore,
    deduplicate_by_payment,
)
from veltrix.formats.formatting.formats import local_day
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.jobs.system_commands import named_command_id
from veltrix.foundation.records.restores import Restore, RestoreStore
from veltrix.foundation.records.store import Record
from veltrix.foundation.records.suspensions import Suspensions
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.ops.open_items import OpenItem, ReadOnlyStores, printable
from veltrix.ports.errors import Unavailable
from veltrix.ports.event_query import EventOrder, EventQuery
from veltrix.ports.paging import all_registrations, event_pages, registration_pages
from veltrix.ports.queries import EventView, Filter, Queries

if TYPE_CHECKING:
    from veltrix.ops.restoring.session import RestoreSession
    from veltrix.services.registration.wiring.foundation import Foundation

_BATCH_SIZE: Final = 50
# The advice that is printed with each kind of unresolved problem (`OpenItem`).
_REPEAT_REMEDY: Final = (
    "Run veltrix restore again before the start. Otherwise corrections of invoices, links, ticket codes and "
    "payment references may repeat those given since the backup."
)
_CONFIRM_REMEDY: Final = (
    "The organizer says under Needs you whether they were sent. Until then, no file has them."
)
"""The console's task list is titled "Needs you". Unconfirmed refunds are left out of bank files."""
_SUSPENDED: Final = "members, API keys, helpers' links and webhook endpoints are suspended"
_SIGN_IN_REMEDY: Final = (
    "Let an owner in with `veltrix member invite --organizer {organizer} --email ADDRESS`. The owner "
    "confirms the others on After the restore in the console, and marks the restore as done."
)
_DECIDE_REMEDY: Final = "The organizer decides about each on Finances in the console."


async def run(session: RestoreSession) -> None:
    await take_precautions(session.foundation, session.rules_version)


async def take_precautions(foundation: Foundation, rules_version: int) -> None:
    """Start new number ranges and extend holds. Must run before any other command.

    New ranges need recent business rules, so the log's partitions are first upgraded to `rules_version`,
    the newest version that they may adopt. Every run starts a new range, because the
    previous one may have been used after the backup.
    """
    restore = await _save_restore(foundation)
    await asyncio.gather(
        *(
            _adopt_rules(foundation, partition, rules_version)
            for partition in range(foundation.ports.log.identity.partitions)
        )
    )
    async for views in event_batches(foundation.ports.queries):
        await asyncio.gather(*(_mark_restored(foundation, view, restore) for view in views))
        for view in views:
            await _extend_holds(foundation, view.event, restore)


async def begin_id_range(session: RestoreSession) -> None:
    """Start a new range of fact ids. Must run before any command.

    Facts are numbered without gaps, so new facts reuse the numbers of the facts that the restore has lost.
    The new range keeps their ids distinct from those of the lost facts.
    """
    ports = session.foundation.ports
    heads = [await ports.queries.head(partition) for partition in range(ports.log.identity.partitions)]
    last_seqs = [head.next_seq - 1 if head else 0 for head in heads]
    await session.foundation.stores.restores.begin_id_range(last_seqs, ports.clock.now_ms())


async def extend_lost_period(outdated_since_ms: list[int], session: RestoreSession) -> None:
    """Let the lost period begin earlier if a restored database is older than the ledger.

    `outdated_since_ms` has, for each such database, the time after which its changes are missing, or 0 if
    that time is unknown. The earliest known time becomes the start of the lost period.
    """
    restores = session.foundation.stores.restores
    if restore := await restores.last():
        since_ms = min(filter(None, [restore.lost_from_ms, *outdated_since_ms]))
        await restores.save(restore.with_lost_from(since_ms))


async def open_items(stores: ReadOnlyStores) -> list[OpenItem]:
    """List events without a new number range, and bank transfers that may be unrecorded or are unmatched."""
    documents = stores.documents
    queries = stores.queries
    entropy = SystemEntropy()
    restores = RestoreStore(documents)
    if (restore := await restores.last()) is None:
        return []
    refund_files = RefundFileStore(documents, stores.signer, entropy)
    refunds = UnconfirmedRefunds(documents, queries, stores.signer, entropy, restores, refund_files)
    upload_remedy = (
        f"The organizer uploads the bank statements since {format_timestamp(restore.backup_ms)} again, "
        "before the holds end."
    )
    items: list[OpenItem] = []
    events_by_organizer: dict[str, list[str]] = {}
    counted_orders = set[str]()  # the dates of a course are refunded together
    async for views in event_batches(queries):
        for view in views:
            event = view.event
            events_by_organizer.setdefault(event.organizer, []).append(event.id)
            # The event existed before the restore, but has not started a new number range for it.
            if event.created_ms < restore.restored_ms and view.counters.restored_ms != restore.restored_ms:
                items.append(
                    event_item("repeated_numbers", event, "numbers may be given twice", _REPEAT_REMEDY)
                )
            count, held_until_ms = await _awaited_transfers(queries, event, restore)
            if count and not await restores.has_statement(event, restore):
                message = (
                    f"{count} registration(s) wait for a bank transfer that may have arrived; "
                    f"the first hold ends at {format_timestamp(held_until_ms)}"
                )
                items.append(event_item("bank_transfers", event, message, upload_remedy, registrations=count))
            orders = await _order_ids(queries, await refunds.registrations(event)) - counted_orders
            counted_orders |= orders
            if count := len(orders):
                message = f"{count} refund(s) by bank transfer may have been sent"
                items.append(event_item("bank_refunds", event, message, _CONFIRM_REMEDY, registrations=count))
    return await _unmatched_transfer_items(stores, restore, events_by_organizer) + items


async def suspended_access(stores: ReadOnlyStores) -> list[OpenItem]:
    """List the organizers whose access is suspended, until they have marked the restore as done."""
    suspensions, restores = Suspensions(stores.documents), RestoreStore(stores.documents)
    return [
        OpenItem("suspended_access", organizer, _SUSPENDED, _SIGN_IN_REMEDY.format(organizer=organizer))
        for organizer in await suspensions.organizers()
        if await restores.is_announced(organizer)
    ]


async def _order_ids(queries: Queries, registration_ids: set[str]) -> set[str]:
    registrations = [
        await queries.registration(registration_id) for registration_id in sorted(registration_ids)
    ]
    return {order_of(registration) for registration in registrations if registration is not None}


def _is_in_period(payment: Record[UnmatchedPayment], from_ms: int, until_ms: int) -> bool:
    """Whether the payment was imported after `from_ms` and arrived before `until_ms`."""
    created_ms = payment.document.created_ms
    last_day = local_day(until_ms, "UTC").isoformat()
    statement_day = payment.value.day  # an ISO date, or "" if the bank statement has none
    is_dated_in_time = statement_day != "" and statement_day <= last_day
    return from_ms < created_ms and (created_ms < until_ms or is_dated_in_time)


async def _unmatched_transfer_items(
    stores: ReadOnlyStores, restore: Restore, events_by_organizer: dict[str, list[str]]
) -> list[OpenItem]:
    """Report unmatched transfers that arrived before the restore or have a lost registration's reference.

    A lost registration can still be paid for some days after the restore.
    """
    store = UnmatchedPaymentStore(
        stores.documents, stores.queries, stores.vault, stores.signer, SystemEntropy()
    )
    items = []
    for organizer in await stores.queries.organizers(limits.ORGANIZERS_CHECKED_MAX):
        payments = [
            payment
            for payment in deduplicate_by_payment(await store.list_open(organizer))
            if _is_in_period(payment, restore.backup_ms, restore.holds_until_ms)
        ]
        events = events_by_organizer.get(organizer, [])
        count = 0
        for payment, payer in zip(payments, await store.payers(payments), strict=True):
            if _is_in_period(payment, restore.backup_ms, restore.restored_ms):
                count += 1
            elif payment.value.reason is Reason.NO_REFERENCE and payer is not None:
                has_lost_reference = any(find_payment_references(payer.text, event) for event in events)
                if has_lost_reference:
                    count += 1
        if count:
            message = f"{count} bank transfer(s) are unclear"
            items.append(
                OpenItem("unclear_transfers", organizer, message, _DECIDE_REMEDY, {"transfers": count})
            )
    return items


def event_item(kind: str, event: Event, message: str, remedy: str, **details: int | str) -> OpenItem:
    line = printable(f"{event.spec.title.best('')} ({event.spec.slug}): {message}")
    return OpenItem(kind, event.organizer, line, remedy, {"event": event.id, **details})


async def _save_restore(foundation: Foundation) -> Restore:
    """Store and return the period that may be lost, from the ledger's last decision until now."""
    ports = foundation.ports
    now_ms = foundation.ports.clock.now_ms()
    heads = [await ports.queries.head(partition) for partition in range(ports.log.identity.partitions)]
    backup_ms = max((head.log_time_ms for head in heads if head), default=0) or now_ms
    previous = await foundation.stores.restores.last()
    # The previous restore is recent, so its lost bank transfers may still be unrecorded. Its `backup_ms`
    # therefore stays in force.
    if previous is not None and now_ms < previous.holds_until_ms:
        # An interrupted run has made decisions itself, so only its record has the time of the backup.
        from_ms = backup_ms if previous.is_complete else min(backup_ms, previous.lost_from_ms)
        restore = Restore(previous.backup_ms, now_ms, previous.privacy_requests_lost).with_lost_from(from_ms)
    else:
        restore = Restore(backup_ms, now_ms)
    await foundation.stores.restores.save(restore)
    return restore


async def _adopt_rules(foundation: Foundation, partition: int, version: int) -> None:
    gateway = foundation.submitter.gateway
    now_ms = foundation.ports.clock.now_ms()
    if not await gateway.has_rules(partition, version):
        envelope_id = command_id(["", "adopt", "", "restore", f"{partition}/{now_ms}"])
        envelope = Envelope(
            envelope_id,
            organizer="",
            event="",
            body=AdoptRules(version),
            actor=Actor.SYSTEM,
            stamp_ms=now_ms,
            fingerprint="",
        )
        await gateway.append_and_wait(envelope, partition, limits.WAIT_MAX_S, trace="")
        await gateway.require_rules(partition, version)


async def _mark_restored(foundation: Foundation, view: EventView, restore: Restore) -> None:
    # Lost orders may have used ticket numbers, so skip a range that depends on the time since the event's
    # creation or last restore. The resulting fact names the first number after that range.
    since_ms = max(view.event.created_ms, view.counters.restored_ms)
    numbers_to_skip = ticket_numbers_to_skip(since_ms, restore.restored_ms, view.counters.tickets_skipped)
    command = MarkRestored(restore.restored_ms, numbers_to_skip)
    marked = (await submit(foundation, view.event, command, subject="", restore=restore)).result_fact
    if marked and (next_number := marked.fact.ticket_number):
        skipped = range(next_number - numbers_to_skip, next_number)
        await foundation.stores.restores.note_skipped_tickets(view.event, skipped, restore.restored_ms)


async def _extend_holds(foundation: Foundation, event: Event, restore: Restore) -> None:
    ttl_s = (restore.holds_until_ms - restore.restored_ms) // 1000
    async for registrations in _awaiting_transfer(foundation.ports.queries, event):
        commands = [
            ExtendHold(registration.id, ttl_s, after_restore=True)
            for registration in registrations
            if (registration.hold_deadline_ms or 0) < restore.holds_until_ms
        ]
        await asyncio.gather(
            *(submit(foundation, event, command, command.registration, restore) for command in commands)
        )


async def submit(
    foundation: Foundation, event: Event, command: Command, subject: str, restore: Restore
) -> DecidedCommand:
    """Append a command and wait for its decision, without using the event's keys.

    The keys are gone after the event's retention period, or if the vault was lost.
    """
    envelope_id = named_command_id(event, subject, f"restore {restore.restored_ms}")
    envelope = Envelope(
        envelope_id,
        event.organizer,
        event.id,
        command,
        Actor.SYSTEM,
        foundation.ports.clock.now_ms(),
        fingerprint="",
    )
    gateway = foundation.submitter.gateway
    outcome = await gateway.append_and_wait(envelope, partition_of(event.id), limits.WAIT_DEFAULT_S, trace="")
    if not isinstance(outcome, DecidedCommand):
        raise Unavailable(f"a command for event {event.id} was not decided in time; run this again")
    return outcome


async def _awaited_transfers(queries: Queries, event: Event, restore: Restore) -> tuple[int, int]:
    """Count the orders from before the restore that still await a bank transfer, and find when the first of
    their holds ends. No hold outlasts its event, or the days and time slots of its tickets.
    """
    count, held_until_ms = 0, event.spec.effective_end_ms()
    async for registrations in _awaiting_transfer(queries, event):
        for registration in registrations:
            if registration.decided_ms < restore.restored_ms:
                count += 1
                held_until_ms = min(held_until_ms, registration.hold_deadline_ms or held_until_ms)
    return count, held_until_ms


async def _awaiting_transfer(queries: Queries, event: Event) -> AsyncIterator[list[Registration]]:
    unpaid_filter = Filter(event.id, SEATED, payments=frozenset({PaymentState.DUE}))
    async for page in registration_pages(queries, unpaid_filter, _BATCH_SIZE):
        yield [registration for registration in page if has_days_to_pay(registration)]


async def event_batches(queries: Queries) -> AsyncIterator[list[EventView]]:
    for organizer in await queries.organizers(limits.ORGANIZERS_CHECKED_MAX):
        async for page in event_pages(queries, EventQuery(organizer, order=EventOrder.ID)):
            yield page


async def orders_of_all_events(queries: Queries) -> AsyncIterator[tuple[Event, Registration]]:
    async for views in event_batches(queries):
        for view in views:
            async for registration in all_registrations(queries, Filter(view.event.id)):
                yield view.event, registration
