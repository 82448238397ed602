"""Compares the predictions of `veltrix plan` with `veltrix load --browsers`.

None of these situations was used to fit the model. Each round calibrates anew, because the speed of shared
cores varies, and what other programs disturbed is repeated. As a program,
this module takes half a core.
"""

import os
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from statistics import median
from typing import TypeVar

import psutil

from benchmarks import servers
from veltrix.lab.browsers.command import execute
from veltrix.lab.browsers.costs import ProcessTree
from veltrix.lab.browsers.options import RELOADS, BrowserOptions
from veltrix.lab.calibration.journeys import PEOPLE, Usage, measure_costs
from veltrix.lab.load.options import LoadOptions, Mix, Payment
from veltrix.lab.load.platform import LocalPlatform
from veltrix.planning import inputs
from veltrix.planning.model import load_of
from veltrix.planning.prediction import busiest, predict
from veltrix.planning.results import Prediction, Resource

_TIMEOUT_S = 300.0
_TAKEN = 0.5
_SLICE_S = 0.005
_SATURATED = 0.7
_WARMING = 100
_GOAL = 0.1
_QUIET_CORES = 0.2
_ATTEMPTS = 3
_SEATS_PER_ORDER = sum(seats * share for seats, share in enumerate(Mix().party_weights, 1))
T = TypeVar("T")


@dataclass(frozen=True)
class Case:
    """A situation. `seats` are those of each event."""

    name: str
    people: int
    seats: int
    payment: Payment = Payment.FREE
    questions: int = 0
    events: int = 1
    over_s: float = 0.0
    reloads: float = RELOADS
    processes: int = 1
    is_disturbed: bool = False


CASES = (
    Case("few seats, free", 6_500, 320),
    Case("few seats, paid", 9_000, 550, Payment.DOOR),
    Case("seats for all, free", 2_200, 9_000),
    Case("seats for all, bank transfer", 1_700, 9_000, Payment.TRANSFER),
    Case("long form, few seats", 5_200, 450, questions=16),
    Case("long form, seats for all, paid", 1_600, 9_000, Payment.DOOR, questions=24),
    Case("5 events, paid", 4_400, 220, Payment.DOOR, events=5),
    Case("everybody reloads", 6_800, 750, reloads=1.0),
    Case("within 4 s", 900, 500, Payment.DOOR, over_s=4.0),
    Case("within 1.5 s, too fast", 6_200, 650, over_s=1.5),
    Case("two HTTP processes, few seats", 8_200, 480, Payment.DOOR, processes=2),
    Case("two HTTP processes, 6 events", 2_900, 3_000, events=6, processes=2),
    Case("half a core taken, few seats", 6_400, 380, Payment.DOOR, is_disturbed=True),
    Case("half a core taken, seats for all", 1_750, 9_000, is_disturbed=True),
)


@dataclass(frozen=True)
class Trial:
    """One prediction, and what then happened."""

    prediction: Prediction
    measured_s: float
    busy: dict[Resource, float]


@dataclass
class Comparison:
    """The trials of each situation."""

    trials: defaultdict[Case, list[Trial]] = field(default_factory=lambda: defaultdict(list))

    def table(self) -> str:
        """Return the medians in Markdown, for docs/operators/planning.md."""
        lines = [
            "| situation | people | predicted | range | measured | error | bottleneck predicted | observed |"
        ]
        lines.append("|---" * 8 + "|")
        for case, trials in self.trials.items():
            low_s, likely_s, high_s, measured_s = _times_s(trials)
            shares = _observed_shares(trials)
            predicted, observed = _bottlenecks(trials)
            lines.append(
                f"| {case.name} | {case.people:,} | {likely_s:.1f} s | {low_s:.1f} to {high_s:.1f} "
                f"| {measured_s:.1f} s | {100 * (likely_s / measured_s - 1):+.0f} % | {predicted or 'none'} "
                f"| {observed or 'none'}, {100 * max(shares.values()):.0f} % busy |"
            )
        return "\n".join(lines)

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        times_s = [_times_s(trials) for trials in self.trials.values()]
        counts = {
            "predictions within 10 %": sum(abs(likely / real - 1) <= _GOAL for _, likely, _, real in times_s),
            "  inside their range": sum(low <= real <= high for low, _, high, real in times_s),
            "  with the right bottleneck": sum(
                len(set(_bottlenecks(trials))) == 1 for trials in self.trials.values()
            ),
        }
        return [(what, f"{count} of {len(times_s)}", "goal: all") for what, count in counts.items()]


def _times_s(trials: Sequence[Trial]) -> tuple[float, ...]:
    ranges = [trial.prediction.all_answered_s for trial in trials]
    bounds = (median(getattr(times, name) for times in ranges) for name in ("low", "likely", "high"))
    return (*bounds, median(trial.measured_s for trial in trials))


def _observed_shares(trials: Sequence[Trial]) -> dict[Resource, float]:
    return {resource: median(trial.busy[resource] for trial in trials) for resource in Resource}


def _bottlenecks(trials: Sequence[Trial]) -> tuple[Resource | None, Resource | None]:
    """Return the one that was predicted most often, and the observed one."""
    predicted, shares = [trial.prediction.bottleneck for trial in trials], _observed_shares(trials)
    return max(predicted, key=predicted.count), busiest(shares) if max(
        shares.values()
    ) >= _SATURATED else None


class _Stopwatch:
    """A progress listener that notes the CPU time of each kind of process while people browse."""

    def __init__(self, usage: Usage) -> None:
        self._usage = usage
        self._phase = ""
        self._before = self.used = inputs.Cost()

    def phase(self, name: str, total: int) -> None:
        self._phase, self._before = name, self._usage.read()

    def reached(self, done: int) -> None:
        if self._phase == "browsing":
            self.used = self._usage.since(self._before)


async def compare(
    data: Path | None, cases: Sequence[Case], rounds: int, scale: float, say: Callable[[str], None]
) -> Comparison:
    """Calibrate, predict and measure in each round. Prints the table of all situations."""
    comparison, attempts = Comparison(), _ATTEMPTS if scale >= 1 else 1
    with ExitStack() as stack:
        by_processes = {
            count: stack.enter_context(servers.veltrix(data, settings={"VELTRIX_HTTP_PROCESSES": str(count)}))
            for count in sorted({1, *(case.processes for case in cases)})
        }
        first = by_processes[1].platform
        assert first is not None
        key = first.new_key("plan", ("write", "admin"))
        for server in list(by_processes.values())[1:]:
            await _browse(server, Case("warming", _WARMING, _WARMING, Payment.DOOR))
        for number in range(1, rounds + 1):
            costs = await _undisturbed(partial(measure_costs, first, key, round(PEOPLE * scale)), attempts)
            for case in cases:
                sized = replace(case, people=round(case.people * scale), over_s=case.over_s * scale)
                trial = await run_trial(by_processes[case.processes], sized, costs, attempts)
                comparison.trials[sized].append(trial)
                likely_s, real_s = trial.prediction.all_answered_s.likely, trial.measured_s
                say(f"round {number}, {case.name}: predicted {likely_s:.1f} s, measured {real_s:.1f} s")
    print(comparison.table())
    return comparison


async def run_trial(server: servers.Server, case: Case, costs: inputs.Costs, attempts: int = 1) -> Trial:
    """Predict a situation, and then run it."""
    setup = inputs.Setup(
        cores=len(os.sched_getaffinity(0)),
        memory_bytes=2**40,
        http_processes=case.processes,
        tls=inputs.Tls.NONE,
        cores_taken=_TAKEN if case.is_disturbed else 0.0,
        bandwidth_mbit=1e6,
        has_generator=True,
    )
    situation = inputs.Situation(
        people=case.people,
        seats=case.seats * case.events,
        events=case.events,
        seats_per_order=_SEATS_PER_ORDER,
        questions=case.questions,
        arrival=inputs.Arrival(case.over_s),
        reloads=case.reloads,
        payment=inputs.Payment.FREE if case.payment is Payment.FREE else inputs.Payment.LATER,
    )
    prediction = predict(
        situation, inputs.Calibration(version="", machine="", measured_ms=0, costs=costs, setup=setup)
    )
    with _half_a_core_taken() if case.is_disturbed else ExitStack():
        measured_s, used = await _undisturbed(partial(_browse, server, case), attempts)
    return Trial(prediction, measured_s, load_of(used * (1 / measured_s), setup, 1))


async def _undisturbed(measure: Callable[[], Awaitable[T]], attempts: int) -> T:
    """Measure again while other programs take a noticeable part of a core."""
    ours = ProcessTree(os.getpid())

    def others_s() -> float:
        times = psutil.cpu_times()
        return float(sum(times) - times.idle - times.iowait - ours.cpu_s())

    while True:
        attempts -= 1
        began_s, before_s = time.monotonic(), others_s()
        result = await measure()
        if (cores := (others_s() - before_s) / (time.monotonic() - began_s)) >= _QUIET_CORES:
            print(f"other programs took {cores:.1f} cores", file=sys.stderr)
        if cores < _QUIET_CORES or not attempts:
            return result


async def _browse(server: servers.Server, case: Case) -> tuple[float, inputs.Cost]:
    """Return the time until all had seen their result, and the CPU time until then."""
    assert isinstance(server.platform, LocalPlatform)
    load = LoadOptions(
        url=server.url,
        api_key=server.key,
        registrants=case.people,
        capacity=case.seats,
        waitlist=None,
        pools=1,
        questions=case.questions,
        timeout_s=_TIMEOUT_S,
        telling_s=_TIMEOUT_S,
    )
    options = BrowserOptions(
        load=load, payment=case.payment, events=case.events, over_s=case.over_s, reloads=case.reloads
    )
    stopwatch = _Stopwatch(Usage(server.platform))
    report = await execute(options, stopwatch, server.platform)
    assert report.verdict.word == "PASS", [finding for finding in report.orders.findings if finding.breaches]
    return report.seen_after_s(1.0), stopwatch.used


@contextmanager
def _half_a_core_taken() -> Iterator[None]:
    with subprocess.Popen(
        [sys.executable, "-m", __name__], stdout=subprocess.PIPE, start_new_session=True
    ) as process:
        try:
            assert process.stdout is not None
            process.stdout.readline()
            yield
        finally:
            process.kill()


def _take_half_a_core() -> None:
    print("started", flush=True)
    parent, began_s, used_s = os.getppid(), time.monotonic(), time.process_time()
    while os.getppid() == parent:
        if time.process_time() - used_s > _TAKEN * (time.monotonic() - began_s):
            time.sleep(_SLICE_S)


if __name__ == "__main__":
    _take_half_a_core()
