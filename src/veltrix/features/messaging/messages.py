"""API operations on messages, the mails that an organizer writes to a group of an event's attendees.

A message is a draft until it has a sending time, and can be edited until that time. A background job
(`MessageSender`) then queues one mail per recipient, and marks the message as sent.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.identifiers import REGISTRATION, is_id
from veltrix.features.messaging.mail_templates import send_test_mail
from veltrix.features.messaging.message_editor import MessageEditor, message_headers
from veltrix.features.messaging.message_schemas import (
    Group,
    Message,
    MessageDates,
    MessageIn,
    MessageOut,
    MessagePage,
    MessageStatus,
    MessageView,
    Texts,
    message_drafts,
    message_out,
    recipient_filter,
    validate_message_texts,
    validate_send_time,
)
from veltrix.features.messaging.message_sending import MessageSender
from veltrix.features.messaging.past_attendees import draft_for_past_attendees
from veltrix.features.messaging.webhook_endpoints import Ordered
from veltrix.features.messaging.webhook_operations import action_response, replay_action, request_id
from veltrix.features.registrations.selections import people_query
from veltrix.formats.formatting.email_addresses import mailable_email
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.records.presentations import PresentationStore
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_requests import check_email
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import CURSOR, LIMIT, MESSAGES, Idempotency, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import Created, HttpRequest, JsonResponse, json_response
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.notification.previews import MailPreview, Previews, Reader
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.registration import NotificationPorts, Ports

_CREATE_ROUTE: Final = "POST /v1/events/{event}/messages"
_EXAMPLE: Final = {
    "to": {"payment": "due"},
    "texts": {"en": {"subject": "Please pay: {{ title }}", "text": "Hello {{ name }},\n\n{{ link }}"}},
    "send": {"when": "before_start", "hours": 48},
}


class MessagePreviewBody(msgspec.Struct, forbid_unknown_fields=True):
    """The message to preview, in its first language, or as the person of `registration` gets it."""

    texts: Texts
    to: Group = {}
    guests: bool = True
    earlier: Annotated[list[str], Meta(max_length=limits.EARLIER_EVENTS_MAX)] = []
    registration: Annotated[str, Meta(max_length=64)] | None = None
    dates: MessageDates | None = None


class MessageTestBody(msgspec.Struct, forbid_unknown_fields=True):
    """A message, in its first language, to an address of your own."""

    texts: Texts
    email: Annotated[str, Meta(min_length=3, max_length=limits.EMAIL_MAX_CHARS, examples=["me@example.org"])]
    earlier: Annotated[list[str], Meta(max_length=limits.EARLIER_EVENTS_MAX)] = []


class MessagePreview(msgspec.Struct):
    """The rendered mail, and the number of matching registrations. `complete` is false while they are being
    counted."""

    subject: str
    text: str
    html: str
    registrations: int
    complete: bool


class MessageOperations:
    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        submitter: CommandSubmitter,
        brandings: BrandingStore,
        presentations: PresentationStore,
        notification: NotificationPorts,
        previews: Previews,
        people: PeopleSearch,
        sender: MessageSender,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._submitter = submitter
        self._brandings = brandings
        self._presentations = presentations
        self._notification = notification
        self._previews = previews
        self._people = people
        self._sender = sender
        self._editor = MessageEditor(ports.clock, submitter, notification, sender)

    @Operation(
        "POST",
        "/v1/events/{event}/messages",
        "createMessage",
        "Create a message",
        MESSAGES,
        "`send` schedules the message. Recipients are selected at sending time, and each gets the message "
        "once.",
        scope=Scope.WRITE,
        etag=True,
        example=_EXAMPLE,
        returns="The message",
        problems=("unknown_event", "too_many_messages"),
    )
    async def create(
        self, request: HttpRequest, body: MessageIn, cached_event: CachedEvent
    ) -> Created[MessageView]:
        """Save a message, and schedule it if it has a time."""
        event = cached_event.event
        prepare = partial(self._validate_and_schedule, request, cached_event)
        record = await self._editor.create(request, f"{_CREATE_ROUTE} {event.id}", body, body, prepare)
        return await self._response(record, event, 201)

    @Operation(
        "GET",
        "/v1/events/{event}/messages",
        "listMessages",
        "List messages",
        MESSAGES,
        scope=Scope.READ,
        query=(CURSOR, LIMIT),
        returns="A page, the newest first",
        problems=("unknown_event", "bad_cursor"),
    )
    async def list_messages(self, query: Query, event: Event) -> MessagePage:
        page, next_cursor = await self._editor.page(event.organizer, event.id, query)
        return MessagePage([await self._message_out(record, event) for record in page], next_cursor)

    @Operation(
        "GET",
        "/v1/events/{event}/messages/{message}",
        "getMessage",
        "Read a message and its delivery status",
        MESSAGES,
        scope=Scope.READ,
        etag=True,
        returns="The message",
        problems=("unknown_event", "unknown_message"),
    )
    async def read(self, request: HttpRequest, event: Event) -> JsonResponse[MessageView]:
        return await self._response(await self._editor.read(request), event)

    @Operation(
        "PUT",
        "/v1/events/{event}/messages/{message}",
        "changeMessage",
        "Change a message that is not sent yet",
        MESSAGES,
        "Replaces the whole message. Without `send`, it becomes a draft again.",
        scope=Scope.WRITE,
        etag=True,
        if_match=True,
        example=_EXAMPLE,
        returns="The message",
        problems=("unknown_event", "unknown_message", "message_sent"),
    )
    async def change(
        self, request: HttpRequest, body: MessageIn, cached_event: CachedEvent
    ) -> JsonResponse[MessageView]:
        """Replace a draft or a scheduled message."""
        saved = await self._editor.change(
            request, body, partial(self._validate_and_schedule, request, cached_event)
        )
        return await self._response(saved, cached_event.event)

    @Operation(
        "DELETE",
        "/v1/events/{event}/messages/{message}",
        "stopMessage",
        "Stop or delete a message",
        MESSAGES,
        "A message that is being sent is stopped: its queued mails are dropped, and it stays in the list. "
        "Any other message is deleted.",
        scope=Scope.WRITE,
        if_match=True,
        problems=("unknown_event", "unknown_message"),
    )
    async def stop(self, request: HttpRequest, event: Event) -> None:
        await self._editor.stop(request)

    @Operation(
        "POST",
        "/v1/events/{event}/message-preview",
        "previewMessage",
        "Preview a message, and count its recipients",
        MESSAGES,
        "Renders the message for a sample person, or for the contact of a registration. Its links and codes"
        " are placeholders.",
        scope=Scope.READ,
        idempotency=Idempotency.READ_ONLY,
        example={"texts": _EXAMPLE["texts"]},
        returns="The mail",
        problems=("unknown_event", "unknown_registration", "person_erased"),
    )
    async def preview(
        self, key: ApiKey, body: MessagePreviewBody, cached_event: CachedEvent
    ) -> MessagePreview:
        """Render a message as one recipient would get it, and count the recipients."""
        event = cached_event.event
        self._validate(event, body.texts, body.to)
        drafts = message_drafts(body.texts)
        if body.earlier:  # the message goes to the attendees of these past events
            past_events = await self._sender.past_attendees.load_events(key, event, body.earlier)
            branding = await self._brandings.find(event.organizer, event.id)
            draft = draft_for_past_attendees(event, self._links.event_page(event.id), drafts[0])
            mail = self._previews.preview(draft, past_events[0].event, branding)
            recipient_count, is_count_complete = await self._sender.past_attendees.count(
                cached_event, past_events
            )
            return MessagePreview(mail.subject, mail.text, mail.html, recipient_count, is_count_complete)
        if body.registration is None:
            branding = await self._brandings.find(event.organizer, event.id)
            mail = self._previews.preview(drafts[0], event, branding)
        else:
            mail = await self._preview_for_registration(body.registration, event, body)
        # Each date of a recurring event is an event with its own registrations.
        other_dates = (
            await self._sender.series.other_dates(key, event, body.dates, body.to) if body.dates else []
        )
        total = 0
        is_count_complete = True
        for date in (event, *other_dates):
            query = people_query(
                self._links.signer, date, recipient_filter(MessageIn(body.texts, body.to), date)
            )
            matches = await self._people.find(replace(query, limit=1))
            total = total + matches.total
            is_count_complete = is_count_complete and matches.complete
        return MessagePreview(mail.subject, mail.text, mail.html, total, is_count_complete)

    @Operation(
        "POST",
        "/v1/events/{event}/message-test",
        "testMessage",
        "Send a message to yourself",
        MESSAGES,
        "Sent within seconds, with sample data.",
        scope=Scope.WRITE,
        replay=replay_action,
        example={"texts": _EXAMPLE["texts"], "email": "me@example.org"},
        returns="The request was accepted",
        problems=("unknown_event",),
    )
    async def test(self, request: HttpRequest, key: ApiKey, body: MessageTestBody, event: Event) -> Ordered:
        faults = list(check_email("/email", body.email, self._settings.current.private_domains))
        recipient = mailable_email(body.email)
        if faults or recipient is None:
            raise invalid_body(*faults)
        self._validate(event, body.texts, {})
        request_identity = self._submitter.request_identity(
            request, f"POST /v1/events/{event.id}/message-test"
        )
        idempotency_id = request_id(event.organizer, request_identity)
        branding = await self._brandings.find(event.organizer, event.id)
        draft = message_drafts(body.texts)[0]
        if body.earlier:
            draft = draft_for_past_attendees(event, self._links.event_page(event.id), draft)
        mail = self._previews.mail(draft, event, recipient, idempotency_id.replace("cmd_", "tst_"), branding)
        action_number = await send_test_mail(
            self._ports.clock,
            self._links.signer,
            self._submitter.random_bytes,
            self._notification,
            key,
            recipient,
            mail,
            idempotency_id,
        )
        # `Ordered` is the API's acknowledgement of a queued action, and is unrelated to ticket orders.
        return action_response(Ordered(action_number), request)

    async def _preview_for_registration(
        self, registration_id: str, event: Event, body: MessagePreviewBody
    ) -> MailPreview:
        registration = None
        if is_id(REGISTRATION, registration_id):
            registration = await self._ports.queries.registration(registration_id)
        if registration is None or registration.event != event.id:
            raise Problem("unknown_registration")
        (decrypted,) = await decrypt_registrations(self._ports.vault, [registration])
        if decrypted.person is None:
            raise Problem("person_erased")
        reader = Reader(decrypted.person.name, decrypted.person.email, decrypted.person.locale)
        branding = await self._brandings.find(event.organizer, event.id)
        presentation = await self._presentations.find(event)
        return self._previews.message(
            message_drafts(body.texts), event, registration, reader, branding, presentation
        )

    async def _validate_and_schedule(
        self, request: HttpRequest, cached_event: CachedEvent, message_id: str, message: Message
    ) -> Message:
        """Validate a message, schedule it if it has a sending time, and return it ready to be stored.

        Raises `Problem` if the message is invalid.
        """
        body = message.body
        now_ms = self._ports.clock.now_ms()
        self._validate(
            cached_event.event,
            body.texts,
            body.to,
            *validate_send_time(body.send, cached_event.event, now_ms),
        )
        # The past events are loaded only to validate their ids.
        await self._sender.past_attendees.load_events(
            request.organizer_key, cached_event.event, body.earlier or ()
        )
        status = MessageStatus.DRAFT if body.send is None else MessageStatus.SCHEDULED
        cancelled = cached_event.event.status is EventStatus.CANCELLED
        message = msgspec.structs.replace(
            message,
            counts_as_news=bool(body.earlier),
            status=status,
            changed_ms=now_ms,
            after_cancellation=cancelled,
            reason="",
            shift_minutes=cached_event.event.moves.shift_minutes,
        )
        return await self._sender.schedule(request.organizer_key, message_id, message, cached_event.event)

    def _validate(self, event: Event, texts: Texts, to: Group, *other_faults: FieldFault) -> None:
        """Raise `Problem` if the texts or the recipient filter are invalid, or further faults are given."""
        faults = [*validate_message_texts(self._previews.message_faults, texts), *other_faults]
        try:
            people_query(self._links.signer, event, to)
        except Problem as problem:
            # The filter is parsed like a query string, so a fault at "query:status" belongs at "/to/status".
            faults += [
                fault._replace(field=f"/to/{fault.field.partition(':')[2]}") for fault in problem.errors
            ]
        if faults:
            raise invalid_body(*faults)

    async def _message_out(self, record: Record[Message], event: Event) -> MessageOut:
        return msgspec.structs.replace(message_out(record, event), unsent=await self._editor.unsent(record))

    async def _response(
        self, record: Record[Message], event: Event, status: int = 200
    ) -> JsonResponse[MessageView]:
        body = await self._message_out(record, event)
        body.people, deliveries = await self._editor.deliveries(record, body.unsent)
        headers = message_headers(record, f"/v1/events/{event.id}/messages", status)
        return json_response(MessageView(body, deliveries), status, headers)
