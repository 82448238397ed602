"""The form on a registration's page with which people say where their money should go."""

from __future__ import annotations

from urllib.parse import quote

from veltrix.domain.transfers_back import may_owe_transfer
from veltrix.registration.commands.core import Core
from veltrix.registration.commands.dates_together import DatesTogether
from veltrix.registration.http.operations import html_page
from veltrix.registration.http.problems import Problem
from veltrix.registration.http.requests import Answer, Call
from veltrix.registration.http.who import Who
from veltrix.registration.pages.pages import Pages
from veltrix.registration.pages.registration_page import RegistrationPages
from veltrix.registration.payments.refund_file_operations import account_of
from veltrix.registration.payments.refund_files import RefundFiles


class RefundPages:
    """Handlers of the form."""

    def __init__(self, core: Core, pages: Pages, own_page: RegistrationPages) -> None:
        self._core = core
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
        shown = await DatesTogether(self._core).given_back_with(subject.registration)
        dates = [each for each in shown if may_owe_transfer(each.registration)] or shown
        try:
            account = account_of(values.get("account_holder", ""), values.get("iban", ""))
            await RefundFiles(self._core).enter_for_all(dates, account)
        except Problem as problem:
            return await self._own_page.page(call, subject, problem=problem, typed=values)
        return self._pages.redirect(call, f"/r/{subject.link}", "&done=refund_account")
