"""The API bodies of news."""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.features.messaging.message_schemas import (
    MessageDeliveries,
    MessageWords,
    NewsAudience,
    Send,
    Texts,
)
from veltrix.foundation.schemas.event_times import LocalStart
from veltrix.foundation.schemas.payment_methods import TextOut
from veltrix.foundation.schemas.registration_requests import Email

_EventIds = Annotated[
    tuple[Annotated[str, Meta(max_length=64)], ...], Meta(max_length=limits.NEWS_EVENTS_MAX)
]


class NewsIn(msgspec.Struct, forbid_unknown_fields=True):
    """A message without an event. Its only variable is `{{ name }}`, which is empty for followers.

    It is sent `now` or `at` a time. Without `send` it is a draft.
    """

    texts: Texts
    to: NewsAudience = NewsAudience()
    events: _EventIds = ()
    send: Send | None = None


class NewsPreviewBody(msgspec.Struct, forbid_unknown_fields=True):
    """The news to preview, in its first language. Without `texts`, its recipients are only counted."""

    texts: Texts | None = None
    to: NewsAudience = NewsAudience()
    events: _EventIds = ()


class NewsTestBody(msgspec.Struct, forbid_unknown_fields=True):
    """News, in its first language, to an address of your own."""

    texts: Texts
    email: Email
    to: NewsAudience = NewsAudience()
    events: _EventIds = ()


class NewsPreview(msgspec.Struct):
    """The rendered mail, and the number of its recipients."""

    subject: str
    text: str
    html: str
    people: int
    delayed: int


class NewsOut(msgspec.Struct, kw_only=True):
    """News. `reason` says why it was not sent to all: a presented event was `cancelled`, or it `failed`."""

    id: str
    status: str
    to: NewsAudience
    events: tuple[str, ...]
    texts: dict[str, MessageWords]
    send: Send | None
    sends_at: str | None
    created_at: str
    changed_at: str
    began_at: str | None
    ended_at: str | None
    people: int
    unsent: int
    reason: str | None
    referral: str
    time_zone: str


class NewsView(msgspec.Struct):
    """News and its delivery status."""

    message: NewsOut
    deliveries: MessageDeliveries
    idempotency_key: str | UnsetType = UNSET


class NewsPage(msgspec.Struct):
    """A page of news, the newest first."""

    items: list[NewsOut]
    next_cursor: str | None


class NewsEvent(msgspec.Struct, LocalStart):
    """An event that news can present."""

    id: str
    title: TextOut
    starts_at: str
    undated: bool | UnsetType = UNSET


class NewsEvents(msgspec.Struct):
    """The next events that anybody can book. Of a series, only the next date is included."""

    events: list[NewsEvent]
    time_zone: str
