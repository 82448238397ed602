"""Tests sealing on one machine: the audit of a seal, its copy in `log.db`, and lost or older ledgers.

The data is that of 0.3.0, which is small. Its 90 commands were all decided by rules that are sealed now.
"""

import shutil
import sqlite3
from contextlib import AsyncExitStack, asynccontextmanager, closing

import pytest
import zstandard

from tests.support.filling.served import config_of
from tests.support.paths import RELEASED
from tests.support.released.rules_replay import adoption_record
from tests.support.released.stored import PREVIOUS_FIRST, Release
from veltrix.adapters.sqlite import SqliteLedger, SqliteLog
from veltrix.adapters.sqlite.compression import decompress_json
from veltrix.app.data_directory import DataDirectory, Restoring
from veltrix.app.sealed_history import audit_copy, prepare_history
from veltrix.domain import limits
from veltrix.domain.commands import Actor, CloseEvent, Envelope
from veltrix.domain.history.vat import UnstoredVat
from veltrix.domain.identifiers import command_id
from veltrix.formats.encoding.wire import encode_command
from veltrix.ops import stores
from veltrix.ops.audit import audit
from veltrix.ops.replay import replay
from veltrix.ops.restoring.restore import adopt_log, restore
from veltrix.ports.errors import Mismatch
from veltrix.ports.log import Record
from veltrix.services.processing.folding import fold
from veltrix.services.processing.sealing import SEALED_FIELDS

pytestmark = pytest.mark.extended

COMMANDS = 90
ADOPT_NEWEST = adoption_record(limits.NEWEST_RULES, COMMANDS)
ANY_COMMAND = encode_command(Envelope(command_id(["x"]), "acme", "", CloseEvent(), Actor.ORGANIZER, None, ""))


def ignore_progress(*_):
    pass


class Machine:
    """A stopped server's data directory, as a release left it."""

    def __init__(self, directory, release):
        self.config = config_of(directory)
        self.data = DataDirectory.of(self.config)
        self.ledger_file = self.data.path / "ledger.db"
        release.unpack_embedded(self.data.path)

    def sql(self, name, statement, *values):
        with closing(sqlite3.connect(self.data.path / name)) as connection, connection:
            return connection.execute(statement, values).fetchall()

    def files(self):
        return {file.name: file.read_bytes() for file in self.data.path.glob("*.db")}

    @asynccontextmanager
    async def opened(self, *, read_only=True):
        async with AsyncExitStack() as stack:
            log = await SqliteLog.open(self.data.log, read_only=read_only)
            stack.push_async_callback(log.close)
            ledger = await SqliteLedger.open(self.ledger_file, read_only=read_only)
            stack.push_async_callback(ledger.close)
            yield log, ledger

    async def start(self, *commands):
        """Prepare the history as a start does, append the commands, and decide the whole log."""
        await prepare_history(self.data, ignore_progress)
        async with self.opened(read_only=False) as (log, ledger):
            for command in commands:
                await log.append(0, Record(command))
            _, end = await log.bounds(0)
            async for _ in replay(log, ledger, 0, end, {}, ledger, UnstoredVat()):
                pass

    async def audit(self):
        async with self.opened() as (log, ledger):
            report = await audit(log, ledger, ignore_progress)
            report.add_problem(await audit_copy(self.data.path, ledger))
            return report

    async def rows(self):
        async with self.opened() as (_, ledger):
            return [row async for row in ledger.rows()], await ledger.seals()

    async def turn_ledger_back(self, end):
        """Replace the ledger with one that has decided only so many commands, and has no seal."""
        older = await SqliteLedger.open(self.data.path.with_name("older.db"))
        async with self.opened() as (log, ledger):
            async for _ in fold(ledger, older, log, 0, lambda stored: stored.decision.offset < end):
                pass
        await older.close()
        self.lose_ledger()
        shutil.move(self.data.path.with_name("older.db"), self.ledger_file)

    def lose_ledger(self):
        for file in self.data.path.glob("ledger.db*"):
            file.unlink()


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path, Release(RELEASED / "0.3.0"))


async def test_the_audit_passes_before_the_seal_without_a_change_and_after_it(machine):
    before = machine.files()
    report = await machine.audit()
    assert (report.passed, report.commands, report.awaiting_seal, report.sealed) == (True, 90, 90, 0)
    assert machine.files() == before

    await machine.start(ADOPT_NEWEST)
    report = await machine.audit()
    assert (report.passed, report.commands, report.awaiting_seal, report.sealed) == (True, 91, 0, 90)


async def test_a_later_start_does_no_work(machine):
    steps = []
    await prepare_history(machine.data, lambda step, *_: steps.append(step))
    assert steps == ["Sealing history", "Copying history"]
    before = machine.files()
    await prepare_history(machine.data, lambda step, *_: steps.append(step))
    assert (len(steps), machine.files()) == (2, before)


async def test_altering_any_column_of_a_sealed_decision_fails_the_audit(machine):
    await machine.start()
    other_values = {"outcome": "'duplicate'", "refusal": "'malformed'", "rules_version": limits.BASE_RULES}
    for column in set(SEALED_FIELDS) - {"partition", "offset"}:
        [(original,)] = machine.sql("ledger.db", f"SELECT {column} FROM decisions WHERE id = 40")
        altered = other_values.get(column, f"coalesce({column}, 0) + 1")
        machine.sql("ledger.db", f"UPDATE decisions SET {column} = {altered} WHERE id = 40")
        assert "differ from their seal" in (await machine.audit()).reason, column
        machine.sql("ledger.db", f"UPDATE decisions SET {column} = ? WHERE id = 40", original)
    assert (await machine.audit()).passed


@pytest.mark.parametrize(
    "statement",
    [
        "DELETE FROM decisions WHERE id = 40",
        "DELETE FROM decisions WHERE id = 89",
        "DELETE FROM facts WHERE id = 40",
        "UPDATE seals SET end_offset = 89",
        "UPDATE seals SET sha256 = ''",
    ],
)
async def test_removing_sealed_rows_or_altering_the_seal_fails_the_audit(machine, statement):
    await machine.start()
    machine.sql("ledger.db", statement)
    assert "differ from their seal" in (await machine.audit()).reason


async def test_an_altered_fact_fails_the_audit_and_cannot_be_sealed_again(machine):
    """No row depends on the altered field, so only the hash shows the change."""
    await machine.start(ADOPT_NEWEST)
    original = await machine.rows()
    [(stored,)] = machine.sql("ledger.db", "SELECT data FROM facts WHERE id = 40")
    altered = decompress_json(stored).replace(b'"command":"cmd_', b'"command":"cmd_0', 1)
    machine.sql("ledger.db", "UPDATE facts SET data = ? WHERE id = 40", altered)
    assert "differ from their seal" in (await machine.audit()).reason

    machine.sql("ledger.db", "DELETE FROM seals")
    with pytest.raises(Mismatch, match="was altered; move that file away"):
        await machine.start()
    machine.lose_ledger()
    await machine.start()
    assert await machine.rows() == original


@pytest.mark.parametrize(
    ("commands", "files"),
    [
        ([ADOPT_NEWEST], ["ledger.db", "log.db"]),
        ([ANY_COMMAND], ["ledger.db", "log.db"]),
        ([adoption_record(limits.BASE_RULES, COMMANDS)], ["ledger.db"]),
    ],
    ids=["newest rules", "lifted", "pinned"],
)
async def test_deleting_the_seal_of_a_used_ledger_fails_the_audit(machine, commands, files):
    """A cluster has no copy, which the cases imitate by deleting both seals."""
    await machine.start(*commands)
    for name in files:
        machine.sql(name, "DELETE FROM seals")
    assert "the seal of partition 0 is missing; restart" in (await machine.audit()).reason
    await machine.start()
    assert (await machine.audit()).passed


@pytest.mark.alike
@pytest.mark.parametrize("release", PREVIOUS_FIRST, ids=lambda release: release.folder.name)
async def test_a_lost_ledger_of_any_release_is_rebuilt_from_the_log(release, tmp_path):
    machine = Machine(tmp_path, release)
    await machine.start(ANY_COMMAND, ADOPT_NEWEST)
    original = await machine.rows()
    machine.lose_ledger()
    await machine.start()
    assert await machine.rows() == original


async def test_an_older_ledger_is_completed_with_its_quarantined_records(machine, monkeypatch):
    monkeypatch.setattr(limits, "READ_BATCH_MAX", 7)
    machine.sql("ledger.db", "UPDATE decisions SET outcome = 'quarantined' WHERE id = 60")
    await machine.start(ANY_COMMAND)
    original = await machine.rows()
    await machine.turn_ledger_back(45)
    await machine.start()
    assert await machine.rows() == original
    assert (await machine.audit()).quarantined == 1


async def test_the_copy_has_no_readable_personal_data(machine):
    await machine.start()
    batches = machine.sql("log.db", "SELECT data FROM sealed_batches")
    copied = b"".join(zstandard.decompress(data) for (data,) in batches)
    people = [
        order["contact"]
        for response in Release(RELEASED / "0.3.0").answers("embedded").values()
        if isinstance(response, list)
        for order in response
        if isinstance(order, dict) and order.get("contact")
    ]
    texts = {person[name] for person in people for name in ("name", "email")} - {""}
    assert texts and b'"registration"' in copied
    assert not [text for text in texts if text.encode() in copied]


@pytest.mark.parametrize("fault", ["lost", "damaged", "older", "older with the notices"])
async def test_answered_commands_are_never_decided_by_other_rules(machine, fault):
    if fault == "lost":
        machine.lose_ledger()
    elif fault == "damaged":
        machine.ledger_file.write_bytes(machine.ledger_file.read_bytes()[:20_000])
    else:
        await machine.turn_ledger_back(45)
    if fault == "older with the notices":
        machine.sql("notices.db", "DELETE FROM positions")
        machine.sql("log.db", "CREATE TABLE stamp AS SELECT 2 AS number, 0 AS at_ms")
    before = machine.files()

    with pytest.raises(
        Mismatch, match=r"put back the newest ledger\.db, or run `veltrix restore --data"
    ) as stop:
        await restore(machine.config, ignore_progress)
    assert "`veltrix restore --from`, which loses all orders and changes since" in str(stop.value)
    if fault != "damaged":
        with pytest.raises(Mismatch, match="this release cannot repeat them"):
            await machine.start()

    assert machine.files() == before
    assert machine.data.restoring is None


async def test_commands_that_a_crash_left_undecided_get_the_base_rules(machine):
    await machine.turn_ledger_back(85)
    machine.sql("notices.db", "UPDATE positions SET seq = 80")
    await machine.start()
    versions = machine.sql("ledger.db", "SELECT DISTINCT rules_version FROM decisions WHERE id >= 85")
    assert versions == [(limits.BASE_RULES,)]
    assert (await machine.audit()).passed


async def test_a_log_that_begins_with_the_base_rules_needs_no_copy(tmp_path):
    machine = Machine(tmp_path, Release(RELEASED / "1.3.0"))
    original, _ = await machine.rows()
    machine.lose_ledger()
    await machine.start()
    rebuilt, _ = await machine.rows()
    differing = [row for row, other in zip(original, rebuilt, strict=True) if row != other]
    assert [(table, values[:2]) for table, values in differing] == [("decisions", (0, 0))]  # its version


async def test_a_damaged_copy_fails_the_audit_and_is_rewritten_by_a_restore(machine):
    await machine.start()
    machine.sql("log.db", "UPDATE sealed_batches SET data = substr(data, 1, 100)")
    report = await stores.audit(machine.config, ignore_progress)
    assert report.reason == "log.db has a damaged copy of partition 0's history; run veltrix restore"

    restored = await restore(machine.config, ignore_progress)

    assert "damaged copy" in restored.files["log.db"]
    assert (await machine.audit()).passed


async def test_no_ledger_is_rebuilt_from_a_damaged_copy(machine):
    await machine.start()
    machine.sql("log.db", "DELETE FROM sealed_batches")
    machine.lose_ledger()
    with pytest.raises(Mismatch, match="cannot be rebuilt"):
        await machine.start()


async def test_a_log_does_not_get_the_history_of_another_ledger(machine):
    machine.sql("ledger.db", "UPDATE partitions SET topic_id = 'another'")
    await prepare_history(machine.data, ignore_progress)
    assert machine.sql("log.db", "SELECT * FROM sealed_batches") == []


async def test_a_new_log_gets_the_seal_of_old_data(machine):
    machine.data.log.unlink()
    assert (await adopt_log(machine.config, ignore_progress)).can_start
    report = await stores.audit(machine.config, ignore_progress)
    assert (report.passed, report.before_checkpoint) == (True, COMMANDS)
    assert (
        machine.sql("log.db", "SELECT * FROM seals") == machine.sql("ledger.db", "SELECT * FROM seals") != []
    )


async def test_a_backup_whose_ledger_is_ahead_keeps_the_decisions_of_its_log(machine):
    decisions = machine.sql("ledger.db", "SELECT id, outcome, rules_version FROM decisions WHERE id < 80")
    machine.sql("log.db", "DELETE FROM records WHERE id >= 80")
    machine.data.mark_restoring(Restoring("backup", copied=True))

    report = await restore(machine.config, ignore_progress)

    assert (report.audit, report.undecided) == ("PASS", 0)
    assert report.files == {"ledger.db": "was newer than the log, and is rebuilt"}
    assert (
        machine.sql("ledger.db", "SELECT id, outcome, rules_version FROM decisions WHERE id < 80")
        == decisions
    )


async def test_the_list_of_undecided_commands_is_bounded_and_survives_an_interruption(machine, monkeypatch):
    monkeypatch.setattr(limits, "RESTORE_UNDECIDED_LISTED", 3)
    await machine.turn_ledger_back(80)
    machine.data.mark_restoring(Restoring("backup", copied=True))

    def interrupt(step, *_):
        if step == "Replaying":  # the audit follows the decisions
            raise InterruptedError

    with pytest.raises(InterruptedError):
        await restore(machine.config, interrupt)
    report = await restore(machine.config, ignore_progress)

    assert (report.audit, report.undecided) == ("PASS", 10)
    assert [command.offset for command in report.undecided_commands] == [80, 81, 82]
