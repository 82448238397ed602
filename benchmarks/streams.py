"""Measures clients that wait: streams of an event's free seats, and requests for a decision.

For streams: the memory of each client, and how fast a change reaches all. For requests: the memory of each,
and how fast all are answered when their time is over.
"""

import asyncio
import re
from dataclasses import dataclass
from statistics import median

from benchmarks.crowd import LOST, Round, RoundResult, crowd
from benchmarks.servers import Server, wait_for_notices
from veltrix.adapters.master_key import derive, read_master_key
from veltrix.app.connections import max_connections
from veltrix.app.process import raise_file_limit
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.web.links import OFFSET_UNKNOWN, Links
from veltrix.lab.load.client import Target, request_bytes
from veltrix.lab.load.command import execute
from veltrix.lab.load.options import SINGLES_ONLY, LoadOptions

_OFFSET = rb'"offset":\s*(\d+)'
_STATUS = rb"HTTP/1\.1 (\d+)"
_HELD = re.compile(rb"^veltrix_http_held_requests (\S+)$", re.MULTILINE)
_RECEIPTS = 1_000
_PLANNED_UTILIZATION = 0.8
"""The share of each connection limit to plan for, since connections spread unevenly over processes."""


def settings_for(clients: int) -> dict[str, str]:
    """Return the setting overrides that this number of waiting clients needs."""
    settings = {}
    if clients > limits.STREAM_CLIENTS_MAX * _PLANNED_UTILIZATION:
        limit = str(round(clients / _PLANNED_UTILIZATION))
        settings = {"VELTRIX_HTTP_STREAMS_MAX": limit, "VELTRIX_HTTP_HELD_REQUESTS_MAX": limit}
    per_process = int(max_connections(raise_file_limit()) * _PLANNED_UTILIZATION)
    if clients > per_process:
        settings["VELTRIX_HTTP_PROCESSES"] = str(-(-clients // per_process))
    return settings


@dataclass(frozen=True)
class Memory:
    """The server's memory per waiting client, and in total."""

    clients: int
    kib_per_client: float
    total_mib: float

    @classmethod
    def since(cls, veltrix: Server, before_bytes: int, clients: int) -> "Memory":
        """Measure the memory growth since the reading `before_bytes`."""
        now_bytes = veltrix.memory_bytes()
        return cls(clients, (now_bytes - before_bytes) / clients / 1024, now_bytes / 1024**2)

    def row(self, what: str) -> tuple[str, str, str]:
        """Return the table row."""
        remark = f"memory of each; {self.total_mib:,.0f} MiB in all processes"
        return f"{self.clients:,} {what}", f"{self.kib_per_client:.1f} KiB", remark


@dataclass(frozen=True)
class Streaming:
    """Memory use, and the time until each change reached half and all of the clients."""

    memory: Memory
    half_s: list[float]
    all_s: list[float]

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        worst = f"worst of {len(self.all_s)}: {max(self.all_s):.2f} s"
        half = f"half of them after {median(self.half_s):.2f} s"
        return [
            self.memory.row("clients of a seats stream"),
            ("a change has reached all after", f"{median(self.all_s):.2f} s", f"{half}; {worst}"),
        ]


@dataclass(frozen=True)
class Holding:
    """Memory use, and the time between the first and the last response."""

    memory: Memory
    answered_s: float

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        return [
            self.memory.row("requests that wait for a decision"),
            ("all answered within", f"{self.answered_s:.1f} s", "when their time is over"),
        ]


async def measure(veltrix: Server, clients: int, changes: int) -> Streaming:
    """Open the streams of a new event, then register people one after the other."""
    await wait_for_notices(veltrix)
    report = await execute(_registrations(veltrix, 1, 0))
    event = report.history.rules.event
    await wait_for_notices(veltrix)
    target = Target.of(veltrix.url)
    accept = {"Accept": "text/event-stream"}
    stream = request_bytes(target, "GET", f"/v1/events/{event}/seats/stream", accept)
    before_bytes = veltrix.memory_bytes()
    async with crowd(target, clients) as listeners:
        first = await listeners.run_round(Round(_OFFSET, payloads=[stream], patient=True))
        assert not first.numbers[LOST], f"{first.numbers[LOST]} clients were refused"
        memory = Memory.since(veltrix, before_bytes, clients)
        offset, half_s, all_s = max(first.numbers), [], []
        for number in range(changes):
            round_task = await listeners.begin(Round(_OFFSET, offset + 1))
            answered_s = await _change(veltrix, event, number)
            latest = await round_task
            assert not latest.numbers[LOST], f"{latest.numbers[LOST]} streams ended"
            offset = max(latest.numbers)
            half_s.append(max(0.0, latest.times_s[clients // 2] - answered_s))
            all_s.append(max(0.0, latest.times_s[-1] - answered_s))
    return Streaming(memory, half_s, all_s)


async def hold(veltrix: Server, clients: int, wait_s: int) -> Holding:
    """Let clients wait for decisions that never come."""
    await wait_for_notices(veltrix)
    target, before_bytes = Target.of(veltrix.url), veltrix.memory_bytes()
    async with crowd(target, clients) as people:
        liveness_request = request_bytes(target, "GET", "/livez", {})
        connected = await people.run_round(Round(_STATUS, payloads=[liveness_request], patient=True))
        assert connected.numbers == {200: clients}, f"answers when connecting: {connected.numbers}"
        responses = await people.begin(Round(_STATUS, payloads=_decision_requests(veltrix, target, wait_s)))
        await _until_held(veltrix, clients, responses)
        memory = Memory.since(veltrix, before_bytes, clients)
        answered = await responses
        assert answered.numbers == {202: clients}, f"answers: {answered.numbers}"
    return Holding(memory, answered.times_s[-1] - answered.times_s[0])


def _decision_requests(veltrix: Server, target: Target, wait_s: int) -> list[bytes]:
    """Return requests for the decisions of commands whose append had an unknown outcome."""
    assert veltrix.platform is not None, "the ceiling decides nothing"
    links = Links(Signer(derive(read_master_key(veltrix.platform.data / "master.key"), "links")), "")
    paths = (
        links.decision_path(f"cmd_{number:032x}", 0, OFFSET_UNKNOWN, "0" * 64) for number in range(_RECEIPTS)
    )
    return [request_bytes(target, "GET", path, {"Prefer": f"wait={wait_s}"}) for path in paths]


async def _until_held(veltrix: Server, clients: int, responses: asyncio.Task[RoundResult]) -> None:
    """Wait until the server holds `clients` requests."""
    http = veltrix.http()
    try:
        while True:
            match = _HELD.search((await http.request("GET", "/metrics")).body)
            if match is not None and float(match[1]) >= clients:
                return
            assert not responses.done(), "the first ones were answered before the last one waited"
            await asyncio.sleep(0.5)
    finally:
        await http.close()


async def _change(veltrix: Server, event: str, number: int) -> float:
    """Register one person, and return the time at which the response arrived."""
    report = await execute(_registrations(veltrix, 1, number + 1, event))
    (attempt,) = report.history.attempts
    assert attempt.answer is not None, attempt.detail
    assert attempt.received_ns is not None
    return attempt.received_ns / 1e9


def _registrations(veltrix: Server, people: int, seed: int, event: str = "") -> LoadOptions:
    return LoadOptions(
        url=f"{veltrix.url}/v1/events/{event}" if event else veltrix.url,
        api_key=None if event else veltrix.key,
        registrants=people,
        seed=seed,
        capacity=1_000,
        waitlist=None,
        one_per_email=False,
        pools=1,
        mix=SINGLES_ONLY,
    )
