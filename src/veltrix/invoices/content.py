"""The content of an invoice: the amounts that the decider (the business rules) computed, and the names and
addresses that are stored encrypted with them."""

from __future__ import annotations

from calendar import monthrange
from collections.abc import Sequence
from datetime import date, timedelta
from enum import StrEnum
from typing import Final

import msgspec
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.local_times import instant_ms
from veltrix.domain.money.invoicing import needs_address
from veltrix.domain.money.payment_reference import payment_references
from veltrix.domain.orders.registration import (
    EncryptedPayload,
    Invoice,
    InvoiceLine,
    PaymentMethod,
    Registration,
)
from veltrix.encoding.encryption import DecryptionError, decrypt_content
from veltrix.formatting.formats import format_day
from veltrix.formatting.locales import format_month
from veltrix.formatting.postal_addresses import PostalAddress, needs_postcode
from veltrix.observability.logging import get_logger
from veltrix.ports.vault import Vault
from veltrix.schemas.registration_requests import BUYER_FIELDS, Buyer
from veltrix.texts import texts as texts_in

_log = get_logger("registration")
ADDRESS_FIELDS: Final = ("street", "postal_code", "city")
WITH_IT: Final = "with it"
"""A receipt that somebody asked for with their order is written when everything is paid."""


class Profile(StrEnum):
    """National rules that an electronic invoice follows beyond EN 16931; see `invoices/profiles.py`."""

    XRECHNUNG = "xrechnung"
    FRANCE = "france"


class InvoiceParty(msgspec.Struct, omit_defaults=True):
    """A seller or a buyer, with the fields of `InvoiceDetails` or of `Buyer`."""

    name: str
    street: str = ""
    postal_code: str = ""
    city: str = ""
    country: str = ""
    vat_id: str = ""
    email: str = ""
    tax_number: str = ""
    registration: str = ""
    order: str = ""
    leitweg_id: str = ""
    contact: str = ""
    phone: str = ""
    late_penalty: str = ""
    region: str = ""

    @property
    def address(self) -> PostalAddress:
        return PostalAddress(self.street, self.postal_code, self.city, self.region, self.country)

    def missing(self) -> list[str]:
        """The fields that its address lacks."""
        wanted = ADDRESS_FIELDS if needs_postcode(self.country) else ("street", "city")
        return [name for name in wanted if not getattr(self, name).strip()]


class InvoiceBankAccount(msgspec.Struct, omit_defaults=True):
    """Where to pay, with the reference of the registration."""

    holder: str
    iban: str
    bic: str
    reference: str = ""


class InvoiceBranding(msgspec.Struct, frozen=True, omit_defaults=True):
    """The organizer's colour, and the path of their logo if they have one."""

    colour: str
    logo: str = ""


class NumberStyle(msgspec.Struct, frozen=True):
    """The decimal sign of amounts, the sign between thousands, and where the currency stands."""

    point: str
    group: str
    currency_first: bool


class InvoiceConventions(msgspec.Struct, omit_defaults=True):
    """What `invoices/conventions.py` chose for an invoice: the lines of both addresses without name and
    country, and all in which it differs from the texts and formats of its language."""

    seller_lines: list[str]
    buyer_lines: list[str]
    paper: str = "a4"
    words: dict[str, str] = {}
    numbers: NumberStyle | None = None
    month_first: bool = False


class InvoiceTexts(msgspec.Struct, omit_defaults=True):
    """What is sealed with an invoice.

    `exempt` is why no tax is due where the rate is zero. `names` has the attendee of a seat by its number.
    For an invoice that came with the order, `places` has them in the order of the tickets instead.
    `deductible`: a receipt says which part of the price is a gift. `at_door`: it is paid there,
    with `any_day` on no certain day, as a card with several visits is.
    `paid_on` is the day of the last payment for a receipt; with `WITH_IT`, that of the first document.
    Documents of version 0.5 and before have no `look`, and keep the words of their time. Those up
    to 0.7.0 have no `conventions`, and keep the German ones.
    `buyer_email` is stored only if the `profile` needs it. `about_date` is never stored: it is the date of
    the document that this one cancels or replaces.
    """

    seller: InvoiceParty
    buyer: InvoiceParty
    receipt: bool = False
    deductible: bool = False
    exempt: str = ""
    note: str = ""
    names: dict[int, str] = {}
    account: InvoiceBankAccount | None = None
    places: list[str] = []
    at_door: bool = False
    any_day: bool = False
    paid_on: str = ""
    look: InvoiceBranding | None = None
    profile: Profile | None = None
    buyer_email: str = ""
    about_date: str = ""
    conventions: InvoiceConventions | None = None


_decoder = msgspec.json.Decoder(InvoiceTexts)


def buyer_of(texts: InvoiceTexts) -> Buyer:
    """The buyer as people entered it."""
    return Buyer(**{name: value for name in BUYER_FIELDS if (value := getattr(texts.buyer, name))})


async def read_texts(vault: Vault, registrations: Sequence[Registration]) -> list[list[InvoiceTexts | None]]:
    """The texts of all invoices of these registrations, with one read of the key store. None where the legal
    period is over, or the key is lost."""
    boxes = [_boxes_of(registration) for registration in registrations]
    wanted = {box.key_id for some in boxes for box in some if box is not None}
    keys = await vault.keys(sorted(wanted)) if wanted else {}
    opened: dict[str, InvoiceTexts | None] = {}
    for registration, some in zip(registrations, boxes, strict=True):
        for box in some:
            if box is not None and box.key_id not in opened:
                opened[box.key_id] = _open(box, registration.event, keys.get(box.key_id))
    return [
        [
            None
            if box is None
            else _dated(_completed(opened[box.key_id], registration), invoice, registration)
            for invoice, box in zip(registration.invoices or (), some, strict=True)
        ]
        for registration, some in zip(registrations, boxes, strict=True)
    ]


def _dated(texts: InvoiceTexts | None, invoice: Invoice, registration: Registration) -> InvoiceTexts | None:
    """Add `about_date`. Documents without a profile never had it."""
    if texts is None or texts.profile is None or invoice.about is UNSET:
        return texts
    dates = (earlier.date for earlier in registration.invoices or () if earlier.name == invoice.about)
    return msgspec.structs.replace(texts, about_date=next(dates, ""))


def _completed(texts: InvoiceTexts | None, registration: Registration) -> InvoiceTexts | None:
    """Add what was not known yet when somebody asked for the invoice with their order."""
    if texts is None or not texts.places:
        return texts
    numbers = [ticket.number for ticket in registration.seats if ticket.addon is UNSET]
    payment, account = registration.payment, None
    if texts.account is not None and payment is not UNSET and payment.method is PaymentMethod.TRANSFER:
        account = msgspec.structs.replace(texts.account, reference=payment_references(registration)[0])
    names = dict(zip(numbers, texts.places, strict=False))
    at_door = texts.at_door and payment is not UNSET and payment.method is PaymentMethod.AT_DOOR
    paid_on = registration.invoices[0].date if texts.paid_on and registration.invoices else ""
    return msgspec.structs.replace(
        texts, names=names, account=account, places=[], at_door=at_door, paid_on=paid_on
    )


async def read_wish(vault: Vault, registration: Registration) -> InvoiceTexts | None:
    """The texts of an invoice that somebody asked for and that is not written yet."""
    wish = registration.invoice_wish
    if wish is UNSET:
        return None
    keys = await vault.keys([wish.box.key_id])
    return _completed(_open(wish.box, registration.event, keys.get(wish.box.key_id)), registration)


def _boxes_of(registration: Registration) -> list[EncryptedPayload | None]:
    """The box that holds for each invoice: its own, or that of the one before."""
    boxes: list[EncryptedPayload | None] = []
    for invoice in registration.invoices or ():
        boxes.append(invoice.box if invoice.box is not UNSET else boxes[-1] if boxes else None)
    return boxes


def _open(box: EncryptedPayload, event: str, key: bytes | None) -> InvoiceTexts | None:
    try:
        plain = decrypt_content(box, event, key)
        return None if plain is None else _decoder.decode(plain)
    except (DecryptionError, msgspec.DecodeError) as error:
        _log.error("invoice_broken", key=box.key_id, error=str(error))
        return None


def asking_ends_ms(spec: EventSpec) -> int:
    """Until when people get an invoice themselves: the end of the same day, some months after the event."""
    if spec.ends_ms() > limits.CLOCK_MAX_MS:  # there may be no such day
        return spec.ends_ms()
    last = date.fromisoformat(spec.ends_local.partition("T")[0])
    year, month = divmod(last.year * 12 + last.month - 1 + limits.INVOICE_MONTHS, 12)
    day = date(year, month + 1, min(last.day, monthrange(year, month + 1)[1]))
    return instant_ms(f"{day + timedelta(days=1)}T00:00", spec.time_zone)


def owed_minor(invoice: Invoice) -> int:
    """What was still to be paid when it was written."""
    return 0 if invoice.cancels else max(0, invoice.total_minor() - invoice.paid_minor)


def gift_minor(invoice: Invoice, texts: InvoiceTexts) -> int:
    """Which part of a receipt is a gift: what was paid beyond the tickets' worth."""
    if not texts.deductible:
        return 0
    return sum(
        (line.price_minor - (line.price_minor if line.worth_minor is UNSET else line.worth_minor))
        * len(line.seats)
        for line in invoice.lines
    )


def lacks_address(invoice: Invoice, texts: InvoiceTexts) -> bool:
    """Whether it needs the buyer's address and has none: it may have grown since somebody asked for it."""
    needed = needs_address(invoice.currency, invoice.total_minor())
    return needed and bool(texts.buyer.missing()) and not texts.receipt and not invoice.cancels


def kind_of(invoice: Invoice, said: InvoiceTexts, language: str) -> str:
    """What the document is called: an invoice, a receipt, or the credit note for one."""
    name = "receipt" if said.receipt else "invoice"
    return str(texts_in(language, "invoices")[f"{name}_cancelled" if invoice.cancels else name])


def day_of(day: str, texts: InvoiceTexts, language: str) -> str:
    """A day in ISO 8601 as the invoice writes it."""
    parsed = date.fromisoformat(day[:10])
    if texts.conventions is None or not texts.conventions.month_first:
        return format_day(parsed, language)
    return f"{format_month(parsed.month, language)}\u00a0{parsed.day}, {parsed.year}"


def title_of(line: InvoiceLine, texts: InvoiceTexts, language: str) -> str:
    """What a line is about, and whether it is only what is left of a cancelled ticket. On an invoice for
    several dates, it has its own."""
    title = line.title
    if line.day is not UNSET:
        title = f"{title}, {day_of(line.day, texts, language)}"
    if not line.kept:
        return title
    key = "downgrade" if line.downgrade else "undecided" if line.undecided else "kept"
    return str(texts_in(language, "invoices")[key].format(title=title))
