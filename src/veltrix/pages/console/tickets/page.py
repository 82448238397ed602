"""The console's Tickets page, which lists and edits an event's ticket types, extras, codes and limits.

The organizer opens one row or dialog at a time, and the browser submits only its fields, such as `t0.price`
for the first ticket type. Saving fills in all other fields from the current event, and sends the difference
to the API as a patch. If a colleague saves in between, these steps are repeated.

A row's letter gives its kind: `t` ticket type, `x` extra (add-on), `c` access code, `b` batch of single-use
codes.
"""

from __future__ import annotations

import csv
import io
from collections.abc import Sequence
from typing import Final

from veltrix.domain import limits
from veltrix.features.events.code_batches import SingleUseCodes
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.form_merging import field_hashes, merge_form
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse, attachment
from veltrix.pages.console.common.confirmation import ask_confirmation, count_recipients, has_confirmed
from veltrix.pages.console.common.course_prices import course_prices
from veltrix.pages.console.common.edit_conflicts import (
    EDIT_CONFLICT_PROBLEM,
    VERSION_CONFLICT_CODES,
    conflict_messages,
)
from veltrix.pages.console.common.events import online_keys_of, read_event, summary_of
from veltrix.pages.console.common.forms import CURRENCIES
from veltrix.pages.console.common.invoice_details import receipts_hint
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.common.presentations import EditedPresentation
from veltrix.pages.console.common.provider_limits import refused_price_of
from veltrix.pages.console.common.text_edits import review_translations
from veltrix.pages.console.common.ticket_types import ticket_types
from veltrix.pages.console.tickets.form_fields import fields_of
from veltrix.pages.console.tickets.form_parsing import Sales
from veltrix.pages.console.tickets.form_values import Row
from veltrix.pages.console.tickets.patches import Patch, patch_of
from veltrix.pages.console.tickets.row_actions import (
    ROW_LETTERS,
    expand_single_type_choice,
    find_open_row,
    with_action,
    with_open_row,
    with_option,
)
from veltrix.pages.console.tickets.vat import ask_about_sold, sold_vat_choice
from veltrix.pages.console.tickets.view import TicketsView, link_with_code
from veltrix.pages.site.common.pages import SECURITY_HEADERS
from veltrix.ports.access import Scope

_MAX_SAVE_ATTEMPTS: Final = 5
_CSV: Final = b"text/csv; charset=utf-8"
_DIALOG_PREFIXES: Final = {
    "seats": ("p",),
    "limits": ("seats_each", "seats_person", "one_per_email"),
    "currency": ("currency",),
    "discounts": ("d",),
}
"""The field name prefixes of each dialog. "p" rows are shared capacities, and "d" rows quantity discounts."""


class TicketPages(PageGroup):
    @console_page("GET", "/events/{event}/tickets", "tickets", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        """Show the page. `edit` opens a row or dialog, and `add` a new row, optionally for a price `area`."""
        event = await read_event(visitor)
        query = visitor.query
        edit, add = query.get("edit", ""), query.get("add", "")
        if add or edit in _DIALOG_PREFIXES or edit.startswith("c-"):  # a code's form reveals the code
            visitor.require(Scope.WRITE)
        fields = with_open_row(_fields(visitor, event), edit, add)
        return await _page(visitor, event, fields | {"dialog": edit, "area": query.get("area", "")})

    @console_form("/events/{event}/tickets", "saveTickets", Scope.WRITE, limits.TICKETS_FORM_MAX_BYTES)
    async def save(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Save the form, merging concurrent changes.

        If the button `do` was pressed, add or remove an optional input and redisplay the form without saving.
        """
        submitted = expand_single_type_choice(fields)
        idempotency_key = submitted.get("key") or visitor.new_key()
        for attempt in range(_MAX_SAVE_ATTEMPTS):
            event = await read_event(visitor)
            merged = merge_form(submitted, _fields(visitor, event))
            fields = merged.fields
            if not merged.is_conflict_free:
                return await _page(
                    visitor, event, fields, EDIT_CONFLICT_PROBLEM, conflict_messages(visitor, merged)
                )
            if "do" in submitted:
                fields, added_input = with_option(fields, submitted["do"])
                return await _page(visitor, event, fields, added=added_input)
            # The error handler needs a patch even if building the real one fails.
            patch = Patch(body={}, field_by_pointer={})
            sales = await _sales(visitor, event)
            try:
                # An action from a row's menu, such as "delete", is applied as an edit of the fields.
                if "action" in submitted:
                    deleted_keys = TicketsView(visitor, event, sales).deleted_keys
                    fields = with_action(fields, submitted["action"], submitted.get("row", ""), deleted_keys)
                patch = patch_of(fields, event, visitor.fmt.now_ms, sales)
                if review := await review_translations(visitor, event, submitted, patch.body):
                    return review
                if not has_confirmed(submitted):
                    confirmation = await _confirmation(visitor, event, submitted, patch, sales)
                    if confirmation:
                        return confirmation
                if patch.is_fully_parsed:
                    vat_question = await ask_about_sold(visitor, event, submitted, patch.body)
                    if vat_question:
                        return vat_question
                path, body = f"/v1/events/{event.id}", patch.body | sold_vat_choice(submitted)
                # Each attempt may send a different patch, so it needs its own idempotency key.
                await visitor.api.patch(
                    path, body, key=idempotency_key + "+" * attempt, version=event.version
                )
            except Problem as problem:
                if problem.code in VERSION_CONFLICT_CODES and patch.body:
                    continue  # the event was changed concurrently
                faults = {patch.field_at(pointer): text for pointer, text in visitor.faults(problem).items()}
                return await _page(visitor, event, fields, problem, faults)
            await _give_link_to(visitor, event, patch.new_online_keys)
            is_merged = submitted.get("version", str(event.version)) != str(event.version)
            # An event that was free now needs payment methods. A draft asks for them when it is published.
            asks_for_payment_methods = patch.is_first_price and event.status != "draft"
            next_page = "settings/methods?from=first_price" if asks_for_payment_methods else "tickets"
            return visitor.redirect(
                f"/console/events/{event.id}/{next_page}", "merged" if is_merged else "saved"
            )
        raise Problem("event_busy")

    @console_page("GET", "/events/{event}/tickets/codes/{batch}", "codes", Scope.WRITE)
    async def codes(self, visitor: Visitor) -> HttpResponse:
        """Show a printable list of the codes in a batch."""
        return visitor.page("codes.html", event=await read_event(visitor), batch=await _batch(visitor))

    @console_page("GET", "/events/{event}/tickets/codes/{batch}/file", "codesFile", Scope.WRITE)
    async def codes_file(self, visitor: Visitor) -> HttpResponse:
        """Download a batch's codes as CSV, each with a link that applies the code."""
        event = await read_event(visitor)
        batch = await _batch(visitor)
        words = visitor.text["tickets"]
        table = io.StringIO()
        writer = csv.writer(table)
        writer.writerow([words["code"], words["used"], words["code_address"]])
        for code in batch.codes:
            link = link_with_code(event, visitor.organizer_slug, code.code)
            writer.writerow([code.code, words["used"] if code.used else "", link])
        disposition = attachment(f"{batch.key}.csv")
        return HttpResponse(200, table.getvalue().encode("utf-8-sig"), [*SECURITY_HEADERS, disposition], _CSV)


async def _give_link_to(visitor: Visitor, event: EventOut, new_keys: Sequence[str]) -> None:
    """Give new online ticket types the link to join. `event` does not have them yet.

    Every ticket type that has the link keeps it. Only an online type that is listed by name loses the venue
    and the QR code, so "all types" becomes a list, unless that would change earlier online tickets.
    """
    if not new_keys:
        return
    presentation = await EditedPresentation.read(visitor, event)
    listed = presentation.stored["join_categories"]
    keys = [ticket_type.key for ticket_type in ticket_types(event)]
    if listed is None or (listed and all(step.key not in listed for step in event.ticket_types)):
        if online_keys_of(event):
            return
        listed = keys
    presentation.body["join_categories"] = [*listed, *new_keys]
    await presentation.save()


async def _batch(visitor: Visitor) -> SingleUseCodes:
    params = visitor.request.params
    path = f"/v1/events/{params['event']}/code-batches/{params['batch']}"
    return await visitor.api.read(SingleUseCodes, path)


def _fields(visitor: Visitor, event: EventOut) -> Fields:
    return fields_of(event, visitor.language, visitor.fmt.now_ms)


async def _sales(visitor: Visitor, event: EventOut) -> Sales:
    totals = (await summary_of(visitor, event.id)).tickets
    return Sales(
        taken={total.ticket_type: total.taken for total in totals},
        taken_or_waitlisted={total.ticket_type: total.taken + total.waiting for total in totals},
        figures={total.ticket_type: total.figures for total in totals},
    )


async def _confirmation(
    visitor: Visitor, event: EventOut, submitted: Fields, patch: Patch, sales: Sales
) -> HttpResponse | None:
    """Return the confirmation for closing the sale or deleting a row, if needed and the input is valid."""
    if not patch.is_fully_parsed:
        return None
    if patch.confirmation:
        return ask_confirmation(
            visitor, event, submitted, patch.confirmation, await count_recipients(visitor, event)
        )
    if submitted.get("action") != "delete":
        return None
    letter = submitted["row"][0]
    rows = TicketsView(visitor, event, sales).rows[letter]
    title = next((row.title for row in rows if row.name == submitted["row"]), "")
    return ask_confirmation(
        visitor, event, submitted, "delete_ticket" if letter in "tx" else "delete_code", people=0, who=title
    )


async def _page(
    visitor: Visitor,
    event: EventOut,
    fields: Fields,
    problem: Problem | None = None,
    faults: dict[str, str] | None = None,
    *,
    added: str = "",
) -> HttpResponse:
    membership_lists = await visitor.console.membership_lists(visitor.member.organizer)
    view = TicketsView(visitor, event, await _sales(visitor, event), membership_lists)
    faults = faults or {}
    fields = fields | {"lang": visitor.language}
    hidden_inputs = {"key": visitor.new_key(), "version": event.version}
    # Hashes of the stored values, by which saving detects concurrent edits.
    hidden_inputs["seen"] = field_hashes(_fields(visitor, event), event.version)
    row, dialog = _open_row_or_dialog(fields, faults)
    visible_prefixes = (*_DIALOG_PREFIXES.get(dialog, ()), *([row.prefix] if row else []))
    # Errors without a visible input are listed separately, with their row's title. That includes a refused
    # deletion, which is reported at the row's `gone` field.
    hidden_field_errors = [
        " · ".join(filter(None, (_title_of(view, fields, name), text)))
        for name, text in faults.items()
        if not name.startswith(visible_prefixes) or name.endswith(".gone")
    ]
    context = {"event": event, "fields": fields, "faults": faults, "view": view, "form": hidden_inputs}
    if dialog:
        context |= {
            "dialog": dialog,
            "currencies": CURRENCIES,
            "discounts_max": limits.QUANTITY_DISCOUNTS_MAX,
        }
        return visitor.page("ticket_limits.html", problem, unplaced=hidden_field_errors, **context)
    editor = row and view.editor(row, fields, faults)
    return visitor.page(
        "tickets.html",
        problem,
        unplaced=hidden_field_errors,
        editor=editor,
        added=added,
        refused=await refused_price_of(visitor, event),
        course=await course_prices(visitor, event),
        tax_hint=await receipts_hint(visitor) if editor else "",
        **context,
    )


def _open_row_or_dialog(fields: Fields, faults: dict[str, str]) -> tuple[Row | None, str]:
    """Return the open row (or None) and the open dialog's name (or ""). At most one of them is set.

    If the form names neither, open the one with the first error, unless that error comes from a menu action
    or a deletion, where there is no input to correct.
    """
    if row := find_open_row(fields):
        return row, ""
    if fields.get("dialog") in _DIALOG_PREFIXES:
        return None, fields["dialog"]
    first_error_field = "" if "action" in fields else next(iter(faults), "")
    for dialog, prefixes in _DIALOG_PREFIXES.items():
        if first_error_field.startswith(prefixes):
            return None, dialog
    if first_error_field.startswith(ROW_LETTERS) and not first_error_field.endswith(".gone"):
        row_prefix = first_error_field.partition(".")[0] + "."
        return Row(fields, original={}, prefix=row_prefix), ""
    return None, ""


def _title_of(view: TicketsView, fields: Fields, name: str) -> str:
    """The title of the row that a field belongs to."""
    key = fields.get(f"{name.partition('.')[0]}.key")
    return next((row.title for row in view.rows.get(name[:1], ()) if row.key == key), "")
