"""The cost of observability: throughput with everything on, compared with everything off.

On: metrics, scraped as often as Prometheus does by default; traces at the shipped ratio, sent to a collector;
the log; the invariant checker. Off: `benchmarks.unobserved`, without traces. The two take turns, and the
result is the median ratio of neighbouring turns.
"""

import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

from benchmarks.metrics import scrape_blocking
from benchmarks.servers import Server, wait_for_notices
from benchmarks.throughput import Turn, take_turn
from veltrix.lab.load.platform import LocalPlatform

GOAL = 0.95
SCRAPE_S = 15.0
UNOBSERVED = (sys.executable, "-m", "benchmarks.unobserved")
ROOT = Path(__file__).parents[1]


@dataclass(frozen=True)
class Cost:
    """The load runs with observability off and on, and the number of recorded spans."""

    off: list[Turn]
    on: list[Turn]
    spans: float

    @property
    def ratio(self) -> float:
        """Return the median of the ratios of neighbouring turns."""
        pairs = zip(self.on, self.off, strict=True)
        return median(on.rate_per_s / off.rate_per_s for on, off in pairs)

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        rows = []
        for name, turns in (("nothing observed", self.off), ("everything observed", self.on)):
            rates = sorted(turn.rate_per_s for turn in turns)
            cpu_us = median(turn.server_us for turn in turns)
            spread = f"{rates[0]:,.0f} to {rates[-1]:,.0f}; CPU {cpu_us:.0f} µs server a request"
            rows.append((f"registrations, {name}", f"{median(rates):,.0f}/s", spread))
        cpu = median(turn.server_us for turn in self.on) / median(turn.server_us for turn in self.off)
        return [
            *rows,
            ("ratio of throughput", f"{self.ratio:.3f}", f"goal: at least {GOAL}"),
            ("ratio of the server's CPU time a request", f"{cpu:.3f}", ""),
            ("spans recorded meanwhile", f"{self.spans:,.0f}", "at the shipped tracing.sample_ratio"),
        ]


@contextmanager
def collector() -> Iterator[str]:
    """Run a collector that discards spans; yields its URL."""

    class Handler(BaseHTTPRequestHandler):
        """Accepts and discards every POST."""

        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["content-length"]))
            self.send_response(200)
            self.send_header("content-length", "0")
            self.end_headers()

        def log_message(self, *_: Any) -> None:
            """Suppress the access log."""

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    thread = threading.Thread(target=server.serve_forever, daemon=True)
    thread.start()
    try:
        yield f"http://127.0.0.1:{server.server_address[1]}"
    finally:
        server.shutdown()
        server.server_close()


@contextmanager
def scraping(url: str) -> Iterator[None]:
    """Scrape the server's metrics periodically in a thread, as Prometheus does."""
    ended = threading.Event()

    def scrape() -> None:
        while not ended.wait(SCRAPE_S):
            scrape_blocking(url)

    thread = threading.Thread(target=scrape, daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


async def compare(
    directory: Path | None, connections: int, people: int, rounds: int, log: Callable[[str], None]
) -> Cost:
    """Load both servers alternately after a warm-up, reversing their order in each round."""
    with ExitStack() as stack:
        off = stack.enter_context(_running_server(directory, "unobserved", UNOBSERVED, {}))
        environment = {
            "VELTRIX_TRACING_ENDPOINT": stack.enter_context(collector()),
            "VELTRIX_LOGGING_FORMAT": "json",
        }
        on = stack.enter_context(_running_server(directory, "observed", (), environment))
        stack.enter_context(scraping(on.url))
        turns: dict[str, list[Turn]] = {off.name: [], on.name: []}
        for server in (off, on):
            await take_turn(server, min(connections, 100), min(people, 500), 0)
        for number in range(1, rounds + 1):
            for server in (off, on) if number % 2 else (on, off):
                for other in (off, on):  # pending notices would take CPU from the measured server
                    await wait_for_notices(other)
                turn = await take_turn(server, connections, people, number)
                turns[server.name].append(turn)
                log(f"{server.name}, turn {number}: {turn.rate_per_s:,.0f}/s")
        spans = scrape_blocking(on.url).total("veltrix_spans_total")
    return Cost(turns[off.name], turns[on.name], spans)


@contextmanager
def _running_server(
    directory: Path | None, name: str, program: tuple[str, ...], environment: dict[str, str]
) -> Iterator[Server]:
    with TemporaryDirectory(prefix="veltrix-bench-", dir=directory) as fresh:
        paths = {"PYTHONPATH": str(ROOT)} if program else {}
        platform = LocalPlatform.start(Path(fresh), program, environment | paths)
        try:
            yield Server(name, platform.url, platform.process.pid, platform.new_key("bench"))
        finally:
            platform.stop()
