"""Tests the backup, the restore and the repair of data in which a real server of 1.1.0 lost VAT histories.

Each recorded event sold and invoiced two tickets of €119 at 19%. Events `a` and `b` then sold one at 7%, for
later sales only, and `c` corrected all sales to 7%. After a restart, `b` checked an earlier buyer in, and `b`
and `c` were edited. The audit of 1.1.0 fails on this data.
"""

import asyncio

import httpx

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import ServerProcess
from tests.support.paths import RELEASED
from tests.support.platform import growing_pauses_s
from tests.support.released.stored import ORGANIZER, Release

RECORDING = Release(RELEASED / "1.1.0" / "lost-vat")


async def reported_vat(client, events):
    reports = {name: await client.get(f"/v1/events/{event}/report") for name, event in events.items()}
    return {name: report.json()["tickets"][0]["tax_minor"] for name, report in reports.items()}


async def test_data_with_lost_vat_is_backed_up_restored_and_repaired(tmp_path):
    old, new = ServerProcess(tmp_path / "old"), ServerProcess(tmp_path / "new")
    RECORDING.unpack_embedded(old.directory)
    noted = RECORDING.metadata("embedded")
    code, output = await old.run("backup", str(tmp_path / "backups"))
    assert code == 0, output

    (backup,) = (tmp_path / "backups").iterdir()
    code, output = await new.run("restore", "--from", str(backup))
    assert code == 0, output
    await new.start()
    try:
        async with (
            httpx.AsyncClient(base_url=new.url, headers=noted["users"][ORGANIZER], trust_env=False) as client,
            asyncio.timeout(HANG_TIMEOUT_S),
        ):
            for pause_s in growing_pauses_s():
                if await reported_vat(client, noted["events"]) == noted["vat_minor_before_restart"]:
                    break
                await asyncio.sleep(pause_s)
    finally:
        await new.stop()
    code, output = await new.run("audit")
    assert code == 0, output
