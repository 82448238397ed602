"""The page before registration opens: what the event will look like, and for paid events what buyers must
know. The API opens events without these questions."""

from __future__ import annotations

from typing import Any, Final

import msgspec

from veltrix.console.common.confirmation import ask, confirmed
from veltrix.console.common.events import event_of, is_paid, payment_account, titles_of
from veltrix.console.common.forms import hours_of, new_key, refund_steps, returning_until, steps_of
from veltrix.console.common.invoice_details import invoice_details, receipts_hint
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.console.common.provider_limits import refused_price_of
from veltrix.console.common.sale_status import sale_of
from veltrix.console.organization.seller import branding_text
from veltrix.console.setup.series_updates import change_dates
from veltrix.events.copies import copy_request_body
from veltrix.formatting.formats import format_percent
from veltrix.formatting.number_parsing import parse_percent
from veltrix.formatting.postal_addresses import PostalAddress, address_lines
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem, invalid_body
from veltrix.web.public_path import PublicPath
from veltrix.web.requests import HttpResponse
from veltrix.web.url_repair import lenient_query

SELLER: Final = ("name", "address", "imprint", "privacy", "terms")
"""What buyers must know about the organizer, by the names of the branding."""
_NO_TAX, _TAX = "none", "included"


class OpeningPages:
    """Handlers of the page and its forms."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/opening", "opening", Scope.READ)
    @signed_in
    async def page(self, visitor: Visitor) -> HttpResponse:
        """The page of the event as it will be, and what is missing."""
        return await self._page(visitor, {})

    @console_page("POST", "/events/{event}/opening", "openEvent", Scope.WRITE)
    @signed_in
    async def open(self, visitor: Visitor) -> HttpResponse:
        """Save the answers, and open registration, perhaps for all drafts of a series; or only make or end
        the draft's link."""
        fields, event = await visitor.form(), await event_of(visitor)
        path = f"/v1/events/{event['id']}"
        if link := fields.get("link"):
            await visitor.api.ask("DELETE" if link == "end" else "POST", f"{path}/preview")
            return await self._page(visitor, fields)
        try:
            if is_paid(event):
                seller = await _seller(visitor)
                details = await invoice_details(visitor)
                faults = _missing(visitor, fields, seller)
                if fields.get("tax") == _NO_TAX and _lacks_reason(visitor, details):
                    if reason := fields.get("exempt", "").strip():
                        await visitor.api.ask("PUT", "/v1/invoice-details", details | {"exempt": reason})
                    else:
                        faults["exempt"] = visitor.text["opening"]["needed"]
                provider = await _provider(visitor, event)
                if faults or provider == "":
                    return await self._page(visitor, fields, invalid_body(), faults)
                if provider == "test" and not confirmed(fields):
                    return ask(visitor, event, fields, "open_test", 0)
                await _save_seller(visitor, seller, fields)
                changes = _changes(event, fields)
                await visitor.api.patch(path, changes, key=fields.get("key", ""), version=event["version"])
            await visitor.api.post(f"{path}/open", key=f"{fields.get('key', '')}+")
            if fields.get("all") and event["series"]:
                drafts = fields | {"event": event["id"], "what": "open"}
                return await change_dates(visitor, event["series"], drafts)
        except Problem as problem:
            faults = {pointer.split("/")[1]: text for pointer, text in visitor.faults(problem).items()}
            if "categories" in faults:
                faults["percent"] = faults.pop("categories")
            return await self._page(visitor, fields, problem, faults)
        sale = sale_of(event | {"status": "open"}, self.console.clock.now_ms())
        return visitor.go(
            f"/console/events/{event['id']}", "event_planned" if sale.state == "planned" else "event_open"
        )

    async def _page(
        self,
        visitor: Visitor,
        fields: Fields,
        problem: Problem | None = None,
        faults: dict[str, str] | None = None,
    ) -> HttpResponse:
        event = await event_of(visitor)
        seller, provider = await _seller(visitor), await _provider(visitor, event)
        taxed, titles = _usual_tax(event), titles_of(visitor, event)
        details = await invoice_details(visitor)
        known = _invoice_seller(details) | {
            "tax": _TAX if taxed else "",
            "percent": f"{taxed:g}" if taxed else "",
            "returning": _returning(event),
            "returning_until": hours_of(event["returning_until"]),
            **steps_of(event),
        }
        return visitor.page(
            "opening.html",
            problem,
            event=event,
            paid=is_paid(event),
            seller=[name for name in SELLER if not seller[name]],
            fields=known | fields,
            faults=faults or {},
            own_tax=", ".join(
                f"{titles[each['key']]} "
                f"({format_percent(round(each['tax_percent'] * 100), visitor.language)})"
                for each in event["categories"]
                if _has_own_tax(event, each)
            ),
            asks_reason=_lacks_reason(visitor, details),
            tax_hint=await receipts_hint(visitor),
            provider=provider,
            found=await _drafts(visitor, event, fields),
            refused=await refused_price_of(visitor, event),
            link=(await visitor.api.get(f"/v1/events/{event['id']}/preview"))["url"],
            shown=await self._shown(visitor, event),
            key=new_key(visitor),
        )

    async def _shown(self, visitor: Visitor, event: dict[str, Any]) -> str:
        """The HTML of the event's page."""
        body = msgspec.json.encode(copy_request_body(event))
        answer = await visitor.api.send("POST", "/v1/preview", body)
        assert isinstance(answer, HttpResponse), "a page does not stream"
        return PublicPath(self.console.settings.current.base_url).add_prefix(answer).body.decode()


async def _drafts(visitor: Visitor, event: dict[str, Any], fields: Fields) -> dict[str, Any] | None:
    """The drafts of the event's series, if all are to open."""
    if not event["series"] or not (lenient_query(visitor.call.scope) | fields).get("all"):
        return None
    path = f"/v1/series/{event['series']}/changes"
    found: dict[str, Any] = await visitor.api.get(path, event=event["id"], what="open")
    return found


async def _seller(visitor: Visitor) -> dict[str, str]:
    """The organizer's branding, with what differs for this event."""
    event = visitor.call.params["event"]
    general = {} if visitor.member.events else await visitor.api.get("/v1/branding")
    special = await visitor.api.get(f"/v1/events/{event}/branding")
    return {name: special[name] or general.get(name, "") for name in SELLER}


def _lacks_reason(visitor: Visitor, details: dict[str, Any]) -> bool:
    """Whether invoices do not say why tickets have no VAT, and the member may change that."""
    return bool(details) and not (details["exempt"] or details["receipts"]) and visitor.api.may(Scope.ADMIN)


def _invoice_seller(details: dict[str, Any]) -> dict[str, str]:
    """Name and address as the organizer's invoices have them, if they were entered there."""
    address = ", ".join(
        address_lines(PostalAddress(*(details.get(name, "") for name in PostalAddress._fields)))
    )
    return {"name": details.get("name", ""), "address": address}


def _returning(event: dict[str, Any]) -> str:
    """Whether tickets can be given back, if the settings say more about it than a new event's do."""
    if not event["returning"]:
        return "no"
    return "yes" if event["refund_steps"] or event["returning_until"] is not None else ""


def _usual_tax(event: dict[str, Any]) -> float:
    """The tax rate that the page asks for: the highest that was entered."""
    return float(max(each["tax_percent"] for each in event["categories"]))


def _has_own_tax(event: dict[str, Any], category: dict[str, Any]) -> bool:
    """Whether a paid ticket has another tax rate than the usual one, such as a meal or an exempt course."""
    return bool(category["price"]["amount_minor"]) and category["tax_percent"] != _usual_tax(event)


def _missing(visitor: Visitor, fields: Fields, seller: dict[str, str]) -> dict[str, str]:
    """What is not answered yet, by field."""
    words = visitor.text["opening"]
    found = {name: words["needed"] for name in SELLER if not (seller[name] or fields.get(name, "").strip())}
    if fields.get("tax") not in (_NO_TAX, _TAX):
        found["tax"] = words["choose"]
    elif fields["tax"] == _TAX and not fields.get("percent", "").strip():
        found["percent"] = words["needed"]
    if fields.get("returning") not in ("yes", "no"):
        found["returning"] = words["choose"]
    return found


async def _provider(visitor: Visitor, event: dict[str, Any]) -> str | None:
    """Where people pay online; `test` if that is an account for tests, and empty if the organizer has none
    yet. None if they do not pay online, or if the member may not know."""
    if visitor.member.events or event["payment"] is None or event["payment"]["online"] is None:
        return None
    account = await payment_account(visitor, event)
    if account is None:
        return ""
    return "test" if account["test"] and account["provider"] != "practice" else str(account["provider"])


async def _save_seller(visitor: Visitor, seller: dict[str, str], fields: Fields) -> None:
    """Keep what was filled in, for all events of the organizer if the member may change them."""
    new = {name: branding_text(name, fields[name]) for name in SELLER if not seller[name]}
    if not new:
        return
    event = visitor.call.params["event"]
    path = f"/v1/events/{event}/branding" if visitor.member.events else "/v1/branding"
    known = {name: text for name, text in (await visitor.api.get(path)).items() if not name.endswith("_url")}
    await visitor.api.ask("PUT", path, known | new)


def _taxed(event: dict[str, Any], category: dict[str, Any], rate: object) -> dict[str, Any]:
    """The ticket with this rate, unless it has its own. Where no tax is due, none of its parts has any."""
    if not rate:
        parts = [each | {"tax_percent": 0} for each in category["tax_parts"]]
        return category | {"tax_percent": 0, "tax_parts": parts}
    if category["price"]["amount_minor"] and not _has_own_tax(event, category):
        return category | {"tax_percent": rate}
    return category


def _changes(event: dict[str, Any], fields: Fields) -> dict[str, Any]:
    """The merge patch with the tax of everything that costs money, and whether tickets can be given back."""
    hundredths = parse_percent(fields.get("percent", ""), fields["lang"]) if fields["tax"] == _TAX else 0
    rate = hundredths / 100 if isinstance(hundredths, int) else hundredths
    returning = fields["returning"] == "yes"
    return {
        "categories": [_taxed(event, each, rate) for each in event["categories"]],
        "returning": returning,
        "returning_until": returning_until(fields) if returning else None,
        "refund_steps": refund_steps(fields) if returning else [],
    }
