"""`python -m benchmarks.age.report`: how long a year's report takes for a museum with five years of sales.

A figure is the elapsed time of the first request, and then the median of further ones. Each report also reads
the year before.
"""

import argparse
import asyncio
import shutil
from collections.abc import Awaitable, Callable
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from time import monotonic

from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Table

from benchmarks import machine
from benchmarks.age.installations import Cluster, Installation, OneMachine, settle
from benchmarks.age.museum import MUSEUM, build_museum
from benchmarks.age.owner import Owner

_REPEATS = 5
Measurement = Callable[[Installation], Awaitable[Table]]


async def measure_reports(installation: Installation) -> Table:
    owner = await Owner.sign_in(installation, MUSEUM)
    year = datetime.now(UTC).year - 1
    period = f"from={year}-01-01&to={year}-12-31"
    started_s = monotonic()
    await settle(installation)
    while True:
        report = (await owner.get(f"/v1/sales-report?{period}")).json()
        if report["complete"]:
            break
        await asyncio.sleep(3)
    table = Table("what", "measured", "goal", box=SIMPLE_HEAD, pad_edge=False)
    table.add_row("waiting for the order rows", f"{monotonic() - started_s:.0f} s")
    table.add_row(f"tickets sold in {year}", f"{report['currencies'][0]['total']['tickets']:,}")
    for what, path in (
        ("API, by date of sale", f"/v1/sales-report?{period}"),
        ("API, by date of event", f"/v1/sales-report?{period}&date=event"),
        ("page", f"/console/reports?{period}&by=ticket_types"),
        ("workbook", f"/v1/sales-report-workbook?{period}"),
    ):
        first_ms, *later_ms = [
            (await owner.get(path)).elapsed.total_seconds() * 1000 for _ in range(1 + _REPEATS)
        ]
        table.add_row(what, f"{first_ms:.0f} ms, then {median(later_ms):.0f} ms", "1 s")
    return table


async def measure(directory: Path, args: argparse.Namespace, measurement: Measurement) -> Table:
    museum = args.museum_data or directory / "museum"
    if not museum.exists():
        museum.mkdir(parents=True)
        await build_museum(museum.absolute(), args.dates, args.orders)
    shutil.copytree(museum / "data", directory / "data")
    if args.engine == "sqlite":
        with closing(OneMachine(directory)) as server:
            return await measurement(server)
    with closing(Cluster(directory)) as cluster:
        await cluster.start(directory / "data")
        return await measurement(cluster)


def main(measurement: Measurement, description: str) -> None:
    """Run a measurement on the museum that the command line describes, and print its table."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("engine", choices=("sqlite", "postgres"))
    parser.add_argument("--dates", type=int, default=2_000)
    parser.add_argument("--orders", type=int, default=100_000)
    parser.add_argument("--museum-data", type=Path, help="build the data once, and keep it here")
    args = parser.parse_args()
    facts = machine.facts()
    with TemporaryDirectory(prefix="veltrix-bench-") as directory:
        table = asyncio.run(measure(Path(directory), args, measurement))
    table.add_section()
    for name, value in facts:
        table.add_row(name, value)
    Console(highlight=False).print(table)


if __name__ == "__main__":
    main(measure_reports, __doc__)
