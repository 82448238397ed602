"""`python -m benchmarks.plan FILE`: compares `veltrix plan` with `veltrix load --browsers`.

It calibrates, runs each situation, and saves the measurements in FILE. Fitting situations give the range, and
held-out ones test it: never tune the model to those. `--saved` evaluates the current model without measuring.
"""

import argparse
import asyncio
import os
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median

import msgspec
import psutil

from benchmarks import servers
from veltrix.app.process import raise_file_limit, run_on_fast_loop
from veltrix.domain.values import replace
from veltrix.features.planning import inputs
from veltrix.features.planning.model import load_of
from veltrix.features.planning.prediction import MAX_SLOWDOWN, MIN_SLOWDOWN, busiest, predict
from veltrix.features.planning.results import Prediction
from veltrix.lab.browsers.command import execute
from veltrix.lab.browsers.costs import ProcessTree
from veltrix.lab.browsers.options import DEFAULT_RELOAD_SHARE, BrowserOptions
from veltrix.lab.calibration.journeys import PEOPLE, Usage, measure_costs
from veltrix.lab.load.options import LoadOptions, Mix, Payment
from veltrix.lab.load.platform import LocalPlatform

_TIMEOUT_S = 300.0
_CORES_TAKEN = 0.5
_SLICE_S = 0.005
_SATURATED = 0.7
_WARM_UP_PEOPLE = 100
_QUIET_CORES = 0.2
_QUICK_SCALE = 0.02
_SEATS_PER_ORDER = sum(seats * share for seats, share in enumerate(Mix().party_weights, 1))


@dataclass(frozen=True)
class Case:
    """A sale scenario. `seats` is the capacity of each event."""

    name: str
    people: int
    seats: int
    payment: Payment = Payment.FREE
    questions: int = 0
    events: int = 1
    over_s: float = 0.0
    reloads: float = DEFAULT_RELOAD_SHARE
    processes: int = 1
    is_disturbed: bool = False


FITTING = (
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
HELD_OUT = (
    Case("a fifth get tickets, paid", 7_000, 2_800, Payment.DOOR),
    Case("few seats, bank transfer", 8_000, 900, Payment.TRANSFER),
    Case("half get tickets, long form", 3_600, 3_400, questions=10),
    Case("12 events, seats for all", 2_600, 900, events=12),
    Case("nobody reloads", 7_500, 1_500, reloads=0.0),
    Case("within 2 s, too fast", 5_000, 4_000, Payment.DOOR, over_s=2.0),
    Case("two HTTP processes, 3 events", 5_500, 1_200, Payment.DOOR, events=3, processes=2),
    Case("half a core taken, half get tickets", 3_000, 2_800, is_disturbed=True),
    Case("paid online", 500, 300, Payment.ONLINE),
)


@dataclass(frozen=True)
class Trial:
    """What was measured: the time until everybody saw a result, and the CPU time until then."""

    case: Case
    is_held_out: bool
    cores: int
    costs: inputs.Costs
    measured_s: float
    used: inputs.Cost
    other_cores: float

    @property
    def setup(self) -> inputs.Setup:
        """Return the installation that was measured."""
        return inputs.Setup(
            cores=self.cores,
            memory_bytes=2**40,
            http_processes=self.case.processes,
            partitions=1,
            tls=inputs.Tls.NONE,
            cores_taken=_CORES_TAKEN if self.case.is_disturbed else 0.0,
            bandwidth_mbit=1e6,
            has_generator=True,
        )

    def predict(self) -> Prediction:
        """Return the current model's prediction for this trial."""
        case = self.case
        payments = {Payment.FREE: inputs.Payment.FREE, Payment.ONLINE: inputs.Payment.ONLINE}
        situation = inputs.Situation(
            people=case.people,
            seats=case.seats * case.events,
            events=case.events,
            seats_per_order=_SEATS_PER_ORDER,
            questions=case.questions,
            arrival=inputs.Arrival(case.over_s),
            reloads=case.reloads,
            payment=payments.get(case.payment, inputs.Payment.LATER),
        )
        calibration = inputs.Calibration(
            version="", machine="", measured_ms=0, costs=self.costs, setup=self.setup
        )
        return predict(situation, calibration)


def evaluate(trials: Sequence[Trial]) -> Iterator[str]:
    """Yield a table of the trials, and a summary of their errors."""
    yield "| situation | people | predicted | range | measured | error | bottleneck predicted | observed |"
    yield "|---" * 8 + "|"
    ratios, inside = [], 0
    for trial in trials:
        prediction, measured_s = trial.predict(), trial.measured_s
        time_s = max(
            filter(None, (prediction.all_answered_s, prediction.paid_s)), key=lambda estimate: estimate.likely
        )
        ratios.append(measured_s / time_s.likely)
        inside += time_s.low <= measured_s <= time_s.high
        busy = load_of(trial.used * (1 / measured_s), trial.setup, 1)
        observed = busiest(busy) if max(busy.values()) >= _SATURATED else "none"
        yield (
            f"| {trial.case.name} | {trial.case.people:,} | {time_s.likely:.1f} s "
            f"| {time_s.low:.1f} to {time_s.high:.1f} | {measured_s:.1f} s | {1 / ratios[-1] - 1:+.0%} "
            f"| {prediction.bottleneck or 'none'} | {observed}, {max(busy.values()):.0%} busy |"
        )
    yield f"\nMedian error: {median(abs(1 / ratio - 1) for ratio in ratios):.1%} (goal: below 10%)"
    yield f"Inside the range: {inside} of {len(trials)} (goal: all)"
    yield (
        f"Measured / predicted: {min(ratios):.2f} to {max(ratios):.2f} "
        f"(the model: {MIN_SLOWDOWN} to {MAX_SLOWDOWN})"
    )
    yield f"Disturbed by other programs: {sum(trial.other_cores >= _QUIET_CORES for trial in trials)}"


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


async def measure(file: Path, scale: float) -> None:
    """Run all cases, saving after each. Calibrate before each set, since the speed of shared cores varies."""
    trials, cores = [], len(os.sched_getaffinity(0))
    with ExitStack() as stack:
        by_processes = {
            count: stack.enter_context(servers.veltrix(settings={"VELTRIX_HTTP_PROCESSES": str(count)}))
            for count in (1, 2)
        }
        first = by_processes[1].platform
        assert first is not None
        key = first.new_key("plan", ("write", "admin"))
        by_processes[1] = replace(by_processes[1], key=key)  # calibration starts its organizer's test mode
        await _browse(by_processes[2], Case("warming", _WARM_UP_PEOPLE, _WARM_UP_PEOPLE, Payment.DOOR))
        for cases in (FITTING, HELD_OUT):
            costs = await measure_costs(first, key, round(PEOPLE * scale))
            for case in cases:
                sized = replace(case, people=round(case.people * scale), over_s=case.over_s * scale)
                with _half_a_core_taken() if case.is_disturbed else ExitStack():
                    began_s, before_s = time.monotonic(), _others_s()
                    measured_s, used = await _browse(by_processes[case.processes], sized)
                    others = (_others_s() - before_s) / (time.monotonic() - began_s)
                trials.append(Trial(sized, cases is HELD_OUT, cores, costs, measured_s, used, others))
                await asyncio.to_thread(file.write_bytes, msgspec.json.encode(trials))
                print(f"{case.name}: {measured_s:.1f} s", file=sys.stderr)


def _others_s() -> float:
    """Return the CPU time of all other programs."""
    times = psutil.cpu_times()
    return float(sum(times) - times.idle - times.iowait - ProcessTree(os.getpid()).cpu_s())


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
        mail_timeout_s=_TIMEOUT_S,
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
    program = "from benchmarks.plan.__main__ import _take_half_a_core; _take_half_a_core()"
    with subprocess.Popen(
        [sys.executable, "-c", program], stdout=subprocess.PIPE, start_new_session=True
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
        if time.process_time() - used_s > _CORES_TAKEN * (time.monotonic() - began_s):
            time.sleep(_SLICE_S)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.plan", description=__doc__)
    parser.add_argument("file", type=Path, metavar="FILE", help="the measurements, as JSON")
    parser.add_argument("--saved", action="store_true", help="read FILE instead of measuring")
    parser.add_argument("--quick", action="store_true", help="small and short: shows that it works")
    args = parser.parse_args()
    if not args.saved:
        raise_file_limit()
        args.file.parent.mkdir(parents=True, exist_ok=True)
        run_on_fast_loop(measure(args.file, _QUICK_SCALE if args.quick else 1))
    trials = msgspec.json.decode(args.file.read_bytes(), type=list[Trial])
    for title, is_held_out in (("Fitting", False), ("Held-out", True)):
        if selected := [trial for trial in trials if trial.is_held_out is is_held_out]:
            print(f"\n{title} situations\n", *evaluate(selected), sep="\n")


if __name__ == "__main__":
    main()
