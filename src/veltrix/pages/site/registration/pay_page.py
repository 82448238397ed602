"""The pages that take a buyer from their order to the payment provider's checkout and back.

The order page is `/r/{link}`, where `link` is the buyer's secret token. Its Pay button posts to `…/pay`,
which forwards to the provider. The provider sends the buyer back to `…/paid`, which redirects to the order
page. There, the query parameter `done` selects the message about the result.

The module also has the simulated checkout of test mode, in which no real money moves.
"""

from __future__ import annotations

from typing import Final
from urllib.parse import urlsplit

from veltrix.domain import limits
from veltrix.domain.commands import OpenPayment
from veltrix.domain.identifiers import PAYMENT, is_id
from veltrix.features.payments.online.lifecycle import OnlinePayments
from veltrix.features.payments.online.records import PaymentRecord, Stage
from veltrix.features.payments.online.test_mode_provider import BuiltInTestPayment, BuiltInTestProvider
from veltrix.features.payments.online.throttle import retry_after_s
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.foundation.commands.submitter import RequestIdentity
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, require_media_type
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.forms import is_decided, read_form
from veltrix.pages.site.common.pages import FORM_MEDIA_TYPES, SECURITY_HEADERS, Pages
from veltrix.pages.site.common.shared_renderings import Placeholders
from veltrix.pages.site.registration.registration_page import RegistrationRenderer
from veltrix.ports.errors import Rejected
from veltrix.ports.payment_provider import ProviderPaymentState
from veltrix.ports.system import Clock

_PAYER_RETRY_S: Final = 1
"""How soon the waiting page asks again, unless the payment is queued for the provider."""


class PayPages:
    def __init__(
        self,
        clock: Clock,
        pages: Pages,
        registrations: RegistrationOperations,
        registration_pages: RegistrationRenderer,
        payments: OnlinePayments,
    ) -> None:
        self._pages = pages
        self._registrations = registrations
        self._registration_pages = registration_pages
        self._payments = payments
        self._clock = clock

    @html_page("POST", "/r/{link}/pay", "payForm", Audience.CONTACT)
    async def pay(self, request: HttpRequest) -> HttpResponse:
        """Start a payment, and forward to the provider's checkout."""
        form_fields, access = await self._pages.read_registration_form(request)
        # The identity contains the form's idempotency key, so a resubmitted form starts no second payment.
        identity = self._pages.request(access, "pay", form_fields)
        try:
            record = await self.begin(request, access, identity)
        except Problem as problem:
            if is_decided(problem):
                # The business rules refused the payment, so reload the order, which may have changed.
                access = await self._registrations.resolve_for_page(request)
            return await self._registration_pages.page(request, access, problem=problem)
        return self.forward_to_provider(request, record, f"/r/{access.link}")

    async def _await_open_payment(self, access: RegistrationAccess) -> Record[PaymentRecord] | None:
        """Return the open payment that this page's button started.

        If several dates were booked together and this one is paid, the payment belongs to the first unpaid
        date.
        """
        organizer = access.cached_event.event.organizer
        payments = self._payments
        if record := await payments.await_payable_checkout(organizer, access.registration):
            return record
        unpaid = await payments.purchases.registrations_to_pay(access.registration, all_dates=True)
        return await payments.await_payable_checkout(organizer, unpaid[0])

    async def begin(
        self,
        request: HttpRequest,
        access: RegistrationAccess,
        identity: RequestIdentity,
        *,
        at_door: bool = False,
    ) -> Record[PaymentRecord]:
        """Start the payment of a registration's amount due. Raises `Problem`.

        The payment service builds the `OpenPayment` command, and calls `submit` to send it as this form's
        request.
        """

        async def submit(command: OpenPayment) -> object:
            return await self._pages.submit_change(request, access, identity, command, command.payment)

        organizer = access.cached_event.event.organizer
        language = self._pages.language(request)
        return await self._payments.begin(
            organizer, access.registration, language, submit, at_door=at_door, on_page=True
        )

    @html_page("GET", "/r/{link}/pay", "payPage", Audience.CONTACT)
    async def wait(self, request: HttpRequest) -> HttpResponse:
        """Redirect to the provider once it has opened the payment; until then, show a waiting page."""
        access = await self._registrations.resolve_for_page(request)
        await self._pages.load_event_branding(request, access.cached_event.event)
        open_payment = await self._await_open_payment(access)
        return self.forward_to_provider(request, open_payment, f"/r/{access.link}")

    @html_page("GET", "/r/{link}/paid", "paidPage", Audience.CONTACT)
    async def return_from_provider(self, request: HttpRequest) -> HttpResponse:
        """Check the payment's status when the payer returns from the provider, and redirect.

        If the provider does not respond, the order page shows the payment as pending, because the payer may
        have paid.
        """
        access = await self._registrations.resolve_for_page(request)
        now_ms = self._clock.now_ms()
        open_payment = await self._payments.find_open_checkout(
            access.cached_event.event.organizer, access.registration
        )
        url_payment = await self._payment_from_url(request, access, open_payment)
        if open_payment is not None:
            is_same_payment = url_payment is open_payment
            open_payment = await self._payments.check_on_return(open_payment)
            if is_same_payment:
                url_payment = open_payment
        # A payment that an external shop started through the API returns to that shop's `return_url`.
        if url_payment is not None and url_payment.value.return_url:
            if open_payment is None and url_payment.value.stage is Stage.OPEN:
                # The registration shows no open payment any more, so the payment record is stale.
                url_payment = await self._payments.check_on_return(url_payment) or url_payment
            return _redirect_to_shop(url_payment.value.return_url, _payment_result(url_payment.value, now_ms))
        # The order page hides the message "paid" if an amount is still due.
        result = "paid" if open_payment is None else _payment_result(open_payment.value, now_ms)
        message_key = "paying" if result == "pending" else result
        return self._pages.redirect(request, f"/r/{access.link}", f"&done={message_key}")

    async def _payment_from_url(
        self, request: HttpRequest, access: RegistrationAccess, open_payment: Record[PaymentRecord] | None
    ) -> Record[PaymentRecord] | None:
        """The payment in the URL, if the holder of this registration began it."""
        payment_id = lenient_query(request.scope).get("payment", "")
        registration = access.registration
        if open_payment is not None and open_payment.id == payment_id:
            return open_payment
        if not is_id(PAYMENT, payment_id):
            return None
        record = await self._payments.records.get(access.cached_event.event.organizer, payment_id)
        # `dates` lists the registrations of a payment for several dates.
        if record is None or registration.id not in (record.value.registration, *record.value.dates):
            return None
        return record if record.value.belongs_to_current_holder(registration) else None

    def forward_to_provider(
        self, request: HttpRequest, record: Record[PaymentRecord] | None, return_path: str
    ) -> HttpResponse:
        """Render the page that forwards to the provider, or redirect to `return_path` if no payment is open.
        Forwarding cannot be a redirect, because the CSP (`form-action`) lets a form lead only to this
        site."""
        if record is None or record.value.stage not in (Stage.WAITING, Stage.OPEN):
            failed_to_open = record is None or record.value.problem
            return self._pages.redirect(request, return_path, "&done=unopened" if failed_to_open else "")
        wait_s = self._payments.wait_s(record)
        is_queued = wait_s > 0 or self._payments.is_provider_busy(record)
        # With placeholders for the personal URLs, all buyers can share one cached rendering.
        placeholders = Placeholders({})
        return self._pages.page(
            request,
            "pay.html",
            placeholders,
            here=placeholders.insert(return_path),
            returns_to_order=return_path.startswith("/r/"),
            url=placeholders.insert(record.value.url),
            wait_s=round(wait_s),
            again_s=retry_after_s(wait_s) if is_queued else _PAYER_RETRY_S,
        )


def _payment_result(payment: PaymentRecord, returned_ms: int) -> str:
    """Return "paid", "unpaid" or "pending".

    An open payment is pending if its status was last fetched (`looked_ms`) before the payer returned.
    """
    if payment.stage is Stage.PAID:
        return "paid"
    return "pending" if payment.stage is Stage.OPEN and payment.looked_ms < returned_ms else "unpaid"


def _redirect_to_shop(url: str, result: str) -> HttpResponse:
    """Redirect to the external shop with only the result.

    The headers keep the secret link out of the referrer.
    """
    parts = urlsplit(url)
    query = f"{parts.query}&result={result}".removeprefix("&")
    return HttpResponse(
        303, b"", [(b"location", parts._replace(query=query).geturl().encode()), *SECURITY_HEADERS]
    )


class SimulatedCheckoutPages:
    """The simulated checkout page of test mode."""

    def __init__(self, pages: Pages, provider: BuiltInTestProvider) -> None:
        self._pages = pages
        self._provider = provider

    @html_page("GET", "/practice-payments/{payment}", "practicePaymentPage", Audience.EVERYBODY)
    async def show(self, request: HttpRequest) -> HttpResponse:
        return self._render(request, await self._load_payment(request))

    @html_page("POST", "/practice-payments/{payment}", "practicePaymentForm", Audience.EVERYBODY)
    async def pay(self, request: HttpRequest) -> HttpResponse:
        """Simulate a payment or a declined card, or return without paying."""
        require_media_type(request.headers.get(b"content-type"), FORM_MEDIA_TYPES)
        action = read_form(await request.body(limits.PROVIDER_NOTICE_MAX_BYTES)).get("do", "")
        record = await self._load_payment(request)
        if action == "decline":
            return self._pages.redirect(request, f"/practice-payments/{record.id}", "&declined=1")
        if action == "pay":
            record = await self._provider.end(record.id, ProviderPaymentState.PAID)
        return HttpResponse(303, b"", [(b"location", record.value.back_url.encode()), *SECURITY_HEADERS])

    async def _load_payment(self, request: HttpRequest) -> Record[BuiltInTestPayment]:
        try:
            return await self._provider.get_record(request.params["payment"])
        except Rejected:
            raise Problem("not_found") from None

    def _render(self, request: HttpRequest, record: Record[BuiltInTestPayment]) -> HttpResponse:
        payment = record.value
        price = self._pages.formatter(request).money(payment.amount_minor, payment.currency)
        finished = payment.state is not ProviderPaymentState.OPEN
        response = self._pages.page(
            request,
            "test_payment.html",
            title=payment.title,
            price=price,
            declined=not finished and "declined" in lenient_query(request.scope),
            over=finished,
            back_url=payment.back_url,
        )
        # Browsers apply `form-action` to redirects too, and these may end at a shop.
        response.headers = [
            (name, value.replace(b"form-action 'self'; ", b"")) for name, value in response.headers
        ]
        return response
