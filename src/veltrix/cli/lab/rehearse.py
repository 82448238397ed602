"""`veltrix cluster rehearse`: injects faults into a local test cluster under load.

A rehearsal injects one fault, measures the recovery and checks the invariants. Network faults need test hosts
(simulated machines), and some faults need the high-availability profile `ha`.
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final, NoReturn

import typer

from veltrix.cli.cluster import (
    DEFAULT_DIRECTORY,
    Directory,
    EarlyFailover,
    ProfileName,
    cluster_errors_as_failures,
    open_or_create_cluster,
    switch_early_failover,
)
from veltrix.cli.cluster import app as cluster_app
from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import Json
from veltrix.cli.common.output import console, print_json, print_line, warn
from veltrix.cli.lab.cluster_demo import demo

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from veltrix.lab.cluster.local import LocalCluster
    from veltrix.lab.rehearsal.faults import Fault
    from veltrix.lab.rehearsal.rehearse import Rehearsal
    from veltrix.lab.rehearsal.report import Result
    from veltrix.lab.rehearsal.rush import Rush

_RATE_PER_S: Final = 40.0
_EVENTS: Final = 6

FaultNames = Annotated[
    list[str] | None,
    typer.Option(
        "--fault", metavar="NAME", help="Fault to inject; may be repeated.  [default: all that fit]"
    ),
]
ClusterProfile = Annotated[
    ProfileName | None, typer.Option(help="Profile of the cluster.  [default: ha]", show_default=False)
]
Repeat = Annotated[int, typer.Option(metavar="N", min=1, help="Repetitions of each fault.")]
Rate = Annotated[float, typer.Option(metavar="R", min=1.0, help="API clients per second, over all events.")]
BrowserRate = Annotated[
    float,
    typer.Option(
        "--browsers",
        metavar="R",
        min=0.0,
        max=1000.0,
        help="Browsers per second.  [default and minimum: an eighth of --rate]",
        show_default=False,
    ),
]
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
AppendResults = Annotated[bool, typer.Option("--more", help="Add to the previous results in the directory.")]
MarkdownFile = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE", help="Write the table to this Markdown file, between its marks if it has them."
    ),
]
Remark = Annotated[str, typer.Option(metavar="TEXT", help="Note on hardware and load, for the table.")]
FitRate = Annotated[
    bool,
    typer.Option(
        "--fit-rate", help="Warm up, and halve the load up to twice if buyers wait without a fault."
    ),
]
AllowSlow = Annotated[bool, typer.Option("--allow-slow", help="Report missed time goals, but exit with 0.")]
RushSize = Annotated[
    int,
    typer.Option(
        "--rush",
        metavar="N",
        min=0,
        max=100_000,
        help="Instead of a steady load, let N browsers order free tickets at once, with early failover. "
        "Its faults are nothing, processing-kill, kafka-leader-kill and postgres-node-kill. Without --over "
        "and --pay, it also runs on `veltrix serve`, for comparison.",
        show_default=False,
    ),
]
RushTime = Annotated[
    float, typer.Option("--over", metavar="S", min=0, max=3600, help="Spread the rush over S seconds.")
]
RushPays = Annotated[bool, typer.Option("--pay", help="Let the rush pay online.")]

cluster_app.command("demo")(demo)


@cluster_app.command("rehearse")
def rehearse(  # noqa: PLR0913 - one parameter per CLI option
    fault: FaultNames = None,
    *,
    repeat: Repeat = 1,
    profile: ClusterProfile = None,
    hosts: Hosts = 0,
    rate: Rate = _RATE_PER_S,
    browsers: BrowserRate = 0.0,
    fit_rate: FitRate = False,
    allow_slow: AllowSlow = False,
    events: Events = _EVENTS,
    rush: RushSize = 0,
    over: RushTime = 0.0,
    pay: RushPays = False,
    processing: Processing = 0,
    early_failover: EarlyFailover = False,
    directory: Directory = DEFAULT_DIRECTORY,
    keep: Keep = False,
    more: AppendResults = False,
    markdown: MarkdownFile = None,
    remark: Remark = "",
    as_json: Json = False,
) -> None:
    """Inject faults into a cluster under load. Measures the recovery, and checks all invariants.

    Uses the cluster of the directory, or starts one. Exit code 1 if an invariant is violated or a goal is
    missed.
    """
    from veltrix.lab.rehearsal import report
    from veltrix.lab.rehearsal.interruptions import run_and_clean_up
    from veltrix.lab.rehearsal.rehearse import Rehearsal
    from veltrix.lab.rehearsal.rush import Rush

    with cluster_errors_as_failures():
        rehearsal = Rehearsal(rate_per_s=rate, browsers_per_s=browsers, events=events)
        # Whether an option was given that applies only to a steady load, and not to a rush.
        is_steady = bool(markdown or remark or more or fit_rate) or rehearsal != Rehearsal()
        _check_options(fault or [], rush=rush, needs_rush=bool(over or pay), is_steady=is_steady)
        cluster = _open_cluster(directory.resolve(), profile, hosts, processing)
        cluster = switch_early_failover(cluster, early_failover or _rush_uses_early_failover(cluster, rush))
        if keep and not cluster.is_running:
            cluster.up()
        if rush:
            _rehearse_rush(cluster, Rush(rush, over, pay), fault or [], repeat, as_json=as_json)
        results_file = cluster.directory / report.RESULTS_FILE
        if not more:
            results_file.unlink(missing_ok=True)
        results, faults = report.read_results(results_file), _select_faults(fault or [], cluster)

        def record_result(result: Result) -> None:
            results.append(result)
            report.append_result(results_file, result)
            if not as_json:
                report.print_result(result, console())

        rehearsals = _run_faults(cluster, faults, repeat, rehearsal, record_result, fit_rate=fit_rate)
        run_and_clean_up(rehearsals, clean_up=cluster.end_rehearsal if cluster.is_running else cluster.down)
    table = report.markdown(results, remark or _describe_setup(cluster))
    report.write_markdown(markdown or cluster.directory / "rehearsed.md", table)
    _print_and_exit(results, as_json=as_json, allow_slow=allow_slow)


def _rush_uses_early_failover(cluster: LocalCluster, rush: int) -> bool:
    """Whether a rush turns early failover on, which needs PostgreSQL nodes that elect a primary (Patroni)."""
    return rush > 0 and cluster.plan.under_patroni


def _describe_setup(cluster: LocalCluster) -> str:
    plan = cluster.plan
    machines = f"{len(plan.hosts)} simulated hosts" if plan.hosts else "one machine"
    return f"{machines}, with the profile `{plan.profile}`"


def _rehearse_rush(
    cluster: LocalCluster, rush: Rush, names: Sequence[str], repeat: int, *, as_json: bool
) -> NoReturn:
    from dataclasses import asdict
    from functools import partial

    from veltrix.lab.rehearsal.interruptions import run_and_clean_up
    from veltrix.lab.rehearsal.rush import FAULTS, rehearse_rushes
    from veltrix.lab.rehearsal.rush_report import print_table
    from veltrix.ops.setup.cluster_files.topology import Kind

    faults = [fault for fault in _select_faults(names, cluster) if fault.name in FAULTS]
    if len(cluster.plan.nodes_of(Kind.PROCESSING)) == 1:
        if "processing-kill" in names:
            raise typer.BadParameter("in a rush, processing-kill needs a successor: use --profile ha")
        faults = [fault for fault in faults if fault.name != "processing-kill"]
    results = run_and_clean_up(
        rehearse_rushes(cluster, rush, faults, repeat, partial(_print_step, "rush")),
        clean_up=cluster.end_rehearsal if cluster.is_running else cluster.down,
    )
    has_failed = any(result.failures for result in results)
    if as_json:
        print_json({"verdict": "FAIL" if has_failed else "PASS", "results": list(map(asdict, results))})
    else:
        print_table(results, console())
    raise typer.Exit(ExitCode.NEGATIVE if has_failed else ExitCode.OK)


def _print_and_exit(results: Sequence[Result], *, as_json: bool, allow_slow: bool) -> None:
    from veltrix.lab.rehearsal import report

    if as_json:
        print_json(report.as_json(results))
    else:
        report.print_table(results, console())
    # `kept` means that no guarantee was violated, and `in_time` that the recovery met its time goals.
    passed = all(result.kept and (allow_slow or result.in_time) for result in results)
    raise typer.Exit(ExitCode.OK if passed else ExitCode.NEGATIVE)


async def _run_faults(
    cluster: LocalCluster,
    faults: Sequence[Fault],
    repeat: int,
    rehearsal: Rehearsal,
    on_result: Callable[[Result], None],
    *,
    fit_rate: bool,
) -> None:
    from dataclasses import replace
    from functools import partial
    from itertools import product

    from veltrix.app.process import raise_file_limit
    from veltrix.lab.cluster.local import ClusterError
    from veltrix.lab.rehearsal.faults import FAULTS_BY_NAME
    from veltrix.lab.rehearsal.rehearse import failed_rehearsal, fit_to_machine, rehearse, warm_up
    from veltrix.lab.rehearsal.stage import set_up_stage

    raise_file_limit()
    _print_step("start", f"early failover {'on' if cluster.plan.has_early_failover else 'off'}")
    async with set_up_stage(cluster, partial(_print_step, "start")) as stage:
        if fit_rate:
            rehearsal = await fit_to_machine(stage, rehearsal, partial(_print_step, "load"))
        else:
            await warm_up(stage, rehearsal, partial(_print_step, "load"))
        browsers_per_s = sum(rehearsal.browser_rates(FAULTS_BY_NAME["nothing"]))
        _print_step("load", f"{browsers_per_s:g} browsers and {rehearsal.rate_per_s:g} API clients a second")
        for repetition, fault in product(range(1, repeat + 1), faults):
            report_step = partial(_print_step, f"{fault.name} ({repetition} of {repeat})")
            try:
                result = await rehearse(stage, fault, replace(rehearsal, seed=repetition), report_step)
            except ClusterError as error:
                result = failed_rehearsal(fault, error)
            on_result(replace(result, has_early_failover=cluster.plan.has_early_failover))


def _print_step(title: str, text: str) -> None:

    print_line(f"{title}: {text}", style="dim", stderr=True)


def _open_cluster(directory: Path, profile: ProfileName | None, hosts: int, processing: int) -> LocalCluster:

    cluster, no_hosts_reason = open_or_create_cluster(directory, profile, ProfileName.HA, hosts, processing)
    if no_hosts_reason:
        warn(f"No test hosts: {no_hosts_reason}. Network faults are skipped.")
    return cluster


def _check_options(names: Sequence[str], *, rush: int, needs_rush: bool, is_steady: bool) -> None:
    """Reject unknown faults and options that do not go together, before starting a cluster."""
    from veltrix.lab.rehearsal.faults import FAULTS_BY_NAME
    from veltrix.lab.rehearsal.rush import FAULTS

    if needs_rush and not rush:
        raise typer.BadParameter("--over and --pay need --rush")
    if is_steady and rush:
        raise typer.BadParameter(
            "--rush excludes --rate, --browsers, --fit-rate, --events, --more, --markdown and --remark"
        )
    if rush and not set(names) <= set(FAULTS):
        raise typer.BadParameter(f"a rush supports only the faults {', '.join(FAULTS)}")
    for name in names:
        if name not in FAULTS_BY_NAME:
            raise typer.BadParameter(f"there is no fault {name}; there are {', '.join(FAULTS_BY_NAME)}")


def _select_faults(names: Sequence[str], cluster: LocalCluster) -> list[Fault]:
    """Return the named faults or, without names, all faults that this cluster supports."""
    from veltrix.lab.cluster.plan import Profile
    from veltrix.lab.rehearsal.faults import FAULTS, FAULTS_BY_NAME

    wanted = [FAULTS_BY_NAME[name] for name in names] or list(FAULTS)
    supported = [
        fault
        for fault in wanted
        if (cluster.plan.hosts or not fault.needs_test_hosts)
        and (cluster.plan.profile is Profile.HA or not fault.needs_ha)
    ]
    if names and len(supported) < len(wanted):
        missing = ", ".join(fault.name for fault in wanted if fault not in supported)
        raise typer.BadParameter(f"this cluster does not support {missing}: use --profile ha --hosts 3")
    return supported
