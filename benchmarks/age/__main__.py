"""`python -m benchmarks.age`: what pages, searches and audits cost in an installation with a past.

One organizer has 200 past events with 25 orders each, and another has 2,000 with one order each. Costs are
the CPU time of the server and its database, including background work during a request.
"""

import argparse
import asyncio
import json
import shutil
import sys
from collections.abc import AsyncIterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from urllib.parse import urlsplit
from uuid import uuid4

import httpx
import psutil
from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Table

from benchmarks import machine
from benchmarks.age.installations import (
    VELTRIX,
    Cluster,
    Installation,
    OneMachine,
    cpu_ms_by_thread,
    run_command,
    settle,
    start_command,
)
from benchmarks.age.past import OLD, ORDERS, YOUNG, add_event, api_headers, build_past

Rows = AsyncIterator[tuple[str, str, str]]
_REPEATS = 9
_TIMEOUT_S = 600.0
_AFTER_START_S = 5.0
_COUNTS = """
SELECT sum(calls), sum(rows) FROM public.pg_stat_statements WHERE userid = 'veltrix_registration'::regrole
"""


@dataclass
class Owner:
    """An organizer's owner, whose client has both an API key and a session."""

    installation: Installation
    http: httpx.AsyncClient

    @classmethod
    async def sign_in(cls, installation: Installation, organizer: str) -> "Owner":
        options = ("--organizer", organizer, "--scope=write", "--scope=admin", "--json")
        headers = api_headers(json.loads(run_command(installation, "key", "create", *options))["key"])
        limits = httpx.Limits(max_keepalive_connections=0)  # the server restarts
        http = httpx.AsyncClient(
            base_url=installation.url, headers=headers, timeout=_TIMEOUT_S, limits=limits
        )
        member = {"name": "Owner", "email": f"{organizer}@example.org", "role": "owner"}
        member_id = (await http.post("/v1/members", json=member)).raise_for_status().json()["member"]["id"]
        link = (await http.post(f"/v1/members/{member_id}/links")).json()["url"]
        form = {"content-type": "application/x-www-form-urlencoded", "origin": installation.url}
        await http.post(urlsplit(link).path, content=b"", headers=form)
        return cls(installation, http)

    async def get(self, path: str) -> httpx.Response:
        return (await self.http.get(self.installation.url + path)).raise_for_status()

    async def cpu_ms(self, path: str) -> float:
        """Return the server's CPU time for a request, which is repeated until its answer is complete."""
        pids = self.installation.pids()
        before = cpu_ms_by_thread(pids)
        while '"complete":false' in (await self.get(path)).text:
            pids = self.installation.pids()
        return sum(used - before.get(thread, 0) for thread, used in cpu_ms_by_thread(pids).items())

    async def repeated_ms(self, path: str) -> float:
        return median([await self.cpu_ms(path) for _ in range(_REPEATS)])

    async def first_and_repeated(self, path: str) -> str:
        return f"{await self.cpu_ms(path):,.0f} ms, then {await self.repeated_ms(path):.0f} ms"

    async def statements_and_rows(self, path: str) -> tuple[int, int]:
        """Return PostgreSQL's lowest counts for several requests, which leaves out most background work."""
        counts = []
        for _ in range(_REPEATS):
            before = await self.installation.query(_COUNTS)
            await self.get(path)
            after = await self.installation.query(_COUNTS)
            counts.append((int(after[0] - before[0]), int(after[1] - before[1])))
        return min(counts)

    async def order_ms(self, event: str) -> float:
        await asyncio.sleep(0.25)
        order = {
            "contact": {"name": "Buyer", "email": f"{uuid4()}@example.org"},
            "seats": [{"category": "std"}],
        }
        path, key = f"/v1/events/{event}/registrations", {"idempotency-key": str(uuid4())}
        response = await self.http.post(path, json=order, headers=key)
        return response.raise_for_status().elapsed.total_seconds() * 1000


async def restart(installation: Installation) -> None:
    await settle(installation)
    await asyncio.to_thread(installation.restart)
    await asyncio.sleep(_AFTER_START_S)


async def measure_past(installation: Installation, events: int, people: int) -> Rows:
    young, old = [await Owner.sign_in(installation, organizer) for organizer in (YOUNG, OLD)]
    coming = [(owner, await add_event(owner.http, "coming", range(ORDERS))) for owner in (young, old)]
    await settle(installation)
    sizes = f"{events:,} and {10 * events:,} past events"
    for path in ("/console", "/console/events/{}", "/console/events/{}/people?q=guest"):
        times = [f"{await owner.repeated_ms(path.format(event)):.0f} ms" for owner, event in coming]
        yield f"{path.format('EVENT')} with {sizes}", " and ".join(times), ""
        if isinstance(installation, Cluster):
            counts = [str(await owner.statements_and_rows(path.format(event))) for owner, event in coming]
            yield "  statements and rows", " and ".join(counts), "1.2 ×"
    times = [
        f"{await owner.repeated_ms('/v1/people/export?email=g7@example.org'):.0f} ms" for owner, _ in coming
    ]
    yield f"a person's export with {sizes}", " and ".join(times), ""
    yield "an order: elapsed time", await sale_during_audit(*coming[1]), ""
    large = await add_event(old.http, "large", range(people))
    await restart(installation)
    for what, owner, path, goal in (
        (f"first page with {10 * events:,} events", old, "/console", "150 ms"),
        (f"search among {events * ORDERS:,} orders", young, "/v1/search?q=g7@example.org", "150 ms"),
        (f"overview of {people:,} people", old, f"/console/events/{large}", "200 ms"),
        ("search in that event", old, f"/v1/events/{large}/registrations?q=mull+77", ""),
    ):
        yield f"after a start: {what}", await owner.first_and_repeated(path), goal
    for _ in range(3):
        exports = f"{installation.url}/v1/events/{large}/exports"
        (await old.http.post(exports, json={"format": "xlsx"})).raise_for_status()
    await asyncio.sleep(1)
    yield (
        "first page, including three exports' work meanwhile",
        f"{await old.repeated_ms('/console'):.0f} ms",
        "150 ms",
    )


async def sale_during_audit(owner: Owner, event: str) -> str:
    before = [await owner.order_ms(event) for _ in range(2 * _REPEATS)]
    during, peak_bytes = [], 0
    with start_command(owner.installation, *owner.installation.audit) as audit:
        while audit.poll() is None:
            peak_bytes = max(peak_bytes, psutil.Process(audit.pid).memory_info().rss)
            during.append(await owner.order_ms(event))
        assert not audit.returncode, audit.communicate()
    alone = before + [await owner.order_ms(event) for _ in range(2 * _REPEATS)]
    return f"{median(alone):.0f} ms; {median(during):.0f} ms during an audit with {peak_bytes / 1e6:.0f} MB"


async def measure_large(installation: OneMachine, people: int) -> Rows:
    """Fill and search an event with the installation's version, and then update it to this one."""
    owner = await Owner.sign_in(installation, YOUNG)
    path = f"/v1/events/{await add_event(owner.http, 'large', range(people))}/registrations?q=mull+77"
    if installation.program != VELTRIX:
        yield f"search among {people:,} people, other version", await owner.first_and_repeated(path), ""
        installation.program = VELTRIX
        installation.restart()
    await settle(installation)
    yield f"search among {people:,} people", await owner.first_and_repeated(path), "1.05 × when repeated"


async def measure(directory: Path, args: argparse.Namespace) -> Table:
    if args.part == "large":
        program = (
            (str(args.against.absolute() / ".venv/bin/python"), "-m", "veltrix") if args.against else VELTRIX
        )
        with closing(OneMachine(directory, program)) as server:
            return await tabulate(measure_large(server, args.people or 100_000))
    past, people = args.past_data or directory / "past", args.people or 20_000
    if not past.exists():
        past.mkdir(parents=True)
        await build_past(past.absolute(), args.events)
    shutil.copytree(past / "data", directory / "data")
    if args.part == "sqlite":
        with closing(OneMachine(directory)) as server:
            return await tabulate(measure_past(server, args.events, people))
    with closing(Cluster(directory)) as cluster:
        await cluster.start(directory / "data")
        return await tabulate(measure_past(cluster, args.events, people))


async def tabulate(rows: Rows) -> Table:
    table = Table("what", "CPU time", "goal", box=SIMPLE_HEAD, pad_edge=False)
    async for row in rows:
        print(*row[:2], sep=": ", file=sys.stderr)
        table.add_row(*row)
    return table


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("part", choices=("sqlite", "postgres", "large"))
    parser.add_argument("--events", type=int, default=200, help="of the shorter past")
    parser.add_argument("--people", type=int, help="of the large event")
    parser.add_argument("--past-data", type=Path, help="build the past once, and keep it here")
    parser.add_argument("--against", type=Path, help="for `large`: the checkout of an earlier version")
    args = parser.parse_args()
    facts = machine.facts()
    with TemporaryDirectory(prefix="veltrix-bench-") as directory:
        table = asyncio.run(measure(Path(directory), args))
    table.add_section()
    for name, value in facts:
        table.add_row(name, value)
    Console(highlight=False).print(table)


if __name__ == "__main__":
    main()
