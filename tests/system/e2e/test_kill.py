"""Tests that acknowledged registrations survive kill -9 of a real server at any instant.

A 202 response acknowledges that a request is in the log, and a 201 or 409 carries its decision. `arrival` is
the request's position in the log, as "generation.offset". The sample event has 100 seats.
"""

from __future__ import annotations

import asyncio
import json
import os
import random
import sys
from typing import Any

import httpx
import pytest

from tests.support.e2e.running import ServerProcess, key_of, person, until

HTTP_PROCESSES = "VELTRIX_HTTP_PROCESSES"
"""The variable for the number of HTTP worker processes. With 0, the whole server is one process."""
ROUNDS = int(os.environ.get("VELTRIX_TEST_KILLS", "6"))
CLIENTS = 24


class Crowd:
    """People who register one after the other, and try again with the same key until they are answered."""

    def __init__(self, platform: ServerProcess, event: str, seed: int) -> None:
        self.platform = platform
        self.event = event
        self.random = random.Random(seed)
        self.next_number = 0
        self.acknowledged: dict[int, dict[str, Any]] = {}
        self.decisions: dict[int, dict[str, Any]] = {}
        self.server_up = asyncio.Event()
        self.stop = asyncio.Event()

    async def wait_for_decisions(self, count: int) -> None:
        await until(lambda: len(self.decisions) >= count, f"{count} answers")

    async def run_client(self) -> None:
        """Register people one at a time until stopped, always finishing the current person."""
        while not self.stop.is_set():
            number, self.next_number = self.next_number, self.next_number + 1
            await self._register_until_decided(number)

    async def _register_until_decided(self, number: int) -> None:
        while number not in self.decisions:
            await self.server_up.wait()
            preference = self.random.choice(["wait=10", "respond-async"])
            if number in self.acknowledged:
                preference = "wait=10"
            try:
                async with self.platform.public() as http:
                    response = await http.post(
                        f"/v1/events/{self.event}/registrations",
                        json=person(number),
                        headers={"idempotency-key": key_of(number), "prefer": preference},
                    )
            except httpx.HTTPError:
                await asyncio.sleep(0)  # the server died; the loop waits for its restart
                continue
            assert response.status_code in (201, 202, 409, 503), response.text
            if response.status_code == 202:
                self.acknowledged.setdefault(number, response.json())
            elif response.status_code != 503:
                self.decisions[number] = response.json()


@pytest.mark.alike  # the second case runs only with --full
@pytest.mark.parametrize(
    "platform", [{HTTP_PROCESSES: "2"}, {HTTP_PROCESSES: "0"}], indirect=True, ids=["several", "one"]
)
async def test_acknowledged_commands_survive_kill_9(platform: ServerProcess) -> None:
    """The platform is killed at random moments under load, and nothing acknowledged is lost, duplicated or
    reordered.

    HTTP and notice workers are also killed individually.
    """
    seed = int(os.environ.get("VELTRIX_TEST_SEED", str(random.SystemRandom().randrange(10**6))))
    sys.stdout.write(f"seed {seed}, {ROUNDS} kills\n")
    rng = random.Random(seed)
    key = await platform.key()
    event = await platform.open_event(key)
    crowd = Crowd(platform, event, seed)
    crowd.server_up.set()
    clients = [asyncio.create_task(crowd.run_client()) for _ in range(CLIENTS)]
    for _ in range(ROUNDS):
        target = len(crowd.decisions) + rng.randrange(1, 80)
        await crowd.wait_for_decisions(target)
        await asyncio.sleep(rng.random() * 0.02)
        if platform.settings[HTTP_PROCESSES] != "0" and rng.random() < 0.5:
            rng.choice(platform.children()).kill()
            continue
        crowd.server_up.clear()
        await platform.kill()
        await platform.start()
        crowd.server_up.set()
    crowd.stop.set()
    await asyncio.gather(*clients)

    rows = await platform.export(key, event)
    by_id = {row["id"]: row for row in rows}
    assert len(by_id) == len(rows)
    emails = [row["contact"]["email"] for row in rows]
    assert len(set(emails)) == len(emails), "somebody was registered twice"
    for number, response in crowd.decisions.items():
        if "registration" in response:
            row = by_id[response["registration"]["id"]]
            assert row["contact"]["email"] == f"person{number}@example.org"
            assert row["arrival"] == response["registration"]["arrival"]
    confirmed = [row for row in rows if row["status"] == "confirmed"]
    waitlisted = [row for row in rows if row["status"] == "waitlisted"]
    assert len(confirmed) == min(100, len(rows))
    if waitlisted:
        last_confirmed_offset = max(int(row["arrival"].partition(".")[2]) for row in confirmed)
        assert last_confirmed_offset < min(int(row["arrival"].partition(".")[2]) for row in waitlisted)

    code, out = await platform.run("audit", "--json")
    assert code == 0, out
    assert await platform.stop() == 0
    code, out = await platform.run("audit", "--json")
    assert code == 0, out
    assert json.loads(out)["verdict"] == "PASS"


async def test_idempotency_key_replays_the_original_decision_after_a_restart(platform: ServerProcess) -> None:
    key = await platform.key()
    event = await platform.open_event(key)
    path = f"/v1/events/{event}/registrations"
    headers = {"idempotency-key": key_of(7)}
    async with platform.public() as http:
        first = await http.post(path, json=person(7), headers=headers)
        assert first.status_code == 201
    await platform.kill()
    await platform.start()
    async with platform.public() as http:
        retry = await http.post(path, json=person(7), headers=headers)
        other_body = await http.post(path, json=person(8), headers=headers)
    assert retry.status_code == 201
    assert retry.headers["idempotent-replayed"] == "true"
    assert retry.json()["registration"] == first.json()["registration"]
    assert other_body.status_code == 422
    assert other_body.json()["type"] == "urn:veltrix:problem:key_reused"
