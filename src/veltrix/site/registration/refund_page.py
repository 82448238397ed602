"""The form on a registration's page with which people say where their money should go."""

from __future__ import annotations

from urllib.parse import quote

from veltrix.commands.booked_occurrences import DatesTogether
from veltrix.domain.money.bank_refunds import may_owe_transfer
from veltrix.payments.bank.refund_file_operations import account_of
from veltrix.payments.bank.refund_files import RefundFiles
from veltrix.site.common.pages import Pages
from veltrix.site.registration.registration_page import RegistrationRenderer
from veltrix.web.authorization import Who
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call


class RefundPages:
    """Handlers of the form."""

    def __init__(
        self,
        booked_occurrences: DatesTogether,
        refund_files: RefundFiles,
        pages: Pages,
        own_page: RegistrationRenderer,
    ) -> None:
        self._booked_occurrences = booked_occurrences
        self._refund_files = refund_files
        self._pages = pages
        self._own_page = own_page

    @html_page("GET", "/r/{link}/refund-account", "refundAccountPage", Who.EVERYBODY)
    async def back(self, call: Call) -> Answer:
        """The form's URL was opened with GET: redirect to the registration."""
        return self._pages.redirect(call, f"/r/{quote(call.params['link'])}")

    @html_page("POST", "/r/{link}/refund-account", "refundAccountForm", Who.CONTACT)
    async def save(self, call: Call) -> Answer:
        """Store the account, for all dates whose money the page shows."""
        values, subject = await self._pages.submitted(call)
        shown = await self._booked_occurrences.given_back_with(subject.registration)
        dates = [each for each in shown if may_owe_transfer(each.registration)] or shown
        try:
            account = account_of(values.get("account_holder", ""), values.get("iban", ""))
            await self._refund_files.enter_for_all(dates, account)
        except Problem as problem:
            return await self._own_page.page(call, subject, problem=problem, typed=values)
        return self._pages.redirect(call, f"/r/{subject.link}", "&done=refund_account")
