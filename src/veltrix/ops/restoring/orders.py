"""Lists the orders that need manual attention after a backup was restored.

The backup lacks the last moments of the lost server, in which that server may have accepted orders, stored
uploads and mailed invoices. Each finding is an `OpenItem` that tells the operator what to do.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import partition_of
from veltrix.domain.orders.registration import Registration
from veltrix.domain.organizer_names import CANARY_ORGANIZER
from veltrix.domain.rules.restores import invoice_range
from veltrix.formats.encoding.encryption import DecryptionError
from veltrix.formats.encoding.file_answers import file_name
from veltrix.formats.encoding.requested_files import files_by_id
from veltrix.formats.formatting.formats import amount
from veltrix.foundation.records.restores import Restore
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.ops.open_items import OpenItem, ReadOnlyStores
from veltrix.ops.restoring.precautions import event_item, orders_of_all_events
from veltrix.ops.restoring.repair import RestoreReport, Stores
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault

if TYPE_CHECKING:
    from veltrix.ops.restoring.session import RestoreSession

_MISSING_FILE_REMEDY: Final = (
    "The organizer asks for each file again. The event lists it among its missing files."
)
_HELD_INVOICE_REMEDY: Final = (
    "The lost server may have mailed another invoice for this payment, so the mail with ticket and invoice "
    "is held. Release it if the buyer has no ticket. Otherwise drop it, and note both numbers in the books."
)
_WITHHELD_INVOICE_REMEDY: Final = "The organizer asks the buyer for a copy, or else issues the invoice."
_LATER_ORDER_REMEDY: Final = (
    "Give the organizer this list of lost orders. They look for each in the console, and enter or refund "
    "it. The listed invoices belong in the books, and must not be issued again."
)
_CHANGED_ORDER_REMEDY: Final = (
    "These orders have lost a change. The organizer repeats each cancellation, and records each payment "
    "or refund again, unless a thief made it."
)
_UNCOMPARED_ORDERS_REMEDY: Final = (
    "Keep the old data directory (OLD), whose log may still have these orders. Put its newest files back, "
    "or rebuild its ledger: run `veltrix restore --data OLD` with the release that last used it. To keep "
    "the orders, then start OLD instead of the restored data. To only list them, run "
    "`veltrix restore --check --later-data OLD` on the restored data."
)


async def review_orders(stores: Stores, report: RestoreReport, session: RestoreSession) -> None:
    """Report missing uploads and possibly duplicate invoices. This is the last step of a restore.

    An invoice issued during the restore may duplicate one that the lost server sent, so the mails of its
    partition are held for the operator.
    """
    foundation = session.foundation
    restore = await session.foundation.stores.restores.last()
    assert restore is not None, "take_precautions has saved the restore"
    # Invoices issued since the restore have their own number range, marked by a code such as `GJ4K7P-`.
    new_range = invoice_range(restore.restored_ms)
    async for event, order in orders_of_all_events(foundation.ports.queries):
        new_invoices = [invoice.name for invoice in order.invoices or () if invoice.range == new_range]
        if new_invoices:
            text = f"invoice {new_invoices[-1]} may replace a lost one"
            report.open_items.append(_item("held_invoice", event, order, text, _HELD_INVOICE_REMEDY))
            if head := await stores.ledger.head(partition_of(event.id)):
                # Hold the unsent mails about all changes so far; `next_seq - 1` numbers the latest change.
                await stores.notices.hold(head.partition, head.next_seq - 1)
                report.unplanned += 1  # counts the changes whose mails will be held once they are created
        if order.invoice_wish and order.invoice_wish.withheld and not order.invoice_wish.address_lost:
            text = "the invoice may be lost, so none was issued"
            report.open_items.append(_item("held_invoice", event, order, text, _WITHHELD_INVOICE_REMEDY))
        if event.spec.form.file_keys:  # the order form asks for uploads
            with suppress(DecryptionError):  # `losses.py` reports undecryptable orders
                (data,) = await decrypt_registrations(foundation.ports.vault, [order])
                for answer in files_by_id(order, data).values():
                    if await foundation.stores.answer_files.verify_restored(
                        event.organizer, answer, order.id
                    ):
                        continue
                    text = f"the file {file_name(answer)} is missing"
                    report.open_items.append(_item("missing_file", event, order, text, _MISSING_FILE_REMEDY))


async def later_orders(stores: ReadOnlyStores, after_ms: int) -> list[OpenItem]:
    """List the orders that a replaced server changed after `after_ms`, which its replacement may lack."""
    return [
        await _later_order_item(stores.vault, event, order)
        async for event, order in _real_orders(stores.queries)
        if order.changed_ms > after_ms
    ]


async def lost_orders(
    restored: Queries, later: Queries, later_vault: Vault, backup_ms: int
) -> list[OpenItem]:
    """List the later state's orders that the restored ledger lacks, then those that have lost a change."""
    missing, changed = [], []
    async for event, order in _real_orders(later):
        restored_order = await restored.registration(order.id, deleted=True)
        if restored_order is None:
            missing.append(await _later_order_item(later_vault, event, order))
        elif order.changed_ms > backup_ms and _state(order) != _state(restored_order):
            text = f"{await _describe(later_vault, order)}; restored as {_state(restored_order)}"
            changed.append(_item("changed_order", event, order, text, _CHANGED_ORDER_REMEDY))
    return missing + changed


def uncompared_orders(restore: Restore | None) -> OpenItem:
    """Return the item which says that the list of `lost_orders` is missing or incomplete."""
    period = "since the backup"
    if restore:
        period = f"from {format_timestamp(restore.lost_from_ms)} to {format_timestamp(restore.restored_ms)}"
    text = (
        f"Orders {period} may be lost without being listed: the later data's ledger.db or vault.db is "
        "missing, outdated or damaged."
    )
    return OpenItem("orders_not_compared", "", text, _UNCOMPARED_ORDERS_REMEDY)


async def _real_orders(queries: Queries) -> AsyncIterator[tuple[Event, Registration]]:
    """Yield all orders but the test orders of `veltrix doctor`."""
    async for event, order in orders_of_all_events(queries):
        if event.organizer != CANARY_ORGANIZER:
            yield event, order


async def _later_order_item(vault: Vault, event: Event, order: Registration) -> OpenItem:
    return _item("later_order", event, order, await _describe(vault, order), _LATER_ORDER_REMEDY)


async def _describe(vault: Vault, order: Registration) -> str:
    (data,) = await decrypt_registrations(vault, [order])
    buyer = f"{data.person.name} <{data.person.email}>" if data.person else "erased"
    parts = [buyer, format_timestamp(order.changed_ms), _state(order)]
    parts += (
        f"{'credit note' if invoice.cancels else 'invoice'} {invoice.name}"
        for invoice in order.invoices or ()
    )
    return ", ".join(parts)


def _state(order: Registration) -> str:
    """Return the number of tickets, the status, and the amount paid less refunds."""
    parts = [f"{len(order.tickets())} ticket(s)", order.status]
    if order.payment and order.payment.paid_minor:
        parts.append(f"{amount(order.payment.paid_minor, order.currency, 'en')} paid")
    return ", ".join(parts)


def _item(kind: str, event: Event, order: Registration, text: str, remedy: str) -> OpenItem:
    return event_item(kind, event, f"{order.id}: {text}", remedy, registration=order.id)
