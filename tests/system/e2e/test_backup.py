"""Tests `veltrix backup` and `veltrix restore --from` with a real server process.

`platform.run` runs a command and returns its exit code and output. Exit code 3 means that the command could
not use the data directory or the disk.
"""

import asyncio
import json
from pathlib import Path

import pytest

from tests.support.e2e.courses import assert_course_works, create_course
from tests.support.e2e.running import ServerProcess, key_of, person, small_disk, until
from veltrix.app.problems.storage import LATEST_BACKUP


async def test_backup_made_under_load_restores_to_a_working_platform(platform: ServerProcess, tmp_path: Path):
    key = await platform.key()
    event = await platform.open_event(key, pools=[{"key": "main", "capacity": 10_000}])
    links: list[str] = []
    stop = asyncio.Event()

    async def register(http, first_number):
        for number in range(first_number, first_number + 100_000):
            if stop.is_set():
                return
            response = await http.post(
                f"/v1/events/{event}/registrations",
                json=person(number),
                headers={"idempotency-key": key_of(number)},
            )
            assert response.status_code == 201, response.text
            links.append(response.json()["link"])

    async with platform.public() as http, asyncio.TaskGroup() as people:
        for first in range(4):
            people.create_task(register(http, 1 + first * 100_000))
        await until(lambda: len(links) > 50, "some registrations")
        links_before_backup = list(links)
        code, out = await platform.run(
            "backup", str(tmp_path / "backups"), "--keys", str(tmp_path / "keys"), "--json"
        )
        orders_during_backup = len(links) - len(links_before_backup)
        stop.set()
    assert code == 0, out
    assert orders_during_backup > 0, "nobody registered meanwhile"
    backup = json.loads(out)
    assert (backup["verdict"], backup["audit"]["verdict"]) == ("PASS", "PASS")
    assert await platform.stop() == 0

    restored = ServerProcess(tmp_path / "again")
    source_options = ("--from", backup["directory"], "--keys", backup["keys"])
    code, out = await restored.run("restore", *source_options, "--json")
    assert (code, json.loads(out)["audit"]) == (0, "PASS"), out
    code, out = await restored.run("restore", *source_options)
    assert code == 3, out
    assert "has data already" in out, out
    assert (restored.directory / LATEST_BACKUP).read_text() == f"{backup['directory']}\n"
    await restored.start()
    try:
        code, out = await restored.run("restore", *source_options)
        assert code == 3, "a running platform must block a restore"
        assert "is in use by process" in out, "a running platform must block a restore"
        async with restored.public() as http:
            for link in links_before_backup:
                assert (await http.get(f"/v1/registrations/{link}")).status_code == 200
            response = await http.post(f"/v1/events/{event}/registrations", json=person(0))
            assert response.status_code == 201
        assert len(links_before_backup) < len(await restored.export(key, event)) <= len(links) + 1
        await until(
            lambda: any(b"person0@" in mail.read_bytes() for mail in restored.mails()), "the new mail"
        )
    finally:
        assert await restored.stop() == 0


@pytest.mark.slow
async def test_restore_keeps_course_bookings_and_pass_visits(platform: ServerProcess, tmp_path: Path):
    key = await platform.key()
    course = await create_course(platform, key)
    code, out = await platform.run("backup", str(tmp_path / "backups"), "--json")
    assert code == 0, out
    assert await platform.stop() == 0
    restored = ServerProcess(tmp_path / "again")
    code, out = await restored.run("restore", "--from", json.loads(out)["directory"])
    assert code == 0, out
    await restored.start()
    try:
        async with restored.organizer(key) as client, restored.public() as http:
            await assert_course_works(course, client, http)
    finally:
        assert await restored.stop() == 0


async def test_keep_option_removes_only_older_complete_backups(
    shared_platform: ServerProcess, tmp_path: Path
):
    backups = tmp_path / "backups"
    for name in ("2020-01-01T00-00-00Z", "2020-01-02T00-00-00Z", "2020-01-03T00-00-00Z", "other"):
        (backups / name).mkdir(parents=True)
        (backups / name / "backup.json").touch()
    (backups / "2020-01-02T00-00-00Z" / "backup.json").unlink()  # incomplete
    spool = shared_platform.directory / "spool"
    spool.mkdir(exist_ok=True)
    dangling_link = spool / "gone.eml"
    dangling_link.symlink_to("nowhere")  # like a mail that is erased while the others are copied
    code, out = await shared_platform.run("backup", str(backups), "--keep", "2", "--json")
    dangling_link.unlink()
    assert code == 0, out
    new = Path(json.loads(out)["directory"]).name
    remaining = {entry.name for entry in backups.iterdir()}
    assert remaining == {"2020-01-02T00-00-00Z", "2020-01-03T00-00-00Z", "other", new}


async def test_backup_to_a_full_disk_fails_and_removes_its_partial_copy(
    shared_platform: ServerProcess, tmp_path: Path
):
    with small_disk(tmp_path / "small", mib=1) as full_disk:
        code, out = await shared_platform.run("backup", str(full_disk))
        assert code == 3
        assert "full" in out
        assert list(full_disk.iterdir()) == []
