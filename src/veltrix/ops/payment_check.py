"""Checks online payments by reading a deployment's stores directly, even while it runs.

Implements `veltrix payments check` without an API key, and lists open items for `veltrix doctor` and
`veltrix restore --check`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Final

from veltrix.adapters import sqlite
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.app.service_settings import payment_providers_of
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.features.payments.online.accounts import AccountStore
from veltrix.features.payments.online.reconciliation import DifferenceOut, Reconciliation
from veltrix.features.payments.online.records import payment_records
from veltrix.features.payments.online.unaccounted import UnaccountedKind, UnaccountedStore
from veltrix.foundation.web.problems import Problem
from veltrix.ops.findings import CheckResult, ok, skipped, warning
from veltrix.ops.open_items import OpenItem, ReadOnlyStores
from veltrix.ops.restoring.steps import open_items
from veltrix.ops.stores import documents, links_signer, store_remedy
from veltrix.ports.errors import Mismatch, PortError
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault

_UNACCOUNTED: Final = "unaccounted money"
_CHECK_NAMES: Final = {
    **{kind.value: _UNACCOUNTED for kind in UnaccountedKind},
    "not_compared": "payments not compared",
    "unreadable": "unreadable payments",
    "bank_transfers": "awaited bank transfers",
    "unclear_transfers": "unclear bank transfers",
    "bank_refunds": "unconfirmed bank refunds",
    "repeated_numbers": "repeated numbers",
    "paused_sales": "paused sales",
    "paused_draw": "paused draws",
    "suspended_access": "suspended access",
}
"""The doctor's name for each kind of open item."""


async def read_open_items(config: Config) -> list[OpenItem]:
    async with read_only_stores(config) as stores:
        return await open_items(stores)


async def examine_open_items(config: Config) -> list[CheckResult]:
    try:
        return list(judge_open_items(await read_open_items(config)))
    except PortError as error:
        return [skipped(_UNACCOUNTED, str(error), store_remedy(config))]


def judge_open_items(items: Sequence[OpenItem]) -> Iterator[CheckResult]:
    """Yield a warning for each kind of open item, and a passed result if no money is unaccounted for."""
    counts_by_name = defaultdict[str, Counter[str]](Counter)
    for item in items:
        counts_by_name[_CHECK_NAMES[item.kind]][item.organizer] += 1
    if _UNACCOUNTED not in counts_by_name:
        yield ok(_UNACCOUNTED, "none")
    for name, counts in counts_by_name.items():
        message = ", ".join(f"{count} item(s) of {organizer}" for organizer, count in counts.items())
        yield warning(name, message, "veltrix restore --check names them, and what to do")


async def check_payments(
    config: Config, query: dict[str, str], on_difference: Callable[[DifferenceOut], None]
) -> tuple[int, list[OpenItem]]:
    """Compare all organizers' payments with their providers, and return the number compared and the open
    items.

    `query` takes the parameters of the API's comparison; an invalid one raises `Problem`.
    """
    clock = SystemClock()
    entropy = SystemEntropy()
    providers = payment_providers_of(config)
    async with AsyncExitStack() as stack:
        for provider in providers.values():
            stack.push_async_callback(provider.close_connections)
        stores = await stack.enter_async_context(read_only_stores(config))
        accounts = AccountStore(stores.documents, clock, entropy, stores.signer, providers)
        reconciliation = Reconciliation(
            clock,
            payment_records(stores.documents, stores.signer, entropy),
            UnaccountedStore(stores.documents, stores.queries, stores.signer, entropy),
            providers,
        )
        event_view = await stores.queries.event(query["event"]) if "event" in query else None
        if "event" in query and event_view is None:
            raise Problem("unknown_event")
        compared_count = 0
        items = await open_items(stores)
        # `due` is used here to list the accounts of all organizers.
        for record in await accounts.records.due(clock.now_ms(), limits.ORGANIZERS_CHECKED_MAX):
            organizer = record.document.organizer
            account = record.value
            if account.provider not in providers or (event_view and event_view.event.organizer != organizer):
                continue
            scope = await reconciliation.scope(organizer, query)
            try:
                async for differences, count in reconciliation.differences(scope, account, "en"):
                    compared_count += count
                    for difference in differences:
                        on_difference(difference)
            except Problem as problem:
                provider_names = " or ".join(
                    name.capitalize() for name in (account.provider, *account.former)
                )
                message = f"{provider_names} cannot be read: {problem.__cause__}"
                items.append(
                    OpenItem("not_compared", organizer, message, "veltrix doctor checks the account")
                )
        return compared_count, items


@asynccontextmanager
async def read_only_stores(config: Config) -> AsyncIterator[ReadOnlyStores]:
    queries: Queries
    vault: Vault
    directory = config.data.directory
    if not config.clustered and not all((directory / name).is_file() for name in ("ledger.db", "vault.db")):
        raise Mismatch(f"{directory} has no ledger or no vault")
    async with AsyncExitStack() as stack:
        store = await stack.enter_async_context(documents(config))
        if config.clustered:
            from veltrix.adapters.postgres import PostgresLedger, PostgresVault
            from veltrix.app.engines import REGISTRATION_ROLE, open_postgres

            connection_args = config, "veltrix-payments", REGISTRATION_ROLE, stack
            queries = PostgresLedger(await open_postgres(*connection_args))
            vault = PostgresVault(await open_postgres(*connection_args, vault=True))
        else:
            queries = ledger = await sqlite.SqliteLedger.open(directory / "ledger.db", read_only=True)
            stack.push_async_callback(ledger.close)
            vault = sqlite_vault = await sqlite.SqliteVault.open(directory / "vault.db")
            stack.push_async_callback(sqlite_vault.close)
        yield ReadOnlyStores(store, queries, vault, links_signer(config))
