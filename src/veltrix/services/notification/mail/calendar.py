"""Builds a mail's `.ics` attachments (RFC 5545, RFC 5546), which add events to the recipient's calendar.

A confirmation carries a REQUEST file. If the event is later moved or cancelled, the next mail's file has the
same UID and a higher SEQUENCE, so the calendar updates its entry.

For speed, the lines about the event are built once, and each recipient's lines are inserted. Times are in
UTC, so the file needs no time zone rules. The registration's link and ticket codes are left out, because they
give access to the tickets and calendars are often shared.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import lru_cache
from typing import Final, NamedTuple
from urllib.parse import quote

import icalendar

from veltrix.domain import limits
from veltrix.domain.events.event import Day, Event
from veltrix.domain.mail.spec import CANCEL, REQUEST
from veltrix.domain.values import replace
from veltrix.formats.formatting.ical import (
    build_calendar_entry,
    day_uid,
    new_calendar,
    postponement_label,
    utc_datetime,
)
from veltrix.ports.notification.previews import CalendarEntry
from veltrix.services.notification.mail.mime import BASE64_LINE_BYTES, base64_lines, clean

PUBLISH: Final = "PUBLISH"

_RECIPIENT_MARKER: Final = "X-VELTRIX-PERSONAL"
"""A temporary property that marks where the recipient's lines are inserted."""
_MAILTO_SAFE_CHARS: Final = "@!$'*+=~"
"""The punctuation that needs no escaping in a `mailto:` URI."""
_URI_SAFE_ADDRESS: Final = re.compile(r"[\w.~@-]+", re.ASCII)  # most addresses; `quote` is slow
_ORGANIZER: Final = re.compile(rb"^ORGANIZER(?:[^\r]|\r\n )*\r\n", re.MULTILINE)
"""Matches the ORGANIZER line with its folded continuation lines."""
_CALENDAR_FOOTER: Final = b"END:VCALENDAR\r\n"
_LINE_BYTES: Final = 75  # RFC 5545, 3.1: without the line break


class Entry(NamedTuple):
    """The recipient's part of a calendar entry."""

    uid: str
    """The registration's id, which never changes."""
    sequence: int
    """Rises with every change of the registration or its event, so an older mail never overrides a newer one.

    It is the number of the change behind the mail, plus an offset that keeps it rising after a restore from
    backup.
    """
    stamp_ms: int
    """The time for DTSTAMP."""
    name: str
    email: str


class CalendarFile(NamedTuple):
    name: str
    method: str
    base64: str


class Invite:
    """The calendar file of one event, in one language, for one method (REQUEST or CANCEL)."""

    __slots__ = ("_encoded_prefix", "_suffix", "_unencoded_tail", "method")

    def __init__(
        self,
        event: Event,
        locale: str,
        method: str,
        organizer: tuple[str, str],
        page_url: str,
        join_url: str = "",
    ) -> None:
        self.method = method
        prefix, self._suffix = _event_lines(
            event, locale, organizer, page_url, join_url, cancelled=method == CANCEL
        )
        prefix = _calendar_header(method) + prefix
        # Encode whole base64 lines of the common prefix once. The remainder is encoded per recipient.
        full_lines_size = len(prefix) // BASE64_LINE_BYTES * BASE64_LINE_BYTES
        self._encoded_prefix = base64_lines(prefix[:full_lines_size])
        self._unencoded_tail = prefix[full_lines_size:]

    def files(self, entry: Entry) -> list[CalendarFile]:
        """Return the recipient's calendar file, as a list of one."""
        recipient_lines = _identity_lines(entry.uid, entry.sequence, entry.stamp_ms) + _attendee_line(
            entry.name, entry.email
        )
        content = self._encoded_prefix + base64_lines(
            self._unencoded_tail + recipient_lines + self._suffix + _CALENDAR_FOOTER
        )
        return [CalendarFile("invite.ics", self.method, content)]


class DayInvites:
    """The calendar files for the given days of a multi-day event. Each day becomes its own calendar entry."""

    def __init__(
        self,
        event: Event,
        days: Sequence[Day],
        locale: str,
        method: str,
        organizer: tuple[str, str],
        base_url: str,
        join_url: str,
    ) -> None:
        self._days = [(day, replace(event, spec=event.spec.on_day(day))) for day in days]
        self._cancelled = method == CANCEL
        self._join_url = join_url
        self._locale, self._organizer, self._base_url = locale, organizer, base_url

    def files(self, entry: Entry) -> list[CalendarFile]:
        entries = [
            CalendarEntry(
                event,
                day_uid(entry.uid, day),
                entry.sequence,
                cancelled=self._cancelled,
                join_url=self._join_url,
            )
            for day, event in self._days
        ]
        attendee = entry.name, entry.email
        return calendar_files(
            entries, self._locale, self._organizer, attendee, self._base_url, entry.stamp_ms
        )


def calendar_files(
    entries: Sequence[CalendarEntry],
    locale: str,
    organizer: tuple[str, str],
    attendee: tuple[str, str],
    base_url: str,
    stamp_ms: int,
    *,
    in_one_file: bool = False,
) -> list[CalendarFile]:
    """Return the calendar files of a mail. `organizer` and `attendee` are (name, address) pairs.

    A REQUEST or CANCEL has only one UID (RFC 5546, 3.2), and Outlook reads only its first event. Each event
    therefore gets its own file (RFC 6047, 2.4). If that makes too many files, all events go into a single
    PUBLISH file, which the recipient imports.
    """
    one_file_per_event = len(entries) <= (1 if in_one_file else limits.MAIL_INVITATIONS_MAX)
    attendee_line = _attendee_line(*attendee) if one_file_per_event else b""  # PUBLISH allows none
    components = []
    for entry in entries:
        page_url = f"{base_url}/e/{entry.event.id}"
        before, after = _event_lines(
            entry.event, locale, organizer, page_url, entry.join_url, cancelled=entry.cancelled
        )
        components.append(
            before + _identity_lines(entry.uid, entry.sequence, stamp_ms) + attendee_line + after
        )
    if not one_file_per_event:
        return [
            CalendarFile(
                "dates.ics",
                PUBLISH,
                base64_lines(b"".join([_calendar_header(PUBLISH), *components, _CALENDAR_FOOTER])),
            )
        ]
    files = []
    for number, (entry, component) in enumerate(zip(entries, components, strict=True), 1):
        method = CANCEL if entry.cancelled else REQUEST
        name = f"{number}-{entry.event.spec.planned_start[:10]}.ics"
        files.append(
            CalendarFile(name, method, base64_lines(_calendar_header(method) + component + _CALENDAR_FOOTER))
        )
    return files


def with_organizer(file: bytes, address: str) -> bytes:
    """Replace the ORGANIZER address of a calendar file, keeping the display name."""

    def readdressed(line: re.Match[bytes]) -> bytes:
        return fold_line(line[0].replace(b"\r\n ", b"").decode().rpartition("mailto:")[0] + _mailto(address))

    return _ORGANIZER.sub(readdressed, file)


@lru_cache
def _calendar_header(method: str) -> bytes:
    return bytes(new_calendar(method).to_ical()).removesuffix(_CALENDAR_FOOTER)


def _identity_lines(uid: str, sequence: int, stamp_ms: int) -> bytes:
    return f"UID:{uid}\r\nSEQUENCE:{sequence}\r\nDTSTAMP:{_format_timestamp(stamp_ms // 1000)}\r\n".encode(
        "ascii"
    )


def _attendee_line(name: str, email: str) -> bytes:
    return fold_line(
        f'ATTENDEE;CN="{_parameter(name)}";CUTYPE=INDIVIDUAL;ROLE=REQ-PARTICIPANT;'
        f"PARTSTAT=ACCEPTED;RSVP=FALSE:{_mailto(email)}"
    )


def _event_lines(
    event: Event, locale: str, organizer: tuple[str, str], page_url: str, join_url: str, *, cancelled: bool
) -> tuple[bytes, bytes]:
    """Return the VEVENT lines that precede and follow the recipient-specific lines."""
    spec = event.spec
    title = clean(spec.title.best(locale))
    venue = None if spec.venue is None else clean(spec.venue.best(locale))
    return _cached_event_lines(
        cancelled,
        title,
        venue,
        (spec.planned_start_ms(), spec.planned_end_ms()),
        organizer,
        page_url,
        join_url,
        postponement_label(spec, locale),
    )


@lru_cache(maxsize=1_024)
def _cached_event_lines(
    cancelled: bool,
    title: str,
    venue: str | None,
    times_ms: tuple[int, int],
    organizer: tuple[str, str],
    page_url: str,
    join_url: str,
    postponed: str,
) -> tuple[bytes, bytes]:
    """Build the VEVENT lines before and after the recipient's.

    Building takes a millisecond, hence the cache.
    """
    component = build_calendar_entry(
        title, venue, times_ms, page_url, cancelled=cancelled, join_url=join_url, postponed=postponed
    )
    name, address = organizer
    component.add("organizer", icalendar.vCalAddress(_mailto(address), params={"CN": _parameter(name)}))
    component.add(_RECIPIENT_MARKER, "1")
    before, _, after = component.to_ical().partition(f"{_RECIPIENT_MARKER}:1\r\n".encode())
    assert after, "the entry has its marker"
    return before, after


def fold_line(line: str) -> bytes:
    """Fold a content line at 75 bytes without splitting a character, and append CRLF."""
    raw = line.encode("utf-8", "replace")
    if len(raw) <= _LINE_BYTES:
        return raw + b"\r\n"
    pieces: list[bytes] = []
    free = _LINE_BYTES
    while raw:
        end = min(free, len(raw))
        # Do not split before a UTF-8 continuation byte.
        while end < len(raw) and raw[end] & 0xC0 == 0x80:
            end -= 1
        pieces.append(raw[:end])
        raw = raw[end:]
        free = _LINE_BYTES - 1  # the space that continues a line counts
    return b"\r\n ".join(pieces) + b"\r\n"


@lru_cache(maxsize=1_024)
def _format_timestamp(second: int) -> str:
    return utc_datetime(second * 1000).strftime("%Y%m%dT%H%M%SZ")


def _mailto(address: str) -> str:
    """An address as a URI (RFC 6068). It is escaped, because a `?` in it would add headers."""
    return "mailto:" + (
        address if _URI_SAFE_ADDRESS.fullmatch(address) else quote(address, safe=_MAILTO_SAFE_CHARS)
    )


def _parameter(value: str) -> str:
    """Sanitize a value for a quoted iCalendar parameter, which must not contain double quotes."""
    return clean(value).replace('"', "'")
