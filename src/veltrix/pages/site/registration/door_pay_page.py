"""The page behind the QR code that a helper at the door shows, so that an attendee can pay by phone. Anyone
who scans the code can pay, but sees no personal data or tickets."""

from __future__ import annotations

from veltrix.domain.credentials import Signer
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.domain.statement import statement_of
from veltrix.features.payments.online.lifecycle import OnlinePayments
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.foundation.commands.consistent_reads import ConsistentReads
from veltrix.foundation.commands.feature_interfaces import OnlineSales
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.registration.pay_page import PayPages


class DoorPayPages:
    def __init__(
        self,
        signer: Signer,
        reads: ConsistentReads,
        online_sales: OnlineSales,
        pages: Pages,
        registrations: RegistrationOperations,
        pay_pages: PayPages,
        payments: OnlinePayments,
    ) -> None:
        self._signer = signer
        self._reads = reads
        self._online_sales = online_sales
        self._pages = pages
        self._registrations = registrations
        self._pay_pages = pay_pages
        self._payments = payments

    @html_page("GET", "/pay/{payer}", "doorPayPage", Audience.PAYER)
    async def show(self, request: HttpRequest) -> HttpResponse:
        """Show the amount due, or that the registration is paid."""
        return await self._render(request, await self._resolve_access(request))

    @html_page("POST", "/pay/{payer}", "doorPayForm", Audience.PAYER)
    async def pay(self, request: HttpRequest) -> HttpResponse:
        """Start an online payment, and forward to the provider's checkout."""
        access = await self._resolve_access(request)
        values = await self._pages.fields(request)
        identity = self._pages.request(access, "pay", values)
        try:
            record = await self._pay_pages.begin(request, access, identity, at_door=True)
        except Problem as problem:
            return await self._render(request, access, problem)
        return self._pay_pages.forward_to_provider(request, record, _page_path(request))

    @html_page("GET", "/pay/{payer}/pay", "doorPayWait", Audience.PAYER)
    async def wait(self, request: HttpRequest) -> HttpResponse:
        """Wait until the provider has opened the payment."""
        access = await self._resolve_access(request)
        record = await self._payments.await_payable_checkout(
            access.cached_event.event.organizer, access.registration
        )
        return self._pay_pages.forward_to_provider(request, record, _page_path(request))

    @html_page("GET", "/pay/{payer}/paid", "doorPayBack", Audience.PAYER)
    async def return_from_provider(self, request: HttpRequest) -> HttpResponse:
        """Check the payment's status when the payer returns from the provider."""
        access = await self._resolve_access(request)
        record = await self._payments.find_open_checkout(
            access.cached_event.event.organizer, access.registration
        )
        if record is not None:
            await self._payments.check_on_return(record)
        return self._pages.redirect(request, _page_path(request))

    async def _resolve_access(self, request: HttpRequest) -> RegistrationAccess:
        """The registration that the QR code's token refers to. Raises `Problem`."""
        token = request.params["payer"]
        link = self._signer.read_payer(token)
        registration = None
        if link is not None:
            registration = await self._reads.registration(link.registration)
        if link is None or registration is None or not self._signer.verify_payer(link, registration.holder):
            raise Problem("unknown_registration")
        access = await self._registrations.resolve_link(
            self._signer.link(registration.id, registration.holder)
        )
        await self._pages.load_event_branding(request, access.cached_event.event)
        return access

    async def _render(
        self, request: HttpRequest, access: RegistrationAccess, problem: Problem | None = None
    ) -> HttpResponse:
        event = self._pages.translated(request, access.cached_event.event)
        registration = access.registration
        language = self._pages.language(request)
        due_minor = statement_of(access.cached_event.event, access.registration).due_minor
        can_pay_online = await self._online_sales.accepts_real_payments(event)
        open_payment = await self._payments.find_open_checkout(event.organizer, registration)
        # The button continues an open combined payment (`one_mail`), so show that payment's amount.
        if can_pay_online and open_payment is not None and open_payment.value.one_mail:
            due_minor = open_payment.value.amount_minor or due_minor
        return self._pages.page_with_problem(
            request,
            "door_pay.html",
            problem,
            title=event.spec.title.best(language),
            here=_page_path(request),
            key=self._pages.new_idempotency_key(),
            due=self._pages.formatter(request).money(due_minor, registration.currency) if due_minor else "",
            valid=registration.status is RegistrationStatus.CONFIRMED,
            online=can_pay_online,
        )


def _page_path(request: HttpRequest) -> str:
    return f"/pay/{request.params['payer']}"
