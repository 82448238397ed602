"""`veltrix doctor` on a healthy and on a broken platform.

Its checks ("looks") end as well, poor (a warning), ill (a failure) or unseen (skipped). The canary is a trial
registration.
"""

from __future__ import annotations

import json
import sqlite3
from typing import Any

import httpx

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import ServerProcess
from tests.support.engines import free_port


async def run_doctor(platform: ServerProcess, *arguments: str) -> tuple[int, dict[str, dict[str, Any]]]:
    """Return the exit code and the checks by name."""
    code, out = await platform.run("doctor", "--json", *arguments)
    document = json.loads(out)
    assert document["ok"] == (code == 0)
    return code, {check["name"]: check for check in document["looks"]}


async def test_healthy_platform_passes_with_only_the_expected_warnings(platform: ServerProcess) -> None:
    code, checks = await run_doctor(platform, "--url", platform.url)
    assert code == 0, checks
    warnings = {name: check["state"] for name, check in checks.items() if check["state"] != "well"}
    assert warnings == dict.fromkeys(("replica.url", "alerts", "canary: its notice"), "poor")
    assert checks["rules version"]["state"] == "well"
    assert {name for name in checks if name.startswith("canary: ")} == {
        "canary: an event",
        "canary: a registration",
        "canary: its notice",
        "canary: its end",
    }
    [mail, *_] = platform.mails()
    assert b"Canary" in mail.read_bytes()
    assert "veltrix-canary" not in (await platform.run("key", "list"))[1]
    code, out = await platform.run("doctor", "--url", platform.url, "--no-canary")
    assert code == 0
    assert "The deployment works" in out


async def test_deployment_is_not_said_to_work_unless_its_public_address_answers(platform, tmp_path) -> None:
    file = tmp_path / "veltrix.toml"
    for is_probed in ("true", "false"):
        file.write_text(
            f'http.public_url = "https://127.0.0.1:{free_port()}"\nalerts.probe_public_url = {is_probed}'
        )
        code, out = await platform.run("doctor", "--config", str(file), "--url", platform.url, "--no-canary")
        assert code == 0
        assert "was not reached at its public address" in out and "The deployment works" not in out


async def test_alias_of_the_former_doctor_cannot_become_an_organizer(platform: ServerProcess) -> None:
    headers = {"authorization": f"Bearer {await platform.key('veltrix-doctor')}"}
    async with httpx.AsyncClient(
        base_url=platform.url, headers=headers, trust_env=False, timeout=HANG_TIMEOUT_S
    ) as client:
        assert (await client.put("/v1/branding", json={"alias": "jazz"})).is_success
    for command in (("key", "create"), ("member", "invite")):
        code, out = await platform.run(*command, "--organizer", "jazz")
        assert code == 2 and "is an alias" in out


async def test_broken_platform_fails_with_remedies_and_skips_the_canary(platform: ServerProcess) -> None:
    url = platform.url
    assert await platform.stop() == 0
    database = sqlite3.connect(platform.directory / "ledger.db")
    database.execute("DROP INDEX one_per_email")
    database.commit()
    database.close()
    (platform.directory / "master.key").chmod(0o644)
    code, checks = await run_doctor(platform, "--url", url)
    assert code == 1
    failed = {name for name, check in checks.items() if check["state"] == "ill"}
    assert failed == {
        "registration",
        "data",  # unusable, because the master key is refused
        "constraints of the ledger",
        f"{platform.directory / 'master.key'} (secrets.master_key_file)",
    }
    assert checks["canary"]["state"] == "unseen"
    assert all(check["remedy"] for check in checks.values() if check["state"] != "well")
    code, out = await platform.run("doctor", "--url", url)
    assert code == 1
    assert "has problems" in out and "Traceback" not in out
