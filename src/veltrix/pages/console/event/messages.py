"""Pages to list, write, preview and track the messages that an organizer mails to attendees.

A message has a subject and a text per language. It is sent now, at a given time, or some days before or after
the event. The request body (see `body_of`) chooses the recipients in one of three ways:

- `to` filters the registrations of this event, such as `{"status": "waitlisted"}`.
- `dates` extends these filters to further occurrences of the event's series.
- `earlier` instead names past events, whose attendees have agreed to receive news.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final
from urllib.parse import quote, urlencode

from markupsafe import Markup

from veltrix.features.messaging.message_schemas import MessageOut, MessagePage, MessageView, without_donors
from veltrix.features.messaging.messages import MessagePreview
from veltrix.features.registrations.lists import RegistrationPage
from veltrix.features.registrations.selections import SELECTION_PARAM_NAMES
from veltrix.features.series.schemas import SeriesDatePage
from veltrix.formats.formatting.markdown import markdown_to_html
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.events import languages_of, read_event, summary_of, text_of
from veltrix.pages.console.common.mail_html import mail_body
from veltrix.pages.console.common.message_forms import (
    SAVING_ACTIONS,
    add_defaults,
    confirmation_page,
    content_fields,
    delivery_values,
    faults_by_field,
    greeting_fields,
    is_editable,
    save,
    send_of,
    status_badge,
    stop_or_delete,
    texts_of,
)
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.event.past_attendees import (
    PAST_ATTENDEES_AUDIENCE,
    asks_for_news,
    past_event_fields,
    read_past_audience,
    selected_past_events,
)
from veltrix.pages.console.people.selection import (
    default_selection,
    describe_selection,
    filter_fields,
    search_orders,
    selection_of,
)
from veltrix.pages.kit.parts import Badge
from veltrix.ports.access import Scope

_PREVIEW_RECIPIENTS_MAX: Final = 20  # how many recipients are offered for the preview
_NAMED_RECIPIENTS_MAX: Final = 3
_SERIES_MESSAGES_PAST_DAYS: Final = 30  # how long a series lists the messages of a past date
_SERIES_MESSAGES_DATES_MAX: Final = 100  # the most occurrences whose messages a series lists
_DEFAULT_DAYS: Final = {"before_start.days": "2", "after_end.days": "1"}
"""The prefilled number of days for sending before the event's start, and after its end."""


@dataclass(frozen=True, slots=True)
class MessageSummary:
    """A message in the member's language, with its recipients in words."""

    message: MessageOut
    subject: str
    group: str
    """A description of the recipients."""
    status: Badge
    dates: str
    """The occurrences that the message goes to, for the list of a whole series."""


class MessagePages(PageGroup):
    @console_page("GET", "/events/{event}/messages", "messages", Scope.READ)
    async def list_messages(self, visitor: Visitor) -> HttpResponse:
        """All messages of the event, the newest first."""
        event = await read_event(visitor)
        cursor = visitor.query.get("cursor", "")
        page = await visitor.api.read(MessagePage, f"/v1/events/{event.id}/messages", limit=50, cursor=cursor)
        return visitor.page(
            "messages.html",
            event=event,
            rows=[await _summary(visitor, event, message) for message in page.items],
            next_page=page.next_cursor and "?" + urlencode({"cursor": page.next_cursor}),
            new=f"/console/events/{event.id}/messages/new",
            zone=event.time_zone,
            asks_for_news=asks_for_news(event),
        )

    @console_page("GET", "/series/{series}/messages", "seriesMessages", Scope.READ)
    async def list_series_messages(self, visitor: Visitor) -> HttpResponse:
        """List the messages of a series' recent and upcoming occurrences, the last to be sent first.

        A new message goes to all upcoming ones.
        """
        whole_series = await visitor.enter_series()
        api = visitor.api
        rows = []
        since = datetime.fromisoformat(whole_series.now).date() - timedelta(days=_SERIES_MESSAGES_PAST_DAYS)
        query = {"from": since, "limit": _SERIES_MESSAGES_DATES_MAX}
        occurrences = (await api.read(SeriesDatePage, f"{whole_series.api_path}/dates", **query)).items
        for occurrence in occurrences:
            if not occurrence.event:
                continue
            path = f"/v1/events/{occurrence.event}"
            if messages := (await api.read(MessagePage, f"{path}/messages")).items:
                event = await api.read(EventOut, path)
                rows += [await _summary(visitor, event, message) for message in messages]
        return visitor.page(
            "messages.html",
            rows=sorted(rows, key=lambda row: _sending_time(row.message), reverse=True),
            next_page="",
            new=whole_series.next_event
            and f"/console/events/{whole_series.next_event}/messages/new?dates=upcoming",
            zone=whole_series.series.time_zone,
        )

    @console_page("GET", "/events/{event}/messages/new", "newMessage", Scope.WRITE)
    async def new(self, visitor: Visitor) -> HttpResponse:
        """Show an empty form, or a copy of the message named by `again`. The query may select recipients."""
        event = await read_event(visitor)
        selection = selection_of(visitor)
        if original_id := visitor.query.get("again"):
            view = await visitor.api.read(
                MessageView, f"/v1/events/{event.id}/messages/{quote(original_id, '')}"
            )
            return await _form(visitor, event, fields_of(view.message, event) | {"when": "now"})
        greetings = greeting_fields(languages_of(visitor, event))
        options = {"guests": "1", "dates": visitor.query.get("dates", "")}
        recipients = {} if selection == default_selection(event) else selection
        return await _form(visitor, event, recipients | greetings | options)

    @console_form("/events/{event}/messages/new", "writeMessage", Scope.WRITE)
    async def write(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Preview, test, save or send a new message."""
        return await _handle_form(visitor, fields, None)

    @console_page("GET", "/events/{event}/messages/{message}", "message", Scope.READ)
    async def show(self, visitor: Visitor) -> HttpResponse:
        """Show a message's form while it is editable, otherwise its delivery status."""
        event = await read_event(visitor)
        view = await visitor.api.read(MessageView, _path(visitor))
        if is_editable(visitor, view.message):
            return await _form(visitor, event, fields_of(view.message, event), message=view.message)
        return visitor.page(
            "message.html",
            event=event,
            summary=await _summary(visitor, event, view.message),
            body=await _sample_body(visitor, event, view.message),
            **await delivery_values(visitor, view, _list_path(visitor), event.time_zone),
        )

    @console_form("/events/{event}/messages/{message}", "changeMessage", Scope.WRITE)
    async def change(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Change, send, stop or delete a message."""
        view = await visitor.api.read(MessageView, _path(visitor))
        if fields.get("action") not in ("stop", "delete"):
            return await _handle_form(visitor, fields, view.message)
        event = await read_event(visitor)
        return await stop_or_delete(visitor, fields, event, _list_path(visitor), view)


async def _handle_form(visitor: Visitor, fields: Fields, message: MessageOut | None) -> HttpResponse:
    """Handle the message form according to its `action`.

    "test" sends a test mail, "draft" saves the message, "send" asks for confirmation, and "sure" (confirmed)
    sends or schedules it. Any other action refreshes the preview.
    """
    event = await read_event(visitor)
    action = fields.get("action", "")
    body = body_of(visitor, fields, event)
    base = f"/v1/events/{event.id}"
    try:
        if action == "test":
            test = {
                "texts": body["texts"],
                "email": fields.get("email", ""),
                "earlier": body.get("earlier", []),
            }
            await visitor.api.post(f"{base}/message-test", test, key=visitor.new_key())
        if action == "send":
            await visitor.api.post(f"{base}/message-preview", {"texts": body["texts"]})  # checks the texts
        if action in SAVING_ACTIONS:
            return await save(visitor, fields, _list_path(visitor), message, body)
    except Problem as problem:
        return await _form(visitor, event, fields, problem, message=message)
    return await _form(visitor, event, fields, message=message)


async def _form(
    visitor: Visitor,
    event: EventOut,
    fields: Fields,
    problem: Problem | None = None,
    *,
    message: MessageOut | None = None,
) -> HttpResponse:
    """Render the form with the recipient count and a preview or, after "Send", the confirmation."""
    body, languages = body_of(visitor, fields, event), languages_of(visitor, event)
    orders, preview = RegistrationPage([], None, 0, complete=True), None
    try:
        orders = await _first_recipients(visitor, event, body["to"])
        preview = await _preview(visitor, event, body["texts"], fields)
    except Problem as error:
        problem = problem or error
    # Count the recipients, and choose the wording. The texts under "about" present an approximate count.
    past_audience = await read_past_audience(visitor, event, fields)
    count_texts, recipient_count = visitor.text["messages"], orders.total
    if fields.get("audience") == PAST_ATTENDEES_AUDIENCE:
        count_texts = visitor.text["news"] if past_audience.complete else visitor.text["news"]["about"]
        recipient_count = past_audience.people
    elif "dates" in body and not problem:
        count_texts = visitor.text["news"]["about"]
        recipient_count = await _count_in_series(visitor, event, body)
    add_defaults(visitor, fields)
    action = "" if problem else fields.get("action", "")
    if action == "send":
        return await confirmation_page(
            visitor, fields, count_texts, recipient_count or 0, event.time_zone, event=event
        )
    totals = await summary_of(visitor, event.id)
    filters = await filter_fields(visitor, event, totals.tags, fields)
    # Filters that have no visible input must still be submitted with the form.
    hidden_filters = body["to"].keys() - {"q", *(field.name for field in filters)}
    return visitor.page(
        "write_message.html",
        problem,
        event=event,
        message=message,
        fields=_DEFAULT_DAYS | fields,
        faults=faults_by_field(visitor, problem, body["texts"], languages),
        languages=languages,
        filters=filters,
        selection=body["to"],
        carried={name: body["to"][name] for name in sorted(hidden_filters)},
        group=await _recipients(visitor, event, body["to"], orders),
        size=count_texts["size"].format(count=recipient_count),
        is_loading=not orders.complete,
        # The people whose personalized mail can be previewed. The field "as" submits the choice.
        readers=[(order.id, order.contact.name) for order in orders.items if order.contact],
        earlier=past_audience.events,
        preview=preview,
        body=preview and mail_body(preview.html),
        is_tested=action == "test",
    )


async def _first_recipients(visitor: Visitor, event: EventOut, to: Fields) -> RegistrationPage:
    selection = default_selection(event) | without_donors(to, event.ticket_types)
    return await search_orders(visitor, selection, _PREVIEW_RECIPIENTS_MAX)


async def _count_in_series(visitor: Visitor, event: EventOut, body: dict[str, Any]) -> int:
    """Count the recipients in a series, using placeholder text because the message may be unfinished."""
    request = {"texts": {"en": {"subject": "-", "text": "-"}}, "to": body["to"], "dates": body["dates"]}
    path = f"/v1/events/{event.id}/message-preview"
    return (await visitor.api.call(MessagePreview, "POST", path, request)).registrations


async def _preview(
    visitor: Visitor, event: EventOut, texts_by_locale: dict[str, Fields], fields: Fields
) -> MessagePreview | None:
    """Preview the message; None until it has a subject and a text."""
    if not texts_by_locale or not all(all(words.values()) for words in texts_by_locale.values()):
        return None
    body = {
        "texts": texts_by_locale,
        "registration": fields.get("as") or None,
        "earlier": selected_past_events(fields),
    }
    return await visitor.api.call(MessagePreview, "POST", f"/v1/events/{event.id}/message-preview", body)


async def _recipients(visitor: Visitor, event: EventOut, selection: Fields, people: RegistrationPage) -> str:
    """Describe the recipients, by name if only a few were selected."""
    if selection.keys() == {"registrations"} and 0 < len(people.items) <= _NAMED_RECIPIENTS_MAX:
        return ", ".join(order.contact.name for order in people.items if order.contact)
    return await describe_selection(visitor, event, selection)


def body_of(visitor: Visitor, fields: Fields, event: EventOut) -> dict[str, Any]:
    """The request body for a message from the fields of its form."""
    texts, send = texts_of(fields, languages_of(visitor, event)), send_of(fields, event.time_zone)
    recipient_filters = {name: fields[name] for name in SELECTION_PARAM_NAMES if fields.get(name, "").strip()}
    # `guests` also mails the people who have a ticket of their own in somebody else's order.
    body = {"to": recipient_filters, "guests": bool(fields.get("guests")), "texts": texts, "send": send}
    if past_event_ids := selected_past_events(fields):
        return body | {"to": {}, "earlier": past_event_ids}
    options = {"pinned": bool(fields.get("pinned")), "dates": fields.get("dates")}
    return body | {name: value for name, value in options.items() if value}


def fields_of(message: MessageOut, event: EventOut) -> Fields:
    """Convert a message to form fields."""
    fields = {**message.to, "guests": "1" if message.guests else ""} | past_event_fields(message.earlier)
    fields |= {"pinned": "1" if message.pinned else "", "dates": message.dates or ""}
    return fields | content_fields(message, event.time_zone)


def _sending_time(message: MessageOut) -> str:
    return message.sends_at or message.began_at or message.ended_at or message.created_at


def _locale(visitor: Visitor, event: EventOut, message: MessageOut) -> str:
    locales = (visitor.language, event.title.default, *message.texts)
    return next(locale for locale in locales if locale in message.texts)


async def _sample_body(visitor: Visitor, event: EventOut, message: MessageOut) -> Markup:
    """Render the message for a sample recipient.

    Fall back to the text as typed if the API rejects it, as it may for a stored message.
    """
    locale = _locale(visitor, event, message)
    path = f"/v1/events/{event.id}/message-preview"
    body = {"texts": {locale: message.texts[locale]}, "earlier": message.earlier}
    try:
        return mail_body((await visitor.api.call(MessagePreview, "POST", path, body)).html)
    except Problem:
        return markdown_to_html(message.texts[locale].text)


async def _summary(visitor: Visitor, event: EventOut, message: MessageOut) -> MessageSummary:
    words = message.texts[_locale(visitor, event, message)]
    if message.earlier:
        recipients = visitor.text["news"]["earlier"]
    else:
        recipients = await describe_selection(visitor, event, message.to)
    if message.dates:
        dates = visitor.text["messages"]["dates"][message.dates]
    else:
        dates = visitor.fmt.day(event.start, event.time_zone, short=True)
    return MessageSummary(
        message=message,
        subject=words.subject_with_title(text_of(event.title, visitor)),
        group=recipients,
        status=status_badge(visitor, message),
        dates=dates,
    )


def _list_path(visitor: Visitor) -> str:
    return f"/events/{visitor.event_id}/messages"


def _path(visitor: Visitor) -> str:
    return "/v1/events/{event}/messages/{message}".format_map(visitor.request.params)
