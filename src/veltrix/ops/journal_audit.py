"""Audits the money journal, which has a row for every charge and every movement of money.

Each registration's rows must add up to its account, and money that leaves one registration must arrive at
another instead of staying in transit. The audit derives all rows again from the ledger's facts, and compares
them with the rows stored so far. It is read-only, so the platform can keep running.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

import msgspec

from veltrix.adapters.memory import MemoryJournal
from veltrix.domain import limits
from veltrix.domain.accounts.account import Pot
from veltrix.domain.accounts.journal import Entry
from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import Registration
from veltrix.features.history.rebookings import RebookingJobFinder
from veltrix.features.journal.balance import Sums, sums_of_account, sums_of_rows
from veltrix.features.journal.conversion import FactConverter, concerns_journal
from veltrix.features.journal.journal import scan_rows
from veltrix.foundation.jobs.runner import KIND as JOB
from veltrix.foundation.records.fact_reader import is_in_ledger
from veltrix.ports.documents import Documents
from veltrix.ports.journal import Cursor, JournalRow, JournalStore, RowFilter
from veltrix.ports.queries import Queries

_AUDIT_JOBS_DUE_MS: Final = 3_600_000  # a job that is due within this time counts as running
_AUDIT_JOBS_MAX: Final = 10_000

_SUMS: Final = "sums of "
"""The prefix of the state key that stores a registration's sums. It avoids a clash with other states."""
_decode_sums = msgspec.msgpack.Decoder(dict[tuple[str, str, int, Pot], int]).decode


@dataclass(slots=True)
class JournalReport:
    """The audit's counts and first problems. `skipped` is the reason if the audit did not run."""

    registrations: int = 0
    rows: int = 0
    problems: list[str] = field(default_factory=list)
    skipped: str = ""


class _TransitKey(NamedTuple):
    """The key of movements that must add up to zero: those of one payment or one legacy rebooking.

    A legacy rebooking moved a registration to another occurrence before the business rules had a journal.
    """

    organizer: str
    currency: str
    subject: str
    """The id of the payment, or of the legacy rebooking's job."""


class _DerivedJournal:
    """A journal that is rebuilt in an empty store. Memory holds only what does not balance yet."""

    def __init__(self, queries: Queries, rebookings: RebookingJobFinder, store: JournalStore) -> None:
        self._queries = queries
        self._rebookings = rebookings
        self._store = store
        self._converter = FactConverter(store, rebookings)
        self._series_by_event: dict[str, str] = {}
        self.last_seqs = Counter[int]()
        self.report = JournalReport()
        self.organizers = set[str]()
        self.unbalanced = set[str]()
        """The registrations whose rows do not add up to their account."""
        self.in_transit_minor = Counter[_TransitKey]()
        self.last_moves: dict[_TransitKey, JournalRow] = {}

    async def read(self, partitions: int, progress: Callable[[int, int], None]) -> None:
        """Process the facts that were added to the ledger since the last call."""
        heads = [await self._queries.head(partition) for partition in range(partitions)]
        ends = {head.partition: head.next_seq - 1 for head in heads if head is not None}
        for partition, end in ends.items():
            while (seq := self.last_seqs[partition]) < end:
                facts = await self._queries.facts(partition, seq, limits.READER_PAGE_FACTS)
                if not facts:
                    break
                await self._add(partition, facts)
                progress(self.last_seqs.total(), sum(ends.values()))

    async def _add(self, partition: int, facts: Sequence[NumberedFact]) -> None:
        relevant_facts = {fact.seq: fact for fact in facts if concerns_journal(fact.fact)}
        batch = await self._converter.convert(partition, list(relevant_facts.values()))
        batch.states |= await self._balance(partition, facts, batch.rows)
        before, after = Cursor(self.last_seqs[partition]), Cursor(facts[-1].seq)
        await self._store.append(partition, before, after, batch)
        self.last_seqs[partition] = after.seq
        self.report.rows += len(batch.rows)
        for event in (numbered.fact.event_after for numbered in facts):
            if event is not None and event.spec.series is not None:
                self._series_by_event[event.id] = event.spec.series.id
        for row in batch.rows:
            self.organizers.add(row.organizer)
            entry = row.row  # a charge, or a movement of money (`Entry`)
            if isinstance(entry, Entry) and Pot.TRANSIT in (entry.from_pot, entry.to_pot):
                await self._add_move(relevant_facts[row.seq], row, entry)

    async def _balance(
        self, partition: int, facts: Sequence[NumberedFact], rows: Sequence[JournalRow]
    ) -> dict[str, bytes]:
        """Compare the facts' accounts with the sums of their rows so far, and return the sums as states."""
        changes = [
            (each.fact, each.fact.registration) for each in facts if each.fact.registration is not None
        ]
        stored = await self._store.states(partition, {_SUMS + registration.id for _, registration in changes})
        newest: dict[str, Registration] = {}
        for fact, registration in changes:
            key = _SUMS + registration.id
            is_tracked = key in stored or key in newest
            if is_tracked or registration.has_price() or concerns_journal(fact):
                newest[key] = registration
        # Every stored key is also in `newest`, so the difference counts the registrations that are new.
        self.report.registrations += len(newest) - len(stored)
        sums = defaultdict(Sums, {key: Sums(_decode_sums(state)) for key, state in stored.items()})
        for row in rows:
            sums[_SUMS + row.registration].update(sums_of_rows([row.row]))
        for key, registration in newest.items():
            self.unbalanced.discard(registration.id)
            if sums[key] != sums_of_account(registration):
                self.unbalanced.add(registration.id)
        return {key: msgspec.msgpack.encode(dict(sums[key])) for key in newest}

    async def _add_move(self, fact: NumberedFact, row: JournalRow, entry: Entry) -> None:
        """Add a movement into or out of transit to the balance of its payment or legacy rebooking."""
        arrives = entry.from_pot is Pot.TRANSIT
        job_id = ""
        if series := self._series_by_event.get(row.event):
            job_id = await self._rebookings.job_of(fact, series, is_incoming=arrives)
        key = _TransitKey(row.organizer, row.currency, job_id or entry.payment)
        self.in_transit_minor[key] += -entry.amount_minor if arrives else entry.amount_minor
        # Stuck money is reported at the registration that it left, or else at the one where it arrived.
        if not arrives or key not in self.last_moves:
            self.last_moves[key] = row
        if not self.in_transit_minor[key]:
            del self.in_transit_minor[key], self.last_moves[key]


@dataclass(frozen=True, slots=True)
class JournalAudit:
    queries: Queries
    partitions: int
    store: JournalStore
    documents: Documents
    rebookings: RebookingJobFinder
    derived_store: JournalStore = field(default_factory=MemoryJournal)
    """An empty store for the derived rows."""

    async def run(self, now_ms: int, progress: Callable[[int, int], None]) -> JournalReport:
        cursors = await self.store.cursors()  # read first, so that the derived rows reach at least this far
        derived = _DerivedJournal(self.queries, self.rebookings, self.derived_store)
        await derived.read(self.partitions, progress)
        stuck = await self._find_stuck_money(derived, now_ms, progress)
        problems = [
            f"the rows of {registration} do not add up to its account"
            for registration in sorted(derived.unbalanced)[: limits.AUDIT_PROBLEMS_SHOWN]
        ]
        problems += stuck[: limits.AUDIT_PROBLEMS_SHOWN]
        if (row := await self._differing_row(derived, cursors)) is not None:
            problems.append(
                f"the stored rows of {row.registration} are not those of its facts (partition "
                f"{row.partition}, fact {row.seq}); rebuild the journal"
            )
        return replace(derived.report, problems=problems)

    async def _find_stuck_money(
        self, derived: _DerivedJournal, now_ms: int, progress: Callable[[int, int], None]
    ) -> list[str]:
        """Report money in transit whose event has no active job.

        The ledger is read again after the jobs, because a job that just finished has added facts.
        """
        unbalanced_keys = list(derived.in_transit_minor)
        if not unbalanced_keys:
            return []
        # Money may be in transit while a job of its event is still scheduled.
        jobs = await self.documents.due(JOB, now_ms + _AUDIT_JOBS_DUE_MS, _AUDIT_JOBS_MAX)
        busy_events = {job.event for job in jobs}
        await derived.read(self.partitions, progress)
        problems = []
        for key in unbalanced_keys:
            amount_minor = derived.in_transit_minor[key]
            if not amount_minor:
                continue
            row = derived.last_moves[key]
            if row.event not in busy_events:
                problems.append(
                    f"{amount_minor} {key.currency} (minor units) of {key.subject} are stuck in transit "
                    f"at {row.registration}"
                )
        return problems

    async def _differing_row(
        self, derived: _DerivedJournal, cursors: Mapping[int, Cursor]
    ) -> JournalRow | None:
        """Return the first row that differs between the stored and the derived journal.

        Partitions that are ahead of a restored ledger are skipped, because the next start rebuilds them.
        """
        stored_seqs = Counter[int]()
        for partition, cursor in cursors.items():
            if await is_in_ledger(self.queries, partition, cursor):
                stored_seqs[partition] = cursor.seq

        def rows_in(store: JournalStore, organizer: str) -> AsyncIterator[JournalRow]:
            rows = scan_rows(store, RowFilter(organizer))
            return (row async for row in rows if row.seq <= stored_seqs[row.partition])

        for organizer in sorted(derived.organizers):
            expected_rows = rows_in(self.derived_store, organizer)
            async for row in rows_in(self.store, organizer):
                if (expected := await anext(expected_rows, None)) != row:
                    return expected if expected is not None and expected.position < row.position else row
            if (missing := await anext(expected_rows, None)) is not None:
                return missing
        return None
