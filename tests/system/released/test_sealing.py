"""Tests how real processes seal the data of earlier releases, and restore a backup taken during sales."""

import json
import shutil
import sqlite3
from contextlib import closing

from tests.support.e2e.running import ServerProcess, key_of, person
from tests.support.moving.killed import KILLED, veltrix
from tests.support.paths import RELEASED
from tests.support.released.stored import ORGANIZER, Release
from veltrix.app.problems.storage import FAILED_BACKUP

SMALL_RELEASE = Release(RELEASED / "0.3.0")
DURING_SALES = Release(RELEASED / "1.2.0" / "backup-during-sales")
"""A backup by 1.2.0 while buyers ordered for one event. Its log has orders that its ledger lacks."""
SEALED_TABLES = {
    "ledger.db": ("seals", "decisions", "facts", "events", "registrations"),
    "log.db": ("seals", "sealed_batches", "records"),
}


def query(file, statement):
    with closing(sqlite3.connect(file)) as connection:
        return connection.execute(statement).fetchall()


def sealed_rows(data):
    """Return the rows, without the columns that depend on the time of a commit."""
    rows = {
        (name, table): query(data / name, f"SELECT * FROM {table} ORDER BY 1")
        for name, tables in SEALED_TABLES.items()
        for table in tables
    }
    rows["ledger.db", "decisions"] = [row[:18] for row in rows["ledger.db", "decisions"]]
    rows["ledger.db", "registrations"] = [(row[0], row[-1]) for row in rows["ledger.db", "registrations"]]
    return rows


def test_a_kill_at_any_step_of_sealing_or_rebuilding_loses_nothing(tmp_path, full):
    """The first start seals and copies the history. The second has lost its ledger, and rebuilds it."""
    stored, data = tmp_path / "stored", tmp_path / "data"
    SMALL_RELEASE.unpack_embedded(stored)

    def start(die_at=0):
        return veltrix(tmp_path, "serve", "--data", data, die_at=die_at)

    def reset():
        shutil.rmtree(data, ignore_errors=True)
        shutil.copytree(stored, data)

    for _ in ("sealing", "rebuilding"):
        reset()
        uninterrupted = start()
        assert uninterrupted.code == 0, uninterrupted.output
        expected = sealed_rows(data)
        assert expected["log.db", "seals"] == expected["ledger.db", "seals"] != []
        for change in range(1, uninterrupted.changes + 1, 1 if full else 5):
            reset()
            assert start(die_at=change).code == KILLED
            assert start().code == 0, f"killed before change {change}"
            assert sealed_rows(data) == expected, f"killed before change {change}"
        shutil.rmtree(stored)
        shutil.copytree(data, stored, ignore=shutil.ignore_patterns("ledger.db*"))


async def test_serve_shows_its_progress_and_refuses_to_rebuild_unsealed_history(tmp_path):
    server = ServerProcess(tmp_path / "data")
    SMALL_RELEASE.unpack_embedded(server.directory)
    ledger = server.directory / "ledger.db"
    ledger.rename(tmp_path / "ledger.db")
    before = {file.name: file.read_bytes() for file in server.directory.glob("*.db")}
    code, output = await server.run("serve", "--port", "0")
    assert code != 0 and "put back the newest ledger.db" in " ".join(output.split()).lower(), output
    assert {file.name: file.read_bytes() for file in server.directory.glob("*.db")} == before

    (tmp_path / "ledger.db").rename(ledger)
    await server.start()
    await server.stop()
    steps = [json.loads(line)["step"] for line in server.tail if '"preparing_history"' in line]
    assert steps == ["Sealing history", "Copying history"]
    code, output = await server.run("audit")
    assert code == 0 and "90 sealed decision(s) match their seal" in " ".join(output.split()), output


async def test_audit_and_backup_name_a_missing_ledger_and_serve_warns_as_it_rebuilds_it(tmp_path):
    server = ServerProcess(tmp_path / "data")
    await server.start()
    await server.stop()
    assert not [line for line in server.tail if '"ledger_missing"' in line]
    for file in server.directory.glob("ledger.db*"):
        file.unlink()

    for command in (["audit"], ["backup", str(tmp_path / "backups")]):
        code, output = await server.run(*command)
        text = " ".join(output.split())
        assert code != 0 and "ledger.db is missing" in text and "veltrix restore --data" in text, output
    assert "ledger.db is missing" in (server.directory / FAILED_BACKUP).read_text()

    await server.start()
    await server.stop()
    assert [json.loads(line)["level"] for line in server.tail if '"ledger_missing"' in line] == ["warning"]


async def test_a_backup_taken_during_sales_is_restored_and_lists_its_last_commands(tmp_path):
    backup, server = tmp_path / "backup", ServerProcess(tmp_path / "data")
    DURING_SALES.unpack_backup(backup)
    noted = DURING_SALES.metadata("embedded")
    [(decided,)] = query(backup / "ledger.db", "SELECT next_offset FROM partitions")
    [(logged,)] = query(backup / "log.db", "SELECT count(*) FROM records")
    assert decided < logged

    code, output = await server.run("restore", "--from", str(backup), "--json")
    assert code == 0, output
    report = json.loads(output)
    listed = report["undecided_commands"]
    assert report["undecided"] == logged - decided
    assert [(command["offset"], command["kind"], command["result"]) for command in listed] == [
        (offset, "register", "accepted") for offset in range(decided, logged)
    ]
    code, output = await ServerProcess(tmp_path / "other").run("restore", "--from", str(backup))
    assert code == 0 and all(command["subject"] in output for command in listed), output

    # The copy in the log must now carry the old history, and the listed commands must keep their results.
    for file in server.directory.glob("ledger.db*"):
        file.unlink()
    await server.start()
    try:
        key = noted["users"][ORGANIZER]["authorization"].removeprefix("Bearer ")
        async with server.organizer(key) as client:
            path = f"/v1/events/{noted['event']}/registrations"
            ordered = await client.post(path, json=person(1000), headers={"idempotency-key": key_of(1000)})
            assert ordered.status_code == 201, ordered.text
        async with server.public() as client:
            for command in listed:  # the links that the lost server gave to these buyers
                order = await client.get(f"/v1/registrations/{noted['links'][command['subject']]}")
                assert order.status_code == 200 and "confirmed" in order.text, order.text
    finally:
        await server.stop()
    code, output = await server.run("audit", "--json")
    assert (code, json.loads(output)["sealed"]) == (0, decided), output
