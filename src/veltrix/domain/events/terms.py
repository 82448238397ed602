"""An event's terms of payment and refund."""

from __future__ import annotations

from msgspec import Struct, field

from veltrix.domain import limits
from veltrix.domain.events.settings import AddedLater
from veltrix.domain.events.text import Text
from veltrix.domain.events.times import EventTime, is_reached


class UnpaidLimit(Struct, frozen=True):
    """How many unpaid tickets one network and one mailbox may have: see `domain/money/unpaid.py`."""

    network_percent: int = limits.UNPAID_NETWORK_PERCENT
    mailbox_tickets: int = field(default=limits.UNPAID_MAILBOX_TICKETS, name="mailbox_seats")


class BankTransfer(Struct, frozen=True):
    """The terms of payment by bank transfer.

    Tickets are held for `days`, with a reminder `remind_days` before the deadline (0 for none). Transfers are
    no longer offered from `ends_days` before the event.
    """

    account_holder: str
    iban: str
    days: int
    remind_days: int = 0
    bic: str = ""
    instructions: Text | None = None
    ends_days: AddedLater[int] = 0

    def offered(self, now_ms: int, starts_ms: EventTime) -> bool:
        """Return whether the `ends_days` cut-off is still ahead.

        `offers_transfer` additionally checks that the money can arrive in time.
        """
        return not self.ends_days or not is_reached(starts_ms, now_ms + self.ends_days * limits.DAY_MS)

    def due_ms(self, since_ms: int, starts_ms: int) -> int:
        """Return the payment deadline of tickets that are not held: after `days`, but by the event's
        start.
        """
        due_ms = since_ms + self.days * limits.PAYMENT_DAY_S * 1000
        return min(due_ms, starts_ms) if since_ms < starts_ms else due_ms


class OnlinePayment(Struct, frozen=True):
    """Online payment terms: tickets are held for `minutes`, or `waitlist_minutes` after a waitlist offer."""

    minutes: int = limits.ONLINE_HOLD_MINUTES
    waitlist_minutes: int = limits.ONLINE_WAITLIST_HOLD_MINUTES


class PaymentTerms(Struct, frozen=True):
    """An event's payment methods. Without any, all tickets must be free.

    `cash_at_door` lets helpers take cash for any amount due, whichever method the buyer chose.
    """

    at_door: bool = False
    transfer: BankTransfer | None = None
    online: AddedLater[OnlinePayment | None] = None
    cash_at_door: AddedLater[bool] = True


class QuantityDiscount(Struct, frozen=True):
    """A discount of `percent` for orders with at least `min_tickets` tickets."""

    min_tickets: int
    percent: int
    all_tickets: bool = False
    """Whether every ticket is discounted. Otherwise the first `min_tickets - 1` cost the full price."""
    ticket_types: tuple[str, ...] = field(default=(), name="categories")
    """The keys of the ticket types that count; empty for all."""

    def covers(self, ticket_type: str) -> bool:
        return not self.ticket_types or ticket_type in self.ticket_types


class RefundStep(Struct, frozen=True):
    """A refund of `percent` for tickets cancelled at least `hours` before the start."""

    hours: int
    percent: int


class RefundCutoff(Struct, frozen=True):
    """A postponement at log time `at_ms`, when the start was `left_ms` away (negative once it had passed).

    Refund steps that had already ended by then stay ended for the existing orders, despite the new date.
    """

    at_ms: int
    left_ms: int


class FullRefund(Struct, frozen=True):
    """The offer of a full refund until `until_ms` after an event was moved.

    It applies to registrations made before `before_ms`, a log time that the decider sets.
    """

    until_ms: int
    before_ms: int = 0
    firm_until_ms: AddedLater[int | None] = None
    """Set only for an automatic offer. An earlier start shortens such an offer, but at most to this time."""

    @property
    def earliest_end_ms(self) -> int:
        """The time until which the offer is guaranteed, even if the event moves to an earlier date."""
        return self.until_ms if self.firm_until_ms is None else self.firm_until_ms
