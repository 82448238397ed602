"""Checks the invariants of a finished simulation. Each check returns its violations as messages.

The checks compare exchanges (recorded requests with their responses), the command log, facts and notices
(queued mails). A `place` is a (partition, offset) in the log, and a link is a buyer's secret token for a
registration.
"""

from __future__ import annotations

import sys
from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from math import inf
from typing import Any, Final, NamedTuple, cast

from veltrix.adapters.memory import MemoryDocuments, MemoryJournal
from veltrix.domain.accounts.account import RefundStatus
from veltrix.domain.commands import (
    BeginRefund,
    EndRefund,
    Envelope,
    IssueInvoice,
    JoinOccurrence,
    LeaveOccurrence,
    RecordPayment,
    RecordRefund,
    Register,
    ReversePayment,
)
from veltrix.domain.credentials import Signer
from veltrix.domain.facts import OVERTAKINGS, FactKind, NumberedFact
from veltrix.domain.identifiers import command_id, split_arrival
from veltrix.domain.orders.registration import Registration, Source
from veltrix.domain.outcomes import Decision
from veltrix.features.history.rebookings import RebookingJobFinder
from veltrix.formats.encoding.encryption import DecryptionError, Person, decrypt_payload
from veltrix.formats.encoding.wire import decode_command
from veltrix.foundation.commands.event_cache import PUBLIC_CREDENTIAL, REGISTER_ROUTE
from veltrix.lab.invariants import answers
from veltrix.lab.invariants.admission import check_admission, check_application_answers
from veltrix.lab.invariants.answers import out_of_order
from veltrix.lab.invariants.bookings import check_bookings
from veltrix.lab.invariants.capacity import ObservedSeatCounts, check_seats
from veltrix.lab.invariants.days import check_days
from veltrix.lab.invariants.draws import (
    ClosedEntryList,
    check_draws,
    check_places,
    check_result_notices,
    check_winners,
    closed_entry_lists,
)
from veltrix.lab.invariants.history import EventRules, ExportedRegistration, History, ObservedTicket, PoolRow
from veltrix.lab.invariants.invoices import (
    check_invoices,
    check_order_invoices,
    missing_invoices,
)
from veltrix.lab.invariants.join_links import leaked_join_links
from veltrix.lab.invariants.ledger import PartitionRecords, check_partition, last_continuations
from veltrix.lab.invariants.money import check_cancelled_events, check_money
from veltrix.lab.invariants.notices import (
    NoticeState,
    lost_mails,
    unfinished_notices,
    wrong_deliveries,
    wrong_notice_counts,
)
from veltrix.lab.invariants.online import check_online, late_payments
from veltrix.lab.invariants.passes import check_passes
from veltrix.lab.invariants.reserved_seats import ReservedSeatChecker
from veltrix.lab.invariants.slots import check_private_slots, check_swaps
from veltrix.lab.simulator.beacon import signature_of
from veltrix.lab.simulator.cluster import SECRET, Cluster
from veltrix.lab.simulator.draws import download
from veltrix.lab.simulator.exchanges import (
    Exchange,
    arrivals_by_partition,
    attempts_of,
    expand_imports,
    link_in,
    registration_requests_by_event,
)
from veltrix.lab.simulator.faults import UnreliableMailbox
from veltrix.lab.simulator.observer import EngineObserver
from veltrix.lab.simulator.read_checks import seat_counts, wrong_reads
from veltrix.ops.audit import audit
from veltrix.ops.journal_audit import JournalAudit, JournalReport
from veltrix.ops.vault_audit import VaultAudit
from veltrix.ports.log import Log, LogRecord
from veltrix.ports.notification.channel import SendOutcome
from veltrix.ports.queries import EventView

_MODELLED_FACTS: Final = frozenset(
    {
        FactKind.EVENT_CREATED,
        FactKind.EVENT_OPENED,
        FactKind.REGISTRATION_CONFIRMED,
        FactKind.REGISTRATION_WAITLISTED,
        FactKind.REGISTRATION_REFUSED,
        FactKind.REGISTRATION_PROMOTED,
        FactKind.REGISTRATION_CANCELLED,
        FactKind.TICKET_CHECKED_IN,
        FactKind.TICKET_CHECK_IN_UNDONE,
    }
)
"""The facts that `invariants/model.py` understands. Events with other facts are not compared with it."""
_COMPARABLE_FACTS: Final = _MODELLED_FACTS | {FactKind.REGISTRATION_HELD, FactKind.REGISTRATION_EXPIRED}
"""The facts that still allow comparing a stored registration with its original response."""

_SEAT_FREEING_FACTS: Final = frozenset(
    {
        FactKind.REGISTRATION_CANCELLED,
        FactKind.REGISTRATION_MOVED,
        FactKind.REGISTRATION_TICKET_CANCELLED,
        FactKind.REGISTRATION_TRANSFERRED,
        FactKind.ADDON_EXPIRED,
    }
)


@dataclass(frozen=True, slots=True)
class FinishedRun:
    """The state and the recordings of a finished simulation."""

    cluster: Cluster
    exchanges: Sequence[Exchange]
    mailbox: UnreliableMailbox
    observer: EngineObserver
    partitions: Mapping[int, PartitionRecords]

    @property
    def facts(self) -> Iterator[NumberedFact]:
        """Return the facts of all partitions."""
        for records in self.partitions.values():
            yield from records.facts


async def check_run(
    cluster: Cluster,
    exchanges: Sequence[Exchange],
    mailbox: UnreliableMailbox,
    observer: EngineObserver,
    excused: Container[str] = (),
) -> list[str]:
    """Return every violation in a run that has converged. The `excused` payments are known to differ."""
    tables: Any = cluster.engines.ledger
    partitions = {
        number: PartitionRecords(number, partition.decisions, partition.facts)
        for number, partition in sorted(tables._tables.partitions.items())
    }
    run = FinishedRun(cluster, exchanges, mailbox, observer, partitions)
    violations = [*observer.violations, *cluster.loop.defects, *cluster.defects]
    counts = seat_counts(exchanges)
    for records in partitions.values():
        violations += check_partition(records)
        violations += await _check_places(cluster, records, counts[records.partition])
        violations += check_invoices(records.facts)
        violations += check_money(records.facts, await _money_changes(run, records))
    transfers = _transferred_links(run)
    violations += await _check_responses(run, transfers)
    violations += lost_acknowledgements(run)
    violations += wrong_check_ins(run)
    violations += await readable_after_erasure(run)
    violations += await contacts_lost(run)
    violations += await _check_decryptable(cluster)
    violations += actions_of_former_holders(run, transfers)
    for arrivals in arrivals_by_partition(expand_imports(exchanges)).values():
        violations += out_of_order(arrivals)
    violations += wrong_reads(exchanges, partitions, observer.lossy_failovers_s)
    violations += _check_notices(run)
    if cluster.shop is not None:  # the run includes online payments
        facts = list(run.facts)
        violations += check_bookings(facts)
        violations += check_order_invoices(facts)
        violations += missing_invoices(_final_registrations(facts))
        violations += check_cancelled_events(facts)
        violations += check_passes(facts)
        cancellation_offsets = {
            fact.fact.event: fact.offset for fact in facts if fact.fact.kind is FactKind.EVENT_CANCELLED
        }
        refunded = _refunded_after_cancellation(run.exchanges, cancellation_offsets)
        violations += check_online(
            cluster.shop.payments(),
            _final_registrations(facts),
            late_payments(facts),
            refunded,
            cancellation_offsets,
            excused,
            confirmed_by_organizer=_confirmed_by_organizer(exchanges),
        )
    if cluster.invitees:  # only runs with courses have invitees
        violations += await _check_courses(run)
    if entry_lists := closed_entry_lists(run.facts):
        violations += await _check_draws(run, entry_lists)
    return [*violations, *await _check_reserved_seats(run), *await _audit(cluster)]


async def _all_records(log: Log, partition: int) -> list[LogRecord]:
    records: list[LogRecord] = []
    while page := await log.read(partition, len(records), max_records=sys.maxsize, wait_s=0):
        records += page
    return records


def _confirmed_by_organizer(exchanges: Iterable[Exchange]) -> set[str]:
    """Return the registrations that an organizer confirmed, or gave other tickets without a payment.

    Only organizers put the id in the path.
    """
    paths = (exchange.path for exchange in exchanges if exchange.path.startswith("/v1/registrations/reg_"))
    return {path.split("/")[3] for path in paths if path.endswith(("/confirm", "/move", "/seats"))}


async def _check_draws(run: FinishedRun, lists: Mapping[str, ClosedEntryList]) -> list[str]:
    """Check the draws whose entry lists were closed."""
    facts = list(run.facts)
    notices = [entry.notice for entry in cast(Any, run.cluster.engines.notices).entries]
    violations = [
        *check_draws(facts, lambda round_number, signature: signature == signature_of(round_number)),
        *check_places(facts, lists, signature_of),
        *check_result_notices(facts, notices),
        *wrong_entry_lists(run.exchanges, lists),
    ]
    for numbered in facts:
        event = numbered.fact.event_after
        if numbered.fact.kind is FactKind.DRAW_FINISHED and event and event.draw:
            if await download(run.cluster, event.id, "entries") != lists[event.id].file:
                violations.append(f"the published list of {event.id} is not what was there at closing")
            results = await download(run.cluster, event.id, "results")
            violations += check_winners(facts, lists[event.id], event.draw, results)
        if numbered.fact.kind is not FactKind.DRAW_REVEALED or event is None or event.draw is None:
            continue
        closing = next(
            fact for fact in facts if fact.fact.kind is FactKind.DRAW_CLOSED and fact.fact.event == event.id
        )
        log = await _all_records(run.cluster.engines.log, closing.partition)
        secret = (event.draw.secret or "").encode()
        if any(secret in record.value for record in log if record.offset < closing.offset):
            violations.append(f"the secret of {event.id} was in the log before the list was fixed")
    return violations


def wrong_entry_lists(exchanges: Sequence[Exchange], lists: Mapping[str, ClosedEntryList]) -> Iterator[str]:
    """Report mailboxes with several entries in a draw, and published lists that changed after closing."""
    emails = {
        entry.answer["registration"]["id"]: entry.body["contact"]["email"]
        for entry in exchanges
        if entry.event in lists and link_in(entry) is not None
    }
    for event, entry_list in lists.items():
        # An entry whose address was `corrected` no longer has the address of its request.
        mailboxes = Counter(
            emails[entry_id].partition("+")[0]
            for entry_id, order in entry_list.entries.items()
            if not order.corrected
        )
        for mailbox, entries in mailboxes.items():
            if entries > 1:
                yield f"{mailbox} has {entries} entries on the list of {event}"
        path = f"/v1/events/{event}/draw/entries"
        for read in exchanges:
            if read.path == path and read.status == 200 and (read.answer or "") != entry_list.file:
                yield f"{read.host} published another list of {event} at {read.sent_s:.3f} s"


async def _check_reserved_seats(run: FinishedRun) -> list[str]:
    """Check the events with reserved seats."""
    engines, checkers, violations = run.cluster.engines, dict[str, ReservedSeatChecker](), list[str]()
    for numbered in run.facts:
        fact = numbered.fact
        if fact.event in checkers:
            (record,) = await engines.log.read(numbered.partition, numbered.offset, max_records=1, wait_s=0)
            decision_and_fact = await engines.ledger.decision(numbered.command)
            is_refused = decision_and_fact is None or decision_and_fact[0].refusal is not None
            violations += checkers[fact.event].apply_fact(
                fact, None if is_refused else decode_command(record.value).body
            )
        elif fact.event_after is not None and fact.event_after.spec.hall:
            checkers[fact.event] = ReservedSeatChecker(fact.event_after.spec)
    for event, checker in checkers.items():
        violations += checker.compare(await engines.ledger.taken_seats(event))
    return list(dict.fromkeys(violations))


async def _check_courses(run: FinishedRun) -> list[str]:
    """Check the approvals, invitations, guests, days and join links of courses."""
    cluster, facts = run.cluster, list(run.facts)
    notices = [entry.notice for entry in cast(Any, cluster.engines.notices).entries]
    violations = [
        *check_application_answers(facts, notices),
        *check_days(facts, notices),
        *leaked_join_links(facts, notices, cluster.mailbox.sent),
        *tickets_of_applicants(run.exchanges),
    ]
    # Skip events whose invitations were sent through the API, because `cluster.invitees` lacks those people.
    paths = {exchange.path for exchange in run.exchanges}
    for records in run.partitions.values():
        commands = await _commands_by_offset(cluster, records.partition)
        checked = [fact for fact in records.facts if f"/v1/events/{fact.fact.event}/invitations" not in paths]
        violations += check_admission(checked, commands, cluster.invitees)
    return violations


async def _check_places(
    cluster: Cluster, records: PartitionRecords, counts: Iterable[ObservedSeatCounts]
) -> list[str]:
    commands = await _commands_by_offset(cluster, records.partition)
    return [
        *check_seats(records.facts, last_continuations(records), counts, commands),
        *check_swaps(records.decisions, records.facts),
        *check_private_slots(records.facts),
    ]


async def _commands_by_offset(cluster: Cluster, partition: int) -> dict[int, Envelope]:
    log = await _all_records(cluster.engines.log, partition)
    return {record.offset: decode_command(record.value) for record in log}


def tickets_of_applicants(exchanges: Iterable[Exchange]) -> Iterator[str]:
    """Find responses that show an application with a ticket or a position on the waitlist."""
    for exchange in exchanges:
        registration = exchange.answer.get("registration") if isinstance(exchange.answer, dict) else None
        if not isinstance(registration, dict) or registration.get("status") not in ("applied", "declined"):
            continue
        has_ticket = "join_url" in exchange.answer or any(
            ticket.get("ticket") for ticket in registration["seats"]
        )
        if has_ticket or registration["waitlist_ahead"] is not None:
            yield f"the application {registration['id']} was shown with a ticket or a position"


def _refunded_after_cancellation(exchanges: Iterable[Exchange], cancelled: Mapping[str, int]) -> set[str]:
    """Return the registrations that the organizer refunded after the offset that cancelled their event."""
    refunded = set()
    for exchange in exchanges:
        if exchange.path.endswith("/money-returns") and exchange.status == 200 and exchange.place:
            registration = exchange.answer["registration"]
            _, offset = exchange.place
            if offset > cancelled.get(registration["event"], sys.maxsize):
                refunded.add(registration["id"])
    return refunded


async def _money_changes(run: FinishedRun, records: PartitionRecords) -> dict[int, int]:
    """Return by how much each accepted command changes the money of its event, by its offset."""
    # `own_seq` is the number of the fact that is the command's own result.
    accepted = {decision.offset for decision in records.decisions if decision.own_seq is not None}
    log = await _all_records(run.cluster.engines.log, records.partition)
    facts = {fact.seq: fact.fact for fact in records.facts}
    result_seqs = {decision.offset: decision.own_seq or 0 for decision in records.decisions}
    amounts, open_refunds = dict[int, int](), set[str]()
    for record in (record for record in log if record.offset in accepted):
        match decode_command(record.value).body:
            case RecordPayment(amount_minor=amount_minor):
                amounts[record.offset] = amount_minor
            case RecordRefund(amount_minor=amount_minor) | ReversePayment(amount_minor=amount_minor):
                amounts[record.offset] = -amount_minor
            case Register(paid=True):
                guest = facts[result_seqs[record.offset]].registration
                amounts[record.offset] = 0 if guest is None else guest.total_minor()
            case BeginRefund(refund=refund):
                open_refunds.add(refund)
            case EndRefund(refund=refund, status=status, amount_minor=amount_minor):
                was_open = refund in open_refunds
                open_refunds.discard(refund)
                if status is RefundStatus.SENT:
                    amounts[record.offset] = -amount_minor
                elif not was_open:  # a refund that had been sent has failed, so its money is back
                    amounts[record.offset] = amount_minor
            case JoinOccurrence(handover=handover):
                amounts[record.offset] = handover.paid_minor
            case LeaveOccurrence():
                departed = facts[result_seqs[record.offset]].registration
                assert departed is not None and departed.account and departed.account.rebooked, "not rebooked"
                amounts[record.offset] = -departed.account.rebooked.paid_minor
    return amounts


async def _check_decryptable(cluster: Cluster) -> list[str]:
    """Check that everything that was not erased can be decrypted."""
    engines = cluster.engines
    documents = MemoryDocuments() if cluster.shop is None else cluster.shop.stored_documents
    report = await VaultAudit(engines.ledger, engines.ledger, engines.vault, documents, cluster.signer).run()
    return [str(loss) for loss in report.losses]


async def _audit(cluster: Cluster) -> list[str]:
    """Check that replaying the log gives the ledger, and that the journal balances."""
    try:
        report = await audit(cluster.engines.log, cluster.engines.ledger, lambda part, done, total: None)
        journal = await _audit_journal(cluster)
    except Exception as error:  # the replay runs the real code, which may have bugs
        return [f"audit: {type(error).__name__}: {error}"]
    if not report.passed:
        return [f"audit: {report.reason}: {report.difference}"]
    return [f"audit of the journal: {problem}" for problem in journal.problems]


async def _audit_journal(cluster: Cluster) -> JournalReport:
    """Audit the journal. Runs without online payments store none, so rows are derived from the facts."""
    shop = cluster.shop
    store = MemoryJournal() if shop is None else shop.stored_journal
    documents = MemoryDocuments() if shop is None else shop.stored_documents
    rebookings = RebookingJobFinder(documents, Signer(SECRET), cluster.chance.of("audit"))
    journal_audit = JournalAudit(cluster.engines.ledger, cluster.partitions, store, documents, rebookings)
    return await journal_audit.run(cluster.clock.now_ms(), lambda done, total: None)


async def _check_responses(run: FinishedRun, transfers: Mapping[str, int]) -> list[str]:
    """Check the answers event by event, with the functions that also check load tests on real platforms."""
    violations: list[str] = []
    cancels = [exchange for exchange in run.exchanges if exchange.cancelled_link]
    # Ignore cancellations that came after a ticket transfer had revoked their link (410 Gone).
    late_keys = {
        cancel.key for cancel in cancels if cancel.status == 410 and cancel.cancelled_link in transfers
    }
    cancels = [exchange for exchange in cancels if exchange.key not in late_keys]
    for event, requests in registration_requests_by_event(expand_imports(run.exchanges)).items():
        view = await run.cluster.engines.ledger.event(event)
        if view is None:
            violations.append(f"event {event} is gone")
            continue
        facts = [fact for fact in run.facts if fact.fact.event == event]
        history = await _history(run, view, facts, requests, cancels)
        for finding in answers.check(history):
            violations += [f"{finding.check}: {example}" for example in finding.examples]
    return violations


def _transferred_links(run: FinishedRun) -> dict[str, int]:
    """Return the links of registrations that were transferred, with the offset of the transfer."""
    transfers: dict[str, int] = {}
    for fact in run.facts:
        transfers_whole_registration = (
            fact.fact.kind is FactKind.REGISTRATION_TRANSFERRED and fact.fact.ticket_number is None
        )
        if transfers_whole_registration and fact.fact.registration is not None:
            transfers.setdefault(fact.fact.registration.id, fact.offset)
    links: dict[str, int] = {}
    for exchange in run.exchanges:
        link = link_in(exchange)
        if link is not None and exchange.answer["registration"]["id"] in transfers:
            links[link] = transfers[exchange.answer["registration"]["id"]]
    return links


def actions_of_former_holders(run: FinishedRun, transfers: Mapping[str, int]) -> Iterator[str]:
    """Find changes made with a link after its registration was transferred to somebody else."""
    for exchange in run.exchanges:
        link = exchange.path.removeprefix("/v1/registrations/").partition("/")[0]
        if exchange.method != "POST" or exchange.status != 200 or link not in transfers:
            continue
        if exchange.place is not None and exchange.place[1] > transfers[link]:
            yield f"{exchange.path} was accepted at {exchange.place}, handed on at offset {transfers[link]}"


async def _history(
    run: FinishedRun,
    view: EventView,
    facts: Sequence[NumberedFact],
    requests: Sequence[Exchange],
    cancels: Sequence[Exchange],
) -> History:
    """Return an event's history. Stored rows are omitted if later changes make them incomparable."""
    spec, kinds = view.event.spec, {fact.fact.kind for fact in facts}
    capacities: dict[str, set[int]] = defaultdict(set)
    for fact in facts:
        if fact.fact.event_after is None:
            continue
        for pool in fact.fact.event_after.spec.pools:
            capacities[pool.key].add(pool.capacity)
    has_changed_capacity = any(len(values) > 1 for values in capacities.values())
    has_addons = any(ticket_type.addon_to is not None for ticket_type in spec.ticket_types)
    cancel_paths = {f"/v1/registrations/{link_in(exchange)}/withdraw" for exchange in requests}
    cancel_paths.add(f"/v1/events/{view.event.id}/actions")  # the history lacks these cancellations
    has_unrecorded_cancellations = any(exchange.path in cancel_paths for exchange in run.exchanges)
    has_overtaking = any(fact.fact.reason in OVERTAKINGS for fact in facts)
    is_stable = not (has_changed_capacity or has_addons or has_unrecorded_cancellations or has_overtaking)
    rules = EventRules(
        event=view.event.id,
        capacities={key: max(values) for key, values in capacities.items()},
        ticket_types={ticket_type.key: ticket_type.pools for ticket_type in spec.ticket_types},
        one_per_email=spec.one_per_email,
        waitlist=None if spec.waitlist is None else spec.waitlist.size,
        strict=spec.waitlist is not None and spec.waitlist.mode.value == "strict",
        holds=spec.holds is not None,
        exclusive=kinds <= _MODELLED_FACTS and is_stable,
    )
    rows, pools = None, None
    if kinds <= _COMPARABLE_FACTS and is_stable:
        rows = tuple([await _export_row(run, registration) for registration in _final_registrations(facts)])
        pools = tuple(PoolRow(pool.key, pool.capacity, pool.taken, pool.free) for pool in view.pools)
    changed = frozenset(
        fact.fact.registration.id
        for fact in facts
        if fact.fact.kind in _SEAT_FREEING_FACTS and fact.fact.registration is not None
    )
    rebookings = {exchange.path for exchange in run.exchanges if exchange.path.endswith("/other-dates")}
    rebooked = frozenset(
        request.answer["registration"]["id"]
        for request in requests
        if f"/v1/registrations/{link_in(request)}/other-dates" in rebookings
    )
    replacements = frozenset(
        registration.id
        for registration in _final_registrations(facts)
        if spec.series and registration.source is Source.ORGANIZER
    )
    return History(rules, attempts_of(requests, cancels), rows, pools, changed, rebooked, replacements)


def _final_registrations(facts: Sequence[NumberedFact]) -> list[Registration]:
    """Return each registration as its last fact left it."""
    last: dict[str, Registration] = {}
    for fact in facts:
        registration = fact.fact.registration
        if registration is not None and fact.fact.kind is not FactKind.REGISTRATION_REFUSED:
            last[registration.id] = registration
    return list(last.values())


async def _export_row(run: FinishedRun, registration: Registration) -> ExportedRegistration:
    """Return a registration as an export shows it, decrypted."""
    keys = await run.cluster.engines.vault.keys([registration.payload.key_id])
    try:
        person = decrypt_payload(
            registration.payload, registration.event, keys.get(registration.payload.key_id)
        )
    except DecryptionError:
        person = None
    generation, offset = split_arrival(registration.arrival)
    return ExportedRegistration(
        registration.id,
        f"{generation}.{offset}",
        registration.status.value,
        tuple(
            ObservedTicket(ticket.number, ticket.ticket_type, ticket.active) for ticket in registration.items
        ),
        "" if person is None else person.email,
        "" if person is None else person.name,
    )


def lost_acknowledgements(run: FinishedRun) -> Iterator[str]:
    """Report acknowledged commands missing at their log offset, and rejected commands found in the log."""
    decisions: dict[str, Decision] = {}
    by_offset: dict[tuple[int, int], Decision] = {}
    for records in run.partitions.values():
        for decision in records.decisions:
            by_offset[decision.partition, decision.offset] = decision
            decisions.setdefault(decision.command, decision)
    organizers = {fact.fact.event: fact.fact.organizer for fact in run.facts}
    by_key: dict[tuple[str, str], list[Exchange]] = defaultdict(list)
    for exchange in run.exchanges:
        if exchange.event is not None and exchange.public:
            by_key[exchange.event, exchange.key].append(exchange)
    for (event, key), attempts in by_key.items():
        command = command_id((organizers.get(event, ""), REGISTER_ROUTE, event, PUBLIC_CREDENTIAL, key))
        for exchange in attempts:
            place = exchange.place if exchange.status == 202 else None
            stored = by_offset.get(place) if place is not None else None
            if place is not None and (stored is None or stored.command != command):
                yield f"{key} was acknowledged at {place}, where {stored and stored.command} stands"
        if command in decisions:
            yield from _appended_although_shed(run, attempts, decisions[command])


def _appended_although_shed(
    run: FinishedRun, attempts: Sequence[Exchange], decision: Decision
) -> Iterator[str]:
    """Report requests that were rejected as overload but appended anyway, unless retried in between."""
    appended_s = run.observer.appended_s[decision.partition, decision.offset]
    for index, exchange in enumerate(attempts):
        if not exchange.was_shed:
            return
        # The comparison is `<=` because a retry can be sent at the instant of the append.
        if not any(other.sent_s <= appended_s for other in attempts[index + 1 :]):
            yield (
                f"{exchange.key} was turned away at {exchange.received_s} s, and "
                f"{decision.command} was appended"
            )


def wrong_check_ins(run: FinishedRun) -> Iterator[str]:
    """Report ticket scans, including retries, whose response contradicts the recorded decision."""
    facts_by_scan = {fact.fact.scan_id: fact for fact in run.facts if fact.fact.scan_id is not None}
    for exchange in run.exchanges:
        if exchange.scan_id is None or exchange.status not in (200, 409):
            continue
        fact = facts_by_scan.get(exchange.scan_id)
        if exchange.status == 409 and fact is not None:
            yield f"{exchange.scan_id} was refused as {exchange.answer['type']}, and let somebody in or out"
        elif exchange.status == 200 and (fact is None or exchange.place != (fact.partition, fact.offset)):
            yield f"{exchange.scan_id} was answered as decided at {exchange.place}, not by itself"


class _Erasure(NamedTuple):
    """An erasure request and the time it was first sent. `partition` is None if it was not accepted."""

    event: str
    email: str
    sent_s: float
    partition: int | None


def _erasures(exchanges: Iterable[Exchange]) -> list[_Erasure]:
    first_s: dict[str, float] = {}
    erasures = []
    for exchange in exchanges:
        if exchange.method == "POST" and exchange.path.endswith("/erasures"):
            sent_s = first_s.setdefault(exchange.key, exchange.sent_s)
            partition = exchange.place[0] if exchange.status == 200 and exchange.place is not None else None
            erasures.append(_Erasure(exchange.path.split("/")[3], exchange.body["email"], sent_s, partition))
    return erasures


async def readable_after_erasure(run: FinishedRun) -> list[str]:
    """Report people whose data, as contact or attendee, can still be decrypted after their erasure.

    Log records that were not yet visible when the erasure was requested are exempt.
    """
    violations: list[str] = []
    visible_since_s = run.cluster.engines.log.visible_since_s
    for erasure in _erasures(run.exchanges):
        if (partition := erasure.partition) is None:
            continue
        for offset, person in await _decryptable_people(run, erasure.event, partition):
            emails = [person.email, *(guest.email for guest in person.attendees if guest is not None)]
            if erasure.email in emails and visible_since_s.get((partition, offset), inf) < erasure.sent_s:
                violations.append(f"{erasure.email} was erased and can be read at {partition}/{offset}")
    return violations


async def contacts_lost(run: FinishedRun) -> list[str]:
    """Find contacts whose data is gone although nobody asked to erase them."""
    erasures = _erasures(run.exchanges)
    events = {erasure.event for erasure in erasures}
    erased = {(erasure.event, erasure.email) for erasure in erasures}
    transferred = {
        fact.fact.registration.id
        for fact in run.facts
        if fact.fact.kind is FactKind.REGISTRATION_TRANSFERRED and fact.fact.registration is not None
    }
    rows = {
        order.id: order
        for order in _final_registrations([fact for fact in run.facts if fact.fact.event in events])
    }
    violations: list[str] = []
    for request in run.exchanges:
        if request.event not in events or link_in(request) is None:
            continue
        email, registration = request.body["contact"]["email"], request.answer["registration"]["id"]
        if (request.event, email) in erased or registration in transferred or rows[registration].corrected:
            continue
        row = await _export_row(run, rows[registration])
        if row.email != email:
            violations.append(f"{email} was not erased, and {registration} shows {row.email or 'nobody'}")
    return violations


async def _decryptable_people(run: FinishedRun, event: str, partition: int) -> list[tuple[int, Person]]:
    """Return the personal data of an event in the log that can still be decrypted, with its offsets."""
    engines = run.cluster.engines
    people = []
    for record in await _all_records(engines.log, partition):
        envelope = decode_command(record.value)
        guests = envelope.body.guests if isinstance(envelope.body, Register) else None
        if envelope.event != event:
            continue
        if isinstance(envelope.body, IssueInvoice):
            continue  # invoices outlive an erasure
        payloads = [envelope.payload, *(guest.payload for guest in guests or () if guest is not None)]
        for payload in payloads:
            if payload is not None:
                keys = await engines.vault.keys([payload.key_id])
                person = decrypt_payload(payload, event, keys.get(payload.key_id))
                if person is not None:
                    people.append((record.offset, person))
    return people


def _check_notices(run: FinishedRun) -> list[str]:
    """Check who was notified, and how often."""
    notices: Any = run.cluster.engines.notices
    states = [
        NoticeState(
            entry.notice,
            entry.status,
            run.observer.claims[entry.notice.id],
            entry.detail,
            sum(attempt.outcome == SendOutcome.UNKNOWN for attempt in entry.attempt_history),
        )
        for entry in notices.entries
    ]
    violations = [*wrong_notice_counts(run.facts, states), *unfinished_notices(states)]
    violations += wrong_deliveries(states, run.mailbox.arrived)
    if provider := run.cluster.mail_provider:
        violations += lost_mails(states, provider.refused, provider.returned)
    violations += [
        f"notice {notice} came again after it was over" for notice in run.mailbox.sent_after_final_result
    ]
    violations += [
        f"notice {notice} was sent by a claim that was over" for notice in run.mailbox.sent_after_lease_expiry
    ]
    return violations
