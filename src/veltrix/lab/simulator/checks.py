"""Checks a finished run: collects what was observed and applies the invariants to it."""

from __future__ import annotations

import sys
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from math import inf
from typing import Any, Final, NamedTuple, Self, cast

from veltrix.adapters.memory import MemoryDocuments, MemoryJournal
from veltrix.commands.event_cache import PUBLIC, REGISTER
from veltrix.domain.accounts.account import RefundStatus
from veltrix.domain.commands import (
    BeginRefund,
    EndRefund,
    IssueInvoice,
    JoinOccurrence,
    LeaveOccurrence,
    RecordPayment,
    RecordRefund,
    Register,
    ReversePayment,
)
from veltrix.domain.credentials import Signer
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.identifiers import command_id, split_arrival
from veltrix.domain.orders.registration import Registration, Source
from veltrix.domain.outcomes import Decision
from veltrix.domain.rules_versions import Since
from veltrix.encoding.encryption import DecryptionError, Person, decrypt_payload
from veltrix.encoding.wire import decode_command
from veltrix.journal.rebookings_legacy import LegacyRebookings
from veltrix.lab.invariants import answers
from veltrix.lab.invariants.admission import check_admission, check_application_answers
from veltrix.lab.invariants.answers import out_of_order
from veltrix.lab.invariants.bookings import check_bookings
from veltrix.lab.invariants.capacity import Count, check_seats
from veltrix.lab.invariants.days import check_days
from veltrix.lab.invariants.draws import (
    FixedList,
    check_draws,
    check_places,
    check_result_notices,
    check_winners,
    fixed_lists,
)
from veltrix.lab.invariants.history import EventRules, History, ObservedTicket, PoolRow, Row
from veltrix.lab.invariants.invoices import (
    check_invoices,
    check_order_invoices,
    check_shared_invoices,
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
from veltrix.lab.invariants.passes import check_cards
from veltrix.lab.invariants.reserved_seats import ReservedSeatLaws
from veltrix.lab.invariants.slots import check_swaps
from veltrix.lab.simulator.beacon import signature_of
from veltrix.lab.simulator.cluster import SECRET, Cluster
from veltrix.lab.simulator.draws import download
from veltrix.lab.simulator.exchanges import (
    Exchange,
    arrivals_of,
    attempts_of,
    link_in,
    registrations_of,
    row_by_row,
)
from veltrix.lab.simulator.faults import UnreliableMailbox
from veltrix.lab.simulator.observer import EngineObserver
from veltrix.ops.audit import audit
from veltrix.ops.journal_audit import JournalAudit, JournalReport
from veltrix.ops.vault_audit import VaultAudit
from veltrix.ports.notification.channel import Sent
from veltrix.ports.queries import EventView

_PLAIN: Final = frozenset(
    {
        FactKind.EVENT_CREATED,
        FactKind.EVENT_OPENED,
        FactKind.REGISTRATION_CONFIRMED,
        FactKind.REGISTRATION_WAITLISTED,
        FactKind.REGISTRATION_REFUSED,
        FactKind.REGISTRATION_PROMOTED,
        FactKind.REGISTRATION_CANCELLED,
        FactKind.SEAT_CHECKED_IN,
        FactKind.SEAT_CHECK_IN_UNDONE,
    }
)
"""The facts that the simple model understands. It does not judge events with any other fact."""
_READABLE: Final = _PLAIN | {FactKind.REGISTRATION_HELD, FactKind.REGISTRATION_EXPIRED}
"""With these facts alone, a registration's row can still be compared with its answer."""

_GIVES_UP: Final = frozenset(
    {
        FactKind.REGISTRATION_CANCELLED,
        FactKind.REGISTRATION_MOVED,
        FactKind.REGISTRATION_SEAT_CANCELLED,
        FactKind.REGISTRATION_TRANSFERRED,
        FactKind.ADDON_EXPIRED,
    }
)


@dataclass(frozen=True, slots=True)
class FinishedRun:
    """What the checks need of a finished run."""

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
    seen = FinishedRun(cluster, exchanges, mailbox, observer, partitions)
    complaints = [*observer.complaints, *cluster.loop.defects, *cluster.defects]
    counts = seat_counts(exchanges)
    for records in partitions.values():
        complaints += check_partition(records)
        complaints += check_seats(records.facts, last_continuations(records), counts[records.partition])
        complaints += check_swaps(records.decisions, records.facts)
        complaints += check_invoices(records.facts)
        complaints += check_money(records.facts, await _recorded(seen, records))
    handed_on = _transferred_links(seen)
    complaints += await _answers(seen, handed_on)
    complaints += lost_acknowledgements(seen)
    complaints += wrong_check_ins(seen)
    complaints += await readable_after_erasure(seen)
    complaints += await contacts_lost(seen)
    complaints += await _unreadable(cluster)
    complaints += actions_of_former_holders(seen, handed_on)
    for arrivals in arrivals_of(row_by_row(exchanges)).values():
        complaints += out_of_order(arrivals)
    complaints += wrong_reads(exchanges, partitions, observer.lost_s)
    complaints += _notices(seen)
    if cluster.shop is not None:
        facts = list(seen.facts)
        complaints += check_bookings(facts)
        complaints += check_shared_invoices(facts)
        complaints += check_order_invoices(facts)
        complaints += missing_invoices(_last(facts))
        complaints += check_cancelled_events(facts)
        complaints += check_cards(facts)
        cancelled = {
            fact.fact.event: fact.offset for fact in facts if fact.fact.kind is FactKind.EVENT_CANCELLED
        }
        returned = _returned(seen.exchanges, cancelled)
        complaints += check_online(
            cluster.shop.payments(),
            _last(facts),
            late_payments(facts),
            returned,
            cancelled,
            excused,
            confirmed_by_organizer=_confirmed_by_id(exchanges),
        )
    if cluster.invitees:
        complaints += await _courses(seen)
    if lists := fixed_lists(seen.facts):
        complaints += await _draws(seen, lists)
    return [*complaints, *await _spots(seen), *await _audit(cluster)]


def _confirmed_by_id(exchanges: Iterable[Exchange]) -> set[str]:
    """The registrations that were to be confirmed under their id, which only an organizer's key may use."""
    paths = (exchange.path for exchange in exchanges if exchange.path.startswith("/v1/registrations/reg_"))
    return {path.split("/")[3] for path in paths if path.endswith("/confirm")}


async def _draws(seen: FinishedRun, lists: Mapping[str, FixedList]) -> list[str]:
    """Check the draws whose lists were fixed."""
    facts = list(seen.facts)
    notices = [entry.notice for entry in cast(Any, seen.cluster.engines.notices).entries]
    complaints = [
        *check_draws(facts, lambda round_number, signature: signature == signature_of(round_number)),
        *check_places(facts, lists, signature_of),
        *check_result_notices(facts, notices),
        *wrong_lists(seen.exchanges, lists),
    ]
    for numbered in facts:
        event = numbered.fact.event_after
        if numbered.fact.kind is FactKind.DRAW_FINISHED and event and event.draw:
            if await download(seen.cluster, event.id, "entries") != lists[event.id].file:
                complaints.append(f"the published list of {event.id} is not what was there at closing")
            results = await download(seen.cluster, event.id, "results")
            complaints += check_winners(facts, lists[event.id], event.draw, results)
        if numbered.fact.kind is not FactKind.DRAW_REVEALED or event is None or event.draw is None:
            continue
        closing = next(
            fact for fact in facts if fact.fact.kind is FactKind.DRAW_CLOSED and fact.fact.event == event.id
        )
        log = await seen.cluster.engines.log.read(closing.partition, 0, sys.maxsize, 0)
        secret = (event.draw.secret or "").encode()
        if any(secret in record.value for record in log if record.offset < closing.offset):
            complaints.append(f"the secret of {event.id} was in the log before the list was fixed")
    return complaints


def wrong_lists(exchanges: Sequence[Exchange], lists: Mapping[str, FixedList]) -> Iterator[str]:
    """Find a mailbox that is on a list twice, and published lists that are not the fixed ones."""
    emails = {
        made.answer["registration"]["id"]: made.body["contact"]["email"]
        for made in exchanges
        if made.event in lists and link_in(made) is not None
    }
    for event, listed in lists.items():
        mailboxes = Counter(
            emails[identity].partition("+")[0]
            for identity, order in listed.entries.items()
            if not order.corrected
        )
        for mailbox, entries in mailboxes.items():
            if entries > 1:
                yield f"{mailbox} has {entries} entries on the list of {event}"
        path = f"/v1/events/{event}/draw/entries"
        for read in exchanges:
            if read.path == path and read.status == 200 and (read.answer or "") != listed.file:
                yield f"{read.host} published another list of {event} at {read.sent_s:.3f} s"


async def _spots(seen: FinishedRun) -> list[str]:
    """Check the events with reserved seats."""
    engines, laws, complaints = seen.cluster.engines, dict[str, ReservedSeatLaws](), list[str]()
    for numbered in seen.facts:
        fact = numbered.fact
        if fact.event in laws:
            (record,) = await engines.log.read(numbered.partition, numbered.offset, 1, 0)
            decided = await engines.ledger.decision(numbered.command)
            is_refused = decided is None or decided[0].refusal is not None
            complaints += laws[fact.event].follow(
                fact, None if is_refused else decode_command(record.value).body
            )
        elif fact.event_after is not None and fact.event_after.spec.hall:
            laws[fact.event] = ReservedSeatLaws(fact.event_after.spec)
    for event, event_laws in laws.items():
        complaints += event_laws.compare(await engines.ledger.taken_spots(event))
    return list(dict.fromkeys(complaints))


async def _courses(seen: FinishedRun) -> list[str]:
    """Check approval, invitations, guests, days and the link to join."""
    cluster, facts = seen.cluster, list(seen.facts)
    notices = [entry.notice for entry in cast(Any, cluster.engines.notices).entries]
    complaints = [
        *check_application_answers(facts, notices),
        *check_days(facts, notices),
        *leaked_join_links(facts, notices, cluster.mailbox.sent),
        *tickets_of_applicants(seen.exchanges),
    ]
    paths = {exchange.path for exchange in seen.exchanges}  # the invitees of errands are not recorded
    for records in seen.partitions.values():
        log = await cluster.engines.log.read(records.partition, 0, sys.maxsize, 0)
        commands = {record.offset: decode_command(record.value) for record in log}
        known = [fact for fact in records.facts if f"/v1/events/{fact.fact.event}/invitations" not in paths]
        complaints += check_admission(known, commands, cluster.invitees)
    return complaints


def tickets_of_applicants(exchanges: Iterable[Exchange]) -> Iterator[str]:
    """Find responses that show an application with a ticket or a position on the waitlist."""
    for exchange in exchanges:
        shown = exchange.answer.get("registration") if isinstance(exchange.answer, dict) else None
        if not isinstance(shown, dict) or shown.get("status") not in ("applied", "declined"):
            continue
        has_ticket = "join_url" in exchange.answer or any(seat.get("ticket") for seat in shown["seats"])
        if has_ticket or shown["waitlist_ahead"] is not None:
            yield f"the application {shown['id']} was shown with a ticket or a position"


def _returned(exchanges: Iterable[Exchange], cancelled: Mapping[str, int]) -> set[str]:
    """Return the registrations that the organizer refunded after the offset that cancelled their event."""
    found = set()
    for exchange in exchanges:
        if exchange.path.endswith("/money-returns") and exchange.status == 200 and exchange.place:
            registration = exchange.answer["registration"]
            if exchange.place[1] > cancelled.get(registration["event"], sys.maxsize):
                found.add(registration["id"])
    return found


async def _recorded(seen: FinishedRun, records: PartitionRecords) -> dict[int, int]:
    """Return by how much each accepted command changes the money of its event, by its offset."""
    accepted = {decision.offset for decision in records.decisions if decision.own_seq is not None}
    log = await seen.cluster.engines.log.read(records.partition, 0, sys.maxsize, 0)
    facts = {fact.seq: fact.fact for fact in records.facts}
    own = {decision.offset: decision.own_seq or 0 for decision in records.decisions}
    amounts, sending = dict[int, int](), set[str]()
    for record in (record for record in log if record.offset in accepted):
        match decode_command(record.value).body:
            case RecordPayment(amount_minor=amount_minor):
                amounts[record.offset] = amount_minor
            case RecordRefund(amount_minor=amount_minor) | ReversePayment(amount_minor=amount_minor):
                amounts[record.offset] = -amount_minor
            case Register(paid=True):
                guest = facts[own[record.offset]].registration
                amounts[record.offset] = 0 if guest is None else guest.total_minor()
            case BeginRefund(refund=refund):
                sending.add(refund)
            case EndRefund(refund=refund, status=status, amount_minor=amount_minor):
                was_sending = refund in sending
                sending.discard(refund)
                if status is RefundStatus.SENT:
                    amounts[record.offset] = -amount_minor
                elif not was_sending:
                    amounts[record.offset] = amount_minor
            case JoinOccurrence(handover=handover):
                amounts[record.offset] = sum(funds.amount_minor for funds in handover.funds)
            case LeaveOccurrence():
                left = facts[own[record.offset]].registration
                assert left is not None and left.account and left.account.rebooked, "it has left"
                amounts[record.offset] = -sum(funds.amount_minor for funds in left.account.rebooked.funds)
    return amounts


async def _unreadable(cluster: Cluster) -> list[str]:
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
    except Exception as error:  # replay runs the real code, with whatever is wrong with it
        return [f"audit: {type(error).__name__}: {error}"]
    if not report.passed:
        return [f"audit: {report.reason}: {report.difference}"]
    return [f"audit of the journal: {problem}" for problem in journal.problems]


async def _audit_journal(cluster: Cluster) -> JournalReport:
    """Only runs with a shop have a shared store. In the others, the rows are just derived from the facts."""
    shop = cluster.shop
    store = MemoryJournal() if shop is None else shop.stored_journal
    documents = MemoryDocuments() if shop is None else shop.stored_documents
    rebookings = LegacyRebookings(documents, Signer(SECRET), cluster.chance.of("audit"))
    journal_audit = JournalAudit(cluster.engines.ledger, cluster.partitions, store, documents, rebookings)
    return await journal_audit.run(cluster.clock.now_ms(), lambda done, total: None)


async def _answers(seen: FinishedRun, handed_on: Mapping[str, int]) -> list[str]:
    """Check the answers event by event, with the functions that also check load tests on real platforms."""
    complaints: list[str] = []
    cancels = [exchange for exchange in seen.exchanges if exchange.cancelled_link]
    too_late = {each.key for each in cancels if each.status == 410 and each.cancelled_link in handed_on}
    cancels = [exchange for exchange in cancels if exchange.key not in too_late]
    for event, asked in registrations_of(row_by_row(seen.exchanges)).items():
        view = await seen.cluster.engines.ledger.event(event)
        if view is None:
            complaints.append(f"event {event} is gone")
            continue
        facts = [fact for fact in seen.facts if fact.fact.event == event]
        history = await _history(seen, view, facts, asked, cancels)
        for finding in answers.check(history):
            complaints += [f"{finding.check}: {example}" for example in finding.examples]
    return complaints


def _transferred_links(seen: FinishedRun) -> dict[str, int]:
    """Return the links of registrations that were transferred, with the offset of the transfer."""
    handed_on: dict[str, int] = {}
    for fact in seen.facts:
        whole = fact.fact.kind is FactKind.REGISTRATION_TRANSFERRED and fact.fact.seat is None
        if whole and fact.fact.registration is not None:
            handed_on.setdefault(fact.fact.registration.id, fact.offset)
    links: dict[str, int] = {}
    for exchange in seen.exchanges:
        link = link_in(exchange)
        if link is not None and exchange.answer["registration"]["id"] in handed_on:
            links[link] = handed_on[exchange.answer["registration"]["id"]]
    return links


def actions_of_former_holders(seen: FinishedRun, handed_on: Mapping[str, int]) -> Iterator[str]:
    """Find changes made with a link after its registration was transferred to somebody else."""
    for exchange in seen.exchanges:
        link = exchange.path.removeprefix("/v1/registrations/").partition("/")[0]
        if exchange.method != "POST" or exchange.status != 200 or link not in handed_on:
            continue
        if exchange.place is not None and exchange.place[1] > handed_on[link]:
            yield f"{exchange.path} was accepted at {exchange.place}, handed on at offset {handed_on[link]}"


async def _history(
    seen: FinishedRun,
    view: EventView,
    facts: Sequence[NumberedFact],
    asked: Sequence[Exchange],
    cancels: Sequence[Exchange],
) -> History:
    """Return the history of one event; without its rows where too much changed to compare them with
    answers."""
    spec, kinds = view.event.spec, {fact.fact.kind for fact in facts}
    capacities: dict[str, set[int]] = defaultdict(set)
    for fact in facts:
        for pool in fact.fact.event_after.spec.pools if fact.fact.event_after is not None else ():
            capacities[pool.key].add(pool.capacity)
    steady = all(len(different) == 1 for different in capacities.values()) and not any(
        ticket_type.addon_to is not None for ticket_type in spec.categories
    )
    unmodelled = {f"/v1/registrations/{link_in(exchange)}/withdraw" for exchange in asked}
    unmodelled.add(f"/v1/events/{view.event.id}/actions")  # both cancel, and the history does not have them
    steady = steady and not any(exchange.path in unmodelled for exchange in seen.exchanges)
    versions = {
        decision.rules_version
        for decision in seen.partitions[view.partition].decisions
        if decision.event == view.event.id
    }
    rules = EventRules(
        event=view.event.id,
        capacities={key: max(different) for key, different in capacities.items()},
        categories={ticket_type.key: ticket_type.pools for ticket_type in spec.categories},
        one_per_email=spec.one_per_email,
        waitlist=None if spec.waitlist is None else spec.waitlist.size,
        strict=spec.waitlist is not None and spec.waitlist.mode.value == "strict",
        holds=spec.holds is not None,
        exclusive=kinds <= _PLAIN and steady and len(versions) == 1,
        where_short=min(versions) >= Since.WAITLIST_BY_POOL,
    )
    rows, pools = None, None
    if kinds <= _READABLE and steady:
        rows = tuple([await _row(seen, registration) for registration in _last(facts)])
        pools = tuple(PoolRow(pool.key, pool.capacity, pool.taken, pool.free) for pool in view.pools)
    changed = frozenset(
        fact.fact.registration.id
        for fact in facts
        if fact.fact.kind in _GIVES_UP and fact.fact.registration is not None
    )
    rebookings = {exchange.path for exchange in seen.exchanges if exchange.path.endswith("/other-dates")}
    rebooked = frozenset(
        made.answer["registration"]["id"]
        for made in asked
        if f"/v1/registrations/{link_in(made)}/other-dates" in rebookings
    )
    replacements = frozenset(
        registration.id
        for registration in _last(facts)
        if spec.series and registration.source is Source.ORGANIZER
    )
    return History(rules, attempts_of(asked, cancels), rows, pools, changed, rebooked, replacements)


def _last(facts: Sequence[NumberedFact]) -> list[Registration]:
    """Return each registration as its last fact left it."""
    last: dict[str, Registration] = {}
    for fact in facts:
        registration = fact.fact.registration
        if registration is not None and fact.fact.kind is not FactKind.REGISTRATION_REFUSED:
            last[registration.id] = registration
    return list(last.values())


async def _row(seen: FinishedRun, registration: Registration) -> Row:
    """Return a registration as an export shows it, decrypted."""
    keys = await seen.cluster.engines.vault.keys([registration.box.key_id])
    try:
        person = decrypt_payload(registration.box, registration.event, keys.get(registration.box.key_id))
    except DecryptionError:
        person = None
    generation, offset = split_arrival(registration.arrival)
    return Row(
        registration.id,
        f"{generation}.{offset}",
        registration.status.value,
        tuple(ObservedTicket(ticket.number, ticket.category, ticket.active) for ticket in registration.seats),
        "" if person is None else person.email,
        "" if person is None else person.name,
    )


def lost_acknowledgements(seen: FinishedRun) -> Iterator[str]:
    """Find acknowledged commands that are not where the answer said, and rejected ones that are in the
    log."""
    decisions: dict[str, Decision] = {}
    by_offset: dict[tuple[int, int], Decision] = {}
    for records in seen.partitions.values():
        for decision in records.decisions:
            by_offset[decision.partition, decision.offset] = decision
            decisions.setdefault(decision.command, decision)
    organizers = {fact.fact.event: fact.fact.organizer for fact in seen.facts}
    by_key: dict[tuple[str, str], list[Exchange]] = defaultdict(list)
    for exchange in seen.exchanges:
        if exchange.event is not None and exchange.public:
            by_key[exchange.event, exchange.key].append(exchange)
    for (event, key), same in by_key.items():
        command = command_id((organizers.get(event, ""), REGISTER, event, PUBLIC, key))
        for exchange in same:
            place = exchange.place if exchange.status == 202 else None
            stands = by_offset.get(place) if place is not None else None
            if place is not None and (stands is None or stands.command != command):
                yield f"{key} was acknowledged at {place}, where {stands and stands.command} stands"
        if command in decisions:
            yield from _appended_although_shed(seen, same, decisions[command])


def _appended_although_shed(seen: FinishedRun, same: Sequence[Exchange], decision: Decision) -> Iterator[str]:
    """Find requests that were rejected and appended all the same, unless they were repeated in between."""
    appended_s = seen.observer.appended_s[decision.partition, decision.offset]
    for index, exchange in enumerate(same):
        if not exchange.shed:
            return
        if not any(other.sent_s <= appended_s for other in same[index + 1 :]):  # perhaps in the same moment
            yield (
                f"{exchange.key} was turned away at {exchange.heard_s} s, and {decision.command} was appended"
            )


def wrong_check_ins(seen: FinishedRun) -> Iterator[str]:
    """Find scans whose answer is not the decision about that scan, however often it was sent."""
    decided = {fact.fact.scan_id: fact for fact in seen.facts if fact.fact.scan_id is not None}
    for exchange in seen.exchanges:
        if exchange.scan is None or exchange.status not in (200, 409):
            continue
        fact = decided.get(exchange.scan)
        if exchange.status == 409 and fact is not None:
            yield f"{exchange.scan} was refused as {exchange.answer['type']}, and let somebody in or out"
        elif exchange.status == 200 and (fact is None or exchange.place != (fact.partition, fact.offset)):
            yield f"{exchange.scan} was answered as decided at {exchange.place}, not by itself"


class _Erasure(NamedTuple):
    """A request to erase somebody, by when it was first sent; `partition` is None if it was not accepted."""

    event: str
    email: str
    sent_s: float
    partition: int | None


def _erasures(exchanges: Iterable[Exchange]) -> list[_Erasure]:
    first_s: dict[str, float] = {}
    found = []
    for exchange in exchanges:
        if exchange.method == "POST" and exchange.path.endswith("/erasures"):
            sent_s = first_s.setdefault(exchange.key, exchange.sent_s)
            partition = exchange.place[0] if exchange.status == 200 and exchange.place is not None else None
            found.append(_Erasure(exchange.path.split("/")[3], exchange.body["email"], sent_s, partition))
    return found


async def readable_after_erasure(seen: FinishedRun) -> list[str]:
    """Find people whose data can still be decrypted after their erasure, their own or in a contact's.

    Registrations that nobody could read yet when the erasure was asked for may count as later.
    """
    complaints: list[str] = []
    shown_s = seen.cluster.engines.log.shown_s
    for erasure in _erasures(seen.exchanges):
        if (partition := erasure.partition) is None:
            continue
        for offset, person in await _readable(seen, erasure.event, partition):
            named = [person.email, *(each.email for each in person.attendees if each is not None)]
            if erasure.email in named and shown_s.get((partition, offset), inf) < erasure.sent_s:
                complaints.append(f"{erasure.email} was erased and can be read at {partition}/{offset}")
    return complaints


async def contacts_lost(seen: FinishedRun) -> list[str]:
    """Find contacts whose data is gone although nobody asked to erase them."""
    erasures = _erasures(seen.exchanges)
    events = {erasure.event for erasure in erasures}
    asked = {(erasure.event, erasure.email) for erasure in erasures}
    transferred = {
        fact.fact.registration.id
        for fact in seen.facts
        if fact.fact.kind is FactKind.REGISTRATION_TRANSFERRED and fact.fact.registration is not None
    }
    rows = {each.id: each for each in _last([fact for fact in seen.facts if fact.fact.event in events])}
    complaints: list[str] = []
    for made in seen.exchanges:
        if made.event not in events or link_in(made) is None:
            continue
        email, registration = made.body["contact"]["email"], made.answer["registration"]["id"]
        if (made.event, email) in asked or registration in transferred or rows[registration].corrected:
            continue
        row = await _row(seen, rows[registration])
        if row.email != email:
            complaints.append(f"{email} was not erased, and {registration} shows {row.email or 'nobody'}")
    return complaints


async def _readable(seen: FinishedRun, event: str, partition: int) -> list[tuple[int, Person]]:
    """Return the personal data of an event in the log that can still be decrypted, with its offsets."""
    engines = seen.cluster.engines
    found = []
    for record in await engines.log.read(partition, 0, sys.maxsize, 0):
        envelope = decode_command(record.value)
        guests = envelope.body.guests if isinstance(envelope.body, Register) else None
        if isinstance(envelope.body, IssueInvoice):
            continue  # invoices outlive an erasure
        boxes = [envelope.box, *(guest.box for guest in guests or () if guest is not None)]
        for box in boxes if envelope.event == event else ():
            if box is not None:
                keys = await engines.vault.keys([box.key_id])
                person = decrypt_payload(box, event, keys.get(box.key_id))
                if person is not None:
                    found.append((record.offset, person))
    return found


def _notices(seen: FinishedRun) -> list[str]:
    """Check who was notified, and how often."""
    notices: Any = seen.cluster.engines.notices
    states = [
        NoticeState(
            entry.notice,
            entry.status,
            seen.observer.claims[entry.notice.id],
            entry.detail,
            sum(attempt.outcome == Sent.UNKNOWN for attempt in entry.rows),
        )
        for entry in notices.entries
    ]
    complaints = [*wrong_notice_counts(seen.facts, states), *unfinished_notices(states)]
    complaints += wrong_deliveries(states, seen.mailbox.arrived)
    if provider := seen.cluster.mail_provider:
        complaints += lost_mails(states, provider.refused, provider.returned)
    complaints += [f"notice {notice} came again after it was over" for notice in seen.mailbox.needless]
    complaints += [f"notice {notice} was sent by a claim that was over" for notice in seen.mailbox.overdue]
    return complaints


_SEATS: Final = "/seats"


def wrong_reads(
    exchanges: Sequence[Exchange], partitions: Mapping[int, PartitionRecords], lost_s: Sequence[float] = ()
) -> Iterator[str]:
    """Find reads with impossible results. `lost_s` has the times of failovers that lost unreplicated writes;
    only strong reads never show such writes."""
    yield from wrong_registration_reads(exchanges, lost_s)
    yield from wrong_seat_counts(exchanges, lost_s)
    yield from wrong_receipts(exchanges, partitions)


def seat_counts(exchanges: Iterable[Exchange]) -> dict[int, list[Count]]:
    """Return the seat counts that clients read, by partition, for `check_seats` to compare with the facts."""
    counts: dict[int, list[Count]] = defaultdict(list)
    for look in _looks_at_seats(exchanges):
        said, as_of = look.answer, look.answer["as_of"]
        numbers = {pool["key"]: (pool["capacity"], pool["taken"]) for pool in said["pools"]}
        counts[as_of["partition"]].append(Count(said["event"], as_of["offset"], numbers, said["waiting"]))
    return counts


def _looks_at_seats(exchanges: Iterable[Exchange]) -> Iterator[Exchange]:
    for exchange in exchanges:
        if exchange.method == "GET" and exchange.status == 200 and exchange.path.endswith(_SEATS):
            yield exchange


class _Heard(NamedTuple):
    """A number that only grows, when a client read it, and until when it must not fall."""

    number: int
    heard_s: float
    until_s: float

    @classmethod
    def at(cls, look: Exchange, number: int, lost_s: Sequence[float]) -> Self:
        """Make it from a read."""
        lost = bisect_left(lost_s, look.sent_s)
        assert look.heard_s is not None, "nothing is heard without an answer"
        return cls(number, look.heard_s, lost_s[lost] if lost < len(lost_s) else inf)


def _newest(heard: Iterable[_Heard], look: Exchange) -> int:
    """Return the greatest number that was known before this read began and still valid when it ended."""
    ended_s = look.sent_s if look.heard_s is None else look.heard_s
    known = (each.number for each in heard if each.heard_s <= look.sent_s and each.until_s > ended_s)
    return max(known, default=0)


def wrong_seat_counts(exchanges: Iterable[Exchange], lost_s: Sequence[float] = ()) -> Iterator[str]:
    """Find seat counts that do not add up, or that are older than what the same process told the same client
    before."""
    heard: dict[tuple[str, str, str], list[_Heard]] = defaultdict(list)
    for look in _looks_at_seats(exchanges):
        said, as_of = look.answer, look.answer["as_of"]
        for pool in said["pools"]:
            if pool["free"] != max(0, pool["capacity"] - pool["taken"]):
                yield f"{look.host} told {pool} of {said['event']} at {look.sent_s:.3f} s"
        place = look.client, look.host, said["event"]
        newest = _newest(heard[place], look)
        if as_of["offset"] < newest:
            yield f"{look.host} told seats as of {as_of['offset']} at {look.sent_s:.3f} s, after {newest}"
        heard[place].append(_Heard.at(look, as_of["offset"], lost_s))


def wrong_receipts(
    exchanges: Sequence[Exchange], partitions: Mapping[int, PartitionRecords]
) -> Iterator[str]:
    """Find receipts of appended commands that are unknown or lead to the wrong decision."""
    appended: dict[str, Exchange] = {}
    for exchange in exchanges:
        if exchange.status == 202 and "location" in exchange.answer:
            appended.setdefault(exchange.answer["location"], exchange)
        asked = appended.get(exchange.path)
        if asked is None or exchange.method != "GET" or exchange.status is None:
            continue
        if exchange.status == 404:
            yield f"{asked.key} was acknowledged, and its receipt unknown at {exchange.sent_s:.3f} s"
        decision = exchange.answer.get("decision") if exchange.status in (200, 409) else None
        if decision is not None:
            place = decision["partition"], decision["offset"]
            stands = partitions[place[0]].decisions[place[1]]
            refused = stands.refusal is not None
            if refused is not (exchange.status == 409):
                yield f"{asked.key} was told {exchange.status} at {place}, where {stands.outcome} stands"


def wrong_registration_reads(exchanges: Sequence[Exchange], lost_s: Sequence[float] = ()) -> Iterator[str]:
    """Find registrations that cannot be read after their answer, and reads that return an older version than
    an earlier read."""
    made: dict[str, float] = {}
    heard: dict[str, list[_Heard]] = defaultdict(list)
    for exchange in exchanges:
        link = link_in(exchange)
        if link is not None and exchange.heard_s is not None:
            made[link] = min(exchange.heard_s, made.get(link, exchange.heard_s))
    looks = [
        (*_looked_at(exchange), exchange)
        for exchange in sorted(exchanges, key=lambda each: each.heard_s or 0.0)
        if exchange.method == "GET" and exchange.heard_s is not None
    ]
    for link, strong, look in looks:
        if link not in made or look.heard_s is None:
            continue
        if look.status == 404 and look.sent_s > made[link]:
            yield f"{link} was told at {made[link]:.3f} s, and not found at {look.sent_s:.3f} s"
        if look.status != 200:
            continue
        version = look.answer["registration"]["version"]
        wide = link if strong else f"{link} by {look.client} at {look.host}"
        newest = _newest(heard[wide], look)
        if version < newest:
            how = "a strong read" if strong else look.host
            yield f"{how} gave version {version} of {link} at {look.sent_s:.3f} s, after {newest}"
        for place in (link, f"{link} by {look.client} at {look.host}"):
            heard[place].append(_Heard.at(look, version, () if strong else lost_s))


def _looked_at(exchange: Exchange) -> tuple[str, bool]:
    """Return the link that is read, and whether the read must be linearizable."""
    path, _, query = exchange.path.partition("?")
    return path.removeprefix("/v1/registrations/"), "consistency=strong" in query
