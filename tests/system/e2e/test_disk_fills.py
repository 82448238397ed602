"""A platform whose disk is full says so in every tool, and goes on once there is room."""

from __future__ import annotations

import asyncio
import json
import os
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.support.e2e.running import START_TIMEOUT_S, Platform, small_disk, until

MIB = 24


def fill(path: Path) -> None:
    """Leave no room."""
    with path.open("wb") as file, pytest.raises(OSError, match="No space left"):
        while True:
            os.write(file.fileno(), b"x" * 4096)


@pytest.mark.timeout(300)
async def test_every_tool_names_the_full_disk(tmp_path: Path) -> None:
    """Nobody sends anything, and `/readyz` turns 503 all the same; `top`, `doctor`, `config check` and the
    log name the disk. With room again the process is ready, without a restart."""
    with small_disk(tmp_path / "disk", MIB) as disk:
        platform = Platform(disk / "data")
        await platform.start()
        async with httpx.AsyncClient(base_url=platform.url, trust_env=False, timeout=30) as client:

            async def health() -> tuple[int, dict[str, Any]]:
                answer = await client.get("/readyz")
                return answer.status_code, answer.json()

            async def turned(wanted: int) -> dict[str, Any]:
                async with asyncio.timeout(START_TIMEOUT_S):
                    while (found := await health())[0] != wanted:  # noqa: ASYNC110 - another process sends no signal
                        await asyncio.sleep(0.25)
                return found[1]

            document = await turned(200)
            async with asyncio.timeout(START_TIMEOUT_S):
                while "problems" not in document:  # the processes look at the disk every second
                    document = await turned(200)
            assert "is nearly full" in document["problems"][0]["problem"]
            fill(disk / "filler")
            document = await turned(503)
            said = f"the disk of {platform.directory} is full"
            assert document["problems"][0] == {
                "check": "disk",
                "problem": said,
                "remedy": "free some space: nothing acknowledged is lost",
            }
            assert document["checks"]["commands_accepted"] is False
            code, out = await platform.run("top", "--json", "--interval", "0.2", platform.url)
            assert (code, json.loads(out)["problems"][0]["problem"]) == (1, said)
            code, out = await platform.run("doctor", "--no-canary", "--json", "--url", platform.url)
            assert said in [look["said"] for look in json.loads(out)["looks"] if look["state"] == "ill"]
            code, out = await platform.run("config", "check", "--production", "--json")
            assert "disk_full" in [finding["code"] for finding in json.loads(out)["findings"]]
            logged = [json.loads(line) for line in platform.tail if line[:1] == "{"]
            assert [line["message"] for line in logged].count("disk_unusable") == 1
            (disk / "filler").unlink()
            await until(lambda: any("disk_usable_again" in line for line in platform.tail), "room")
            await turned(200)
        assert await platform.stop() == 0
