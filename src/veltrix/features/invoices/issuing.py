"""Issues and reads the invoices of orders, for the API and the checkout.

A buyer asks for an invoice at checkout (`build_invoice_request`) or later (`write`). Both methods collect the
names and addresses (`InvoiceTexts`) and encrypt them. The business rules then add the amounts and assign the
invoice number.

An order for three occurrences of a workshop has three registrations, its "parts", but one invoice. The
order's `Bill` sums their charges, and names the billing registration (`bill.registration`), which stores the
invoice. The caller may have come through any of the three: a buyer with the secret link to that registration
(`access.link`), or the organizer, who has no link.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterator
from operator import attrgetter
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import IssueInvoice, Register
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventSpec
from veltrix.domain.money.invoicing import needs_address
from veltrix.domain.money.orders import order_of
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.money.pricing import ordered_prices_minor
from veltrix.domain.orders.registration import (
    Invoice,
    InvoiceWish,
    PaymentMethod,
    Registration,
    RegistrationStatus,
)
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import order_statement
from veltrix.features.history.invoices import split_off_corrections
from veltrix.features.invoices.bills import Bill, orders_of
from veltrix.features.invoices.branding import current_invoice_branding
from veltrix.features.invoices.content import (
    PAID_ON_ISSUE,
    InvoiceBankAccount,
    InvoiceParty,
    InvoiceTexts,
    Profile,
    buyer_of,
    read_requested_invoice,
    read_texts,
)
from veltrix.features.invoices.conventions import choose_conventions
from veltrix.features.invoices.issuer import InvoiceDetails, InvoiceDetailsOperations
from veltrix.features.invoices.number_prefixes import InvoicePrefixOperations
from veltrix.features.invoices.profiles import choose_profile, siren_of
from veltrix.features.invoices.reconciler import InvoiceReconciler
from veltrix.features.invoices.retention import InvoiceKeyRetention
from veltrix.features.privacy.export_schemas import PersonInvoice
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.formats.encoding.encryption import NONCE_BYTES, Person, encrypt_content
from veltrix.formats.formatting.email_addresses import same_email
from veltrix.formats.formatting.formats import amount, language_of, local_day, written_languages
from veltrix.formats.formatting.leitweg_ids import parse_leitweg_id
from veltrix.formats.formatting.postal_addresses import normalize_postcode
from veltrix.formats.formatting.vat_ids import parse_national_number, parse_vat_id
from veltrix.formats.texts import STANDARD_LANGUAGES
from veltrix.foundation.commands.buyers import find_buyer
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.feature_interfaces import OnlineSales
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.schemas.personal_data import decrypt_payloads, decrypt_registrations
from veltrix.foundation.schemas.registration_requests import Buyer, RegisterBody, check_buyer
from veltrix.foundation.schemas.registration_responses import attendee_out
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.ports.access import ApiKey
from veltrix.ports.registration import Ports

_seller_texts: Final = attrgetter("seller", "note", "exempt")
Submit = Callable[[RegistrationAccess, IssueInvoice], Awaitable[object]]
"""Sends the command to the billing registration. Raises `Problem` if it is refused."""


class OrderDocument(NamedTuple):
    """An invoice or credit note with the registration that stores it.

    `texts` is None if it cannot be decrypted.
    """

    invoice: Invoice
    texts: InvoiceTexts | None
    registration: Registration
    event: Event


class InvoiceService:
    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        signer: Signer,
        submitter: CommandSubmitter,
        online_sales: OnlineSales,
        brandings: BrandingStore,
        details: InvoiceDetailsOperations,
        prefixes: InvoicePrefixOperations,
        keys: InvoiceKeyRetention,
        reconciler: InvoiceReconciler,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._signer = signer
        self._submitter = submitter
        self._online_sales = online_sales
        self._brandings = brandings
        self.details = details
        self.prefixes = prefixes
        self.keys = keys
        self.bills = reconciler.bills
        self.reconciler = reconciler

    async def bills_for(self, access: RegistrationAccess, key: ApiKey | None) -> list[Bill]:
        """Return the bills that the caller may see.

        A buyer sees only the bill of their own order. An organizer sees the bills of all the registration's
        orders, limited to the events that the API key may access.
        """
        registration = access.registration
        if access.link is None:
            bills = [await self.bills.load(registration, order) for order in orders_of(registration)]
            return [
                bill for bill in bills if key is not None and key.can_access_event(bill.cached_event.event.id)
            ]
        bill = await self.bills.load(registration, access.order)
        return [] if await self._has_stale_address(registration, bill) else [bill]

    async def _has_stale_address(self, registration: Registration, bill: Bill) -> bool:
        """Return whether a correction of the buyer's e-mail address has yet to reach `registration`.

        The link to `registration` may have gone to a mistyped address, so it must not reveal the invoice.
        """
        # `corrected` has one entry for each correction of the address.
        if len(registration.corrected or ()) >= len(bill.registration.corrected or ()):
            return False
        local_buyer = await self._buyer_in(registration, bill)
        billing_buyer = await self._buyer_in(bill.registration, bill)
        return (
            local_buyer is None
            or billing_buyer is None
            or not same_email(local_buyer.email, billing_buyer.email)
        )

    async def _buyer_in(self, registration: Registration, bill: Bill) -> Person | None:
        """Decrypt the buyer's personal data, or the holder's if no buyer was recorded.

        Return None if the person was erased.
        """
        contact = await find_buyer(self._ports.queries, registration, bill.order)
        if contact:
            event_id, encrypted_person = contact.registration.event, contact.payload
        else:
            event_id, encrypted_person = registration.event, registration.payload
        (person,) = await decrypt_payloads(self._ports.vault, event_id, [encrypted_person])
        return person

    async def documents(self, bill: Bill) -> list[OrderDocument]:
        """Return the order's invoices and credit notes, the oldest first.

        An order paid in test mode has only an unnumbered sample invoice.
        """
        if (sample := bill.sample_invoice()) is not None:
            return [
                OrderDocument(
                    sample, await self.current_texts(bill), bill.registration, bill.cached_event.event
                )
            ]
        # A stored invoice may have been split by a ticket's transfer. The recipient's registration then
        # stores its share, marked as `received`, and any later corrections of that share.
        corrections = split_off_corrections(bill.order, bill.parts)
        stored = [*((bill.parts.billing, invoice) for invoice in bill.documents), *corrections]
        registrations = {part.registration.id: part.registration for part, _ in stored}
        texts = await read_texts(self._ports.vault, list(registrations.values()))
        texts_by_number = {
            invoice.number: content
            for registration, contents in zip(registrations.values(), texts, strict=True)
            for invoice, content in zip(registration.invoices or (), contents, strict=True)
            if not invoice.received or registration is bill.registration
        }
        return [
            OrderDocument(
                invoice, texts_by_number[invoice.number], part.registration, part.cached_event.event
            )
            for part, invoice in sorted(stored, key=lambda document: document[1].number)
        ]

    async def write(
        self, access: RegistrationAccess, bill: Bill | None, buyer: Buyer, language: str, submit: Submit
    ) -> None:
        """Issue an invoice to `buyer`, unless it would be identical to the current invoice.

        Raises `Problem`.

        `language` applies if the buyer makes the request. If the organizer does, the invoice uses the
        language of the current invoice, or else the buyer's preferred language.
        """
        is_sample = await self.uses_test_money(access)
        # A buyer gets a sample only if the order was paid with a payment provider's test key (`is_test`).
        may_get_sample = access.link is None or access.registration.is_test
        if is_sample and (not may_get_sample or bill is None or not bill.accepts_sample_invoice):
            raise Problem("practice_invoice")
        if bill is None:
            raise Problem(Refusal.ORGANIZER_MUST_CHANGE.value)
        billing_access = await self._billing_access(access, bill)
        details = await self.details.load(bill.cached_event.event.organizer)
        _validate_buyer(bill, buyer, details, language)
        if details.receipts and bill.is_unpaid:
            raise Problem("receipt_unpaid")
        person = await self._buyer_in(bill.registration, bill)
        if person is None:
            raise Problem("person_erased")
        previous_texts = await self.current_texts(bill) if bill.documents or is_sample else None
        texts = await self._add_order_details(
            bill, _build_texts(details, buyer, person.name, person.email), previous_texts
        )
        if access.link is None:
            preferred = person.locale or bill.cached_event.event.spec.title.default
            language = preferred if bill.invoice is None else bill.invoice.language
        if is_sample and previous_texts is not None:  # a sample's recipient cannot be changed
            if previous_texts.buyer != texts.buyer:
                raise Problem("practice_invoice")
            return
        if previous_texts is not None and _repeats_open_invoice(
            bill, previous_texts, texts, by_organizer=access.link is None
        ):
            return
        max_documents = limits.REQUESTED_INVOICES_MAX if access.link is None else limits.INVOICES_BY_BUYER_MAX
        if len(bill.documents) >= max_documents:
            raise Problem("too_many_invoices")
        event = bill.cached_event.event
        registration = bill.registration
        prefix = await self.prefixes.for_new_invoice(event)
        # The invoice gets its own encryption key, from the reserve of keys created in advance.
        key_id, key = await self._submitter.reserve.take()
        texts.look = await current_invoice_branding(self._brandings, event)
        language = await self._choose_language(event, language)
        texts.conventions = choose_conventions(texts.seller, texts.buyer, language)
        await self.keys.retain_invoice_key(event.organizer, registration, key_id, texts.look.logo)
        nonce = self._submitter.random_bytes.token(NONCE_BYTES)
        plaintext = msgspec.json.encode(texts)
        payload = encrypt_content(plaintext, key, nonce, event.id, registration.id, key_id)
        command = bill.reissue_command(prefix, language, payload)
        await submit(billing_access, command)
        if updated := await self._ports.queries.registration(registration.id):
            await self.reconciler.review(updated, bill.order)  # another registration may have changed

    async def _billing_access(self, access: RegistrationAccess, bill: Bill) -> RegistrationAccess:
        """Return the caller's access to the billing registration.

        Raises `Problem` if they may not issue now.
        """
        if bill.parts.is_incomplete:
            raise Problem("unavailable").retry_after(1)
        if access.link is None:
            return RegistrationAccess(bill.registration, bill.cached_event)
        holder_version = _buyer_holder_version(bill)
        if holder_version is None or not await self.buyer_may_request(access, bill):
            is_deadline_the_cause = bill.invoice is None and len(orders_of(access.registration)) == 1
            raise Problem(
                (Refusal.EVENT_ENDED if is_deadline_the_cause else Refusal.ORGANIZER_MUST_CHANGE).value
            )
        link = self._signer.link(bill.registration.id, holder_version)
        return RegistrationAccess(bill.registration, bill.cached_event, holder_version, link)

    async def _add_order_details(
        self, bill: Bill, texts: InvoiceTexts, previous_texts: InvoiceTexts | None
    ) -> InvoiceTexts:
        """Add the attendees and how to pay. The recipient of a transferred ticket is never named."""
        texts.names = {} if previous_texts is None else dict(previous_texts.names)
        parts_still_held = [part for part in bill.all_parts if order_of(part.registration) == bill.order]
        decrypted = await decrypt_registrations(
            self._ports.vault, [part.registration for part in parts_still_held]
        )
        for part, personal_data in zip(parts_still_held, decrypted, strict=True):
            for index, ticket in part.registration.indexed(
                part.registration.tickets_and_donations(with_ended=True)
            ):
                attendee = attendee_out(part.registration, index, personal_data)
                if attendee is not None and attendee.name:
                    texts.names[part.numbers[ticket.number]] = attendee.name
        spec = bill.cached_event.event.spec
        payment = bill.registration.payment
        method = None if payment is UNSET else payment.method
        now_ms = self._ports.clock.now_ms()
        has_event_ended = all(part.cached_event.event.spec.has_ended(now_ms) for part in bill.all_parts)
        texts.at_door = method is PaymentMethod.AT_DOOR
        # Nobody can pay at the door once the event has ended, so the invoice then asks for a bank transfer.
        if method is PaymentMethod.TRANSFER or (texts.at_door and has_event_ended):
            reference = payment_reference(bill.registration, bill.order)
            texts.account, texts.at_door = _account(spec, reference), False
        texts.any_day = spec.sells_passes
        texts.paid_on = _paid_on(bill) if texts.receipt else ""
        return texts

    async def build_invoice_request(
        self,
        cached_event: CachedEvent,
        command_id: str,
        body: RegisterBody,
        register: Register,
        locale: str,
        occurrence_count: int,
        is_rebooking: bool,
    ) -> InvoiceWish:
        """Build the request for an invoice that is sent with a new order at checkout. Raises `Problem`.

        The invoice is issued once something is charged. For a rebooking from another occurrence, a missing
        address is accepted and requested later.
        """
        event = cached_event.event
        details = await self.details.load(event.organizer)
        buyer = body.invoice or Buyer()
        prices = ordered_prices_minor(event.spec, register, self._ports.clock.now_ms())
        currency = next(
            (ticket_type.currency for ticket_type in event.spec.ticket_types if ticket_type.may_cost), ""
        )
        faults = list(
            _address_faults("/invoice", buyer, details, (currency, occurrence_count * sum(prices)), locale)
        )
        if faults and not is_rebooking:
            raise invalid_body(*faults)
        texts = _build_texts(details, buyer, body.contact.name.strip(), body.contact.email.strip())
        # Store every offered way to pay. When the texts are read, only the chosen one is kept.
        texts.account = _account(event.spec)
        texts.at_door = event.spec.payment is not None and event.spec.payment.at_door
        texts.any_day = event.spec.sells_passes
        texts.paid_on = PAID_ON_ISSUE if details.receipts else ""
        for ticket in body.tickets:
            texts.places.append((ticket.attendee or body.contact).name.strip())
        prefix = await self.prefixes.for_new_invoice(event)
        # The invoice gets its own encryption key, from the reserve of keys created in advance.
        key_id, key = await self._submitter.reserve.take()
        texts.look = await current_invoice_branding(self._brandings, event)
        language = await self._choose_language(event, locale)
        texts.conventions = choose_conventions(texts.seller, texts.buyer, language)
        await self.keys.retain_request_key(event, command_id, key_id, texts.look.logo)
        nonce = self._submitter.random_bytes.token(NONCE_BYTES)
        plaintext = msgspec.json.encode(texts)
        payload = encrypt_content(plaintext, key, nonce, event.id, command_id, key_id)
        return InvoiceWish(
            prefix,
            language,
            payload,
            receipt=details.receipts or UNSET,
            together=occurrence_count > 1 or UNSET,
        )

    async def _choose_language(self, event: Event, locale: str) -> str:
        """Choose a fully translated language.

        Invoices are rendered on each download, so completing a translation would change issued ones.
        """
        branding = await self._brandings.find(event.organizer, event.id)
        offered = written_languages(branding.languages, event.spec.languages)
        fully_translated = [language for language in offered if language in STANDARD_LANGUAGES]
        return language_of(locale, among=fully_translated or STANDARD_LANGUAGES)

    async def read(self, registration: Registration) -> list[tuple[Invoice, InvoiceTexts | None]]:
        """The registration's invoices with their texts."""
        (contents,) = await read_texts(self._ports.vault, [registration])
        return list(zip(registration.invoices or (), contents, strict=True))

    async def current_texts(self, bill: Bill) -> InvoiceTexts | None:
        """The texts of the order's last document, or of the invoice that was asked for with the order."""
        if bill.documents:
            return next(
                texts
                for invoice, texts in await self.read(bill.registration)
                if invoice is bill.documents[-1]
            )
        if bill.has_pending_request:
            return await read_requested_invoice(self._ports.vault, bill.registration)
        return None

    async def buyer(self, registration: Registration) -> Buyer | None:
        """The recipient of the invoice for the holder's own order, if one was issued or asked for."""
        texts = await self.current_texts(await self.bills.load(registration, order_of(registration)))
        return None if texts is None else buyer_of(texts)

    async def export_person_invoices(
        self, registration: Registration, holders: Collection[int]
    ) -> list[PersonInvoice]:
        """Return a person's invoices for their data export.

        `holders` are the values of the registration's holder version, a counter that rises with each ticket
        transfer, under which the person held it.
        """

        def to_export(invoice: Invoice | None, texts: InvoiceTexts | None) -> PersonInvoice:
            years = self._settings.current.invoice_years
            return PersonInvoice(
                registration=registration.id,
                number=None if invoice is None else invoice.name,
                date=None if invoice is None else invoice.date,
                cancels=invoice is not None and invoice.cancels is True,
                total_minor=registration.total_minor() if invoice is None else invoice.total_minor(),
                currency=registration.currency,
                buyer=None if texts is None else buyer_of(texts),
                attendees=[] if texts is None else list(dict.fromkeys(texts.names.values())),
                kept_until=None if invoice is None else registration.kept_until(invoice, years),
                buyer_email=(texts and texts.buyer_email) or None,
            )

        # Correcting an e-mail address also raises the version, so one person can have a range of versions.
        holder_ranges = [range(registration.held_since(holder), holder + 1) for holder in holders]
        invoices = [
            to_export(invoice, texts)
            for invoice, texts in await self.read(registration)
            if any(invoice.holder in span for span in holder_ranges) and not invoice.received
        ]
        requested = await read_requested_invoice(self._ports.vault, registration)
        is_buyer = any(1 in span for span in holder_ranges)  # holder version 1 is the original buyer
        return [*invoices, to_export(None, requested)] if requested is not None and is_buyer else invoices

    async def needs_address(self, bill: Bill) -> bool:
        """Whether an invoice that is issued now needs the buyer's address."""
        details = await self.details.offered(bill.cached_event.event.organizer)
        if details is None or details.receipts or not bill.total_minor:
            return False
        return needs_address(bill.registration.currency, bill.total_minor)

    async def uses_test_money(self, access: RegistrationAccess) -> bool:
        """Return whether the registration is paid, or about to be paid, only with test money.

        That happens in the event's test mode, or with a payment provider's test key (`is_test`). Such an
        order gets an unnumbered sample instead of an invoice.
        """
        registration = access.registration
        if registration.payment is UNSET or registration.has_sample_invoice or registration.invoices:
            return registration.has_sample_invoice
        awaits_payment = (
            registration.payment.method is PaymentMethod.ONLINE
            and registration.status is RegistrationStatus.HELD
        )
        return awaits_payment and not await self._online_sales.accepts_real_payments(
            access.cached_event.event
        )

    async def buyer_may_request(self, access: RegistrationAccess, bill: Bill) -> bool:
        """Whether the buyer may request an invoice.

        Something must be charged, the deadline must not have passed, and the order must not be in test mode.
        """
        if not bill.total_minor or _buyer_holder_version(bill) is None or self.is_too_late(bill):
            return False
        return access.registration.is_test or not await self.uses_test_money(access)

    def today(self) -> str:
        """The date in UTC, for comparison with the last day of a retention period."""
        return local_day(self._ports.clock.now_ms(), "UTC").isoformat()

    def is_too_late(self, bill: Bill) -> bool:
        """Whether the last occurrence was so long ago that only the organizer issues invoices."""
        return self._ports.clock.now_ms() >= bill.request_deadline_ms


def _buyer_holder_version(bill: Bill) -> int | None:
    """Return the holder version of the buyer's link to the billing registration, or None if unrecorded.

    The version rises with each ticket transfer, so a buyer who gave the ticket away has an earlier one.
    """
    if order_of(bill.registration) == bill.order:
        return bill.registration.holder
    former_holders = bill.registration.former_holders or ()
    return next((former.holder for former in former_holders if former.order == bill.order), None)


def _validate_buyer(bill: Bill, buyer: Buyer, details: InvoiceDetails, language: str) -> None:
    """Raises `Problem` if the buyer's address is invalid or lacks something that this invoice needs."""
    total = bill.registration.currency, bill.total_minor
    faults = [*check_buyer("/buyer", buyer), *_address_faults("/buyer", buyer, details, total, language)]
    if faults:
        raise invalid_body(*faults)


def _repeats_open_invoice(
    bill: Bill, previous_texts: InvoiceTexts, texts: InvoiceTexts, *, by_organizer: bool
) -> bool:
    """Whether a new invoice would only repeat the open one.

    A changed seller or tax rate counts as a difference only for the organizer. Changed names and titles also
    count for the buyer, until the buyer has had the maximum number of invoices.
    """
    if previous_texts.buyer != texts.buyer or not bill.has_current_service_dates() or bill.is_outdated():
        return False
    may_correct_texts = by_organizer or len(bill.documents) < limits.INVOICES_BY_BUYER_MAX
    # An invoice requested at checkout for several dates stores the attendees' names only for the first date,
    # so a name also counts as printed if it appears under another ticket number.
    printed_names = previous_texts.names
    invoiced_numbers = {number for line in bill.invoiced_lines for number in line.ticket_numbers}
    has_current_names = all(
        (name == printed_names[number]) if number in printed_names else (name in printed_names.values())
        for number, name in texts.names.items()
        if number in invoiced_numbers
    )
    if may_correct_texts and not (has_current_names and bill.has_current_titles()):
        return False
    invoiced, charged = (
        {(line.ticket_type, line.price_minor, line.tax_bp) for line in lines if line.price_minor}
        for lines in (bill.invoiced_lines, bill.lines)
    )
    return not by_organizer or (_seller_texts(previous_texts) == _seller_texts(texts) and invoiced == charged)


def _account(spec: EventSpec, reference: str = "") -> InvoiceBankAccount | None:
    """Return the event's account for bank transfers, if any. A new order has no reference yet."""
    transfer = None if spec.payment is None else spec.payment.transfer
    if transfer is None:
        return None
    return InvoiceBankAccount(transfer.account_holder, transfer.iban, transfer.bic, reference)


def _paid_on(bill: Bill) -> str:
    """Return the day of the order's last payment that was not returned in full, or "" if it is unknown."""
    statement = order_statement(
        bill.order, [(part.cached_event.event, part.registration) for part in bill.all_parts]
    )
    payments = [line.payment for line in statement.payments if line.held_minor]
    zone = bill.cached_event.event.spec.time_zone
    return max(
        (paid.day or local_day(paid.at_ms, zone).isoformat() for paid in payments if paid.at_ms), default=""
    )


def _address_faults(
    pointer: str, buyer: Buyer, details: InvoiceDetails, total: tuple[str, int], language: str
) -> Iterator[FieldFault]:
    """Yield a fault for each missing address field. Receipts and small invoices need no address.

    `pointer` is the buyer's JSON path in the request, and `total` is (currency, amount in minor units).
    """
    if details.receipts or not needs_address(*total):
        return
    currency, _ = total
    above_minor = limits.INVOICE_ADDRESS_ABOVE_MINOR[currency]
    above = {"above": amount(above_minor, currency, language_of(language))}
    for name in _buyer_party(details, buyer, "").missing_address_fields():
        yield FieldFault(f"{pointer}/{name}", "invoice_address", above)


def _buyer_party(details: InvoiceDetails, buyer: Buyer, contact_name: str) -> InvoiceParty:
    vat_id = parse_vat_id(buyer.vat_id, buyer.country or details.country) or ""
    return InvoiceParty(
        buyer.name.strip() or contact_name,
        buyer.street,
        normalize_postcode(buyer.postal_code, buyer.country or details.country),
        buyer.city,
        buyer.country or details.country,
        vat_id,
        tax_number="" if vat_id else parse_national_number(buyer.vat_id, buyer.country or details.country),
        order=buyer.order,
        region=buyer.region or "",
        leitweg_id=parse_leitweg_id(buyer.leitweg_id or "") or "",
    )


def _build_texts(
    details: InvoiceDetails, buyer: Buyer, contact_name: str, contact_email: str
) -> InvoiceTexts:
    """Build the invoice texts with the seller, the buyer and the national profile."""
    seller = details.seller
    party = _buyer_party(details, buyer, contact_name)
    profile = None if details.receipts else choose_profile(seller, party)
    return InvoiceTexts(
        seller,
        party,
        details.receipts,
        details.deductible,
        details.exempt,
        details.note,
        profile=profile,
        # A French e-invoice is routed by the buyer's company number (SIREN), or else by e-mail address.
        buyer_email=contact_email if profile is Profile.FRANCE and not siren_of(party) else "",
    )
