"""The page with an event's tickets, extras, codes and limits. One button saves all of it."""

from __future__ import annotations

import csv
import io
from typing import Any, Final
from urllib.parse import quote

from veltrix.console.common.confirmation import ask, confirmed, people_of
from veltrix.console.common.course_prices import course_prices
from veltrix.console.common.edit_conflicts import CHANGED, OUTDATED, faults_of
from veltrix.console.common.events import event_of
from veltrix.console.common.forms import CURRENCIES, new_key
from veltrix.console.common.invoice_details import receipts_hint
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.console.common.provider_limits import refused_price_of
from veltrix.console.tickets.form_fields import fields_of
from veltrix.console.tickets.form_parsing import Sales
from veltrix.console.tickets.patches import Patch, patch_of
from veltrix.console.tickets.row_actions import arranged
from veltrix.console.tickets.ticket_types import on_sale
from veltrix.console.tickets.view import Views
from veltrix.domain import limits
from veltrix.ports.access import Scope
from veltrix.site.common.pages import SECURITY_HEADERS
from veltrix.web.form_merging import field_hashes, merge_form
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse

_ROUNDS: Final = 5
_CSV: Final = b"text/csv; charset=utf-8"


class TicketPages:
    """Handlers of the page Tickets."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/tickets", "tickets", Scope.READ)
    @signed_in
    async def page(self, visitor: Visitor) -> HttpResponse:
        """The tickets as they are."""
        event = await event_of(visitor)
        return await self._page(visitor, event, self._fields(visitor, event))

    @console_page("POST", "/events/{event}/tickets", "saveTickets", Scope.WRITE)
    @signed_in
    async def save(self, visitor: Visitor) -> HttpResponse:
        """Save everything on the page, or only show it with a new row. What others changed meanwhile stays,
        or is shown."""
        sent = await visitor.form(limits.TICKETS_FORM_MAX_BYTES)
        for attempt in range(_ROUNDS):
            event = await event_of(visitor)
            both = merge_form(sent, self._fields(visitor, event))
            if not both.is_conflict_free:
                return await self._page(visitor, event, both.fields, CHANGED, faults_of(visitor, both))
            if "do" in sent:
                return await self._page(visitor, event, arranged(both.fields, sent["do"]), unsaved=True)
            patch = Patch({}, {})
            try:
                patch = patch_of(both.fields, event, self._now_ms, await self._sales(visitor, event))
                if not confirmed(sent) and (question := self._question(event, patch.body)):
                    return ask(visitor, event, sent, question, await people_of(visitor, event))
                await visitor.api.patch(
                    f"/v1/events/{event['id']}",
                    patch.body,
                    key=f"{sent.get('key', '')}{'+' * attempt}",
                    version=event["version"],
                )
            except Problem as problem:
                if problem.code in OUTDATED:
                    continue  # somebody was faster
                faults = visitor.faults(problem)
                named = {_place(pointer, patch.places): text for pointer, text in faults.items()}
                return await self._page(visitor, event, both.fields, problem, named)
            together = event["version"] != _number(sent.get("version", ""))
            return visitor.go(f"/console/events/{event['id']}/tickets", "merged" if together else "saved")
        raise Problem("event_busy")

    @console_page("GET", "/events/{event}/tickets/codes/{batch}", "codes", Scope.READ)
    @signed_in
    async def codes(self, visitor: Visitor) -> HttpResponse:
        """The codes of a batch, to read or print."""
        event = await event_of(visitor)
        batch = await self._batch(visitor)
        return visitor.page("codes.html", event=event, batch=batch)

    @console_page("GET", "/events/{event}/tickets/codes/{batch}/file", "codesFile", Scope.READ)
    @signed_in
    async def codes_file(self, visitor: Visitor) -> HttpResponse:
        """The codes of a batch as a table, with the address that each opens."""
        event, batch, words = await event_of(visitor), await self._batch(visitor), visitor.text["tickets"]
        table = io.StringIO()
        rows = csv.writer(table)
        rows.writerow([words["code"], words["used"], words["code_address"]])
        for each in batch["codes"]:
            address = f"{event['url']}?code={quote(each['code'])}"
            rows.writerow([each["code"], words["used"] if each["used"] else "", address])
        name = f'attachment; filename="{batch["key"]}.csv"'.encode()
        return HttpResponse(
            200,
            table.getvalue().encode("utf-8-sig"),
            [*SECURITY_HEADERS, (b"content-disposition", name)],
            _CSV,
        )

    @staticmethod
    async def _batch(visitor: Visitor) -> Any:
        params = visitor.call.params
        return await visitor.api.get(f"/v1/events/{params['event']}/code-batches/{params['batch']}")

    @property
    def _now_ms(self) -> int:
        return self.console.clock.now_ms()

    def _fields(self, visitor: Visitor, event: dict[str, Any]) -> Fields:
        return fields_of(event, visitor.language, self._now_ms)

    def _question(self, event: dict[str, Any], changes: dict[str, Any]) -> str:
        """The question before changes after which nobody can register, or nobody without a code."""
        after = {**event, **changes}
        if event["status"] != "open" or not on_sale(event, self._now_ms) or on_sale(after, self._now_ms):
            return ""
        return "lock_event" if on_sale(after, self._now_ms, with_code=True) else "close_event"

    @staticmethod
    async def _sales(visitor: Visitor, event: dict[str, Any]) -> Sales:
        totals = (await visitor.api.get(f"/v1/events/{event['id']}/summary"))["tickets"]
        return Sales(
            {each["category"]: each["taken"] for each in totals},
            {each["category"]: each["taken"] + each["waiting"] for each in totals},
        )

    async def _page(
        self,
        visitor: Visitor,
        event: dict[str, Any],
        fields: Fields,
        problem: Problem | None = None,
        faults: dict[str, str] | None = None,
        *,
        unsaved: bool = False,
    ) -> HttpResponse:
        views = Views(visitor, event, fields, await self._sales(visitor, event))
        wrong = next(iter(faults or {}), "")
        return visitor.page(
            "tickets.html", problem, event=event, fields=fields, faults=faults or {}, key=new_key(visitor),
            seen=field_hashes(self._fields(visitor, event), event["version"]), currencies=CURRENCIES,
            views=views, refused=await refused_price_of(visitor, event), unsaved=unsaved,
            course=await course_prices(visitor, event), tax_hint=await receipts_hint(visitor),
            open=wrong.partition(".")[0] + "." if wrong else fields.get("open", ""),
        )  # fmt: skip


def _number(text: str) -> int:
    return int(text) if text.isdecimal() else -1


def _place(pointer: str, places: Any) -> str:
    """The input where a fault is shown: the one of the longest pointer that matches."""
    while pointer and pointer not in places:
        pointer = pointer.rpartition("/")[0]
    return str(places.get(pointer, ""))
