"""`veltrix key`: manages the API keys of organizers."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Annotated, Any, Final, TypeVar

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import (
    ConfigFile,
    DataDirectory,
    Json,
    load_config,
    platform_config,
    platform_urls,
)
from veltrix.cli.common.organizers import check_organizer, refuse_alias
from veltrix.cli.common.output import console, print_json, print_line, print_table
from veltrix.cli.common.suspensions import suspended_ids
from veltrix.ports.access import Scope

if TYPE_CHECKING:
    from veltrix.config import Config
    from veltrix.ops.activity import Activity
    from veltrix.ports.access import Access, ApiKey

T = TypeVar("T")

LABEL_MAX_CHARS: Final = 200

app = typer.Typer(help="Manage API keys.", no_args_is_help=True)


@app.command("create")
def create(
    organizer: Annotated[str, typer.Option(metavar="NAME", help="Organizer that owns the events.")],
    scope: Annotated[
        list[Scope] | None,
        typer.Option(help="Permission; may be repeated. write includes read.  [default: write]"),
    ] = None,
    label: Annotated[str, typer.Option(metavar="TEXT", help="Note for `veltrix key list`.")] = "",
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """Create a key and print it once. It is valid immediately, also on a running platform."""
    check_organizer(organizer)
    if len(label) > LABEL_MAX_CHARS or not label.isprintable():
        raise typer.BadParameter(
            f"a label must be one line of at most {LABEL_MAX_CHARS} characters", param_hint="--label"
        )
    config = platform_config(file, data)
    refuse_alias(config, organizer)
    from veltrix.adapters.system import SystemClock, SystemEntropy
    from veltrix.foundation.web.authentication import new_api_key

    stored, key = new_api_key(organizer, scope or [Scope.WRITE], SystemEntropy(), SystemClock(), label)

    async def add(access: Access) -> None:
        await access.add(stored)

    _with_key_store(config, add)
    if as_json:
        print_json({**_key_json(stored), "key": key})
    else:
        store_options = f" --config {file}" if file else ""
        _, local_url = platform_urls(config)
        _print_key(stored, key, local_url, store_options + (f" --data {data}" if data else ""))


def _print_key(stored: ApiKey, key: str, url: str, store_options: str) -> None:
    """Print the key on its own line, followed by commands to try it and to revoke it."""

    scopes = ", ".join(sorted(stored.scopes))
    out = console()
    out.print(f"API key of {stored.organizer} with permission to {scopes}:\n", soft_wrap=True)
    print_line(f"  {key}", style="bold")
    out.print(
        "\nSave it now: only its hash is stored. Try it on the running platform:\n",
        soft_wrap=True,
    )
    path = "/v1/events" if stored.scopes & {Scope.READ, Scope.WRITE} else "/openapi.json"
    print_line(f"  curl -H 'Authorization: Bearer {key}' {url}{path}")
    print_line(f"\nRevoke it: veltrix key revoke {stored.id}{store_options}")


@app.command("list")
def list_(file: ConfigFile = None, data: DataDirectory = None, as_json: Json = False) -> None:
    """List keys by id. The keys themselves are not stored."""
    config = load_config(file, data=data).config

    async def read(access: Access) -> list[ApiKey]:
        return await access.keys()

    keys = _with_key_store(config, read) if _store_exists(config) else []
    suspended = suspended_ids(config) if keys else set()
    if as_json:
        print_json([_key_json(key) | {"suspended": key.id in suspended} for key in keys])
        return
    if not keys:
        hint = "Create one: veltrix key create --organizer acme"
        print_line(f"No keys in {_store_location(config)}. {hint}")
        return
    from rich.table import Table
    from rich.text import Text

    table = Table(box=None, pad_edge=False, header_style="bold")
    for column in ("Id", "Organizer", "Scopes", "Created", "Label"):
        table.add_column(column, overflow="fold", no_wrap=column == "Id")
    for key in keys:
        row = _key_json(key)
        scopes = ", ".join(row["scopes"]) + (" (suspended)" if key.id in suspended else "")
        table.add_row(row["id"], key.organizer, scopes, row["created"][:16], Text(key.label))
    print_table(table)


@app.command("revoke")
def revoke(
    key: Annotated[str, typer.Argument(metavar="ID", help="The key's id, as `veltrix key list` shows it.")],
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """Revoke a key, and list its changes. A running platform rejects it within a few seconds."""
    config = platform_config(file, data)

    async def remove(access: Access) -> ApiKey | None:
        stored = await access.find(key)
        return stored if await access.revoke(key) else None

    revoked = _with_key_store(config, remove) if _store_exists(config) else None
    if as_json:
        print_json({"id": key, "revoked": revoked is not None})
    elif revoked:
        print_line(f"Revoked {key}.")
        _print_what_remains(config, revoked)
    else:
        missing = f"there is no key {key} in {_store_location(config)}"
        reason = "this is a key, not its id" if key.startswith("vk_") else missing
        text = f"Nothing revoked: {reason}. veltrix key list shows the ids."
        print_line(text, stderr=True)
    raise typer.Exit(ExitCode.OK if revoked else ExitCode.NEGATIVE)


def _print_what_remains(config: Config, key: ApiKey) -> None:
    import asyncio

    if activities := asyncio.run(_read_activity(config, key)):
        print_line("Its changes remain, including the keys, members, links and endpoints that it created:")
        for activity in activities:
            print_line(f"  {activity}")
    if Scope.WRITE in key.scopes:
        print_line(
            "If it was stolen, also revoke the helpers' links on Team in the console: it could read them. "
            "Check the bank details of the events that it changed."
        )


async def _read_activity(config: Config, key: ApiKey) -> list[Activity]:
    """Return what a key has changed, as far as the audit log can be read."""
    from veltrix.adapters.system import SystemEntropy
    from veltrix.formats.encoding.encryption import DecryptionError
    from veltrix.foundation.records.audit_log import audit_records
    from veltrix.ops.activity import summarize_activity
    from veltrix.ops.payment_check import read_only_stores
    from veltrix.ports.errors import PortError

    with suppress(PortError, DecryptionError):
        async with read_only_stores(config) as stores:
            log = audit_records(stores.documents, stores.signer, SystemEntropy())
            entries = [entry async for entry in log.scan(key.organizer) if entry.value.by == key.id]
            return await summarize_activity(entries, stores.queries)
    return []


def _key_json(key: ApiKey) -> dict[str, Any]:
    """The public data of a key."""
    return {
        "id": key.id,
        "organizer": key.organizer,
        "scopes": sorted(scope.value for scope in key.scopes),
        "label": key.label,
        "created": datetime.fromtimestamp(key.created_ms / 1000, UTC).isoformat(timespec="seconds"),
    }


def _store_location(config: Config) -> str:
    """Describe where the keys are stored, for messages."""
    return "the cluster" if config.clustered else str(config.data.directory)


def _store_exists(config: Config) -> bool:
    """Return whether the key store exists. Opening a missing store would create it."""
    return config.clustered or (config.data.directory / "access.db").exists()


def _with_key_store(config: Config, operation: Callable[[Access], Awaitable[T]]) -> T:
    """Call `operation` with the store of API keys, and return its result."""
    import asyncio

    from veltrix.ops.stores import api_keys

    async def main() -> T:
        async with api_keys(config) as access:
            return await operation(access)

    return asyncio.run(main())
