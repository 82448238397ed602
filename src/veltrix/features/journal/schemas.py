"""The API response bodies for orders and for the journal, which records charges and movements of money.

Amounts ending in `_minor` are in minor units such as cents, and `tax_bp` is a VAT rate in basis points.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from veltrix.domain.accounts.account import MoneySource, Pot, RefundStatus
from veltrix.domain.accounts.journal import Charge, EntryKind
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.domain.statement import order_statement
from veltrix.formats.encoding.id_ranges import IdRanges, id_suffix
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.ports.journal import JournalRow


class JournalChargeOut(msgspec.Struct):
    """A change to an order's charge for a seat. A negative amount lowers it."""

    ticket_number: int = msgspec.field(name="seat")
    ticket_type: str = msgspec.field(name="category")
    pot: Pot
    tax_bp: int


class JournalEntryOut(msgspec.Struct):
    """A movement of part of a payment from one journal account (pot) to another."""

    kind: EntryKind
    payment: str
    payer: str  # the id of the payer's order
    source: MoneySource
    refund: str | None
    from_pot: Pot
    from_ticket: int | None = msgspec.field(name="from_seat")
    to_pot: Pot
    to_ticket: int | None = msgspec.field(name="to_seat")


class JournalRowOut(msgspec.Struct):
    """A row of the journal: either a `charge` or an `entry`. The other one is null."""

    id: str
    recorded_at: str
    day: str
    event: str
    registration: str
    order: str
    amount_minor: int
    currency: str
    charge: JournalChargeOut | None
    entry: JournalEntryOut | None
    device: str | msgspec.UnsetType = msgspec.UNSET  # the check-in device that handled the money


class JournalPage(msgspec.Struct):
    """A page of the journal, the oldest first."""

    items: list[JournalRowOut]
    next_cursor: str | None


class OrderRegistrationOut(msgspec.Struct):
    """A registration that has or had a part of an order. It is `cancelled` too if its event is."""

    id: str
    event: str
    status: str


class OrderPaymentOut(msgspec.Struct):
    """The part of a payment that one registration of an order has, or had until it was refunded."""

    id: str
    registration: str
    payer: str  # the id of the payer's order
    source: MoneySource
    reference: str
    paid_minor: int
    refunded_minor: int


class OrderRefundOut(msgspec.Struct):
    """A refund to the buyer of an order."""

    id: str
    status: RefundStatus
    source: MoneySource
    amount_minor: int


class OrderOut(msgspec.Struct):
    """A purchase: one buyer's charges, payments and refunds."""

    id: str
    currency: str
    total_minor: int  # ticket prices plus cancellation fees
    fee_minor: int  # the cancellation fees alone
    paid_minor: int  # payments less the refunds that were sent
    due_minor: int  # what the buyer still has to pay
    undecided_minor: int  # what the organizer may still either keep or refund
    owed_minor: int  # what the organizer has to refund
    sending_minor: int  # refunds in progress at a bank or payment provider
    refunded_minor: int
    registrations: list[OrderRegistrationOut]
    payments: list[OrderPaymentOut]
    refunds: list[OrderRefundOut]
    charged_back_minor: int


def journal_row_out(stored: JournalRow, id_ranges: IdRanges) -> JournalRowOut:
    row = stored.row
    charge = None
    entry = None
    if isinstance(row, Charge):
        charge = JournalChargeOut(row.ticket_number, row.ticket_type, row.pot, row.tax_bp)
    else:
        entry = JournalEntryOut(
            kind=row.kind,
            payment=row.payment,
            payer=row.payer,
            source=row.source,
            refund=row.refund or None,
            from_pot=row.from_pot,
            from_ticket=row.from_ticket or None,
            to_pot=row.to_pot,
            to_ticket=row.to_ticket or None,
        )
    suffix = id_suffix(id_ranges, stored.partition, stored.seq)
    return JournalRowOut(
        id=f"{stored.partition}.{stored.seq}.{stored.index}{suffix}",
        recorded_at=format_timestamp(stored.at_ms),
        day=row.day,
        event=stored.event,
        registration=stored.registration,
        order=row.order,
        amount_minor=row.amount_minor,
        currency=stored.currency,
        charge=charge,
        entry=entry,
        device=stored.device or msgspec.UNSET,
    )


def _status(event: Event, registration: Registration) -> RegistrationStatus:
    is_cancelled = event.status is EventStatus.CANCELLED and registration.status in ACTIVE
    return RegistrationStatus.CANCELLED if is_cancelled else registration.status


def order_out(order: str, registrations: Sequence[tuple[Event, Registration]]) -> OrderOut:
    statement = order_statement(order, registrations)
    return OrderOut(
        id=order,
        currency=statement.currency,
        total_minor=statement.total_minor,
        fee_minor=statement.fee_minor,
        paid_minor=statement.paid_minor,
        due_minor=statement.due_minor,
        undecided_minor=statement.undecided_minor,
        owed_minor=statement.owed_minor,
        sending_minor=statement.sending_minor,
        refunded_minor=statement.refunded_minor,
        charged_back_minor=statement.charged_back_minor,
        registrations=[
            OrderRegistrationOut(registration.id, event.id, _status(event, registration))
            for event, registration in registrations
        ],
        payments=[
            OrderPaymentOut(
                id=line.payment.id,
                registration=line.registration,
                payer=line.payment.payer,
                source=line.payment.source,
                reference=line.payment.reference,
                paid_minor=line.held_minor,
                refunded_minor=line.refunded_minor,
            )
            for line in statement.payments
        ],
        refunds=[
            OrderRefundOut(refund.id, refund.status, refund.source, refund.amount_minor)
            for refund in statement.refunds
        ],
    )
