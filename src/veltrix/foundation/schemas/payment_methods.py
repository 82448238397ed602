"""The API bodies of an event's payment methods, refund steps and translated texts, and their conversion from
and to `EventSpec`."""

from __future__ import annotations

from collections.abc import Container, Iterable
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.events.event import BankTransfer, EventSpec, FullRefund, OnlinePayment, PaymentTerms, Text
from veltrix.domain.events.terms import QuantityDiscount
from veltrix.formats.formatting.bank_accounts import is_iban, parse_bic, parse_iban
from veltrix.foundation.schemas.registration_requests import parse_instant
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.problems import FieldFault

_SEPA_COUNTRIES: Final = {
    15: "NO",
    16: "BE",
    18: "DK FI NL",
    19: "MK SI",
    20: "AT EE LT LU",
    21: "CH HR LI LV",
    22: "BG DE GB IE ME RS VA",
    23: "GI",
    24: "AD CZ ES MD RO SE SK",
    25: "PT",
    26: "IS",
    27: "FR GR IT MC SM",
    28: "AL CY HU PL",
    31: "MT",
}
_SEPA_IBAN_LENGTHS: Final = {
    country: length for length, codes in _SEPA_COUNTRIES.items() for country in codes.split()
}
"""The IBAN length of each SEPA country."""
IbanIn = Annotated[
    str,
    Meta(min_length=15, max_length=limits.PASTED_VALUE_MAX_CHARS, examples=["DE89 3704 0044 0532 0130 00"]),
]


class RefundStepBody(msgspec.Struct, forbid_unknown_fields=True):
    """A ticket that is cancelled up to `hours` before the start is refunded at `percent` of its price."""

    hours: Annotated[int, Meta(ge=0, le=limits.RETURNING_UNTIL_MAX_H)]
    percent: Annotated[int, Meta(ge=1, le=100)]


RefundSteps = Annotated[list[RefundStepBody], Meta(max_length=limits.REFUND_STEPS_MAX)]


class TextIn(msgspec.Struct, forbid_unknown_fields=True):
    """One text in several languages, by BCP 47 tag. `default` is the tag of the fallback."""

    default: Annotated[str, Meta(max_length=35)]
    values: Annotated[dict[str, str], Meta(max_length=limits.LANGUAGES_MAX)]


class TextOut(msgspec.Struct):
    """One text in several languages."""

    default: str
    values: dict[str, str]


def text_out(text: Text) -> TextOut:
    return TextOut(text.default, dict(text.values))


TextOrString = TextIn | Annotated[str, Meta(max_length=limits.DESCRIPTION_MAX_CHARS)]


class BankTransferIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """Seats are held for `days` until the payment arrives. Buyers who have not paid are reminded
    `remind_days` before the hold ends. From `ends_days` before the event on, bank transfer is no longer
    offered."""

    account_holder: Annotated[str, Meta(min_length=1, max_length=70, examples=["Example Society"])]
    iban: IbanIn
    days: Annotated[int, Meta(ge=1, le=limits.PAYMENT_DAYS_MAX)] = 14
    remind_days: Annotated[int, Meta(ge=0, le=limits.PAYMENT_DAYS_MAX)] = 3
    bic: Annotated[str, Meta(max_length=limits.PASTED_VALUE_MAX_CHARS)] = ""
    instructions: TextOrString | None = None
    ends_days: Annotated[int, Meta(ge=0, le=limits.PAYMENT_DAYS_MAX)] = 0


class OnlinePaymentIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """Buyers pay through the organizer's payment provider. Until then seats are held for `minutes`, or for
    `waitlist_minutes` after a promotion from the waitlist."""

    minutes: Annotated[int, Meta(ge=limits.ONLINE_HOLD_MINUTES_MIN, le=limits.ONLINE_HOLD_MINUTES_MAX)] = (
        limits.ONLINE_HOLD_MINUTES
    )
    waitlist_minutes: Annotated[
        int, Meta(ge=limits.ONLINE_HOLD_MINUTES_MIN, le=limits.ONLINE_HOLD_MINUTES_MAX)
    ] = limits.ONLINE_WAITLIST_HOLD_MINUTES


class PaymentIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """The payment methods, of which buyers choose one. Free tickets need none. `cash_at_door`: helpers may
    record cash at the door, also from buyers who chose another method."""

    at_door: bool = False
    transfer: BankTransferIn | None = None
    online: OnlinePaymentIn | None = None
    cash_at_door: bool = True


class QuantityDiscountBody(msgspec.Struct, forbid_unknown_fields=True):
    """An automatic discount for orders with several tickets. The most expensive tickets count first."""

    min_tickets: Annotated[int, Meta(ge=2, le=limits.TICKETS_PER_REGISTRATION_MAX)]
    percent: Annotated[int, Meta(ge=1, le=100)]
    all_tickets: bool = False
    ticket_types: Annotated[list[str], Meta(max_length=limits.TICKET_TYPES_MAX)] = msgspec.field(
        default_factory=list, name="categories"
    )


QuantityDiscounts = Annotated[list[QuantityDiscountBody], Meta(max_length=limits.QUANTITY_DISCOUNTS_MAX)]


class BankTransferOut(msgspec.Struct):
    """The account to pay to, and the days until a hold ends."""

    account_holder: str
    iban: str
    days: int
    remind_days: int
    bic: str
    instructions: TextOut | None
    ends_days: int


class OnlinePaymentOut(msgspec.Struct):
    """How many minutes buyers have to pay online."""

    minutes: int
    waitlist_minutes: int


class PaymentOut(msgspec.Struct):
    """The payment methods. `cash_at_door`: helpers may record cash at the door."""

    at_door: bool
    transfer: BankTransferOut | None
    online: OnlinePaymentOut | None
    cash_at_door: bool


def parse_payment_terms(
    body: PaymentIn | None, instructions: Text | None, faults: list[FieldFault]
) -> PaymentTerms | None:
    """Return the payment methods in a request; `instructions` are those of its bank transfer."""
    if body is None:
        return None
    transfer_body = body.transfer
    online = None
    if body.online is not None:
        online = OnlinePayment(body.online.minutes, body.online.waitlist_minutes)
    if transfer_body is None:
        return PaymentTerms(body.at_door, online=online, cash_at_door=body.cash_at_door)
    iban = parse_iban(transfer_body.iban)
    bic = parse_bic(transfer_body.bic)
    if iban is None:
        faults.append(FieldFault("/payment/transfer/iban", "no_iban"))
    if bic is None:
        faults.append(FieldFault("/payment/transfer/bic", "no_bic"))
    transfer = BankTransfer(
        transfer_body.account_holder,
        iban or transfer_body.iban,
        transfer_body.days,
        # The reminder must come at least a day after the hold begins.
        min(transfer_body.remind_days, transfer_body.days - 1),
        bic or "",
        instructions,
        transfer_body.ends_days,
    )
    return PaymentTerms(body.at_door, transfer, online, body.cash_at_door)


def payment_out(terms: PaymentTerms | None) -> PaymentOut | None:
    if terms is None:
        return None
    bank_transfer = terms.transfer
    online = None
    if terms.online is not None:
        online = OnlinePaymentOut(terms.online.minutes, terms.online.waitlist_minutes)
    if bank_transfer is None:
        return PaymentOut(terms.at_door, None, online, terms.cash_at_door)
    instructions = None if bank_transfer.instructions is None else text_out(bank_transfer.instructions)
    return PaymentOut(
        terms.at_door,
        BankTransferOut(
            bank_transfer.account_holder,
            bank_transfer.iban,
            bank_transfer.days,
            bank_transfer.remind_days,
            bank_transfer.bic,
            instructions,
            bank_transfer.ends_days,
        ),
        online,
        terms.cash_at_door,
    )


def parse_discounts(bodies: Iterable[QuantityDiscountBody]) -> tuple[QuantityDiscount, ...]:
    return tuple(
        QuantityDiscount(body.min_tickets, body.percent, body.all_tickets, tuple(body.ticket_types))
        for body in bodies
    )


def discounts_out(spec: EventSpec, shown: Container[str]) -> list[QuantityDiscountBody]:
    """Return the quantity discounts, restricted to the ticket types in `shown`."""
    bodies = []
    for discount in spec.quantity_discounts:
        keys = [key for key in discount.ticket_types if key in shown]
        is_for_all_types = not discount.ticket_types
        if keys or is_for_all_types:
            bodies.append(
                QuantityDiscountBody(discount.min_tickets, discount.percent, discount.all_tickets, keys)
            )
    return bodies


def parse_full_refund(
    text: str | None, current: EventSpec | None, faults: list[FieldFault]
) -> FullRefund | None:
    """Return the offer of a full refund until this time. If the time is unchanged, the existing offer is
    kept, and with it who is eligible."""
    existing = None if current is None else current.full_refund
    if text is None:
        return None
    if existing is not None and text == format_timestamp(existing.until_ms):
        return existing
    until_ms = parse_instant(text)
    if until_ms is None:
        faults.append(FieldFault("/full_refund_until", "no_time"))
        return None
    return FullRefund(until_ms)


def is_sepa(iban: str) -> bool:
    """Return whether this IBAN, without spaces, can receive a SEPA bank transfer."""
    return is_iban(iban) and _SEPA_IBAN_LENGTHS.get(iban[:2]) == len(iban)
