"""`veltrix cluster settings` and `veltrix cluster epoch`: manage cluster-wide state in etcd.

Cluster settings are versioned, and override each process's configuration at run time.

The owner of a log partition has a fencing token, its term, which consists of the epoch and an etcd revision.
Revisions can repeat after etcd is restored or replaced, so the epoch must then be raised.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Annotated, Any, TypeVar

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import ConfigFile, Json, load_config
from veltrix.cli.common.output import console, escape, print_json, print_line, print_table, print_text

if TYPE_CHECKING:
    from veltrix.adapters.etcd import EtcdClient
    from veltrix.config import Config
    from veltrix.ports.ledger import Term
    from veltrix.ports.settings import ClusterSettings, SettingsDocument

T = TypeVar("T")

app = typer.Typer(
    help="Change settings of all processes without a restart.",
    no_args_is_help=True,
)
epoch = typer.Typer(help="Show or raise the epoch, the first part of every term.", no_args_is_help=True)


@app.command("get")
def get(
    keys: Annotated[
        list[str] | None, typer.Argument(metavar="[KEY…]", help="Only these settings.", show_default=False)
    ] = None,
    file: ConfigFile = None,
    as_json: Json = False,
) -> None:
    """Print the cluster settings with value and source."""
    config = load_config(file).config

    async def read(settings: ClusterSettings) -> SettingsDocument:
        return await settings.get()

    document = _with_settings(config, read)
    from veltrix.config.runtime import CLUSTER_SETTING_KEYS

    _reject_unknown_keys(keys or [])
    rows = [_setting_row(config, document, key) for key in CLUSTER_SETTING_KEYS if not keys or key in keys]
    if as_json:
        print_json({**_metadata(document), "settings": rows})
        return
    from rich.table import Table

    table = Table(box=None, pad_edge=False, header_style="bold")
    for column in ("Setting", "Value", "From"):
        table.add_column(column, overflow="fold")
    for row in rows:
        table.add_row(row["key"], escape(str(row["value"])), row["source"])
    print_line(_summary(document))
    print_table(table)


@app.command("set")
def set_(
    assignments: Annotated[
        list[str],
        typer.Argument(
            metavar="KEY=VALUE…", help="KEY= removes the value, so that each process uses its configuration."
        ),
    ],
    version: Annotated[
        int | None,
        typer.Option(metavar="N", help="Only if this is the current version.", show_default=False),
    ] = None,
    note: Annotated[str, typer.Option(metavar="TEXT", help="Reason, for the history.")] = "",
    file: ConfigFile = None,
    as_json: Json = False,
) -> None:
    """Change settings, all or none. Processes apply them within two seconds."""
    config = load_config(file).config
    from veltrix.config.runtime import apply_assignments

    async def change(settings: ClusterSettings) -> SettingsDocument:
        current = await settings.get()
        _require_version(current, version)
        with _config_errors_as_failures():
            values = apply_assignments(config, current.values, assignments)
        return await _write_next_version(settings, current, values, note)

    _print_version(_with_settings(config, change), as_json)


@app.command("history")
def history(file: ConfigFile = None, as_json: Json = False) -> None:
    """Print the latest versions, newest first."""
    config = load_config(file).config

    async def read(settings: ClusterSettings) -> list[SettingsDocument]:
        return await settings.history()

    documents = _with_settings(config, read)

    if as_json:
        print_json([{**_metadata(document), "values": dict(document.values)} for document in documents])
        return
    if not documents:
        console().print("No settings were changed yet.")
        return
    from rich.table import Table

    table = Table(box=None, pad_edge=False, header_style="bold")
    for column in ("Version", "When", "By", "Values", "Note"):
        table.add_column(column, overflow="fold")
    for document in documents:
        metadata = _metadata(document)
        values = ", ".join(f"{key}={value}" for key, value in document.values.items())
        table.add_row(
            str(document.version),
            metadata["changed"],
            escape(document.changed_by),
            escape(values),
            escape(document.note),
        )
    print_table(table)


@app.command("rollback")
def rollback(
    version: Annotated[int, typer.Argument(metavar="VERSION", help="Version to restore.", min=0)],
    file: ConfigFile = None,
    as_json: Json = False,
) -> None:
    """Restore the values of an older version as a new version; 0 removes all values."""
    config = load_config(file).config
    from veltrix.config.runtime import apply_all

    async def roll_back(settings: ClusterSettings) -> SettingsDocument:
        from veltrix.cli.common.failures import Failure

        current = await settings.get()
        target = await settings.version(version)
        if target is None and version != 0:
            raise Failure(
                f"version {version} is not in the history; nothing was changed",
                "see veltrix cluster settings history",
                ExitCode.NEGATIVE,
            )
        values = {} if target is None else dict(target.values)
        with _config_errors_as_failures():
            apply_all(config, values)
        return await _write_next_version(settings, current, values, f"rolled back to version {version}")

    _print_version(_with_settings(config, roll_back), as_json)


@epoch.command("show")
def show_epoch(file: ConfigFile = None, as_json: Json = False) -> None:
    """Print the epoch and the newest term."""
    config = load_config(file).config

    async def read(client: EtcdClient) -> Term:
        from veltrix.adapters.etcd import newest_term

        return await client.run(newest_term, client)

    newest = _with_etcd(config, read)
    if as_json:
        print_json({"epoch": newest.epoch, "revision": newest.revision})
    else:
        print_text(
            f"Epoch {newest.epoch}; etcd is at revision {newest.revision}. The newest term is {newest}."
        )


@epoch.command("raise")
def raise_(
    to: Annotated[
        int | None,
        typer.Option(metavar="N", help="New epoch.  [default: the next unused]", show_default=False),
    ] = None,
    file: ConfigFile = None,
    as_json: Json = False,
) -> None:
    """Raise the epoch after etcd was restored or replaced. Running processes continue."""
    config = load_config(file).config

    async def advance_epoch(client: EtcdClient) -> int:
        from veltrix.adapters.etcd import raise_epoch

        ledger_epoch = await _reconcile(config, client) or 0
        return await client.run(raise_epoch, client, to, ledger_epoch)

    new_epoch = _with_etcd(config, advance_epoch)
    if as_json:
        print_json({"epoch": new_epoch})
    else:
        print_text(f"The epoch is now {new_epoch}: new terms are newer than all previous ones.")


def _setting_row(config: Config, document: SettingsDocument, key: str) -> dict[str, Any]:
    """Return a table row with the setting's current value and source."""
    from veltrix.config.model import SETTINGS

    if key in document.values:
        return {"key": key, "value": document.values[key], "source": "cluster"}
    setting = SETTINGS[key]
    value = getattr(getattr(config, setting.section), setting.attribute)
    return {"key": key, "value": setting.kind.show(value), "source": "configuration"}


def _reject_unknown_keys(keys: list[str]) -> None:
    from veltrix.config.runtime import CLUSTER_SETTING_KEYS

    for key in keys:
        if key not in CLUSTER_SETTING_KEYS:
            raise typer.BadParameter(
                f"{key} is not a cluster setting; they are {', '.join(CLUSTER_SETTING_KEYS)}"
            )


@contextmanager
def _config_errors_as_failures() -> Iterator[None]:
    """Report invalid values as a `Failure`."""
    from veltrix.cli.common.failures import Failure
    from veltrix.config import ConfigError

    try:
        yield
    except ConfigError as error:
        problems = "\n".join(f"  {problem}" for problem in error.problems)
        raise Failure(f"Nothing was changed.\n{problems}", code=ExitCode.USAGE) from error


def _require_version(current: SettingsDocument, version: int | None) -> None:
    from veltrix.cli.common.failures import Failure

    if version is not None and version != current.version:
        raise Failure(
            f"the current version of the cluster settings is {current.version}, not {version}; nothing was "
            "changed",
            "check it (veltrix cluster settings get), and try again",
            ExitCode.NEGATIVE,
        )


async def _write_next_version(
    settings: ClusterSettings, current: SettingsDocument, values: dict[str, Any], note: str
) -> SettingsDocument:
    """Write the next version. A concurrent change is an error."""
    from veltrix.adapters.system import SystemClock
    from veltrix.cli.common.failures import Failure
    from veltrix.ports.errors import Rejected
    from veltrix.ports.settings import SettingsDocument

    document = SettingsDocument(current.version + 1, values, SystemClock().now_ms(), _current_user(), note)
    try:
        await settings.set(document)
    except Rejected as error:
        raise Failure(
            f"the cluster settings were changed at the same time ({error})",
            "check them (veltrix cluster settings get), and try again",
            ExitCode.NEGATIVE,
        ) from error
    return document


def _current_user() -> str:
    """Return `user@host`, which the history shows as the author of a change."""
    import getpass
    import platform

    try:
        return f"{getpass.getuser()}@{platform.node()}"
    except (KeyError, OSError):  # a user without a name
        return platform.node()


def _print_version(document: SettingsDocument, as_json: bool) -> None:

    if as_json:
        print_json({**_metadata(document), "values": dict(document.values)})
        return
    values = ", ".join(f"{key}={value}" for key, value in document.values.items())
    print_text(f"Current version: {document.version} ({values or 'no values'}).")


def _metadata(document: SettingsDocument) -> dict[str, Any]:
    moment = datetime.fromtimestamp(document.changed_ms / 1000, UTC).isoformat(timespec="seconds")
    return {
        "version": document.version,
        "changed": moment if document.version else None,
        "by": document.changed_by,
        "note": document.note,
    }


def _summary(document: SettingsDocument) -> str:
    if not document.version:
        return "Version 0: no settings were changed; all processes use their configuration."
    metadata = _metadata(document)
    note = f" ({document.note})" if document.note else ""
    return f"Version {document.version}, set {metadata['changed']} by {document.changed_by}{note}."


def _with_settings(config: Config, operation: Callable[[ClusterSettings], Awaitable[T]]) -> T:
    """Call `operation` with the cluster settings, and synchronize their copy in PostgreSQL before and
    after.
    """

    async def with_client(client: EtcdClient) -> T:
        from veltrix.adapters.etcd import EtcdClusterSettings

        has_postgres = await _reconcile(config, client) is not None
        result = await operation(EtcdClusterSettings(client))
        if has_postgres:
            await _reconcile(config, client)
        return result

    return _with_etcd(config, with_client)


async def _reconcile(config: Config, client: EtcdClient) -> int | None:
    """Synchronize the settings between etcd and PostgreSQL.

    Return the highest epoch recorded in PostgreSQL, or None if PostgreSQL is unavailable.
    """
    from veltrix.adapters.postgres import PostgresLedger
    from veltrix.app.engines import command_pool
    from veltrix.app.saved_settings import SavedSettings
    from veltrix.ports.errors import PortError

    try:
        async with command_pool(config) as postgres:
            await SavedSettings(client, postgres).reconcile()
            return max((head.term.epoch for head in await PostgresLedger(postgres).heads()), default=0)
    except PortError as error:
        typer.echo(f"Warning: using only etcd, without the copy in PostgreSQL: {error}", err=True)
        return None


def _with_etcd(config: Config, operation: Callable[[EtcdClient], Awaitable[T]]) -> T:
    """Call `operation` with an etcd client, and return its result."""
    import asyncio

    from veltrix.cli.common.failures import Failure

    if not config.etcd.endpoints:
        raise Failure(
            "etcd is not configured, so this is not a cluster",
            'set its members in the configuration: [etcd] endpoints = ["host:2379", …]',
            ExitCode.USAGE,
        )
    from veltrix.app.cluster_extra import require_cluster_libraries

    require_cluster_libraries()
    from veltrix.adapters.etcd import EtcdClient
    from veltrix.app.engines import etcd_settings

    async def main() -> T:
        client = await EtcdClient.open(etcd_settings(config))
        try:
            return await operation(client)
        finally:
            await client.close()

    return asyncio.run(main())
