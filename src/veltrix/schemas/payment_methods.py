"""Ways to pay as JSON, and their conversion from and to the specification of an event."""

from __future__ import annotations

import re
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.event import BankTransfer, EventSpec, FullRefund, OnlinePayment, PaymentTerms, Text
from veltrix.schemas.registration_requests import instant
from veltrix.schemas.registration_responses import time_of
from veltrix.web.problems import FaultAt

_IBAN: Final = re.compile(r"[A-Z]{2}\d\d[A-Z0-9]{10,30}")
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
_SEPA: Final = {country: length for length, codes in _SEPA_COUNTRIES.items() for country in codes.split()}
"""How long IBANs are in the countries where SEPA transfers arrive."""
_BIC: Final = re.compile(r"[A-Z]{6}[A-Z0-9]{2}(?:[A-Z0-9]{3})?")


class RefundStepBody(msgspec.Struct, forbid_unknown_fields=True):
    """Whoever gives a ticket back up to `hours` before the start gets `percent` of its price back."""

    hours: Annotated[int, Meta(ge=0, le=limits.RETURNING_UNTIL_MAX_H)]
    percent: Annotated[int, Meta(ge=1, le=100)]


RefundSteps = Annotated[list[RefundStepBody], Meta(max_length=limits.REFUND_STEPS_MAX)]


class TextIn(msgspec.Struct, forbid_unknown_fields=True):
    """One text in several languages, by BCP 47 tag. `default` is for everybody else."""

    default: Annotated[str, Meta(max_length=35)]
    values: Annotated[dict[str, str], Meta(max_length=limits.LANGUAGES_MAX)]


class TextOut(msgspec.Struct):
    """One text in several languages."""

    default: str
    values: dict[str, str]


Words = TextIn | Annotated[str, Meta(max_length=limits.DESCRIPTION_MAX_CHARS)]


class BankTransferIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """Seats are held for `days` until the money has arrived. People who have not paid are reminded
    `remind_days` before the end. From `ends_days` before the event on, nobody can choose a transfer."""

    account_holder: Annotated[str, Meta(min_length=1, max_length=70, examples=["Example Society"])]
    iban: Annotated[str, Meta(min_length=15, max_length=42, examples=["DE89 3704 0044 0532 0130 00"])]
    days: Annotated[int, Meta(ge=1, le=limits.PAYMENT_DAYS_MAX)] = 14
    remind_days: Annotated[int, Meta(ge=0, le=limits.PAYMENT_DAYS_MAX)] = 3
    bic: Annotated[str, Meta(max_length=11)] = ""
    instructions: Words | None = None
    ends_days: Annotated[int, Meta(ge=0, le=limits.PAYMENT_DAYS_MAX)] = 0


class OnlinePaymentIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """People pay at the organizer's payment provider. Seats are held for `minutes` until then, and for
    `waitlist_minutes` if they come from the waitlist."""

    minutes: Annotated[int, Meta(ge=limits.ONLINE_HOLD_MINUTES_MIN, le=limits.ONLINE_HOLD_MINUTES_MAX)] = (
        limits.ONLINE_HOLD_MINUTES
    )
    waitlist_minutes: Annotated[
        int, Meta(ge=limits.ONLINE_HOLD_MINUTES_MIN, le=limits.ONLINE_HOLD_MINUTES_MAX)
    ] = limits.ONLINE_WAITLIST_HOLD_MINUTES


class PaymentIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """The ways to pay, of which people choose one. Free tickets need none. `cash_at_door`: helpers may
    record cash there, also of people who chose another way."""

    at_door: bool = False
    transfer: BankTransferIn | None = None
    online: OnlinePaymentIn | None = None
    cash_at_door: bool = True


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
    """How many minutes people have to pay online."""

    minutes: int
    waitlist_minutes: int


class PaymentOut(msgspec.Struct):
    """The ways to pay. `cash_at_door`: helpers may record cash there."""

    at_door: bool
    transfer: BankTransferOut | None
    online: OnlinePaymentOut | None
    cash_at_door: bool


def payment_of(
    body: PaymentIn | None, instructions: Text | None, faults: list[FaultAt]
) -> PaymentTerms | None:
    """The ways to pay in a request; `instructions` are those of its bank transfer."""
    if body is None:
        return None
    sent, online = body.transfer, None
    if body.online is not None:
        online = OnlinePayment(body.online.minutes, body.online.waitlist_minutes)
    if sent is None:
        return PaymentTerms(body.at_door, online=online, cash_at_door=body.cash_at_door)
    iban, bic = "".join(sent.iban.split()).upper(), "".join(sent.bic.split()).upper()
    if not is_iban(iban):
        faults.append(FaultAt("/payment/transfer/iban", "no_iban"))
    if bic and not _BIC.fullmatch(bic):
        faults.append(FaultAt("/payment/transfer/bic", "no_bic"))
    transfer = BankTransfer(
        sent.account_holder,
        iban,
        sent.days,
        min(sent.remind_days, sent.days - 1),
        bic,
        instructions,
        sent.ends_days,
    )
    return PaymentTerms(body.at_door, transfer, online, body.cash_at_door)


def payment_out(terms: PaymentTerms | None) -> PaymentOut | None:
    """The ways to pay, for everybody."""
    if terms is None:
        return None
    sent, online = terms.transfer, None
    if terms.online is not None:
        online = OnlinePaymentOut(terms.online.minutes, terms.online.waitlist_minutes)
    if sent is None:
        return PaymentOut(terms.at_door, None, online, terms.cash_at_door)
    words = (
        None
        if sent.instructions is None
        else TextOut(sent.instructions.default, dict(sent.instructions.values))
    )
    return PaymentOut(
        terms.at_door,
        BankTransferOut(
            sent.account_holder, sent.iban, sent.days, sent.remind_days, sent.bic, words, sent.ends_days
        ),
        online,
        terms.cash_at_door,
    )


def is_iban(text: str) -> bool:
    """Whether it is an IBAN with a correct check number (ISO 13616), without spaces."""
    if not _IBAN.fullmatch(text):
        return False
    return int("".join(str(int(each, 36)) for each in text[4:] + text[:4])) % 97 == 1


def full_refund_of(text: str | None, before: EventSpec | None, faults: list[FaultAt]) -> FullRefund | None:
    """The offer of full refunds until this time. While it stays, so do the people whom it is for."""
    known = None if before is None else before.full_refund
    if text is None or (known is not None and text == time_of(known.until_ms)):
        return None if text is None else known
    until_ms = instant(text)
    if until_ms is None:
        faults.append(FaultAt("/full_refund_until", "no_time"))
        return None
    return FullRefund(until_ms)


def is_sepa(iban: str) -> bool:
    """Whether a SEPA transfer can arrive at this IBAN, which has no spaces."""
    return is_iban(iban) and _SEPA.get(iban[:2]) == len(iban)
