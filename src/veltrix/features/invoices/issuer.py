"""Stores what an organizer's invoices say about the seller: name, address, tax numbers and notes.

The API and the code that issues invoices see one `InvoiceDetails` object. It is stored as two records,
`_BasicDetails` and `_ExtraDetails`.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache
from typing import Annotated, Final, NamedTuple, TypeVar

import msgspec
from msgspec import Meta
from msgspec.structs import asdict

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.outcomes import Refusal
from veltrix.features.invoices.content import InvoiceParty, Profile
from veltrix.features.invoices.profiles import missing_for
from veltrix.formats.formatting.phone_numbers import parse_phone_number
from veltrix.formats.formatting.postal_addresses import PostalAddress, normalize_postcode
from veltrix.formats.formatting.vat_ids import parse_tax_number, parse_vat_id
from veltrix.foundation.records.brandings import INVOICE_DETAILS, INVOICE_DETAILS_ID, BrandingStore
from veltrix.foundation.records.cache import RecordCache
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.schemas.registration_requests import CountryCode, Line, check_postal_address
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.ports.access import Scope
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy

T = TypeVar("T")
_EXTRA_DETAILS_ID: Final = "profiles"
"""The id of the record that stores an organizer's `_ExtraDetails`."""


class BuyerForm(NamedTuple):
    """The settings that determine the fields of the invoice recipient's form. `country` is the seller's."""

    country: str
    receipts: bool
    """Whether the organizer issues receipts instead of tax invoices."""
    xrechnung: bool
    """Whether the seller can issue XRechnung, the e-invoice format of German public bodies."""


class _ExtraDetails(msgspec.Struct):
    """The other seller fields. A new field belongs here, because this record ignores unknown fields."""

    contact: str = ""
    phone: str = ""
    late_penalty: str = ""
    region: str = ""


class _BasicDetails(msgspec.Struct, forbid_unknown_fields=True):
    """Fields of `InvoiceDetails`. During an update, a process would refuse a record with another field."""

    name: Line
    street: Line = ""
    postal_code: Line = ""
    city: Line = ""
    country: CountryCode = ""
    vat_id: Line = ""
    tax_number: Line = ""
    registration: Line = ""  # the entry in a commercial register
    email: Line = ""
    exempt: Annotated[str, Meta(max_length=limits.INVOICE_NOTE_MAX_CHARS)] = ""
    note: Annotated[str, Meta(max_length=limits.INVOICE_NOTE_MAX_CHARS)] = ""
    receipts: bool = False
    deductible: bool = False


class InvoiceDetails(_BasicDetails):
    """The seller on your invoices. With `receipts`, people get receipts, which are not tax invoices. They
    still show VAT for tickets that have a `tax_percent`. Receipts need only `name`; invoices also `street`,
    `city`, `country`, and `vat_id` or `tax_number`.

    `exempt` is the exemption reason for tickets without tax, and `note` is printed below every invoice. With
    `deductible`, receipts show which part of the price is a donation.

    XRechnung needs `contact`, `phone`, `email` and `postal_code`. The French rules need `email`, and a SIREN
    in `registration` or `vat_id`.
    """

    contact: Line = ""
    phone: Line = ""
    late_penalty: Line = ""  # the penalty rate for late payment, which French invoices state
    region: Line = ""

    @property
    def buyer_form(self) -> BuyerForm:
        xrechnung = not self.receipts and not missing_for(Profile.XRECHNUNG, self.seller)
        return BuyerForm(self.country, self.receipts, xrechnung)

    @property
    def seller(self) -> InvoiceParty:
        """The seller on an invoice."""
        return InvoiceParty(
            self.name,
            self.street,
            normalize_postcode(self.postal_code, self.country),
            self.city,
            self.country,
            _printed_vat_id(self.vat_id, self.country),
            self.email,
            self.tax_number,
            self.registration,
            contact=self.contact,
            phone=self.phone,
            late_penalty=self.late_penalty,
            region=self.region,
        )


@lru_cache(maxsize=limits.BRANDINGS_CACHED)
def _printed_vat_id(stored: str, country: str) -> str:
    """Remove the label that old values may include. Cached, because each event page needs the seller."""
    return parse_vat_id(stored, country) or stored


_EXAMPLE: Final = {
    "name": "Harbour Society",
    "street": "Quay Street 1",
    "postal_code": "20457",
    "city": "Hamburg",
    "country": "DE",
    "vat_id": "DE123456788",
}


class InvoiceDetailsOperations:
    """Stores the seller's details, and provides them to the API and to the code that issues invoices."""

    def __init__(
        self,
        documents: Documents,
        clock: Clock,
        entropy: Entropy,
        signer: Signer,
        brandings: BrandingStore,
    ) -> None:
        self._brandings = brandings
        self._clock = clock
        self._basic_records = RecordStore(documents, signer, entropy, INVOICE_DETAILS, _BasicDetails)
        self._basic_cache = RecordCache(self._basic_records, clock, _BasicDetails(name=""))
        self._extra_records = RecordStore(documents, signer, entropy, INVOICE_DETAILS, _ExtraDetails)
        self._extra_cache = RecordCache(self._extra_records, clock, _ExtraDetails())

    async def offered(self, organizer: str) -> InvoiceDetails | None:
        """Return the details from a cache of a few seconds, or None if the organizer offers no invoices."""
        basic = await self._basic_cache.get(organizer, INVOICE_DETAILS_ID)
        if not basic.name:  # the cache's default, so nothing is saved
            return None
        return InvoiceDetails(
            **asdict(basic), **asdict(await self._extra_cache.get(organizer, _EXTRA_DETAILS_ID))
        )

    async def exist(self, organizer: str) -> bool:
        return await self._basic_records.get(organizer, INVOICE_DETAILS_ID) is not None

    async def postal_address(self, organizer: str) -> PostalAddress | None:
        """Return the seller's address, or None unless street, city and country are known."""
        if not await self.exist(organizer):
            return None
        address = (await self.load(organizer)).seller.address
        return address if address.street and address.city and address.country else None

    async def load(self, organizer: str) -> InvoiceDetails:
        """Return the organizer's details, bypassing the cache. Raises `Problem` if none are saved."""
        basic = await self._basic_records.get(organizer, INVOICE_DETAILS_ID)
        if basic is None:
            raise Problem("no_invoice_details")
        extra = await self._extra_records.get(organizer, _EXTRA_DETAILS_ID)
        return InvoiceDetails(**asdict(basic.value), **(asdict(extra.value) if extra else {}))

    @Operation(
        "GET",
        "/v1/invoice-details",
        "getInvoiceDetails",
        "Read your invoice details",
        ORGANIZER,
        scope=Scope.READ,
        returns="The details",
        problems=("no_invoice_details",),
    )
    async def read(self, organizer: str) -> InvoiceDetails:
        return await self.load(organizer)

    @Operation(
        "PUT",
        "/v1/invoice-details",
        "saveInvoiceDetails",
        "Save your invoice details",
        ORGANIZER,
        "Enables invoices. Invoices that were already issued do not change.",
        scope=Scope.ADMIN,
        example=_EXAMPLE,
        returns="The details",
    )
    async def save(self, organizer: str, body: InvoiceDetails) -> InvoiceDetails:
        body.phone = parse_phone_number(body.phone) or body.phone.strip()
        body.tax_number = parse_tax_number(body.tax_number)
        faults = [*check_postal_address("", body), *_check_required_fields(body)]
        if body.phone and not parse_phone_number(body.phone):
            faults.append(FieldFault("/phone", "answer_phone"))
        if faults:
            raise invalid_body(*faults)
        body.vat_id = parse_vat_id(body.vat_id, body.country) or ""
        now_ms = self._clock.now_ms()
        basic = _BasicDetails(**{name: getattr(body, name) for name in _BasicDetails.__struct_fields__})
        before = await self._basic_records.get(organizer, INVOICE_DETAILS_ID)
        await _replace(self._basic_records, organizer, INVOICE_DETAILS_ID, basic, now_ms)
        await self._brandings.sync_with_invoice_details(
            organizer, asdict(before.value) if before else {}, asdict(basic)
        )
        self._basic_cache.invalidate(organizer, INVOICE_DETAILS_ID)
        extra = _ExtraDetails(body.contact, body.phone, body.late_penalty, body.region)
        await _replace(self._extra_records, organizer, _EXTRA_DETAILS_ID, extra, now_ms)
        self._extra_cache.invalidate(organizer, _EXTRA_DETAILS_ID)
        return body


async def _replace(records: RecordStore[T], organizer: str, record_id: str, value: T, now_ms: int) -> None:
    """Create or overwrite a record. Raises `Problem` if another request writes it at the same time."""
    if not await records.put(organizer, record_id, await records.get(organizer, record_id), value, now_ms):
        raise Problem(Refusal.VERSION_CONFLICT.value, status=409)


def _check_required_fields(body: InvoiceDetails) -> Iterator[FieldFault]:
    """Yield a fault for each legally required field that is empty."""
    required = ["name"] if body.receipts else ["name", "street", "city", "country"]
    for name in required:
        if not getattr(body, name).strip():
            yield FieldFault(f"/{name}", "missing")
    if not body.receipts and not (body.vat_id.strip() or body.tax_number.strip()):
        yield FieldFault("/vat_id", "no_tax_number")
