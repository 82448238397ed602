"""Measures the organizer console on a large event, and how much its use slows concurrent registrations."""

import asyncio
import re
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from statistics import median

import httpx

from benchmarks.events import create_filled_event, request_json
from benchmarks.servers import Server
from veltrix.lab.load.client import HttpClient, Target
from veltrix.lab.load.command import execute
from veltrix.lab.load.options import SINGLES_ONLY, LoadOptions

_TIMEOUT_S = 300.0
_REQUESTS_PER_PAGE = 20
_EVENTS = 300
_EXPORTS = 3


@dataclass
class ConsoleResult:
    """Response times by page, and registrations per second without and with console activity."""

    people: int
    pages_ms: dict[str, list[float]] = field(default_factory=dict)
    first_page_ms: list[float] = field(default_factory=list)
    busy_first_page_ms: list[float] = field(default_factory=list)
    alone_per_s: list[float] = field(default_factory=list)
    beside_per_s: list[float] = field(default_factory=list)

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        rows = [
            (
                f"console with {self.people:,} people: {name}",
                f"{median(times):.0f} ms",
                f"longest {max(times):.0f} ms; goal: 150 ms",
            )
            for name, times in self.pages_ms.items()
        ]
        alone, beside = median(self.alone_per_s), median(self.beside_per_s)
        work = "searches, an export and a message to everybody at the same time"
        return [
            *rows,
            (
                f"console with {_EVENTS} events: first page",
                f"{median(self.first_page_ms):.0f} ms",
                f"longest {max(self.first_page_ms):.0f} ms; goal: 100 ms",
            ),
            (
                "  during exports and messages",
                f"{median(self.busy_first_page_ms):.0f} ms",
                f"longest {max(self.busy_first_page_ms):.0f} ms; goal: 150 ms",
            ),
            ("registrations, the console unused", f"{alone:,.0f}/s", ""),
            ("registrations beside console work", f"{beside:,.0f}/s", work),
            ("ratio", f"{beside / alone:.2f}", ""),
        ]


async def measure(veltrix: Server, stored: int, people: int, connections: int, rounds: int) -> ConsoleResult:
    """Fill an event, open each page as its owner, then let people register without and with console work."""
    console = ConsoleResult(stored)
    setup_client = HttpClient(Target.of(veltrix.url), veltrix.key, _TIMEOUT_S)
    path = f"/v1/events/{await create_filled_event(setup_client, 'large', stored)}"
    await setup_client.close()
    headers = {"authorization": f"Bearer {veltrix.key}"}
    async with httpx.AsyncClient(base_url=veltrix.url, headers=headers, timeout=_TIMEOUT_S) as organizer:
        async with signed_in(veltrix) as member:
            await _open_pages(console, member, path)
        console.first_page_ms = await measure_first_page(veltrix)  # before exports and messages pile up
        for number in range(rounds):
            console.alone_per_s.append(await _register(veltrix, people, connections, 2 * number))
            working = asyncio.create_task(_work(organizer, path, number))
            console.beside_per_s.append(await _register(veltrix, people, connections, 2 * number + 1))
            working.cancel()
            await asyncio.gather(working, return_exceptions=True)
        async with signed_in(veltrix) as member:
            console.busy_first_page_ms = await measure_busy_first_page(organizer, member, path)
    return console


async def measure_first_page(veltrix: Server) -> list[float]:
    """Add events with a few people, every tenth with an application, and time the page with their tasks."""
    setup_client = HttpClient(Target.of(veltrix.url), veltrix.key, _TIMEOUT_S)
    async with signed_in(veltrix) as member:
        for number in range(_EVENTS):
            has_task = number % 10 == 0
            event = await create_filled_event(
                setup_client, f"season-{number}", 3, {"needs_approval": has_task}
            )
            if has_task:
                contact = {"name": "Guest", "email": f"guest{number}@example.org"}
                application = {"contact": contact, "seats": [{"category": "std"}]}
                (await member.post(f"/v1/events/{event}/registrations", json=application)).raise_for_status()
        while not (await request_json(setup_client, "GET", "/v1/tasks"))["complete"]:
            pass  # each request counts further events
        await setup_client.close()
        assert "1 application" in (await member.get("/console")).text
        return await _times_ms(member, "/console")


async def measure_busy_first_page(
    organizer: httpx.AsyncClient, member: httpx.AsyncClient, path: str
) -> list[float]:
    """Time the first page while the event at `path` is exported and everybody in it gets messages."""
    await asyncio.gather(*(_start_jobs(organizer, path, f"Update {number}") for number in range(_EXPORTS)))
    return await _times_ms(member, "/console")


@asynccontextmanager
async def signed_in(veltrix: Server) -> AsyncIterator[httpx.AsyncClient]:
    """Yield an HTTP client that is signed in to the console as an owner."""
    link = veltrix.sign_in()
    path = link[link.index("/console/") :]
    async with httpx.AsyncClient(base_url=veltrix.url, timeout=_TIMEOUT_S, follow_redirects=True) as browser:
        form = {"content-type": "application/x-www-form-urlencoded", "origin": veltrix.url}
        (await browser.post(path, content=b"", headers=form)).raise_for_status()
        yield browser


async def _open_pages(console: ConsoleResult, member: httpx.AsyncClient, path: str) -> None:
    event = path.replace("/v1/", "/console/")
    response = await member.get(f"{event}/people")
    first = re.search(rf'href="({event}/people/reg_[0-9a-f]+)', response.text)
    assert first is not None, response.text[:2_000]
    pages = {
        "list of events": "/console",
        "overview": event,
        "people": f"{event}/people",
        "search by part of a name": f"{event}/people?q=mull+77",
        "filter": f"{event}/people?payment=paid",
        "a person": first[1],
        "settings": f"{event}/settings",
    }
    for name, address in pages.items():
        console.pages_ms[name] = await _times_ms(member, address)


async def _times_ms(member: httpx.AsyncClient, address: str) -> list[float]:
    times = []
    (await member.get(address)).raise_for_status()
    for _ in range(_REQUESTS_PER_PAGE):
        began_s = time.perf_counter()
        (await member.get(address)).raise_for_status()
        times.append((time.perf_counter() - began_s) * 1000)
    return times


async def _register(veltrix: Server, people: int, connections: int, seed: int) -> float:
    """Register people for a new event and return the registrations per second."""
    report = await execute(
        LoadOptions(
            url=veltrix.url, api_key=veltrix.key, registrants=people, concurrency=connections,
            connections=connections, seed=seed, capacity=2 * people, waitlist=None, one_per_email=False,
            pools=1, mix=SINGLES_ONLY,
        )
    )  # fmt: skip
    return report.figures.registering_rate_per_s


async def _start_jobs(organizer: httpx.AsyncClient, path: str, subject: str) -> None:
    text = {"subject": subject, "text": "Hello {{ name }}, see you soon."}
    message = {"to": {}, "texts": {"en": text}, "send": {"when": "now"}}
    (await organizer.post(f"{path}/messages", json=message)).raise_for_status()
    (await organizer.post(f"{path}/exports", json={"format": "xlsx"})).raise_for_status()


async def _work(organizer: httpx.AsyncClient, path: str, number: int) -> None:
    """Start a message and an export, then run searches until cancelled."""
    await _start_jobs(organizer, path, f"News {number}")
    while True:
        for part in ("mull", "g1234", "kowalski 9"):
            (await organizer.get(f"{path}/registrations", params={"q": part})).raise_for_status()
            await asyncio.sleep(0.2)
