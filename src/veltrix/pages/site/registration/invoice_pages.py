"""The invoice dialog of a registration's page: it lists the documents of the reader's own order, and has the
form to request an invoice.

A `Bill` holds an order's current charges and its issued documents (invoices and credit notes). A buyer comes
with a secret link instead of an API key, and sees at most one bill.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Any

import msgspec
from msgspec import UNSET

from veltrix.domain.commands import IssueInvoice
from veltrix.domain.orders.registration import Invoice
from veltrix.domain.rules.billing import awaits_invoice_address
from veltrix.features.invoices.content import ADDRESS_FIELDS, InvoiceParty, InvoiceTexts, lacks_address
from veltrix.features.invoices.e_invoice import has_electronic
from veltrix.features.invoices.issuer import BuyerForm
from veltrix.features.invoices.issuing import InvoiceService
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.formats.texts import texts
from veltrix.foundation.schemas.registration_requests import BUYER_FIELDS, Buyer
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.forms import is_decided
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.registration.registration_page import RegistrationRenderer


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

    @html_page("POST", "/r/{link}/invoice", "invoiceForm", Audience.CONTACT | Audience.FORMER_HOLDER)
    async def issue(self, request: HttpRequest) -> HttpResponse:
        """Issue an invoice to the buyer named in the form."""
        values, access = await self._pages.read_registration_form(request)
        buyer = Buyer(**{name: value for name in BUYER_FIELDS if (value := values.get(name, "").strip())})

        # `write` calls this with the registration that stores the invoice, since a bill may span several.
        async def submit(billing: RegistrationAccess, command: IssueInvoice) -> HttpResponse:
            identity = self._pages.request(billing, "invoice", values)
            content = msgspec.json.encode(buyer)
            return await self._pages.submit_and_redirect(
                request, billing, identity, command, content.decode()
            )

        try:
            bill = next(iter(await self._invoices.bills_for(access, key=None)), None)
            await self._invoices.write(access, bill, buyer, self._pages.language(request), submit)
        except Problem as problem:
            if is_decided(problem):
                access = await self._registrations.resolve_for_page(request)
            form_values = {f"buyer.{name}": getattr(buyer, name) or "" for name in BUYER_FIELDS}
            return await self._registration_pages.dialog(request, access, "invoice", problem, form_values)
        return self._pages.redirect(request, f"/r/{access.link}", "&done=invoice")


class InvoicePart:
    """The part of the registration's page that shows its invoices."""

    def __init__(self, pages: Pages, invoices: InvoiceService) -> None:
        self._pages = pages
        self._invoices = invoices

    async def part(self, request: HttpRequest, access: RegistrationAccess) -> dict[str, Any] | None:
        """Return the template data of the invoice dialog: the issued documents, and the form to request an
        invoice.

        Return None if the link is for a single ticket (`access.ticket_number`), the organizer has not set up
        invoicing, or there is nothing to show.
        """
        registration = access.registration
        invoices = self._invoices
        if access.ticket_number is not None or not (
            registration.has_price() or registration.invoices or registration.booking
        ):
            return None
        invoicing_settings = await invoices.details.offered(access.cached_event.event.organizer)
        if invoicing_settings is None:
            return None
        bill = next(iter(await invoices.bills_for(access, key=None)), None)
        if bill is None or not (bill.documents or bill.total_minor):
            return None
        issued = [(invoice, content) for invoice, content, *_ in await invoices.documents(bill) if content]
        invoice_texts = await invoices.current_texts(bill)
        dialog = {
            "t": texts(self._pages.language(request), "invoices")["page"],  # the translated texts
            "receipt": invoicing_settings.receipts,
            "is_test_mode": await invoices.uses_test_money(access),
            # An invoice was requested at checkout, and is not issued yet.
            "is_wished": bill.has_pending_request and not bill.is_withheld,
            "is_address_lost": bill.has_pending_request and awaits_invoice_address(bill.registration),
            "is_unpaid": invoicing_settings.receipts and bill.is_unpaid,
            "written": issued,  # (document, content) pairs
            "outdated": bill.invoice if bill.is_outdated() else None,
            "settled": bill.settled_invoices(),
            "incomplete": invoice_texts
            and any(lacks_address(invoice, invoice_texts) for invoice in bill.open_invoices),
            "void": _fully_credited(document for document, _ in issued),
            # A function that tells whether a document also exists as an XML e-invoice.
            "electronic": has_electronic,
            "wants_form": "edit" in lenient_query(request.scope) or request.method == "POST" or not issued,
            "may_ask": await invoices.buyer_may_request(access, bill),
            "is_too_late": invoices.is_too_late(bill),
            "fields": _text_fields(invoicing_settings.buyer_form, invoice_texts),
            # The buyer's details with which the form is prefilled.
            "known": InvoiceParty("", country=invoicing_settings.country)
            if invoice_texts is None
            else invoice_texts.buyer,
            # The address fields that the buyer must fill in.
            "needed": ADDRESS_FIELDS if await invoices.needs_address(bill) else (),
        }
        if dialog["is_test_mode"] and not issued:
            return None
        visible_keys = ("written", "may_ask", "is_wished", "is_unpaid", "is_too_late")
        return dialog if any(dialog[name] for name in visible_keys) else None


def _text_fields(form: BuyerForm, invoice_texts: InvoiceTexts | None) -> list[str]:
    """Return the names of the buyer's text fields.

    `leitweg_id` is the routing id of a German public authority in the XRechnung e-invoice format.
    """
    fields = ["name", *ADDRESS_FIELDS, "region"]
    if not form.receipts:
        fields += ["vat_id", "order"]
    if form.xrechnung or (invoice_texts and invoice_texts.buyer.leitweg_id):
        fields.append("leitweg_id")
    return fields


def _fully_credited(documents: Iterable[Invoice]) -> set[str]:
    """Return the numbers of the invoices that credit notes have cancelled in full."""
    remaining_minor, credited = Counter[str](), set[str]()
    for document in documents:
        # `cancels` marks a credit note, and `about` is the number of the invoice that it credits.
        if document.cancels and document.about is not UNSET:
            remaining_minor[document.about] -= document.total_minor()
            credited.add(document.about)
        else:
            remaining_minor[document.name] += document.total_minor()
    return {name for name in credited if remaining_minor[name] <= 0}
