"""`python -m benchmarks.age.people`: how long People takes for a museum with five years of sales.

A figure is the elapsed time of the first request, the median of further ones, and the median CPU time of the
server. The address is searched before any name is loaded.
"""

import asyncio
from statistics import median
from time import monotonic

import psutil
from rich.box import SIMPLE_HEAD
from rich.table import Table

from benchmarks.age.installations import Installation, settle
from benchmarks.age.museum import MUSEUM
from benchmarks.age.owner import REPEATS, Owner
from benchmarks.age.report import main
from benchmarks.events import guest


async def measure_people(installation: Installation) -> Table:
    owner = await Owner.sign_in(installation, MUSEUM)
    await settle(installation)
    table = Table("what", "measured", "CPU", "goal", box=SIMPLE_HEAD, pad_edge=False)

    async def add_row(what: str, path: str, goal: str = "") -> None:
        times_ms = [(await owner.get(path)).elapsed.total_seconds() * 1000 for _ in range(1 + REPEATS)]
        elapsed = f"{times_ms[0]:.0f} ms, then {median(times_ms[1:]):.0f} ms"
        table.add_row(what, elapsed, f"{await owner.repeated_ms(path):.0f} ms", goal)

    email = guest(7)["email"]
    await add_row("search by address", f"/console/people?q={email}", "0.3 s")
    await add_row("a person's page", f"/console/people/person?email={email}", "0.3 s")
    started_s, memory_before = monotonic(), _memory_mb(installation)
    while True:
        everybody = (await owner.get("/v1/people")).json()
        if everybody["complete"]:
            break
        await asyncio.sleep(3)
    loading = f"{monotonic() - started_s:.0f} s, {_memory_mb(installation) - memory_before:.0f} MB"
    table.add_row(f"loading {everybody['total']:,} people", loading)
    await add_row("search by name", "/console/people?q=mueller+12", "1 s")
    await add_row("everybody", "/console/people")
    return table


def _memory_mb(installation: Installation) -> float:
    return sum(psutil.Process(pid).memory_info().rss for pid in installation.pids()) / 1e6


if __name__ == "__main__":
    main(measure_people, __doc__)
