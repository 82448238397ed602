"""The Finances page: monthly totals and payments across all events that the member may access.

The figures come from the journal, which records every movement of money. The page also imports bank
statements, and lists the transfers that could not be matched to an order (`questions` in the API).
"""

from __future__ import annotations

from collections import defaultdict
from datetime import UTC, date, datetime, timedelta
from functools import partial
from typing import Final

from veltrix.features.journal.finances import MONTH, JournalPaymentPage, JournalTotal, JournalTotalList
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse, media_type
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_page,
    on_problem,
)
from veltrix.pages.console.common.uploads import Upload, read_upload
from veltrix.pages.console.money.questions import transfer_question
from veltrix.pages.console.money.statement_import import import_statement
from veltrix.pages.console.money.unaccounted_payments import count_unaccounted
from veltrix.pages.console.money.unmatched_payments import (
    question_dialog,
    read_unmatched_payments,
    resolve_unmatched_payment,
)
from veltrix.pages.console.money.views import FINANCES_PAGE, event_name
from veltrix.ports.access import Scope

_NEWEST_ROWS: Final = 6
_PAGE_ROWS: Final = 50
_REFUNDS_SHOWN: Final = 3
_DAYS_BACK: Final = 3_650
"""How far into the past the link to the previous month is offered."""


class FinancePages(PageGroup):
    @console_page("GET", "/finances", "finances", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        return await _page(visitor, {})

    @console_page("POST", "/finances", "changeFinances", Scope.WRITE)
    async def submit(self, visitor: Visitor) -> HttpResponse:
        """Import a bank statement, or resolve an unmatched payment."""
        if media_type(visitor.request.headers.get(b"content-type", b"")) == "multipart/form-data":
            return await import_statement(visitor, await read_upload(visitor))
        fields = await visitor.form()
        if "payment" not in fields:  # the import form without a file, which the import reports as missing
            return await import_statement(visitor, Upload(fields, "", b""))
        with on_problem(_page, visitor, fields):
            await resolve_unmatched_payment(visitor, fields)
        return visitor.redirect(FINANCES_PAGE, "saved")

    @console_page("GET", "/finances/open", "openAmounts", Scope.READ)
    async def open_amounts(self, visitor: Visitor) -> HttpResponse:
        totals = await visitor.api.read(JournalTotalList, "/v1/journal/totals")
        return visitor.page("open_amounts.html", totals=totals.items, event_name=partial(event_name, visitor))

    @console_page("GET", "/finances/year", "financesOfYear", Scope.READ)
    async def year(self, visitor: Visitor) -> HttpResponse:
        """Show the money that moved in each month of the chosen month's year."""
        year = chosen_month(visitor).year
        months_by_currency = defaultdict[str, list[tuple[date, JournalTotal]]](list)
        for number in range(1, 13):
            month = date(year, number, 1)
            totals = await visitor.api.read(JournalTotalList, "/v1/journal/totals", month=f"{month:%Y-%m}")
            for total in totals.items:
                if total.received_minor or total.returned_minor or total.withdrawn_minor:
                    months_by_currency[total.currency].append((month, total))
        return visitor.page("finances_of_year.html", year=year, months_by_currency=months_by_currency)


def chosen_month(visitor: Visitor, default: str = "") -> date:
    """Return the first day of the month in the query string, or else of `default` or the current month."""
    month = visitor.query.get("month", default)
    if MONTH.fullmatch(month):
        return date.fromisoformat(f"{month}-01")
    return present_month(visitor)


def present_month(visitor: Visitor) -> date:
    return datetime.fromtimestamp(visitor.fmt.now_ms / 1000, UTC).date().replace(day=1)


async def _page(visitor: Visitor, rejected_fields: Fields, problem: Problem | None = None) -> HttpResponse:
    if dialog := await question_dialog(visitor, rejected_fields, problem):
        return dialog
    first_day = chosen_month(visitor)
    cursor = visitor.query.get("cursor", "")
    shows_all = "all" in visitor.query
    month = f"{first_day:%Y-%m}"
    limit = _PAGE_ROWS if shows_all else _NEWEST_ROWS
    totals = await visitor.api.read(JournalTotalList, "/v1/journal/totals", month=month)
    transfers = await read_unmatched_payments(visitor)
    refunds = [(total.currency, owed) for total in totals.items for owed in total.events if owed.refund_minor]
    return visitor.page(
        "finances.html",
        problem,
        fault_texts=visitor.fault_texts(problem),
        totals=totals.items,
        questions=[transfer_question(visitor, question) for question in transfers.items],
        unlisted=transfers.total - len(transfers.items),
        refunds=refunds[:_REFUNDS_SHOWN],
        has_more_refunds=len(refunds) > _REFUNDS_SHOWN,
        unaccounted=await count_unaccounted(visitor),
        shows_all=shows_all,
        month=first_day,
        has_earlier=bool(totals.items) and (present_month(visitor) - first_day).days < _DAYS_BACK,
        has_later=first_day < present_month(visitor),
        previous_month=first_day - timedelta(days=1),
        next_month=first_day + timedelta(days=31),
        page=await visitor.api.read(
            JournalPaymentPage, "/v1/journal/payments", month=month, cursor=cursor, limit=limit
        ),
        event_name=partial(event_name, visitor),
        may_export=visitor.api.may(Scope.ADMIN) and not visitor.member.events,
    )
