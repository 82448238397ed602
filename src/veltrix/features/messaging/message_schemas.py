"""The API bodies, stored form and validation of messages, which are mails from an organizer to attendees.

For example, an organizer posts a `MessageIn` that says "Please pay", to go to all unpaid registrations 48
hours before the event. It is stored in a `Message`, together with the sending state that a background job
updates. The API shows both as a `MessageOut`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import timedelta
from enum import StrEnum
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.events.event import Event, TicketType
from veltrix.domain.events.times import known_or
from veltrix.domain.languages import canonical_tag
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.orders.registration import ACTIVE, PaymentState, RegistrationStatus
from veltrix.domain.rescheduling import shifted_ms
from veltrix.domain.validation.event import Fault
from veltrix.formats.formatting.formats import format_iso_local
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.events import TicketTypeOut
from veltrix.foundation.schemas.registration_requests import parse_instant
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.problems import FieldFault
from veltrix.ports.notification.notices import NoticeStatus
from veltrix.ports.notification.previews import Draft

HOUR_MS: Final = 3_600_000
MISSED: Final = "missed"
_TITLE_PLACEHOLDER: Final = re.compile(r"\{\{\s*title\s*\}\}")


class MessageStatus(StrEnum):
    """The status of a message."""

    DRAFT = "draft"
    SCHEDULED = "scheduled"
    SENDING = "sending"
    SENT = "sent"
    STOPPED = "stopped"


class When(StrEnum):
    """The reference point for a message's sending time."""

    NOW = "now"
    AT = "at"
    BEFORE_START = "before_start"
    AFTER_END = "after_end"


class MessageDates(StrEnum):
    """The dates of a series that a message goes to. `upcoming` omits past and cancelled dates."""

    UPCOMING = "upcoming"
    ALL = "all"


class Send(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """When to send a message: `now`, `at` a `time`, or `hours` `before_start` or `after_end` of the event.

    All but `now` move when the event is rescheduled.
    """

    when: When
    time: Annotated[str, Meta(max_length=40, examples=["2031-05-01T08:00:00Z"])] | None = None
    hours: Annotated[int, Meta(ge=0, le=limits.MESSAGE_AHEAD_H)] | None = None


class MessageWords(msgspec.Struct, forbid_unknown_fields=True):
    """A message in one language, with the variables of mail templates, such as `{{ name }}`."""

    subject: Annotated[str, Meta(max_length=limits.TEMPLATE_SUBJECT_MAX_CHARS)]
    text: Annotated[str, Meta(max_length=limits.MESSAGE_MAX_CHARS)]

    def subject_with_title(self, title: str) -> str:
        return _TITLE_PLACEHOLDER.sub(lambda _: title, self.subject)


_Short = Annotated[str, Meta(max_length=64)]
# Selects the recipients by the query parameters of the registration list.
Group = Annotated[
    dict[_Short, Annotated[str, Meta(max_length=500)]],
    Meta(max_length=16, examples=[{"status": "waitlisted"}]),
]
# The subject and text by language tag, such as "en".
Texts = Annotated[
    dict[Annotated[str, Meta(max_length=35)], MessageWords],
    Meta(min_length=1, max_length=limits.MESSAGE_LANGUAGES_MAX),
]


class MessageIn(msgspec.Struct, forbid_unknown_fields=True):
    """A message to attendees of an event.

    `to` selects the recipients, with the filters of `listRegistrations`; without `status`, only active
    registrations count. `guests`: also to guests who have a ticket of their own. `texts` are by language (BCP
    47). Without `send` it is a draft.

    With `earlier` (ids of other events), the message goes to attendees of those events who opted in and are
    not registered for this event. `to`, `guests`, `pinned` and `dates` are then ignored.
    """

    texts: Texts
    to: Group = {}
    guests: bool = True
    send: Send | None = None
    earlier: Annotated[list[_Short], Meta(max_length=limits.EARLIER_EVENTS_MAX)] | UnsetType = UNSET
    # Whether the recipients also see the message on their order pages.
    pinned: bool | UnsetType = UNSET
    # For a recurring event, which other dates' attendees also get the message.
    dates: MessageDates | UnsetType = UNSET


class NewsAudience(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Who gets news. A person who is in several of these groups gets one mail."""

    followers: bool = False
    attendees: bool = False
    membership_lists: Annotated[tuple[_Short, ...], Meta(max_length=limits.NEWS_LISTS_MAX)] = ()


class Message(msgspec.Struct):
    """A stored message with its sending state."""

    body: MessageIn
    changed_ms: int
    request: str = ""
    """A hash of the request body that created the message. It detects a reused Idempotency-Key."""
    status: MessageStatus = MessageStatus.DRAFT
    turn: int = 0
    """The revision, which each edit increments. A sending job for an older revision stops."""
    job: str = ""
    """The id of the background job that sends the message."""
    number: int = 0
    """The number under which the text is queued and its mails are counted; 0 until sending begins."""
    began_ms: int = 0
    ended_ms: int = 0
    people: int = 0
    """The number of recipients, set when sending ends."""
    reason: str = ""
    """Why the message was stopped automatically: `cancelled`, `late`, `missed` or `failed`."""
    after_cancellation: bool | None = None
    """Whether the event was already cancelled when the message was last saved.

    A cancellation stops only messages that were saved before it. None if the stored message lacks the flag.
    """
    shift_minutes: int = 0
    """The event's `Moves.shift_minutes` when the message was last saved."""
    counts_as_news: bool = False
    """Whether the recipients of an event's message unsubscribe from news, instead of from messages."""
    audience: NewsAudience = NewsAudience()
    """The recipients of news, which is a message without an event."""
    presented_events: tuple[str, ...] = ()
    """The ids of the events that news presents."""

    def send_for(self, event: Event) -> Send | None:
        """Return the sending time, moved like the event since the message was saved."""
        shift = timedelta(minutes=event.moves.shift_minutes - self.shift_minutes)
        return self.body.send and shifted_send(self.body.send, shift, event.spec.time_zone)

    def due_ms(self, event: Event) -> int | None:
        """Return when the message is due, or None if it is unscheduled or its event has no new date yet."""
        send = self.send_for(event)
        if send is None or self.status is not MessageStatus.SCHEDULED:
            return None
        is_timed_after_postponement = send.when is When.AT and self.changed_ms > event.moves.rescheduled_ms
        needs_no_date = send.when is When.NOW or is_timed_after_postponement or self.after_cancellation
        if not (event.spec.has_date() or needs_no_date):
            return None
        return message_due_ms(send, event)

    def is_missed(self, event: Event) -> bool:
        """Whether a rescheduling has moved the sending time into the past."""
        due_ms = self.due_ms(event)
        # A due time of 0 means "immediately", which cannot be missed.
        return due_ms is not None and 0 < due_ms < event.moves.rescheduled_ms

    def as_missed(self) -> Message:
        """Return the message as a draft, for which the organizer gets a task."""
        body = msgspec.structs.replace(self.body, send=None)
        return msgspec.structs.replace(self, body=body, status=MessageStatus.DRAFT, job="", reason=MISSED)


class MessageDeliveries(msgspec.Struct):
    """The mails of a message: `delivered` to the mail server, `refused` by it or given up, not sent because
    the person unsubscribed or the message was stopped (`suppressed`), `waiting`, and only written to a file
    (`unsent`)."""

    delivered: int
    refused: int
    suppressed: int
    waiting: int
    unsent: int = 0


class MessageOut(msgspec.Struct, kw_only=True):
    """A message. `people` is how many it is addressed to so far. The mails to `unsent` of them were only
    written to files.

    `reason` says why it was not sent to all: the event was `cancelled`, it was too `late`, or it `failed`,
    for example because a question in its recipient filter was removed. A message whose time moved into the
    past with its event is a draft again, and has the reason `missed`.
    """

    id: str
    event: str
    status: str
    to: dict[str, str]
    guests: bool
    texts: dict[str, MessageWords]
    send: Send | None
    sends_at: str | None
    created_at: str
    changed_at: str
    began_at: str | None
    ended_at: str | None
    people: int
    unsent: int = 0
    reason: str | None
    earlier: list[str]
    pinned: bool | UnsetType = UNSET
    dates: MessageDates | UnsetType = UNSET


class MessageView(msgspec.Struct):
    """A message and its delivery status."""

    message: MessageOut
    deliveries: MessageDeliveries
    idempotency_key: str | UnsetType = UNSET


class MessagePage(msgspec.Struct):
    """A page of messages, the newest first."""

    items: list[MessageOut]
    next_cursor: str | None


def message_out(record: Record[Message], event: Event) -> MessageOut:
    message = record.value
    body = record.value.body
    due_ms = message.due_ms(event)
    return MessageOut(
        id=record.id,
        event=event.id,
        status=message.status.value,
        to=body.to,
        guests=body.guests,
        texts=body.texts,
        send=message.send_for(event) if message.status is MessageStatus.SCHEDULED else body.send,
        sends_at=format_timestamp(due_ms) if due_ms and not message.is_missed(event) else None,
        created_at=format_timestamp(record.document.created_ms),
        changed_at=format_timestamp(message.changed_ms),
        began_at=format_timestamp(message.began_ms) if message.began_ms else None,
        ended_at=format_timestamp(message.ended_ms) if message.ended_ms else None,
        people=message.people,
        reason=message.reason or None,
        earlier=list(body.earlier or ()),
        pinned=body.pinned,
        dates=body.dates,
    )


def deliveries_out(status_counts: Mapping[NoticeStatus, int], unsent: int = 0) -> MessageDeliveries:
    """Group the numbers of mails in each delivery status into the totals that the API shows.

    Without a mail server, mails are written to files and still get the status ACCEPTED. `unsent` counts those
    mails, so that they are not reported as delivered.
    """
    given_up = (NoticeStatus.REFUSED, NoticeStatus.DEAD, NoticeStatus.EXPIRED)
    waiting = (NoticeStatus.PENDING, NoticeStatus.ATTEMPTING, NoticeStatus.UNKNOWN)
    return MessageDeliveries(
        delivered=max(0, status_counts.get(NoticeStatus.ACCEPTED, 0) - unsent),
        refused=sum(status_counts.get(status, 0) for status in given_up),
        suppressed=status_counts.get(NoticeStatus.SUPPRESSED, 0),
        waiting=sum(status_counts.get(status, 0) for status in waiting),
        unsent=unsent,
    )


def shifted_send(send: Send, shift: timedelta, zone: str) -> Send:
    at_ms = parse_instant(send.time or "")
    if not shift or at_ms is None or at_ms > limits.CLOCK_MAX_MS:
        return send
    return msgspec.structs.replace(send, time=format_iso_local(shifted_ms(at_ms, shift, zone), zone))


def message_due_ms(send: Send, event: Event | None) -> int:
    """When a message is due, in ms since the epoch; 0 means immediately. News has no event."""
    hours_ms = (send.hours or 0) * HOUR_MS
    if event and send.when is When.BEFORE_START:
        return known_or(event.spec.starts_ms(), event.spec.effective_end_ms()) - hours_ms
    if event and send.when is When.AFTER_END:
        return event.spec.effective_end_ms() + hours_ms
    return (parse_instant(send.time or "") or 0) if send.when is When.AT else 0


def without_donors(
    to: Mapping[str, str], ticket_types: Sequence[TicketType | TicketTypeOut]
) -> dict[str, str]:
    """Limit a selection to attendees, unless it picks people by ticket type, name, tag or open amount."""
    has_donations = any(ticket_type.is_donation for ticket_type in ticket_types)
    attendee_type_keys = ",".join(
        ticket_type.key for ticket_type in ticket_types if ticket_type.is_for_people
    )
    selects_individuals = not to.keys().isdisjoint(("registrations", "q", "tag"))
    excludes_paid_orders = "payment" in to and PaymentState.PAID not in to["payment"].split(",")
    is_about_money = "pending" in to or excludes_paid_orders
    if has_donations and attendee_type_keys and not (selects_individuals or is_about_money):
        return {"category": attendee_type_keys, **to}
    return dict(to)


def recipient_filter(body: MessageIn, event: Event) -> dict[str, str]:
    """Return the query parameters that select a message's recipients.

    By default they match all active registrations with tickets, except those that await approval.
    """
    statuses = ",".join(sorted(ACTIVE - {RegistrationStatus.APPLIED}))
    return {"status": statuses} | without_donors(body.to, event.spec.ticket_types)


def message_drafts(texts: Mapping[str, MessageWords]) -> list[Draft]:
    """Convert a message's texts to mail templates that can be rendered, one for each language."""
    return [
        Draft(NoticeKind.MESSAGE, canonical_tag(locale), words.subject, words.text)
        for locale, words in texts.items()
    ]


def validate_message_texts(
    find_faults: Callable[[Draft], list[Fault]], texts: Mapping[str, MessageWords]
) -> Iterator[FieldFault]:
    for locale, draft in zip(texts, message_drafts(texts), strict=True):
        # A JSON Pointer (RFC 6901) escapes "~" and "/".
        pointer = f"/texts/{locale.replace('~', '~0').replace('/', '~1')}"
        for name, value in (("subject", draft.subject), ("text", draft.text)):
            if not value.strip():
                yield FieldFault(f"{pointer}/{name}", "blank")
        if draft.subject.strip() and draft.text.strip():
            for fault in find_faults(draft):
                field_pointer = pointer if fault.field == "locale" else f"{pointer}/{fault.field}"
                yield FieldFault(field_pointer, fault.code, fault.params)


def validate_send_time(send: Send | None, event: Event | None, now_ms: int) -> Iterator[FieldFault]:
    if send is None or send.when is When.NOW:
        return
    if send.when is When.AT and parse_instant(send.time or "") is None:
        yield FieldFault("/send/time", "no_time" if send.time else "missing")
    elif send.when is not When.AT and event is None:
        yield FieldFault("/send/when", "wrong_value", {"expected": f"{When.NOW}, {When.AT}"})
    elif send.when is not When.AT and send.hours is None:
        yield FieldFault("/send/hours", "missing")
    elif message_due_ms(send, event) <= now_ms:
        yield FieldFault("/send/time" if send.when is When.AT else "/send/hours", "past")
