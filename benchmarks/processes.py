"""Measures throughput by the number of HTTP processes, from none up to one per core."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from benchmarks.servers import veltrix
from benchmarks.throughput import Turn, take_turn, take_turn_beside


@dataclass(frozen=True)
class Scaling:
    """The load runs of each server, by its number of HTTP processes."""

    turns: dict[int, list[Turn]]

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        rows = []
        for count, turns in self.turns.items():
            rates = [turn.rate_per_s for turn in turns]
            ratio = median(
                rate / baseline.rate_per_s for rate, baseline in zip(rates, self.turns[0], strict=True)
            )
            server_us, generator_us = (
                median(getattr(turn, name) for turn in turns) for name in ("server_us", "generator_us")
            )
            remark = f"ratio {ratio:.2f}; CPU {server_us:.0f} µs server, {generator_us:.0f} µs generator"
            rows.append((f"registrations, {count} HTTP processes", f"{median(rates):,.0f}/s", remark))
        return rows


def counts(cores: int) -> Iterator[int]:
    """Yield the numbers to compare: 0, 1, 2, 4 and so on up to the number of cores."""
    yield 0
    count = 1
    while count <= cores:
        yield count
        count *= 2


async def compare(
    directory: Path | None,
    cores: int,
    connections: int,
    people: int,
    rounds: int,
    log: Callable[[str], None],
) -> Scaling:
    """Start a server for each process count, and load the servers alternately after a warm-up."""
    with ExitStack() as stack:
        servers = {
            count: stack.enter_context(
                veltrix(directory, f"{count} HTTP processes", {"VELTRIX_HTTP_PROCESSES": str(count)})
            )
            for count in counts(cores)
        }
        scaling = Scaling({count: [] for count in servers})
        for server in servers.values():
            await take_turn(server, min(connections, 100), min(people, 500), 0)
        for number in range(1, rounds + 1):
            for count, server in servers.items():
                turn = await take_turn_beside(servers.values(), server, connections, people, number)
                scaling.turns[count].append(turn)
                log(f"{server.name}, turn {number}: {turn.rate_per_s:,.0f}/s")
    return scaling
