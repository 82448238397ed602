"""Measures a ticket lottery (a draw) with very many entries, during registrations for another event.

The server starts after the entry deadline, so it must load the entries first. The draw does not use the
randomness beacon, which would only add half a minute of waiting.
"""

import asyncio
import json
import os
import shutil
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import msgspec

from benchmarks.draw_entries import ENTRIES_FOR_A_TICKET, PreparedDraw, fill
from benchmarks.events import request_json
from veltrix.adapters.sqlite import SqliteLedger, SqliteNotices
from veltrix.domain.draws.model import DrawPhase
from veltrix.domain.draws.protocol import entry_id
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.features.events.draw_proof import DrawProof
from veltrix.foundation.schemas.registration_requests import parse_instant
from veltrix.lab.browsers.costs import ProcessTree, can_measure, cpu_s_of_request
from veltrix.lab.load.client import HttpClient, Target
from veltrix.lab.load.platform import LocalPlatform
from veltrix.ops.draw_verification import verify
from veltrix.ports.notification.notices import NoticeStatus
from veltrix.ports.queries import Filter

_POLL_S = 0.1
_TIMEOUT_S = 600.0
_PAGE = 1_000
_CLOCK_REQUESTS_MAX = 5_000


@dataclass
class DrawResult:
    """The measurements. `decided_s`, `mailed_s` and the CPU times start when the seed is revealed."""

    entries: int = 0
    closed_s: float = 0.0
    decided_s: float = 0.0
    decided_cpu_s: float = 0.0
    deciding_process_cpu_s: float = 0.0
    mailed_s: float = 0.0
    planned_s: float = 0.0
    planned_cpu_s: float = 0.0
    listed_s: float = 0.0
    list_bytes: int = 0
    peak_memory_bytes: int = 0
    clock_cpu_s: float = 0.0
    closing_ms: list[float] = field(default_factory=list)
    drawing_ms: list[float] = field(default_factory=list)

    @property
    def tickets(self) -> int:
        """Return the number of winners."""
        return max(1, self.entries // ENTRIES_FOR_A_TICKET)

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        return [
            (f"a draw of {self.entries:,} entries is loaded and closed after", f"{self.closed_s:.1f} s", ""),
            ("from the reveal, all are decided after", f"{self.decided_s:.1f} s", "goal: 30 s"),
            (
                "CPU of all processes until then",
                f"{self.decided_cpu_s:.1f} s",
                f"deciding process {self.deciding_process_cpu_s:.1f} s",
            ),
            (f"the mails to {self.tickets:,} winners are out after", f"{self.mailed_s:.1f} s", ""),
            ("all mails are planned after", f"{self.planned_s:.1f} s", f"CPU {self.planned_cpu_s:.1f} s"),
            (
                "the list is built and served in",
                f"{self.listed_s:.1f} s",
                f"{self.list_bytes / 1e6:.1f} MB; every place and winner is checked with it",
            ),
            ("peak memory of Veltrix", f"{self.peak_memory_bytes / 2**20:,.0f} MiB", "goal: below 1,024 MiB"),
            *(
                (
                    f"a registration for another event while {what}",
                    f"p50 {median(times_ms):,.0f} ms",
                    f"max {max(times_ms):,.0f} ms of {len(times_ms)}",
                )
                for what, times_ms in (
                    ("it is loaded and closed", self.closing_ms),
                    ("it is drawn", self.drawing_ms),
                )
                if times_ms
            ),
            ("CPU for a countdown's GET /time", f"{self.clock_cpu_s * 1e6:.0f} µs", "without a proxy"),
        ]


async def measure(
    data: Path | None, cache_directory: Path | None, entries: int, log: Callable[[str], None]
) -> DrawResult:
    """Run the draw on a copy of `cache_directory` (filled if missing), or on temporary data."""
    assert can_measure(), "this system does not tell the CPU time of other processes"
    with ExitStack() as stack:
        directory = Path(stack.enter_context(TemporaryDirectory(prefix="veltrix-bench-", dir=data)))
        prepared = await fill(cache_directory or directory, entries, log)
        if cache_directory is not None:
            shutil.copytree(cache_directory / "data", directory / "data", copy_function=_copy_to_disk)
        platform = LocalPlatform.start(directory)
        stack.callback(platform.stop)
        ledger = await SqliteLedger.open(platform.data / "ledger.db", read_only=True)
        try:
            async with asyncio.timeout(_TIMEOUT_S):
                return await _Observer(platform, prepared, ledger).watch()
        finally:
            await ledger.close()


def _copy_to_disk(source: str, target: str) -> None:
    """Copy a file and fsync it, so that the server's first fsync need not write the whole copy."""
    with Path(shutil.copy2(source, target)).open("rb") as file:
        os.fsync(file.fileno())


class _Observer:
    """Follows the draw through its published proof, and reads the remaining data from the stores."""

    def __init__(self, platform: LocalPlatform, prepared: PreparedDraw, ledger: SqliteLedger) -> None:
        self._platform = platform
        self._prepared = prepared
        self._ledger = ledger
        self._visitor = HttpClient(Target.of(platform.url), None, _TIMEOUT_S)
        self._path = f"/v1/events/{prepared.event}/draw"
        self._result = DrawResult()
        self._waited_ms = self._result.closing_ms

    async def watch(self) -> DrawResult:
        """Measure each phase of the draw. Without the beacon, the reveal directly follows the closing."""
        result, ready_s, deciding = self._result, time.time(), [self._platform.process.pid]
        registering = asyncio.create_task(self._register_elsewhere())
        try:
            proof = await self._proof_when(lambda proof: proof.list_hash is not None)
            result.closed_s = time.time() - max(ready_s, (parse_instant(proof.closes_at) or 0) / 1000)
            result.entries, self._waited_ms = proof.entries or 0, result.drawing_ms
            processes = ProcessTree(self._platform.process.pid)
            revealed_s, cpu_s, deciding_cpu_s = time.time(), processes.cpu_s(), processes.cpu_s(deciding)
            proof = await self._proof_when(lambda proof: proof.phase == DrawPhase.DONE)
            result.decided_s, result.decided_cpu_s = time.time() - revealed_s, processes.cpu_s() - cpu_s
            result.deciding_process_cpu_s = processes.cpu_s(deciding) - deciding_cpu_s
        finally:
            registering.cancel()
            await asyncio.wait([registering])
        if not registering.cancelled():
            registering.result()
        result.mailed_s = await self._wait_for_notices() - revealed_s
        result.planned_s, result.planned_cpu_s = time.time() - revealed_s, processes.cpu_s() - cpu_s
        began_s = time.time()
        entry_list = await self._visitor.request("GET", f"{self._path}/entries")
        result.listed_s, result.list_bytes = time.time() - began_s, len(entry_list.body)
        results = await self._visitor.request("GET", f"{self._path}/results")
        result.peak_memory_bytes = processes.peak_memory_bytes()
        await self._visitor.close()
        result.clock_cpu_s = await self._cpu_s_of_clock(processes)
        await self._check_order(
            proof, entry_list.body.decode().splitlines(), results.body.decode().splitlines()
        )
        return result

    async def _proof_when(self, condition: Callable[[DrawProof], bool]) -> DrawProof:
        while True:
            proof = msgspec.convert(await request_json(self._visitor, "GET", self._path), DrawProof)
            if condition(proof):
                return proof
            await asyncio.sleep(_POLL_S)

    async def _register_elsewhere(self) -> None:
        client = HttpClient(self._visitor.target, self._prepared.key, _TIMEOUT_S)
        path = f"/v1/events/{self._prepared.other_event}/registrations"
        try:
            for number in count():
                contact = {"name": "Ada", "email": f"ada{number}@example.org"}
                body = json.dumps({"contact": contact, "seats": [{"category": "std"}]}).encode()
                began_s, waited_ms = time.perf_counter(), self._waited_ms
                response = await client.request("POST", path, body, {"Prefer": "wait=60"})
                assert response.status == 201, response.body
                waited_ms.append((time.perf_counter() - began_s) * 1000)
                await asyncio.sleep(2 * _POLL_S)
        finally:
            await client.close()

    async def _wait_for_notices(self) -> float:
        """Wait until all notices are planned, and return the time at which the last winner's was sent."""
        head, held = await self._ledger.head(0), frozenset({RegistrationStatus.HELD})
        assert head is not None
        winners = await self._ledger.registrations(
            Filter(self._prepared.event, held), -1, self._result.tickets
        )
        notices = await SqliteNotices.open(self._platform.data / "notices.db")
        try:
            while await notices.position(0) < head.next_seq - 1:  # noqa: ASYNC110 - another process plans
                await asyncio.sleep(_POLL_S)
            sent = [await _sent_notice(notices, winner.id) for winner in winners]
        finally:
            await notices.close()
        return max((self._platform.spool / f"{notice}.eml").stat().st_mtime for notice in sent)

    async def _cpu_s_of_clock(self, processes: ProcessTree) -> float:
        requests = min(self._result.entries, _CLOCK_REQUESTS_MAX)
        return await cpu_s_of_request(processes, f"{self._platform.url}/time", requests)

    async def _check_order(self, proof: DrawProof, lines: list[str], results: list[str]) -> None:
        """Assert that each entry has its published rank, the winners hold seats and the rest are
        waitlisted.
        """
        verification = verify(proof, lines, results=results)
        assert not verification.failures, verification.failures
        event_filter, after, place = Filter(self._prepared.event), -1, 0
        while page := await self._ledger.registrations(event_filter, after, _PAGE):
            for registration in page:
                assert entry_id(registration.id) == verification.order[place], f"place {place + 1} differs"
                place += 1
                has_won = place <= self._result.tickets
                status = RegistrationStatus.HELD if has_won else RegistrationStatus.WAITLISTED
                assert registration.entry
                assert (registration.entry.place, registration.status) == (place, status), registration.id
            after = page[-1].arrival
        assert place == len(results), f"{place:,} of {len(results):,} entries are decided"


async def _sent_notice(notices: SqliteNotices, registration: str) -> str:
    """Wait until a notice of the registration is sent, and return its id."""
    while True:
        for notice, status, *_ in await notices.of_registration(registration):
            if status is NoticeStatus.ACCEPTED:
                return notice.id
        await asyncio.sleep(_POLL_S)
