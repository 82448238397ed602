"""Backups and restores that are killed before any change of a file: what the next commands say leads to the
original data, or to a refusal that says how to get there."""

from __future__ import annotations

import re
import shlex
import shutil
import sqlite3
from pathlib import Path

import pytest

from tests.support.moving.killed import KILLED, Ended, veltrix
from tests.support.released.stored import RELEASES, Release

pytestmark = pytest.mark.timeout(1200)  # with --full, a command is killed over a hundred times
SAMPLES = 4
STARTS = 2  # each takes a second
_COMMAND = re.compile(r"veltrix ((?:restore|backup) .*?)(?:[.;,] |$)", re.MULTILINE)


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with `data`, a deployment, and `backups/one`, a backup of it."""
    home = tmp_path_factory.mktemp("home")
    (home / "data").mkdir()
    RELEASES[0].unpack_embedded(home / "data")
    ended = veltrix(home, "backup", home / "backups", "--data", home / "data")
    assert ended.code == 0, ended.said
    (made,) = (home / "backups").iterdir()
    made.rename(home / "backups" / "one")
    return home


def content(data: Path, source: Path) -> dict[str, object]:
    """What a restore of `source` must bring back: all that the restore does not write or add by itself."""
    found: dict[str, object] = {"master.key": (data / "master.key").read_bytes()}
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
                found[f"{name}.{table}"] = rows.fetchall()
        if name == "vault":  # each attempt adds an empty key, which marks where new key ids begin
            last_id, *_ = database.execute("SELECT * FROM source.keys ORDER BY 1 DESC").fetchone()
            found["vault.keys"] = [row for row in found["vault.keys"] if row[0] <= last_id or any(row[1])]
        database.close()
    found["log.records"] = [row for row in found["log.records"] if not _is_of_restore(row)]
    return found


def _is_of_restore(record: tuple[object, ...]) -> bool:
    kinds = (b'"kind":"adopt_rules"', b'"kind":"mark_restored"')
    return any(isinstance(value, bytes) and kind in value for value in record for kind in kinds)


def dumps(data: Path) -> dict[str, str]:
    """Tables and rows of each file, as SQL."""
    found = {}
    for file in data.glob("*.db"):
        database = sqlite3.connect(file)
        found[file.name] = "\n".join(database.iterdump())
        database.close()
    return found


def points(changes: int, *, full: bool, samples: int = SAMPLES) -> list[int]:
    """Before which changes to kill: all, or some that are spread evenly."""
    count = changes if full else min(samples, changes)
    return [1 + (2 * number + 1) * changes // (2 * count) for number in range(count)]


def suggested(ended: Ended) -> list[str]:
    """The command that a refusal names."""
    found = _COMMAND.search(ended.said)
    return shlex.split(found[1]) if found else []


def followed(home: Path, command: list[str], own: list[str]) -> Ended:
    """The last of the commands that follow from each other. Who gets no hint repeats `own`."""
    said = []
    for _ in range(5):
        ended = veltrix(home, *command)
        said.append(f"{command}: {ended.code} {ended.said}")
        if ended.code == 0:
            return ended
        command = suggested(ended) or own
    raise AssertionError("no end:\n" + "\n".join(said))


def test_a_restore_killed_anywhere_is_completed(home: Path, full: bool) -> None:
    """Whatever is run next, all data and keys are there in the end, and nothing passes before."""
    source = home / "data"
    backup, original = home / "backups" / "one", content(source, source)
    data = home / "restored"
    own = ["restore", "--from", str(backup), "--data", str(data)]
    whole = veltrix(home, *own)
    assert (whole.code, content(data, source)) == (0, original), whole.said
    others = [
        own,
        ["restore", "--data", str(data)],
        ["backup", str(home / "later"), "--data", str(data)],
        ["restore", "--new-keys", "--data", str(data)],
    ]
    for turn, number in enumerate(points(whole.changes, full=full)):
        shutil.rmtree(data)
        assert veltrix(home, *own, die_at=number).code == KILLED
        followed(home, others[turn % len(others)], own)
        assert content(data, source) == original, f"killed before change {number}"
        assert not (data / "restoring").exists()


def test_a_first_start_killed_anywhere_is_completed_by_the_next(tmp_path: Path, full: bool) -> None:
    """Nobody has to delete files that it left."""
    data = tmp_path / "data"
    start = ["serve", "--data", str(data)]
    whole = veltrix(tmp_path, *start)
    assert whole.code == 0, whole.said
    for number in points(whole.changes, full=full, samples=STARTS):
        shutil.rmtree(data)
        assert veltrix(tmp_path, *start, die_at=number).code == KILLED
        again = veltrix(tmp_path, *start)
        assert again.code == 0, f"killed before change {number}: {again.said}"


@pytest.mark.alike
@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.folder.name)
def test_an_upgrade_killed_anywhere_is_completed_by_the_next_start(
    release: Release, tmp_path: Path, full: bool
) -> None:
    """All files have the same tables and rows as without the kill, and the log still leads to the ledger."""
    settings = tmp_path / "veltrix.toml"
    beacon = f'test_beacon_key = "{key}"' if (key := release.beacon_key("embedded")) else ""
    settings.write_text(f"[http]\nprocesses = 0\n[log]\npartitions = 2\n[draws]\n{beacon}\n")
    stored, data = tmp_path / "stored", tmp_path / "data"
    stored.mkdir()
    release.unpack_embedded(stored)
    start = ["serve", "--data", str(data), "--config", str(settings)]
    shutil.copytree(stored, data)
    whole = veltrix(tmp_path, *start)
    assert whole.code == 0, whole.said
    upgraded = dumps(data)
    assert upgraded != dumps(stored)
    for number in points(whole.changes, full=full, samples=STARTS):
        shutil.rmtree(data)
        shutil.copytree(stored, data)
        assert veltrix(tmp_path, *start, die_at=number).code == KILLED
        again = veltrix(tmp_path, *start)
        assert again.code == 0, f"killed before change {number}: {again.said}"
        assert dumps(data) == upgraded, f"killed before change {number}"
    audited = veltrix(tmp_path, "audit", "--data", data, "--config", settings)
    assert audited.code == 0, audited.said


def test_a_backup_killed_anywhere_leaves_only_whole_ones(home: Path, tmp_path: Path, full: bool) -> None:
    """What has a backup's name is complete, with its keys. The next backup removes the rest, also what
    version 0.1.0 left under such names."""
    data, backups, keys = home / "data", tmp_path / "backups", tmp_path / "keys"
    own = ["backup", str(backups), "--keys", str(keys), "--keep", "1", "--data", str(data)]
    assert veltrix(home, *own).code == 0
    (before,) = backups.iterdir()
    whole = veltrix(home, *own)  # also removes an old one
    assert (whole.code, "Removed 1 older" in whole.said, before.exists()) == (0, True, False), whole.said
    for number in points(whole.changes, full=full):
        assert veltrix(home, *own, die_at=number).code == KILLED
        named = [each for each in backups.iterdir() if each.suffix != ".incomplete"]
        assert named, f"killed before change {number}: no backup is left"
        for each in named:
            assert (each / "backup.json").exists()
            assert {file.name for file in (keys / each.name).iterdir()} >= {"vault.db", "master.key"}
    left = backups / "2020-01-01T00-00-00Z"
    (keys / left.name).mkdir()
    left.mkdir()
    (left / "ledger.db").touch()
    only_keys = backups / "2020-01-02T00-00-00Z"  # of a backup that is elsewhere
    only_keys.mkdir()
    (only_keys / "vault.db").touch()
    assert veltrix(home, *own).code == 0
    (last,) = [each.name for each in backups.iterdir() if each != only_keys]
    assert [each.name for each in keys.iterdir()] == [last]
    assert last > left.name
    assert only_keys.exists()
