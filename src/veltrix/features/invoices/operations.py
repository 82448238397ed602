"""API operations on the invoices of a registration: issue one, list them, and download them as PDF or XML.

Invoices belong to orders, and a registration usually has one order. But if Ada transfers her ticket to Bob
and Bob adds a dinner, it has two: Ada's for the ticket and Bob's for the dinner. Each order has a `Bill`,
with its current charges and its documents (invoices and credit notes). Through their secret links, Ada and
Bob see only their own bill; the organizer sees both.

In the handlers, `access` holds the registration named in the path, with the caller's permissions.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from http import HTTPStatus
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import IssueInvoice
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import Invoice
from veltrix.domain.outcomes import Refusal
from veltrix.features.invoices.bills import Bill
from veltrix.features.invoices.branding import load_invoice_brandings
from veltrix.features.invoices.content import InvoiceTexts, buyer_of, lacks_address
from veltrix.features.invoices.e_invoice import has_electronic
from veltrix.features.invoices.issuing import InvoiceService, OrderDocument
from veltrix.features.invoices.layout import electronic_of, render_input_of
from veltrix.features.invoices.pdf import BrandingData, InvoiceRenderInput, render_pdfs
from veltrix.features.organizers.images import ImageOperations
from veltrix.features.printing.typesetting import PDF, pdf_response
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.schemas.registration_requests import Buyer
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.disconnects import cancel_on_disconnect
from veltrix.foundation.web.operations import (
    PUBLIC,
    REGISTRATION_CHANGE_ERRORS,
    REGISTRATION_READ_ERRORS,
    BodySchema,
    Operation,
)
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, attachment
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.queries import Queries

_XML: Final = "application/xml"


class InvoiceIn(msgspec.Struct, forbid_unknown_fields=True):
    """Issue an invoice. Without a `buyer`, it is addressed to whoever placed the order. After a ticket
    transfer a registration has several orders; then an organizer can choose the `order`."""

    buyer: Buyer = msgspec.field(default_factory=Buyer)
    order: Annotated[str, msgspec.Meta(max_length=64)] = ""


class InvoiceOut(msgspec.Struct):
    """An invoice or a credit note. `id` is its position among the event's invoices, and `number` the printed
    number.

    `about` is the number of the document that it cancels or replaces. `receipt`: it is not a tax invoice.
    `electronic`: there is an XML file too. It is deleted after `kept_until`; then `buyer` is null, and there
    are no files. `settled`: it was issued with an amount due, which has been paid. `lacks_address`: it needs
    the buyer's address and has none; reissue it with the address. `practice`: the order was paid in test
    mode, so this is a sample of its current charges, with the id 0, which no accounting export includes.
    `unreadable`: `buyer` is null before `kept_until`, because the encryption key is missing. The operator may
    recover it from a backup.
    """

    id: int
    number: str
    cancels: bool
    date: str
    total_minor: int
    currency: str
    about: str | None
    buyer: Buyer | None
    receipt: bool
    electronic: bool
    kept_until: str
    settled: bool
    lacks_address: bool
    outdated: bool  # the invoice no longer matches the order, and awaits its correction
    order: str
    test_mode: bool = msgspec.field(name="practice")
    unreadable: bool
    valid: bool


class InvoiceList(msgspec.Struct):
    """The documents of each order, the oldest first: a link lists its own order, and an organizer all orders
    of the registration. `may_ask`: the holder can get an invoice themselves now.

    A new invoice would be for `order`: the holder's order or, if that has no charges, the original buyer's.
    `total_minor` would be its total; 0 if there is nothing to pay for. `needs_address`: it needs the buyer's
    address. `receipts`: it would be a receipt. `xrechnung`: with a `leitweg_id`, it would be an XRechnung.
    """

    items: list[InvoiceOut]
    may_ask: bool
    total_minor: int
    needs_address: bool
    receipts: bool
    order: str
    xrechnung: bool
    idempotency_key: str | UnsetType = UNSET
    next_cursor: str | None = None
    requested_buyer: Buyer | UnsetType = UNSET


_EXAMPLE: Final = {
    "buyer": {
        "name": "Example Engines Ltd",
        "street": "1 Example Road",
        "postal_code": "N1 1AA",
        "city": "London",
        "country": "GB",
        "order": "PO 7781",
    }
}


class InvoiceOperations:
    def __init__(
        self,
        queries: Queries,
        settings: LiveSettings,
        brandings: BrandingStore,
        registrations: RegistrationOperations,
        invoices: InvoiceService,
        images: ImageOperations,
        isolation: Isolation,
    ) -> None:
        self._queries = queries
        self._settings = settings
        self._brandings = brandings
        self._registrations = registrations
        self._invoices = invoices
        self._images = images
        self._isolation = isolation
        self._active_renders = 0

    @Operation(
        "POST",
        "/v1/registrations/{ref}/invoices",
        "writeInvoice",
        "Issue an invoice",
        PUBLIC,
        "If the buyer's details differ, the current invoice is cancelled and reissued. Later cancellations "
        "and refunds correct the invoice automatically.",
        scope=Scope.WRITE,
        open_to=Audience.CONTACT | Audience.FORMER_HOLDER,
        if_match=True,
        example=_EXAMPLE,
        returns="The invoices",
        problems=(
            *REGISTRATION_CHANGE_ERRORS,
            Refusal.ORGANIZER_MUST_CHANGE,
            Refusal.PAYMENT_REFUSED,
            Refusal.EVENT_ENDED,
            "no_invoice_details",
            "practice_invoice",
            "receipt_unpaid",
            "too_many_invoices",
            "person_erased",
            "too_many_mails",
            "upgrade_in_progress",
        ),
    )
    async def issue_invoice(
        self, request: HttpRequest, body: InvoiceIn, access: RegistrationAccess
    ) -> InvoiceList:

        request.is_dry_run = True  # the audit log omits a request that repeats the open invoice

        async def submit(billing: RegistrationAccess, command: IssueInvoice) -> None:
            """Send the command to the registration that stores the order's invoices (`billing`)."""
            request.is_dry_run = False
            # A retry is recognized by a hash of its body. Omit an empty `order`, so that the hash is the same
            # as in releases without that field.
            fingerprinted_body = body if body.order else {"buyer": body.buyer}
            response = await self._registrations.submit_action(
                request, "invoices", billing, command, fingerprinted_body
            )
            if response.status == HTTPStatus.ACCEPTED:  # the command is queued, with no result yet
                raise Problem("unavailable").retry_after(1)

        bills = await self._invoices.bills_for(access, request.key)
        bill = _default_bill([bill for bill in bills if body.order in ("", bill.order)])
        await self._invoices.write(access, bill, body.buyer, request.language, submit)
        # Reload the registration, so that the response includes the new invoice.
        access.registration = await self._queries.registration(access.registration.id) or access.registration
        return await self._list(request, access)

    @Operation(
        "GET",
        "/v1/registrations/{ref}/invoices",
        "listInvoices",
        "List the invoices of a registration",
        PUBLIC,
        scope=Scope.READ,
        open_to=Audience.CONTACT | Audience.FORMER_HOLDER,
        returns="The invoices",
        problems=REGISTRATION_READ_ERRORS,
    )
    async def list(self, request: HttpRequest, access: RegistrationAccess) -> InvoiceList:
        return await self._list(request, access)

    @Operation(
        "GET",
        "/v1/registrations/{ref}/invoices/{invoice}/pdf",
        "getInvoiceFile",
        "Get an invoice as PDF",
        PUBLIC,
        "PDF/A-3 with the electronic invoice inside (Factur-X, ZUGFeRD).",
        scope=Scope.READ,
        open_to=Audience.CONTACT | Audience.FORMER_HOLDER,
        answers={200: BodySchema(None, PDF, "The invoice")},
        problems=(*REGISTRATION_READ_ERRORS, "unknown_file", "overloaded"),
    )
    async def download_pdf(self, request: HttpRequest) -> HttpResponse:
        """Render the PDF. Concurrent renders are limited, so that they cannot crowd out registrations."""
        event, invoice, texts = await self._find_document(request)
        if self._active_renders >= limits.TICKET_FILES_AT_ONCE:
            raise Problem("overloaded").retry_after(5)
        self._active_renders += 1
        try:
            render_inputs = [render_input_of(invoice, texts)]
            brandings = await self.load_brandings(event, render_inputs)
            (pdf,) = await cancel_on_disconnect(
                request, render_pdfs(self._isolation, brandings, render_inputs)
            )
        finally:
            self._active_renders -= 1
        return pdf_response(pdf, invoice.name)

    @Operation(
        "GET",
        "/v1/registrations/{ref}/invoices/{invoice}/xml",
        "getElectronicInvoice",
        "Get an invoice as XML",
        PUBLIC,
        "The electronic invoice alone: EN 16931 or XRechnung, as Cross Industry Invoice.",
        scope=Scope.READ,
        open_to=Audience.CONTACT | Audience.FORMER_HOLDER,
        answers={200: BodySchema(None, _XML, "The electronic invoice")},
        problems=(*REGISTRATION_READ_ERRORS, "unknown_file", "no_electronic_invoice"),
    )
    async def download_xml(self, request: HttpRequest) -> HttpResponse:
        """The electronic invoice."""
        _, invoice, texts = await self._find_document(request)
        xml = electronic_of(invoice, texts)
        if xml is None:
            raise Problem("no_electronic_invoice")
        return HttpResponse(200, xml, [attachment(f"{invoice.name}.xml")], _XML.encode())

    async def load_brandings(self, event: Event, documents: Iterable[InvoiceRenderInput]) -> BrandingData:
        """Load the logos and colours of these invoices of an event."""
        return await load_invoice_brandings(self._brandings, self._images.content, event, documents)

    async def _list(self, request: HttpRequest, access: RegistrationAccess) -> InvoiceList:
        service = self._invoices
        retention_years = self._settings.current.invoice_years
        bills = await service.bills_for(access, request.key)
        today = service.today()
        default_bill = _default_bill(bills)
        items_by_number = dict[str, InvoiceOut]()
        # List the default bill last.
        for bill in sorted(bills, key=lambda bill: bill is default_bill):
            for document in await service.documents(bill):
                items_by_number[document.invoice.name] = _invoice_out(bill, document, retention_years, today)
        own_bill = next((bill for bill in bills if bill.order == access.order), None)
        details = await service.details.offered(access.cached_event.event.organizer)
        requested = None
        if default_bill is not None and default_bill.has_pending_request:
            requested = await service.current_texts(default_bill)
        return InvoiceList(
            [*items_by_number.values()],
            may_ask=own_bill is not None and await service.buyer_may_request(access, own_bill),
            total_minor=0 if default_bill is None else default_bill.total_minor,
            needs_address=default_bill is not None and await service.needs_address(default_bill),
            receipts=details is not None and details.receipts,
            order=access.order if default_bill is None else default_bill.order,
            xrechnung=details is not None and details.buyer_form.xrechnung,
            requested_buyer=UNSET if requested is None else buyer_of(requested),
        )

    async def _find_document(self, request: HttpRequest) -> tuple[Event, Invoice, InvoiceTexts]:
        """Return the document that the path names by id or by printed number. Raises `Problem`.

        The number is accepted because documents of different events can have the same id.
        """
        access = await self._registrations.resolve(request)
        for bill in await self._invoices.bills_for(access, request.key):
            for invoice, texts, _, event in await self._invoices.documents(bill):
                if request.params["invoice"] in (str(invoice.number), invoice.name) and texts is not None:
                    return event, invoice, texts
        raise Problem("unknown_file")


def _default_bill(bills: Sequence[Bill]) -> Bill | None:
    """Return the bill to invoice by default, preferring one with charges and then one with documents."""
    return max(bills, key=lambda bill: (bill.total_minor > 0, bool(bill.documents)), default=None)


def _invoice_out(bill: Bill, document: OrderDocument, retention_years: int, today: str) -> InvoiceOut:
    invoice, texts, registration, _ = document
    is_current = invoice in bill.open_invoices
    is_outdated = is_current and bill.is_outdated()
    kept_until = registration.kept_until(invoice, retention_years)
    return InvoiceOut(
        id=invoice.number,
        number=invoice.name,
        cancels=invoice.cancels is True,
        date=invoice.date,
        total_minor=invoice.total_minor(),
        currency=invoice.currency,
        about=None if invoice.about is UNSET else invoice.about,
        buyer=None if texts is None else buyer_of(texts),
        receipt=texts is not None and texts.receipt,
        electronic=texts is not None and has_electronic(invoice, texts),
        kept_until=kept_until,
        settled=invoice in bill.settled_invoices(),
        lacks_address=is_current and texts is not None and lacks_address(invoice, texts),
        outdated=is_outdated,
        order=bill.order,
        test_mode=invoice.is_test_mode,
        unreadable=texts is None and not invoice.is_test_mode and today <= kept_until,
        valid=is_current,
    )
