"""`python -m benchmarks.simulate`: how much simulated time a CPU second covers, and where the time goes.

All figures are CPU seconds of this process, so other load on this machine matters little. A command counts if
the real services decided it while clients came; rejected requests cost time and do not count. The goal is for
a core of a certain speed (`benchmarks.machine`), which is measured before each seed.
"""

from __future__ import annotations

import argparse
import cProfile
import pstats
import time
from collections import Counter
from dataclasses import dataclass
from statistics import median
from typing import Any, Final

from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Table

from benchmarks import machine
from veltrix.lab.simulator import explore
from veltrix.lab.simulator.plans import PlannedWorkload

GOAL: Final = 100.0
COMMANDS_GOAL: Final = 20.0
_REGISTRATION: Final = ("services/registration", "pages", "features", "foundation")
_PARTS: Final = (
    *((f"veltrix/{package}/", "registration") for package in _REGISTRATION),
    ("veltrix/services/processing", "processing"),
    ("veltrix/services/notification", "notification"),
    ("veltrix/domain", "deciding and values"),
    ("veltrix/formats/encoding", "deciding and values"),
    ("veltrix/lab/simulator/loop", "the event loop"),
    ("asyncio", "the event loop"),
    ("veltrix/lab/simulator/network", "the network"),
    ("veltrix/adapters/memory", "the engines' state"),
    ("veltrix/lab/simulator/workload", "the clients"),
    ("veltrix/lab/simulator/plans", "the clients"),
    ("veltrix/lab/simulator/observer", "witness and checks"),
    ("veltrix/lab/simulator/checks", "witness and checks"),
    ("veltrix/lab/simulator/read_checks", "witness and checks"),
    ("veltrix/lab/invariants", "witness and checks"),
    ("veltrix/ops/audit", "witness and checks"),
    ("veltrix/lab/simulator", "other simulation"),
)


@dataclass(slots=True)
class Load:
    """The load phase of a run: CPU seconds, simulated seconds, commands."""

    cpu_s: float = 0.0
    simulated_s: float = 0.0
    commands: int = 0


class _TimedWorkload(PlannedWorkload):
    """A workload that records its CPU time, simulated time and command count in `load`."""

    load = Load()

    async def run(self, seconds: float) -> None:
        before = self._decided()
        began_s, began_at_s = time.process_time(), self.cluster.loop.time()
        await super().run(seconds)
        _TimedWorkload.load = Load(
            time.process_time() - began_s,
            self.cluster.loop.time() - began_at_s,
            self._decided() - before,
        )

    def _decided(self) -> int:
        ledger: Any = self.cluster.engines.ledger
        return sum(len(partition.decisions) for partition in ledger._tables.partitions.values())


def _ratio(simulated_s: float, cpu_s: float) -> str:
    return f"{simulated_s / cpu_s:,.1f} : 1"


def measure(console: Console, core: machine.Core, seeds: range, seconds: float) -> None:
    """Run the seeds and print a line for each."""
    table = Table(
        "seed", "simulated s", "CPU s", "ratio", "under load", "commands/s", "POSTs/s", box=SIMPLE_HEAD
    )
    simulated_s = cpu_s = posts = 0.0
    total = Load()
    rates: list[float] = []
    for seed in seeds:
        posts_per_s = core.posts_per_s()
        began_s = time.process_time()
        result = explore.run(seed, seconds)
        spent_s, load = time.process_time() - began_s, _TimedWorkload.load
        simulated_s, cpu_s = simulated_s + result.simulated_s, cpu_s + spent_s
        total = Load(
            total.cpu_s + load.cpu_s, total.simulated_s + load.simulated_s, total.commands + load.commands
        )
        posts += posts_per_s * load.cpu_s
        rates.append(load.commands / load.simulated_s)
        table.add_row(
            f"{seed}" + ("" if result.passed else " FAILED"),
            f"{result.simulated_s:,.1f}",
            f"{spent_s:.2f}",
            _ratio(result.simulated_s, spent_s),
            _ratio(load.simulated_s, load.cpu_s),
            f"{rates[-1]:.1f}",
            f"{posts_per_s:,.0f}",
        )
    table.add_section()
    table.add_row(
        "all",
        f"{simulated_s:,.1f}",
        f"{cpu_s:.2f}",
        _ratio(simulated_s, cpu_s),
        _ratio(total.simulated_s, total.cpu_s),
        f"{total.commands / total.simulated_s:.1f}",
        f"{posts / total.cpu_s:,.0f}",
    )
    console.print(table)
    console.print(
        f"commands a simulated second: from {min(rates):.1f}, median {median(rates):.1f}",
        soft_wrap=True,
    )
    outside_s = (cpu_s - total.cpu_s) / len(seeds)
    console.print(
        f"a seed costs {outside_s:.2f} CPU s beside its load: services that start, healing, checks, audit",
        soft_wrap=True,
    )
    normalized_ratio = _ratio(total.simulated_s, posts / machine.GOALS_CORE)
    console.print(
        f"goal: {GOAL:.0f} : 1 at {COMMANDS_GOAL:.0f} commands a simulated second, faults on, on a core that "
        f"answers {machine.GOALS_CORE:,} bare POSTs a second; there, by this core's pace meanwhile: "
        f"{normalized_ratio}",
        soft_wrap=True,
    )


def show_parts(console: Console, seed: int, seconds: float) -> None:
    """Profile one run and print each component's share of the CPU time."""
    profile = cProfile.Profile(time.process_time)
    profile.enable()
    explore.run(seed, seconds)
    profile.disable()
    cpu_by_part: Counter[str] = Counter()
    entries: dict[tuple[str, int, str], Any] = pstats.Stats(profile).stats  # type: ignore[attr-defined]  # no stub has it
    for (path, _, _), (_, _, spent_s, _, callers) in entries.items():
        if path != "~":
            cpu_by_part[_part(path)] += spent_s
            continue
        for (caller, _, _), (_, _, caller_s, _) in callers.items():  # attribute built-ins to their callers
            cpu_by_part[_part(caller)] += caller_s
    table = Table("part", "share", box=SIMPLE_HEAD)
    for part, spent_s in cpu_by_part.most_common():
        table.add_row(part, f"{spent_s / sum(cpu_by_part.values()):.0%}")
    console.print(table)


def _part(path: str) -> str:
    return next((part for name, part in _PARTS if name in path), "libraries")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=10)
    parser.add_argument("--seconds", type=float, default=60.0)
    parser.add_argument("--quick", action="store_true", help="only that it works")
    options = parser.parse_args()
    seeds, seconds = (2, 5.0) if options.quick else (options.seeds, options.seconds)
    console = Console()
    for name, value in machine.facts():
        console.print(f"{name}: {value}", highlight=False, soft_wrap=True)
    vars(explore)["PlannedWorkload"] = _TimedWorkload
    explore.run(0, 1.0)  # warm up, to exclude one-time initialization
    with machine.core() as core:
        measure(console, core, range(1, 1 + seeds), seconds)
    show_parts(console, 1, seconds)


if __name__ == "__main__":
    main()
