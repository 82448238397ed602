"""The part of a registration's page that gives people their invoice."""

from __future__ import annotations

from functools import partial
from typing import Any

import msgspec
from msgspec import UNSET

from veltrix.domain.commands import IssueInvoice
from veltrix.invoices.content import ADDRESS_FIELDS, Party, lacks_address
from veltrix.invoices.e_invoice import has_electronic
from veltrix.invoices.issuing import Invoices
from veltrix.invoices.transferred_tickets import cancelled, is_for_giver
from veltrix.registrations.actions import Registrations, Subject
from veltrix.schemas.countries import country_options
from veltrix.schemas.registration_requests import BUYER_FIELDS, Buyer
from veltrix.site.common.forms import is_decided
from veltrix.site.common.pages import Pages
from veltrix.site.registration.registration_page import RegistrationRenderer
from veltrix.texts import texts
from veltrix.web.authorization import Who
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call


class InvoicePages:
    """Handlers of the form for an invoice."""

    def __init__(
        self, pages: Pages, single: Registrations, own_page: RegistrationRenderer, invoices: Invoices
    ) -> None:
        self._pages = pages
        self._single = single
        self._own_page = own_page
        self._invoices = invoices

    @html_page("GET", "/r/{link}/invoice", "invoicePage", Who.EVERYBODY)
    async def back(self, call: Call) -> Answer:
        """The form's URL was opened by a reload: lead to the registration."""
        return self._pages.redirect(call, f"/r/{call.params['link']}")

    @html_page("POST", "/r/{link}/invoice", "invoiceForm", Who.CONTACT)
    async def write(self, call: Call) -> Answer:
        """Write an invoice for whoever the form names."""
        values, subject = await self._pages.submitted(call)
        page, subject = subject, await self._invoices.together.first(subject, None)
        request = self._pages.request(subject, "invoice", values)
        buyer = Buyer(**{name: values.get(name, "").strip() for name in BUYER_FIELDS})

        async def submit(command: IssueInvoice) -> Answer:
            content = msgspec.json.encode(buyer).decode()
            return await self._pages.decide(call, subject, request, command, content)

        try:
            await self._invoices.write(subject, buyer, self._pages.language(call), submit)
        except Problem as problem:
            if is_decided(problem):
                page = await self._single.of_page(call)
            typed = {f"buyer.{name}": getattr(buyer, name) for name in BUYER_FIELDS}
            return await self._own_page.page(call, page, problem=problem, typed=typed)
        return self._pages.redirect(call, f"/r/{page.link}", "&done=invoice#invoice")


class InvoicePart:
    """The part of the registration's page that shows its invoices."""

    def __init__(self, pages: Pages, invoices: Invoices) -> None:
        self._pages = pages
        self._invoices = invoices

    async def part(self, call: Call, subject: Subject) -> dict[str, Any] | None:
        """What the page shows: the invoices, and a form if there is something to pay for. None without the
        organizer's data, and if there is nothing to say."""
        subject = await self._invoices.together.first(subject, None)
        found, language = subject.registration, self._pages.language(call)
        paid_minor = 0 if found.payment is UNSET else found.payment.paid_minor
        costs = found.invoices or found.total_minor() or paid_minor
        if subject.seat is not None or not (costs or await self._invoices.total_minor(subject)):
            return None
        try:
            details = await self._invoices.details.of(subject.entry.event.organizer)
        except Problem:
            return None
        written = [
            (invoice, said) for invoice, said in await self._invoices.of_holder(found) if said is not None
        ]
        own = [(invoice, said) for invoice, said in written if not is_for_giver(invoice)]
        known = own[-1][1].buyer if own else await self._invoices.wished_for(found)
        part = {
            "t": texts(language, "invoices")["page"],
            "receipt": details.receipts,
            "is_practice": await self._invoices.practises(subject),
            "is_wished": found.invoice_wish is not UNSET,
            "is_unpaid": details.receipts and await self._invoices.together.is_unpaid(found),
            "written": written,
            "standing": await self._invoices.together.standing(found),
            "incomplete": next((each for each, said in own[-1:] if lacks_address(each, said)), None),
            "void": cancelled(each for each, _ in written),
            "electronic": has_electronic,
            "may_ask": await self._invoices.may_ask(subject),
            "is_too_late": await self._invoices.is_too_late(subject),
            "fields": [
                name
                for name in BUYER_FIELDS
                if name != "country" and not (details.receipts and name in ("vat_id", "order"))
            ],
            "known": known or Party("", country=details.country),
            "countries": partial(country_options, language),
            "needed": ADDRESS_FIELDS if await self._invoices.needs_address(subject) else (),
        }
        told = ("written", "may_ask", "is_practice", "is_wished", "is_unpaid", "is_too_late")
        return part if any(part[name] for name in told) else None
