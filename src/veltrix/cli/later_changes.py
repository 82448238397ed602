"""The part of `veltrix restore` that repeats the revocations, removals and erasures made after the backup.

Restoring Monday's backup would bring back an API key that was revoked on Tuesday. So the restore looks for
such changes in the "later state": a copy of data that is newer than the backup, taken from the old data
directory or from the replica (the continuous backup). This module fetches that copy, lets the operator review
the changes, and prints what could not be recovered. `ops/restoring` finds and repeats the changes.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING, Final

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.output import Progress, print_json, print_text, warn

if TYPE_CHECKING:
    from veltrix.config import Config
    from veltrix.ops.restoring.repair import ListedChange, RestoreReport

_MINUTE_CHARS: Final = len("2026-12-20T14:30")
_PREVIEW_FIELDS: Final = ("later_changes", "later_activity", "may_have_returned", "open_items")


def fetch_later_state(config: Config, old: Path | None, *, is_replacement: bool, quiet: bool) -> None:
    """Copy the later state from the `old` data directory, or else download the replica's newest state.

    A repeated run reuses the copy. The replica is not read if a lost log or key is being replaced
    (`is_replacement`), or for a trial copy of a backup.
    """
    from veltrix.app.data_directory import REPLICA, DataDirectory, Restoring
    from veltrix.app.replica.setup import replica_of
    from veltrix.config.trial import is_trial
    from veltrix.ops.restoring import later_state
    from veltrix.ports.errors import PortError

    data = DataDirectory.of(config)
    if data.restoring is None:  # no restore is under way, so an existing copy is outdated
        later_state.discard_later_state(data)
    restore = data.restoring or Restoring()
    is_from_replica = restore.backup == REPLICA
    if is_from_replica:
        reads_replica = bool(restore.at)  # only a restore to an earlier time leaves newer data there
    elif is_replacement:
        reads_replica = False
    else:
        reads_replica = not is_trial(config)
    with Progress("Reading the later state", quiet=quiet) as progress:
        if old is not None:
            later_state.copy_old_directory(data, old, progress.step)
        elif reads_replica and config.replica.url and not data.later.exists():
            try:
                with closing(replica_of(config)) as replica:
                    later_state.download_replica_end(data, replica, progress.step)
            except PortError as error:
                if is_from_replica:  # the replica was just downloaded, so a retry can succeed
                    raise
                warn(f"the replica is not compared with the restored data: {error}")


def review_changes(config: Config, report: RestoreReport, *, preview: bool, as_json: bool) -> None:
    """List the later changes and, on a terminal, ask whether to repeat them.

    After a preview or a refusal, exit and leave the restore unfinished.
    """
    from veltrix.app.data_directory import DataDirectory
    from veltrix.cli.common.open_items import print_open_items

    if as_json:
        if preview:
            fields = report.to_json()
            print_json({name: fields[name] for name in _PREVIEW_FIELDS})
            raise typer.Exit(ExitCode.NEGATIVE)
        return
    if preview and report.later_activity:
        print_text("Keys and members did this since the backup. Each line starts with its first change:")
        print_text("\n".join(f"  {activity}" for activity in report.later_activity))
    changes = report.later_changes
    repeated = [change for change in changes if not change.skipped]
    _print_changes("These changes were made after the backup, and will be repeated:", repeated)
    _print_changes("These will NOT be repeated:", [change for change in changes if change.skipped])
    if preview and report.may_have_returned:
        print_text(
            f"Later data is missing. Could not look for: {', '.join(report.may_have_returned)}. "
            "Name the old data directory with --later-data. If it is lost, these must be repeated by hand."
        )
    elif preview and not changes:
        print_text("Nothing was revoked, removed or erased since the backup.")
    must_confirm = repeated and sys.stdin.isatty() and sys.stdout.isatty()
    if preview or must_confirm:
        print_open_items(report.open_items)
    if preview or (must_confirm and not typer.confirm("Repeat them?")):
        print_text(
            "Nothing was repeated, and the restore is not complete. To complete it, run "
            f"`{DataDirectory.of(config).command('restore')}`. "
            "Add `--skip-after TIME` to skip a thief's work."
        )
        raise typer.Exit(ExitCode.NEGATIVE)


def _print_changes(title: str, changes: Sequence[ListedChange]) -> None:
    """Print equal changes within a minute as one line, with the time of the first."""
    if changes:
        print_text(title)
    for _, group in groupby(changes, _truncated_to_minute):
        first, *others = group
        parts = [f"  {first.at or 'time unknown':<24}  {first.organizer}: {first.text}"]
        if others:
            parts.append(f"{len(others) + 1:,} times")
        if first.by:
            parts.append(f"by {first.by}")
        if first.skipped:
            parts.append(str(first.skipped))
        print_text("; ".join(parts))


def _truncated_to_minute(change: ListedChange) -> ListedChange:
    return replace(change, at=(change.at or "")[:_MINUTE_CHARS])


def print_lost_access(report: RestoreReport) -> None:
    """Print the period whose changes are lost, and which revoked access may be valid again."""
    if (period := report.lost_period) is None:
        return
    times = f"from {period.since} to {period.until}"
    if period.repeat:  # the kinds of change that organizers must make again by hand
        print_text(
            f"If the data is from a backup, organizers must repeat their {' and '.join(period.repeat)} "
            f"{times}.\nThese may have returned: {', '.join(report.may_have_returned)}."
        )
    else:
        print_text(f"Orders and other changes {times} are lost.")
    if period.earlier_since:
        print_text(
            f"An earlier restore went back to {period.earlier_since}. What it lost may still be missing, "
            "so bank statements are needed from that time."
        )
    if report.later_state_until:
        count = sum(not change.skipped for change in report.later_changes)
        print_text(
            f"Repeated {count:,} changes from the later state, which ends at {report.later_state_until}."
        )
    skipped = len([change for change in report.later_changes if change.skipped])
    if skipped:
        print_text(
            f"Skipped {skipped:,} changes. Give organizers the list above, so that they repeat their own, "
            "above all erasures."
        )
    print_text(
        f"Ended {report.ended_sign_ins:,} console sign-ins. Owners check their members, API keys, links and "
        "endpoints on After the restore in the console."
    )
