"""The box office pages, on which door staff sell and refund tickets and see their takings.

A cashier fills a basket and presses the button of a payment method. `sell` passes the sale to the HTTP API,
and redirects to the sale's page, which shows the tickets and can undo the sale. `Helper` is the cashier's
authenticated device at one event.

Each form carries a random `key`, which the API takes as `scan_id`, so that a double tap sells only once.
"""

from __future__ import annotations

import hmac
from functools import partial, wraps
from typing import Any, Final
from urllib.parse import urlencode

import msgspec

from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.events.event import EventStatus
from veltrix.domain.events.times import is_reached
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.domain.outcomes import Refusal
from veltrix.domain.seats.hall import hall_of
from veltrix.domain.seats.occupancy import Occupancy
from veltrix.domain.slots.schedule import scheduled_for
from veltrix.features.door.sale_schemas import DoorRefundOut, DoorSaleOut, DoorSummaryOut
from veltrix.features.door.sales import offered_sources
from veltrix.features.series.records import Occurrence
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.formats.formatting.schedules import list_days
from veltrix.formats.formatting.seat_labels import reserved_seats_label
from veltrix.formats.formatting.slot_labels import ticket_kind_label
from veltrix.formats.texts import texts
from veltrix.foundation.commands.feature_interfaces import OnlineSales
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import Operation, TypedHandler, html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import Handler, HttpRequest, HttpResponse
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.console.common.pages import (
    ConsolePages,
    Fields,
    PageGroup,
    faults_of,
    parse_form,
    see_other,
)
from veltrix.pages.console.door.basket import Basket
from veltrix.pages.console.door.devices import Devices, Helper, no_access_page
from veltrix.pages.kit.seat_maps import SeatMap
from veltrix.ports.queries import Queries

_DOORS_OPEN_MS: Final = 3 * 3_600_000
"""Within this time before the start, tickets are checked in on sale by default."""
_BANKNOTES: Final = (10, 20, 50, 100, 1000, 5000, 10000)
"""Common denominations in major units. The large ones are for currencies such as the yen."""
_TOO_MANY_REQUESTS: Final = 429


def _explain_missing_access(method: TypedHandler) -> Handler:
    """Wrap a handler to show the no-access page instead of `unauthorized`, which asks for an API key."""
    console: ConsolePages = method.__self__.console  # type: ignore[attr-defined] # it is a bound method

    @wraps(method)
    async def handler(request: HttpRequest) -> HttpResponse:
        try:
            response: HttpResponse = await method(request)
        except Problem as problem:
            if problem.code != "unauthorized":
                raise
            return no_access_page(console, request)
        return response

    return handler


def _page(method: str, path: str, name: str) -> Operation:
    page = html_page(method, "/door/{event}/box-office" + path, f"door_{name}", Audience.DOOR)
    return msgspec.structs.replace(page, adapter=_explain_missing_access)


class BoxOfficePages(PageGroup):
    """Handlers of the box office pages."""

    def __init__(
        self,
        console: ConsolePages,
        queries: Queries,
        links: Links,
        online_sales: OnlineSales,
        devices: Devices,
    ) -> None:
        super().__init__(console)
        self._queries = queries
        self._links = links
        self._online_sales = online_sales
        self._devices = devices

    @_page("GET", "", "boxOffice")
    async def basket(self, request: HttpRequest) -> HttpResponse:
        cashier = await self._devices.require_helper(request)
        rights = await self._devices.access.device_rights(cashier.device)
        if cashier.cached_event.event.status is EventStatus.CANCELLED or not rights.may_sell:
            return see_other(_url(request, "/refund" if rights.may_refund else "/summary"))
        doors_are_open = cashier.cached_event.event.spec.has_begun(
            self.console.clock.now_ms() + _DOORS_OPEN_MS
        )
        fields = {"check_in": "1" if doors_are_open else ""}
        basket = await self._basket(request, cashier, fields)
        return await self._render(request, cashier, "box_office.html", fields, basket=basket, seat_map=None)

    @_page("POST", "", "sell")
    async def sell(self, request: HttpRequest) -> HttpResponse:
        """Handle the basket's form, in which `action` is the pressed button.

        A payment method, `unpaid` or `reserve` places the order. Any other button only updates the page.
        """
        cashier, fields = await self._form(request)
        basket = await self._basket(request, cashier, fields)
        action = fields.get("action")
        seat_map = await self._seat_map(cashier, basket, fields)
        redisplay = partial(
            self._render, request, cashier, "box_office.html", fields, basket=basket, seat_map=seat_map
        )
        labels = texts(cashier.language, "console")["box_office"]
        name = fields.get("name", "").strip()
        is_paid = action in list(MoneySource)
        if not is_paid and action not in ("unpaid", "reserve"):
            return await redisplay()
        if not basket.tickets:
            return await redisplay(faults={"seats": labels["nothing_chosen"]})
        if action == "reserve" and not name:
            return await redisplay(faults={"name": labels["name_missing"]})
        list_key = _list_key(request)
        body = {
            "scan_id": fields.get("key", ""),
            "seats": basket.order(),
            "paid_by": action if is_paid else None,
            # Refuse the sale if the price has risen above the total that the cashier saw.
            "max_total_minor": _amount(fields) if basket.was_quoted else None,
            "name": name,
            "check_in": bool(fields.get("check_in")) and action != "reserve" and cashier.may_use(list_key),
            "check_in_list": list_key,
        }
        try:
            sale = await cashier.api.call(DoorSaleOut, "POST", _api_path(cashier, "door-sales"), body)
        except Problem as problem:
            offers_next_slot = any(field.is_replaced for field in basket.time_fields().values())
            if problem.code == Refusal.SLOT_NOT_OFFERED and offers_next_slot:
                fields["key"] = ""  # the refusal has used it up
                return await redisplay()
            return await redisplay(problem)
        return see_other(_url(request, f"/sales/{sale.registration}"))

    @_page("POST", "/date", "changeDate")
    async def change_date(self, request: HttpRequest) -> HttpResponse:
        """Switch the device to another occurrence of a repeating event."""
        cashier, fields = await self._form(request)
        event_id = fields.get("date", "")
        cookie = await self._devices.join_occurrence(request, cashier, event_id)
        response = see_other(_url(request, event=event_id))
        response.headers.append(cookie)
        return response

    @_page("GET", "/sales/{sale}", "sale")
    async def sale(self, request: HttpRequest) -> HttpResponse:
        return await self._sale_page(request, await self._devices.require_helper(request), {})

    @_page("POST", "/sales/{sale}", "changeSale")
    async def change(self, request: HttpRequest) -> HttpResponse:
        """Undo the sale, check its tickets in, or take or reverse a payment."""
        cashier, fields = await self._form(request)
        registration_id = request.params["sale"]
        action = fields.get("action")
        scan_id = fields.get("key", "")
        try:
            if action == "undo":
                undo = {"scan_id": scan_id, "paid_minor": _amount(fields, "paid_minor")}
                await cashier.api.post(_api_path(cashier, f"door-sales/{registration_id}/undo"), undo)
            elif action == "check_in":
                await _check_in(cashier, registration_id, scan_id, _list_key(request))
            else:
                payment = {
                    "registration": registration_id,
                    "amount_minor": _amount(fields),
                    "scan_id": scan_id,
                }
                payment |= {"terminal": action == MoneySource.TERMINAL, "undo": "reverse" in fields}
                await cashier.api.post(_api_path(cashier, "door-payments"), payment)
        except Problem as problem:
            return await self._sale_page(request, cashier, fields, problem)
        return see_other(_url(request, f"/sales/{registration_id}"))

    @_page("GET", "/refund", "refundPage")
    async def refund_page(self, request: HttpRequest) -> HttpResponse:
        cashier = await self._devices.require_helper(request)
        return await self._render(request, cashier, "box_office_refund.html", {}, refund=None)

    @_page("POST", "/refund", "refund")
    async def refund(self, request: HttpRequest) -> HttpResponse:
        """Preview a ticket's refund, or make the refund once it is confirmed."""
        cashier, fields = await self._form(request)
        render = partial(self._render, request, cashier, "box_office_refund.html", fields)
        is_confirmed = fields.get("action") == "refund"
        body = {"ticket": fields.get("ticket"), "scan_id": fields.get("key"), "dry_run": not is_confirmed}
        try:
            refund = await cashier.api.call(DoorRefundOut, "POST", _api_path(cashier, "door-refunds"), body)
        except Problem as problem:
            if problem.code != "payment_refused":
                return await render(problem, refund=None)
            labels = texts(cashier.language, "console")["box_office"]
            return await render(refund=None, faults={"ticket": labels["nothing_to_refund"]})
        return await render(refund=refund, is_confirmed=is_confirmed)

    @_page("GET", "/summary", "summary")
    async def summary(self, request: HttpRequest) -> HttpResponse:
        """Show the cashier's takings for all occurrences together, since they share one cash drawer."""
        cashier = await self._devices.require_helper(request)
        summary = await _summary(cashier)
        for occurrence in await self._devices.dates(cashier):
            if occurrence.event == cashier.cached_event.event.id:
                continue
            other_cashier = await self._devices.helper_for_occurrence(request, cashier, occurrence.event)
            if other_cashier:
                summary.totals += (await _summary(other_cashier)).totals
        return await self._render(request, cashier, "box_office_summary.html", {}, summary=summary)

    @_page("GET", "/reservations", "reservations")
    async def reservations(self, request: HttpRequest) -> HttpResponse:
        cashier = await self._devices.require_helper(request)
        summary = await _summary(cashier)
        return await self._render(request, cashier, "box_office_reservations.html", {}, summary=summary)

    async def _date_tabs(self, cashier: Helper) -> list[Occurrence]:
        """Return the occurrences to offer as tabs: those not yet over, then cancelled ones, for refunds."""
        spec = cashier.cached_event.event.spec
        occurrences = await self._devices.dates(cashier)
        # An occurrence is over if it started more than the event's duration ago.
        since_ms = self.console.clock.now_ms() - (spec.planned_end_ms() - spec.planned_start_ms())
        shown = (
            occurrence
            for occurrence in occurrences
            if occurrence.cancelled or not is_reached(occurrence.starts_ms(spec.time_zone), since_ms)
        )
        return sorted(shown, key=lambda occurrence: occurrence.cancelled)

    async def _basket(self, request: HttpRequest, cashier: Helper, fields: Fields) -> Basket:
        view = await self._queries.event(cashier.cached_event.event.id)
        if view is None:
            raise Problem("unknown_event")
        # The query parameter `all` offers all ticket types, not only those of the selected check-in list.
        list_key = "" if "all" in lenient_query(request.scope) else _list_key(request) or ""
        rights = await self._devices.access.device_rights(cashier.device)
        basket = Basket(view, fields, rights, list_key, self.console.clock.now_ms())
        if basket.tickets and (hall := hall_of(view.event.spec)):
            basket.suggest_seats(Occupancy(hall, await self._queries.taken_seats(view.event.id)))
        return basket

    async def _seat_map(self, cashier: Helper, basket: Basket, fields: Fields) -> SeatMap | None:
        """Return the seat map if the cashier has opened it and not yet gone back to the tickets."""
        event = cashier.cached_event.event
        tickets = basket.map_tickets(cashier.language)
        hall = hall_of(event.spec)
        if not (hall and tickets and "map" in fields) or fields.get("action") == "back":
            return None
        taken = frozenset(await self._queries.taken_seats(event.id))
        return SeatMap(hall, taken, tickets, fields.get("hall_part", ""), cashier.language)

    async def _sale_page(
        self, request: HttpRequest, cashier: Helper, fields: Fields, problem: Problem | None = None
    ) -> HttpResponse:
        event = cashier.cached_event.event
        sale = await cashier.api.read(DoorSaleOut, _api_path(cashier, f"door-sales/{request.params['sale']}"))
        registration = await self._queries.registration(sale.registration)
        return await self._render(
            request,
            cashier,
            "box_office_sale.html",
            fields,
            problem,
            sale=sale,
            tendered=_likely_tendered(sale.paid_minor, sale.currency),
            by_phone=await self._online_sales.accepts_real_payments(event),
            qr_code=partial(self._links.ticket_qr_code, event.id),
            items=registration.places() if registration else (),
            ticket_kind_label=ticket_kind_label,
            scheduled_for=lambda ticket_number: (
                scheduled_for(registration, event.spec, [ticket_number]) if registration else event.spec
            ),
            list_days=list_days,
        )

    async def _form(self, request: HttpRequest) -> tuple[Helper, Fields]:
        cashier = await self._devices.find_helper(request, request.params["event"])
        if cashier is None:
            raise Problem("unauthorized")
        fields = await parse_form(request, self.console.settings.current.body_max_bytes)
        if not hmac.compare_digest(fields.get("csrf", "").encode(), cashier.csrf.encode()):
            raise Problem("form_expired")
        return cashier, fields

    async def _render(
        self,
        request: HttpRequest,
        cashier: Helper,
        template: str,
        fields: Fields,
        problem: Problem | None = None,
        **values: Any,
    ) -> HttpResponse:
        """Render a box office page. The form keeps its idempotency key unless the request was refused."""
        spec = cashier.cached_event.event.spec
        # After 429 or a server error, the request may be retried, and must then use the same key.
        is_refused = problem is not None and problem.status < _TOO_MANY_REQUESTS
        faults = faults_of(problem, cashier.language) if problem else {}
        values.setdefault(
            "faults", {pointer.split("/")[1]: text for pointer, text in faults.items() if pointer}
        )
        response = self.console.render(
            request,
            template,
            helper=cashier,
            rights=await self._devices.access.device_rights(cashier.device),
            spec=spec,
            dates=await self._date_tabs(cashier),
            sources=offered_sources(spec),
            url=partial(_url, request),
            seats_text=partial(reserved_seats_label, language=cashier.language),
            csrf=cashier.csrf,
            key=(not is_refused and fields.get("key")) or self.console.random_bytes.token(18).hex(),
            fields=fields,
            problem=problem and problem.body(cashier.language, request.trace_id),
            **values,
        )
        response.status = problem.status if problem else 200
        return response


async def _summary(cashier: Helper) -> DoorSummaryOut:
    return await cashier.api.read(DoorSummaryOut, _api_path(cashier, "door-summary"))


async def _check_in(cashier: Helper, sale: str, scan_id: str, list_key: str | None) -> None:
    """Check in those tickets of a sale that are not checked in yet."""
    if not cashier.may_use(list_key):
        raise Problem("not_on_list")
    for ticket in (await cashier.api.read(DoorSaleOut, _api_path(cashier, f"door-sales/{sale}"))).tickets:
        if not ticket.checked_in_at:
            # `holder` is the ticket's holder version, which its QR code would otherwise supply.
            scan = {
                "seat": ticket.ticket_number,
                "holder": ticket.holder,
                "scan_id": f"{scan_id}/{ticket.ticket_number}",
            }
            await cashier.api.post(_api_path(cashier, "check-ins"), scan | {"list": list_key})


def _likely_tendered(total_minor: int, currency: str) -> list[int]:
    """Return up to three round amounts that a buyer may hand over: 30, 40 and 50 for a total of 23."""
    notes = (note * 10 ** MINOR_DIGITS.get(currency, 2) for note in _BANKNOTES)
    # Round the total up to a multiple of each banknote that is at most ten times the total.
    amounts = {(total_minor + note - 1) // note * note for note in notes if note <= 10 * total_minor}
    return sorted(amounts - {total_minor})[:3]


def _amount(fields: Fields, name: str = "amount_minor") -> int:
    return whole_number(fields.get(name, "")) or 0


def _list_key(request: HttpRequest) -> str | None:
    """Return the check-in list (the tickets that one entrance admits) that the cashier has selected."""
    return lenient_query(request.scope).get("list") or None


def _api_path(cashier: Helper, path: str) -> str:
    return f"/v1/events/{cashier.cached_event.event.id}/{path}"


def _url(request: HttpRequest, path: str = "", event: str = "", **query: str) -> str:
    """Return the URL of a box office page, keeping the selected check-in list."""
    if list_key := _list_key(request):
        query["list"] = list_key
    return f"/door/{event or request.params['event']}/box-office{path}?{urlencode(query)}".removesuffix("?")
