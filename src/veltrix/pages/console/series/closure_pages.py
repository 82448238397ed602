"""The dialog that closes a period of a series. It asks for the days, and then says what closing them does."""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.features.series.closures import ClosureImpact
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.setup.series_updates import refund_totals
from veltrix.ports.access import Scope


class ClosurePages(PageGroup):
    @console_page("GET", "/series/{series}/closure", "seriesClosure", Scope.WRITE)
    async def edit(self, visitor: Visitor) -> HttpResponse:
        return await _period_form(visitor, {})

    @console_form("/series/{series}/closure", "closeSeriesPeriod", Scope.WRITE)
    async def close(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Show the impact or, once the member has seen it, close the period."""
        whole_series = await visitor.enter_series()
        days = {name: fields.get(name, "") for name in ("from", "to")}
        with on_problem(_period_form, visitor, fields):
            impact = await visitor.api.read(ClosureImpact, f"{whole_series.api_path}/closure-impact", **days)
            # Ask again if the bookings have changed since the impact was shown.
            if fields.get("bookings") != str(impact.bookings):
                return await _impact_form(visitor, whole_series.path, fields, impact)
            body = {
                "note": " ".join(fields.get("note", "").split()),
                "refund": bool(fields.get("refund")),
                "keep_donations": fields.get("refund") == "tickets",
            }
            await visitor.api.post(
                f"{whole_series.api_path}/closures", days | body, key=fields.get("key", "")
            )
        return visitor.redirect(whole_series.path, "saved")


async def _period_form(visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
    whole_series = await visitor.enter_series()
    return visitor.page(
        "series_closure.html",
        problem,
        back=whole_series.path,
        fields=fields,
        faults=visitor.field_faults(problem),
        found=None,
        note_max_chars=limits.CHANGE_NOTE_MAX_CHARS,
    )


async def _impact_form(visitor: Visitor, back: str, fields: Fields, impact: ClosureImpact) -> HttpResponse:
    sales = [
        visitor.fmt.money(figures.sales_minor, currency)
        for currency, figures in impact.figures.items()
        if figures.sales_minor
    ]
    return visitor.page(
        "series_closure.html",
        back=back,
        fields=fields,
        found=impact,
        sales=" + ".join(sales),
        totals=await refund_totals(visitor, impact.dates),
    )
