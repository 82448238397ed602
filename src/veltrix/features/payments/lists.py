"""Lists the money that an event received and returned: GET /v1/events/{event}/payments.

The list merges two sources. The order rows have the payments and the successful refunds.
The journal, the append-only accounting record, adds chargebacks and refunds that came back. If a buyer pays
50 EUR and the bank later returns the refund, the rows supply +50, and the journal supplies -50 and +50.
"""

from __future__ import annotations

from dataclasses import replace

import msgspec
from cachetools import LRUCache
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.accounts.journal import CASH_SIGNS, CHARGEBACK_KINDS, Entry, EntryKind
from veltrix.domain.events.event import Event
from veltrix.domain.statement import statement_of
from veltrix.features.journal.journal import Journal
from veltrix.features.journal.operations import catch_up
from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.foundation.commands.buyers import previous_holders
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.foundation.web.operations import CURSOR, LIMIT, ORGANIZER, Operation
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.journal import JournalRow, RowFilter, RowPosition
from veltrix.ports.order_rows import Movement
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault


class PaymentRow(msgspec.Struct):
    """A payment, refund or chargeback, or the return of one. Outgoing amounts are negative.

    `time` is when it was recorded, if known, and `day` when the money moved, if that was earlier. `name` is
    the contact's; null if erased. `payer` names a previous holder whose money it is. `due_minor` is the
    registration's present balance. `undecided`: you have yet to decide between a refund and a fee.
    """

    registration: str
    name: str | None
    time: str | None
    source: str
    amount_minor: int
    currency: str
    reference: str
    due_minor: int
    undecided: bool
    kind: EntryKind
    id: str | UnsetType = UNSET
    day: str | UnsetType = UNSET
    payer: str | UnsetType = UNSET


class PaymentPage(msgspec.Struct):
    """A page of payments, the newest first. `complete` is always true."""

    items: list[PaymentRow]
    next_cursor: str | None
    total: int
    complete: bool


class PaymentListOperations:
    def __init__(self, queries: Queries, vault: Vault, orders: OrderRows, journal: Journal) -> None:
        self._journal = journal
        self._queries = queries
        self._vault = vault
        self._orders = orders
        # By event id: the journal position read so far, and the rows found up to it.
        self._journal_cache: LRUCache[str, tuple[RowPosition | None, list[JournalRow]]] = LRUCache(
            limits.SEARCHED_EVENTS_MAX
        )

    @Operation(
        "GET",
        "/v1/events/{event}/payments",
        "listPayments",
        "List payments and refunds",
        ORGANIZER,
        "Each payment is listed once, in full, at the registration that it was recorded for, even if its"
        " tickets were transferred or rebooked since. A refund is listed when it has been sent, and again"
        " if it comes back.",
        scope=Scope.READ,
        query=(CURSOR, LIMIT),
        returns="A page, the newest first",
        problems=("unknown_event", "bad_cursor", "overloaded"),
    )
    async def list_payments(self, key: ApiKey, query: Query, event: Event) -> PaymentPage:
        offset = parse_cursor(query, "payments", event.id, int) or 0
        limit = page_size(query)
        # Read the rows from the start, because the offset applies to the merged list.
        orders = await self._orders.of_event(event.id)
        movements, total = await orders.movements(offset + limit)
        await catch_up(self._journal, for_console=key.is_member)
        journal_movements = await self._only_in_journal(event)
        merged = sorted(
            [*journal_movements, *movements], key=lambda item: (item.at_ms, item.registration), reverse=True
        )
        page = merged[offset:][:limit]
        total += len(journal_movements)
        ids = dict.fromkeys(movement.registration for movement in page)
        loaded = [await self._queries.registration(registration_id) for registration_id in ids]
        registrations = [registration for registration in loaded if registration is not None]
        decrypted = await decrypt_registrations(self._vault, registrations)
        details_by_registration = {
            registration.id: (registration, personal_data.person, statement_of(event, registration))
            for registration, personal_data in zip(registrations, decrypted, strict=True)
        }
        rows = []
        for movement in page:
            if movement.registration not in details_by_registration:
                continue
            registration, contact, statement = details_by_registration[movement.registration]
            # If the ticket was transferred since, name the earlier holder whose money this is.
            payers = await previous_holders(self._queries, self._vault, key, registration, movement.payers)
            rows.append(
                PaymentRow(
                    registration=registration.id,
                    name=None if contact is None else contact.name,
                    time=format_timestamp(movement.at_ms) if movement.at_ms else None,
                    source=movement.source,
                    amount_minor=movement.amount_minor,
                    currency=statement.currency,
                    reference=movement.reference,
                    due_minor=statement.balance_minor,
                    undecided=statement.undecided_minor > 0,
                    kind=movement.kind,
                    id=movement.id,
                    day=movement.day or UNSET,
                    payer=", ".join(payer.name for payer in payers.values()) or UNSET,
                )
            )
        end = offset + len(page)
        next_cursor = encode_cursor("payments", event.id, end) if end < total else None
        return PaymentPage(rows, next_cursor, total, complete=True)

    async def _refunds_and_chargebacks(self, event: Event) -> list[JournalRow]:
        """Return the event's refund and chargeback rows, newest first.

        The journal is append-only, so only new rows are read for a recently listed event.
        """
        position, rows = self._journal_cache.pop(event.id, (None, []))
        async for journal_row in self._journal.scan(
            RowFilter(event.organizer, events=frozenset({event.id})), position
        ):
            position, entry = journal_row.position, journal_row.row
            # A row holds a charge or an entry. `CASH_SIGNS` has the kinds of entries that move money in (+1)
            # or out (-1); the other kinds only reassign it.
            if isinstance(entry, Entry) and entry.kind in CASH_SIGNS and entry.kind is not EntryKind.PAYMENT:
                rows.append(journal_row)
        self._journal_cache[event.id] = position, rows
        return sorted(rows, key=lambda journal_row: journal_row.cash_position, reverse=True)

    async def _only_in_journal(self, event: Event) -> list[Movement]:
        """Return the movements that the order rows lack: chargebacks, and refunds that were returned."""
        movements: dict[tuple[int, EntryKind], Movement] = {}  # by sequence number and kind
        sent_ms_by_refund: dict[str, int] = {}
        for journal_row in await self._refunds_and_chargebacks(event):
            entry = journal_row.row
            assert isinstance(entry, Entry), "only entries move money"
            if entry.kind is EntryKind.REFUND:
                sent_ms_by_refund[entry.refund] = journal_row.at_ms
            elif entry.kind in CHARGEBACK_KINDS or entry.refund:  # `refund` is the id of a returned refund
                # One movement may be booked as several entries with the same sequence number. Sum them.
                subtotal = movements.get((journal_row.seq, entry.kind))
                amount_minor = CASH_SIGNS[entry.kind] * entry.amount_minor
                if subtotal:
                    amount_minor += subtotal.amount_minor
                movements[journal_row.seq, entry.kind] = Movement(
                    journal_row.registration, entry.source, amount_minor, journal_row.at_ms, reference="",
                    id=entry.refund or entry.payment, day="", payers=(entry.payer,), kind=entry.kind,
                )  # fmt: skip
        # A returned refund is listed twice, so add the original outgoing movement.
        original_refunds = [
            replace(
                movement,
                kind=EntryKind.REFUND,
                amount_minor=-movement.amount_minor,
                at_ms=sent_ms_by_refund.get(movement.id, 0),
            )
            for movement in movements.values()
            if movement.kind is EntryKind.REFUND_FAILED
        ]
        return [*movements.values(), *original_refunds]
