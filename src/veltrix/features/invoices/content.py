"""Defines and decrypts the texts of an invoice, and derives values to display.

An invoice is stored in two halves. `Invoice` has its number, dates and amounts. `InvoiceTexts` has the names,
addresses and notes, and is encrypted in `Invoice.payload` because it is personal data.

If the buyer requests an invoice at checkout, the texts are encrypted before the order exists, and wait in
`Registration.invoice_wish`. Ticket numbers and payment details are unknown then, so they are filled in
whenever the texts are read.
"""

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
from veltrix.formats.encoding.encryption import DecryptionError, decrypt_content
from veltrix.formats.formatting.formats import abandoned_text, format_day, local_day
from veltrix.formats.formatting.locales import format_month
from veltrix.formats.formatting.postal_addresses import PostalAddress, needs_postcode
from veltrix.formats.texts import texts as texts_in
from veltrix.foundation.schemas.registration_requests import BUYER_FIELDS, Buyer
from veltrix.observability.logging import get_logger
from veltrix.ports.vault import Vault

_log = get_logger("registration")
ADDRESS_FIELDS: Final = ("street", "postal_code", "city")
PAID_ON_ISSUE: Final = "with it"
"""A placeholder in `InvoiceTexts.paid_on` for a receipt that is requested at checkout.

The receipt is issued once everything is paid, so its date of issue stands for the day of payment.
"""


class Profile(StrEnum):
    """National rules that an electronic invoice follows beyond EN 16931; see `profiles.py`."""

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
    """The company's entry in a commercial register."""
    order: str = ""
    """The buyer's own purchase order number."""
    leitweg_id: str = ""
    """The routing id of a German public authority, for XRechnung."""
    contact: str = ""
    phone: str = ""
    late_penalty: str = ""
    region: str = ""

    @property
    def address(self) -> PostalAddress:
        return PostalAddress(self.street, self.postal_code, self.city, self.region, self.country)

    def missing_address_fields(self) -> list[str]:
        """Return the names of the required address fields that are empty."""
        required = ADDRESS_FIELDS if needs_postcode(self.country) else ("street", "city")
        return [name for name in required if not getattr(self, name).strip()]


class InvoiceBankAccount(msgspec.Struct, omit_defaults=True):
    """The bank account to pay into, and the payment reference to quote."""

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
    """The country-specific formatting that `features/invoices/conventions.py` chose for an invoice.

    The address lines of seller and buyer exclude name and country.
    """

    seller_lines: list[str]
    buyer_lines: list[str]
    paper: str = "a4"
    words: dict[str, str] = {}
    """Labels that override the default translations, by text key."""
    numbers: NumberStyle | None = None
    """The number format, or None for the language's default."""
    month_first: bool = False


class InvoiceTexts(msgspec.Struct, omit_defaults=True):
    """The content that is stored encrypted with an invoice."""

    seller: InvoiceParty
    buyer: InvoiceParty
    receipt: bool = False
    deductible: bool = False
    """Whether a receipt shows which part of the price is a donation."""
    exempt: str = ""
    """The reason why no tax is due on lines with a rate of zero."""
    note: str = ""
    names: dict[int, str] = {}
    """The attendees' names by ticket number."""
    account: InvoiceBankAccount | None = None
    places: list[str] = []
    """The attendees' names in ticket order. Used at checkout, when tickets have no numbers yet."""
    at_door: bool = False
    """Whether the buyer pays at the door."""
    any_day: bool = False
    """Whether the tickets have no fixed day, as with a pass."""
    paid_on: str = ""
    """The day of a receipt's last payment, or `PAID_ON_ISSUE` for the first document's date."""
    look: InvoiceBranding | None = None
    """The logo and colour. A document without them keeps its original wording."""
    profile: Profile | None = None
    buyer_email: str = ""
    """The buyer's e-mail address, stored only if `profile` requires it."""
    about_date: str = ""
    """The date of the document that is cancelled or replaced. Added on reading, never stored."""
    conventions: InvoiceConventions | None = None
    """The formatting. A document without it keeps German conventions."""


_decoder = msgspec.json.Decoder(InvoiceTexts)


def buyer_of(texts: InvoiceTexts) -> Buyer:
    """Return the invoice's recipient as the API's `Buyer`."""
    return Buyer(**{name: value for name in BUYER_FIELDS if (value := getattr(texts.buyer, name))})


async def read_texts(vault: Vault, registrations: Sequence[Registration]) -> list[list[InvoiceTexts | None]]:
    """Decrypt the texts of each registration's invoices, with a single read of the key store.

    An item is None if the retention period is over or the key is lost.
    """
    payloads_by_registration = [_invoice_payloads(registration) for registration in registrations]
    key_ids = {
        payload.key_id for payloads in payloads_by_registration for payload in payloads if payload is not None
    }
    keys = await vault.keys(sorted(key_ids)) if key_ids else {}
    decrypted: dict[str, InvoiceTexts | None] = {}
    for registration, payloads in zip(registrations, payloads_by_registration, strict=True):
        for payload in payloads:
            if payload is not None and payload.key_id not in decrypted:
                decrypted[payload.key_id] = _decrypt_texts(
                    payload, registration.event, keys.get(payload.key_id)
                )
    texts_by_registration = []
    for registration, payloads in zip(registrations, payloads_by_registration, strict=True):
        invoice_texts: list[InvoiceTexts | None] = []
        for invoice, payload in zip(registration.invoices or (), payloads, strict=True):
            texts = None if payload is None else decrypted[payload.key_id]
            texts = _with_order_details(texts, registration)
            invoice_texts.append(_with_about_date(texts, invoice, registration))
        texts_by_registration.append(invoice_texts)
    return texts_by_registration


def _with_about_date(
    texts: InvoiceTexts | None, invoice: Invoice, registration: Registration
) -> InvoiceTexts | None:
    """Add the date of the document that `invoice` cancels or replaces. Only national profiles need it."""
    if texts is None or texts.profile is None or invoice.about is UNSET:
        return texts
    dates = (earlier.date for earlier in registration.invoices or () if earlier.name == invoice.about)
    return msgspec.structs.replace(texts, about_date=next(dates, ""))


def _with_order_details(texts: InvoiceTexts | None, registration: Registration) -> InvoiceTexts | None:
    """Fill in what was unknown at checkout: ticket numbers, and the payment's method, reference and day."""
    if texts is None or not texts.places:  # only texts from the checkout have `places`
        return texts
    ticket_numbers = [ticket.number for ticket in registration.tickets_and_donations(with_ended=True)]
    payment = registration.payment
    # The checkout stored every offered way to pay. Keep only the one that the buyer chose.
    bank_account = None
    if texts.account is not None and payment is not UNSET and payment.method is PaymentMethod.TRANSFER:
        bank_account = msgspec.structs.replace(texts.account, reference=payment_references(registration)[0])
    names = dict(zip(ticket_numbers, texts.places, strict=False))
    at_door = texts.at_door and payment is not UNSET and payment.method is PaymentMethod.AT_DOOR
    paid_on = registration.invoices[0].date if texts.paid_on and registration.invoices else ""
    return msgspec.structs.replace(
        texts, names=names, account=bank_account, places=[], at_door=at_door, paid_on=paid_on
    )


async def read_requested_invoice(vault: Vault, registration: Registration) -> InvoiceTexts | None:
    """Return the texts of an invoice that was requested but not issued yet."""
    invoice_request = registration.invoice_wish
    if invoice_request is UNSET:
        return None
    keys = await vault.keys([invoice_request.payload.key_id])
    return _with_order_details(
        _decrypt_texts(invoice_request.payload, registration.event, keys.get(invoice_request.payload.key_id)),
        registration,
    )


def _invoice_payloads(registration: Registration) -> list[EncryptedPayload | None]:
    """Return the encrypted payload of each invoice: its own, or else that of the previous invoice."""
    payloads: list[EncryptedPayload | None] = []
    payload = None
    for invoice in registration.invoices or ():
        if invoice.payload is not UNSET:
            payload = invoice.payload
        payloads.append(payload)
    return payloads


def _decrypt_texts(payload: EncryptedPayload, event: str, key: bytes | None) -> InvoiceTexts | None:
    try:
        plaintext = decrypt_content(payload, event, key)
        return None if plaintext is None else _decoder.decode(plaintext)
    except (DecryptionError, msgspec.DecodeError) as error:
        _log.error("invoice_broken", key=payload.key_id, error=str(error))
        return None


def invoice_request_deadline_ms(spec: EventSpec) -> int:
    """Return the buyers' deadline for requesting an invoice: midnight, `INVOICE_MONTHS` after the event."""
    ends_ms = spec.effective_end_ms()
    if ends_ms >= limits.CLOCK_MAX_MS:  # adding months could exceed the range of `date`
        return ends_ms
    last_event_day = local_day(ends_ms, spec.time_zone)
    year, month_index = divmod(
        last_event_day.year * 12 + last_event_day.month - 1 + limits.INVOICE_MONTHS, 12
    )
    month = month_index + 1
    _, days_in_month = monthrange(year, month)
    last_request_day = date(year, month, min(last_event_day.day, days_in_month))
    return instant_ms(f"{last_request_day + timedelta(days=1)}T00:00", spec.time_zone)


def owed_minor(invoice: Invoice) -> int:
    """Return the amount that was due when the invoice was issued."""
    return 0 if invoice.cancels else max(0, invoice.total_minor() - invoice.paid_minor)


def gift_minor(invoice: Invoice, texts: InvoiceTexts) -> int:
    """Return the donated part of a receipt. Two €100 tickets for a dinner worth €30 donate €140."""
    if not texts.deductible:
        return 0
    return sum(
        (line.price_minor - line.worth_minor) * len(line.ticket_numbers)
        for line in invoice.lines
        if line.worth_minor is not UNSET
    )


def lacks_address(invoice: Invoice, texts: InvoiceTexts) -> bool:
    """Return whether the total is high enough to require the buyer's address, but the address is incomplete.

    This can happen when the total grows after the invoice was requested.
    """
    needed = needs_address(invoice.currency, invoice.total_minor())
    return needed and bool(texts.buyer.missing_address_fields()) and not texts.receipt and not invoice.cancels


def kind_of(invoice: Invoice, content: InvoiceTexts, language: str) -> str:
    """Return the translated name of the document type: invoice, receipt or credit note."""
    name = "receipt" if content.receipt else "invoice"
    return str(texts_in(language, "invoices")[f"{name}_cancelled" if invoice.cancels else name])


def day_of(day: str, texts: InvoiceTexts, language: str) -> str:
    """Format an ISO 8601 date according to the invoice's language and conventions."""
    parsed = date.fromisoformat(day[:10])
    if texts.conventions is None or not texts.conventions.month_first:
        return format_day(parsed, language)
    return f"{format_month(parsed.month, language)}\u00a0{parsed.day}, {parsed.year}"


def title_of(line: InvoiceLine, texts: InvoiceTexts, language: str) -> str:
    """Return a line's title, with its date if it has one, and marked as a fee if the money was retained."""
    title = line.title
    if day := line.slot_day or line.day:
        shown = day_of(day, texts, language)
        title = f"{title}, {abandoned_text(shown, language) if line.undated else shown}"
    if not line.kept:
        return title
    if line.downgrade:  # a fee for changing to a cheaper ticket
        key = "downgrade"
    elif line.undecided:  # a cancellation whose refund the organizer has yet to decide
        key = "undecided"
    else:
        key = "kept"
    return str(texts_in(language, "invoices")[key].format(title=title))
