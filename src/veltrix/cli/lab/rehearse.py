"""`veltrix cluster rehearse`: injects faults into a test cluster under load."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from veltrix.cli.cluster import DEFAULT_DIRECTORY, Directory, ProfileName, made_or_new, told
from veltrix.cli.cluster import app as cluster_app
from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import Json

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from veltrix.lab.cluster.local import LocalCluster
    from veltrix.lab.rehearsal.faults import Fault
    from veltrix.lab.rehearsal.rehearse import Rehearsal
    from veltrix.lab.rehearsal.report import Result

Names = Annotated[
    list[str] | None,
    typer.Option(
        "--fault", metavar="NAME", help="Fault to inject; may be repeated.  [default: all that fit]"
    ),
]
Repeat = Annotated[int, typer.Option(metavar="N", min=1, help="Repetitions of each fault.")]
Rate = Annotated[float, typer.Option(metavar="R", min=1.0, help="People per second, over all events.")]
Events = Annotated[int, typer.Option(metavar="N", min=1, max=50, help="Number of events under load.")]
Hosts = Annotated[
    int, typer.Option(min=0, max=9, help="Test hosts, for network faults (root, Linux); 3 fits `ha`.")
]
Processing = Annotated[
    int,
    typer.Option(
        min=0, max=20, help="Number of processing processes.  [default: by profile]", show_default=False
    ),
]
Keep = Annotated[bool, typer.Option("--keep", help="Keep the cluster running afterwards.")]
Again = Annotated[bool, typer.Option("--more", help="Add to the previous results in the directory.")]
Snippet = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE", help="Write the table to this Markdown file, between its marks if it has them."
    ),
]
Remark = Annotated[str, typer.Option(metavar="TEXT", help="Note on hardware and load, for the table.")]


@cluster_app.command("rehearse")
def rehearse(  # noqa: PLR0913 - an argument an option
    fault: Names = None,
    *,
    repeat: Repeat = 1,
    profile: Annotated[
        ProfileName | None,
        typer.Option(help="Profile of the cluster.  [default: ha]", show_default=False),
    ] = None,
    hosts: Hosts = 0,
    rate: Rate = 40.0,
    events: Events = 6,
    processing: Processing = 0,
    directory: Directory = DEFAULT_DIRECTORY,
    keep: Keep = False,
    more: Again = False,
    markdown: Snippet = None,
    remark: Remark = "",
    as_json: Json = False,
) -> None:
    """Inject faults into a cluster under load. Measures the recovery, and checks all invariants.

    Uses the cluster of the directory, or starts one. Exit code 1 if an invariant is violated or a goal is
    missed.
    """
    from veltrix.app.process import run_on_fast_loop
    from veltrix.cli.common.output import console
    from veltrix.lab.rehearsal import report
    from veltrix.lab.rehearsal.rehearse import Rehearsal

    with told():
        _check_names(fault or [])
        it, fresh = _cluster(directory.resolve(), profile, hosts, processing)
        kept = it.directory / report.RESULTS_FILE
        results = report.read_results(kept) if more else []
        if not more:
            kept.unlink(missing_ok=True)
        faults = _chosen(fault or [], it)
        out, errors = console(), console(stderr=True)

        def done(result: Result) -> None:
            results.append(result)
            report.append_result(kept, result)
            if not as_json:
                report.print_result(result, out)

        def say(text: str) -> None:
            errors.print(text, style="dim", markup=False, highlight=False)

        try:
            rehearsal = Rehearsal(rate_per_s=rate, events=events)
            run_on_fast_loop(_all(it, faults, repeat, rehearsal, say, done))
        finally:
            if fresh and not keep:
                it.down()
    where = (
        remark or f"`{it.plan.profile}`, {len(it.plan.hosts) or 'no'} test hosts, {rate:g} people a second"
    )
    snippet = markdown or it.directory / "rehearsed.md"
    report.write_markdown(snippet, report.markdown(results, where))
    _end(results, as_json=as_json)


def _end(results: Sequence[Result], *, as_json: bool) -> None:
    """Print the results, and exit."""
    from veltrix.cli.common.output import console, print_json
    from veltrix.lab.rehearsal import report

    if as_json:
        print_json(report.as_json(results))
    else:
        report.print_table(results, console())
    passed = all(result.verdict == "PASS" for result in results)
    raise typer.Exit(ExitCode.OK if passed else ExitCode.NEGATIVE)


async def _all(
    it: LocalCluster,
    faults: Sequence[Fault],
    repeat: int,
    rehearsal: Rehearsal,
    say: Callable[[str], None],
    done: Callable[[Result], None],
) -> None:
    from dataclasses import replace
    from functools import partial
    from itertools import product

    from veltrix.app.process import raise_file_limit
    from veltrix.lab.cluster.local import ClusterError
    from veltrix.lab.rehearsal.rehearse import failed_rehearsal, rehearse
    from veltrix.lab.rehearsal.stage import staged

    raise_file_limit()
    async with staged(it) as stage:
        for number, fault in product(range(1, repeat + 1), faults):
            report_step = partial(_tell, say, f"{fault.name} ({number} of {repeat})")
            try:
                found = await rehearse(stage, fault, replace(rehearsal, seed=number), report_step)
            except ClusterError as error:
                found = failed_rehearsal(fault, error)
            done(found)


def _tell(say: Callable[[str], None], title: str, text: str) -> None:
    say(f"{title}: {text}")


def _cluster(
    directory: Path, profile: ProfileName | None, hosts: int, processing: int
) -> tuple[LocalCluster, bool]:
    """The cluster of the directory, started if necessary; and whether this started it."""
    from veltrix.cli.common.output import warn

    it, why = made_or_new(directory, profile, ProfileName.HA, hosts, processing)
    runs = any(it.registry.find(node.name) for node in it.plan.nodes)
    if why:
        warn(f"No test hosts: {why}. Network faults are skipped.")
    if not runs:
        it.up()
    return it, not runs


def _check_names(names: Sequence[str]) -> None:
    """Reject unknown names before starting a cluster."""
    from veltrix.lab.rehearsal.faults import BY_NAME

    for name in names:
        if name not in BY_NAME:
            raise typer.BadParameter(f"there is no fault {name}; there are {', '.join(BY_NAME)}")


def _chosen(names: Sequence[str], it: LocalCluster) -> list[Fault]:
    """The named faults, or all that this cluster supports."""
    from veltrix.lab.cluster.plan import Profile
    from veltrix.lab.rehearsal.faults import BY_NAME, FAULTS

    wanted = [BY_NAME[name] for name in names] or list(FAULTS)
    able = [
        fault
        for fault in wanted
        if (it.plan.hosts or not fault.hosts) and (it.plan.profile is Profile.HA or not fault.ha)
    ]
    if names and len(able) < len(wanted):
        missing = ", ".join(fault.name for fault in wanted if fault not in able)
        raise typer.BadParameter(f"this cluster does not support {missing}: use --profile ha --hosts 3")
    return able
