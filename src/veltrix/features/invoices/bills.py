"""Compares what an order is charged now with what its invoice says, and builds the command to correct it.

For example, Ada orders three occurrences of a workshop at €20 each. Her order has three registrations, its
"parts", and one invoice of €60, which is stored in one of them: the billing registration. If she cancels one
occurrence for free, she is charged €40 and the invoice is outdated. An issued invoice never changes, so
`Bill.command` cancels it with a credit note and issues a new one.

A stored invoice may have been computed without accounts, and its lines of transferred tickets may have been
"split off" to the recipient's registration. `features/history/invoices.py` reads such invoices.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from functools import partial
from typing import Final

from msgspec import UNSET

from veltrix.domain.commands import IssueInvoice
from veltrix.domain.events.event import EventStatus
from veltrix.domain.history.accounts import charged_order
from veltrix.domain.money.invoicing import (
    InvoiceCharges,
    amounts_of,
    is_settled,
    is_wrongly_marked_paid,
    total_of,
    without_tickets,
)
from veltrix.domain.money.orders import order_of, order_of_holder
from veltrix.domain.money.vat import corrected_types
from veltrix.domain.orders.registration import (
    SEATED,
    EncryptedPayload,
    Invoice,
    InvoiceLine,
    Registration,
    RegistrationStatus,
)
from veltrix.domain.passes import service_time
from veltrix.domain.rules.billing import (
    charged_to,
    invoiced_orders,
    invoices_of,
    is_invoiced,
    open_invoice,
    open_invoices,
    order_awaiting_invoice,
    refunded_charges_minor,
)
from veltrix.domain.rules.invoices import is_billable
from veltrix.domain.values import replace
from veltrix.features.history.invoices import (
    charges_by_part,
    charges_to_repeat,
    corrected_tickets,
    split_off_tickets,
)
from veltrix.features.invoices.content import invoice_request_deadline_ms
from veltrix.features.invoices.order_parts import OrderFinder, OrderParts, Part
from veltrix.formats.formatting.formats import local_day
from veltrix.formats.texts import LANGUAGES

_SAMPLE_PREFIX: Final = "PRACTICE-"
_DATE_CHARS: Final = len("2031-03-18")


class Bill:
    """The current charges and the issued documents of one order."""

    def __init__(self, order: str, parts: OrderParts) -> None:
        self.order = order
        self.parts = parts
        self.all_parts = [parts.billing, *parts.others]
        self.registration, self.cached_event = parts.billing.registration, parts.billing.cached_event
        self.documents = invoices_of(self.registration, order)
        """The order's invoices and credit notes."""
        self.open_invoices = open_invoices(self.registration, order)
        """The invoices that no credit note has cancelled, whether they are paid or not."""
        self.invoice = open_invoice(self.registration, order)
        """The newest open invoice."""
        self.has_pending_request = order_awaiting_invoice(self.registration) == order
        """Whether an invoice was requested at checkout (`invoice_wish`) and is not issued yet."""
        self.is_withheld = bool(self.registration.invoice_wish and self.registration.invoice_wish.withheld)
        """Whether the requested invoice is held back until the buyer asks again (`InvoiceWish.withheld`)."""
        self._split_off_tickets = split_off_tickets(parts)
        """The numbers of the tickets whose lines were moved to another registration."""
        # The language affects only the lines' titles, so any language serves for comparing amounts.
        billing_charges, self._other_charges = self._compute_charges(LANGUAGES[0])
        self._charges = billing_charges.plus(self._other_charges)
        self.lines = self._charges.lines
        """The current charges of all parts, as invoice lines."""
        self.paid_minor = self._charges.paid_minor
        self._split_off_charges = charges_to_repeat(self.invoice, parts)
        self.total_minor = total_of((*self.lines, *self._split_off_charges.lines))

    @property
    def is_unpaid(self) -> bool:
        """Whether money is due. Always false without payment terms, because payments are then not tracked."""
        has_terms = any(part.registration.payment is not UNSET for part in self.all_parts)
        return has_terms and self.paid_minor < total_of(self.lines)

    @property
    def accepts_sample_invoice(self) -> bool:
        """Whether the order was paid with test money, and can get an unnumbered sample invoice."""
        registration = self.registration
        return (
            registration.has_sample_invoice
            and self.order == order_of_holder(registration, holder=1)  # the original buyer's order
        )

    @property
    def request_deadline_ms(self) -> int:
        """The time until which the buyer can request an invoice."""
        return max(invoice_request_deadline_ms(part.cached_event.event.spec) for part in self.all_parts)

    @property
    def invoiced_lines(self) -> tuple[InvoiceLine, ...]:
        """The open invoices' lines, without transferred tickets that another registration corrects."""
        lines = (line for invoice in self.open_invoices for line in invoice.lines)
        return without_tickets(lines, self._split_off_tickets)

    def settled_invoices(self) -> list[Invoice]:
        """Return the open invoices that were issued unpaid, have been paid since, and are not outdated."""
        return [
            invoice
            for invoice in self.open_invoices
            if is_settled(invoice, self._charges.paid_for(invoice, self.open_invoices))
            and not self.is_outdated()
        ]

    def is_outdated(self) -> bool:
        """Return whether the invoice needs a correction.

        An invoice that was computed without accounts stays valid until one of the registrations changes.
        """
        if not self.documents or self.parts.is_incomplete:
            return False
        # A registration without an `account` gets one with its next change.
        if all(part.registration.account is UNSET for part in self.all_parts):
            billing_charges, others = self._combine(charges_by_part(self.order, self.parts, LANGUAGES[0]))
            if not self._differs(billing_charges.plus(others)):
                return False
        return self._differs(self._charges)

    def has_wrong_vat(self) -> bool:
        """Return whether the open invoices have the charged amounts, but at other rates."""
        all_types = {line.ticket_type for line in self.lines}
        return not self._differs(self._charges) and self._differs(self._charges, all_types)

    def is_only_rebooked(self) -> bool:
        """Return whether the amounts are as invoiced, so that at most their occurrences have changed."""
        charged, invoiced = (
            amounts_of(replace(line, event=UNSET) for line in lines)
            for lines in (self.lines, self.invoiced_lines)
        )
        return charged == invoiced

    def is_requested_invoice_due(self) -> bool:
        """Whether the invoice that was asked for with the order can be issued now."""
        invoice_request = self.registration.invoice_wish
        registrations = [part.registration for part in self.all_parts]
        if (
            invoice_request is UNSET
            or not self.has_pending_request
            or self.parts.is_incomplete
            or not self.total_minor
        ):
            return False
        is_sample = self.registration.has_sample_invoice or any(part.is_test_mode for part in registrations)
        # A sample is never issued, and a receipt has to wait for the payment that it confirms.
        if is_sample or (invoice_request.receipt and self.is_unpaid):
            return False
        held = [part.registration for part in self.all_parts if self._awaits_confirmation(part)]
        # Held (reserved, unpaid) registrations are invoiced only if they await a bank transfer. An order of
        # several occurrences (`is_booking`) must also hold all of them, and have asked its buyer to pay.
        is_order_complete = self.parts.is_payment_requested or not self.parts.is_booking
        return not held or (is_order_complete and all(map(is_billable, held)))

    def _awaits_confirmation(self, part: Part) -> bool:
        """Whether a part is held. At a cancelled event, a registration stays held even if all is paid."""
        is_cancelled = part.cached_event.event.status is EventStatus.CANCELLED
        return part.registration.status is RegistrationStatus.HELD and (self.is_unpaid or not is_cancelled)

    def sample_invoice(self) -> Invoice | None:
        """Return the sample that replaces the requested invoice once the order is paid in test mode."""
        registration = self.registration
        invoice_request = self.registration.invoice_wish
        spec = self.cached_event.event.spec
        if invoice_request is UNSET or not (
            self.has_pending_request and registration.has_sample_invoice and self.paid_minor
        ):
            return None
        billing_charges, others = self._compute_charges(invoice_request.language)
        starts, ends = self._service_time()
        return Invoice(
            number=0,  # the invoice number that marks a sample
            prefix=_SAMPLE_PREFIX,
            date=local_day(registration.changed_ms, spec.time_zone).isoformat(),
            currency=registration.currency,
            lines=(*billing_charges.lines, *others.lines),
            title=spec.title.best(invoice_request.language),
            starts=starts,
            ends=ends,
            language=invoice_request.language,
            holder=1,
            paid_minor=self.paid_minor,
            order=self.order,
            undated=not spec.has_date() or UNSET,
        )

    def _service_time(self) -> tuple[str, str]:
        return service_time(self.cached_event.event.spec, self.registration)

    def has_current_service_dates(self) -> bool:
        """Whether the open invoices still have the right service dates. The event may have been moved."""
        starts, ends = self._service_time()
        # A line for another occurrence has its own `day`; the other lines use the invoice's dates.
        # Cancellation fees (`kept`) are ignored.
        day_by_ticket = {
            number: line.day
            for line in self.lines
            for number in line.ticket_numbers
            if line.day and not line.kept
        }
        if self.invoice is None:
            return False

        def is_current(invoice: Invoice, line: InvoiceLine) -> bool:
            if line.day:
                return line.day == day_by_ticket.get(line.ticket_numbers[0], starts[:_DATE_CHARS])
            if (invoice.starts, invoice.ends) != (starts, ends):
                return False
            return not (invoice.undated and self.cached_event.event.spec.has_date())

        return all(
            is_current(invoice, line)
            for invoice in self.open_invoices
            for line in without_tickets(invoice.lines, self._split_off_tickets)
            if not line.kept
        )

    def has_current_titles(self) -> bool:
        """Whether the open invoices name the event and its ticket types as a new invoice would."""
        if self.invoice is None:
            return False
        language = self.invoice.language
        own, others = self._compute_charges(language)
        charged, invoiced = (
            {line.title for line in lines if line.price_minor}
            for lines in (own.plus(others).lines, self.invoiced_lines)
        )
        title = self.cached_event.event.spec.title
        return charged <= invoiced and all(
            invoice.title == title.best(invoice.language) for invoice in self.open_invoices
        )

    def command(self, prefix: str, language: str, payload: EncryptedPayload) -> IssueInvoice:
        """Build the command that cancels the open invoice and invoices the current charges."""
        _, others = self._compute_charges(language)
        payment_deadlines_ms = [
            part.registration.hold_deadline_ms
            for part in self.parts.others
            if part.registration.status in SEATED and part.registration.hold_deadline_ms is not None
        ]
        return IssueInvoice(
            self.registration.id,
            prefix,
            language,
            payload,
            others=others.lines or UNSET,
            others_paid_minor=others.paid_minor or UNSET,
            elsewhere=self._split_off_tickets or UNSET,
            order=self.order,
            others_due_ms=min(payment_deadlines_ms) if payment_deadlines_ms else UNSET,
            others_paid_by_ticket=others.paid_by_ticket
            if self.cached_event.event.spec.separate_invoices
            else UNSET,
        )

    def reissue_command(self, prefix: str, language: str, payload: EncryptedPayload) -> IssueInvoice:
        """Build the command for an invoice with a new recipient or address.

        Unlike `command`, it repeats the lines that were split off.
        """
        command = self.command(prefix, language, payload)
        repeated = self._split_off_charges.lines
        others_paid_minor = (command.others_paid_minor or 0) + self._split_off_charges.paid_minor
        return replace(
            command,
            others=(*repeated, *(command.others or ())) or UNSET,
            others_paid_minor=others_paid_minor or UNSET,
            # The transferred tickets for which another registration has already issued a credit note.
            elsewhere=tuple(sorted(corrected_tickets(self.parts))) or UNSET,
        )

    def _differs(self, charged: InvoiceCharges, types_by_rate: Collection[str] = ()) -> bool:
        """Return whether the open invoices have other amounts, or one is wrongly marked as paid.

        VAT rates count for the corrected ticket types, and for `types_by_rate`.
        """
        event_by_ticket = {
            number: part.cached_event.event.id
            for part in reversed(self.all_parts)
            for number in part.numbers.values()
        }
        by_rate = {
            key
            for part in self.all_parts
            for key in corrected_types(part.cached_event.event, part.registration)
        }
        amounts = partial(amounts_of, events=event_by_ticket, by_rate=by_rate.union(types_by_rate))
        if amounts(self.invoiced_lines) != amounts(charged.lines):
            return True
        spans_registrations = bool(self._other_charges.lines) and not self._split_off_tickets
        if not spans_registrations:
            return False
        # An invoice that was paid stays right after a refund, but not after the reversal of a mistake.
        refunded_minor = sum(refunded_charges_minor(self.order, part.registration) for part in self.all_parts)
        return any(
            is_wrongly_marked_paid(invoice, charged.paid_for(invoice, self.open_invoices) + refunded_minor)
            for invoice in self.open_invoices
        )

    def _compute_charges(self, language: str) -> tuple[InvoiceCharges, InvoiceCharges]:
        as_sample = self.registration.has_sample_invoice
        return self._combine(
            charged_to(self.order, part.cached_event.event, part.registration, language, as_sample=as_sample)
            for part in self.all_parts
        )

    def _combine(self, charges_by_part: Iterable[InvoiceCharges]) -> tuple[InvoiceCharges, InvoiceCharges]:
        """Return the charges of the billing registration, and the combined charges of all other parts."""
        billing_charges, *others = charges_by_part
        combined = InvoiceCharges()
        for part, charged in zip(self.parts.others, others, strict=True):
            lines = tuple(self._to_shared_invoice_line(line, part) for line in charged.lines)
            paid_by_ticket = tuple((part.numbers[number], minor) for number, minor in charged.paid_by_ticket)
            combined = combined.plus(InvoiceCharges(lines, charged.paid_minor, paid_by_ticket))
        return billing_charges, combined

    def _to_shared_invoice_line(self, line: InvoiceLine, part: Part) -> InvoiceLine:
        """Convert another part's line for the shared invoice: renumber its tickets and add its occurrence."""
        event = part.cached_event.event
        return replace(
            line,
            ticket_numbers=tuple(part.numbers[number] for number in line.ticket_numbers),
            day=UNSET if event.id == self.cached_event.event.id else event.spec.planned_start[:_DATE_CHARS],
            undated=not event.spec.has_date() or UNSET,
            event=event.id,
        )


def orders_of(registration: Registration) -> list[str]:
    """Return the ids of all orders that concern a registration, starting with the current holder's order.

    If Ada transfers her ticket to Bob, its price stays in her order, and what Bob adds goes into his.
    """
    account = registration.account
    if account is UNSET:
        others = [charged_order(registration)]
    else:
        others = [*(charge.order for charge in account.charges), *(buyer.order for buyer in account.buyers)]
    return list(dict.fromkeys([order_of(registration), *others, *invoiced_orders(registration)]))


class Bills:
    def __init__(self, finder: OrderFinder) -> None:
        self.finder = finder

    async def load(self, registration: Registration, order: str) -> Bill:
        """Load the bill of `order`, which must be one of the registration's orders."""
        return Bill(order, await self.finder.parts(registration, order))

    async def is_invoiced_elsewhere(self, registration: Registration) -> bool:
        """Whether another registration has an open or requested invoice for this holder's order."""
        if not registration.has_price():
            return False
        order = order_of(registration)
        billing = (await self.finder.parts(registration, order)).billing.registration
        return billing.id != registration.id and is_invoiced(billing, order)
