"""The invoice section of a registration's page: it lists the issued documents, and has the form to request an
invoice. A booking of several occurrences has one invoice, which belongs to its first registration."""

from __future__ import annotations

from functools import partial
from typing import Any

import msgspec
from msgspec import UNSET

from veltrix.domain.commands import IssueInvoice
from veltrix.invoices.content import ADDRESS_FIELDS, InvoiceParty, lacks_address
from veltrix.invoices.e_invoice import has_electronic
from veltrix.invoices.issuing import InvoiceService
from veltrix.invoices.transferred_tickets import cancelled, is_for_giver
from veltrix.registrations.actions import RegistrationAccess, RegistrationOperations
from veltrix.schemas.countries import country_options
from veltrix.schemas.registration_requests import BUYER_FIELDS, Buyer
from veltrix.site.common.forms import is_decided
from veltrix.site.common.pages import Pages
from veltrix.site.registration.registration_page import RegistrationRenderer
from veltrix.texts import texts
from veltrix.web.authorization import Audience
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpRequest, HttpResponse


class InvoicePages:
    def __init__(
        self,
        pages: Pages,
        registrations: RegistrationOperations,
        registration_pages: RegistrationRenderer,
        invoices: InvoiceService,
    ) -> None:
        self._pages = pages
        self._registrations = registrations
        self._registration_pages = registration_pages
        self._invoices = invoices

    @html_page("GET", "/r/{link}/invoice", "invoicePage", Audience.EVERYBODY)
    async def redirect_to_registration(self, request: HttpRequest) -> HttpResponse:
        """The form's URL was opened with GET: redirect to the registration."""
        return self._pages.redirect(request, f"/r/{request.params['link']}")

    @html_page("POST", "/r/{link}/invoice", "invoiceForm", Audience.CONTACT)
    async def issue(self, request: HttpRequest) -> HttpResponse:
        """Issue an invoice to the buyer named in the form."""
        values, subject = await self._pages.read_registration_form(request)
        page_subject, subject = subject, await self._invoices.together.first(subject, None)
        identity = self._pages.request(subject, "invoice", values)
        buyer = Buyer(**{name: values.get(name, "").strip() for name in BUYER_FIELDS})

        async def submit(command: IssueInvoice) -> HttpResponse:
            content = msgspec.json.encode(buyer).decode()
            return await self._pages.submit_and_redirect(request, subject, identity, command, content)

        try:
            await self._invoices.write(subject, buyer, self._pages.language(request), submit)
        except Problem as problem:
            if is_decided(problem):
                page_subject = await self._registrations.resolve_for_page(request)
            form_values = {f"buyer.{name}": getattr(buyer, name) for name in BUYER_FIELDS}
            return await self._registration_pages.page(
                request, page_subject, problem=problem, typed=form_values
            )
        return self._pages.redirect(request, f"/r/{page_subject.link}", "&done=invoice#invoice")


class InvoicePart:
    """The part of the registration's page that shows its invoices."""

    def __init__(self, pages: Pages, invoices: InvoiceService) -> None:
        self._pages = pages
        self._invoices = invoices

    async def part(self, request: HttpRequest, subject: RegistrationAccess) -> dict[str, Any] | None:
        """The template data: the invoices, and a form if there is something to pay for. None without the
        organizer's invoice details, or if there is nothing to show."""
        subject = await self._invoices.together.first(subject, None)
        registration, language = subject.registration, self._pages.language(request)
        paid_minor = 0 if registration.payment is UNSET else registration.payment.paid_minor
        has_costs = registration.invoices or registration.total_minor() or paid_minor
        if subject.seat is not None or not (has_costs or await self._invoices.total_minor(subject)):
            return None
        try:
            details = await self._invoices.details.of(subject.entry.event.organizer)
        except Problem:
            return None
        written = [
            (invoice, content)
            for invoice, content in await self._invoices.of_holder(registration)
            if content is not None
        ]
        holder_invoices = [(invoice, content) for invoice, content in written if not is_for_giver(invoice)]
        buyer = (
            holder_invoices[-1][1].buyer
            if holder_invoices
            else await self._invoices.requested_buyer(registration)
        )
        part = {
            "t": texts(language, "invoices")["page"],
            "receipt": details.receipts,
            "is_practice": await self._invoices.practises(subject),
            "is_wished": registration.invoice_wish is not UNSET,
            "is_unpaid": details.receipts and await self._invoices.together.is_unpaid(registration),
            "written": written,
            "standing": await self._invoices.together.standing(registration),
            "incomplete": next(
                (invoice for invoice, content in holder_invoices[-1:] if lacks_address(invoice, content)),
                None,
            ),
            "void": cancelled(invoice for invoice, _ in written),
            "electronic": has_electronic,
            "may_ask": await self._invoices.may_ask(subject),
            "is_too_late": await self._invoices.is_too_late(subject),
            "fields": [
                name
                for name in BUYER_FIELDS
                if name != "country" and not (details.receipts and name in ("vat_id", "order"))
            ],
            "known": buyer or InvoiceParty("", country=details.country),
            "countries": partial(country_options, language),
            "needed": ADDRESS_FIELDS if await self._invoices.needs_address(subject) else (),
        }
        visible_keys = ("written", "may_ask", "is_practice", "is_wished", "is_unpaid", "is_too_late")
        return part if any(part[name] for name in visible_keys) else None
