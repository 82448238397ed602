"""Console pages that change, cancel or open one occurrence of a series and all later occurrences.

The field `what` selects the action: "change", "cancel" or "open". The organizer first sees a preview of the
affected occurrences, which the API calls `dates`. Occurrences that were edited individually are listed apart
(`by_hand`), each with a checkbox `also.<event id>` that overwrites its edits or, for an opening, is
ticked unless the occurrence should stay a draft.
"""

from __future__ import annotations

from collections import Counter
from typing import Final, NamedTuple

import msgspec

from veltrix.features.payments.online.operations import UnsentRefunds
from veltrix.features.registrations.summaries import EventSummary
from veltrix.features.series.passes.sales import PassSaleOut
from veltrix.features.series.schemas import SeriesDateOut
from veltrix.features.series.update_operations import LaterDates
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.events import is_paid
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    checked_keys,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.setup.occurrence_diff import diff_with_later_occurrences
from veltrix.ports.access import Scope

_INCLUDE_PREFIX: Final = "also."


class RefundTotals(NamedTuple):
    """Formatted sums of money for the preview of a cancellation."""

    refund: str
    unsent: str
    """What is not refunded, because it was charged back or its refund has failed before."""
    tickets: str
    """The refund without the donations."""
    donations: str


class LaterDatePages(PageGroup):
    @console_page("GET", "/series/{series}/later", "laterDates", Scope.WRITE)
    async def preview(self, visitor: Visitor) -> HttpResponse:
        """Preview the action. Opening paid drafts redirects to the opening checklist."""
        fields = visitor.query
        if _requested_action(fields) == "open":
            event = await visitor.api.read(EventOut, f"/v1/events/{fields.get('event', '')}")
            if event.status == "draft" and is_paid(event):
                return visitor.redirect(f"/console/events/{event.id}/opening?all=1")
        return await self._page(visitor, fields)

    @console_form("/series/{series}/later", "changeLaterDates", Scope.WRITE)
    async def change(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        series = visitor.request.params["series"]
        with on_problem(self._page, visitor, fields):
            return await change_dates(visitor, series, fields)

    @staticmethod
    async def _page(visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
        series = await visitor.enter_series()
        action = _requested_action(fields)
        api = visitor.api
        event = await api.read(EventOut, f"/v1/events/{fields.get('event', '')}")
        preview = await api.read(LaterDates, f"{series.api_path}/changes", event=event.id, what=action)
        paid = is_paid(event)
        totals = await refund_totals(visitor, preview.dates if action == "cancel" and paid else [])
        return visitor.page(
            "later_dates.html",
            problem,
            back=series.path,
            date=event,
            what=action,
            found=preview,
            fields=fields,
            new=diff_with_later_occurrences(
                visitor, msgspec.to_builtins(event), msgspec.to_builtins(preview)
            ),
            booked=sum(date.taken + date.waiting for date in (*preview.dates, *preview.by_hand)),
            paid=paid,
            totals=totals,
            # The unused visits on the series' multi-visit passes.
            visits_left=action == "cancel" and (await api.read(PassSaleOut, f"{series.api_path}/cards")).left,
        )


async def change_dates(visitor: Visitor, series: str, fields: Fields) -> HttpResponse:
    """Start the submitted action and redirect to the series. Raises `Problem`."""
    action = _requested_action(fields)
    refund = bool(fields.get("refund"))
    body = {
        "event": fields.get("event", ""),
        "what": action,
        "also": checked_keys(fields, _INCLUDE_PREFIX) if action == "change" else [],
        "keep_drafts": [
            name.removeprefix(_INCLUDE_PREFIX)
            for name, value in fields.items()
            if name.startswith(_INCLUDE_PREFIX) and not value
        ],
        "refund": refund,
        "keep_donations": fields.get("refund") == "tickets",
        "full_refund": bool(fields.get("full_refund", True)),
        "merge": action != "cancel",
    }
    await visitor.api.post(f"/v1/series/{series}/changes", body, key=fields.get("key", ""))
    return visitor.redirect(f"/console/series/{series}", f"later_{action}")


async def refund_totals(visitor: Visitor, dates: list[SeriesDateOut]) -> RefundTotals:
    """Return the formatted sums that cancelling these occurrences would and would not refund.

    Money is not refunded if it was charged back, or if its refund has failed before.
    """
    refunds, unsent, tickets, donations = (Counter[str]() for _ in RefundTotals._fields)
    for path in (f"/v1/events/{date.event}" for date in dates if date.event):
        summary = await visitor.api.read(EventSummary, f"{path}/summary")
        if (sums := summary.payments) and sums.payers:
            unsent_minor = (await visitor.api.read(UnsentRefunds, f"{path}/unsent-refunds")).unsent_minor
            refunds[sums.currency] += sums.returnable_minor - unsent_minor
            unsent[sums.currency] += unsent_minor
            tickets[sums.currency] += max(0, sums.ticket_refund_minor - unsent_minor)
            donations[sums.currency] += sums.donated_minor

    def format_sums(sums: Counter[str]) -> str:
        return " + ".join(visitor.fmt.money(minor, currency) for currency, minor in sums.items() if minor > 0)

    ticket_sums = " + ".join(visitor.fmt.money(minor, currency) for currency, minor in tickets.items())
    return RefundTotals(format_sums(refunds), format_sums(unsent), ticket_sums, format_sums(donations))


def _requested_action(fields: Fields) -> str:
    action = fields.get("what", "")
    return action if action in ("cancel", "open") else "change"
