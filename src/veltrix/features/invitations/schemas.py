"""The request and response bodies of invitations."""

from __future__ import annotations

from datetime import date
from enum import StrEnum
from typing import Annotated

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.registration_requests import Locale


class InvitationAnswer(StrEnum):
    """`yes`: the person has an active registration. `no`: they declined, or it was cancelled."""

    YES = "yes"
    NO = "no"
    NONE = "none"


class InvitationDelivery(StrEnum):
    """`sent`: the mail server has accepted it. `undeliverable`: it was refused or came back, or the address
    is blocked. `unsent`: it was only written to a file."""

    SENT = "sent"
    WAITING = "waiting"
    UNDELIVERABLE = "undeliverable"
    UNSENT = "unsent"


class LeftOutReason(StrEnum):
    """Why somebody is not invited. `repeated`: the list has their mailbox twice. `suppressed`: they have
    unsubscribed or are blocked, or mail to them has bounced. `further`: an address beside the main one of a
    person."""

    INVALID = "invalid"
    REPEATED = "repeated"
    INVITED = "invited"
    REGISTERED = "registered"
    SUPPRESSED = "suppressed"
    FURTHER = "further"


class InvitationsIn(msgspec.Struct, forbid_unknown_fields=True):
    """The people to invite."""

    addresses: Annotated[
        str,
        Meta(
            max_length=limits.INVITATION_LIST_MAX_BYTES,
            description="Addresses with or without names, as a list or as a spreadsheet's cells",
            examples=["Ada Lovelace <ada@example.org>, grace@example.org"],
        ),
    ] = ""
    earlier: Annotated[
        list[Annotated[str, Meta(max_length=64)]],
        Meta(
            max_length=limits.EARLIER_EVENTS_MAX,
            description="Ids of earlier events, whose people are invited if they agreed to get news",
        ),
    ] = []
    message: Annotated[
        str,
        Meta(
            max_length=limits.INVITATION_MESSAGE_MAX_CHARS,
            description="Plain text for the mail and the invitation's page",
            examples=["You’d be our guest."],
        ),
    ] = ""
    host: Annotated[
        str,
        Meta(
            max_length=limits.NAME_MAX_CHARS,
            description="The host's name, shown in the mail",
            examples=["Mary"],
        ),
    ] = ""
    answer_by: Annotated[
        date | None,
        Meta(
            description="The day by which the mail asks for an answer. Default: when registration closes",
            examples=["2031-01-22"],
        ),
    ] = None
    companions: Annotated[
        int, Meta(ge=0, lt=limits.TICKETS_PER_REGISTRATION_MAX, description="How many people each may bring")
    ] = 0
    locale: Annotated[
        Locale | None, Meta(description="The language of mails to `addresses`. Default: the event's")
    ] = None


class Invitee(msgspec.Struct):
    """Somebody who would be invited."""

    name: str
    email: str
    is_name_doubtful: Annotated[bool | UnsetType, Meta(description="Set if the name was unclear")] = UNSET
    suggested_email: Annotated[
        str | UnsetType, Meta(description="Set if the domain looks mistyped", examples=["ada@example.org"])
    ] = UNSET


class LeftOut(msgspec.Struct):
    """The addresses that are skipped for one reason."""

    reason: LeftOutReason
    count: Annotated[int, Meta(description="The number of addresses")]
    examples: Annotated[list[str], Meta(description="The first skipped addresses, as entered")]


class InvitationPreview(msgspec.Struct):
    """The preview of sending invitations."""

    people: Annotated[int, Meta(description="How many would be invited")]
    first: Annotated[list[Invitee], Meta(description="All doubtful invitees, then the first others")]
    left_out: Annotated[list[LeftOut], Meta(description="The skipped addresses, by reason")]
    left_today: Annotated[
        int, Meta(description="How many more you can send today. The others wait for the following days")
    ]


class InvitationOut(msgspec.Struct):
    """An invitation."""

    number: Annotated[int, Meta(description="Its number in the event")]
    name: str
    email: str
    answer: InvitationAnswer
    registration: Annotated[str | None, Meta(description="The id of the active registration")]
    companions: Annotated[int, Meta(description="How many people they may bring")]
    invited_at: Annotated[str, Meta(description="When it was created")]
    sent_at: Annotated[str | None, Meta(description="When its mail was queued")]
    reminders: Annotated[int, Meta(description="How often they were reminded")]
    has_expired: Annotated[
        bool, Meta(description="Whether it has no answer because their reservation expired")
    ]
    delivery: InvitationDelivery
    url: Annotated[str | UnsetType, Meta(description="The personal link. It needs the scope `write`")] = UNSET


class InvitationCounts(msgspec.Struct):
    """The numbers of all invitations to an event."""

    yes: Annotated[int, Meta(description="People with an active registration")] = 0
    no: Annotated[int, Meta(description="People who declined, or whose registration was cancelled")] = 0
    none: Annotated[int, Meta(description="People who have not answered")] = 0
    unsent: Annotated[int, Meta(description="Those of `none` whose invitation is not sent yet")] = 0
    to_remind: Annotated[int, Meta(description="Those of `none` whom a reminder would go to now")] = 0


class InvitationPage(msgspec.Struct):
    """A page of invitations, the newest first."""

    items: list[InvitationOut]
    next_cursor: str | None
    counts: InvitationCounts
    deliveries: Annotated[dict[str, int], Meta(description="How many of all have each `delivery`")]


class OwnInvitation(msgspec.Struct):
    """An invitation as its link shows it."""

    event: str
    name: str
    email: str
    message: Annotated[str, Meta(description="The organizer's message")]
    companions: Annotated[int, Meta(description="How many people they may bring")]
    answer: InvitationAnswer
    details: Annotated[EventOut, Meta(description="The event, with what it hides from strangers")]
