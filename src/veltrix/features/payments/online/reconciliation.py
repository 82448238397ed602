"""Compares our stored online payments with the payment provider's list, and reports every difference.

An organizer runs this to find, say, a refund that was made in the provider's dashboard but is missing from
our books. The first pass looks up each of the provider's payments in our records. The second finds our paid
records that the first pass did not see. Both run for each provider account that was in use in the period.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from datetime import datetime
from enum import StrEnum
from typing import Final, NamedTuple

import msgspec

from veltrix.domain import limits
from veltrix.features.payments.online.accounting import (
    OnlineAccountingOperations,
    call_provider,
    paid_records,
)
from veltrix.features.payments.online.accounts import StoredProviderAccount
from veltrix.features.payments.online.records import PAYMENT_ID_PREFIX, PaymentRecord, Stage
from veltrix.features.payments.online.unaccounted import UnaccountedStore, derived_id, find_payment_record
from veltrix.formats.texts import texts
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.operations import ORGANIZER, BodySchema, Operation, QueryParam
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.requests import HttpRequest, StreamingResponse
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.payment_books import FullPaymentProvider, KnownPayment
from veltrix.ports.payment_provider import RefundState
from veltrix.ports.system import Clock

_NDJSON: Final = "application/x-ndjson"
_TIME_SCHEMA: Final = {"type": "string", "format": "date-time"}


class Difference(StrEnum):
    """How a payment differs."""

    UNKNOWN_HERE = "unknown_here"  # only the provider has the payment
    NOT_PAID_HERE = "not_paid_here"  # paid at the provider, but not in our record
    UNKNOWN_THERE = "unknown_there"  # only we have the payment
    OTHER_AMOUNT = "other_amount"
    REFUND_MISSING_HERE = "refund_missing_here"  # the provider has refunded more than we know of
    REFUND_MISSING_THERE = "refund_missing_there"  # the provider has refunded less
    ACCOUNT_UNREADABLE = "account_unreadable"  # the provider refuses the key of a former account


class DifferenceOut(msgspec.Struct):
    """A difference. `ours_minor` and `theirs_minor` are the amounts that differ, `said` describes the
    difference, and `remedy` how to fix it. `account_unreadable` concerns a former account, and no payment."""

    difference: Difference
    payment: str
    provider_id: str
    event: str | None
    registration: str | None
    ours_minor: int
    theirs_minor: int
    currency: str
    said: str
    remedy: str


class Compared(msgspec.Struct):
    """How many payments were compared so far, and the differences that were found since the line before. With
    `complete`, it is the last line."""

    compared: int
    complete: bool
    differences: list[DifferenceOut] = []


class ComparedScope(NamedTuple):
    """The payments to compare. An empty `event` means all events."""

    organizer: str
    event: str
    since_ms: int
    until_ms: int


class Reconciliation:
    """Compares stored payments with the provider's, without changing either."""

    def __init__(
        self,
        clock: Clock,
        records: RecordStore[PaymentRecord],
        unaccounted: UnaccountedStore,
        providers: Mapping[str, FullPaymentProvider],
    ) -> None:
        self._clock = clock
        self._records = records
        self._unaccounted = unaccounted
        self._providers = providers

    async def scope(self, organizer: str, query: dict[str, str]) -> ComparedScope:
        """Parse the query. For one event, the period starts at its first payment. Raises `Problem`."""
        event = query.get("event", "")
        now_ms = self._clock.now_ms()
        since_ms = _parse_time_ms(
            query, "since", 0 if event else now_ms - limits.COMPARED_DAYS * limits.DAY_MS
        )
        first_ms = until_ms = _parse_time_ms(query, "until", now_ms)
        if event:
            async for page in paid_records(self._records, organizer, event):
                first_ms = min([first_ms, *(record.document.created_ms for record in page)])
            since_ms = max(since_ms, first_ms)
        return ComparedScope(organizer, event, since_ms, until_ms)

    async def differences(
        self, scope: ComparedScope, account: StoredProviderAccount, language: str
    ) -> AsyncIterator[tuple[list[DifferenceOut], int]]:
        """Yield pages of differences, each with the number of payments compared. Raises `Problem`."""
        translations = texts(language, "console")["payment_differences"]

        def explained(item: DifferenceOut, source: StoredProviderAccount) -> DifferenceOut:
            item.said = translations[item.difference].format(account=source.name or source.id)
            item.remedy = translations[f"{item.difference}_remedy"]
            return item

        for compared_account in (account, *await self._former_accounts(scope, account)):
            try:
                async for differences, count in self._compare(scope, compared_account, account):
                    yield [explained(item, compared_account) for item in differences], count
            except Problem as problem:
                if compared_account is account or problem.is_retryable:
                    raise
                item = _difference(Difference.ACCOUNT_UNREADABLE, None, None, ours_minor=0, theirs_minor=0)
                yield [explained(item, compared_account)], 0

    async def _former_accounts(
        self, scope: ComparedScope, account: StoredProviderAccount
    ) -> list[StoredProviderAccount]:
        """Return earlier accounts that have payments in the scope. The others' keys may be revoked."""
        if len(account.by_id) == 1:
            return []
        used_account_ids = set[str]()
        async for page in paid_records(self._records, scope.organizer, scope.event):
            used_account_ids.update(
                account.resolve(record.value.account_id).id
                for record in page
                if scope.since_ms <= record.document.created_ms <= scope.until_ms
            )
            if page and page[-1].document.created_ms < scope.since_ms:
                break
        return [
            former
            for former in account.by_id.values()
            if former.id in used_account_ids - {account.id} and former.provider in self._providers
        ]

    async def _compare(
        self, scope: ComparedScope, account: StoredProviderAccount, current: StoredProviderAccount
    ) -> AsyncIterator[tuple[list[DifferenceOut], int]]:
        """Run both passes for `account`, keeping only ids in memory.

        `current` is the organizer's current account. It contains the earlier ones, and so can resolve which
        account a stored payment belongs to.
        """
        organizer, event, since_ms, until_ms = scope
        provider = self._providers[account.provider]
        seen_ids = set[str]()
        cursor = ""
        while True:
            page = await call_provider(provider.payments(account.credentials, since_ms, until_ms, cursor))
            differences = list[DifferenceOut]()
            count = 0
            for provider_payment in page.items:
                if not provider_payment.payment.startswith(PAYMENT_ID_PREFIX):
                    continue  # another shop uses the same provider account
                record = await find_payment_record(self._records, organizer, provider_payment)
                # A payment without a record could be for any event, so the event filter keeps it.
                if record is None or not event or record.document.event == event:
                    is_settled = record is None and await self._is_settled(organizer, provider_payment)
                    if not is_settled:
                        differences += _differences(record, provider_payment)
                    count += 1
                seen_ids.add(provider_payment.id)
            yield differences, count
            if not page.after:
                break
            cursor = page.after
        async for records in paid_records(self._records, organizer, event):
            # Skip the newest payments, which the provider may list only after the period's end.
            missing_at_provider = [
                _difference(Difference.UNKNOWN_THERE, record, None, record.value.amount_minor, theirs_minor=0)
                for record in records
                if since_ms <= record.document.created_ms < until_ms - limits.COMPARED_LATER_MS
                and record.value.provider_id not in seen_ids
                and current.resolve(record.value.account_id).id == account.id
                # A live account does not list test payments.
                and (account.test or not record.value.is_test)
            ]
            yield missing_at_provider, len(missing_at_provider)
            if records and records[-1].document.created_ms < since_ms:
                return

    async def _is_settled(self, organizer: str, provider_payment: KnownPayment) -> bool:
        """Whether a payment without a record was listed as unaccounted, and has since been settled."""
        unaccounted = await self._unaccounted.get(organizer, derived_id(provider_payment.id))
        return unaccounted is not None and not await self._unaccounted.is_unsettled(unaccounted.value)


class ReconciliationOperations:
    def __init__(
        self, event_cache: EventCache, books: OnlineAccountingOperations, reconciliation: Reconciliation
    ) -> None:
        self._event_cache = event_cache
        self._accounting = books
        self._reconciliation = reconciliation

    @Operation(
        "GET",
        "/v1/payment-comparison",
        "comparePayments",
        "Reconcile payments with your provider",
        ORGANIZER,
        "The response is streamed line by line. If the last line lacks `complete`, the comparison was "
        "interrupted: retry the request.",
        scope=Scope.READ,
        query=(
            QueryParam("event", "Only payments of this event.", {"type": "string"}),
            QueryParam(
                "since", "Only payments started at or after this time. Default: 30 days ago.", _TIME_SCHEMA
            ),
            QueryParam("until", "Only payments started up to this time.", _TIME_SCHEMA),
        ),
        answers={200: BodySchema(Compared, _NDJSON, "Differences")},
        problems=("unknown_event", "no_payment_account", "no_payouts", "payment_provider_unavailable"),
    )
    async def compare(self, request: HttpRequest, organizer: str, query: Query) -> StreamingResponse:
        """Stream the differences as they are found."""
        account = await self._accounting.account(request)
        if "event" in query:
            event = (await self._event_cache.latest(query["event"])).event
            if event.organizer != organizer:
                raise Problem("unknown_event")
            query["event"] = event.id
        scope = await self._reconciliation.scope(organizer, query)
        provider = self._accounting.provider(account)
        # Query an empty period first, so that a provider's error is reported before the stream starts.
        await call_provider(provider.payments(account.credentials, scope.until_ms, scope.until_ms))
        pages = self._reconciliation.differences(scope, account, request.language)

        async def lines() -> AsyncGenerator[bytes, None]:
            compared = 0
            async for differences, count in pages:
                compared += count
                yield msgspec.json.encode(Compared(compared, complete=False, differences=differences)) + b"\n"
            yield msgspec.json.encode(Compared(compared, complete=True)) + b"\n"

        return StreamingResponse(lines, _NDJSON.encode())


def _differences(record: Record[PaymentRecord] | None, provider_payment: KnownPayment) -> list[DifferenceOut]:
    """Return the differences between the provider's payment and our record of it."""
    if record is None:
        return [
            _difference(
                Difference.UNKNOWN_HERE,
                None,
                provider_payment,
                ours_minor=0,
                theirs_minor=provider_payment.paid_minor,
            )
        ]
    payment = record.value
    if payment.stage is not Stage.PAID:
        return [
            _difference(
                Difference.NOT_PAID_HERE,
                record,
                provider_payment,
                ours_minor=0,
                theirs_minor=provider_payment.paid_minor,
            )
        ]
    if (payment.amount_minor, payment.currency) != (provider_payment.paid_minor, provider_payment.currency):
        amounts = payment.amount_minor, provider_payment.paid_minor
        return [_difference(Difference.OTHER_AMOUNT, record, provider_payment, *amounts)]
    # A requested refund may or may not have reached the provider. With 10 EUR accepted and 5 EUR requested,
    # any total from 10 to 15 EUR agrees. None means that the provider's total is unknown.
    ours_minor = payment.accepted_minor
    requested_minor = sum(
        refund.amount_minor for refund in payment.refunds if refund.state is RefundState.REQUESTED
    )
    if (
        provider_payment.refunded_minor is None
        or ours_minor <= provider_payment.refunded_minor <= ours_minor + requested_minor
    ):
        return []
    missing_here = provider_payment.refunded_minor > ours_minor
    kind = Difference.REFUND_MISSING_HERE if missing_here else Difference.REFUND_MISSING_THERE
    return [_difference(kind, record, provider_payment, ours_minor, provider_payment.refunded_minor)]


def _difference(
    kind: Difference,
    record: Record[PaymentRecord] | None,
    provider_payment: KnownPayment | None,
    ours_minor: int,
    theirs_minor: int,
) -> DifferenceOut:
    """Build a difference. Its translated description and remedy are added later."""
    payment_id = provider_id = currency = ""
    event = registration = None
    # Where both sides know a value, our payment id is preferred, and the provider's id and currency.
    if provider_payment is not None:
        payment_id = provider_payment.payment
        provider_id, currency = provider_payment.id, provider_payment.currency
    elif record is not None:
        provider_id, currency = record.value.provider_id, record.value.currency
    if record is not None:
        payment_id = record.id
        event, registration = record.document.event, record.value.registration
    return DifferenceOut(
        kind,
        payment_id,
        provider_id,
        event,
        registration,
        ours_minor,
        theirs_minor,
        currency,
        said="",
        remedy="",
    )


def _parse_time_ms(query: dict[str, str], name: str, default_ms: int) -> int:
    """Parse a query parameter as milliseconds since the epoch. Raises `Problem`."""
    if name not in query:
        return default_ms
    try:
        parsed = datetime.fromisoformat(query[name])
    except ValueError:
        parsed = None
    if parsed is None or parsed.tzinfo is None:
        raise invalid_query(name, "wrong_value", expected="2031-01-31T00:00:00Z")
    return round(parsed.timestamp() * 1000)
