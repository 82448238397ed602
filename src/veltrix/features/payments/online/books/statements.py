"""Copies the transactions of an organizer's payment provider account into our books, like a bank statement.

A reading runs daily and before an accounting export. It fetches the account's balances, then pages back
through the transactions until it reaches those of the previous reading, and stores each as a row. If the
balance rose by 100 EUR but the new rows add up to 98 EUR, an adjustment row of 2 EUR makes the books agree.

Each step reads one page and is idempotent, so any process can continue a reading.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import nullcontext, suppress
from copy import deepcopy
from dataclasses import replace
from itertools import takewhile
from typing import Final

import msgspec
from cachetools import TTLCache

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.features.journal.provider_rows import ProviderRow, ProviderRows
from veltrix.features.payments.online.accounts import AccountStore
from veltrix.features.payments.online.records import PaymentMode, PaymentRecord, Stage, payment_records
from veltrix.formats.formatting.formats import local_day
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.errors import PortError, Rejected, Unavailable
from veltrix.ports.event_query import EventOrder, EventQuery
from veltrix.ports.payment_provider import DisputeStatus, Movement, MovementKind, ProviderPayment
from veltrix.ports.payment_setup import Send
from veltrix.ports.registration import Ports

_SCHEDULED_CACHE_SIZE: Final = 1_000  # provider accounts
_SCHEDULED_CACHE_TTL_S: Final = 300.0
"""After this time, a payment checks again that readings are scheduled for its account."""
_STATEMENT_LEAD_MS: Final = 32 * 86_400_000
"""How long before the creation of the organizer's first event the first reading begins."""
_STATEMENT_OVERLAP_MS: Final = 3_600_000
"""How much two readings overlap, because the provider's clock may differ from ours."""

_REVERSAL_SUFFIX: Final = "-reversed"
"""The id suffix of a row that reverses another row."""


class _Reading(msgspec.Struct):
    """The balances at one time, and the id of the `newest` transaction that they include."""

    at_ms: int = 0
    balances: dict[str, int] = {}
    newest: str = ""
    newest_ms: int = 0


class _Progress(msgspec.Struct):
    """The stored progress of reading one account's statement."""

    since_ms: int = 0
    """The time from which transactions are requested; 0 before the first reading."""
    zone: str = "UTC"
    """The time zone for transactions that belong to no event."""
    previous: _Reading = msgspec.field(default_factory=_Reading)
    current: _Reading = msgspec.field(default_factory=_Reading)
    after: str = ""
    """The provider's cursor at which the current reading continues. Empty between readings."""
    listed: dict[str, int] = {}
    """The net total of the current reading so far, by currency."""
    refused_ms: int = 0
    """When the provider last refused to return the statement."""
    is_balanced: bool = False
    """Whether the stored rows add up to the balances of the previous reading."""
    is_searched: bool = False
    """Whether the one-time search for test payments among payments without a stored mode is done."""


class ProviderStatements:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        accounts: AccountStore,
        retries: Retries,
        throttle: Callable[[str], Awaitable[None]],
    ) -> None:
        self._throttle = throttle
        self._clock = ports.clock
        self._queries = ports.queries
        self._event_cache = event_cache
        self._accounts = accounts
        self._payments = payment_records(ports.documents, signer, ports.entropy)
        self._progress = RecordStore(ports.documents, signer, ports.entropy, "provider_statement", _Progress)
        self.rows = ProviderRows(ports.documents, signer, ports.entropy)
        self._scheduled: TTLCache[tuple[str, str], bool] = TTLCache(
            _SCHEDULED_CACHE_SIZE, _SCHEDULED_CACHE_TTL_S, ports.clock.monotonic_s
        )
        """The accounts that were recently seen to have a progress record."""
        self.work = DueWork(WorkKind.STATEMENT, self._progress, self._step, retries)

    async def add_payment(self, record: Record[PaymentRecord], status: ProviderPayment) -> None:
        """Store the transactions in a paid payment's status, so that its fees are known before the next
        reading.
        """
        organizer = record.document.organizer
        account_id = record.value.account_id
        now_ms = self._clock.now_ms()
        if record.value.mode is PaymentMode.TEST or status.is_test:
            return
        rows = []
        for number, item in enumerate(status.movements):
            movement = replace(
                item, id=item.id or f"{status.id}-{number}", at_ms=item.at_ms or now_ms, payment=record.id
            )
            rows.append(await self._row(account_id, movement, record.document.event))
        await self.rows.append(organizer, rows)
        if (organizer, account_id) not in self._scheduled:
            await self._load_or_create_progress(organizer, account_id)
            self._scheduled[organizer, account_id] = True
        if status.dispute_status is DisputeStatus.UNKNOWN:
            await self._accounts.check_permissions(organizer)

    async def reverse(self, payment: Record[PaymentRecord]) -> None:
        """Cancel the rows of a payment that turned out to be a test, by appending opposite rows dated
        today.
        """
        organizer = payment.document.organizer
        now_ms = self._clock.now_ms()
        reversals = []
        async for record in self.rows.records.scan(organizer):
            row = record.value
            movement = record.value.movement
            if movement.payment == payment.id and not movement.id.endswith(_REVERSAL_SUFFIX):
                opposite = replace(
                    movement,
                    id=movement.id + _REVERSAL_SUFFIX,
                    amount_minor=-movement.amount_minor,
                    fee_minor=-movement.fee_minor,
                    at_ms=now_ms,
                )
                reversals.append(await self._row(row.account_id, opposite, row.event))
        await self.rows.append(organizer, reversals)
        await self._progress.update(
            organizer,
            payment.value.provider,
            # The rows have changed, so the next reading must sum all of them again.
            lambda progress: progress and msgspec.structs.replace(progress, is_balanced=False),
            now_ms,
        )

    async def read_until(self, organizer: str, until_ms: int, *, required: bool) -> dict[str, bool]:
        """Read all live accounts' statements up to `until_ms`. Return by account id whether that succeeded.

        An outage raises `PortError` only if `required`.
        """
        current_account = await self._accounts.current_account(organizer)
        now_ms = self._clock.now_ms()
        live_ids = []
        if current_account:
            live_ids = sorted(account.id for account in current_account.by_id.values() if not account.test)
        for account_id in live_ids:
            record = await self._load_or_create_progress(organizer, account_id)
            with nullcontext() if required else suppress(PortError):
                # Continue until a finished reading covers `until_ms`, or the provider refuses during this
                # call.
                while record.value.previous.at_ms < until_ms and record.value.refused_ms < now_ms:
                    saved = await self._step(record)
                    record = saved or await self._load_or_create_progress(organizer, account_id)
        is_read_by_account = {}
        async for record in self._progress.scan(organizer):
            is_read = record.value.previous.at_ms >= until_ms
            if is_read or record.id in live_ids:
                is_read_by_account[record.id] = is_read
        return is_read_by_account

    async def _load_or_create_progress(self, organizer: str, account_id: str) -> Record[_Progress]:
        now_ms = self._clock.now_ms()
        while (record := await self._progress.get(organizer, account_id)) is None:
            await self._progress.put(
                organizer, account_id, None, _Progress(), now_ms, due_ms=now_ms + limits.DAY_MS
            )
        return record

    async def _poll_suspected_tests(self, organizer: str) -> None:
        """Schedule a poll of the old payments that may be tests.

        A record may not say whether the payment was real. The poll finds out, and reverses a test.
        """
        account = await self._accounts.current_account(organizer)
        now_ms = self._clock.now_ms()
        async for record in self._payments.scan(organizer):
            payment = record.value
            is_suspect = payment.has_test_id or (account and account.resolve(payment.account_id).test)
            if is_suspect and payment.stage is Stage.PAID and payment.mode is PaymentMode.UNKNOWN:
                await self._payments.make_due(
                    record, now_ms, lambda latest: msgspec.structs.replace(latest.value, looked_ms=0)
                )

    async def _step(self, record: Record[_Progress]) -> Record[_Progress] | None:
        """Read one page and return the saved progress, or None if another process saved first."""
        organizer = record.document.organizer
        progress = deepcopy(record.value)
        now_ms = self._clock.now_ms()
        if not progress.is_searched:
            await self._poll_suspected_tests(organizer)
            progress.is_searched = True
        if not progress.since_ms:  # the first reading goes back to before the organizer's first event
            oldest = EventQuery(organizer, order=EventOrder.FIRST_CREATED)
            if views := await self._queries.events(oldest, "", 1):
                first_event = views[0].event
                first_ms, progress.zone = first_event.created_ms, first_event.spec.time_zone
            else:
                first_ms, progress.zone = now_ms, "UTC"
            progress.since_ms = first_ms - _STATEMENT_LEAD_MS
        try:
            await self._read_page(organizer, record.id, progress)
        except Rejected:  # the accounting export reports the missing statement
            progress.after, progress.refused_ms = "", now_ms
        if not progress.after:
            was_refused = progress.refused_ms == now_ms
            await self._accounts.check_permissions(organizer, "" if was_refused else record.id)
        has_more_pages = bool(progress.after)
        due_ms = now_ms if has_more_pages else now_ms + limits.DAY_MS
        return await self._progress.change(record, progress, due_ms=due_ms)

    async def _read_page(self, organizer: str, account_id: str, progress: _Progress) -> None:
        """Store the next page of transactions, and update `progress`.

        An empty cursor (`progress.after`) begins a reading. The cursor is empty again when the reading ends.
        """
        current_account = await self._accounts.current_account(organizer)
        if current_account is None or (stored_account := current_account.by_id.get(account_id)) is None:
            raise Rejected("the account was removed")

        async def throttled(_request: str, send: Send) -> tuple[int, bytes]:
            await self._throttle(organizer)
            return await send()

        provider = self._accounts.providers[stored_account.provider].intercepted(throttled)
        credentials = stored_account.credentials
        if not progress.after:
            progress.current = _Reading(self._clock.now_ms(), await provider.balances(credentials))
            progress.listed = {}
        page = await provider.transactions(credentials, progress.since_ms, progress.after)
        if not progress.after:
            # Unchanged balances show that they match the newest transaction on this first page.
            if await provider.balances(credentials) != progress.current.balances:
                raise Unavailable("money moved while the statement was read")
            if page.items:
                progress.current.newest, progress.current.newest_ms = page.items[0].id, page.items[0].at_ms
        rows = []
        for movement in takewhile(lambda item: item.id != progress.previous.newest, page.items):
            payment = await self._payments.get(organizer, movement.payment) if movement.payment else None
            event_id = payment.document.event if payment else ""
            rows.append(await self._row(account_id, movement, event_id, progress.zone))
            progress.listed[movement.currency] = (
                progress.listed.get(movement.currency, 0) + movement.net_minor
            )
        # Fewer rows than items means that the previous reading was reached, so this one is complete.
        progress.after = page.after if len(rows) == len(page.items) else ""
        await self.rows.append(organizer, rows)
        if not progress.after:
            await self._add_adjustments(organizer, account_id, progress)
            progress.previous = progress.current
            progress.since_ms = progress.current.at_ms - _STATEMENT_OVERLAP_MS

    async def _add_adjustments(self, organizer: str, account_id: str, progress: _Progress) -> None:
        """Add an adjustment row for any difference between the stored rows and the provider's balances.

        Until both agree, each reading sums all stored rows.
        """
        reading = progress.current
        differences = Counter(reading.balances)
        if progress.is_balanced:
            # The rows matched the previous balances, so only the new transactions need to be checked.
            differences.subtract(progress.previous.balances)
            differences.subtract(progress.listed)
        else:
            async for record in self.rows.records.scan(organizer):
                row = record.value
                # Leave out rows that `add_payment` stored for money that arrived after the balances.
                is_included = row.recorded_ms <= reading.at_ms or row.movement.at_ms <= reading.newest_ms
                if row.account_id == account_id and is_included:
                    differences[row.movement.currency] -= row.movement.net_minor
        progress.is_balanced = not any(differences.values())
        # The first reading's adjustment is the opening balance, so it is dated at the start.
        at_ms = reading.at_ms if progress.previous.at_ms else progress.since_ms
        for currency, amount_minor in differences.items():
            if amount_minor:
                adjustment_id = f"{account_id}-{currency}-{progress.since_ms}"
                movement = Movement(
                    adjustment_id,
                    MovementKind.OTHER,
                    amount_minor,
                    fee_minor=0,
                    currency=currency,
                    at_ms=at_ms,
                )
                row = await self._row(account_id, movement, event="", zone=progress.zone)
                await self.rows.append(organizer, [msgspec.structs.replace(row, is_adjustment=True)])

    async def _row(self, account_id: str, movement: Movement, event: str, zone: str = "UTC") -> ProviderRow:
        """Build a transaction's row, dated in the time zone of its event, or in `zone` if it has no event."""
        if event:
            zone = (await self._event_cache.find(event)).event.spec.time_zone
        provider = account_id.partition("-")[0]
        day = local_day(movement.at_ms, zone).isoformat()
        return ProviderRow(provider, movement, day, self._clock.now_ms(), event, account=account_id)
