"""Tests that startup detects a missing, outdated or damaged database file and suggests a working repair.

`log.db` holds the commands, `ledger.db` the state that results from them, and `notices.db` the mail queue.
`follow_advice` runs the suggested command.
"""

import json
import shutil

import pytest

from tests.support.e2e.running import key_of, person, until
from tests.support.replica.advice import follow_advice


async def register(platform, event, number):
    async with platform.public() as http:
        path = f"/v1/events/{event}/registrations"
        headers = {"idempotency-key": key_of(number)}
        (await http.post(path, json=person(number), headers=headers)).raise_for_status()
    await until(lambda: bool(platform.mails(f"person{number}@")), "the mail")


async def invite(platform, key, event, name):
    async with platform.organizer(key) as organizer:
        invitees = {"addresses": f"{name}@example.org"}
        (await organizer.post(f"/v1/events/{event}/invitations", json=invitees)).raise_for_status()
    await until(lambda: bool(platform.mails(f"{name}@")), "the invitation")


async def back_up_then_add_data(platform, tmp_path):
    key = await platform.key()
    event = await platform.open_event(key)
    await register(platform, event, 1)
    await platform.run("backup", str(tmp_path / "backups"), "--no-audit")
    await register(platform, event, 2)
    await invite(platform, key, event, "first")
    await platform.stop()
    shutil.rmtree(platform.directory / "spool")
    return key, event, next((tmp_path / "backups").iterdir())


async def check_that_only_new_mail_is_sent(platform, key, event):
    await platform.start()
    await register(platform, event, 3)
    await invite(platform, key, event, "second")
    assert len(platform.mails()) == 2


@pytest.mark.parametrize(
    ("names", "damage", "orders"),
    [
        ("notices.db members.db", "without a backup", 3),
        ("documents.db", "damaged", 3),
        ("log.db", "older", 3),
        pytest.param("access.db notices.db", "missing", 3, marks=pytest.mark.slow),
        pytest.param("outreach.db", "older", 3, marks=pytest.mark.slow),
        pytest.param("ledger.db", "damaged", 3, marks=pytest.mark.slow),
        pytest.param("log.db ledger.db", "older", 2, marks=pytest.mark.slow),
    ],
)
async def test_suggested_command_repairs_the_database_without_resending_mails(
    platform, tmp_path, names, damage, orders
):
    """One order precedes the backup, one follows it, and one follows the repair.

    The second order is lost only if both the log and the ledger are older.
    """
    key, event, backup = await back_up_then_add_data(platform, tmp_path)
    for name in names.split():
        for file in platform.directory.glob(f"{name}*"):
            file.unlink()
        if damage == "older":
            shutil.copy(backup / name, platform.directory)
        elif damage == "damaged":
            (platform.directory / name).write_bytes((backup / name).read_bytes()[:100] + b"x" * 8_092)
    if damage == "without a backup":
        shutil.rmtree(backup)
    refusal, _ = await follow_advice(platform)
    assert names.split()[0] in refusal
    await check_that_only_new_mail_is_sent(platform, key, event)
    assert len(await platform.export(key, event)) == orders


async def test_files_that_are_newer_than_the_log_are_reconciled(platform, tmp_path):
    """The ledger is rebuilt from the older log.

    Mails recorded for lost orders must not suppress new mails.
    """
    key, event, backup = await back_up_then_add_data(platform, tmp_path)
    for file in (*platform.directory.glob("ledger.db*"), *platform.directory.glob("notices.db*")):
        shutil.copy(file, backup)
    shutil.rmtree(platform.directory)
    shutil.rmtree(backup / "spool")
    report = json.loads((await platform.run("restore", "--from", str(backup), "--json"))[1])
    assert (report["verdict"], list(report["files"])) == ("PASS", ["ledger.db"])
    await check_that_only_new_mail_is_sent(platform, key, event)
