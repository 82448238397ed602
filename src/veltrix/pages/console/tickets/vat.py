"""The console dialog that sets one VAT rate for all ticket types of an event.

For a rate of 0, the dialog also asks for the exemption reason if the invoice details lack it.
"""

from __future__ import annotations

from typing import Any, Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.events.local_times import local_time
from veltrix.features.series.schemas import SeriesDateOut, SeriesDatePage
from veltrix.formats.formatting.number_parsing import ParseFailure
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem, invalid_body
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation
from veltrix.pages.console.common.events import read_event, summary_of, text_of
from veltrix.pages.console.common.invoice_details import (
    invoice_details,
    lacks_exemption_reason,
    receipts_hint,
    save_exemption_reason,
)
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.common.ticket_types import ticket_types, types_with_other_vat, vat_rate
from veltrix.pages.console.common.whole_series import SeriesAsEventApi
from veltrix.pages.console.tickets.form_values import Row, percent_text
from veltrix.ports.access import Scope

_TABS: Final = ("tickets", "settings")


class VatPages(PageGroup):
    @console_page("GET", "/events/{event}/vat", "vat", Scope.WRITE)
    async def page(self, visitor: Visitor) -> HttpResponse:
        """Show the VAT dialog. `from` names the tab to return to, by default the overview."""
        event = await read_event(visitor)
        return await _page(visitor, event, {"percent": percent_text(vat_rate(event), visitor.language)})

    @console_form("/events/{event}/vat", "saveVat", Scope.WRITE)
    async def save(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        event = await read_event(visitor)
        rate = Row(fields, {}).percent("percent")
        details = await invoice_details(visitor)
        needs_reason = rate == 0 and lacks_exemption_reason(visitor, details)
        error_field = "exempt" if needs_reason else "percent"
        if needs_reason and not fields.get(error_field, "").strip():
            faults = {error_field: visitor.text["faulty"]["needed"]}
            return await _page(visitor, event, fields, invalid_body(), faults)
        patch = {"categories": ticket_types_with_vat(event, rate)} | sold_vat_choice(fields)
        stored_types = list(msgspec.to_builtins(event.ticket_types))
        is_unchanged = not needs_reason and patch["categories"] == stored_types
        # The field is "" to correct the sold tickets, "1" to keep their VAT, and absent if none were sold.
        corrects_sold_tickets = fields.get("keep_sold_vat") == ""
        if is_unchanged and corrects_sold_tickets:
            # Correcting sold tickets is preselected and mails invoices, so it requires a changed rate.
            return await _page(visitor, event, fields, notice=visitor.text["tickets"]["vat_unchanged"])
        try:
            if details and needs_reason:
                await save_exemption_reason(visitor, details, fields["exempt"])
            path, key = f"/v1/events/{event.id}", fields.get("key", "")
            await visitor.api.patch(path, patch, key=key, version=event.version)
        except Problem as problem:
            faults = {error_field: next(iter(visitor.faults(problem).values()), "")}
            return await _page(visitor, event, fields, problem, faults)
        return visitor.redirect(_return_url(visitor, event), "saved")


async def ask_about_sold(
    visitor: Visitor, event: EventOut, fields: Fields, patch: dict[str, Any]
) -> HttpResponse | None:
    """Ask whether sold tickets change too, if the patch gives their types other VAT rates."""
    stored = {body["key"]: body for body in msgspec.to_builtins(event.ticket_types)}
    changed = {
        body["key"]
        for body in patch.get("categories", ())
        if body["key"] in stored and _changes_vat(stored[body["key"]], body)
    }
    if "change_vat" in fields.get("sure", ""):  # already answered
        return None
    options = await _sold_vat_options(visitor, event, changed)
    if not options:
        return None
    return ask_confirmation(
        visitor,
        event,
        fields,
        "change_vat",
        people=0,
        choice="keep_sold_vat",
        options=options,
        note=await _skipped_dates_note(visitor, event),
    )


async def _sold_vat_options(visitor: Visitor, event: EventOut, type_keys: set[str]) -> list[tuple[str, str]]:
    """Return the values and labels for `keep_sold_vat`, if paid tickets of these types were sold."""
    paid_keys = type_keys.intersection(
        key for ticket in ticket_types(event) if ticket.may_cost for key in ticket.keys
    )
    if not paid_keys:
        return []
    totals = (await summary_of(visitor, event.id)).tickets
    sold = sum(total.taken for total in totals if total.ticket_type in paid_keys)
    words = visitor.text["questions"]["choices"]
    is_series = event.series or isinstance(visitor.api, SeriesAsEventApi)
    if is_series and event.status != "draft":  # the change may also affect other occurrences and passes
        return [("", words["correct_all_vat"]), ("1", words["keep_sold_vat"])]
    return [("", words["correct_vat"].format(count=sold)), ("1", words["keep_sold_vat"])] if sold else []


async def _skipped_dates_note(visitor: Visitor, event: EventOut) -> str:
    """Return a note on the occurrences with sales that keep their VAT if the series' rate changes, or ""."""
    if not isinstance(visitor.api, SeriesAsEventApi):
        return ""
    now = local_time(visitor.fmt.now_ms, event.time_zone)
    days, cursor = list[str](), ""
    while True:
        page = await visitor.api.read(
            SeriesDatePage, f"/v1/series/{event.id}/dates", limit=limits.PAGE_MAX_ROWS, cursor=cursor
        )
        for date in page.items:
            if (
                date.taken
                and date.event != visitor.api.model.id
                and await _keeps_vat(visitor, event, date, now)
            ):
                days.append(visitor.fmt.day(date.start, "UTC", short=True))
        if not page.next_cursor:
            break
        cursor = page.next_cursor
    named = days if len(days) <= limits.SERIES_LISTED_DATES_MAX else [days[0], "…", *days[-2:]]
    text = visitor.text["tickets"]["vat_skipped"]
    return str(text.format(count=len(days), days=visitor.fmt.comma.join(named))) if days else ""


async def _keeps_vat(visitor: Visitor, model: EventOut, date: SeriesDateOut, now: str) -> bool:
    """Whether an occurrence is cancelled, has begun, or was given a VAT rate of its own."""
    if date.status == "cancelled" or (date.starts_at < now and not date.undated):
        return True
    if not date.by_hand:
        return False
    occurrence = await visitor.api.read(EventOut, f"/v1/events/{date.event}")
    return vat_rate(occurrence) != vat_rate(model)


def sold_vat_choice(fields: Fields) -> dict[str, Any]:
    """Return the choice for sold tickets as a part of the patch."""
    return {"keep_sold_vat": True} if fields.get("keep_sold_vat") else {}


def _changes_vat(old: dict[str, Any], new: dict[str, Any]) -> bool:
    """Whether a ticket type gets other rates, or divides the same price differently among them."""
    # A new price may come with new amounts for its parts, so then only their rates are compared.
    compared = ("tax_percent", "amount_minor") if old["price"] == new["price"] else ("tax_percent",)
    old_parts = [[part[name] for name in compared] for part in old["tax_parts"]]
    new_parts = [[part[name] for name in compared] for part in new["tax_parts"]]
    return (old["tax_percent"], old_parts) != (new["tax_percent"], new_parts)


def ticket_types_with_vat(event: EventOut, rate: float | ParseFailure) -> list[dict[str, Any]]:
    """Return the ticket types with a new VAT rate. Those with a custom rate keep it, unless `rate` is 0."""
    custom_rate_keys = (
        {key for ticket in types_with_other_vat(event) for key in ticket.keys} if rate else set()
    )
    type_bodies: list[dict[str, Any]] = msgspec.to_builtins(event.ticket_types)
    for type_body in type_bodies:
        if type_body["key"] not in custom_rate_keys:
            type_body["tax_percent"] = rate
        if not rate:
            type_body["tax_parts"] = [part | {"tax_percent": 0} for part in type_body["tax_parts"]]
    return type_bodies


def _return_url(visitor: Visitor, event: EventOut) -> str:
    tab = visitor.query.get("from")
    return f"/console/events/{event.id}" + (f"/{tab}" if tab in _TABS else "")


async def _page(
    visitor: Visitor,
    event: EventOut,
    fields: Fields,
    problem: Problem | None = None,
    faults: dict[str, str] | None = None,
    notice: str = "",
) -> HttpResponse:
    return visitor.page(
        "vat.html",
        problem,
        event=event,
        back=_return_url(visitor, event),
        fields=fields,
        faults=faults or {},
        notice=notice,
        own_rates=[text_of(ticket.last.title, visitor) for ticket in types_with_other_vat(event)],
        sold_options=await _sold_vat_options(
            visitor, event, {kind.key for kind in event.ticket_types if not kind.is_donation}
        ),
        skipped_dates=await _skipped_dates_note(visitor, event),
        asks_reason=lacks_exemption_reason(visitor, await invoice_details(visitor)),
        tax_hint=await receipts_hint(visitor),
    )
