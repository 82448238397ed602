"""The page that maps the columns of an uploaded attendee list to registration fields.

The API suggests a mapping, and the organizer corrects it. Columns are named by their spreadsheet letter. The
form has three kinds of drop-down lists:

- `column.B=status` imports column B as the registration's status.
- `status.B.0` says what the first distinct value of that column, such as "Attending", means.
- `ticket.C.0` chooses a ticket type for the first unknown ticket name in column C.

The last two depend on which columns are chosen, so the form may have to be submitted twice.
"""

from __future__ import annotations

from typing import Any, Final, NamedTuple
from urllib.parse import quote

from veltrix.domain.orders.registration import Arrangement
from veltrix.features.bulk.job_operations import JobOut
from veltrix.features.imports.jobs import UploadOut
from veltrix.features.imports.parsing.column_mapping import present_fields
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.spreadsheets.file_overview import SeenColumn
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.events import read_event, text_of, ticket_type_titles
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.common.uploads import chosen_encoding
from veltrix.ports.access import Scope

_METADATA_OPTION: Final = "metadata"
"""The option that imports a column as free-form metadata."""
_KEY_MAX_CHARS: Final = 64
_EXCLUDE_OPTION: Final = "-"
"""The option that excludes a status or ticket name from the import. The API expects "" for it."""


class _Status(NamedTuple):
    """A value in the column of statuses. `suggested` is the preselected option, if any."""

    text: str
    suggested: str


class ImportPages(PageGroup):
    @console_page("GET", "/events/{event}/lists/{upload}", "columns", Scope.WRITE)
    async def columns(self, visitor: Visitor) -> HttpResponse:
        """Show the columns with sample cells and suggested fields."""
        return await self._render_mapping_page(visitor, {})

    @console_form("/events/{event}/lists/{upload}", "chooseColumns", Scope.WRITE)
    async def choose(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Create a preview of the import with the submitted column mapping, and redirect to it.

        The page is shown again if the chosen columns contain statuses or ticket names that still need
        mapping.
        """
        if fields.get("action") == "encoding":
            # The headings may read differently now, so the columns are suggested anew.
            return await self._render_mapping_page(visitor, chosen_encoding(fields))
        event_id = visitor.event_id
        upload_id = quote(visitor.request.params["upload"])
        mapping = {name.removeprefix("column."): field for name, field in fields.items()
                  if name.startswith("column.") and field}  # fmt: skip
        for column, field in mapping.items():
            if field == _METADATA_OPTION:
                name = fields.get(f"heading.{column}") or column
                mapping[column] = f"{_METADATA_OPTION}.{name[:_KEY_MAX_CHARS]}"
        body: dict[str, Any] = {
            "columns": mapping,
            "category": fields.get("category", ""),  # the ticket type for rows that name none
            "again": bool(fields.get("again")),  # also import people who have cancelled
            "incomplete": bool(fields.get("incomplete")),  # accept rows that lack required answers
            **chosen_encoding(fields),
        }
        if fields.get("missing_email"):
            body["missing_email"] = True
        if fields.get("dates"):  # whether the day or the month comes first
            body["dates"] = fields["dates"]
        if fields.get("arrangement"):  # how rows without payment information are paid
            body["arrangement"] = fields["arrangement"]
        uploaded = await _read_upload(visitor, fields)
        ticket_column = _column(uploaded, fields, "categories")
        statuses = _statuses(uploaded, fields)
        if any(not status.suggested and field not in fields for field, status in statuses.items()):
            # The page has not asked for these statuses yet.
            return await self._render_mapping_page(visitor, fields)
        if status_overrides := _mapped_statuses(statuses, fields):
            body["statuses"] = status_overrides
        unknown_ticket_names = _unknown_tickets(ticket_column)
        was_asked = not unknown_ticket_names.keys().isdisjoint(fields)
        if ticket_column and not ticket_column.field and unknown_ticket_names and not was_asked:
            # The API did not suggest this column, so the page has not asked for its ticket names yet.
            return await self._render_mapping_page(visitor, fields)
        type_key_by_name = {
            name: fields[field] for field, name in unknown_ticket_names.items() if fields.get(field)
        }
        if type_key_by_name:
            body["tickets"] = {
                name: "" if type_key == _EXCLUDE_OPTION else type_key
                for name, type_key in type_key_by_name.items()
            }
        path = f"/v1/events/{event_id}/uploads/{upload_id}/import"
        with on_problem(self._render_mapping_page, visitor, fields):
            job = await visitor.api.call(JobOut, "POST", path, body, key=fields.get("key", ""))
        return visitor.redirect(f"/console/events/{event_id}/jobs/{job.id}")

    async def _render_mapping_page(
        self, visitor: Visitor, fields: Fields, problem: Problem | None = None
    ) -> HttpResponse:
        event = await read_event(visitor)
        upload = await _read_upload(visitor, fields)
        required_answers = {
            f"answers.{question.key}" for question in event.form.questions if question.required
        }
        if fields == chosen_encoding(fields):  # nothing else has been chosen yet
            fields = {f"column.{column.column}": column.field or "" for column in upload.columns}
            # Accept incomplete rows by default if a required question has no column.
            fields["incomplete"] = "" if required_answers <= set(fields.values()) else "1"
            fields["missing_email"] = "1" if upload.rows_without_email == upload.rows else ""
            fields["arrangement"] = Arrangement.PAY_LATER
        titles = ticket_type_titles(visitor, event)
        words = visitor.text["columns"]
        ticket_type_options = [
            (ticket_type.key, titles[ticket_type.key])
            for ticket_type in event.ticket_types
            if ticket_type.addon_to is None
        ]
        statuses = _statuses(upload, fields)
        return visitor.page(
            "columns.html",
            problem,
            event=event,
            upload=upload,
            fields={field: status.suggested for field, status in statuses.items()} | fields,
            statuses=statuses,
            status_options=[("", ""), *words["statuses"].items(), (_EXCLUDE_OPTION, words["leave_out"])],
            faults=visitor.faults(problem),
            meanings=[("", words["ignore"]), *_field_labels(visitor, event, upload).items()],
            tickets=ticket_type_options,
            unknown_tickets=_unknown_tickets(_column(upload, fields, "categories")),
            replacements=[("", ""), *titles.items(), (_EXCLUDE_OPTION, words["leave_out"])],
            asks_date=any(column.ambiguous_dates for column in upload.columns),
            asks_name=problem is None and "name" not in present_fields(fields.values()),
            has_required=bool(required_answers),
        )


async def _read_upload(visitor: Visitor, fields: Fields) -> UploadOut:
    params = visitor.request.params
    return await visitor.api.read(
        UploadOut,
        f"/v1/events/{params['event']}/uploads/{quote(params['upload'])}",
        **chosen_encoding(fields),
    )


def _column(upload: UploadOut, fields: Fields, name: str) -> SeenColumn | None:
    """Return the column that the form maps to the registration field `name`, if any."""
    chosen = (column for column in upload.columns if fields.get(f"column.{column.column}") == name)
    return next(chosen, None)


def _unknown_tickets(column: SeenColumn | None) -> dict[str, str]:
    """The column's unknown ticket names, by the form field that maps each."""
    if column is None:
        return {}
    return {f"ticket.{column.column}.{index}": name for index, name in enumerate(column.unknown_tickets)}


def _statuses(upload: UploadOut, fields: Fields) -> dict[str, _Status]:
    """Return the values of the status column, keyed by the form field that maps each value.

    The API suggests a meaning for each value: a status, "" to exclude its rows, or None if it has no guess.
    In the form, "" means that nothing is selected, so exclusion becomes `_EXCLUDE_OPTION`.
    """
    column = _column(upload, fields, "status")
    if column is None:
        return {}
    statuses = {}
    for index, (text, meaning) in enumerate(column.statuses.items()):
        suggested = _EXCLUDE_OPTION if meaning == "" else meaning
        statuses[f"status.{column.column}.{index}"] = _Status(text, suggested or "")
    return statuses


def _mapped_statuses(statuses: dict[str, _Status], fields: Fields) -> dict[str, str]:
    """Return the chosen statuses that differ from the suggestions, keyed by the text in the file.

    An unknown status without a choice maps to "", which excludes its rows from the import.
    """
    mapped = {}
    for field, (text, suggested) in statuses.items():
        chosen = fields.get(field) or suggested or _EXCLUDE_OPTION
        if chosen != suggested:
            mapped[text] = "" if chosen == _EXCLUDE_OPTION else chosen
    return mapped


def _field_labels(visitor: Visitor, event: EventOut, upload: UploadOut) -> dict[str, str]:
    """Return the labels of all fields to which a column can be mapped."""
    words = visitor.text["columns"]
    labels = {
        f"answers.{question.key}": text_of(question.label, visitor) for question in event.form.questions
    }
    names = {field: labels.get(field) or words.get(field, "") for field in upload.fields}
    return {field: name for field, name in names.items() if name} | {_METADATA_OPTION: words["keep"]}
