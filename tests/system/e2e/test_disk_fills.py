"""Tests that a running server reports a full disk in every tool, and recovers when space is freed.

In the JSON of `veltrix doctor`, `looks` are the checks, `said` is a check's message, and `ill` means failed.
"""

from __future__ import annotations

import asyncio
import json
import os
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.support.access_kinds import Site
from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import ServerProcess, small_disk, until

DISK_MIB = 24


def fill(path: Path) -> None:
    """Write to `path` until the disk is full."""
    with path.open("wb") as file, pytest.raises(OSError, match="No space left"):
        while True:
            os.write(file.fileno(), b"x" * 4096)


async def test_every_tool_names_the_full_disk(tmp_path: Path) -> None:
    """`/readyz` turns 503 even without traffic, and recovers without a restart."""
    with small_disk(tmp_path / "disk", DISK_MIB) as disk:
        platform = ServerProcess(disk / "data")
        await platform.start()
        async with httpx.AsyncClient(base_url=platform.url, trust_env=False, timeout=30) as client:

            async def health() -> tuple[int, dict[str, Any]]:
                response = await client.get("/readyz")
                return response.status_code, response.json()

            async def wait_for_status(wanted: int) -> dict[str, Any]:
                async with asyncio.timeout(HANG_TIMEOUT_S):
                    while (result := await health())[0] != wanted:  # noqa: ASYNC110 - another process sends no signal
                        await asyncio.sleep(0.25)
                return result[1]

            document = await wait_for_status(200)
            async with asyncio.timeout(HANG_TIMEOUT_S):
                while "problems" not in document:  # the processes look at the disk every second
                    document = await wait_for_status(200)
            assert "is nearly full" in document["problems"][0]["problem"]
            fill(disk / "filler")
            document = await wait_for_status(503)
            problem = f"the disk of {platform.directory} is full"
            assert document["problems"][0] == {
                "check": "disk",
                "problem": problem,
                "remedy": "free some space: nothing acknowledged is lost "
                "(until then, do not restart Veltrix: members still print lists)",
            }
            assert document["checks"]["commands_accepted"] is False
            code, out = await platform.run("top", "--json", "--interval", "0.2", platform.url)
            assert (code, json.loads(out)["problems"][0]["problem"]) == (1, problem)
            code, out = await platform.run("doctor", "--no-canary", "--json", "--url", platform.url)
            assert problem in [check["said"] for check in json.loads(out)["looks"] if check["state"] == "ill"]
            code, out = await platform.run("config", "check", "--production", "--json")
            assert "disk_full" in [finding["code"] for finding in json.loads(out)["findings"]]
            logged = [json.loads(line) for line in platform.tail if line[:1] == "{"]
            assert [line["message"] for line in logged].count("disk_unusable") == 1
            (disk / "filler").unlink()
            await until(lambda: any("disk_usable_again" in line for line in platform.tail), "room")
            await wait_for_status(200)
        assert await platform.stop() == 0


async def test_the_doors_list_and_exports_work_while_the_only_disk_is_full(tmp_path: Path) -> None:
    """The search and the documents are made by processes that start only now, and need temporary files."""
    with small_disk(tmp_path / "disk", DISK_MIB) as disk:
        platform = ServerProcess(disk / "data")
        platform.settings["TMPDIR"] = str(disk)
        await platform.start()
        try:
            site = Site(platform.public, await platform.key())
            await site.open_event()
            _, email = await site.order()
            cookie = await site.submit((await site.invite("owner"))[1])
            fill(disk / "filler")
            event = f"/events/{site.event}"
            people = await site.send("GET", f"/console{event}/people?q=buyer", cookie=cookie)
            assert email in people.text
            starts = {
                "attendance-list": b"%PDF",
                "export?format=readable": b"PK",
                "export?format=csv": b"id,",
            }
            for path, start in starts.items():
                response = await site.send("GET", f"/v1{event}/{path}", site.key)
                assert response.content.startswith(start), (path, response.text, platform.tail)
        finally:
            await platform.stop()
