"""Redirects a buyer who has just placed an order to the payment provider's checkout page."""

from __future__ import annotations

from typing import Final

from veltrix.domain.credentials import Signer
from veltrix.features.payments.online.records import Stage
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.outage_retries import is_brief_outage
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.pages import SECURITY_HEADERS, Pages, awaits_online_payment
from veltrix.pages.site.event.recent_registrations import RecentRegistrationCookie
from veltrix.pages.site.event.reservations import Reservations
from veltrix.pages.site.registration.pay_page import PayPages
from veltrix.pages.site.registration.seat_warnings import seat_warnings

_JUST_REGISTERED: Final = "&done=register"
"""The query parameter that tells the order page that the order has just been placed."""


class CheckoutRedirect:
    def __init__(
        self,
        settings: LiveSettings,
        signer: Signer,
        pages: Pages,
        registrations: RegistrationOperations,
        pay_pages: PayPages,
        reservations: Reservations,
    ) -> None:
        self._settings = settings
        self._pages = pages
        self._registrations = registrations
        self._pay_pages = pay_pages
        self._reservations = reservations
        self._recent_cookie = RecentRegistrationCookie(signer)

    @html_page("GET", "/r/{link}/checkout", "checkoutRedirect", Audience.CONTACT)
    async def redirect(self, request: HttpRequest) -> HttpResponse:
        """Start the order's first payment and redirect to it, or to the order page if no online payment is
        due.

        This GET request has side effects, so mails must not link to it.
        """
        access = await self._registrations.resolve_for_page(request)
        order = access.registration
        if not awaits_online_payment(order):
            return self._pages.redirect(request, f"/r/{access.link}", _JUST_REGISTERED)
        response = await self._start_payment(request, access)
        secure = self._settings.current.base_url.startswith("https:")
        # This cookie lets the event page warn before the same person registers twice.
        if not order.is_donation:
            response.headers.append(
                self._recent_cookie.set_cookie_header(
                    request.headers, order.event, order.person, order.decided_ms, secure=secure
                )
            )
        # This cookie lets a buyer who comes back without paying replace the order.
        response.headers.append(self._reservations.set_cookie_header(order, secure=secure))
        return response

    async def _start_payment(self, request: HttpRequest, access: RegistrationAccess) -> HttpResponse:
        event = access.cached_event.event
        order_path = f"/r/{access.link}"
        if seat_warnings(access.registration, event.spec):
            # Before paying, the buyer should see that a chosen seat was replaced or the seats are apart.
            return self._pages.redirect(request, order_path, _JUST_REGISTERED)
        # The idempotency key is fixed, so that a reload starts no second payment.
        idempotent_request = self._pages.request(
            access, "pay", {"key": f"first payment of {access.registration.id}"}
        )
        try:
            payment_record = await self._pay_pages.begin(request, access, idempotent_request)
        except Problem as problem:
            if is_brief_outage(problem):
                raise
            # The order's page has a button to try again.
            return self._pages.redirect(request, order_path, _JUST_REGISTERED)
        # The Content Security Policy forbids redirecting a form submission (marked by `form=1`) to another
        # site. Such a request gets a page that forwards the buyer instead.
        if (
            payment_record.value.url
            and payment_record.value.stage is Stage.OPEN
            and "form" not in lenient_query(request.scope)
        ):
            return HttpResponse(
                303, b"", [(b"location", payment_record.value.url.encode()), *SECURITY_HEADERS]
            )
        await self._pages.load_event_branding(request, event)
        return self._pay_pages.forward_to_provider(request, payment_record, order_path)
