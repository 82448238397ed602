"""API operations that show an organizer where the money from online payments went.

An event's totals are summed from our stored payments. Payouts, the provider's transfers to the organizer's
bank, are fetched from the provider. A payout consists of movements, which are grouped by event and kind: a
payout of 870 EUR may be 1,000 EUR of payments for a concert, less 30 EUR of fees and 100 EUR of refunds.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Awaitable
from dataclasses import replace
from operator import attrgetter
from typing import Annotated, Final, TypeVar

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.features.payments.online.accounts import StoredProviderAccount
from veltrix.features.payments.online.lifecycle import OnlinePayments
from veltrix.features.payments.online.problems import WaitingSum
from veltrix.features.payments.online.records import PaymentMode, PaymentRecord, Stage
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.cursors import paginate
from veltrix.foundation.web.operations import CURSOR, ORGANIZER, Operation, limit_param
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.errors import OutcomeUnknown, Rejected, Unavailable
from veltrix.ports.payment_books import FullPaymentProvider, Page, Payout, PayoutState
from veltrix.ports.payment_provider import Movement, MovementKind

T = TypeVar("T")
_NO_EVENT: Final = ""
_REVERSIBLE: Final = frozenset({MovementKind.REFUND, MovementKind.DISPUTE})
"""Kinds that a failed refund or a won dispute reverses. A reversal is not counted as another item."""


class BookSum(msgspec.Struct):
    """An event's online revenue in one currency.

    `refunded_minor` covers completed and pending refunds, and `withdrawn_minor` chargebacks. `left_minor` is
    the net amount after these and the fees. `fees_unknown`: payments whose fee is unreported or in another
    currency. `practice`: test mode or a test key. `waiting_minor` covers refunds that are not sent yet; they
    are still part of `left_minor`.
    """

    currency: str
    payments: int = 0
    paid_minor: int = 0
    refunded_minor: int = 0
    withdrawn_minor: int = 0
    fee_minor: int = 0
    left_minor: int = 0
    fees_unknown: int = 0
    test_mode: bool | UnsetType = msgspec.field(default=UNSET, name="practice")
    waiting_minor: int | UnsetType = UNSET


class EventBooks(msgspec.Struct):
    """An event's online payments, added up by currency."""

    items: list[BookSum]
    next_cursor: str | None = None


class WaitingRefunds(msgspec.Struct):
    """The refunds of all events that wait for balance, added up by provider and currency."""

    sums: list[WaitingSum]


class PayoutOut(msgspec.Struct):
    """A payout from the provider to your bank. `itemized`: the provider lists its items; Stripe does not for
    manual payouts."""

    id: str
    state: PayoutState
    amount_minor: int
    currency: str
    arrives_at: str
    itemized: bool


class PayoutList(msgspec.Struct):
    """A page of payouts, the newest first."""

    items: list[PayoutOut]
    next_cursor: Annotated[str, Meta(max_length=512)] | None


class PayoutPart(msgspec.Struct):
    """A part of a payout: money of one kind for one event. `event` and `title` are null for amounts that
    belong to none of your events."""

    event: str | None
    title: str | None
    kind: MovementKind
    count: int
    amount_minor: int
    fee_minor: int


class PayoutShown(msgspec.Struct):
    """A payout and its items. `rest_minor` is the amount that the provider does not itemize, or that exceeds
    the item limit. The download has all items."""

    payout: PayoutOut
    parts: list[PayoutPart]
    rest_minor: int


_PROVIDER_CURSOR: Final = re.compile(r"[\w.-]{0,255}", re.ASCII)
_PAYOUTS_LIMIT: Final = replace(
    limit_param(None), meaning="Number of items per page. Default: the provider's."
)


class OnlineAccountingOperations:
    def __init__(self, event_cache: EventCache, payments: OnlinePayments) -> None:
        self._event_cache = event_cache
        self._payments = payments

    @Operation(
        "GET",
        "/v1/events/{event}/payment-books",
        "getPaymentBooks",
        "Read the totals of an event's online payments",
        ORGANIZER,
        "Payments, fees, refunds and disputes.",
        scope=Scope.READ,
        returns="The sums, by currency",
        problems=("unknown_event",),
    )
    async def event_totals(self, event: Event) -> EventBooks:
        sums = dict[tuple[bool, str], BookSum]()
        async for page in self.paid_pages(event.organizer, event.id):
            for record in page:
                payment = record.value
                is_test = payment.mode is PaymentMode.TEST
                empty = BookSum(payment.currency, test_mode=is_test or UNSET)
                add_payment_to_total(sums.setdefault((is_test, payment.currency), empty), payment)
        # Real money comes before test payments.
        return EventBooks(sorted(sums.values(), key=lambda total: total.test_mode is True))

    @Operation(
        "GET",
        "/v1/waiting-refunds",
        "getWaitingRefunds",
        "Read the total of refunds waiting for balance",
        ORGANIZER,
        "Your provider sends them once you have topped up your balance there.",
        scope=Scope.READ,
        returns="The sums, by provider and currency",
    )
    async def waiting_refunds(self, organizer: str) -> WaitingRefunds:
        sums = await self._payments.problems.waiting.sums(organizer)
        return WaitingRefunds(sums)

    @Operation(
        "GET",
        "/v1/payouts",
        "listPayouts",
        "List your provider's payouts",
        ORGANIZER,
        scope=Scope.READ,
        query=(CURSOR, _PAYOUTS_LIMIT),
        returns="A page of payouts",
        problems=("bad_cursor", "no_payment_account", "no_payouts", "payment_provider_unavailable"),
    )
    async def payouts(self, request: HttpRequest, query: Query) -> PayoutList:
        """List payouts.

        The client's page may be smaller than the provider's. The cursor `<provider cursor>~<our cursor>` then
        names the provider's page to fetch again, and the position within it.
        """
        provider_cursor, _, page_cursor = query.pop("cursor", "").partition("~")
        page = await call_provider(self._payout_page(await self._payout_accounts(request), provider_cursor))
        page_query = query | {"cursor": page_cursor} if page_cursor else query
        payouts, next_page_cursor = paginate(page.items, attrgetter("id"), request, page_query)
        next_cursor = page.after or None
        if next_page_cursor:
            next_cursor = f"{provider_cursor}~{next_page_cursor}"
        return PayoutList([_payout_out(payout) for payout in payouts], next_cursor)

    @Operation(
        "GET",
        "/v1/payouts/{payout}",
        "getPayout",
        "Read the items of a payout",
        ORGANIZER,
        scope=Scope.READ,
        returns="The payout",
        problems=("no_payment_account", "no_payouts", "payment_provider_unavailable"),
    )
    async def payout(self, request: HttpRequest, organizer: str, payout_id: str) -> PayoutShown:
        """Return a payout with its totals by event and kind."""
        account, payout = await call_provider(self.find_payout(request, payout_id))
        parts: dict[tuple[str, MovementKind], PayoutPart] = {}
        page_count = 0
        rest_minor = payout.amount_minor  # the part that no item has explained yet
        async for page in self.movements(account, payout):
            event_ids = await self.events_of(organizer, page)
            for movement, event_id in zip(page, event_ids, strict=True):
                if movement.currency != payout.currency:
                    continue
                key = event_id, movement.kind
                part = parts.get(key)
                if part is None:
                    title = await self.title_of(event_id)
                    part = parts[key] = PayoutPart(
                        event_id or None, title, movement.kind, count=0, amount_minor=0, fee_minor=0
                    )
                is_reversal = movement.kind in _REVERSIBLE and movement.amount_minor > 0
                if not is_reversal:
                    part.count += 1
                part.amount_minor += movement.amount_minor
                part.fee_minor += movement.fee_minor
                rest_minor -= movement.amount_minor - movement.fee_minor
            page_count += 1
            if page_count >= limits.PAYOUT_PAGES_MAX:
                break
        kind_order = list(MovementKind)
        # U+FFFF sorts the parts without an event last.
        sorted_parts = sorted(
            parts.values(), key=lambda item: (item.title or "\uffff", kind_order.index(item.kind))
        )
        return PayoutShown(_payout_out(payout), sorted_parts, rest_minor)

    async def _payout_accounts(self, request: HttpRequest) -> list[StoredProviderAccount]:
        """Return the current account, followed by the live accounts that it replaced."""
        current, *earlier = (await self.account(request)).by_id.values()
        return [current, *(account for account in earlier if not account.test)]

    async def _payout_page(self, accounts: list[StoredProviderAccount], cursor: str) -> Page[Payout]:
        """Return a page of payouts, going through the accounts in turn.

        The cursor starts with a `!` for each finished account: "!!po_7" continues the third one after "po_7".
        """
        provider_cursor = cursor.lstrip("!")
        finished_accounts = len(cursor) - len(provider_cursor)
        if finished_accounts >= len(accounts) or not _PROVIDER_CURSOR.fullmatch(provider_cursor):
            raise Problem("bad_cursor")
        payouts = list[Payout]()
        for index, account in enumerate(accounts[finished_accounts:], finished_accounts):
            try:
                page = await self.provider(account).payouts(
                    account.credentials, provider_cursor if index == finished_accounts else ""
                )
            except Rejected:
                if index == 0:
                    raise
                continue  # an earlier key may have been revoked
            payouts += page.items
            if page.after:
                return Page(payouts, "!" * index + page.after)
        return Page(payouts)

    async def find_payout(self, request: HttpRequest, payout_id: str) -> tuple[StoredProviderAccount, Payout]:
        """Return a payout's account and the payout.

        If no account has it, raise the current account's error.
        """
        refusals = []
        for account in await self._payout_accounts(request):
            try:
                return account, await self.provider(account).payout(account.credentials, payout_id)
            except Rejected as refusal:
                refusals.append(refusal)
        raise refusals[0]

    def paid_pages(self, organizer: str, event: str) -> AsyncIterator[list[Record[PaymentRecord]]]:
        return paid_records(self._payments.records, organizer, event)

    async def movements(
        self, account: StoredProviderAccount, payout: Payout
    ) -> AsyncIterator[list[Movement]]:
        """Yield the payout's items in pages. Raises `Problem`."""
        provider = self.provider(account)
        after = ""
        while payout.is_itemized:
            page = await call_provider(provider.movements(account.credentials, payout.id, after))
            yield page.items
            if not page.after:
                return
            after = page.after

    async def events_of(self, organizer: str, page: list[Movement]) -> list[str]:
        """Return the event id of each movement; empty if it belongs to none of the organizer's events."""
        records = [await self.payment_record(organizer, movement.payment) for movement in page]
        return [_NO_EVENT if record is None else record.document.event for record in records]

    async def title_of(self, event: str) -> str | None:
        if event == _NO_EVENT:
            return None
        return (await self._event_cache.find(event)).event.spec.title.best("")

    async def payment_record(self, organizer: str, payment: str) -> Record[PaymentRecord] | None:
        return await self._payments.records.get(organizer, payment)

    def provider(self, account: StoredProviderAccount) -> FullPaymentProvider:
        return self._payments.accounts.providers[account.provider]

    async def account(self, request: HttpRequest) -> StoredProviderAccount:
        """Return the organizer's current provider account. Raises `Problem`."""
        account = await self._payments.accounts.current_account(request.organizer_key.organizer)
        if account is None:
            raise Problem("no_payment_account")
        return account


async def paid_records(
    records: RecordStore[PaymentRecord], organizer: str, event: str
) -> AsyncIterator[list[Record[PaymentRecord]]]:
    """Yield pages of paid payments, newest first. An empty `event` means all events."""
    async for page in records.pages(organizer, event=event):
        yield [record for record in page if record.value.stage is Stage.PAID]


async def call_provider(call: Awaitable[T]) -> T:
    """Await a call to the provider, and convert its errors to `Problem`."""
    try:
        return await call
    except Rejected as error:
        raise Problem("no_payouts", params={"why": str(error)}) from error
    except (Unavailable, OutcomeUnknown) as error:
        raise Problem("payment_provider_unavailable").retry_after(limits.PROVIDER_RETRY_S) from error


def add_payment_to_total(total: BookSum, payment: PaymentRecord) -> None:
    total.payments += 1
    total.paid_minor += payment.amount_minor
    total.refunded_minor += payment.sent_minor
    # Refunds that are requested but not sent yet. UNSET omits a total of 0 from the JSON.
    unsent_minor = payment.refunded_minor - payment.sent_minor
    total.waiting_minor = ((total.waiting_minor or 0) + unsent_minor) or UNSET
    total.withdrawn_minor += payment.withdrawn_minor
    if payment.fee_minor is None:
        total.fees_unknown += 1
    else:
        total.fee_minor += payment.fee_minor
    total.left_minor = total.paid_minor - total.refunded_minor - total.withdrawn_minor - total.fee_minor


def _payout_out(payout: Payout) -> PayoutOut:
    arrives_at = format_timestamp(payout.at_ms)
    return PayoutOut(
        payout.id, payout.state, payout.amount_minor, payout.currency, arrives_at, payout.is_itemized
    )
