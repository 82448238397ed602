"""The console page for an event's seating plan (`hall`), and the dialogs that edit or import the plan.

The plan is stored as text, and every edit takes the same path: it produces the new text, `with_hall` makes a
copy of the event with that plan, and `hall_patch` turns the difference into an API request. If a step fails,
`on_problem` shows the form again with the error.

Seats are grouped into price areas, such as "front" and "balcony". The event has a capacity (`pool`) with each
area's key, from which the area's ticket types are sold.
"""

from __future__ import annotations

from base64 import b64decode, b64encode
from contextlib import suppress
from typing import Any, Final
from urllib.parse import urlencode

from veltrix.domain import limits
from veltrix.domain.seats.hall import WHEELCHAIR_POOL, Hall, HallError, Seat, Section, parse_hall
from veltrix.features.imports.seating_plans import SeatingPlanOut, UnreadablePlan
from veltrix.foundation.schemas.events import EventOut, TicketTypeOut
from veltrix.foundation.spreadsheets.cells import column_letters
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.events import patch_event, read_event
from veltrix.pages.console.common.forms import slugify, unique_key
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.common.seats import saved_halls, taken_seat_keys
from veltrix.pages.console.common.ticket_types import area_names, area_of, currency_of, is_over, ticket_types
from veltrix.pages.console.common.uploads import Upload, post_file, read_upload
from veltrix.pages.console.tickets.hall_edits import (
    EDITS,
    NUMBERINGS,
    hall_errors_at,
    into_area,
    selected_seats,
    with_edit,
    with_rows,
)
from veltrix.pages.console.tickets.hall_patches import area_ticket_patch, hall_patch, with_hall
from veltrix.pages.kit.seat_maps import Drawing, area_class
from veltrix.ports.access import Scope

_PLAN_PATH: Final = "/events/{event}/seating"
_INITIAL_ROW_FIELDS: Final = {"rows": "A-H", "seats": "16", "aisles": "8"}
"""The suggested form values for an event that has no seating plan yet."""


class HallPages(PageGroup):
    @console_page("GET", _PLAN_PATH, "seatingPlan", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        return await _plan_page(visitor, await read_event(visitor), visitor.query)

    @console_form(_PLAN_PATH, "changeSeatingPlan", Scope.WRITE)
    async def change(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Edit the selected seats, or set whether buyers may choose their own seats."""
        event = await read_event(visitor)
        with on_problem(_plan_page, visitor, event, fields), hall_errors_at("selection"):
            if edit := EDITS.get(fields.get("action", "")):
                patch = hall_patch(event, with_hall(event, with_edit(*_selection(event, fields), edit)))
            else:
                patch = {"choose_spots": bool(fields.get("choose_spots"))}
            return await _save(visitor, event, patch, fields)

    @console_form(f"{_PLAN_PATH}/area", "setPriceArea", Scope.WRITE)
    async def set_area(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Ask for a price area, or move the selected seats to it. A new area gets a ticket type."""
        event = await read_event(visitor)
        with on_problem(_area_dialog, visitor, event, fields), hall_errors_at("selection"):
            hall, seats = _selection(event, fields)
            # The first request only selects the seats. The dialog then submits an area's key, or "" for a new
            # area.
            if "area" not in fields:
                return _area_dialog(visitor, event, fields)
            used_keys = {WHEELCHAIR_POOL, *(pool.key for pool in event.pools)}
            area = fields["area"] or unique_key(slugify(fields.get("title", "")) or "area", used_keys)
            edited_event = with_hall(event, with_edit(hall, seats, into_area(area)))
            patch = hall_patch(event, edited_event)
            if all(pool.key != area for pool in event.pools):
                # `with_hall` may have given the new area the key of an area that it replaces.
                area = parse_hall(edited_event.hall or "").seats[seats[0].key].pool
                patch |= area_ticket_patch(edited_event, area, fields, visitor.fmt.now_ms)
            return await _save(visitor, event, patch, fields)

    @console_page("GET", f"{_PLAN_PATH}/rows", "newRows", Scope.WRITE)
    async def new_rows(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        return _rows_dialog(visitor, event, visitor.query if event.hall else _INITIAL_ROW_FIELDS)

    @console_form(f"{_PLAN_PATH}/rows", "addRows", Scope.WRITE)
    async def add_rows(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        event = await read_event(visitor)
        if "preview" in fields:
            return _rows_dialog(visitor, event, fields)
        with on_problem(_rows_dialog, visitor, event, fields), hall_errors_at("rows"):
            edited_event = with_hall(event, with_rows(_hall(event), fields))
            return await _save(visitor, event, hall_patch(event, edited_event), fields)

    @console_page("GET", f"{_PLAN_PATH}/text", "seatingText", Scope.WRITE)
    async def text(self, visitor: Visitor) -> HttpResponse:
        """Show the plan in a text editor. With `?copy=EVENT`, prefill it with that event's plan."""
        source = event = await read_event(visitor)
        if source_id := visitor.query.get("copy", "").partition("/")[0]:
            source = await visitor.api.read(EventOut, f"/v1/events/{source_id}")
        return _text_dialog(visitor, event, {"hall": source.hall or ""})

    @console_form(f"{_PLAN_PATH}/text", "saveSeatingText", Scope.WRITE)
    async def save_text(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        event = await read_event(visitor)
        with on_problem(_text_dialog, visitor, event, fields), hall_errors_at("hall"):
            edited_event = with_hall(event, fields.get("hall", ""))
            # The text replaces the whole plan, so it could undo changes made since the editor was opened.
            if fields.get("version") != str(event.version) and edited_event.hall != event.hall:
                raise Problem("precondition_failed")
            if "preview" in fields:
                return _text_dialog(visitor, event, fields)
            return await _save(visitor, event, hall_patch(event, edited_event), fields)

    @console_page("GET", f"{_PLAN_PATH}/import", "seatingImport", Scope.WRITE)
    async def import_form(self, visitor: Visitor) -> HttpResponse:
        return await _import_dialog(visitor, await read_event(visitor))

    @console_page("POST", f"{_PLAN_PATH}/import", "importSeatingPlan", Scope.WRITE)
    async def import_file(self, visitor: Visitor) -> HttpResponse:
        """Preview the plan in an uploaded file without saving it."""
        event = await read_event(visitor)
        with on_problem(_import_dialog, visitor, event):
            return await _file_dialog(visitor, event, await read_upload(visitor))


def _path(event: EventOut) -> str:
    return f"/console/events/{event.id}/seating"


def _hall(event: EventOut) -> Hall | None:
    return parse_hall(event.hall) if event.hall else None


def _section(hall: Hall, fields: Fields) -> Section:
    name = fields.get("section", "").strip()
    return next((section for section in hall.sections if section.name == name), hall.sections[0])


def _selection(event: EventOut, fields: Fields) -> tuple[Hall, list[Seat]]:
    """Return the plan and the selected seats. Raises `Problem` if their section no longer exists."""
    hall = _hall(event)
    if hall is None or (section := _section(hall, fields)).name != fields.get("section", ""):
        raise Problem("precondition_failed")
    return hall, selected_seats(section, fields.get("selection", ""))


async def _save(visitor: Visitor, event: EventOut, patch: dict[str, Any], fields: Fields) -> HttpResponse:
    if patch:
        await patch_event(visitor, event, patch, fields)
    query = f"?{urlencode({'section': fields['section']})}" if fields.get("section") else ""
    return visitor.redirect(_path(event) + query, "saved")


def _render(
    visitor: Visitor,
    template: str,
    event: EventOut,
    fields: Fields,
    problem: Problem | None,
    **values: object,
) -> HttpResponse:
    """Render a seating page, showing errors without a matching field at the form's main field."""
    main_field = next((name for name in ("selection", "rows", "hall") if name in fields), "file")
    faults: dict[str, str] = {}
    # An error belongs to the first field that its JSON pointer names. The field `key` is the hidden
    # idempotency key, which cannot show an error.
    for pointer, text in visitor.faults(problem).items():
        faults.setdefault(
            next((part for part in pointer.split("/") if part in fields and part != "key"), main_field), text
        )
    names = area_names(event, visitor.text["seating"]["areas"])
    return visitor.page(
        template,
        problem,
        event=event,
        back=_path(event),
        fields=fields,
        faults=faults,
        areas=names,
        drawing_of=Drawing,
        area_class=area_class,
        **values,
    )


async def _plan_page(
    visitor: Visitor, event: EventOut, fields: Fields, problem: Problem | None = None
) -> HttpResponse:
    hall = _hall(event)
    types_by_area = dict[str, list[TicketTypeOut]]()
    # List each type at its final price (`last`). Skip add-ons, and deleted types, which remain stored as
    # hidden and off sale.
    for ticket_type in ticket_types(event):
        if not ticket_type.is_extra and not (
            ticket_type.last.hidden and is_over(ticket_type.last.closes_at, visitor.fmt.now_ms)
        ):
            types_by_area.setdefault(area_of(event, ticket_type), []).append(ticket_type.last)
    section = hall and _section(hall, fields)
    return _render(
        visitor,
        "seating.html",
        event,
        fields,
        problem,
        hall=hall,
        section=section,
        tickets=types_by_area,
        taken=await taken_seat_keys(visitor, event),
    )


def _area_dialog(
    visitor: Visitor, event: EventOut, fields: Fields, problem: Problem | None = None
) -> HttpResponse:
    is_wheelchair = WHEELCHAIR_POOL in (fields.get("action"), fields.get("area"))
    initial = {"area": "", "title": visitor.text["seating"]["wheelchair_ticket"] if is_wheelchair else ""}
    return _render(
        visitor,
        "seating_area.html",
        event,
        initial | fields,
        problem,
        is_wheelchair=is_wheelchair,
        currency=currency_of(event),
    )


def _rows_dialog(
    visitor: Visitor, event: EventOut, fields: Fields, problem: Problem | None = None
) -> HttpResponse:
    hall = _hall(event)
    # Preview the plan with the new rows, or without them while the form is invalid.
    with suppress(Problem, HallError):
        hall = parse_hall(with_rows(hall, fields))
    section = hall and _section(hall, fields)
    return _render(
        visitor,
        "seating_rows.html",
        event,
        fields,
        problem,
        hall=hall,
        section=section,
        numberings=[(name, visitor.text["seating"]["numberings"][name]) for name in NUMBERINGS],
    )


def _text_dialog(
    visitor: Visitor, event: EventOut, fields: Fields, problem: Problem | None = None
) -> HttpResponse:
    hall = None
    with suppress(HallError):
        hall = parse_hall(fields.get("hall", ""))
    return _render(visitor, "seating_text.html", event, fields, problem, hall=hall)


async def _file_dialog(visitor: Visitor, event: EventOut, upload: Upload) -> HttpResponse:
    """Preview an imported plan, and let the organizer say what each spreadsheet column means.

    The file is not stored, so the form carries it in the field `content` for the next preview. Raises
    `Problem`.
    """
    with suppress(KeyError, ValueError):
        upload = upload._replace(content=b64decode(upload.fields["content"]))
    letters = map(column_letters, range(limits.SPREADSHEET_COLUMNS_MAX))
    column_mapping = ",".join(upload.fields.get(f"column.{letter}", "") for letter in letters).rstrip(",")
    fields = {}
    unused = []
    hall = None
    problem = None
    try:
        plan = await post_file(
            visitor, SeatingPlanOut, "/v1/seating-plans", upload, {"columns": column_mapping}
        )
    except UnreadablePlan as error:
        # The organizer may still fix the error by choosing other columns or another encoding.
        if not error.columns and not error.encoding:
            raise
        columns, encoding, problem = error.columns, error.encoding, error
    else:
        columns, encoding, fields["hall"] = plan.columns, plan.encoding or None, plan.hall
        unused = [column.heading or column.column for column in columns if not column.field]
        unused += [*plan.unused_sheets, *(f"{text} ({cell})" for cell, text in plan.unused_cells.items())]
        with suppress(HallError):
            hall = parse_hall(plan.hall)
    fields |= {f"column.{column.column}": column.field or "" for column in columns}
    content = b64encode(upload.content).decode()
    return _render(
        visitor,
        "seating_file.html",
        event,
        fields,
        problem=None,
        doubts=visitor.faults(problem).values(),
        hall=hall,
        columns=columns,
        encoding=encoding,
        unused=unused,
        content=content,
    )


async def _import_dialog(visitor: Visitor, event: EventOut, problem: Problem | None = None) -> HttpResponse:
    sources = [(hall.event, hall.label) for hall in await saved_halls(visitor) if hall.plan != event.hall]
    return _render(visitor, "seating_import.html", event, {}, problem, sources=sources)
