"""Compares the cost of a registration on a server with a million registrations and on an empty server.

Load runs (turns) alternate between the servers. Each ends before the server begins to send mails, because a
slower run would include more mails. The audit and file sizes are measured afterwards, without load.
"""

import json
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from benchmarks.filled import fill
from benchmarks.servers import running
from benchmarks.throughput import Turn, take_turn, take_turn_beside
from veltrix.lab.load.platform import LocalPlatform

PEOPLE_MAX = 8_000
"""The most people per turn: fewer than a slow core registers within `notification.rush_delay`."""


@dataclass
class ServerResult:
    """The measurements of one server: load runs, file sizes, and the durations of startup and audit."""

    name: str
    directory: Path
    turns: list[Turn] = field(default_factory=list)
    registrations: int = 0
    start_s: float = 0.0
    audit_s: float = 0.0
    ledger_bytes: int = 0
    all_bytes: int = 0

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        cpu_us = sorted(turn.server_us for turn in self.turns)
        stored_kb = [size / self.registrations / 1000 for size in (self.ledger_bytes, self.all_bytes)]
        return [
            (
                f"{self.name} server, {self.registrations:,} registrations: CPU of each new one",
                f"{median(cpu_us):.0f} µs",
                f"{cpu_us[0]:.0f} to {cpu_us[-1]:.0f}",
            ),
            ("written to disk", f"{median(turn.server_kb for turn in self.turns):.1f} KB", "goal: 20 KB"),
            ("kept in the ledger", f"{stored_kb[0]:.2f} KB", f"in all databases {stored_kb[1]:.2f} KB"),
            ("start until ready", f"{self.start_s:.1f} s", "goal: 5 s"),
            ("audit", f"{self.audit_s:.1f} s", "goal: 120 s"),
        ]

    def finish(self, platform: LocalPlatform) -> None:
        """Measure an audit and the files, now that the server has stopped."""
        report = json.loads(platform.run_command("audit", "--json").stdout)
        self.registrations, self.audit_s = report["rows"]["registrations"], report["seconds"]
        sizes = {path.name: path.stat().st_size for path in platform.data.glob("*.db*")}
        self.ledger_bytes = sum(size for name, size in sizes.items() if name.startswith("ledger.db"))
        self.all_bytes = sum(sizes.values())


@dataclass(frozen=True)
class Growth:
    """The results of both servers."""

    new: ServerResult
    full: ServerResult

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        pairs = zip(self.full.turns, self.new.turns, strict=True)
        ratio = median(full.server_us / new.server_us for full, new in pairs)
        return [*self.new.rows(), *self.full.rows(), ("ratio of CPU", f"{ratio:.2f}", "goal: 1.05")]


async def compare(
    data: Path | None,
    cache_directory: Path | None,
    stored: int,
    connections: int,
    people: int,
    rounds: int,
    log: Callable[[str], None],
) -> Growth:
    """Start both servers, load them alternately, then audit them.

    The full server uses `cache_directory`, which is filled if missing and then kept, or else temporary data.
    """
    with ExitStack() as stack:
        fresh, full = (
            Path(stack.enter_context(TemporaryDirectory(prefix="veltrix-bench-", dir=data))) for _ in range(2)
        )
        growth = Growth(ServerResult("new", fresh), ServerResult("full", cache_directory or full))
        results = growth.new, growth.full
        await fill(growth.full.directory, stored, log)
        with ExitStack() as serving:
            servers = [serving.enter_context(running(result.directory, result.name)) for result in results]
            for server, result in zip(servers, results, strict=True):
                result.start_s = server.started_s
                await take_turn(server, min(connections, 100), min(people, 500), 0)
            for number in range(1, rounds + 1):
                for server, result in zip(servers, results, strict=True):
                    turn = await take_turn_beside(
                        servers, server, connections, min(people, PEOPLE_MAX), number
                    )
                    result.turns.append(turn)
                    log(f"{result.name} server, turn {number}: {turn.server_us:.0f} µs a registration")
        for server, result in zip(servers, results, strict=True):
            log(f"{result.name} server: audit")
            assert server.platform is not None
            result.finish(server.platform)
    return growth
