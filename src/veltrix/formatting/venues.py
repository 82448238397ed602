"""Tells from its venue whether an event is online."""

from __future__ import annotations

import re
from enum import StrEnum
from typing import Final

from veltrix.domain.event import Text

_ONLINE: Final = re.compile(
    r"(?:(?:also|auch|aussi|only|nur) )?(?:online|en ligne|web(?:inar|inaire|cast)|live[- ]?stream)"
    r"(?:[- ](?:only|event|meeting|course|kurs|seminar|veranstaltung)| (?:via|on|per|über|sur) .+)?",
    re.IGNORECASE,
)
_MEETING_ROOM: Final = re.compile(r"zoom(?:[- ]meeting)?|https?://\S+", re.IGNORECASE)
_AND: Final = re.compile(r" (?:and|or|und|oder|et|ou|[+&/]) ", re.IGNORECASE)
_PUNCTUATION: Final = re.compile(r"[,;()]|: | [-–] ")


class Attendance(StrEnum):
    """The values are those of schema.org's attendance modes."""

    IN_PERSON = "Offline"
    ONLINE = "Online"
    HYBRID = "Mixed"


def may_attend_remotely(venue: Text | None) -> bool:
    """Whether attendees may be in other time zones: the event is online or hybrid."""
    return attendance_at(venue) is not Attendance.IN_PERSON


def attendance_at(venue: Text | None) -> Attendance:
    """Only a whole part of the venue can say "online", never a word in a name. What follows a leading
    "Online," is a remark; any other combination with a place is hybrid."""
    text = "" if venue is None else venue.best().strip()
    if _MEETING_ROOM.fullmatch(text):
        return Attendance.ONLINE
    parts = [
        [bool(_ONLINE.fullmatch(alternative.strip())) for alternative in _AND.split(part)]
        for part in _PUNCTUATION.split(text)
    ]
    if all(parts[0]):
        return Attendance.ONLINE
    return Attendance.HYBRID if any(map(any, parts)) else Attendance.IN_PERSON
