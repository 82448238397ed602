"""`veltrix vault`: maintains the store of the keys that encrypt personal data and invoices.

The commands list data whose key is lost, recover invoice keys from a backup, remove traces of destroyed keys,
and show the master key for safekeeping.
"""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import ConfigFile, DataDirectory, Json, load_config

if TYPE_CHECKING:
    from veltrix.config import Config
    from veltrix.ops.vault_audit import VaultReport

app = typer.Typer(help="Check and recover keys, and save the master key.", no_args_is_help=True)


@app.command()
def check(file: ConfigFile = None, data: DataDirectory = None, as_json: Json = False) -> None:
    """List the orders whose data cannot be decrypted.

    Checks all personal data and invoices, except erased and expired ones. The platform may run. Exit code 1
    if any is unreadable.
    """
    _check(load_config(file, data=data).config, as_json=as_json)


@app.command()
def recover(
    backup: Annotated[
        Path | None, typer.Option("--from", metavar="DIR", help="The backup directory with vault.db.")
    ] = None,
    database: Annotated[
        str,
        typer.Option(
            "--from-database", metavar="NAME", help="A database with a dump of the cluster's vault."
        ),
    ] = "",
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """Copy the lost keys of invoices from a backup.

    Only for invoices within their retention period, and never a person's key. On one machine, stop Veltrix
    first. Exit code 1 if data is still unreadable.
    """
    config = load_config(file, data=data).config
    from veltrix.app.process import run_on_fast_loop
    from veltrix.cli.common.failures import Failure
    from veltrix.cli.common.output import print_text
    from veltrix.ops.vault_recovery import recover_invoice_keys

    has_one_source = bool(backup) != bool(database)
    if not has_one_source or (database and not config.clustered):
        raise Failure(
            "one backup is needed", "pass --from DIR, or in a cluster --from-database NAME", ExitCode.USAGE
        )
    if backup and not (backup / "vault.db").is_file():
        remedy = "name the directory of one backup, or that of its keys if they are kept separately"
        raise Failure(f"{backup} has no vault.db", remedy, ExitCode.USAGE)
    recovered = run_on_fast_loop(recover_invoice_keys(config, backup / "vault.db" if backup else database))
    if not as_json:
        print_text(f"Recovered {recovered:,} invoice key(s)")
    _check(config, as_json=as_json, recovered=recovered)


@app.command()
def scrub(file: ConfigFile = None) -> None:
    """Remove all traces of destroyed keys from a cluster's vault.

    Run it before each backup. Personal data cannot be read meanwhile.
    """
    config = load_config(file).config
    from veltrix.app.cluster_extra import require_cluster_libraries
    from veltrix.app.process import run_on_fast_loop

    if not config.clustered:
        raise typer.BadParameter("only a cluster needs this: one machine overwrites destroyed keys at once")
    require_cluster_libraries()
    from veltrix.adapters import postgres
    from veltrix.adapters.postgres.roles import OWNER
    from veltrix.app.engines import postgres_settings

    run_on_fast_loop(postgres.scrub(postgres_settings(config, "veltrix-vault", OWNER, vault=True)))
    typer.echo("The vault's table was rewritten.")


def summary(report: VaultReport) -> str:
    if report.skipped:
        return f"Personal data and invoices were not checked: {report.skipped}"
    text = (
        f"Decrypted {report.decrypted:,} record(s) of people and invoices; "
        f"{report.erased:,} erased or expired, {len(report.losses):,} unreadable"
    )
    if report.records_skipped:
        text += f"\nNotes and bank details were not checked: {report.records_skipped}"
    return text


def _check(config: Config, *, as_json: bool, **counts: int) -> None:
    from veltrix.app.process import run_on_fast_loop
    from veltrix.cli.common.output import print_json, print_text
    from veltrix.ops.vault_recovery import audit_vault

    report = run_on_fast_loop(audit_vault(config))
    if as_json:
        print_json(asdict(report) | counts)
    else:
        print_text("\n".join([*map(str, report.losses), summary(report)]))
    raise typer.Exit(ExitCode.NEGATIVE if report.losses else ExitCode.OK)


@app.command("save-key")
def save_key(
    file: ConfigFile = None,
    data: DataDirectory = None,
    verify: Annotated[
        bool, typer.Option("--verify/--no-verify", help="Ask for the saved copy, and compare it.")
    ] = True,
) -> None:
    """Show the master key, to be kept away from this machine.

    A replica cannot be restored without it.
    """
    config = load_config(file, data=data).config
    from veltrix.adapters.master_key import key_as_text, parse_key
    from veltrix.app import data_directory
    from veltrix.ports.errors import Mismatch

    key = data_directory.master_key_of(config)
    typer.echo(
        "The replica has all personal data and the keys that decrypt it: protect it like this server.\n"
        "It lacks this master key, which every restore needs. Save the key elsewhere, such as in a password "
        "manager:",
        err=True,
    )
    typer.echo(key_as_text(key))
    if verify and parse_key(typer.prompt("Paste your saved copy", err=True).encode()) != key:
        raise Mismatch("the copy differs from the master key; run this again")
    if config.data.directory.is_dir():
        data_directory.DataDirectory.of(config).note_key_saved()
