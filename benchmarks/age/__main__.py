"""`python -m benchmarks.age`: what pages, searches and audits cost in an installation with a past.

One organizer has 200 past events with 25 orders each, and another has 2,000 with one order each. Costs are
the CPU time of the server and its database, including background work during a request.
"""

import argparse
import asyncio
import shutil
import sys
from collections.abc import AsyncIterator
from contextlib import closing
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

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
    settle,
    start_command,
)
from benchmarks.age.owner import REPEATS, Owner
from benchmarks.age.past import OLD, ORDERS, YOUNG, add_event, build_past

Rows = AsyncIterator[tuple[str, str, str]]
_AFTER_START_S = 5.0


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
    before = [await owner.order_ms(event) for _ in range(2 * REPEATS)]
    during, peak_bytes = [], 0
    with start_command(owner.installation, *owner.installation.audit) as audit:
        while audit.poll() is None:
            peak_bytes = max(peak_bytes, psutil.Process(audit.pid).memory_info().rss)
            during.append(await owner.order_ms(event))
        assert not audit.returncode, audit.communicate()
    alone = before + [await owner.order_ms(event) for _ in range(2 * REPEATS)]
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
