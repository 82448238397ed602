"""Handles the form on a registration's page in which a payer enters the bank account for a refund."""

from __future__ import annotations

from veltrix.features.payments.bank.refund_accounts import RefundAccounts
from veltrix.features.payments.bank.refund_file_operations import parse_bank_account
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.common.transferred_tickets import TransferredTickets
from veltrix.pages.site.registration.refund_form import RefundFormLoader
from veltrix.pages.site.registration.registration_page import RegistrationRenderer


class RefundAccountPages:
    def __init__(
        self,
        accounts: RefundAccounts,
        transferred: TransferredTickets,
        forms: RefundFormLoader,
        pages: Pages,
        registration_pages: RegistrationRenderer,
    ) -> None:
        self._accounts = accounts
        self._transferred = transferred
        self._forms = forms
        self._pages = pages
        self._registration_pages = registration_pages

    @html_page(
        "POST", "/r/{link}/refund-account", "refundAccountForm", Audience.CONTACT | Audience.FORMER_HOLDER
    )
    async def save(self, request: HttpRequest) -> HttpResponse:
        """Save the account with the registration that the refund comes from.

        Usually that is `access.registration`, which the link opens. But a ticket that the payer gave to
        somebody else has its own registration, so the refund form is loaded again to find the right one.
        """
        values, access = await self._pages.read_registration_form(request)
        try:
            bank_account = parse_bank_account(values.get("account_holder", ""), values.get("iban", ""))
            refund_form = await self._forms.load(access, await self._transferred.of(access))
            await self._accounts.enter((refund_form or access).registration, bank_account, access.order)
        except Problem as problem:
            return await self._registration_pages.dialog(request, access, "refund-account", problem, values)
        return self._pages.redirect(request, f"/r/{access.link}", "&done=refund_account")
