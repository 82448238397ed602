"""The organizer's invoice settings, such as the seller's details, which apply to all invoices: the API
operations to read and save them, and their lookup for issuing invoices."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.outcomes import Refusal
from veltrix.invoices.content import InvoiceParty
from veltrix.ports.access import Scope
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy
from veltrix.records.cache import RecordCache
from veltrix.records.store import RecordStore
from veltrix.schemas.registration_requests import CountryCode, Line, check_postal_address
from veltrix.schemas.vat_ids import parse_vat_id
from veltrix.web.operations import ORGANIZER, BodySchema, Operation
from veltrix.web.problems import FieldFault, Problem, invalid_body
from veltrix.web.requests import HttpRequest, HttpResponse, json_response

_ID: Final = "details"


class InvoiceDetails(msgspec.Struct, forbid_unknown_fields=True):
    """Who writes your invoices. With `receipts`, people get receipts, which are no tax invoices.
    They show VAT all the same for tickets that have a `tax_percent`.

    `exempt` is why no tax is due for tickets without one, and `note` stands below every invoice. With
    `deductible`, receipts say which part of the price is a gift.
    """

    name: Line
    street: Line = ""
    postal_code: Line = ""
    city: Line = ""
    country: CountryCode = ""
    vat_id: Line = ""
    tax_number: Line = ""
    registration: Line = ""
    email: Line = ""
    exempt: Annotated[str, Meta(max_length=limits.INVOICE_NOTE_MAX_CHARS)] = ""
    note: Annotated[str, Meta(max_length=limits.INVOICE_NOTE_MAX_CHARS)] = ""
    receipts: bool = False
    deductible: bool = False

    @property
    def seller(self) -> InvoiceParty:
        """The seller on an invoice."""
        return InvoiceParty(
            self.name,
            self.street,
            self.postal_code,
            self.city,
            self.country,
            self.vat_id,
            self.email,
            self.tax_number,
            self.registration,
        )


_EXAMPLE: Final = {
    "name": "Harbour Society",
    "street": "Quay Street 1",
    "postal_code": "20457",
    "city": "Hamburg",
    "country": "DE",
    "vat_id": "DE123456788",
}
_decoder = msgspec.json.Decoder(InvoiceDetails)
_SHOWN: Final = {200: BodySchema(InvoiceDetails, meaning="The details")}


class InvoiceDetailsOperations:
    """Handlers of the details, and the details for those who write invoices."""

    def __init__(
        self, documents: Documents, clock: Clock, entropy: Entropy, settings: LiveSettings, signer: Signer
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._records = RecordStore(documents, signer, entropy, "invoice_details", InvoiceDetails)
        self._recent = RecordCache(self._records, clock, InvoiceDetails(""))

    async def offered(self, organizer: str) -> InvoiceDetails | None:
        """The details, at most some seconds old; None if people can get no invoices."""
        found = await self._recent.get(organizer, _ID)
        return found if found.name else None

    async def of(self, organizer: str) -> InvoiceDetails:
        """The organizer's details. Raises `Problem` no_invoice_details."""
        found = await self._records.get(organizer, _ID)
        if found is None:
            raise Problem("no_invoice_details")
        return found.value

    @Operation(
        "GET",
        "/v1/invoice-details",
        "getInvoiceDetails",
        "Read what stands on all your invoices",
        ORGANIZER,
        scope=Scope.READ,
        answers=_SHOWN,
        problems=("no_invoice_details",),
    )
    async def read(self, request: HttpRequest) -> HttpResponse:
        """The details."""
        request.query()
        return json_response(await self.of(request.organizer_key.organizer))

    @Operation(
        "PUT",
        "/v1/invoice-details",
        "saveInvoiceDetails",
        "Save what stands on all your invoices",
        ORGANIZER,
        "From then on, people can get invoices. Those that are written already stay as they are.",
        scope=Scope.ADMIN,
        body=(BodySchema(InvoiceDetails, example=_EXAMPLE),),
        answers=_SHOWN,
    )
    async def save(self, request: HttpRequest) -> HttpResponse:
        """Replace the details."""
        body = await request.json(_decoder, self._settings.current.body_max_bytes)
        if faults := [*check_postal_address("", body), *_missing(body)]:
            raise invalid_body(*faults)
        body.vat_id = parse_vat_id(body.vat_id, body.country) or ""
        organizer, now_ms = request.organizer_key.organizer, self._clock.now_ms()
        known = await self._records.get(organizer, _ID)
        if not await self._records.put(organizer, _ID, known, body, now_ms):
            raise Problem(Refusal.VERSION_CONFLICT.value, status=409)
        self._recent.invalidate(organizer, _ID)
        return json_response(body)


def _missing(body: InvoiceDetails) -> Iterator[FieldFault]:
    """What the law wants on an invoice."""
    wanted = ["name"] if body.receipts else ["name", "street", "city", "country"]
    for name in wanted:
        if not getattr(body, name).strip():
            yield FieldFault(f"/{name}", "missing")
    if not body.receipts and not (body.vat_id.strip() or body.tax_number.strip()):
        yield FieldFault("/vat_id", "no_tax_number")
