"""`veltrix backup`: copies the data of a running deployment on one machine.

By default the copy is audited: its command log is replayed and compared with its stored state (the ledger).
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import ConfigFile, DataDirectory, Json, load_config, require_data
from veltrix.cli.common.output import Progress, console, print_json, print_line

if TYPE_CHECKING:
    from veltrix.ops.backup import BackupReport

_NICENESS = 10
"""The niceness of the backup process, which leaves CPU priority to the running platform."""


def backup(
    directory: Annotated[
        Path,
        typer.Argument(metavar="DIR", help="Parent of the new backup, which is named after the time (UTC)."),
    ],
    file: ConfigFile = None,
    data: DataDirectory = None,
    keys: Annotated[
        Path | None,
        typer.Option(
            "--keys", metavar="DIR", help="Put vault.db and master.key below this directory instead."
        ),
    ] = None,
    keep: Annotated[
        int | None, typer.Option("--keep", metavar="N", min=1, help="Remove all but the newest N backups.")
    ] = None,
    audited: Annotated[
        bool, typer.Option("--audit/--no-audit", help="Replay the copied log and compare it with the ledger.")
    ] = True,
    as_json: Json = False,
) -> None:
    """Copy the data directory, as it is at this moment. The platform may keep running.

    Exit code 1 if the audit finds a difference; then no older backup is removed.
    """
    config = load_config(file, data=data).config
    from veltrix.cli.common.failures import Failure
    from veltrix.formats.manual import MANUAL

    if config.clustered:
        raise Failure(
            "this is a cluster, whose engines have backups of their own",
            f"see {MANUAL}/operators/backup.md#back-up-a-cluster",
            ExitCode.USAGE,
        )
    require_data(config, "log.db")
    from veltrix.app.process import run_on_fast_loop
    from veltrix.ops.backup import back_up

    os.nice(_NICENESS)
    with Progress("Copying", quiet=as_json) as progress:
        report = run_on_fast_loop(back_up(config, directory, keys, keep, progress.step, audited=audited))
    if as_json:
        print_json(report.to_json())
    else:
        _print_report(report)
    raise typer.Exit(ExitCode.OK if report.passed else ExitCode.NEGATIVE)


def _print_report(report: BackupReport) -> None:
    from rich.text import Text

    out = console()
    out.print(f"Copied {report.size_bytes / 1e6:,.1f} MB to {report.directory}", soft_wrap=True)
    if report.keys != report.directory:
        out.print(f"Keys: {report.keys}", soft_wrap=True)
    if report.removed:
        out.print(f"Removed {report.removed:,} older backup(s)")
    if report.audit is None:
        out.print(f"Not audited. To do so: veltrix audit --data {report.directory}", soft_wrap=True)
    elif report.passed:
        out.print(Text("VERDICT PASS: the copied ledger matches the copied log", style="bold green"))
    else:
        print_line(f"VERDICT FAIL: {report.audit.reason}", style="bold red")
