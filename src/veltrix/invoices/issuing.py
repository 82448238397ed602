"""Issues and reads invoices. Issuing collects the names and addresses to store encrypted with the invoice,
and submits the command that assigns its number."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence

import msgspec
from msgspec import UNSET

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.feature_interfaces import OnlineSales
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter
from veltrix.domain import limits
from veltrix.domain.codes import ordered_minor
from veltrix.domain.commands import IssueInvoice, Register
from veltrix.domain.event import EventSpec
from veltrix.domain.money.invoicing import invoice_lines, needs_address, open_invoice, says_the_same, total_of
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import (
    Invoice,
    InvoiceLine,
    InvoiceWish,
    PaymentMethod,
    Registration,
    RegistrationStatus,
)
from veltrix.domain.rules_versions import VERSION_7
from veltrix.encoding.encryption import NONCE_BYTES, encrypt_content
from veltrix.formatting.formats import amount, language_of, local_day
from veltrix.invoices.booking_invoices import BookingInvoices, has_present_days
from veltrix.invoices.branding import present_look
from veltrix.invoices.content import (
    WITH_IT,
    InvoiceBankAccount,
    InvoiceParty,
    InvoiceTexts,
    asking_ends_ms,
    buyer_of,
    read_texts,
    read_wish,
)
from veltrix.invoices.issuer import InvoiceDetails, InvoiceDetailsOperations
from veltrix.invoices.number_prefixes import InvoicePrefixOperations
from veltrix.invoices.retention import InvoiceKeyRetention
from veltrix.invoices.transferred_tickets import is_for_giver, parts_of
from veltrix.organizers.privacy.data_export import PersonInvoice
from veltrix.ports.registration import Ports
from veltrix.records.brandings import BrandingStore
from veltrix.registrations.actions import RegistrationAccess
from veltrix.registrations.transfers import follow_transfers
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.schemas.registration_requests import Buyer, RegisterBody, check_postal_address
from veltrix.schemas.registration_responses import attendee_out
from veltrix.schemas.vat_ids import parse_vat_id
from veltrix.texts import LANGUAGES
from veltrix.web.problems import FieldFault, Problem, invalid_body

Submit = Callable[[IssueInvoice], Awaitable[object]]
"""Sends the command that writes an invoice. Raises `Problem` if it is refused."""


class InvoiceService:
    """Writes invoices and reads them."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        online_sales: OnlineSales,
        brandings: BrandingStore,
        details: InvoiceDetailsOperations,
        series: InvoicePrefixOperations,
        keys: InvoiceKeyRetention,
        together: BookingInvoices,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._event_cache = event_cache
        self._submitter = submitter
        self._online_sales = online_sales
        self._brandings = brandings
        self.details = details
        self.series = series
        self.keys = keys
        self.together = together

    async def write(self, subject: RegistrationAccess, buyer: Buyer, language: str, submit: Submit) -> None:
        """Write an invoice for this buyer, unless the one that holds is theirs. Raises `Problem`.

        People get it in the `language` of their request, and from the organizer in that of their mails.
        """
        found, entry = subject.registration, subject.entry
        if await self.practises(subject):
            raise Problem("practice_invoice")
        if subject.link is not None and not await self.may_ask(subject):
            over = open_invoice(found) is None
            raise Problem((Refusal.EVENT_ENDED if over else Refusal.ORGANIZER_MUST_CHANGE).value)
        details = await self.details.of(entry.event.organizer)
        await self._validate_buyer(subject, buyer, details, language)
        if details.receipts and await self.together.is_unpaid(found):
            raise Problem("receipt_unpaid")
        await self._submitter.rules.require(entry.partition, VERSION_7)
        (data,) = await decrypt_registrations(self._ports.vault, [found])
        if data.person is None:
            raise Problem("person_erased")
        texts = _texts(details, buyer, data.person.name)
        for index, seat in enumerate(found.seats):
            attendee = attendee_out(found, index, data) if seat.addon is UNSET else None
            if attendee is not None and attendee.name:
                texts.names[seat.number] = attendee.name
        dates = await self.together.others(found)
        texts.names |= await self.together.names(dates)
        texts.at_door = found.payment is not UNSET and found.payment.method is PaymentMethod.AT_DOOR
        is_over = not dates and entry.event.spec.ends_ms() <= self._ports.clock.now_ms()
        by_transfer = found.payment is not UNSET and found.payment.method is PaymentMethod.TRANSFER
        if by_transfer or (texts.at_door and is_over):
            texts.account, texts.at_door = _account(entry.event.spec, payment_reference(found)), False
        texts.any_day = entry.event.spec.sells_cards
        texts.paid_on = _paid_on(entry.event.spec, found) if details.receipts else ""
        holds = open_invoice(found)
        if subject.link is None:
            own = data.person.locale or entry.event.spec.title.default
            language = own if holds is None else holds.language
        others = await self.together.lines(found, dates, language_of(language))
        if holds is not None:
            (known,) = await read_texts(self._ports.vault, [found])
            charged = (*invoice_lines(entry.event, found, holds.language), *others.lines)
            is_theirs = known[-1] is not None and known[-1].buyer == texts.buyer
            is_present = has_present_days(holds, entry.event.spec, found, others)
            is_right = subject.link is not None or _is_right(holds, known[-1], charged, texts)
            if is_theirs and is_present and is_right and says_the_same(holds.lines, charged):
                return  # it was neither moved nor cancelled since
        prefix = await self.series.of(entry.event)
        key_id, key = self._submitter.reserve.take_now() or await self._submitter.reserve.take()
        texts.look = await present_look(self._brandings, entry.event)
        await self.keys.keep(entry.event.organizer, found, key_id, texts.look.logo)
        nonce, plain = self._submitter.random_bytes.token(NONCE_BYTES), msgspec.json.encode(texts)
        box = encrypt_content(plain, key, nonce, entry.event.id, found.id, key_id)
        parts = await parts_of(self._ports.queries, found)
        rest = others.lines or UNSET, others.paid_minor + parts.paid_minor or UNSET, parts.elsewhere or UNSET
        await submit(IssueInvoice(found.id, prefix, language_of(language), box, *rest))

    async def _validate_buyer(
        self, subject: RegistrationAccess, buyer: Buyer, details: InvoiceDetails, language: str
    ) -> None:
        """Raises `Problem` if the buyer's address is invalid or lacks something that this invoice needs."""
        total = subject.registration.seats[0].currency, await self.total_minor(subject)
        faults = [
            *check_postal_address("/buyer", buyer),
            *_missing("/buyer", buyer, details, total, language),
        ]
        if faults:
            raise invalid_body(*faults)

    async def wish(
        self,
        entry: CachedEvent,
        command: str,
        body: RegisterBody,
        made: Register,
        locale: str,
        dates: int,
        moved: bool,
    ) -> InvoiceWish:
        """The invoice that somebody asks for while they register, for so many dates. The decider writes it
        when there is something to pay for, and `BookingInvoices` if it is for several. Whoever has `moved`
        from another date keeps their buyer as it is, and is asked later for what it lacks. Raises
        `Problem`."""
        event = entry.event
        details = await self.details.of(event.organizer)
        buyer, prices = body.invoice or Buyer(), ordered_minor(event.spec, made)
        currency = next((each.currency for each in event.spec.categories if each.may_cost), "")
        faults = list(_missing("/invoice", buyer, details, (currency, dates * sum(prices)), locale))
        if faults and not moved:
            raise invalid_body(*faults)
        texts = _texts(details, buyer, body.contact.name.strip())
        texts.account = _account(event.spec)
        texts.at_door = event.spec.payment is not None and event.spec.payment.at_door
        texts.any_day = event.spec.sells_cards
        texts.paid_on = WITH_IT if details.receipts else ""
        for seat in body.seats:
            texts.places.append((seat.attendee or body.contact).name.strip())
        prefix = await self.series.of(event)
        key_id, key = self._submitter.reserve.take_now() or await self._submitter.reserve.take()
        texts.look = await present_look(self._brandings, event)
        await self.keys.keep_wish(event, command, key_id, texts.look.logo)
        nonce, plain = self._submitter.random_bytes.token(NONCE_BYTES), msgspec.json.encode(texts)
        box = encrypt_content(plain, key, nonce, event.id, command, key_id)
        return InvoiceWish(
            prefix, language_of(locale), box, receipt=details.receipts or UNSET, together=dates > 1 or UNSET
        )

    async def read(self, registration: Registration) -> list[tuple[Invoice, InvoiceTexts | None]]:
        """The registration's invoices with their texts."""
        (said,) = await read_texts(self._ports.vault, [registration])
        return list(zip(registration.invoices or (), said, strict=True))

    async def of_holder(self, found: Registration) -> list[tuple[Invoice, InvoiceTexts | None]]:
        """The documents in the name of whoever has the registration, also those about tickets that they have
        passed on."""
        theirs = [each for each in await self.read(found) if found.is_theirs(each[0].holder)]
        keys = {invoice.box.key_id for invoice, _ in theirs if invoice.box is not UNSET}
        for taker in await follow_transfers(self._ports.queries, found) if theirs else ():
            if taker.invoices and (box := taker.invoices[0].box) is not UNSET and box.key_id in keys:
                written = (await self.read(taker))[1:]
                theirs += [each for each in written if is_for_giver(each[0])]
        return sorted(theirs, key=lambda each: each[0].number)

    async def requested_buyer(self, registration: Registration) -> InvoiceParty | None:
        """Whom the invoice will name that its holder asked for with their order, until it is written."""
        wished = await self._wish(registration)
        return None if wished is None else wished.buyer

    async def _wish(self, registration: Registration) -> InvoiceTexts | None:
        return None if registration.is_passed_on else await read_wish(self._ports.vault, registration)

    async def buyer(self, registration: Registration) -> Buyer | None:
        """Whom the last invoice names, also if it is for several dates, or cancelled with its event. Before
        there is one, whom it was asked for."""
        registration = await self.together.first_of(registration)
        if registration.invoices:
            *_, (_, texts) = await self.read(registration)
        else:
            texts = await self._wish(registration)
        return None if texts is None else buyer_of(texts)

    async def of_person(self, registration: Registration, holders: Collection[int]) -> list[PersonInvoice]:
        """What is stored about its contact, for their own report."""

        def shown(invoice: Invoice | None, texts: InvoiceTexts | None) -> PersonInvoice:
            years = self._settings.current.invoice_years
            return PersonInvoice(
                registration.id,
                None if invoice is None else invoice.name,
                None if invoice is None else invoice.date,
                invoice is not None and invoice.cancels is True,
                registration.total_minor() if invoice is None else invoice.total_minor(),
                registration.seats[0].currency,
                None if texts is None else buyer_of(texts),
                [] if texts is None else list(dict.fromkeys(texts.names.values())),
                None if invoice is None else registration.kept_until(invoice, years),
            )

        holders = {one for each in holders for one in range(registration.held_since(each), each + 1)}
        found = [
            shown(invoice, texts)
            for invoice, texts in await self.read(registration)
            if invoice.holder in holders and not invoice.received
        ]
        wished = await read_wish(self._ports.vault, registration)
        return [*found, shown(None, wished)] if wished is not None and 1 in holders else found

    async def total_minor(self, subject: RegistrationAccess) -> int:
        """What an invoice that is written now would be over, with the dates that were booked together; 0 if
        there is nothing to write one for."""
        dates = await self.together.others(subject.registration)
        others = await self.together.lines(subject.registration, dates, LANGUAGES[0])
        return total_of(
            (*invoice_lines(subject.entry.event, subject.registration, LANGUAGES[0]), *others.lines)
        )

    async def needs_address(self, subject: RegistrationAccess) -> bool:
        """Whether an invoice that is written now needs the buyer's address."""
        details = await self.details.offered(subject.entry.event.organizer)
        if details is None or details.receipts:
            return False
        return needs_address(subject.registration.seats[0].currency, await self.total_minor(subject))

    async def practises(self, subject: RegistrationAccess) -> bool:
        """Whether only practice money pays for a registration. An invoice would be missing among the numbers
        when it is deleted."""
        found = subject.registration
        if found.payment is UNSET or found.is_practice or found.invoices:
            return found.is_practice
        waits = found.payment.method is PaymentMethod.ONLINE and found.status is RegistrationStatus.HELD
        return waits and not await self._online_sales.accepts_real_payments(subject.entry.event)

    async def may_ask(self, subject: RegistrationAccess) -> bool:
        """Whether people can get an invoice themselves: not long after the event, not in practice, not if
        nothing is to be paid, and not if the ticket is on that of whoever passed it on."""
        if not await self.total_minor(subject) or await self.practises(subject):
            return False
        holds = open_invoice(subject.registration)
        if holds is not None and is_for_giver(holds):
            return False
        if await self.together.is_on_buyers_invoice(subject.registration):
            return False
        return not await self.is_too_late(subject)

    async def is_too_late(self, subject: RegistrationAccess) -> bool:
        """Whether the event, or the last of several dates, was so long ago that only the organizer writes
        invoices."""
        others = await self.together.others(subject.registration)
        entries = [subject.entry, *[await self._event_cache.find(each.event) for each, _ in others]]
        return self._ports.clock.now_ms() >= max(asking_ends_ms(each.event.spec) for each in entries)


def _is_right(
    holds: Invoice, known: InvoiceTexts | None, charged: Sequence[InvoiceLine], texts: InvoiceTexts
) -> bool:
    """Whether an invoice has the present seller and tax rates. If not, the organizer writes another one."""
    rates = [
        {(line.category, line.price_minor, line.tax_bp) for line in each} for each in (holds.lines, charged)
    ]
    return known is not None and known.seller == texts.seller and rates[0] == rates[1]


def _account(spec: EventSpec, reference: str = "") -> InvoiceBankAccount | None:
    """Where to pay by bank transfer. What is not registered yet has no reference."""
    transfer = None if spec.payment is None else spec.payment.transfer
    if transfer is None:
        return None
    return InvoiceBankAccount(transfer.account_holder, transfer.iban, transfer.bic, reference)


def _paid_on(spec: EventSpec, found: Registration) -> str:
    """The day of the last payment; empty if it is not known."""
    money = () if found.payment is UNSET else found.payment.money or ()
    days = [
        each.day or local_day(each.at_ms, spec.time_zone).isoformat()
        for each in money
        if each.at_ms is not UNSET
    ]
    return max(days, default="")


def _missing(
    pointer: str, buyer: Buyer, details: InvoiceDetails, total: tuple[str, int], language: str
) -> Iterator[FieldFault]:
    """What an invoice over this currency and sum lacks of the address. A receipt needs none."""
    if details.receipts or not needs_address(*total):
        return
    above_minor = limits.INVOICE_ADDRESS_ABOVE_MINOR[total[0]]
    above = {"above": amount(above_minor, total[0], language_of(language))}
    for name in _texts(details, buyer, "").buyer.missing():
        yield FieldFault(f"{pointer}/{name}", "invoice_address", above)


def _texts(details: InvoiceDetails, buyer: Buyer, contact: str) -> InvoiceTexts:
    """Who sells and who buys."""
    return InvoiceTexts(
        details.seller,
        InvoiceParty(
            buyer.name.strip() or contact,
            buyer.street,
            buyer.postal_code,
            buyer.city,
            buyer.country or details.country,
            parse_vat_id(buyer.vat_id, buyer.country or details.country) or "",
            order=buyer.order,
        ),
        details.receipts,
        details.deductible,
        details.exempt,
        details.note,
    )
