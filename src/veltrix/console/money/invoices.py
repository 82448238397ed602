"""The pages of invoices: who writes them, what their numbers begin with, their files, and a month's books."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import UTC, date, datetime
from typing import Any, Final
from urllib.parse import quote

from msgspec.structs import asdict

from veltrix.console.common.confirmation import ask, confirmed
from veltrix.console.common.events import best, event_of, names_of
from veltrix.console.common.forms import new_key
from veltrix.console.common.invoice_details import document_words
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.domain import limits
from veltrix.formatting.formats import format_day
from veltrix.formatting.postal_addresses import needs_postcode
from veltrix.invoices.content import Profile
from veltrix.invoices.issuer import InvoiceDetails
from veltrix.invoices.profiles import FRENCH_VAT_PERCENTS, missing_for
from veltrix.organizers.bulk.job_operations import JobPage, OpenInvoice
from veltrix.payments.bank.unmatched_payments import is_of_month
from veltrix.ports.access import Scope
from veltrix.schemas.countries import country_names
from veltrix.schemas.registration_requests import BUYER_FIELDS
from veltrix.web.problems import FieldFault, Problem, invalid_body
from veltrix.web.requests import HttpResponse, Sendable
from veltrix.web.url_repair import lenient_query

_DETAILS: Final = "/v1/invoice-details"
_SWITCHES: Final = ("receipts", "deductible")
_TEXTS: Final = (
    *("name", "street", "postal_code", "city", "country", "vat_id", "tax_number", "registration", "email"),
    *("exempt", "note", "contact", "phone", "late_penalty", "region"),
)
_PROFILES: Final = {"DE": Profile.XRECHNUNG, "FR": Profile.FRANCE}
"""By the seller's country."""
_ADDRESS: Final = re.compile(r"(?P<street>.+), *(?P<postal_code>\d{4,5}) (?P<city>[^,]+)")
_JOBS: Final = 50
"""Of the latest jobs, the page shows the newest one that wrote books."""
_MONTHS: Final = 24
_FORMS: Final = ("pdf", "xml")


class InvoicePages:
    """Handlers of these pages."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/invoices", "invoices", Scope.READ)
    @signed_in
    async def show(self, visitor: Visitor) -> HttpResponse:
        """The organizer's data, and the books."""
        return await self._page(visitor, await self._details(visitor) or await _seller_of_branding(visitor))

    @console_page("POST", "/invoices", "saveInvoices", Scope.ADMIN)
    @signed_in
    async def save(self, visitor: Visitor) -> HttpResponse:
        """Save the data, or write the books of a month."""
        fields = await visitor.form()
        try:
            if fields.get("action") in ("archive", "workbook"):
                order = {"month": fields.get("month", ""), "files": fields["action"] == "archive"}
                if not confirmed(fields) and (
                    count := await _open_questions(visitor, fields.get("month", ""))
                ):
                    waiting = visitor.text["invoices"]["open_questions"].format(count=count)
                    return ask(visitor, None, fields, "books_with_questions", 0, who=waiting)
                await visitor.api.post("/v1/invoice-books", order)
                return visitor.go("/console/invoices#books")
            body: dict[str, Any] = {name: fields.get(name, "").strip() for name in _TEXTS}
            if not body["exempt"] and "receipts" not in fields and (ticket := await _untaxed(visitor)):
                reason = visitor.text["invoices"]["exempt_needed"].format(ticket=ticket)
                return await self._page(visitor, fields, invalid_body(), {"exempt": reason})
            begins_receipts = "receipts" in fields and "receipts" not in await self._details(visitor)
            if begins_receipts and (ticket := await _taxed(visitor)):
                reason = visitor.text["invoices"]["vat_entered"].format(ticket=ticket)
                return await self._page(visitor, fields, invalid_body(), {"receipts": reason})
            if "receipts" not in fields and _lacks_postcode(body):
                raise invalid_body(FieldFault("/postal_code", "missing"))
            await visitor.api.ask("PUT", _DETAILS, body | {name: name in fields for name in _SWITCHES})
        except Problem as problem:
            of_books = "month" in fields
            return await self._page(visitor, await self._details(visitor) if of_books else fields, problem)
        return visitor.go("/console/invoices", "saved")

    @console_page("GET", "/invoices/books/{job}", "invoiceBooks", Scope.ADMIN)
    @signed_in
    async def books(self, visitor: Visitor) -> Sendable:
        """The file with the books."""
        return await visitor.api.send("GET", f"/v1/jobs/{quote(visitor.call.params['job'])}/file")

    @console_page(
        "GET", "/events/{event}/people/{registration}/invoices/{invoice}/{form}", "invoiceFile", Scope.READ
    )
    @signed_in
    async def file(self, visitor: Visitor) -> Sendable:
        """An invoice as PDF or XML."""
        given = visitor.call.params
        if given["form"] not in _FORMS:
            raise Problem("not_found")
        path = f"{_registration(visitor)}/invoices/{quote(given['invoice'])}"
        return await visitor.api.send("GET", f"{path}/{given['form']}")

    @console_page("GET", "/events/{event}/people/{registration}/invoices", "writeInvoice", Scope.WRITE)
    @signed_in
    async def ask(self, visitor: Visitor) -> HttpResponse:
        """The form for an invoice, with the buyer of the order's last one."""
        listed = await visitor.api.get(f"{_registration(visitor)}/invoices")
        order = _chosen_order(visitor) or listed["order"]
        documents = [document for document in listed["items"] if document["order"] == order]
        return await self._form(visitor, (documents[-1]["buyer"] if documents else None) or {})

    @console_page("POST", "/events/{event}/people/{registration}/invoices", "writeInvoiceForm", Scope.WRITE)
    @signed_in
    async def write(self, visitor: Visitor) -> HttpResponse:
        """Write the invoice."""
        fields = await visitor.form()
        buyer = {name: value for name in BUYER_FIELDS if (value := fields.get(name, "").strip())}
        try:
            path = f"{_registration(visitor)}/invoices"
            await visitor.api.post(
                path, {"buyer": buyer, "order": _chosen_order(visitor)}, key=fields.get("key", "")
            )
        except Problem as problem:
            return await self._form(visitor, fields, problem)
        return visitor.go(_person(visitor), "saved")

    async def _form(self, visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
        event, view = await event_of(visitor), await visitor.api.get(_registration(visitor))
        if view["registration"]["event"] != event["id"] or view["contact"] is None:
            raise Problem("unknown_registration")
        listed = await visitor.api.get(f"{_registration(visitor)}/invoices")
        receipts = listed["receipts"]
        return visitor.page(
            "write_invoice.html",
            problem,
            i=document_words(visitor, receipts=receipts),
            receipts=receipts,
            xrechnung=listed["xrechnung"],
            event=event,
            person=_person(visitor),
            who=view["contact"]["name"],
            key=new_key(visitor),
            fields=fields,
            faults=_faults(visitor, problem),
            countries=country_names(visitor.language),
        )

    @console_page("GET", "/events/{event}/invoice-numbers", "invoiceNumbers", Scope.WRITE)
    @signed_in
    async def numbers(self, visitor: Visitor) -> HttpResponse:
        """What the numbers of the event's invoices begin with."""
        prefix = await visitor.api.get(f"/v1/events/{visitor.call.params['event']}/invoice-prefix")
        return await self._numbers(visitor, prefix)

    @console_page("POST", "/events/{event}/invoice-numbers", "saveInvoiceNumbers", Scope.WRITE)
    @signed_in
    async def save_numbers(self, visitor: Visitor) -> HttpResponse:
        """Choose another beginning."""
        fields, event = await visitor.form(), visitor.call.params["event"]
        prefix = {"prefix": fields.get("prefix", "").strip()}
        try:
            await visitor.api.ask("PUT", f"/v1/events/{event}/invoice-prefix", prefix)
        except Problem as problem:
            return await self._numbers(visitor, prefix, problem)
        return visitor.go(f"/console/events/{event}/invoice-numbers", "saved")

    @staticmethod
    async def _numbers(visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
        return visitor.page(
            "invoice_numbers.html",
            problem,
            event=await event_of(visitor),
            fields=fields,
            faults=_faults(visitor, problem),
        )

    @staticmethod
    async def _details(visitor: Visitor) -> Fields:
        """The data as the form has it; empty before it was entered."""
        try:
            details: dict[str, Any] = await visitor.api.get(_DETAILS)
        except Problem as problem:
            if problem.code != "no_invoice_details":
                raise
            return {}
        return {name: value for name, value in details.items() if value}

    @staticmethod
    async def _with_names(visitor: Visitor, unpaid: list[OpenInvoice]) -> list[dict[str, Any]]:
        """Open invoices with the people who owe them, and the day until which."""
        people: dict[str, list[str]] = {}
        for invoice in unpaid:
            people.setdefault(invoice.event, []).append(invoice.registration)
        names: dict[str, str | None] = {}
        for event, some in people.items():
            names |= await names_of(visitor, event, some)
        return [
            asdict(invoice)
            | {
                "name": names.get(invoice.registration),
                "day": invoice.due and format_day(date.fromisoformat(invoice.due), visitor.language),
            }
            for invoice in unpaid
        ]

    async def _page(
        self, visitor: Visitor, fields: Fields, problem: Problem | None = None, faults: Fields | None = None
    ) -> HttpResponse:
        may_save = visitor.api.may(Scope.ADMIN)
        jobs = (await visitor.api.read(JobPage, "/v1/jobs", limit=_JOBS)).items if may_save else []
        books = next((job for job in jobs if job.kind == "invoice_books"), None)
        unpaid = [] if books is None else books.open_invoices or []
        now = datetime.fromtimestamp(self.console.clock.now_ms() / 1000, UTC)
        months = [divmod(now.year * 12 + now.month - 1 - back, 12) for back in range(_MONTHS)]
        saved = await self._details(visitor)
        receipts = "receipts" in saved
        profile = None if receipts else _PROFILES.get(saved.get("country", ""))
        seller = InvoiceDetails(**{name: saved.get(name, "") for name in _TEXTS}).seller  # type: ignore[arg-type] # only texts
        return visitor.page(
            "invoices.html",
            problem,
            i=document_words(visitor, receipts=receipts),
            taxed=await _taxed(visitor) if receipts and may_save else "",
            foreign_vat=await _ticket(visitor, _has_foreign_vat, "draft", "open")
            if profile is Profile.FRANCE and may_save
            else "",
            invoice_profile=profile,
            missing=missing_for(profile, seller) if profile else [],
            fields=fields,
            faults=faults or _faults(visitor, problem),
            countries=country_names(visitor.language),
            months=[f"{year}-{month + 1:02}" for year, month in months],
            books=books,
            unpaid=await self._with_names(visitor, unpaid),
            more_unpaid=len(unpaid) == limits.OPEN_INVOICES_LISTED,
            may_save=may_save,
        )


async def _open_questions(visitor: Visitor, month: str) -> int:
    """How many bank transfers of the month wait for a decision."""
    questions = (await visitor.api.get("/v1/payment-questions"))["items"]
    return sum(is_of_month(question["day"], question["created_at"], month) for question in questions)


def _lacks_postcode(seller: Fields) -> bool:
    """Whether the address needs a postcode and has none. The API takes it so, as released versions did."""
    return bool(seller["country"]) and needs_postcode(seller["country"]) and not seller["postal_code"]


async def _untaxed(visitor: Visitor) -> str:
    """A ticket that costs money and has no VAT, of an event that is not over; empty if there is none."""
    return await _ticket(visitor, lambda each: not each["tax_percent"], "draft", "open", "closed")


async def _taxed(visitor: Visitor) -> str:
    """A ticket with VAT that can still be sold; empty if there is none."""
    return await _ticket(visitor, _has_vat, "draft", "open")


def _has_vat(category: dict[str, Any]) -> bool:
    return any(each["tax_percent"] for each in (category, *category["tax_parts"]))


def _has_foreign_vat(category: dict[str, Any]) -> bool:
    percents = {float(part["tax_percent"] or 0) for part in (category, *category["tax_parts"])}
    return not percents <= FRENCH_VAT_PERCENTS


async def _ticket(visitor: Visitor, fits: Callable[[dict[str, Any]], bool], *states: str) -> str:
    """The name of a paid ticket that fits, with that of its event in one of these states; or empty."""
    for each in (await visitor.api.get("/v1/events", limit=limits.PAGE_MAX_ROWS))["items"]:
        for category in each["categories"] if each["status"] in states else ():
            if category["price"]["amount_minor"] and fits(category):
                return f"{best(category['title'], visitor)}, {best(each['title'], visitor)}"
    return ""


def _chosen_order(visitor: Visitor) -> str:
    return lenient_query(visitor.call.scope).get("order", "")


def _registration(visitor: Visitor) -> str:
    return f"/v1/registrations/{quote(visitor.call.params['registration'])}"


def _person(visitor: Visitor) -> str:
    given = visitor.call.params
    return f"/console/events/{given['event']}/people/{given['registration']}"


def _faults(visitor: Visitor, problem: Problem | None) -> Fields:
    found = {} if problem is None else visitor.faults(problem)
    return {name.rpartition("/")[2]: text for name, text in found.items()}


async def _seller_of_branding(visitor: Visitor) -> Fields:
    """Name and address from the opening of an event. An address of an unknown form stays in one field."""
    branding = await visitor.api.get("/v1/branding")
    address = _ADDRESS.fullmatch(branding["address"])
    return {"name": branding["name"]} | (address.groupdict() if address else {"street": branding["address"]})
