"""`veltrix move` and `veltrix restore`: maintenance of all databases while the services are stopped.

The log holds all commands, the ledger the state computed from them, and the vault the encryption keys. The
replica is a continuous backup. After a restore, notices (mails and webhooks) that may already have been sent
are held until the operator sends or drops them. Open items are problems that organizers must resolve.
"""

from __future__ import annotations

import shlex
import time
from collections import Counter
from contextlib import closing
from dataclasses import replace
from datetime import datetime
from enum import StrEnum
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import (
    ConfigFile,
    DataDirectory,
    Json,
    PasswordsFile,
    load_config,
    with_owner_login,
)
from veltrix.cli.common.output import Progress, console, print_json, print_line, print_text
from veltrix.cli.later_changes import fetch_later_state, print_lost_access, review_changes

if TYPE_CHECKING:
    from veltrix.config import Config
    from veltrix.ops.move import MoveReport
    from veltrix.ops.restoring.later_changes import AccessOptions
    from veltrix.ops.restoring.repair import RestoreReport


class HeldNoticeAction(StrEnum):
    """What to do with held notices."""

    SHOW = "show"
    SEND = "send"
    DROP = "drop"


def move(
    data: Annotated[
        Path, typer.Option("--data", metavar="DIR", help="Data directory to move; Veltrix must be stopped.")
    ],
    file: ConfigFile = None,
    as_json: Json = False,
) -> None:
    """Move a deployment into a new, prepared cluster. Ids, order, links and keys stay valid.

    Can be run again after an interruption. Exit code 1 if the copies differ; then the cluster cannot be
    started.
    """
    loaded = load_config(file)
    from veltrix.cli.common.failures import Failure

    if not loaded.config.clustered:
        raise Failure(
            "no cluster is configured",
            "set the cluster's configuration file with --config (kafka.bootstrap_servers, postgres.hosts, "
            "etcd.endpoints)",
            ExitCode.USAGE,
        )
    from veltrix.app.cluster_extra import require_cluster_libraries

    require_cluster_libraries()
    from veltrix.app.process import run_on_fast_loop
    from veltrix.ops.move import move as run

    source = data.absolute()
    options = ["--config", str(loaded.file.absolute())] if loaded.file else []
    command = shlex.join(["veltrix", "move", "--data", str(source), *options])
    started_s = time.monotonic()
    with Progress("Checking both sides", quiet=as_json) as progress:
        report = run_on_fast_loop(run(loaded.config, source, command, progress.step))
    seconds = time.monotonic() - started_s
    if as_json:
        print_json({**report.to_json(), "seconds": round(seconds, 3)})
    else:
        _print_move(report, seconds)
    raise typer.Exit(ExitCode.OK if report.passed else ExitCode.NEGATIVE)


FromReplica = Annotated[
    bool, typer.Option("--replica", help="Download the replica into the empty data directory first.")
]
RestoreTime = Annotated[
    str | None,
    typer.Option("--at", metavar="TIME", help='With --replica: an earlier time, such as "2026-12-20 14:30".'),
]
MasterKey = Annotated[
    typer.FileBinaryRead | None,
    typer.Option("--master-key", metavar="FILE", help="With --replica: the saved key, instead of a prompt."),
]
PauseSales = Annotated[
    bool, typer.Option("--pause-sales", help="Close all open events until their organizers resume them.")
]
Trial = Annotated[
    bool, typer.Option("--trial", help="With --replica or --from: make a copy that never contacts anybody.")
]
NewLog = Annotated[bool, typer.Option("--new-log", help="The log is lost: continue with a new one.")]
NewKeys = Annotated[
    bool, typer.Option("--new-keys", help="vault.db or master.key is lost: continue with new ones.")
]
FromBackup = Annotated[
    Path | None,
    typer.Option("--from", metavar="DIR", help="Copy this backup into the empty data directory first."),
]
BackupKeys = Annotated[
    Path | None, typer.Option("--keys", metavar="DIR", help="Where the backup's vault.db and master.key are.")
]
HeldNoticesOption = Annotated[
    HeldNoticeAction | None, typer.Option("--held-notices", help="Only show, send or drop held notices.")
]
LaterData = Annotated[
    Path | None,
    typer.Option(
        "--later-data",
        metavar="DIR",
        exists=True,
        file_okay=False,
        help="Repeat the revocations and erasures of this old data directory, and list its lost orders.",
    ),
]
SkipAfter = Annotated[
    str | None,
    typer.Option(
        "--skip-after", metavar="TIME", help="Do not repeat the removals and erasures after this time."
    ),
]
Preview = Annotated[
    bool, typer.Option("--preview", help="List the later changes, and stop before they are repeated.")
]
SuspendAccess = Annotated[
    bool,
    typer.Option(
        "--suspend-access", help="Suspend members, keys, helpers' links and endpoints until confirmed."
    ),
]
CheckOnly = Annotated[
    bool, typer.Option("--check", help="Only show what is still open, and the verdict. The services may run.")
]


def restore(  # noqa: PLR0913, PLR0917 - one for each option
    file: ConfigFile = None,
    data: DataDirectory = None,
    backup: FromBackup = None,
    keys: BackupKeys = None,
    replica: FromReplica = False,
    at: RestoreTime = None,
    master_key: MasterKey = None,
    passwords: PasswordsFile = None,
    pause_sales: PauseSales = False,
    later_data: LaterData = None,
    skip_after: SkipAfter = None,
    preview: Preview = False,
    suspend_access: SuspendAccess = False,
    trial: Trial = False,
    new_log: NewLog = False,
    new_keys: NewKeys = False,
    held: HeldNoticesOption = None,
    check: CheckOnly = False,
    as_json: Json = False,
) -> None:
    """Put a backup back, and make the stores consistent. The services must be stopped.

    Decides missing commands again, repeats the later revocations and erasures that it can read, and takes
    over payments and refunds from the providers. Notices that may have been sent are held until
    `--held-notices send` or `drop`. Exit code 0 if the services can be started. Every run counts as a new
    restore: to get only the verdict, use `--check`, whose exit code is also 1 while items are open.
    """
    config = load_config(file, data=data, isolate_trial=False).config
    uses_later_state = bool(skip_after or preview or (later_data and not check))
    changes = bool(backup or keys or replica or pause_sales or trial or suspend_access or uses_later_state)
    _check_options(config, new_log=new_log, new_keys=new_keys, held=held, check=check, changes=changes)
    if uses_later_state or later_data:
        _require_one_machine(config)
    skip_after_ms = round(_past_time("--skip-after", skip_after).timestamp() * 1000) if skip_after else None
    _mark_trial(config, is_wanted=trial, has_source=bool(backup or replica))
    if replica or at or master_key:
        is_only_source = replica and not (backup or keys)
        _download_replica(config, at, master_key, is_only_source=is_only_source, quiet=as_json)
    if backup is not None:
        _copy_backup(config, backup, keys, quiet=as_json)
    _require_stores(config)
    if not (config.clustered or held or check):
        fetch_later_state(config, later_data, is_replacement=new_log or new_keys, quiet=as_json)
    config = with_owner_login(load_config(file, data=data).config, passwords)  # isolates a trial
    if held is not None:
        _handle_held_notices(config, held, as_json=as_json)
        return
    if check:
        old_config = load_config(file, data=str(later_data)).config if later_data else None
        raise typer.Exit(_check_restore(config, old_config, as_json=as_json))
    from veltrix.ops.restoring.later_changes import AccessOptions

    review = partial(review_changes, config, preview=preview, as_json=as_json)
    access = AccessOptions(skip_after_ms, suspend_access, review)
    report = _repair(
        config, access, new_log=new_log, new_keys=new_keys, pause_sales=pause_sales, quiet=as_json
    )
    _print_restore(report, config, as_json=as_json)
    raise typer.Exit(ExitCode.OK if report.can_start else ExitCode.NEGATIVE)


def _check_options(
    config: Config,
    *,
    new_log: bool,
    new_keys: bool,
    held: HeldNoticeAction | None,
    check: bool,
    changes: bool,
) -> None:
    """Reject incompatible options. `changes` is true if any other option that changes data was given."""
    from veltrix.cli.common.failures import Failure

    if check and (changes or new_log or new_keys or held):
        raise Failure(
            "--check changes nothing",
            "use it only with --later-data, --data, --config or --json",
            ExitCode.USAGE,
        )
    if (new_log or new_keys) and held is not None:
        raise Failure(
            f"{'--new-log' if new_log else '--new-keys'} and --held-notices cannot be combined",
            "run them one after the other",
            ExitCode.USAGE,
        )
    if new_keys and config.clustered:
        raise Failure(
            "--new-keys is for a data directory, not for a cluster",
            "run veltrix cluster prepare, which makes what is missing",
            ExitCode.USAGE,
        )


def _require_one_machine(config: Config) -> None:
    from veltrix.cli.common.failures import Failure

    if config.clustered:
        raise Failure(
            "--later-data, --skip-after and --preview are for a data directory, not for a cluster",
            "use --suspend-access, and let the owners confirm what may work again",
            ExitCode.USAGE,
        )


def _past_time(option: str, text: str) -> datetime:
    """Parse a time, which is local unless it has a UTC offset."""
    from veltrix.cli.common.failures import Failure

    try:
        moment = datetime.fromisoformat(text).astimezone()
    except ValueError:
        raise Failure(
            f"{option} {text} is not a time", 'write it like "2026-12-20 14:30"', ExitCode.USAGE
        ) from None
    if moment > (now := datetime.now().astimezone()):
        problem = f"{option} {text} is in the future: this machine's time is {now:%Y-%m-%d %H:%M %Z}"
        raise Failure(problem, 'add your UTC offset, like "2026-12-20 14:30+01:00"', ExitCode.USAGE)
    return moment


def _mark_trial(config: Config, *, is_wanted: bool, has_source: bool) -> None:
    """Set or clear the marker of a trial copy, a restored copy that contacts no external service.

    The marker can change only while the directory has no data. The file "restoring" marks an unfinished
    restore, which stays a trial even if it is resumed without `--trial`.
    """
    from veltrix.adapters.sqlite.durable_files import write_durably
    from veltrix.cli.common.failures import Failure
    from veltrix.config.trial import TRIAL_MARKER, is_trial

    directory = config.data.directory
    if is_wanted == is_trial(config):
        return
    is_new_copy = has_source and not config.clustered and not any(directory.glob("*.db"))
    if is_wanted and not is_new_copy:
        remedy = "use it on one machine, with --replica or --from, and an empty directory in --data"
        raise Failure("--trial makes a new copy", remedy, ExitCode.USAGE)
    if is_wanted:
        directory.mkdir(0o700, parents=True, exist_ok=True)
        write_durably(directory / TRIAL_MARKER, b"")
    elif is_new_copy and not (directory / "restoring").exists():
        (directory / TRIAL_MARKER).unlink()


def _require_stores(config: Config) -> None:
    if config.clustered:
        from veltrix.app.cluster_extra import require_cluster_libraries

        require_cluster_libraries()
    elif not any((config.data.directory / name).is_file() for name in ("log.db", "ledger.db", "restoring")):
        from veltrix.cli.common.failures import DATA_OPTION_REMEDY, Failure

        raise Failure(
            f"there is neither log nor ledger in {config.data.directory}", DATA_OPTION_REMEDY, ExitCode.USAGE
        )


def _repair(
    config: Config, access: AccessOptions, *, new_log: bool, new_keys: bool, pause_sales: bool, quiet: bool
) -> RestoreReport:
    """Replace what is lost, and make the stores consistent."""
    from veltrix.app.process import run_on_fast_loop
    from veltrix.ops.restoring import restore as restoring

    with Progress("Checking the stores", quiet=quiet) as progress:

        def review(report: RestoreReport) -> None:
            with progress.hidden():
                access.review(report)

        options = replace(access, review=review)
        if new_keys:
            run_on_fast_loop(restoring.adopt_keys(config))
        if new_log:
            report = run_on_fast_loop(
                restoring.adopt_log(config, progress.step, pause_sales=pause_sales, access=options)
            )
            # Replacing the log is enough, unless the restore of a backup is still under way too.
            if not restoring.is_restore_unfinished(config):
                return report
        return run_on_fast_loop(
            restoring.restore(config, progress.step, pause_sales=pause_sales, access=options)
        )


def _check_restore(config: Config, old: Config | None, *, as_json: bool) -> ExitCode:
    """Print the open items and the verdict. `old` is the configuration for the `--later-data` directory."""
    from veltrix.app.process import run_on_fast_loop
    from veltrix.cli.common.open_items import print_open_items
    from veltrix.ops.restore_check import check_restore

    report = run_on_fast_loop(check_restore(config, old))
    fields = report.to_json()
    if as_json:
        print_json({name: fields[name] for name in ("verdict", "can_start", "reason", "open_items")})
    else:
        print_open_items(report.open_items)
        if report.can_start and not (old or config.clustered):
            print_text("To list lost orders, run this on the restored data with --later-data OLD_DIRECTORY.")
        meaning = "nothing is open" if report.passed else report.reason or "the items above are open"
        print_text(f"VERDICT {fields['verdict']}: {meaning}")
    return ExitCode.OK if report.passed else ExitCode.NEGATIVE


def _handle_held_notices(config: Config, action: HeldNoticeAction, *, as_json: bool) -> None:
    """Show, send or drop held notices."""
    from veltrix.app.process import run_on_fast_loop
    from veltrix.ops.restoring.restore import resolve_held_notices

    send = None if action is HeldNoticeAction.SHOW else action is HeldNoticeAction.SEND  # None only counts
    count = run_on_fast_loop(resolve_held_notices(config, send=send))
    if as_json:
        print_json({"notices": count, "done": action.value})
    else:
        outcome = {
            HeldNoticeAction.SHOW: "are held",
            HeldNoticeAction.SEND: "will be sent",
            HeldNoticeAction.DROP: "will not be sent",
        }[action]
        console().print(f"{count:,} notices {outcome}.")


def _copy_backup(config: Config, backup: Path, keys: Path | None, *, quiet: bool) -> None:
    """Copy a backup of `veltrix backup` into the data directory."""
    from veltrix.app.data_directory import DataDirectory
    from veltrix.cli.common.failures import Failure
    from veltrix.ops.restoring.backup_copy import copy_backup

    if config.clustered:
        raise Failure(
            "--from is for a data directory, not for a cluster",
            "restore it on one machine, then use veltrix move",
            ExitCode.USAGE,
        )
    with Progress("Copying", quiet=quiet) as progress:
        copy_backup(DataDirectory.of(config), backup, keys, progress.step)


def _download_replica(
    config: Config,
    at: str | None,
    key_file: typer.FileBinaryRead | None,
    *,
    is_only_source: bool,
    quiet: bool,
) -> None:
    """Download the replica into the data directory."""
    from veltrix.adapters.master_key import parse_key, read_master_key
    from veltrix.app.data_directory import DataDirectory
    from veltrix.app.replica.setup import replica_of
    from veltrix.cli.common.failures import Failure
    from veltrix.ops.restoring.download import download

    if not is_only_source:
        remedy = "use --replica with --at and --master-key, or --from with --keys"
        raise Failure("these options do not go together", remedy, ExitCode.USAGE)
    if not config.replica.url:
        raise Failure("no replica is configured", "set replica.url as on the lost machine", ExitCode.USAGE)
    moment = "" if at is None else _past_time("--at", at).isoformat()
    data = DataDirectory.of(config)
    replica = replica_of(config)
    if key_file is None and data.key_file.exists():
        key = read_master_key(data.key_file)
    else:
        key = parse_key(key_file.read(1_000) if key_file else typer.prompt("Master key", err=True).encode())
    with Progress("Downloading", quiet=quiet) as progress, closing(replica):
        download(data, replica, moment, key, progress.step)


def _print_move(report: MoveReport, seconds: float) -> None:
    """Print what was moved, and the verdict."""
    from rich.text import Text

    out = console()
    if report.before:  # an earlier run already completed the move
        out.print(f"{report.source} was moved into this cluster before, completely", soft_wrap=True)
        out.print(Text("VERDICT PASS: the cluster can be used", style="bold green"))
        return
    out.print(
        f"Moved {report.records:,} commands of {report.partitions:,} partition(s) in {seconds:.1f} s"
        + (f"; {report.undecided:,} of them are still undecided" if report.undecided else ""),
        soft_wrap=True,
    )
    rows = ", ".join(f"{count:,} {table}" for table, count in report.rows.items() if count)
    out.print(f"Compared {rows or 'nothing'}", soft_wrap=True)
    for side, verdict in report.audits.items():
        out.print(f"Audit of the {side}: {verdict}", soft_wrap=True)
    if report.master_key:
        out.print(f"Master key: {report.master_key}", soft_wrap=True)
    if report.passed:
        out.print(Text("VERDICT PASS: the cluster can be started", style="bold green"))
        out.print(f"{report.source} is a backup now: Veltrix does not start on it again.", soft_wrap=True)
    else:
        print_line(f"VERDICT FAIL: {report.reason}", style="bold red")


def _print_restore(report: RestoreReport, config: Config, *, as_json: bool) -> None:
    """Print what was done, the next steps, and the verdict."""
    from rich.text import Text

    from veltrix.cli.common.open_items import print_open_items
    from veltrix.config.trial import is_trial

    if as_json:
        print_json(report.to_json())
        return
    out = console()
    for name, action in report.files.items():
        out.print(f"{name} {action}.", soft_wrap=True)
    if report.generation:
        out.print(f"The log in use is now generation {report.generation}.", soft_wrap=True)
    out.print(
        f"Decided {sum(report.decided.values()):,} commands, compared {report.compared:,} facts with the "
        f"published ones, repeated {report.erasures:,} erasures.",
        soft_wrap=True,
    )
    _print_undecided(report)
    data_option = "" if config.clustered else f" --data {shlex.quote(str(config.data.directory))}"
    if advice := _held_notices_advice(report, data_option):
        print_line(advice)
    out.print(f"Audit: the ledger {'matches' if report.audit == 'PASS' else 'differs from'} the log.")
    print_lost_access(report)
    if counts := Counter(report.counts):
        out.print(
            f"Compared {counts['payments']:,} online payments with their providers, and took over "
            f"{counts['payments_taken_over']:,} payments and {counts['refunds_taken_over']:,} refunds.",
            soft_wrap=True,
        )
    print_open_items(report.open_items)
    if report.passed:
        out.print(Text("VERDICT PASS: the services can be started", style="bold green"))
    elif report.can_start and any(item.kind == "orders_not_compared" for item in report.open_items):
        verdict = "VERDICT OPEN: orders may be lost. Read the operator's item before you start the services."
        print_line(verdict, style="bold yellow")
    elif report.can_start:
        verdict = (
            "VERDICT OPEN: the services can be started, but items wait for organizers. Start them, and tell "
            f"the organizers named above. `veltrix restore --check{data_option}` shows what is still open."
        )
        print_line(verdict, style="bold yellow")
    else:
        print_line(f"VERDICT FAIL: {report.reason}", style="bold red")
    if report.can_start and is_trial(config):
        print_text(f"This trial copy contacts nobody. To see it: veltrix serve --port 8081{data_option}")


def _print_undecided(report: RestoreReport) -> None:
    from veltrix.domain.limits import BASE_RULES

    if not report.undecided:
        return
    print_line(
        f"{report.undecided:,} command(s) were sent to older rules, and the ledger had not decided them. "
        f"Rules {BASE_RULES} did, so their senders may have seen other results:"
    )
    for command in report.undecided_commands:
        print_line(f"  {command.at} {command.organizer} {command.kind} {command.subject}: {command.result}")
    if unlisted := report.undecided - len(report.undecided_commands):
        print_line(f"  and {unlisted:,} more")


def _held_notices_advice(report: RestoreReport, data_option: str) -> str:
    sentences = []
    if report.held:
        sentences.append(f"{report.held:,} notices may have been sent already and are held.")
    if report.unplanned:  # these notices only exist once the services run
        sentences += [
            f"Notices of {report.unplanned:,} more facts will be held when the services run.",
            f"Then send held notices with `veltrix notice release --organizer NAME{data_option}`, "
            "or drop them with `--drop`.",
        ]
    elif sentences:
        sentences += [
            f"Send them with `veltrix restore --held-notices send{data_option}`, or drop them with `drop`.",
            f"Once the services run, use `veltrix notice release --organizer NAME{data_option}`.",
        ]
    return " ".join(sentences)
