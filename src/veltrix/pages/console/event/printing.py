"""The console's editor for printable name badges, certificates and attendance lists.

The editor shows one `kind` of printout at a time: "badges", "certificates" or "lists". It saves the form as
the event's print design through the HTTP API, which also renders the previews and PDFs.
"""

from __future__ import annotations

from typing import Any, Final
from urllib.parse import urlencode

import msgspec

from veltrix.domain import limits
from veltrix.features.printing.designs import PrintDesign
from veltrix.features.printing.labels import LABEL_SHEETS
from veltrix.features.registrations.selections import SELECTION_PARAM_NAMES
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.events import (
    online_keys_of,
    read_event,
    text_of,
    ticket_type_filters,
    ticket_type_titles,
)
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.common.ticket_types import ticket_types
from veltrix.pages.console.people.selection import default_selection, describe_selection, selection_of
from veltrix.pages.kit.parts import Link
from veltrix.ports.access import Scope

_SINGLE_BADGE_SIZES: Final = ("90x55", "86x54", "74x105", "105x148")
"""Width x height in mm of badges that are printed one per page, instead of on label sheets."""
_LETTER_HEIGHT_MM: Final = 280
"""Label sheets up to this height are US Letter, and taller ones are A4."""
_CUSTOM_SIZE: Final = "own"
_PARAMS_BY_FILE: Final = {
    "badges": ("labels", "codes", "skip", *SELECTION_PARAM_NAMES),
    "certificates": ("paper", *SELECTION_PARAM_NAMES),
    "attendance-list": ("paper", *SELECTION_PARAM_NAMES),
}
"""The query parameters that each PDF endpoint accepts.

`labels` is the label sheet or badge size, `codes` adds QR codes, and `skip` is the number of labels that are
already used on the first sheet. The selection parameters filter the attendees.
"""
_FILE_BY_KIND: Final = {"badges": "badges", "certificates": "certificates", "lists": "attendance-list"}
"""The name of the API's PDF endpoint for each kind of printout."""
_CHECKBOX_FIELDS: Final = {
    "badges": ("title", "logo", "ticket", "addons", "codes"),
    "certificates": ("logo", "released"),
    "lists": ("signature",),
}
"""The design's switches for each kind of printout. Each adds an element, such as the logo."""
_TEXT_FIELDS: Final = {
    "badges": ("question",),
    "certificates": ("heading", "text", "signer"),
    "lists": (),
}
"""The design's text settings. `question` is the key of the registration question whose answer is printed."""
_COLOUR_FIELD_PREFIX: Final = "colour."
_COLOURS: Final = ("#c2410c", "#1d4ed8", "#15803d", "#7e22ce", "#b45309", "#0e7490", "#be123c", "#4d7c0f")
"""Default badge colours for ticket types."""


class PrintPages(PageGroup):
    """Handlers of the editor, its preview and its files."""

    @console_page("GET", "/events/{event}/print", "print", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        """Show the editor for badges, certificates or lists. The query may select a group of people."""
        kind = _kind(visitor.query)
        event = await read_event(visitor)
        return await self._page(visitor, event, kind, _fields(visitor, event, kind, await _design(visitor)))

    @console_form("/events/{event}/print", "printForm", Scope.WRITE)
    async def act(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Preview or save the design. The action "print" saves it if it can, and redirects to the PDF."""
        event = await read_event(visitor)
        kind = _kind(fields)
        action = fields.get("action", "")
        if action == "preview":
            return await self._page(visitor, event, kind, fields)
        if action != "print" or self.console.can_save():
            with on_problem(self._page, visitor, event, kind, fields):
                await _save_design(visitor, event, kind, fields)
        editor_path = f"/console/events/{event.id}/print"
        attendee_filters = selection_of(visitor)
        if action != "print":
            return visitor.redirect(f"{editor_path}?{urlencode({'kind': kind, **attendee_filters})}", "saved")
        pdf_name = _FILE_BY_KIND[kind]
        options = {name: fields[name] for name in ("skip", "paper", "category", "status") if fields.get(name)}
        query = {
            name: text
            for name, text in {**attendee_filters, **options}.items()
            if name in _PARAMS_BY_FILE[pdf_name]
        }
        return visitor.redirect(f"{editor_path}/{pdf_name}?{urlencode(query)}")

    @console_page("GET", "/events/{event}/print/{name}", "printFile", Scope.READ)
    async def file(self, visitor: Visitor) -> Sendable:
        """Return a PDF, or a preview image of the design in the query string."""
        name = visitor.request.params["name"]
        parameters = visitor.query
        base = f"/v1/events/{visitor.event_id}"
        if name == "preview":
            kind = _kind(parameters)
            body = {
                "kind": kind,
                "design": {kind: _parse_design(visitor, await read_event(visitor), kind, parameters)},
            }
            return await visitor.api.send("POST", f"{base}/print-preview", msgspec.json.encode(body))
        if name not in _PARAMS_BY_FILE:
            raise Problem("not_found")
        event = await read_event(visitor)
        kind = next(kind for kind, file in _FILE_BY_KIND.items() if file == name)
        parameters = {"category": _default_filter(event, kind, parameters), **parameters}
        query = {param: parameters[param] for param in _PARAMS_BY_FILE[name] if parameters.get(param)}
        try:
            return await visitor.api.send("GET", f"{base}/{name}", query=query)
        except Problem as problem:
            # Show the error in the editor for this kind of printout.
            fields = _fields(visitor, event, kind, await _design(visitor))
            return await self._page(visitor, event, kind, fields, problem)

    @staticmethod
    async def _page(
        visitor: Visitor, event: EventOut, kind: str, fields: Fields, problem: Problem | None = None
    ) -> HttpResponse:
        faults = visitor.faults(problem)
        selection = selection_of(visitor)
        chosen = (
            fields.get("category") or selection.get("category") or _default_filter(event, kind, selection)
        )
        editor_path = f"/console/events/{event.id}/print"
        design_fields = {name: text for name, text in fields.items() if name not in ("csrf", "key", "action")}
        return visitor.page(
            "print.html",
            problem,
            event=event,
            kind=kind,
            file=_FILE_BY_KIND[kind],
            fields=fields,
            # Key each validation error by its form field, which is the last part of the error's JSON pointer.
            faults={pointer.replace(":", "/").rpartition("/")[2]: text for pointer, text in faults.items()},
            tickets=[
                (key, title)
                for key, title in ticket_type_titles(visitor, event).items()
                if key in _ticket_type_keys(event)
            ],
            filters=_ticket_type_options(visitor, event, chosen),
            questions=[(question.key, text_of(question.label, visitor)) for question in event.form.questions],
            group=selection,
            default_status=_default_status(kind, selection),
            group_text=await describe_selection(visitor, event, selection)
            if selection and selection != default_selection(event)
            else "",
            kinds=[
                Link(label, f"{editor_path}?{urlencode({'kind': name, **selection})}", current=name == kind)
                for name, label in visitor.text["print"]["kinds"].items()
            ],
            chosen=chosen,
            labels=_label_options(visitor),
            preview=urlencode(design_fields | {"kind": kind}),
            # Members who are restricted to certain events cannot set the organizer's default design.
            general=not visitor.member.events,
        )


def _room_filter(event: EventOut) -> str:
    """Return the filter for the room's tickets; empty unless the event also has online tickets."""
    online_keys = online_keys_of(event)
    room_keys = (
        step.key for step in event.ticket_types if step.is_for_people and step.key not in online_keys
    )
    return ",".join(room_keys) if online_keys else ""


def _default_filter(event: EventOut, kind: str, selection: Fields) -> str:
    """Return the filter that leaves online guests out of badges and lists, unless they were picked."""
    return "" if kind == "certificates" or selection.get("registrations") else _room_filter(event)


def _ticket_type_options(visitor: Visitor, event: EventOut, chosen: str) -> list[tuple[str, str]]:
    """Return the options of the ticket type filter. The first one selects all tickets."""
    words, room = visitor.text["print"], _room_filter(event)
    admission_keys = [step.key for step in event.ticket_types if step.is_for_people]
    options = {room: words["room"]} if room else {}
    options |= {
        keys: title
        for keys, title in ticket_type_filters(visitor, event).items()
        if any(key in admission_keys for key in keys.split(","))
    }
    # At a hybrid event, no filter would mean the room, so "all tickets" names each type.
    # A chosen filter that is no option, such as an extra, stays in force through the empty option.
    all_tickets = ",".join(admission_keys) if room else ""
    if chosen and chosen not in (all_tickets, *options):
        all_tickets = ""
    return [(all_tickets, words["everybody"]), *options.items()]


def _default_status(kind: str, selection: Fields) -> str:
    """Return the statuses of the orders to print, unless the organizer chooses others.

    Lists mark unpaid people, so they include held orders. So does any printout that selects by payment.
    """
    if (kind == "lists" or "payment" in selection) and selection.get("status") != "confirmed":
        return "confirmed,held"
    return selection.get("status", "confirmed")


def _label_options(visitor: Visitor) -> list[tuple[str, str]]:
    words = visitor.text["print"]
    options = []
    for name, sheet in LABEL_SHEETS.items():
        paper = "A4" if sheet.page_height > _LETTER_HEIGHT_MM else "Letter"
        size = f"{sheet.width:.0f} × {sheet.height:.0f} mm"
        options.append((name, f"Avery {name} ({paper}, {sheet.columns} × {sheet.rows}, {size})"))
    options += [(size, words["single"].format(size=size.replace("x", " × "))) for size in _SINGLE_BADGE_SIZES]
    return [*options, (_CUSTOM_SIZE, words["own"])]


def _default_texts(visitor: Visitor, event: EventOut) -> Fields:
    """Return the default certificate texts. Designs store them as empty, to follow the reader's language."""
    words = visitor.text["certificates"]
    return {"heading": words["heading"], "text": words["text" if event.venue else "text_without_place"]}


def _fields(visitor: Visitor, event: EventOut, kind: str, design: PrintDesign) -> Fields:
    """Convert the saved design for `kind` (badges, certificates or lists) to form fields."""
    design_values = msgspec.structs.asdict(getattr(design, kind))
    fields = {name: str(design_values.get(name, "")) for name in _TEXT_FIELDS[kind]}
    fields |= {name: "1" for name in _CHECKBOX_FIELDS[kind] if design_values.get(name)}
    if kind == "certificates":
        fields |= {name: fields[name] or text for name, text in _default_texts(visitor, event).items()}
        fields["min_days"] = str(design.certificates.min_days or "")
    if kind == "lists":
        keys = (design.lists.question, *(design.lists.more_questions or ()))
        fields |= {f"column.{key}": "1" for key in keys if key}
    if kind == "badges":
        # `labels` is either the name of a label sheet, or a size in mm such as "90x55".
        labels = design.badges.labels
        is_preset = labels in LABEL_SHEETS or labels in _SINGLE_BADGE_SIZES
        fields["labels"] = labels if is_preset else _CUSTOM_SIZE
        fields["width"], fields["height"] = ("", "") if labels in LABEL_SHEETS else labels.split("x")
        fields["coloured"] = "1" if design.badges.colours else ""
        # The palette is repeated, because there may be more ticket types than colours.
        default_colours = dict(
            zip(_ticket_type_keys(event), _COLOURS * len(event.ticket_types), strict=False)
        )
        fields |= {
            f"{_COLOUR_FIELD_PREFIX}{key}": colour
            for key, colour in (default_colours | design.badges.colours).items()
        }
    return fields


def _parse_design(visitor: Visitor, event: EventOut, kind: str, fields: Fields) -> dict[str, Any]:
    """Parse the form into the design for `kind`."""
    design_values: dict[str, Any] = {name: fields.get(name, "").strip() for name in _TEXT_FIELDS[kind]}
    design_values |= {name: bool(fields.get(name)) for name in _CHECKBOX_FIELDS[kind]}
    if kind == "certificates":
        design_values |= {
            name: "" for name, text in _default_texts(visitor, event).items() if design_values[name] == text
        }
        if min_days := fields.get("min_days", "").strip():
            design_values["min_days"] = whole_number(min_days) or min_days  # the API refuses anything else
    if kind == "lists":
        keys = [question.key for question in event.form.questions if fields.get(f"column.{question.key}")]
        if len(keys) > limits.PRINTED_ANSWERS_MAX:
            counts = {"count": len(keys), "most": limits.PRINTED_ANSWERS_MAX}
            raise invalid_body(FieldFault("/columns", "many_entries", counts))
        design_values["question"] = keys[0] if keys else ""
        if keys[1:]:
            design_values["more_questions"] = keys[1:]
    if kind == "badges":
        labels = fields.get("labels", "")
        custom_size = f"{fields.get('width', '').strip()}x{fields.get('height', '').strip()}"
        design_values["labels"] = custom_size if labels == _CUSTOM_SIZE else labels
        design_values["colours"] = {
            step: fields[f"{_COLOUR_FIELD_PREFIX}{key}"].lower()
            for key, steps in _ticket_type_keys(event).items()
            for step in steps
            if fields.get("coloured") and fields.get(f"{_COLOUR_FIELD_PREFIX}{key}")
        }
    return design_values


def _kind(parameters: Fields) -> str:
    kind = parameters.get("kind", "")
    return kind if kind in _FILE_BY_KIND else "badges"


def _ticket_type_keys(event: EventOut) -> dict[str, list[str]]:
    """Map the key of each ticket type that admits people to the keys of its price steps."""
    return {stepped.key: stepped.keys for stepped in ticket_types(event) if stepped.last.is_for_people}


async def _design(visitor: Visitor) -> PrintDesign:
    return await visitor.api.read(PrintDesign, f"/v1/events/{visitor.event_id}/print-design")


async def _save_design(visitor: Visitor, event: EventOut, kind: str, fields: Fields) -> None:
    # The API replaces the whole design, so the saved designs of the other kinds are sent too.
    design = msgspec.structs.asdict(await _design(visitor)) | {
        kind: _parse_design(visitor, event, kind, fields)
    }
    await visitor.api.put(f"/v1/events/{event.id}/print-design", design)
    if fields.get("for_all"):  # also make it the organizer's default design
        await visitor.api.put("/v1/print-design", design)
