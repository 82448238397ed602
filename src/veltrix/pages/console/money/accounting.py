"""Accounting pages: an event's online payments, and the breakdown of the provider's payouts."""

from __future__ import annotations

from typing import Final
from urllib.parse import quote

from veltrix.features.payments.online.accounting import EventBooks, PayoutList, PayoutShown
from veltrix.features.payments.online.operations import PaymentList
from veltrix.formats.formatting.locales import decimal_point
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.events import contact_names_by_id, read_event, uses_test_payments
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.ports.access import Scope

_PAGE_SIZE: Final = 50
_PAYOUTS: Final = "/v1/payouts"


class AccountingPages(PageGroup):
    @console_page("GET", "/events/{event}/payments/online", "onlinePayments", Scope.READ)
    async def list_online_payments(self, visitor: Visitor) -> HttpResponse:
        """Show an event's online payments and their totals."""
        event = await read_event(visitor)
        cursor = visitor.query.get("cursor", "")
        path = f"/v1/events/{event.id}"
        page = await visitor.api.read(PaymentList, f"{path}/online-payments", cursor=cursor, limit=_PAGE_SIZE)
        return visitor.page(
            "online_payments.html",
            event=event,
            practising=await uses_test_payments(visitor, event),
            names=await contact_names_by_id(
                visitor, event.id, [payment.registration for payment in page.items]
            ),
            sums=(await visitor.api.read(EventBooks, f"{path}/payment-books")).items,
            page=page,
            may_mark=visitor.api.may(Scope.ADMIN),
        )

    @console_form("/events/{event}/payments/online", "markTestPayment", Scope.ADMIN)
    async def mark_as_test(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Mark an online payment as a test payment, after confirmation."""
        event = await read_event(visitor)
        if not has_confirmed(fields):
            return ask_confirmation(
                visitor, event, fields, "mark_test_payment", people=0, money=fields.get("amount", "")
            )
        payment = quote(fields.get("payment", ""), safe="")
        await visitor.api.post(f"/v1/events/{event.id}/online-payments/{payment}/mark-as-test")
        return visitor.redirect(f"/console/events/{event.id}/payments/online", "saved")

    @console_page("GET", "/events/{event}/payments/online/file", "onlinePaymentsFile", Scope.READ)
    async def event_file(self, visitor: Visitor) -> Sendable:
        """The payments of an event as a spreadsheet."""
        path = f"/v1/events/{visitor.event_id}/payment-books/file"
        return await visitor.api.send("GET", path, query=_format_query(visitor))

    @console_page("GET", "/payment-account/payouts", "payouts", Scope.READ)
    async def payouts(self, visitor: Visitor) -> HttpResponse:
        """List the payment provider's payouts to the organizer."""
        cursor = visitor.query.get("cursor", "")
        try:
            return visitor.page(
                "payouts.html", page=await visitor.api.read(PayoutList, _PAYOUTS, cursor=cursor)
            )
        except Problem as problem:
            if problem.code == "no_payment_account":
                return visitor.redirect("/console/payment-account")
            return visitor.page("payouts.html", problem, page=None)

    @console_page("GET", "/payment-account/payouts/{payout}", "payout", Scope.READ)
    async def payout(self, visitor: Visitor) -> HttpResponse:
        """Show the breakdown of a payout."""
        return visitor.page("payout.html", shown=await visitor.api.read(PayoutShown, _path(visitor)))

    @console_page("GET", "/payment-account/payouts/{payout}/file", "payoutFile", Scope.READ)
    async def payout_file(self, visitor: Visitor) -> Sendable:
        """Download the breakdown of a payout as a spreadsheet."""
        return await visitor.api.send("GET", f"{_path(visitor)}/file", query=_format_query(visitor))


def _path(visitor: Visitor) -> str:
    """The path of the payout in the API."""
    return f"{_PAYOUTS}/{quote(visitor.request.params['payout'])}"


def _format_query(visitor: Visitor) -> dict[str, str]:
    """Return the API parameters for a CSV download in the member's locale; empty for the default format."""
    if visitor.query.get("format") != "csv":
        return {}
    has_decimal_comma = decimal_point(visitor.language) == ","
    return {"format": "excel", "delimiter": "semicolon" if has_decimal_comma else "comma"}
