"""`veltrix doctor` on a healthy and on a broken platform.

Its checks ("looks") end as well, poor (a warning), ill (a failure) or unseen (skipped). The canary is a trial
registration.
"""

from __future__ import annotations

import json
import sqlite3
from typing import Any

from tests.support.e2e.running import ServerProcess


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
    assert "veltrix-doctor" not in (await platform.run("key", "list"))[1]
    code, out = await platform.run("doctor", "--url", platform.url, "--no-canary")
    assert code == 0
    assert "The deployment works" in out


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
