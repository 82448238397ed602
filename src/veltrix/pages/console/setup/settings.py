"""An event's Settings tab, and the dialogs that edit it.

Each dialog edits one `part` of the settings, such as "venue", and submits only its own fields. `_save` merges
them with the current settings, so that a colleague's concurrent change is kept, and sends the difference to
the API as a patch.

Some changes need a confirmation first: a new venue, for example, is mailed to the attendees. The confirmation
page submits the same form again, with the confirmation's name added to the field `sure`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from veltrix.features.series.update_operations import LaterDates
from veltrix.formats.texts import texts
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.seat_counts import Seats
from veltrix.foundation.web.form_merging import SEEN, VERSION, MergeResult, field_hashes, merge_form
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import (
    ANNOUNCED_FIELDS,
    ask_confirmation,
    has_confirmed,
    next_settings_confirmation,
)
from veltrix.pages.console.common.edit_conflicts import (
    EDIT_CONFLICT_PROBLEM,
    VERSION_CONFLICT_CODES,
    conflict_messages,
)
from veltrix.pages.console.common.events import event_json, is_paid, lacks_online_seats, read_event
from veltrix.pages.console.common.mail_forecast import mail_forecast
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.common.sale_status import places_of
from veltrix.pages.console.common.text_edits import review_translations
from veltrix.pages.console.setup import question_rows
from veltrix.pages.console.setup.event_patches import Patch, fields_of, patch_of
from veltrix.pages.console.setup.occurrence_diff import describe_patch
from veltrix.pages.console.setup.rescheduling import ask_to_reschedule, read_impact, reschedule
from veltrix.pages.console.setup.settings_dialogs import (
    REFUND_TERMS,
    SETTINGS_DIALOGS,
    DialogView,
    draw_locks,
    programme_days,
    row_number,
)
from veltrix.pages.console.setup.settings_summary import SettingsSummary
from veltrix.ports.access import Scope

_MAX_SAVE_ATTEMPTS: Final = 5
_MOVE_OFFSETS: Final = {"up": -1, "down": 1}
_REDISPLAY_BUTTONS: Final = ("more", "preview")
"""The names of the buttons that redisplay a dialog without saving. "more" adds a row to the refund terms."""


class SettingsPages(PageGroup):
    @console_page("GET", "/events/{event}/settings", "settings", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        return visitor.page(
            "settings.html",
            event=event,
            sections=await SettingsSummary(visitor, event).sections(),
            lacks_online_seats=lacks_online_seats(event),
        )

    @console_page("GET", "/events/{event}/settings/advanced", "advancedSettings", Scope.READ)
    async def advanced(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        summary = SettingsSummary(visitor, event)
        # `endings` are the links that stop the sale or the event itself.
        return visitor.page(
            "advanced_settings.html", event=event, settings=summary.advanced(), endings=summary.stop_links()
        )

    @console_page("GET", "/events/{event}/settings/questions", "questions", Scope.READ)
    async def questions(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        return visitor.page("questions.html", event=event)

    @console_page("GET", "/events/{event}/programme", "programme", Scope.READ)
    async def programme(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        days = dict(programme_days(visitor, event))
        return visitor.page(
            "programme.html",
            event=event,
            days=days,
            fields=fields_of(event_json(event), visitor.offered_languages),
        )

    @console_page("GET", "/events/{event}/settings/{part}", "setting", Scope.READ)
    async def dialog(self, visitor: Visitor) -> HttpResponse:
        query = visitor.query
        # `row` is the key of the list item to edit, such as a question. `from` says where the dialog was
        # opened, which decides the page shown after saving.
        context: Fields = {name: query[name] for name in ("row", "from") if name in query}
        return await _dialog(visitor, await read_event(visitor), _requested_part(visitor), context)

    @console_page("GET", "/events/{event}/privacy", "privacy", Scope.READ)
    async def retention(self, visitor: Visitor) -> HttpResponse:
        return await _dialog(visitor, await read_event(visitor), "retention", {})

    @console_form("/events/{event}/settings/{part}", "saveSetting", Scope.WRITE)
    async def save_part(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        part = _requested_part(visitor)
        # Expand the chosen preset of refund terms into the fields that it stands for.
        fields |= REFUND_TERMS.get(fields.get("terms", ""), {})
        if any(name in fields for name in _REDISPLAY_BUTTONS):
            return await _dialog(visitor, await read_event(visitor), part, fields)
        return await _save(visitor, fields, part)

    @console_form("/events/{event}/settings/questions", "arrangeQuestions", Scope.WRITE)
    async def arrange_questions(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Move or remove a question."""
        event = await read_event(visitor)
        if fields.get("action") == "remove" and event.status != "draft" and not has_confirmed(fields):
            return ask_confirmation(visitor, event, fields, "remove_question", people=0)
        return await _save(visitor, fields, "question")


def _requested_part(visitor: Visitor) -> str:
    part = visitor.request.params["part"]
    if part not in SETTINGS_DIALOGS:
        raise Problem("not_found")
    return part


async def _save(visitor: Visitor, fields: Fields, part: str) -> HttpResponse:
    """Merge and save the fields, retrying on version conflicts."""
    for attempt in range(_MAX_SAVE_ATTEMPTS):
        event = await read_event(visitor)
        merged = _merge(visitor, fields, event)
        if not merged.is_conflict_free:
            return await _dialog(
                visitor, event, part, merged.fields, EDIT_CONFLICT_PROBLEM, conflict_messages(visitor, merged)
            )
        patch = patch_of(_with_row_action(merged.fields, part), event_json(event), visitor.offered_languages)
        try:
            # Each attempt may send a different patch, so it needs its own idempotency key.
            idempotency_key = fields.get("key", "") + "+" * attempt
            if response := await _confirm_and_apply(visitor, event, fields, patch, idempotency_key):
                return response
        except Problem as problem:
            if problem.code in VERSION_CONFLICT_CODES:
                continue  # the event was changed concurrently
            faults = {
                _field_for_pointer(pointer, patch): text for pointer, text in visitor.faults(problem).items()
            }
            return await _dialog(visitor, event, part, merged.fields, problem, faults)
        # The organizer saved a programme item and asked to add another.
        if part == "item" and "again" in fields:
            return await _next_programme_item_dialog(visitor, await read_event(visitor), fields)
        # A free event has just got its first price, so ask for the VAT rate next.
        if fields.get("from") == "first_price":
            return visitor.redirect(f"/console/events/{event.id}/vat")
        is_current = fields.get(VERSION) in (None, str(event.version))
        return visitor.redirect(_return_url(event, part, fields), "saved" if is_current else "merged")
    raise Problem("event_busy")


async def _confirm_and_apply(
    visitor: Visitor, event: EventOut, fields: Fields, patch: Patch, idempotency_key: str
) -> HttpResponse | None:
    """Save a patch, unless it still needs a confirmation. Raises `Problem`.

    Return the confirmation page, a redirect to the series if later occurrences of a recurring event were
    changed too, or None after an ordinary save.
    """
    if impact := await read_impact(visitor, event, fields, patch.body):
        confirmation = await ask_to_reschedule(visitor, event, fields, impact)
        return confirmation or await reschedule(visitor, event, fields, patch.body, idempotency_key)
    if review := await review_translations(visitor, event, fields, patch.body):
        return review
    if confirmation := await _next_confirmation(visitor, event, fields, patch):
        return confirmation
    if patch.body and "move_event" in fields.get("sure", ""):  # a resubmitted form has an empty patch
        patch.body.update(_notification_options(event, fields))
    if fields.get("later_dates") and event.series:
        body = {"event": event.id, "patch": patch.body, "merge": True}
        await visitor.api.post(f"/v1/series/{event.series}/changes", body, key=idempotency_key)
        return visitor.redirect(f"/console/series/{event.series}", "later_change")
    if patch.body:
        await visitor.api.patch(
            f"/v1/events/{event.id}", patch.body, key=idempotency_key, version=event.version
        )
    return None


def _notification_options(event: EventOut, fields: Fields) -> dict[str, object]:
    """Return the patch fields for the notification and refund options chosen for a new time or venue."""
    body: dict[str, object] = {}
    if "full_refund" not in fields:
        body["full_refund_until"] = event.full_refund_until  # otherwise the API offers a refund
    if fields.get("notify") == "no":
        body["notify"] = False
    elif note := " ".join(fields.get("change_note", "").split()):
        body["change_note"] = note
    return body


async def _ask_to_notify(
    visitor: Visitor, event: EventOut, fields: Fields, patch: Patch, people: int
) -> HttpResponse:
    """Ask to confirm a new time or venue, and whether to notify attendees and offer refunds.

    The refund offer is preselected only for a new start time, because a new venue may be close to the old
    one.
    """
    changed: dict[str, object] = {name: patch.body[name] for name in ANNOUNCED_FIELDS if name in patch.body}
    try:
        announced = describe_patch(visitor, event_json(event), changed)
    except (ValueError, OverflowError):  # the API explains an invalid time
        announced = []
    return ask_confirmation(
        visitor,
        event,
        fields,
        "move_event",
        people,
        choice="full_refund" if is_paid(event) else "",
        offer_later_occurrences=bool(event.series),
        note=await mail_forecast(visitor, event.time_zone, people, bulk=False),
        announced=announced,
        preselected=any(change.name in ("starts_at", "time_zone") for change in announced),
    )


def _merge(visitor: Visitor, fields: Fields, event: EventOut) -> MergeResult:
    """Merge the form with concurrent changes, ignoring conflicts in the order of questions."""
    current = fields_of(event_json(event), visitor.offered_languages)
    # Nobody else has saved since the dialog was opened.
    if fields.get(VERSION) == str(event.version):
        return MergeResult(
            current | {name: text for name, text in fields.items() if name not in (SEEN, VERSION)}
        )
    merged = merge_form(fields, current)
    merged.conflicts = {name: text for name, text in merged.conflicts.items() if not name.endswith(".place")}
    return merged


def _with_row_action(fields: Fields, part: str) -> Fields:
    """Return the fields after applying `action` (move or remove) to the row whose key is in the field
    `row`.
    """
    action = fields.get("action", "")
    row_letter = SETTINGS_DIALOGS[part].row_letter
    if not (action and row_letter):
        return fields
    row = row_number(fields, row_letter, fields.get("row", ""))
    if action == "remove":
        return {name: text for name, text in fields.items() if not name.startswith(f"{row_letter}{row}.")}
    return question_rows.move_question(fields, row, _MOVE_OFFSETS.get(action, 0))


async def _next_confirmation(
    visitor: Visitor, event: EventOut, fields: Fields, patch: Patch
) -> HttpResponse | None:
    """Return the next confirmation page that the change requires, if any."""
    given_confirmations = fields.get("sure", "")
    if required := await next_settings_confirmation(visitor, event, patch.body, given_confirmations):
        name, people = required
        if name == "move_event":
            return await _ask_to_notify(visitor, event, fields, patch, people)
        effects = await _taken_places(visitor, event) if name == "add_room" else ""
        who = visitor.fmt.count(people)
        return ask_confirmation(visitor, event, fields, name, people, who=who, effects=effects)
    if not (fields.get("later_dates") and event.series) or "later_dates" in given_confirmations:
        return None
    # The change extends to the later occurrences of the series, so list them for confirmation. Those that
    # were edited individually (`by_hand`) keep their edits, and are listed separately.
    path = f"/v1/series/{event.series}/changes"
    later = await visitor.api.read(LaterDates, path, event=event.id)
    # Nothing is cancelled here: this preview is read because it also lists the edited occurrence.
    including_this = await visitor.api.read(LaterDates, path, event=event.id, what="cancel")
    affected = [
        occurrence for occurrence in including_this.dates if occurrence.event == event.id
    ] + later.dates
    if visitor.is_series_updating:  # a date that is just being updated looks edited
        affected, later.by_hand = affected + later.by_hand, []
    preview = {
        "new": describe_patch(visitor, event_json(event), patch.body),
        "dates": affected,
        "by_hand": later.by_hand,
    }
    booked = sum(occurrence.taken + occurrence.waiting for occurrence in affected + later.by_hand)
    return ask_confirmation(visitor, event, fields, "later_dates", people=0, who=str(booked), preview=preview)


async def _taken_places(visitor: Visitor, event: EventOut) -> str:
    places = places_of(await visitor.api.read(Seats, f"/v1/events/{event.id}/seats"))
    return str(visitor.text["event"]["taken"].format(taken=places.taken, capacity=places.capacity))


async def _next_programme_item_dialog(visitor: Visitor, event: EventOut, saved: Fields) -> HttpResponse:
    """Show the dialog for another programme item, preset to the day of the item just added."""
    day = next((text for name, text in saved.items() if name.endswith(".day")), "1")
    return await _dialog(visitor, event, "item", {"added": "1", f"r{len(event.programme)}.day": day})


async def _dialog(
    visitor: Visitor,
    event: EventOut,
    part: str,
    submitted: Fields,
    problem: Problem | None = None,
    faults: Mapping[str, str] | None = None,
) -> HttpResponse:
    """Render a dialog. Errors in fields that it does not show appear at its top."""
    dialog = SETTINGS_DIALOGS[part]
    current = fields_of(event_json(event), visitor.offered_languages)
    faults = faults or {}
    fields = current | submitted
    dialog_fields = {field: text for field, text in current.items() if dialog.has_field(field)}
    # Hidden fields. `SEEN` holds hashes of the stored values, by which saving detects concurrent edits.
    hidden_fields = {
        SEEN: field_hashes(dialog_fields, event.version),
        VERSION: event.version,
        "key": visitor.new_key(),
    }
    hidden_fields |= {
        field: submitted[field]
        for field in (SEEN, VERSION, "row", "from", "added", "change_note")
        if field in submitted
    }
    row = row_number(fields, dialog.row_letter, submitted.get("row", "")) if dialog.row_letter else 0
    row_prefix = f"{dialog.row_letter}{row}." if dialog.row_letter else ""
    if (row_key := f"{dialog.row_letter}{row}.key") in fields:
        hidden_fields[row_key] = fields[row_key]
    return visitor.page(
        "setting.html",
        problem,
        event=event,
        part=part,
        back=_return_url(event, part, submitted),
        changed="added" in submitted,
        state=hidden_fields,
        fields=fields,
        faults=faults,
        other_faults=[
            _prefix_dialog_title(visitor, field, text)
            for field, text in faults.items()
            if not (dialog.has_field(field) and field.startswith(row_prefix)) and field != "removed"
        ],
        row=row,
        view=DialogView(visitor, event, fields),
        locks=await draw_locks(visitor, event) if part == "draw" else None,
    )


def _prefix_dialog_title(visitor: Visitor, field: str, fault: str) -> str:
    """Prefix an error with the title of the dialog that contains its field."""
    titles = visitor.text["settings"]["parts"]
    colon = texts(visitor.language, "formats")["colon"]
    for name, dialog in SETTINGS_DIALOGS.items():
        if dialog.has_field(field):
            return f"{titles[name]}{colon} {fault}"
    return fault


def _return_url(event: EventOut, part: str, fields: Fields) -> str:
    page = "" if fields.get("from") in ("overview", "first_price") else SETTINGS_DIALOGS[part].page
    return f"/console/events/{event.id}{page}"


def _field_for_pointer(pointer: str, patch: Patch) -> str:
    """Return the form field for an API error's JSON pointer: by longest matching prefix, else by name."""
    prefix = pointer
    while prefix:
        if prefix in patch.field_by_pointer:
            return str(patch.field_by_pointer[prefix])
        prefix = prefix.rpartition("/")[0]
    return pointer.split("/")[1] if "/" in pointer else ""
