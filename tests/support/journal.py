"""Helpers that build and audit the accounting journal on a fake ledger.

The ledger stores facts, from which the journal derives its rows: charges and money movements. The fake ledger
is a plain list.
"""

from __future__ import annotations

import lzma
from types import SimpleNamespace

import msgspec

from tests.support.domain.conference import TRANSFER
from tests.support.domain.partition import ORGANIZER, event_spec, make_ticket_type, partition_with_rules
from tests.support.released.snapshots import SNAPSHOTS
from veltrix.adapters.memory import MemoryDocuments, MemoryJournal
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.commands import RecordPayment
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import PaymentTerms
from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import PaymentMethod
from veltrix.domain.state import evolve
from veltrix.features.history.rebookings import RebookingJobFinder
from veltrix.features.journal.balance import BalanceCheck
from veltrix.features.journal.conversion import FactConverter
from veltrix.features.journal.journal import Journal
from veltrix.formats.encoding.wire import decode_fact
from veltrix.foundation.web.meters import NoMeters
from veltrix.ops.journal_audit import JournalAudit
from veltrix.ports.journal import RowFilter


class FactList:
    """A fake ledger with the facts of one partition (shard). `reads` counts the facts that were read."""

    def __init__(self, facts=(), partition=0):
        self.all = list(facts)
        self.partition = partition
        self.reads = 0

    async def head(self, partition):
        has_partition = partition == self.partition
        return SimpleNamespace(partition=partition, next_seq=len(self.all) + 1) if has_partition else None

    async def facts(self, partition, after_seq, limit):
        page = self.all[after_seq : after_seq + limit] if partition == self.partition else []
        self.reads += len(page)
        return page

    async def sync_reads(self):
        pass


def no_rebookings() -> RebookingJobFinder:
    """Return an empty lookup of orders that old releases moved to another date; the journal requires one."""
    return RebookingJobFinder(MemoryDocuments(), Signer(b"s" * 32), SystemEntropy())


def create_journal(queries, store, partitions=1, *, rebookings=None, clock=None, on_stored=None):
    """Return a journal that reads facts from the ledger `queries`, and writes its rows to `store`."""
    converter = FactConverter(store, rebookings or no_rebookings())
    on_stored = on_stored or BalanceCheck(store, NoMeters()).rows_stored
    return Journal(store, queries, partitions, converter, clock or SystemClock(), on_stored)


async def all_rows(journal, organizer=ORGANIZER):
    await journal.catch_up()
    return [row async for row in journal.scan(RowFilter(organizer))]


async def audit_problems(queries, store=None, partitions=1):
    audit = JournalAudit(queries, partitions, store or MemoryJournal(), MemoryDocuments(), no_rebookings())
    return (await audit.run(now_ms=0, progress=lambda done, total: None)).problems


async def platform_journal_problems(platform):
    """Return the problems that the audit finds in a platform's journal."""
    rebookings = RebookingJobFinder(platform.documents, platform.signer, platform.entropy)
    partitions = platform.log.identity.partitions
    audit = JournalAudit(platform.ledger, partitions, platform.journal_store, platform.documents, rebookings)
    return (await audit.run(platform.clock.now_ms(), lambda done, total: None)).problems


def recorded_sales() -> dict[str, list[NumberedFact]]:
    """Return the facts of sales that predate the journal. Rules 10 decided, unless a test says otherwise."""
    content = lzma.decompress((SNAPSHOTS / "journal" / "facts-of-sales.json.xz").read_bytes())
    sales = msgspec.json.decode(content, type=dict[str, list[msgspec.Raw]])
    return {name: [decode_fact(bytes(fact)) for fact in facts] for name, facts in sales.items()}


class Sale:
    """An event with a ticket for 100.00 at 19 % VAT and a free one, whose facts go to `ledger`."""

    def __init__(self, recorded: str = ""):
        """Create the event, or continue the named sale, whose facts earlier rules have left."""
        self.partition = partition_with_rules()
        self.ledger = FactList()
        judge = self.partition.judge

        def judge_and_record(envelope):
            """Decide a command with the in-memory business rules, and add its facts to the ledger."""
            judgement = judge(envelope)
            for fact in judgement.facts:
                seq = len(self.ledger.all) + 1
                now_ms = self.partition.now_ms
                self.ledger.all.append(
                    NumberedFact(
                        partition=0,
                        seq=seq,
                        offset=seq,
                        command=envelope.id,
                        log_time_ms=now_ms,
                        trace="",
                        fact=fact,
                    )
                )
            return judgement

        self.partition.judge = judge_and_record
        self.event = self._continue(recorded_sales()[recorded]) if recorded else self._create_event()

    def _create_event(self):
        ticket_types = make_ticket_type("std", price_minor=10_000, tax_bp=1_900), make_ticket_type("free")
        terms = PaymentTerms(at_door=True, transfer=TRANSFER)
        return self.partition.create(event_spec(500, ticket_types=ticket_types, payment=terms))

    def _continue(self, facts):
        partition = self.partition
        for numbered in facts:
            evolve(partition.state, numbered.fact)
        self.ledger.all += facts
        partition.now_ms = facts[-1].log_time_ms
        partition.state.next_offset = partition.envelope_count = len(facts)
        return facts[0].fact.event

    def registrations(self):
        """Return the ids of all registrations, the oldest first."""
        return list(self.partition.state.events[self.event].registrations)

    def submit(self, command, **options):
        decision = self.partition.submit(command, self.event, **options).decision
        assert decision.refusal is None, decision.detail
        return decision

    def register(self, *ticket_types):
        return self.partition.registered(self.event, *ticket_types, payment=PaymentMethod.AT_DOOR)

    def pay(self, registration, amount_minor, reference="", **fields):
        person = self.partition.registration(registration).person
        self.submit(
            RecordPayment(registration, person, amount_minor, reference, MoneySource.TRANSFER, **fields)
        )

    async def rows(self):
        """Assert that the audit passes, and return the charges and entries so far."""
        store = MemoryJournal()
        rows = await all_rows(create_journal(self.ledger, store))
        assert await audit_problems(self.ledger, store) == []
        return [row.row for row in rows]
