"""Handles the form on a registration's page in which the contact enters the bank account for a refund."""

from __future__ import annotations

from urllib.parse import quote

from veltrix.commands.booked_occurrences import BookingLookup
from veltrix.domain.money.bank_refunds import may_owe_transfer
from veltrix.payments.bank.refund_file_operations import account_of
from veltrix.payments.bank.refund_files import RefundFileStore
from veltrix.site.common.pages import Pages
from veltrix.site.registration.registration_page import RegistrationRenderer
from veltrix.web.authorization import Audience
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpRequest, HttpResponse


class RefundAccountPages:
    def __init__(
        self,
        booked_occurrences: BookingLookup,
        refund_files: RefundFileStore,
        pages: Pages,
        registration_pages: RegistrationRenderer,
    ) -> None:
        self._booked_occurrences = booked_occurrences
        self._refund_files = refund_files
        self._pages = pages
        self._registration_pages = registration_pages

    @html_page("GET", "/r/{link}/refund-account", "refundAccountPage", Audience.EVERYBODY)
    async def redirect_to_registration(self, request: HttpRequest) -> HttpResponse:
        """The form's URL was opened with GET: redirect to the registration."""
        return self._pages.redirect(request, f"/r/{quote(request.params['link'])}")

    @html_page("POST", "/r/{link}/refund-account", "refundAccountForm", Audience.CONTACT)
    async def save(self, request: HttpRequest) -> HttpResponse:
        """Store the bank account for all occurrences of the booking whose refunds the page shows as one
        sum."""
        values, subject = await self._pages.read_registration_form(request)
        summed = await self._booked_occurrences.cancelled_with(subject.registration)
        occurrences = [
            occurrence for occurrence in summed if may_owe_transfer(occurrence.registration)
        ] or summed
        try:
            account = account_of(values.get("account_holder", ""), values.get("iban", ""))
            await self._refund_files.enter_for_all(occurrences, account)
        except Problem as problem:
            return await self._registration_pages.page(request, subject, problem=problem, typed=values)
        return self._pages.redirect(request, f"/r/{subject.link}", "&done=refund_account")
