"""Determines from its join link and venue whether an event is online, and decides who gets the link."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import Final

from msgspec import UNSET

from veltrix.domain.events.event import Event, EventSpec, Text
from veltrix.domain.orders.registration import PaymentMethod, Registration, RegistrationStatus, Source
from veltrix.domain.statement import unpaid_minor
from veltrix.formats.texts import texts

ONLINE_POOL: Final = "online"
"""The key of the pool for a hybrid event's online guests."""
_ONLINE: Final = re.compile(
    r"(?:(?:also|auch|aussi|only|nur) )?(?:online|en ligne|web(?:inar|inaire|cast)|live[- ]?stream)"
    r"(?:[- ](?:only|event|meeting|course|kurs|seminar|veranstaltung)| (?:via|on|per|über|sur) .+)?",
    re.IGNORECASE,
)
_MEETING_ROOM: Final = re.compile(r"zoom(?:[- ]meeting)?|https?://\S+", re.IGNORECASE)
_STARTS_WITH_HOST: Final = re.compile(r"[\w-]+(?:\.[\w-]+)+(?::\d+)?(?:[/?#]|$)")
_CONJUNCTION: Final = re.compile(r" (?:and|or|und|oder|et|ou|[+&/]) ", re.IGNORECASE)
_PUNCTUATION: Final = re.compile(r"[,;()]|: | [-–] ")


class Attendance(StrEnum):
    """How people attend an event. The values are those of schema.org's attendance modes."""

    IN_PERSON = "Offline"
    ONLINE = "Online"
    HYBRID = "Mixed"


def may_join(event: Event, registration: Registration) -> bool:
    """Whether the registration's tickets entitle it to the join link and to instructions.

    Test orders and unpaid public orders for payment at the door do not, because anybody can place them for
    free.
    """
    numbers = {ticket.number for ticket in registration.tickets()}
    if registration.status is not RegistrationStatus.CONFIRMED or registration.is_test_mode or not numbers:
        return False
    payment = registration.payment
    if (
        payment is UNSET
        or payment.method is not PaymentMethod.AT_DOOR
        or registration.source is not Source.PUBLIC
    ):
        return True
    return not unpaid_minor(event, registration, numbers)


def may_attend_remotely(spec: EventSpec) -> bool:
    """Whether attendees may be in other time zones: the event is online or hybrid."""
    return attendance_of(spec) is not Attendance.IN_PERSON


def is_joined_by_link(spec: EventSpec) -> bool:
    """Whether the event is only online, so that no ticket is scanned."""
    return spec.join_url is not None and attendance_of(spec) is Attendance.ONLINE


def takes_online_seat(pools: Sequence[str]) -> bool:
    """Whether a ticket type with these pools takes an online seat instead of a seat at the venue."""
    return bool(pools) and pools[0] == ONLINE_POOL


def online_ticket_keys(spec: EventSpec) -> list[str]:
    """Return the ticket types of a hybrid event that are not for the room."""
    pools = {each.key: each.pools for each in spec.ticket_types if each.is_for_people}
    return online_keys_among(pools, spec.venue, spec.join_url)


def online_keys_among(
    pools_by_ticket_type: Mapping[str, Sequence[str]], venue: Text | None, join_url: str | None
) -> list[str]:
    """Return the ticket types that take online seats.

    The name of a pool means nothing unless the event has a link to join, a room, and a ticket for the room.
    """
    if not join_url or attendance_with(venue, join_url) is not Attendance.HYBRID:
        return []
    keys = [key for key, pools in pools_by_ticket_type.items() if takes_online_seat(pools)]
    return keys if len(keys) < len(pools_by_ticket_type) else []


def with_https(typed: str) -> str:
    """Add `https://` to a web address that was typed without a scheme."""
    text = typed.strip()
    return f"https://{text}" if _STARTS_WITH_HOST.match(text) else text


def attendance_of(spec: EventSpec) -> Attendance:
    return attendance_with(spec.venue, spec.join_url)


def attendance_with(venue: Text | None, join_url: str | None) -> Attendance:
    if join_url is not None and venue is None:
        return Attendance.ONLINE
    attendance = _attendance_at(venue)
    return Attendance.HYBRID if join_url and attendance is Attendance.IN_PERSON else attendance


def place_or_online(place: str, spec: EventSpec, language: str) -> str:
    """Return the place, and add "online" if the event has a join link but its venue is a physical one."""
    if spec.join_url is None or _attendance_at(spec.venue) is not Attendance.IN_PERSON:
        return place
    return str(texts(language, "pages")["place_or_online" if place else "place_online"].format(place=place))


def _attendance_at(venue: Text | None) -> Attendance:
    """Infer the attendance mode from the venue's text.

    The text is split at punctuation and conjunctions. "Online" and "Online, link follows" are online, "Town
    Hall and online" is hybrid, and a name that merely contains the word is in person.
    """
    text = "" if venue is None else venue.best().strip()
    if _MEETING_ROOM.fullmatch(text):
        return Attendance.ONLINE
    online_flags_by_part = [
        [bool(_ONLINE.fullmatch(alternative.strip())) for alternative in _CONJUNCTION.split(part)]
        for part in _PUNCTUATION.split(text)
    ]
    if all(online_flags_by_part[0]):
        return Attendance.ONLINE
    return Attendance.HYBRID if any(map(any, online_flags_by_part)) else Attendance.IN_PERSON
