"""Measures check-in: phones scan tickets and poll the ticket list while people register for the event."""

import asyncio
import json
import re
import time
from dataclasses import dataclass, field
from datetime import UTC, datetime
from html import unescape

from benchmarks.events import create_filled_event, request_json
from benchmarks.servers import Server
from veltrix.lab.load.client import HttpClient, Target
from veltrix.lab.load.command import execute
from veltrix.lab.load.options import SINGLES_ONLY, LoadOptions
from veltrix.lab.load.report import LoadReport

_TIMEOUT_S = 60.0
_LIST_EVERY_S = 1.0
_SETTLED_S = 2.0
_FORM = {"Content-Type": "application/x-www-form-urlencoded"}


@dataclass
class CheckInResult:
    """The latencies of scans and list requests, and the report of the concurrent registrations."""

    phones: int
    rate_per_s: float
    scans_ms: list[float] = field(default_factory=list)
    lists_ms: list[float] = field(default_factory=list)
    refused: int = 0
    took_s: float = 0.0
    report: LoadReport | None = None

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        assert self.report is not None, "the benchmark has not run"
        latency = self.report.figures.total.latency
        assert latency is not None, "no request got a response"
        p50_ms, scanned = _quantile(self.scans_ms, 0.5), len(self.scans_ms)
        reached = scanned / self.took_s
        scans = f"{self.phones} phones, {self.rate_per_s:g} scans a second: p99"
        registered = f"{self.report.people:,} people registered meanwhile: p99"
        return [
            (
                scans,
                f"{_quantile(self.scans_ms, 0.99):.0f} ms",
                f"p50 {p50_ms:.0f} ms; {reached:.0f} a second, {self.refused} refused; goal: 150 ms",
            ),
            ("the phones' list, each second: p99", f"{_quantile(self.lists_ms, 0.99):.0f} ms", ""),
            (registered, f"{latency.p99_ms:.0f} ms", f"answers checked: {self.report.verdict.word}"),
        ]


def _quantile(values: list[float], share: float) -> float:
    return sorted(values)[min(len(values) - 1, int(len(values) * share))]


@dataclass
class Phone:
    """A check-in phone that scans tickets sequentially and polls the ticket list concurrently."""

    doors: CheckInResult
    event: str
    headers: dict[str, str]
    scans: HttpClient
    lists: HttpClient
    cursor: str = ""

    async def scan(self, tickets: list[tuple[float, str]]) -> None:
        """Scan each ticket at its scheduled time, or as soon as the previous scan has finished."""
        for due_s, ticket in tickets:
            await asyncio.sleep(max(0.0, due_s - time.perf_counter()))
            began_s = time.perf_counter()
            scan = {"scan_id": ticket, "ticket": ticket, "scanned_at": datetime.now(UTC).isoformat()}
            body = json.dumps({"scans": [scan]}).encode()
            response = await self.scans.request("POST", f"/door/{self.event}/scans", body, self.headers)
            self.doors.scans_ms.append((time.perf_counter() - began_s) * 1000)
            self.doors.refused += json.loads(response.body)["results"][0]["result"] != "in"

    async def load(self) -> None:
        """Fetch the changes to the ticket list since the last call."""
        complete = False
        while not complete:
            path = f"/door/{self.event}/tickets?cursor={self.cursor}"
            page = json.loads((await self.lists.request("GET", path, headers=self.headers)).body)
            self.cursor, complete = page["next_cursor"] or "", page["complete"]

    async def follow(self) -> None:
        """Keep the list up to date, as the page does."""
        while True:
            began_s = time.perf_counter()
            await self.load()
            self.doors.lists_ms.append((time.perf_counter() - began_s) * 1000)
            await asyncio.sleep(_LIST_EVERY_S)


async def measure(
    veltrix: Server, phones: int, rate_per_s: float, seconds: float, people_per_s: float
) -> CheckInResult:
    """Sell the tickets and load the phones' lists, then scan by a schedule while people register."""
    doors, organizer = CheckInResult(phones, rate_per_s), veltrix.http()
    event = await create_filled_event(organizer, "doors", round(rate_per_s * seconds))
    path = f"/v1/events/{event}"
    exported = await organizer.request("GET", f"{path}/export?by=seat")
    tickets = [json.loads(line)["ticket"] for line in exported.body.splitlines()]
    link = (await request_json(organizer, "POST", f"{path}/doors"))["url"]
    staff = [await open_phone(doors, veltrix, event, link[link.index("/door/") :]) for _ in range(phones)]
    await asyncio.gather(*(phone.load() for phone in staff))
    await asyncio.sleep(_SETTLED_S)
    options = LoadOptions(
        url=f"{veltrix.url}{path}", registrants=200, rate_per_s=people_per_s, duration_s=seconds,
        late_share_max=1.0, one_per_email=False, pools=1, mix=SINGLES_ONLY,
    )  # fmt: skip
    registering = asyncio.create_task(execute(options))
    following = [asyncio.create_task(phone.follow()) for phone in staff]
    began_s = time.perf_counter()
    due = [(began_s + number / rate_per_s, ticket) for number, ticket in enumerate(tickets)]
    await asyncio.gather(*(phone.scan(due[number::phones]) for number, phone in enumerate(staff)))
    doors.took_s = time.perf_counter() - began_s
    doors.report = await registering
    for task in following:
        task.cancel()
    await asyncio.gather(*following, return_exceptions=True)
    for client in (organizer, *(http for phone in staff for http in (phone.scans, phone.lists))):
        await client.close()
    return doors


async def open_phone(doors: CheckInResult, veltrix: Server, event: str, path: str) -> Phone:
    """Open the helper link at `path` and return the authorized phone."""
    clients = [HttpClient(Target.of(veltrix.url), None, _TIMEOUT_S) for _ in range(2)]
    joined = await clients[0].request("POST", path, b"name=Tom", _FORM)
    headers = {"Cookie": joined.headers["set-cookie"].partition(";")[0]}
    page = (await clients[0].request("GET", f"/door/{event}", headers=headers)).body.decode()
    match = re.search(r'data-door="([^"]*)"', page)
    assert match is not None, page
    headers["X-Door"] = json.loads(unescape(match.group(1)))["csrf"]
    return Phone(doors, event, headers, clients[0], clients[1])
