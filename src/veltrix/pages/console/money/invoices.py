"""Pages to issue and download an order's invoices, and to set an event's invoice number prefix."""

from __future__ import annotations

from typing import Final
from urllib.parse import quote

import msgspec

from veltrix.features.invoices.issuer import InvoiceDetailsOperations
from veltrix.features.invoices.number_prefixes import Prefix
from veltrix.features.invoices.operations import InvoiceList
from veltrix.features.tasks.kinds import TaskKind
from veltrix.features.tasks.operations import OpenTasks
from veltrix.foundation.schemas.registration_requests import BUYER_FIELDS
from veltrix.foundation.schemas.registration_responses import RegistrationView
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.confirmation import ask_confirmation
from veltrix.pages.console.common.events import read_event
from veltrix.pages.console.common.invoice_details import document_words
from veltrix.pages.console.common.origins import with_origin
from veltrix.pages.console.common.pages import (
    ConsolePages,
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.money.views import country_options, payments_page, person_page
from veltrix.ports.access import Scope

_FILE_FORMATS: Final = ("pdf", "xml")


class InvoicePages(PageGroup):
    def __init__(self, console: ConsolePages, details: InvoiceDetailsOperations) -> None:
        super().__init__(console)
        self._details = details

    @console_page(
        "GET", "/events/{event}/people/{registration}/invoices/{invoice}/{form}", "invoiceFile", Scope.READ
    )
    async def file(self, visitor: Visitor) -> Sendable:
        """An invoice as PDF or XML."""
        params = visitor.request.params
        if params["form"] not in _FILE_FORMATS:
            raise Problem("not_found")
        path = f"{_registration_path(visitor)}/invoices/{quote(params['invoice'])}"
        return await visitor.api.send("GET", f"{path}/{params['form']}")

    @console_page("GET", "/events/{event}/people/{registration}/invoices", "writeInvoice", Scope.WRITE)
    async def form(self, visitor: Visitor) -> HttpResponse:
        """The form for the buyer's address. Until invoices are set up, it leads to their setup."""
        is_set_up = await self._details.exist(visitor.member.organizer)
        if not is_set_up and visitor.api.may(Scope.ADMIN):
            return visitor.redirect(with_origin("/console/invoices", _person_path(visitor)))
        return await _invoice_dialog(visitor, None, is_set_up=is_set_up)

    @console_form("/events/{event}/people/{registration}/invoices", "writeInvoiceForm", Scope.WRITE)
    async def write(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        buyer = {name: value for name in BUYER_FIELDS if (value := fields.get(name, "").strip())}
        body = {"buyer": buyer, "order": visitor.query.get("order", "")}
        path = f"{_registration_path(visitor)}/invoices"
        with on_problem(_invoice_dialog, visitor, fields):
            before = await visitor.api.read(InvoiceList, path)
            after = await visitor.api.call(InvoiceList, "POST", path, body, key=fields.get("key", ""))
        return visitor.redirect(_person_path(visitor), "unchanged" if after == before else "saved")

    @console_page("GET", "/events/{event}/reissue-invoices", "askToReissueInvoices", Scope.WRITE)
    async def ask_to_reissue(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        overview = f"/console/events/{event.id}"
        for task in (await visitor.api.read(OpenTasks, "/v1/tasks", event=event.id)).tasks:
            if task.kind == TaskKind.WRONG_INVOICES:
                fields = {"key": visitor.new_key()}
                return ask_confirmation(
                    visitor, event, fields, "reissue_invoices", task.count, who=task.text, back_url=overview
                )
        return visitor.redirect(overview)

    @console_form("/events/{event}/reissue-invoices", "reissueInvoices", Scope.WRITE)
    async def reissue(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        await visitor.api.post(f"/v1/events/{visitor.event_id}/reissue-invoices", key=fields.get("key", ""))
        return visitor.redirect(payments_page(visitor), "invoices_reissued")

    @console_page("GET", "/events/{event}/invoice-numbers", "invoiceNumbers", Scope.WRITE)
    async def numbers(self, visitor: Visitor) -> HttpResponse:
        return await _numbers_dialog(visitor, (await visitor.api.read(Prefix, _prefix_path(visitor))).prefix)

    @console_form("/events/{event}/invoice-numbers", "saveInvoiceNumbers", Scope.WRITE)
    async def save_numbers(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        prefix = fields.get("prefix", "").strip()
        with on_problem(_numbers_dialog, visitor, prefix):
            await visitor.api.put(_prefix_path(visitor), {"prefix": prefix})
        return visitor.redirect(payments_page(visitor), "saved")


async def _invoice_dialog(
    visitor: Visitor, fields: Fields | None, problem: Problem | None = None, *, is_set_up: bool = True
) -> HttpResponse:
    """Render the invoice form, by default prefilled with the buyer of the last or requested invoice."""
    event = await read_event(visitor)
    view = await visitor.api.read(RegistrationView, _registration_path(visitor))
    if view.registration.event != event.id or view.contact is None:
        raise Problem("unknown_registration")
    invoices = await visitor.api.read(InvoiceList, f"{_registration_path(visitor)}/invoices")
    order = visitor.query.get("order") or invoices.order
    buyers = [document.buyer for document in invoices.items if document.order == order]
    if fields is None:
        fields = msgspec.to_builtins((buyers[-1] if buyers else invoices.requested_buyer) or {})
    return visitor.page(
        "write_invoice.html",
        problem,
        i=document_words(visitor, receipts=invoices.receipts),
        listed=invoices,
        is_set_up=is_set_up,
        replaces=bool(buyers),
        event=event,
        back=_person_path(visitor),
        who=view.contact.name,
        fields=fields,
        countries=country_options(visitor),
    )


async def _numbers_dialog(visitor: Visitor, prefix: str, problem: Problem | None = None) -> HttpResponse:
    return visitor.page(
        "invoice_numbers.html",
        problem,
        event=await read_event(visitor),
        back=payments_page(visitor),
        fields={"prefix": prefix},
    )


def _prefix_path(visitor: Visitor) -> str:
    return f"/v1/events/{visitor.event_id}/invoice-prefix"


def _registration_path(visitor: Visitor) -> str:
    return f"/v1/registrations/{quote(visitor.request.params['registration'])}"


def _person_path(visitor: Visitor) -> str:
    return person_page(visitor.event_id, visitor.request.params["registration"])
