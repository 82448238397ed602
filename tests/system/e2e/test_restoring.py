"""Tests a real server after some of its database files were lost or replaced by older copies.

`log.db` holds the commands, `ledger.db` the decisions on them, `vault.db` the keys that encrypt personal
data, and `notices.db` the mail queue. Erasures must stay in force, missing decisions must be replayed, and
mails must not be repeated. `follow_advice` runs the repair command that the server suggests.
"""

from __future__ import annotations

import json
import shutil
import sqlite3
from pathlib import Path
from typing import Any

from tests.support.e2e.running import ServerProcess, key_of, person, until
from tests.support.replica.advice import follow_advice

EMAIL = "person1@example.org"


def _vault_key_ids(directory: Path) -> set[str]:
    """Return the ids of the keys in the vault."""
    database = sqlite3.connect(f"file:{directory / 'vault.db'}?mode=ro", uri=True)
    try:
        return {key for (key,) in database.execute("SELECT id FROM keys WHERE key IS NOT NULL")}
    finally:
        database.close()


async def _register(platform: ServerProcess, event: str, *numbers: int) -> list[str]:
    """Register these persons; returns their links."""
    links = []
    async with platform.public() as http:
        for number in numbers:
            response = await http.post(
                f"/v1/events/{event}/registrations",
                json=person(number),
                headers={"idempotency-key": key_of(number)},
            )
            assert response.status_code == 201, response.text
            links.append(response.json()["link"])
    return links


async def _erase(platform: ServerProcess, key: str, event: str) -> None:
    async with platform.organizer(key) as client:
        response = await client.post(f"/v1/events/{event}/erasures", json={"email": EMAIL})
        assert response.is_success, response.text


def _decision_fields(rows: list[dict[str, Any]]) -> list[tuple[object, ...]]:
    """Return the export fields that do not depend on keys, which an older vault may lack."""
    return [tuple(row[name] for name in ("id", "status", "arrival", "decided_at", "version")) for row in rows]


def _back_up(platform: ServerProcess, *names: str) -> Path:
    """Copy the named files of a stopped platform, and return the backup directory."""
    directory = platform.directory.parent / "backup"
    directory.mkdir()
    for name in names:
        shutil.copy(platform.directory / name, directory / name)
    return directory


def _restore_files(platform: ServerProcess, backup: Path) -> None:
    for file in backup.iterdir():
        for suffix in ("-wal", "-shm"):
            (platform.directory / f"{file.name}{suffix}").unlink(missing_ok=True)
        shutil.copy(file, platform.directory / file.name)


async def test_restoring_an_older_vault_does_not_undo_an_erasure(platform: ServerProcess) -> None:
    key = await platform.key()
    event = await platform.open_event(key)
    erased_link, other_link = await _register(platform, event, 1, 2)
    assert await platform.stop() == 0
    backup = _back_up(platform, "vault.db")
    await platform.start()
    await _erase(platform, key, event)
    assert await platform.stop() == 0
    (erased_key,) = _vault_key_ids(backup) - _vault_key_ids(platform.directory)
    _restore_files(platform, backup)
    assert erased_key in _vault_key_ids(platform.directory)
    await follow_advice(platform)
    await platform.start()
    async with platform.public() as http:
        registration = (await http.get(f"/v1/registrations/{erased_link}")).json()
        assert (registration["erased"], registration["contact"]) == (True, None)
        assert "person2@example.org" in (await http.get(f"/v1/registrations/{other_link}")).text
    assert await platform.stop() == 0
    assert erased_key not in _vault_key_ids(platform.directory)


async def test_restoring_an_older_ledger_and_vault_replays_the_erasure_from_the_log(
    platform: ServerProcess,
) -> None:
    """The audit then reports the two later orders, whose keys the older vault lacks."""
    key = await platform.key()
    event = await platform.open_event(key)
    (erased_link,) = await _register(platform, event, 1)
    assert await platform.stop() == 0
    backup = _back_up(platform, "vault.db", "ledger.db")
    await platform.start()
    await _register(platform, event, 2, 3)
    await _erase(platform, key, event)
    before = _decision_fields(await platform.export(key, event))
    assert await platform.stop() == 0
    _restore_files(platform, backup)
    await follow_advice(platform)
    await platform.start()
    async with platform.public() as http:
        registration = (await http.get(f"/v1/registrations/{erased_link}")).json()
        assert (registration["erased"], registration["contact"]) == (True, None)
    assert _decision_fields(await platform.export(key, event)) == before
    code, out = await platform.run("audit", "--json")
    audit = json.loads(out)
    assert code == 1, out
    assert audit["difference"] is None, out
    assert audit["journal"]["problems"] == [], out
    assert [loss["owner"] for loss in audit["vault"]["losses"]] == ["person", "person"]


async def test_mails_of_replayed_decisions_are_held_until_the_operator_sends_them(
    platform: ServerProcess,
) -> None:
    key = await platform.key()
    event = await platform.open_event(key)
    await _register(platform, event, 1)
    await until(lambda: len(platform.mails()) == 1, "the first mail")
    assert await platform.stop() == 0
    backup = _back_up(platform, "ledger.db", "notices.db")
    await platform.start()
    await _register(platform, event, 2, 3)
    await until(lambda: len(platform.mails()) == 3, "all mails")
    assert await platform.stop() == 0
    _restore_files(platform, backup)
    for mail in platform.mails():
        mail.unlink()
    code, out = await platform.run("restore", "--json")
    assert code == 0, out
    report = json.loads(out)
    assert (report["verdict"], report["audit"], report["decided"]) == ("PASS", "PASS", {"0": 2})
    assert (report["held"], report["unplanned"]) == (
        0,
        2,
    )  # The two mails are not queued yet ("unplanned"). They will be held as soon as they are.
    await platform.start()
    (link,) = await _register(platform, event, 4)
    assert link
    await until(lambda: len(platform.mails()) == 1, "the mail for the new registration")
    assert b"person4@example.org" in platform.mails()[0].read_bytes()
    assert await platform.stop() == 0
    code, out = await platform.run("restore", "--held-notices", "show", "--json")
    assert json.loads(out)["notices"] == 2
    code, out = await platform.run("restore", "--held-notices", "send", "--json")
    assert (code, json.loads(out)["notices"]) == (0, 2)
    await platform.start()
    await until(lambda: len(platform.mails()) == 3, "the mails that were held")


async def test_lost_ledger_is_rebuilt_from_the_log_without_resending_mails(platform: ServerProcess) -> None:
    key = await platform.key()
    event = await platform.open_event(key)
    await _register(platform, event, 1, 2)
    await until(lambda: len(platform.mails()) == 2, "the mails")
    before = _decision_fields(await platform.export(key, event))
    assert await platform.stop() == 0
    for lost in [*platform.directory.glob("ledger.db*"), *platform.directory.glob("notices.db*")]:
        lost.unlink()
    for mail in platform.mails():
        mail.unlink()
    code, out = await platform.run("restore", "--json")
    assert code == 0, out
    assert json.loads(out)["unplanned"] > 0
    await platform.start()
    await _register(platform, event, 3)
    await until(lambda: len(platform.mails()) == 1, "the mail for the new registration")
    assert b"person3@example.org" in platform.mails()[0].read_bytes()
    assert _decision_fields(await platform.export(key, event))[: len(before)] == before


async def test_server_refuses_to_start_until_an_interrupted_restore_is_completed(
    platform: ServerProcess,
) -> None:
    """Otherwise mails could be sent from half-restored data."""
    assert await platform.stop() == 0
    (platform.directory / "restoring").touch()
    code, out = await platform.run("serve", "--port", "0")
    assert code == 3, out
    assert "veltrix restore" in out, out
    code, out = await platform.run("restore")
    assert code == 0, out
    await platform.start()


async def test_lost_log_is_replaced_by_a_new_generation_that_keeps_links_and_order(
    platform: ServerProcess, tmp_path: Path
) -> None:
    """An arrival number is "generation.offset". Only the fourth order is in the new log, generation 1."""
    key = await platform.key()
    event = await platform.open_event(key, pools=[{"key": "main", "capacity": 2}])
    links = await _register(platform, event, 1, 2, 3)
    assert await platform.stop() == 0
    for file in platform.directory.glob("log.db*"):
        file.unlink()
    code, out = await platform.run("restore")
    assert code == 3, out
    assert "--new-log" in out, out
    code, out = await platform.run("restore", "--new-log", "--json")
    assert code == 0, out
    assert json.loads(out)["generation"] == 1
    await platform.start()
    assert await _register(platform, event, 1, 2, 3, 4) == [*links, *(await _register(platform, event, 4))]
    async with platform.public() as http:
        cancelled = await http.post(
            f"/v1/registrations/{links[0]}/cancel", headers={"idempotency-key": key_of(100)}
        )
        assert cancelled.status_code == 200, cancelled.text
    rows = await platform.export(key, event)
    assert [row["status"] for row in rows] == ["cancelled", "confirmed", "confirmed", "waitlisted"]
    assert [row["arrival"].split(".")[0] for row in rows] == ["0", "0", "0", "1"]
    assert await platform.stop() == 0
    code, out = await platform.run("restore", "--new-log")
    assert code == 3, out
    assert "belongs to this ledger" in out, out
    code, out = await platform.run("audit")
    assert code == 0, out
    assert "lead to its checkpoint" in out, out
    code, out = await platform.run("backup", str(tmp_path / "backups"))
    assert code == 0, out
    assert "VERDICT PASS" in out, out
    assert len(list((tmp_path / "backups").glob("*Z/backup.json"))) == 1
