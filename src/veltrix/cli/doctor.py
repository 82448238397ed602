"""`veltrix doctor` and `cluster may-stop`, which check a deployment and print each result with its remedy.

The canary is a test registration. A result's message is in its field `said`, and `--json` lists the results
under `looks`.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Annotated, Final

import typer

from veltrix.cli.cluster_hosts import load_cluster_config
from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import ConfigFile, DataDirectory, Json, load_config
from veltrix.cli.common.output import console, print_json, print_line

if TYPE_CHECKING:
    from veltrix.ops.findings import CheckResult

Url = Annotated[
    str,
    typer.Option("--url", metavar="URL", help="URL of registration (default: as configured)."),
]
MailTo = Annotated[
    str,
    typer.Option(
        "--mail-to", metavar="ADDRESS", help="Recipient of the canary's mail (default: the sender)."
    ),
]
NoCanary = Annotated[bool, typer.Option("--no-canary", help="Skip the test registration.")]
TestAlerts = Annotated[bool, typer.Option("--test-alerts", help="Send a test alert to the operator.")]
_MARKS: Final = {
    "well": ("✓", "green", "ok"),
    "poor": ("!", "yellow", "warning"),
    "ill": ("✗", "bold red", "failed"),
    "unseen": ("?", "cyan", "skipped"),
}
"""The symbol, style and summary word for each value of `State`. The keys also appear in `--json`."""


def doctor(
    file: ConfigFile = None,
    data: DataDirectory = None,
    url: Url = "",
    mail_to: MailTo = "",
    no_canary: NoCanary = False,
    test_alerts: TestAlerts = False,
    as_json: Json = False,
) -> None:
    """Check a deployment end to end, and say how to fix problems.

    Checks engines, topics, schemas, clocks, file permissions, certificates, registration, payments and jobs.
    Then it creates a test event of the organizer `veltrix-canary`, registers for it, waits for the mail, and
    cancels the event. Exit code 1 if a check fails.
    """
    loaded = load_config(file, data=data)
    import asyncio
    from dataclasses import asdict

    from veltrix.ops.doctor import DoctorOptions, examine_all
    from veltrix.ops.findings import State

    options = DoctorOptions(url.rstrip("/"), canary=not no_canary, mail_to=mail_to, test_alerts=test_alerts)
    results = asyncio.run(examine_all(loaded, options, _ignore_result if as_json else _print_result))
    passed = all(result.state is not State.FAILED for result in results)
    if as_json:
        print_json({"ok": passed, "looks": [asdict(result) for result in results]})
    else:
        _print_verdict(results, good=passed)
    if not passed:
        raise typer.Exit(ExitCode.NEGATIVE)


def may_stop(
    file: ConfigFile = None,
    wait_s: Annotated[
        int, typer.Option("--wait", metavar="SECONDS", min=0, max=86_400, help="Wait so long for a yes.")
    ] = 0,
    as_json: Json = False,
) -> None:
    """Say whether one host may be stopped now.

    Exit code 1 if an engine or a service lacks redundancy, or a disk is nearly full.
    """
    config = load_cluster_config(file)
    import asyncio
    from dataclasses import asdict

    from veltrix.ops.findings import State
    from veltrix.ops.preflight.maintenance import examine_maintenance

    results = asyncio.run(examine_maintenance(config, wait_s))
    passed = all(result.state is State.OK for result in results)
    if as_json:
        print_json({"ok": passed, "looks": [asdict(result) for result in results]})
    else:
        for result in results:
            _print_result(result)
    if not passed:
        raise typer.Exit(ExitCode.NEGATIVE)


def _ignore_result(result: CheckResult) -> None:
    """Print nothing."""


def _print_result(result: CheckResult) -> None:
    from rich.text import Text

    mark, style, _ = _MARKS[result.state]
    out = console()
    out.print(Text.assemble((mark, style), f" {result.name}: {result.said}"), soft_wrap=True)
    if result.remedy:
        print_line(f"    {result.remedy}", style="dim")


def _print_verdict(results: list[CheckResult], *, good: bool) -> None:

    from veltrix.observability.problems import ProblemKind
    from veltrix.ops.findings import State

    counts = Counter(result.state.value for result in results)
    summary = ", ".join(f"{counts[state]} {word}" for state, (_, _, word) in _MARKS.items() if counts[state])
    if not good:
        headline, colour = "The deployment has problems", "red"
    elif any(
        result.name == ProblemKind.PUBLIC_ADDRESS and result.state is not State.OK for result in results
    ):
        headline, colour = "Veltrix runs, but was not reached at its public address", "yellow"
    else:
        headline, colour = "The deployment works", "green"
    print_line(f"\n{headline}: {summary}.", style=f"bold {colour}")
