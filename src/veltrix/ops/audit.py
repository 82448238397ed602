"""`veltrix audit`: replays the command log and compares the result with the ledger.

The ledger is the database of everything derived from the log: decisions, facts and current state. The replay
runs the processing service's code, with the original rules versions, on an empty ledger. It needs no keys for
personal data, and reads one snapshot, so the platform can keep running. If the log replaced a lost one, the
replay starts from a checkpoint (`checkpoint.py`).
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import aclosing
from dataclasses import asdict, dataclass, field
from typing import Any, Final, Protocol

from veltrix.adapters.memory import MemoryLedger
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import first_offset
from veltrix.formats.encoding.wire import WireError, encode_stored_spec
from veltrix.ops.checkpoint import bind_partition, rebuild_checkpoint
from veltrix.ops.draw_audit import DrawAudit
from veltrix.ops.journal_audit import JournalReport
from veltrix.ops.replay import VatLosses, replay, without_vat_history
from veltrix.ops.vault_audit import VaultReport
from veltrix.ports.errors import Rejected
from veltrix.ports.ledger import Ledger, LedgerRows
from veltrix.ports.log import Log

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

    def add_journal(self, journal: JournalReport) -> None:
        self.journal = journal
        if journal.problems and not self.reason:
            self.reason = "the journal does not balance"

    def add_vault(self, vault: VaultReport) -> None:
        self.vault = vault
        if vault.losses and not self.reason:
            self.reason = "stored data cannot be decrypted; `veltrix vault check` lists the orders"

    def add_draws(self, draws: DrawAudit) -> None:
        self.draws, self.draw_problems = draws.finished_count, draws.problems
        if draws.problems and not self.reason:
            self.reason = "a draw does not follow the protocol"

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
    number of replayed commands, then with that of compared rows. `on_fact` gets every replayed fact.

    Raises `Mismatch` if the log is shorter than the ledger.
    """
    target = replayed or MemoryLedger(clock=_NoClock())
    # Close the generator explicitly, because one that is still open fails when the event loop closes.
    async with aclosing(ledger.rows()) as stored_rows:
        return await _replay_and_compare(log, ledger, stored_rows, target, step, on_fact)


async def _replay_and_compare(
    log: Log,
    ledger: LedgerRows,
    stored_rows: AsyncIterator[Row],
    replayed: ReplayLedger,
    step: Step,
    on_fact: OnFact,
) -> AuditReport:
    report = AuditReport()
    losses = VatLosses(ledger.facts)

    def on_checkpoint_fact(fact: NumberedFact) -> None:
        losses.read(fact)
        on_fact(fact)

    # Offsets start above 0 only in a log that has replaced a lost one.
    if start_offset := first_offset(log.identity.generation):
        try:
            report.before_checkpoint = await rebuild_checkpoint(
                ledger, replayed, log.identity, on_checkpoint_fact
            )
        except (Rejected, WireError, LookupError) as error:
            return AuditReport(reason=f"the decisions and facts from before this log are damaged: {error!r}")
    row = await anext(stored_rows, None)
    # The rows of `partitions` come first. After this loop, `row` is the first row of the other tables.
    partition_rows: list[Row] = []
    while row is not None and row[0] == "partitions":
        partition_rows.append(row)
        row = await anext(stored_rows, None)
    # Column 0 of a `partitions` row is the partition, and column 2 its next offset.
    end_offsets = {_int(values[0]): _int(values[2]) for _, values in partition_rows}
    total = sum(end_offsets.values()) - start_offset * len(end_offsets)
    for partition, end in end_offsets.items():
        quarantined = await ledger.quarantined(partition)
        report.quarantined += sum(offset < end for offset in quarantined)
        head = await bind_partition(replayed, partition, log.identity)
        async for changes in replay(log, replayed, head, end, quarantined, losses):
            for fact in changes.facts:
                on_fact(fact)
            step("Replaying", report.commands - start_offset + changes.new_offset, total)
        report.commands += end - start_offset
    report.partitions = len(end_offsets)
    async with aclosing(replayed.rows()) as replayed_rows:
        for partition_row in partition_rows:
            if not _compare(report, partition_row, await anext(replayed_rows, None)):
                return report
        await _compare_all(report, row, stored_rows, replayed_rows, replayed.row_count(), step, losses)
    return report


def _without_losable_vat(row: Row | None, losses: VatLosses) -> Row | None:
    """Return the row without its event's VAT history, if the stored event may lack it (see `VatLosses`).

    Only a correct history is removed, so that a wrong one still counts as a difference.
    """
    if row is None:
        return None
    table, values = row
    if table != "events":
        return row
    event = losses.events.get(str(values[0]))  # column 0 is the event's id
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
    losses: VatLosses,
) -> None:
    """Compare the remaining rows up to the first difference. `stored_rows` follows `first_stored_row`."""
    row = first_stored_row
    done = report.partitions
    while True:
        replayed_row = await anext(replayed_rows, None)
        if row is None and replayed_row is None:
            return
        if not _compare(
            report, _without_losable_vat(row, losses), _without_losable_vat(replayed_row, losses)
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
