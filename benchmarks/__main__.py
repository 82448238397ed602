"""`python -m benchmarks`: run the selected parts and print one table."""

import argparse
import os
import shutil
import sys
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import ExitStack, nullcontext
from pathlib import Path
from typing import Any, Protocol

from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Table

from benchmarks import (
    console,
    doors,
    draw,
    growth,
    invoices,
    journey,
    machine,
    observed,
    onsale,
    processes,
    servers,
    slots,
    streams,
    throughput,
)
from benchmarks.sales import paid, seats
from benchmarks.slow_disk import delayed_fsync
from veltrix.app.process import raise_file_limit, run_on_fast_loop
from veltrix.lab.browsers.browser import ErrorPage
from veltrix.lab.browsers.connection import ConnectionLost
from veltrix.lab.load.client import ClientError

PARTS = (
    "journey",
    "onsale",
    "paid",
    "seats",
    "draw",
    "throughput",
    "crowd",
    "processing",
    "streams",
    "held",
    "doors",
    "slots",
    "console",
    "invoices",
    "observed",
    "processes",
    "growth",
)
QUICK = {
    "rounds": 1,
    "crowd": 60,
    "visitors": 30,
    "listed": 5,
    "buyers": 10,
    "fans": 200,
    "within": 3.0,
    "connections": 10,
    "people": 100,
    "rate": 100.0,
    "duration": 0.5,
    "open": 50,
    "clients": 20,
    "wait": 3,
    "changes": 1,
    "doors": 2,
    "families": 20,
    "scans": 20.0,
    "stored": 30,
    "invoices": 10,
    "full": 60,
    "entries": 300,
}
Row = tuple[str, str, str]


class BenchmarkResult(Protocol):
    """The result of one part of the benchmarks."""

    def rows(self) -> list[Row]:
        """Return the table rows: what, value, remark."""
        ...


BenchmarkRun = Coroutine[Any, Any, BenchmarkResult]


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks", description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"any of {', '.join(PARTS)} (default: all)")
    parser.add_argument(
        "--quick", action="store_true", help="small and short: shows that it works, not how fast"
    )
    parser.add_argument("--rounds", type=int, default=5, help="turns of each server (default: 5)")
    parser.add_argument("--crowd", type=int, default=10_000, help="people at once (default: 10,000)")
    _add_browser_sizes(parser)
    parser.add_argument("--connections", type=int, default=200, help="the few connections (default: 200)")
    parser.add_argument("--people", type=int, default=20_000, help="people over them (default: 20,000)")
    parser.add_argument("--rate", type=float, default=1_000, help="open loop, people a second")
    parser.add_argument("--duration", type=float, default=20, help="open loop, seconds")
    parser.add_argument("--open", type=int, default=10_000, help="open loop, open connections")
    parser.add_argument("--clients", type=int, default=10_000, help="clients that wait (default: 10,000)")
    parser.add_argument("--wait", type=int, default=30, help="seconds that requests wait for a decision")
    parser.add_argument("--changes", type=int, default=5, help="changes pushed to them")
    parser.add_argument("--families", type=int, default=1_000, help="families that book time slots at once")
    parser.add_argument("--doors", type=int, default=20, help="phones that check people in")
    parser.add_argument("--scans", type=float, default=100, help="their scans, each second")
    parser.add_argument("--stored", type=int, default=100_000, help="people of the console's event")
    parser.add_argument(
        "--invoices", type=int, default=10_000, help="invoices of one event (default: 10,000)"
    )
    _add_filled_sizes(parser)
    parser.add_argument(
        "--against",
        type=Path,
        action="append",
        default=[],
        metavar="DIR",
        help="a checkout of another version with its .venv, which takes turns too; may be repeated",
    )
    parser.add_argument(
        "--set",
        action="append",
        default=[],
        metavar="VARIABLE=VALUE",
        help="a server setting in journey, onsale, paid, throughput, crowd and processing; repeatable",
    )
    parser.add_argument(
        "--data", type=Path, help="directory for the data (default: the system's temporary one)"
    )
    parser.add_argument("--fsync-ms", type=float, default=0, help="delay each fsync, like a network disk")
    args = parser.parse_args()
    if args.fsync_ms < 0 or (args.fsync_ms and not shutil.which("cc")):
        parser.error("--fsync-ms takes a positive number, and needs the C compiler cc")
    if unknown := set(args.parts) - set(PARTS):
        parser.error(f"there is no part {', '.join(sorted(unknown))}; there are {', '.join(PARTS)}")
    if not all("=" in setting for setting in args.set):
        parser.error("--set takes VARIABLE=VALUE, such as VELTRIX_HTTP_PROCESSES=2")
    if args.quick:
        vars(args).update(QUICK)
    return args


def _add_filled_sizes(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--full", type=int, default=1_000_000, help="registrations of the full server (part growth)"
    )
    parser.add_argument(
        "--full-data",
        type=Path,
        help="its data: filled if missing, kept for the next time (default: removed)",
    )
    parser.add_argument("--entries", type=int, default=100_000, help="entries of the draw (default: 100,000)")
    parser.add_argument("--draw-data", type=Path, help="its data, which is kept like --full-data")


def _add_browser_sizes(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--visitors", type=int, default=1_500, help="browsers of a turn (default: 1,500)")
    parser.add_argument("--listed", type=int, default=300, help="events of the list page (default: 300)")
    parser.add_argument(
        "--fans", type=int, default=100_000, help="browsers of the on-sale (default: 100,000)"
    )
    parser.add_argument("--buyers", type=int, default=600, help="browsers of the paid sale (default: 600)")
    parser.add_argument("--provider", choices=paid.PROVIDERS, default="stripe", help="where they pay")
    parser.add_argument("--latency", type=float, default=0.3, help="seconds until the provider answers")
    parser.add_argument("--within", type=float, default=60, help="seconds in which they arrive (default: 60)")
    parser.add_argument("--typing", type=float, default=0, help="seconds that they need for the form")


def measure(args: argparse.Namespace, log: Callable[[str], None]) -> Iterator[tuple[str, BenchmarkRun]]:
    """Yield the name and coroutine of each selected part. Parts that share servers are consecutive."""
    parts = args.parts or PARTS
    settings = dict(setting.split("=", 1) for setting in args.set)
    if "journey" in parts:
        with servers.veltrix(args.data, settings=settings) as fresh_server:
            yield (
                "journey",
                journey.measure(fresh_server, args.visitors, args.listed, args.crowd, args.rounds, log),
            )
    if "onsale" in parts:
        yield "onsale", onsale.measure(args.data, settings, args.fans, args.within, args.typing)
    if "paid" in parts:
        sale = paid.Sale(args.buyers, args.provider, args.latency, args.data, settings)
        yield "paid", paid.compare(sale, args.against, args.rounds, log)
    if "seats" in parts:
        with servers.veltrix(args.data, settings=settings) as fresh_server:
            yield "seats", seats.measure(fresh_server, args.crowd, args.rounds, log)
    if "draw" in parts:
        yield "draw", draw.measure(args.data, args.draw_data, args.entries, log)
    if "observed" in parts:
        yield "observed", observed.compare(args.data, args.connections, args.people, args.rounds, log)
    comparison_args = args.connections, args.people, args.rounds, log
    if "processes" in parts:
        yield "processes", processes.compare(args.data, os.cpu_count() or 1, *comparison_args)
    if "growth" in parts:
        yield "growth", growth.compare(args.data, args.full_data, args.full, *comparison_args)
    if {"throughput", "crowd", "processing"} & set(parts):
        yield from _ceiling_comparisons(args, parts, settings, log)
    if "streams" in parts:
        # Use a new server, so that memory left by earlier runs is not attributed to the clients.
        with servers.veltrix(args.data, settings=streams.settings_for(args.clients)) as fresh_server:
            yield "streams", streams.measure(fresh_server, args.clients, args.changes)
    if "held" in parts:
        with servers.veltrix(args.data, settings=streams.settings_for(args.clients)) as fresh_server:
            yield "held", streams.hold(fresh_server, args.clients, args.wait)
    if "slots" in parts:
        with servers.veltrix(args.data, settings=settings) as fresh_server:
            yield "slots", slots.measure(fresh_server, args.families)
    if "doors" in parts:
        with servers.veltrix(args.data) as fresh_server:
            people_per_s = min(args.rate, args.scans)
            benchmark = doors.measure(fresh_server, args.doors, args.scans, args.duration, people_per_s)
            yield "doors", benchmark
    if "console" in parts:
        with servers.veltrix(args.data) as fresh_server:
            sizes = (args.stored, args.people, args.connections, args.rounds)
            yield "console", console.measure(fresh_server, *sizes)
    if "invoices" in parts:
        with servers.veltrix(args.data) as fresh_server:
            yield "invoices", invoices.measure(fresh_server, args.invoices)


def _ceiling_comparisons(
    args: argparse.Namespace, parts: Sequence[str], settings: dict[str, str], log: Callable[[str], None]
) -> Iterator[tuple[str, BenchmarkRun]]:
    """Yield the parts that compare this version with other versions and with `benchmarks.ceiling`."""
    sizes = {"throughput": (args.connections, args.people), "crowd": (args.crowd, args.crowd)}
    with ExitStack() as stack:
        veltrix = stack.enter_context(servers.veltrix(args.data, settings=settings))
        ceiling = stack.enter_context(servers.ceiling())
        others = [
            stack.enter_context(servers.veltrix(args.data, str(checkout), settings, checkout))
            for checkout in args.against
        ]
        for part in (part for part in sizes if part in parts):
            yield part, throughput.compare(ceiling, veltrix, *sizes[part], args.rounds, log, others)
        if "processing" in parts:
            versions = [veltrix, *others]
            for server in versions * (args.rounds if others else 1):
                yield (
                    "processing",
                    throughput.measure(server, args.rate, args.duration, args.open, versions),
                )


def run_part(part: str, coroutine: BenchmarkRun, log: Callable[[str], None]) -> list[Row]:
    """Run a part. A failure becomes a row with the reason, so that the other results are not lost."""
    log(f"{part} …")
    try:
        return run_on_fast_loop(coroutine).rows()
    except (ClientError, ConnectionLost, ErrorPage, TimeoutError, AssertionError) as error:
        return [(part, "failed", f"{type(error).__name__}: {error}")]


def main() -> int:
    args = parse_arguments()
    raise_file_limit()
    facts = machine.facts()
    log = Console(stderr=True, highlight=False).print
    if args.fsync_ms:
        facts.append(("slow disk", f"each fsync of a server takes {args.fsync_ms:g} ms longer"))
    with delayed_fsync(args.fsync_ms) if args.fsync_ms else nullcontext():
        sections = [run_part(part, coroutine, log) for part, coroutine in measure(args, log)]
    table = Table(box=SIMPLE_HEAD, pad_edge=False, title="Veltrix benchmarks", title_justify="left")
    for name in ("what", "measured", ""):
        table.add_column(name, overflow="fold")
    for name, value in facts:
        table.add_row(name, "", value)
    for section in sections:
        table.add_section()
        for row in section:
            table.add_row(*row)
    output = Console(highlight=False)
    if not output.is_terminal:
        output = Console(highlight=False, width=160)
    output.print(table)
    return 1 if any(row[1] == "failed" for section in sections for row in section) else 0


if __name__ == "__main__":
    sys.exit(main())
