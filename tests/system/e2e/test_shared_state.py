"""What several HTTP processes of a platform must know together: turns, counts, jobs, and the latest changes.

Each request has a connection of its own, which any of the processes may accept.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from typing import Any

import httpx
import pytest

from tests.support.e2e.running import Platform
from tests.support.platforms import SharedPlatform
from veltrix.domain import limits

PEOPLE = 80
LIST = "name,email\n" + "".join(f"P {number},p{number}@example.org\n" for number in range(PEOPLE))


@pytest.fixture(scope="module")
def two_processes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SharedPlatform]:
    """A platform with two HTTP processes, for all tests here."""
    running = SharedPlatform(tmp_path_factory.mktemp("two-processes") / "data")
    running.settings = {"VELTRIX_HTTP_PROCESSES": "2"}
    running.open()
    yield running
    running.close()


async def ask(platform: Platform, key: str, method: str, path: str, **sent: Any) -> httpx.Response:
    """The answer to a request of an organizer, or of the public without a key."""
    async with platform.organizer(key) if key else platform.public() as http:
        return await http.request(method, path, **sent)


@pytest.mark.slow
async def test_a_list_that_two_import_registers_nobody_twice(two_processes: SharedPlatform) -> None:
    """Four colleagues import the same list at the same moment."""
    key = await two_processes.key()
    event = await two_processes.open_event(key)
    sent = {"content": LIST, "headers": {"content-type": "text/csv"}}

    async def accepted() -> int:
        while True:  # where all four meet the same process, one is asked to come again
            answer = await ask(two_processes, key, "POST", f"/v1/events/{event}/imports", **sent)
            if answer.status_code != 503:
                break
            await asyncio.sleep(int(answer.headers["retry-after"]))
        return json.loads(answer.text.splitlines()[-1])["summary"]["accepted"]

    counts = await asyncio.gather(*(accepted() for _ in range(4)))
    assert sorted(counts) == [0, 0, 0, PEOPLE], counts


async def test_wrong_codes_are_counted_together(two_processes: SharedPlatform) -> None:
    """Whichever process is asked, an address may try as many as with one process."""
    key = await two_processes.key()
    event = await two_processes.open_event(key, access_codes=[{"code": "summer"}])

    async def tried(code: str) -> int:
        path = f"/v1/events/{event}/codes"
        return (await ask(two_processes, "", "POST", path, json={"code": code})).status_code

    assert await tried("summer") == 200
    found = await asyncio.gather(
        *(tried(f"guess {number}") for number in range(limits.CODE_GUESSES_MAX + 20))
    )
    assert found.count(429) >= 18, "two processes that count in the same microsecond may miss one"
    assert await tried("summer") == 429


async def test_a_job_is_done_once_whoever_works_on_it(two_processes: SharedPlatform) -> None:
    """Both processes look for jobs. The preview, the begin and the result are seen by all."""
    key = await two_processes.key()
    event = await two_processes.open_event(key)
    sent = {"content": LIST, "headers": {"content-type": "text/csv"}}
    await ask(two_processes, key, "POST", f"/v1/events/{event}/imports", **sent)
    orders = [{"action": "add_tag", "tag": f"tag {number}"} for number in range(4)]
    path = f"/v1/events/{event}/actions"
    made = await asyncio.gather(*(ask(two_processes, key, "POST", path, json=order) for order in orders))
    jobs = [each.json()["id"] for each in made]

    async def ended(job: str) -> dict[str, int]:
        found = (await ask(two_processes, key, "GET", f"/v1/jobs/{job}")).json()
        while found["ended_at"] is None:
            if found["status"] == "preview":
                await ask(two_processes, key, "POST", f"/v1/jobs/{job}/begin")
            found = (await ask(two_processes, key, "GET", f"/v1/jobs/{job}")).json()
        counts: dict[str, int] = found["counts"]
        return counts

    async with asyncio.timeout(120):
        assert await asyncio.gather(*map(ended, jobs)) == [{"done": PEOPLE}] * 4
    (row,) = (
        await ask(two_processes, key, "GET", f"/v1/events/{event}/registrations?q=p7@example.org")
    ).json()["items"]
    assert sorted(row["tags"]) == [order["tag"] for order in orders], "changes at the same time are all kept"


async def test_a_change_is_known_to_all_at_once(two_processes: SharedPlatform) -> None:
    """A ticket that was just added can be imported, whichever process gets the list."""
    key = await two_processes.key()
    event = await two_processes.open_event(key)
    categories = (await ask(two_processes, key, "GET", f"/v1/events/{event}")).json()["categories"]
    keys = [{"key": each["key"], "pools": each["pools"]} for each in categories]
    for number in range(15):
        keys.append({"key": f"new-{number}", "pools": keys[0]["pools"]})
        changed = await ask(two_processes, key, "PATCH", f"/v1/events/{event}", json={"categories": keys})
        assert changed.status_code == 200, changed.text
        row = f"name,email,categories\nAda,ada@example.org,new-{number}\n"
        path = f"/v1/events/{event}/imports?dry_run=true"
        answer = await ask(
            two_processes, key, "POST", path, content=row, headers={"content-type": "text/csv"}
        )
        assert '"accepted":1' in answer.text, answer.text
