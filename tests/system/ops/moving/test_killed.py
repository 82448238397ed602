"""Kills backups, restores, first starts and upgrades just before their nth file system change (`die_at=n`).

An uninterrupted run first counts the changes. After each kill, the next command must recover the data, or
refuse and suggest a command that does. The data directories are recordings of earlier releases.
"""

from __future__ import annotations

import re
import shlex
import shutil
import sqlite3
from pathlib import Path

import pytest

from tests.support.moving.killed import KILLED, CommandResult, veltrix
from tests.support.released.stored import RELEASES, Release

KILL_POINT_COUNT = 4
START_KILL_POINT_COUNT = 2  # each takes a second
_COMMAND = re.compile(r"veltrix ((?:restore|backup) .*?)(?:[.;,] |$)", re.MULTILINE)


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with `data`, a deployment, and `backups/one`, a backup of it."""
    home = tmp_path_factory.mktemp("home")
    (home / "data").mkdir()
    RELEASES[0].unpack_embedded(home / "data")
    result = veltrix(home, "backup", home / "backups", "--data", home / "data")
    assert result.code == 0, result.output
    (backup,) = (home / "backups").iterdir()
    backup.rename(home / "backups" / "one")
    return home


def restorable_content(data: Path, source: Path) -> dict[str, object]:
    """Return the content of `data` that must equal `source`, without the rows that a restore adds itself."""
    contents: dict[str, object] = {"master.key": (data / "master.key").read_bytes()}
    for name in ("log", "vault", "access", "outreach"):
        database = sqlite3.connect(f"file:{data / name}.db?mode=ro", uri=True)
        database.execute("ATTACH ? AS source", (f"file:{source / name}.db?mode=ro",))
        tables = database.execute(
            "SELECT name FROM source.sqlite_master WHERE type = 'table' ORDER BY 1"
        ).fetchall()
        for (table,) in tables:
            if table != "master_key":
                columns = ", ".join(row[1] for row in database.execute(f"PRAGMA source.table_info({table})"))
                rows = database.execute(f"SELECT {columns} FROM main.{table} ORDER BY 1, 2")
                contents[f"{name}.{table}"] = rows.fetchall()
        if name == "vault":  # each attempt adds an empty key, which marks where new key ids begin
            last_id, *_ = database.execute("SELECT * FROM source.keys ORDER BY 1 DESC").fetchone()
            contents["vault.keys"] = [
                row for row in contents["vault.keys"] if row[0] <= last_id or any(row[1])
            ]
        database.close()
    contents["log.records"] = [row for row in contents["log.records"] if not _is_written_by_restore(row)]
    return contents


def _is_written_by_restore(record: tuple[object, ...]) -> bool:
    kinds = (b'"kind":"adopt_rules"', b'"kind":"mark_restored"')
    return any(isinstance(value, bytes) and kind in value for value in record for kind in kinds)


def sql_dumps(data: Path) -> dict[str, str]:
    """Return an SQL dump of each database file."""
    sql_by_file = {}
    for file in data.glob("*.db"):
        database = sqlite3.connect(file)
        sql_by_file[file.name] = "\n".join(database.iterdump())
        database.close()
    return sql_by_file


def kill_points(changes: int, *, full: bool, samples: int = KILL_POINT_COUNT) -> list[int]:
    """Return the numbers of the changes before which to kill: all, or an evenly spread sample."""
    count = changes if full else min(samples, changes)
    return [1 + (2 * number + 1) * changes // (2 * count) for number in range(count)]


def suggested_command(result: CommandResult) -> list[str]:
    """Return the command that an error message suggests, or an empty list."""
    match = _COMMAND.search(result.output)
    return shlex.split(match[1]) if match else []


def follow_suggestions(home: Path, command: list[str], fallback: list[str]) -> CommandResult:
    """Run `command`, then each suggested command (or `fallback`), until one succeeds."""
    transcript = []
    for _ in range(5):
        result = veltrix(home, *command)
        transcript.append(f"{command}: {result.code} {result.output}")
        if result.code == 0:
            return result
        command = suggested_command(result) or fallback
    raise AssertionError("no command succeeded:\n" + "\n".join(transcript))


def test_a_restore_killed_anywhere_is_completed(home: Path, full: bool) -> None:
    """All data and keys are restored, whichever command the operator runs next."""
    source = home / "data"
    backup = home / "backups" / "one"
    original = restorable_content(source, source)
    data = home / "restored"
    original_command = ["restore", "--from", str(backup), "--data", str(data)]
    uninterrupted = veltrix(home, *original_command)
    assert (uninterrupted.code, restorable_content(data, source)) == (0, original), uninterrupted.output
    next_commands = [
        original_command,
        ["restore", "--data", str(data)],
        ["backup", str(home / "later"), "--data", str(data)],
        ["restore", "--new-keys", "--data", str(data)],
    ]
    for attempt, change_number in enumerate(kill_points(uninterrupted.changes, full=full)):
        shutil.rmtree(data)
        assert veltrix(home, *original_command, die_at=change_number).code == KILLED
        follow_suggestions(home, next_commands[attempt % len(next_commands)], original_command)
        assert restorable_content(data, source) == original, f"killed before change {change_number}"
        assert not (data / "restoring").exists()


def test_a_first_start_killed_anywhere_is_completed_by_the_next(tmp_path: Path, full: bool) -> None:
    data = tmp_path / "data"
    serve_command = ["serve", "--data", str(data)]
    uninterrupted = veltrix(tmp_path, *serve_command)
    assert uninterrupted.code == 0, uninterrupted.output
    for change_number in kill_points(uninterrupted.changes, full=full, samples=START_KILL_POINT_COUNT):
        shutil.rmtree(data)
        assert veltrix(tmp_path, *serve_command, die_at=change_number).code == KILLED
        retry = veltrix(tmp_path, *serve_command)
        assert retry.code == 0, f"killed before change {change_number}: {retry.output}"


@pytest.mark.alike
@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.folder.name)
def test_an_upgrade_killed_anywhere_is_completed_by_the_next_start(
    release: Release, tmp_path: Path, full: bool
) -> None:
    """All files end up with the same tables and rows as without the kill, and the audit passes."""
    settings = tmp_path / "veltrix.toml"
    beacon = f'test_beacon_key = "{key}"' if (key := release.beacon_key("embedded")) else ""
    settings.write_text(f"[http]\nprocesses = 0\n[log]\npartitions = 2\n[draws]\n{beacon}\n")
    released_data = tmp_path / "stored"
    data = tmp_path / "data"
    released_data.mkdir()
    release.unpack_embedded(released_data)
    serve_command = ["serve", "--data", str(data), "--config", str(settings)]
    shutil.copytree(released_data, data)
    uninterrupted = veltrix(tmp_path, *serve_command)
    assert uninterrupted.code == 0, uninterrupted.output
    upgraded = sql_dumps(data)
    assert upgraded != sql_dumps(released_data)
    for change_number in kill_points(uninterrupted.changes, full=full, samples=START_KILL_POINT_COUNT):
        shutil.rmtree(data)
        shutil.copytree(released_data, data)
        assert veltrix(tmp_path, *serve_command, die_at=change_number).code == KILLED
        retry = veltrix(tmp_path, *serve_command)
        assert retry.code == 0, f"killed before change {change_number}: {retry.output}"
        assert sql_dumps(data) == upgraded, f"killed before change {change_number}"
    audited = veltrix(tmp_path, "audit", "--data", data, "--config", settings)
    assert audited.code == 0, audited.output


def test_a_backup_killed_anywhere_leaves_only_whole_ones(home: Path, tmp_path: Path, full: bool) -> None:
    """A directory without the `.incomplete` suffix is a complete backup with its keys.

    The next backup removes partial ones, including those that version 0.1.0 left without the suffix.
    """
    data = home / "data"
    backups = tmp_path / "backups"
    keys = tmp_path / "keys"
    original_command = ["backup", str(backups), "--keys", str(keys), "--keep", "1", "--data", str(data)]
    assert veltrix(home, *original_command).code == 0
    (first_backup,) = backups.iterdir()
    uninterrupted = veltrix(home, *original_command)  # also removes an old one
    assert uninterrupted.code == 0, uninterrupted.output
    assert "Removed 1 older" in uninterrupted.output, uninterrupted.output
    assert not first_backup.exists(), uninterrupted.output
    for change_number in kill_points(uninterrupted.changes, full=full):
        assert veltrix(home, *original_command, die_at=change_number).code == KILLED
        complete = [backup for backup in backups.iterdir() if backup.suffix != ".incomplete"]
        assert complete, f"killed before change {change_number}: no backup is left"
        for backup in complete:
            assert (backup / "backup.json").exists()
            assert {file.name for file in (keys / backup.name).iterdir()} >= {"vault.db", "master.key"}
    leftover = backups / "2020-01-01T00-00-00Z"
    (keys / leftover.name).mkdir()
    leftover.mkdir()
    (leftover / "ledger.db").touch()
    only_keys = backups / "2020-01-02T00-00-00Z"  # the keys of a backup stored elsewhere
    only_keys.mkdir()
    (only_keys / "vault.db").touch()
    assert veltrix(home, *original_command).code == 0
    (newest_name,) = [backup.name for backup in backups.iterdir() if backup != only_keys]
    assert [backup.name for backup in keys.iterdir()] == [newest_name]
    assert newest_name > leftover.name
    assert only_keys.exists()
