"""`veltrix simulate`: runs the services in simulated time with random faults, reproducible by seed.

A seed determines a plan of clients and faults, and a scenario is a plan saved to a file. A run's `complaints`
are the invariant violations that it found. A sweep sums up many runs, including which notable situations they
`reached`.
"""

from __future__ import annotations

import time
from collections.abc import Iterable
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import Json
from veltrix.cli.common.output import Progress, console, print_json, print_line
from veltrix.cli.lab.availability import availability

if TYPE_CHECKING:
    from veltrix.lab.simulator.explore import Run, Sweep
    from veltrix.lab.simulator.scenarios import Scenario

app = typer.Typer(
    name="simulate",
    help="Test the services in simulated time with random faults.",
    no_args_is_help=True,
    rich_markup_mode=None,
)

app.command("availability")(availability)

Seconds = Annotated[float, typer.Option(min=1.0, max=3_600.0, metavar="S", help="Simulated seconds per run.")]
Jobs = Annotated[int, typer.Option(min=1, max=256, metavar="J", help="Number of parallel processes.")]
Features = Annotated[
    list[str] | None,
    typer.Option(
        "--with",
        metavar="FEATURE",
        help="Only seeds with this, such as online, invoices, bookings or disaster; repeatable.",
    ),
]
DEFAULT_SECONDS: Final = 20.0
_MAX_VIOLATIONS_SHOWN: Final = 20


@app.command("explore")
def explore(
    seeds: Annotated[int, typer.Option(min=1, metavar="N", help="Number of seeds.")] = 100,
    base: Annotated[int, typer.Option(min=0, metavar="SEED", help="The first seed.")] = 0,
    minutes: Annotated[
        float, typer.Option(min=0.0, metavar="M", help="Stop after this time; 0 means never.")
    ] = 0.0,
    jobs: Jobs = 1,
    seconds: Seconds = DEFAULT_SECONDS,
    features: Features = None,
    as_json: Json = False,
) -> None:
    """Run a range of seeds and check all invariants.

    Exit code 1 if a seed fails. `veltrix simulate replay SEED` then shows what happened, and `shrink SEED`
    reduces the run.
    """
    chosen = islice(_seeds(base, features), seeds)
    sweep, elapsed_s = _run_sweep(chosen, seconds, jobs, minutes, total=seeds, quiet=as_json)
    _print_sweep(sweep, base, elapsed_s, as_json=as_json)
    raise typer.Exit(ExitCode.NEGATIVE if sweep.failed else ExitCode.OK)


@app.command("soak")
def soak(
    base: Annotated[
        int | None, typer.Option(min=0, metavar="SEED", help="The first seed.  [default: by the clock]")
    ] = None,
    minutes: Annotated[
        float, typer.Option(min=0.0, metavar="M", help="Stop after this time; 0 means never.")
    ] = 0.0,
    jobs: Jobs = 1,
    seconds: Seconds = DEFAULT_SECONDS,
    features: Features = None,
    failures: Annotated[
        Path, typer.Option(metavar="FILE", help="File for failing seeds, one per line.")
    ] = Path("failing-seeds.txt"),
    as_json: Json = False,
) -> None:
    """Run new seeds until one fails or you press Ctrl-C.

    Exit code 1 if one failed; the file then has the seed and its first violation.
    """
    first = int(time.time()) * 1_000 if base is None else base
    with failures.open("a", encoding="utf-8") as failures_file:  # fail early if the file is not writable
        seeds = _seeds(first, features)
        sweep, elapsed_s = _run_sweep(seeds, seconds, jobs, minutes, quiet=as_json, until_one_fails=True)
        failures_file.writelines(f"{run.seed}\t{seconds:g} s\t{run.complaints[0]}\n" for run in sweep.failed)
    _print_sweep(sweep, first, elapsed_s, as_json=as_json)
    raise typer.Exit(ExitCode.NEGATIVE if sweep.failed else ExitCode.OK)


@app.command("replay")
def replay(
    what: Annotated[str, typer.Argument(metavar="SEED|FILE", help="A seed or a saved scenario.")],
    seconds: Seconds = DEFAULT_SECONDS,
    lines: Annotated[int, typer.Option(min=0, metavar="N", help="Number of last lines to show.")] = 60,
    as_json: Json = False,
) -> None:
    """Run a seed or scenario again. Shows its last steps and all violations.

    Scenarios of another wire version or Python version are rejected, as they would run differently.
    """
    from veltrix.lab.simulator.explore import run, run_plan

    scenario = None if what.isdecimal() else _read_scenario(Path(what))
    if scenario is None:
        result = run(int(what), seconds, tracing=True)
    else:
        result = run_plan(scenario.plan, tracing=True)
    if as_json:
        print_json(result.to_json())
    else:
        out = console()
        if scenario is not None and scenario.found:
            print_line(f"It once found: {scenario.found}")
        skipped = len(result.timeline) - lines
        if skipped > 0:
            out.print(f"… {skipped:,} earlier lines (--lines; all of them with --json)")
        last_lines = result.timeline[-lines:] if lines else []
        for line in last_lines:
            print_line(line)
        _print_violations(result)
        out.print(
            f"{result.requests:,} requests, {result.simulated_s:,.1f} simulated s, {result.steps:,} steps"
        )
        out.print(f"digest {result.digest}")
        out.print("VERDICT PASS" if result.passed else f"VERDICT FAIL: {len(result.complaints)} complaints")
    raise typer.Exit(ExitCode.OK if result.passed else ExitCode.NEGATIVE)


@app.command("shrink")
def shrink(
    what: Annotated[str, typer.Argument(metavar="SEED|FILE", help="A failing seed or scenario.")],
    out: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Output file.  [default: scenario-SEED.json]")
    ] = None,
    why: Annotated[
        str, typer.Option("--why", metavar="TEXT", help="Description of the bug, for the file.")
    ] = "",
    most: Annotated[int, typer.Option(min=1, metavar="N", help="Maximum number of runs.")] = 300,
    seconds: Seconds = DEFAULT_SECONDS,
) -> None:
    """Reduce a failing run to what is needed for the failure.

    Exit code 1 if the run does not fail.
    """
    from veltrix.lab.simulator.explore import run, run_plan
    from veltrix.lab.simulator.scenarios import Scenario, to_text
    from veltrix.lab.simulator.shrink import shrink_run

    result = run(int(what), seconds) if what.isdecimal() else run_plan(_read_scenario(Path(what)).plan)
    assert result.plan is not None, "a run has its plan"
    if result.passed:
        console().print("VERDICT PASS: it does not fail, so there is nothing to shrink")
        raise typer.Exit(ExitCode.NEGATIVE)
    path = Path(f"scenario-{result.seed}.json") if out is None else out
    path.touch()  # fail early if the file is not writable
    with Progress("Shrinking") as progress:
        shrunk_plan, complaint = shrink_run(
            result,
            run_plan,
            max_runs=most,
            on_progress=lambda tried, plan: progress.step(_describe_size(plan.size()), tried, most),
        )
    path.write_text(
        to_text(Scenario(shrunk_plan, found=why or complaint, complaint=complaint)), encoding="utf-8"
    )
    terminal = console()
    terminal.print(f"From {_describe_size(result.plan.size())}, {result.plan.seconds:g} s", markup=False)
    print_line(f"to {_describe_size(shrunk_plan.size())}, {shrunk_plan.seconds:g} s: {path}")
    print_line(complaint)


def _describe_size(size: tuple[int, int]) -> str:
    faults, clients = size
    return f"{faults:,} faults, {clients:,} clients"


def _read_scenario(path: Path) -> Scenario:
    """Read a scenario file. Errors name the field and the remedy."""
    from veltrix.cli.common.failures import Failure
    from veltrix.lab.simulator.scenarios import ScenarioError, from_text

    try:
        return from_text(path.read_text(encoding="utf-8"))
    except ScenarioError as error:
        raise Failure(f"{path}: {error.field}: {error.fault}", error.remedy, ExitCode.USAGE) from None
    except UnicodeDecodeError:
        raise Failure(
            f"{path} is not a text file", "Give a file that `shrink` wrote", ExitCode.USAGE
        ) from None
    except (FileNotFoundError, IsADirectoryError):
        raise Failure(
            f"{path} is neither a seed nor a file",
            "Give a number, or a file that `shrink` wrote",
            ExitCode.USAGE,
        ) from None


def _seeds(first: int, features: list[str] | None) -> Iterable[int]:
    """Return an endless sequence of the seeds from `first` on whose runs have all the features."""
    from veltrix.lab.simulator.disasters.run import DISASTERS
    from veltrix.lab.simulator.explore import FEATURES, seeds_with

    names = (*FEATURES, "disaster", *DISASTERS)
    for name in features or ():
        if name not in names:
            known = ", ".join(names)
            raise typer.BadParameter(f"{name!r} is not a feature; use one of {known}", param_hint="--with")
    wanted = set(features or ())
    disasters = wanted.intersection(DISASTERS)
    has_ordinary_feature = any(name in FEATURES for name in wanted)
    # Any other name is a specific disaster or the general word "disaster".
    has_disaster = any(name not in FEATURES for name in wanted)
    if len(disasters) > 1 or (has_ordinary_feature and has_disaster):
        raise typer.BadParameter("a run with a disaster has no other feature", param_hint="--with")
    if wanted >= {"courses", "draws"}:
        raise typer.BadParameter("a run with courses has no draws", param_hint="--with")
    return seeds_with(features or (), first)


def _run_sweep(
    seeds: Iterable[int],
    seconds: float,
    jobs: int,
    minutes: float,
    *,
    quiet: bool,
    total: int = 0,
    until_one_fails: bool = False,
) -> tuple[Sweep, float]:
    """Run seeds until they run out, `minutes` pass or Ctrl-C. Return the results and the elapsed seconds.

    `total` is the number of seeds for the progress bar, or 0 if they are endless.
    """
    from veltrix.lab.simulator.explore import Sweep, explore

    started_s = time.monotonic()
    deadline_s = started_s + minutes * 60 if minutes else float("inf")
    sweep = Sweep()
    with Progress("Exploring", quiet=quiet) as progress:
        try:
            for run in explore(seeds, seconds, jobs):
                sweep.add(run)
                elapsed_s = time.monotonic() - started_s
                speed = f"{sweep.runs / elapsed_s:.1f} seeds/s, {sweep.simulated_s:,.0f} simulated s"
                progress.step(f"{speed}, {len(sweep.failed)} failed", sweep.runs, total or sweep.runs + 1)
                if time.monotonic() > deadline_s or (until_one_fails and sweep.failed):
                    break
        except KeyboardInterrupt:
            if not sweep.runs:
                raise
    return sweep, time.monotonic() - started_s


def _print_sweep(sweep: Sweep, first_seed: int, elapsed_s: float, *, as_json: bool) -> None:

    if as_json:
        print_json(
            {
                "verdict": "FAIL" if sweep.failed else "PASS",
                "seeds": sweep.runs,
                "base": first_seed,
                "twice": sweep.twice,  # the number of seeds that were repeated to check determinism
                "simulated_s": round(sweep.simulated_s, 1),
                "seconds": round(elapsed_s, 1),
                "requests": sweep.requests,
                "reached": dict(sweep.reached.most_common()),
                "missed": sweep.missed(),
                "failed": [run.to_json() for run in sweep.failed],
            }
        )
        return
    out = console()
    speed = f"{sweep.simulated_s / elapsed_s:.1f} : 1, {sweep.runs / elapsed_s:.2f} seeds/s"
    out.print(
        f"{sweep.runs:,} seeds from {first_seed}, {sweep.twice:,} of them twice: "
        f"{sweep.requests:,} requests, "
        f"{sweep.simulated_s:,.0f} simulated s in {elapsed_s:,.1f} s ({speed})",
        soft_wrap=True,
    )
    reached_counts = ", ".join(f"{name} {count:,}" for name, count in sweep.reached.most_common())
    out.print(f"Reached: {reached_counts}", soft_wrap=True)
    out.print(f"Not reached: {', '.join(sweep.missed()) or 'nothing'}", soft_wrap=True)
    for run in sweep.failed:
        _print_violations(run)
    if sweep.failed:
        seed = sweep.failed[0].seed
        out.print(f"VERDICT FAIL: seed {seed}; see `veltrix simulate replay {seed}`")
    else:
        out.print("VERDICT PASS: nothing was found")


def _print_violations(run: Run) -> None:

    for complaint in run.complaints[:_MAX_VIOLATIONS_SHOWN]:
        print_line(f"seed {run.seed}: {complaint}")
    if len(run.complaints) > _MAX_VIOLATIONS_SHOWN:
        console().print(f"seed {run.seed}: … {len(run.complaints) - _MAX_VIOLATIONS_SHOWN} more")
