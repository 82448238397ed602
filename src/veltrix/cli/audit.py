"""`veltrix audit`: replays the command log, and compares the result with the stored state (the ledger).

It also checks that the journal of money movements balances, that draws are reproducible, and that
the keys in the vault decrypt all personal data.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import TYPE_CHECKING

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import ConfigFile, DataDirectory, Json, load_config, require_data
from veltrix.cli.common.output import Progress, console, print_json, print_line

if TYPE_CHECKING:
    from veltrix.ops.audit import AuditReport


def audit(file: ConfigFile = None, data: DataDirectory = None, as_json: Json = False) -> None:
    """Compare the ledger with a replay of the log, check the journal, and decrypt personal data and invoices.

    The platform may run. Exit code 1 if a check fails; the first problems are shown.
    """
    config = load_config(file, data=data).config

    require_data(config, "log.db")
    started_s = time.monotonic()
    from veltrix.app.process import run_on_fast_loop
    from veltrix.ops.stores import audit as run

    with Progress("Replaying", quiet=as_json) as progress:
        report = run_on_fast_loop(run(config, progress.step))
    seconds = time.monotonic() - started_s
    if as_json:
        location = ", ".join(config.postgres.hosts) if config.clustered else str(config.data.directory)
        print_json({**report.to_json(), "data": location, "seconds": round(seconds, 3)})
    else:
        _print(report, seconds)
    raise typer.Exit(ExitCode.OK if report.passed else ExitCode.NEGATIVE)


def _print(report: AuditReport, seconds: float) -> None:
    """Print what was compared, and the verdict."""

    from veltrix.cli.vault import summary

    out = console()
    rows = ", ".join(f"{count:,} {table}" for table, count in report.rows.items())
    replayed = report.commands - report.sealed - report.awaiting_seal
    out.print(
        f"Replayed {replayed:,} commands of {report.partitions:,} partition(s) in {seconds:.1f} s"
        + (f"; {report.quarantined:,} quarantined" if report.quarantined else ""),
        soft_wrap=True,
    )
    out.print(f"Compared {rows or 'nothing: the ledger is empty'}", soft_wrap=True)
    if report.difference is not None:
        for name, row in (("ledger", report.difference.ledger), ("replay", report.difference.replay)):
            print_line(f"  {name}: {row if row is not None else '(no such row)'}")
    if (journal := report.journal) is not None:
        checked = (
            f"Checked {journal.rows:,} rows of the journal for {journal.registrations:,} registration(s)"
        )
        print_line(f"The journal was not checked: {journal.skipped}" if journal.skipped else checked)
        for problem in journal.problems:
            print_line(f"  {problem}")
    if report.draws:
        out.print(f"Repeated {report.draws:,} draw(s)", soft_wrap=True)
    for problem in report.draw_problems:
        print_line(f"  {problem}")
    if report.vault is not None:
        print_line(summary(report.vault))
    if report.passed:
        print_line(f"VERDICT PASS: {'; '.join(_verified_statements(report))}", style="bold green")
    else:
        print_line(f"VERDICT FAIL: {report.reason}", style="bold red")


def _verified_statements(report: AuditReport) -> Iterator[str]:
    """Yield the statements that a passed audit has verified."""
    yield "the ledger matches the log"
    if report.sealed:
        yield f"{report.sealed:,} sealed decision(s) match their seal"
    if report.awaiting_seal:
        yield f"the facts of {report.awaiting_seal:,} decision(s) by older rules are ready to be sealed"
    # A log that replaces a lost one begins with a checkpoint of the state. Earlier commands cannot be
    # replayed, so their facts are checked instead.
    if report.before_checkpoint:
        yield f"the facts of {report.before_checkpoint:,} decisions from a lost log lead to its checkpoint"
    if report.journal and not report.journal.skipped:
        yield "the journal balances"
    if report.vault and not report.vault.skipped:
        decrypted = "registrations" if report.vault.records_skipped else "personal data"
        yield f"{decrypted} and invoices can be decrypted"
