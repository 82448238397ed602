"""Tests that the command in the error message recovers a server whose log.db or vault.db is corrupted.

These files hold the accepted commands and the encryption keys. Each test adds a spare page to the database
and corrupts that page. The replica is the continuous off-site copy of the databases.
"""

import re
import shlex
from datetime import UTC, datetime

import pytest

from tests.support.e2e.running import key_of, person
from tests.support.replica.damage import add_spare_page, damage_spare_page
from tests.support.replica.machine import running_machine
from tests.support.replica.replicating import replicating, wait_until_caught_up
from tests.support.replica.storage import replica_settings
from veltrix.app.replica.setup import replica_of
from veltrix.cli.common.options import load_config

DATABASE_FILES = ["log.db", pytest.param("vault.db", marks=pytest.mark.slow)]


async def sell_and_stop(machine, name):
    """Add a spare page to the database, sell a ticket and stop. Return the API key and the event id."""
    add_spare_page(machine.directory / name)
    key = await machine.key()
    event = await machine.open_event(key)
    async with machine.public() as http:
        path = f"/v1/events/{event}/registrations"
        headers = {"idempotency-key": key_of(1)}
        (await http.post(path, json=person(1), headers=headers)).raise_for_status()
    if "VELTRIX_REPLICA_URL" in machine.settings:
        await machine.wait_until_replicated()
    await machine.stop()
    return key, event


def move_away(machine, advice):
    """Move the data directory aside, and return the advised commands: with a replica, and without."""
    assert f"move {machine.directory} away" in advice
    machine.directory.rename(machine.directory.with_name("old"))
    return re.findall(r"`veltrix (.+?)`", advice)


async def check_restore(machine, command, sale):
    code, out = await machine.run(*shlex.split(command))
    assert code == 0, out
    await machine.start()
    assert "person1@example.org" in str(await machine.export(*sale))


@pytest.mark.parametrize("name", DATABASE_FILES)
async def test_restart_does_not_upload_a_damaged_database_to_the_replica(tmp_path, name):
    async with running_machine(tmp_path, replica_settings(tmp_path / "replica")) as machine:
        sale = await sell_and_stop(machine, name)
        damage_spare_page(machine.directory / name)
        with pytest.raises(AssertionError, match=f"{name} is damaged") as refusal:
            await machine.start()
        command, _ = move_away(machine, str(refusal.value))
        await check_restore(machine, f"{command} --master-key {machine.saved_key}", sale)


@pytest.mark.parametrize("name", DATABASE_FILES)
async def test_failed_backup_of_a_damaged_database_advises_restoring_the_last_one(platform, tmp_path, name):
    sale = await sell_and_stop(platform, name)
    back_up = "backup", str(tmp_path / "backups")
    await platform.run(*back_up)
    (backup,) = (tmp_path / "backups").iterdir()
    damage_spare_page(platform.directory / name)
    _, command = move_away(platform, (await platform.run(*back_up))[1])
    await check_restore(platform, command.replace("BACKUP", str(backup)), sale)


@pytest.mark.parametrize("name", DATABASE_FILES)
async def test_damaged_replica_advises_restoring_an_earlier_time(tmp_path, monkeypatch, name):
    """The test uploads the damage with a full copy, as the daily snapshot could."""
    async with running_machine(tmp_path, replica_settings(tmp_path / "replica")) as machine:
        sale = await sell_and_stop(machine, name)
        earlier = datetime.now(UTC).isoformat()
        damage_spare_page(machine.directory / name)
        for variable, value in machine.environment().items():
            monkeypatch.setenv(variable, value)
        with replicating(replica_of(load_config(None).config)) as replicator:
            await wait_until_caught_up(replicator)
        machine.directory.rename(tmp_path / "old")
        _, refusal = await machine.run("restore", "--replica", "--master-key", str(machine.saved_key))
        command = refusal.partition("run: veltrix ")[2].replace("TIME", earlier)
        await check_restore(machine, f"{command} --master-key {machine.saved_key}", sale)
