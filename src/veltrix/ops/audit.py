"""`veltrix audit`: replays the command log and compares the result with the ledger.

The ledger is the database of everything derived from the log: decisions, facts and current state. The audit
rebuilds it in an empty ledger. It folds the facts of sealed history, whose hash it checks, and those of lost
logs. It replays all later commands with the processing service's code and their original rules versions. It
needs no keys for personal data, and reads one snapshot, so the platform can keep running.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import aclosing
from dataclasses import asdict, dataclass, field
from typing import Any, Final, Protocol

from veltrix.adapters.memory import MemoryLedger
from veltrix.domain import limits
from veltrix.domain.facts import NumberedFact
from veltrix.domain.history.vat import UnstoredVat, without_vat_history
from veltrix.domain.identifiers import first_offset
from veltrix.formats.encoding.wire import WireError, encode_stored_spec
from veltrix.ops.draw_audit import DrawAudit
from veltrix.ops.journal_audit import JournalReport
from veltrix.ops.replay import replay
from veltrix.ops.vault_audit import VaultReport
from veltrix.ports.errors import Rejected
from veltrix.ports.history import BrokenSeal, StoredDecision
from veltrix.ports.ledger import Changes, Ledger, LedgerRows
from veltrix.ports.log import Log
from veltrix.services.processing.folding import fold
from veltrix.services.processing.sealing import needs_seal, verify_seal

Row = tuple[str, tuple[object, ...]]
"""A row of the ledger: its table's name and its column values."""
Step = Callable[[str, int, int], None]
"""A progress callback, called with the name of the current phase, the amount done and the total."""
OnFact = Callable[[NumberedFact], None]
_ROWS_PER_PROGRESS_REPORT: Final = 1_000


class ReplayLedger(Ledger, LedgerRows, Protocol):
    """The ledger that a replay writes."""

    def row_count(self) -> int: ...


class _NoClock:
    """A clock that stands still: commit times are not compared."""

    def now_ms(self) -> int:
        return 0

    def monotonic_s(self) -> float:
        return 0.0


@dataclass(frozen=True, slots=True)
class Difference:
    """The first row that differs between ledger and replay; None where the row is missing."""

    table: str
    ledger: str | None
    replay: str | None


@dataclass(slots=True)
class AuditReport:
    """The audit's counts, and the first difference if there is one."""

    partitions: int = 0
    commands: int = 0
    """The number of decided commands in the log, including those that were not replayed."""
    sealed: int = 0
    """The number of these commands that were checked through their seal and their facts."""
    awaiting_seal: int = 0
    """The number that older rules decided and no seal covers yet. Only their facts were checked."""
    before_checkpoint: int = 0
    """The number of decisions from lost logs, which were checked only through their facts."""
    quarantined: int = 0
    rows: dict[str, int] = field(default_factory=dict)
    """The number of matching rows, by table."""
    difference: Difference | None = None
    reason: str = ""
    """Why the audit failed; empty if it passed."""
    journal: JournalReport | None = None
    vault: VaultReport | None = None
    draws: int = 0
    draw_problems: list[str] = field(default_factory=list)

    @property
    def passed(self) -> bool:
        """Whether the ledger matches the replay, and the checks that were added found no problem."""
        return self.difference is None and not self.reason

    def add_problem(self, problem: str) -> None:
        self.reason = self.reason or problem

    def add_journal(self, journal: JournalReport) -> None:
        self.journal = journal
        if journal.problems:
            self.add_problem("the journal does not balance")

    def add_vault(self, vault: VaultReport) -> None:
        self.vault = vault
        if vault.losses:
            self.add_problem("stored data cannot be decrypted; `veltrix vault check` lists the orders")

    def add_draws(self, draws: DrawAudit) -> None:
        self.draws, self.draw_problems = draws.finished_count, draws.problems
        if draws.problems:
            self.add_problem("a draw does not follow the protocol")

    def to_json(self) -> dict[str, Any]:
        return {"verdict": "PASS" if self.passed else "FAIL", **asdict(self)}


async def audit(
    log: Log,
    ledger: LedgerRows,
    step: Step,
    on_fact: OnFact = lambda _: None,
    replayed: ReplayLedger | None = None,
) -> AuditReport:
    """Replay into the empty ledger `replayed`, or into memory, and compare. `step` is called with the
    number of checked commands, then with that of compared rows. `on_fact` gets every fact.

    Raises `Mismatch` if the log is shorter than the ledger.
    """
    target = replayed or MemoryLedger(clock=_NoClock())
    # Close the generator explicitly, because one that is still open fails when the event loop closes.
    async with aclosing(ledger.rows()) as stored_rows:
        return await _Audit(log, ledger, target, step, on_fact).run(stored_rows)


@dataclass(slots=True)
class _Audit:
    """An audit in progress, which rebuilds `ledger` in `replayed`."""

    log: Log
    ledger: LedgerRows
    replayed: ReplayLedger
    step: Step
    on_fact: OnFact
    report: AuditReport = field(default_factory=AuditReport)
    unstored_vat: UnstoredVat = field(default_factory=UnstoredVat)
    total_commands: int = 0

    async def run(self, stored_rows: AsyncIterator[Row]) -> AuditReport:
        report = self.report
        row = await anext(stored_rows, None)
        # The rows of `partitions` come first. After this loop, `row` is the first row of the other tables.
        partition_rows: list[Row] = []
        while row is not None and row[0] == "partitions":
            partition_rows.append(row)
            row = await anext(stored_rows, None)
        # Columns 0, 2 and 4 of such a row are the partition, its next offset and its rules version.
        heads = [(_int(values[0]), _int(values[2]), _int(values[4])) for _, values in partition_rows]
        self.total_commands = sum(end - self._start_offset for _, end, _ in heads)
        for partition, end, rules_version in heads:
            try:
                await self._fold(partition, end, rules_version)
            except BrokenSeal as error:
                report.add_problem(str(error))
            except (Rejected, WireError, LookupError) as error:
                report.add_problem(f"decisions or facts that cannot be replayed are damaged: {error!r}")
            if report.reason:
                return report
            await self._replay(partition, end)
        report.partitions = len(heads)
        async with aclosing(self.replayed.rows()) as replayed_rows:
            for partition_row in partition_rows:
                if not _compare(report, partition_row, await anext(replayed_rows, None)):
                    return report
            total = self.replayed.row_count()
            await _compare_all(report, row, stored_rows, replayed_rows, total, self.step, self.unstored_vat)
        return report

    @property
    def _start_offset(self) -> int:
        """Offsets start above 0 only in a log that has replaced a lost one."""
        return first_offset(self.log.identity.generation)

    async def _fold(self, partition: int, end: int, rules_version: int) -> None:
        """Check the seal, and fold the decisions that cannot be replayed."""

        def is_folded(stored: StoredDecision) -> bool:
            offset = stored.decision.offset
            return offset < end and (offset < self._start_offset or needs_seal(stored))

        seal = (await self.ledger.seals()).get(partition)
        if seal:
            await verify_seal(self.ledger, seal)
        sealed_end, lacks_seal, folded = seal.end_offset if seal else 0, False, None
        async for folded in fold(self.ledger, self.replayed, self.log, partition, is_folded):
            for decision in folded.decisions:
                lacks_seal |= decision.offset >= sealed_end and decision.rules_version < limits.BASE_RULES
                if decision.offset < self._start_offset:
                    self.report.before_checkpoint += 1
                elif decision.offset < sealed_end:
                    self.report.sealed += 1
                else:
                    self.report.awaiting_seal += 1
            self._advance(folded)
        # Only this release adopts its newest rules, or continues from older ones without an adoption.
        was_lifted = folded is not None and folded.rules_version < limits.BASE_RULES <= rules_version
        if lacks_seal and (was_lifted or rules_version > limits.BASE_RULES):
            self.report.add_problem(
                f"the seal of partition {partition} is missing; restart the server, or in a cluster run "
                "veltrix cluster prepare"
            )

    async def _replay(self, partition: int, end: int) -> None:
        quarantined = await self.ledger.quarantined(partition)
        self.report.quarantined += sum(offset < end for offset in quarantined)
        async for changes in replay(
            self.log, self.replayed, partition, end, quarantined, self.ledger, self.unstored_vat
        ):
            self._advance(changes)

    def _advance(self, changes: Changes) -> None:
        for fact in changes.facts:
            self.unstored_vat.read(fact)
            self.on_fact(fact)
        if changes.old_offset >= self._start_offset:
            self.report.commands += len(changes.decisions)
            self.step("Replaying", self.report.commands, self.total_commands)


def _without_losable_vat(row: Row | None, unstored_vat: UnstoredVat) -> Row | None:
    """Return the row without its event's VAT history, if the stored event may lack it (`UnstoredVat`).

    Only a correct history is removed, so that a wrong one still counts as a difference.
    """
    if row is None:
        return None
    table, values = row
    if table != "events":
        return row
    event = unstored_vat.events.get(str(values[0]))  # column 0 is the event's id
    if not event:
        return row
    complete, lost = encode_stored_spec(event), encode_stored_spec(without_vat_history(event))
    return table, tuple(lost if value == complete else value for value in values)


async def _compare_all(
    report: AuditReport,
    first_stored_row: Row | None,
    stored_rows: AsyncIterator[Row],
    replayed_rows: AsyncIterator[Row],
    total: int,
    step: Step,
    unstored_vat: UnstoredVat,
) -> None:
    """Compare the remaining rows up to the first difference. `stored_rows` follows `first_stored_row`."""
    row = first_stored_row
    done = report.partitions
    while True:
        replayed_row = await anext(replayed_rows, None)
        if row is None and replayed_row is None:
            return
        if not _compare(
            report, _without_losable_vat(row, unstored_vat), _without_losable_vat(replayed_row, unstored_vat)
        ):
            return
        done += 1
        if done % _ROWS_PER_PROGRESS_REPORT == 0:
            step("Comparing", done, total)
        row = await anext(stored_rows, None)


def _compare(report: AuditReport, stored: Row | None, replayed: Row | None) -> bool:
    """Return whether two rows are equal, and record the match or the difference in `report`."""
    if stored == replayed:
        table = _table_of(stored)
        report.rows[table] = report.rows.get(table, 0) + 1
        return True
    table = _table_of(stored or replayed)
    report.difference = Difference(table, _show(stored), _show(replayed))
    report.reason = f"ledger and replay differ in table {table}"
    return False


def _table_of(row: Row | None) -> str:
    assert row is not None, "the ledger or the replay has the row"
    table, _ = row
    return table


def _show(row: Row | None) -> str | None:
    return None if row is None else f"{row[0]}{row[1]!r}"


def _int(value: object) -> int:
    assert isinstance(value, int)
    return value
