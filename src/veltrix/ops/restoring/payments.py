"""The step of `veltrix restore` that recovers online payments and refunds from the payment providers, and
lists those that remain unaccounted for.
"""

from __future__ import annotations

import asyncio
import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import msgspec

from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.domain import limits
from veltrix.features.payments.online.accounts import AccountStore
from veltrix.features.payments.online.records import payment_records
from veltrix.features.payments.online.takeover import PaymentTakeover
from veltrix.features.payments.online.unaccounted import Comparison, UnaccountedKind, UnaccountedStore
from veltrix.features.payments.online.unaccounted_operations import UnaccountedOut, describe
from veltrix.formats.encoding.encryption import DecryptionError
from veltrix.formats.formatting.formats import amount
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.problems import Problem
from veltrix.ops.open_items import OpenItem, ReadOnlyStores, printable
from veltrix.ports.errors import PortError
from veltrix.ports.payment_provider import TooManyRequests

if TYPE_CHECKING:
    from veltrix.ops.restoring.session import RestoreSession

_RESTORE_COMPARES_S: Final = 300  # how long a restore reconciles payments; the services then continue

_FINANCES_PAGE: Final = "Finances in the console"
_REMEDIES: Final = {
    UnaccountedKind.UNKNOWN_PAYMENT: (
        "the organizer refunds each payment, assigns it to a registration, or marks it "
        f"handled, on {_FINANCES_PAGE}"
    ),
    UnaccountedKind.REFUNDED_TICKET: (
        f"the organizer cancels each ticket, or marks it handled on {_FINANCES_PAGE}"
    ),
    UnaccountedKind.EXCESS_REFUND: (
        f"the organizer asks for the money back, and marks it handled on {_FINANCES_PAGE}"
    ),
}
_MESSAGES: Final = {
    UnaccountedKind.UNKNOWN_PAYMENT: "paid {amount}, which is recorded with no registration",
    UnaccountedKind.REFUNDED_TICKET: "was refunded {amount} for a ticket that is still valid",
    UnaccountedKind.EXCESS_REFUND: "was refunded {amount} more than was left of the payment",
}
_INCOMPLETE_COMPARISON_REMEDY: Final = (
    "if the start can wait, repeat the restore without --from or --replica once the provider responds. "
    "Otherwise the services continue the comparison, and check each payment before they refund it, but may "
    "mail a second invoice for it. If the provider refuses the key, the organizer enters another on "
    "Organization → Payment"
)


async def take_over_payments(session: RestoreSession) -> None:
    """Compare stored payments with each provider account, for at most `_RESTORE_COMPARES_S` seconds."""
    takeover = session.features.payment_takeover
    store = session.foundation.stores.unaccounted
    try:
        await takeover.request()
    except DecryptionError:  # `open_items` reports it
        return
    pending = await store.incomplete_comparisons()
    total = len(pending)

    async def work() -> None:
        while pending:
            session.progress("Comparing with payment providers", total - len(pending), total)
            await _compare(takeover, store, pending.pop())

    with suppress(TimeoutError):
        async with asyncio.timeout(_RESTORE_COMPARES_S):
            await asyncio.gather(*(work() for _ in range(limits.WORK_AT_ONCE)))
    session.counts.update(takeover.counts)


async def _compare(
    takeover: PaymentTakeover, store: UnaccountedStore, comparison: Record[Comparison]
) -> None:
    """Run one account's comparison page by page, until it completes or fails."""
    record: Record[Comparison] | None = comparison
    while record is not None and not record.value.is_complete:
        try:
            await takeover.compare_page(record)
        except TooManyRequests:
            await asyncio.sleep(1)
        except (PortError, Problem):  # the error is stored in the comparison's record
            return
        record = await store.comparisons.get(comparison.document.organizer, comparison.id)


async def unaccounted_payments(stores: ReadOnlyStores) -> list[OpenItem]:
    store = UnaccountedStore(stores.documents, stores.queries, stores.signer, SystemEntropy())
    accounts = AccountStore(stores.documents, SystemClock(), SystemEntropy(), stores.signer, {})
    # Read any one account, only to raise `DecryptionError` if `--new-keys` has replaced the master key.
    await accounts.records.due(now_ms=sys.maxsize, limit=1)
    items = [_comparison_item(record) for record in await store.incomplete_comparisons()]
    payments = payment_records(stores.documents, stores.signer, SystemEntropy())
    for records in await store.unsettled(None):
        item = await describe(stores.queries, stores.vault, payments, records)
        organizer = records[0].document.organizer
        details = msgspec.to_builtins(item)
        items.append(OpenItem(item.kind, organizer, _format_item(item), _REMEDIES[item.kind], details))
    return items


def _comparison_item(record: Record[Comparison]) -> OpenItem:
    problem = record.value.problem
    message = f"The comparison with {record.id.capitalize()} is not complete" + (
        f": {problem}" if problem else ""
    )
    details = {"provider": record.id, "problem": problem}
    return OpenItem(
        "not_compared", record.document.organizer, message, _INCOMPLETE_COMPARISON_REMEDY, details
    )


def _format_item(item: UnaccountedOut) -> str:
    person = " ".join(filter(None, (item.name, item.email and f"<{item.email}>"))) or "Somebody"
    message = _MESSAGES[item.kind].format(amount=amount(item.amount_minor, item.currency, "en"))
    details = filter(None, (item.provider_id, item.at, item.title, item.registration))
    return printable(f"{person} {message} ({', '.join(details)})")
