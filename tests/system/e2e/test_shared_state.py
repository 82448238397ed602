"""State that a platform's HTTP processes must share: import locks, counters, jobs and event changes.

Each request uses a new connection, which any of the processes may accept.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from contextlib import AsyncExitStack
from typing import Any

import httpx
import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import ServerProcess
from tests.support.platforms import SharedPlatform
from veltrix.domain import limits

PEOPLE = 80
PEOPLE_CSV = "name,email\n" + "".join(f"P {number},p{number}@example.org\n" for number in range(PEOPLE))


@pytest.fixture(scope="module")
def two_processes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SharedPlatform]:
    """A platform with two HTTP processes, for all tests here."""
    running = SharedPlatform(tmp_path_factory.mktemp("two-processes") / "data")
    running.settings = {"VELTRIX_HTTP_PROCESSES": "2"}
    running.open()
    yield running
    running.close()


async def send_request(
    platform: ServerProcess, key: str, method: str, path: str, **options: Any
) -> httpx.Response:
    """Send a request on a new connection: as the organizer, or anonymously if `key` is empty."""
    async with platform.organizer(key) if key else platform.public() as http:
        return await http.request(method, path, **options)


@pytest.mark.slow
async def test_concurrent_imports_of_one_list_register_nobody_twice(two_processes: SharedPlatform) -> None:
    key = await two_processes.key()
    event = await two_processes.open_event(key)
    options = {"content": PEOPLE_CSV, "headers": {"content-type": "text/csv"}}

    async def import_people() -> int:
        while True:  # if all four reach the same process, one gets a 503
            response = await send_request(
                two_processes, key, "POST", f"/v1/events/{event}/imports", **options
            )
            if response.status_code != 503:
                break
            await asyncio.sleep(int(response.headers["retry-after"]))
        return json.loads(response.text.splitlines()[-1])["summary"]["accepted"]

    counts = await asyncio.gather(*(import_people() for _ in range(4)))
    assert sorted(counts) == [0, 0, 0, PEOPLE], counts


async def test_access_code_guess_limit_is_shared_between_processes(two_processes: SharedPlatform) -> None:
    """Twenty guesses exceed the limit, of which two may be earned back meanwhile.

    Connections open together, so that both processes get some. Guesses take turns, because the shared counter
    has no lock: a process that is descheduled while counting overwrites the other's counts.
    """
    key = await two_processes.key()
    event = await two_processes.open_event(key, access_codes=[{"code": "summer"}])

    async def try_code(client: httpx.AsyncClient, code: str) -> int:
        return (await client.post(f"/v1/events/{event}/codes", json={"code": code})).status_code

    async with AsyncExitStack() as stack:
        clients = [
            await stack.enter_async_context(two_processes.public())
            for _ in range(limits.CODE_GUESSES_MAX + 20)
        ]
        assert set(await asyncio.gather(*(try_code(client, "summer") for client in clients))) == {200}
        statuses = [await try_code(client, f"guess {number}") for number, client in enumerate(clients)]
        assert statuses.count(429) >= 18
        assert await try_code(clients[0], "summer") == 429


async def test_each_job_runs_once_although_both_processes_poll_for_jobs(
    two_processes: SharedPlatform,
) -> None:
    key = await two_processes.key()
    event = await two_processes.open_event(key)
    options = {"content": PEOPLE_CSV, "headers": {"content-type": "text/csv"}}
    await send_request(two_processes, key, "POST", f"/v1/events/{event}/imports", **options)
    actions = [{"action": "add_tag", "tag": f"tag {number}"} for number in range(4)]
    path = f"/v1/events/{event}/actions"
    responses = await asyncio.gather(
        *(send_request(two_processes, key, "POST", path, json=action) for action in actions)
    )
    jobs = [response.json()["id"] for response in responses]

    async def run_to_completion(job: str) -> dict[str, int]:
        state = (await send_request(two_processes, key, "GET", f"/v1/jobs/{job}")).json()
        while state["ended_at"] is None:
            if state["status"] == "preview":
                await send_request(two_processes, key, "POST", f"/v1/jobs/{job}/begin")
            state = (await send_request(two_processes, key, "GET", f"/v1/jobs/{job}")).json()
        counts: dict[str, int] = state["counts"]
        return counts

    async with asyncio.timeout(HANG_TIMEOUT_S):
        assert await asyncio.gather(*map(run_to_completion, jobs)) == [{"done": PEOPLE}] * 4
    (row,) = (
        await send_request(two_processes, key, "GET", f"/v1/events/{event}/registrations?q=p7@example.org")
    ).json()["items"]
    assert sorted(row["tags"]) == [action["tag"] for action in actions], (
        "changes at the same time are all kept"
    )


async def test_new_ticket_type_is_immediately_known_to_every_process(two_processes: SharedPlatform) -> None:
    key = await two_processes.key()
    event = await two_processes.open_event(key)
    type_keys = (await send_request(two_processes, key, "GET", f"/v1/events/{event}")).json()["categories"]
    ticket_types = [{"key": ticket_type["key"], "pools": ticket_type["pools"]} for ticket_type in type_keys]
    for number in range(15):
        ticket_types.append({"key": f"new-{number}", "pools": ticket_types[0]["pools"]})
        changed = await send_request(
            two_processes, key, "PATCH", f"/v1/events/{event}", json={"categories": ticket_types}
        )
        assert changed.status_code == 200, changed.text
        row = f"name,email,categories\nAda,ada@example.org,new-{number}\n"
        path = f"/v1/events/{event}/imports?dry_run=true"
        response = await send_request(
            two_processes, key, "POST", path, content=row, headers={"content-type": "text/csv"}
        )
        assert '"accepted":1' in response.text, response.text
