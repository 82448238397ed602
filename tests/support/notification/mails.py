"""Helpers for tests of mail texts: they build sample notices, render them, and parse the resulting mails.

A notice is the stored record of a mail to send.
"""

from __future__ import annotations

import email
import email.policy
from dataclasses import dataclass
from email.message import EmailMessage
from html.parser import HTMLParser
from types import SimpleNamespace
from typing import Any

import icalendar

from tests.support.notification.harness import HOLDS, NOW_MS, SENDER, SIGNER, TEXTS, event_spec
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.facts import Fact, FactKind
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.orders.registration import EncryptedPayload, Registration, RegistrationStatus, Ticket
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import Person
from veltrix.ports.notification.notices import Notice
from veltrix.ports.notification.previews import Draft
from veltrix.services.notification.mail.custom_texts import CustomText
from veltrix.services.notification.mail.renderer import Renderer
from veltrix.services.notification.notice_data import NoticeData

EVENT = "evt_0000000000000000" + "0" * 16
REGISTRATION = "reg_" + "ab" * 16
SAMPLE_TICKETS = (
    Ticket(number=17, ticket_type="std", price_minor=4900, currency="EUR"),
    Ticket(number=18, ticket_type="stu", price_minor=1950, currency="EUR"),
)
GUEST_TICKET = replace(
    SAMPLE_TICKETS[1],
    holder=2,
    payload=EncryptedPayload("key_guest", "cmd_" + "2" * 32, form_version=1, sealed=b""),
)
HELD, CONFIRMED, WAITLISTED = (
    RegistrationStatus.HELD,
    RegistrationStatus.CONFIRMED,
    RegistrationStatus.WAITLISTED,
)
# The registration status in which each kind of notice is sent.
STATUS_BY_KIND = {kind: kind.spec.status for kind in NoticeKind if kind.spec.status}
STATUS_BY_KIND[NoticeKind.TICKET_WITHDRAWN] = RegistrationStatus.CANCELLED
SINGLE_TICKET_KINDS = {NoticeKind.TICKET, NoticeKind.TICKET_WITHDRAWN}


def event(**changes: Any) -> Event:
    """Build an open event at version 3, with `changes` applied to its specification."""
    return Event(
        EVENT,
        "org_1",
        event_spec(**changes),
        "key_hash",
        created_ms=0,
        changed_ms=0,
        status=EventStatus.OPEN,
        version=3,
    )


def registration(status: RegistrationStatus = CONFIRMED, **changes: Any) -> Registration:
    """Build a registration with two tickets."""
    default = Registration(
        REGISTRATION,
        EVENT,
        arrival=1042,
        status=status,
        person="a" * 32,
        payload=EncryptedPayload("key_contact", "cmd_" + "1" * 32, form_version=1, sealed=b""),
        items=SAMPLE_TICKETS,
        decided_ms=NOW_MS,
        changed_ms=NOW_MS,
        hold_deadline_ms=NOW_MS + 900_000 if status is HELD else None,
    )
    return replace(default, **changes)


def notice_data(
    kind: NoticeKind,
    person: Person | None = None,
    about: Registration | None = None,
    *,
    of: Event | None = None,
    fact: FactKind = FactKind.REGISTRATION_CONFIRMED,
    ticket_number: int | None = None,
    single: bool | None = None,
    seq: int = 42,
) -> NoticeData:
    """Build everything that is needed to render one mail, with sample values for what is not given.

    - `person` is the recipient, `about` the registration, and `of` its event.
    - `fact` is the kind of change that caused the mail, `seq` that change's sequence number, and
      `ticket_number` the number of the ticket that it concerns.
    - `single` addresses the holder of `GUEST_TICKET` instead of the order's contact.
    """
    single = kind in SINGLE_TICKET_KINDS if single is None else single
    if about is None:
        about = registration(STATUS_BY_KIND.get(kind, CONFIRMED))
        if single:
            about = replace(about, items=(SAMPLE_TICKETS[0], GUEST_TICKET))
    payload = GUEST_TICKET.payload if single else about.payload
    assert payload is not None
    of = of or event(holds=HOLDS if about.status is HELD else None)
    notice = Notice(
        "ntc_" + "cd" * 16,
        "org_1",
        EVENT,
        partition=0,
        seq=seq,
        kind=kind.value,
        registration=about.id,
        recipient="a" * 32,
        channel="email",
        key_id=payload.key_id,
        created_ms=NOW_MS,
    )
    source_fact = Fact(fact, EVENT, "org_1", about, ticket_number=ticket_number)
    return NoticeData(
        notice, seq, source_fact, about, payload, of, person or Person("Ada Lovelace", "ada@example.org")
    )


@dataclass
class ParsedMail:
    raw: bytes
    message: EmailMessage
    text: str
    html: str
    calendar: icalendar.Event | None
    method: str
    """The iCalendar method of the attached calendar entry, such as REQUEST or CANCEL."""
    pictures: dict[str, bytes]

    @property
    def visible_text(self) -> str:
        return " ".join(" ".join(self._read().text_parts).split())

    def _read(self) -> _Reader:
        reader = _Reader()
        reader.feed(self.html)
        return reader

    @property
    def links(self) -> list[str]:
        """The mail's links, except the footer link to all of a person's tickets."""
        return [link for link in self._read().links if not link.endswith("/tickets")]

    @property
    def images(self) -> list[str]:
        """The sources of the images in the HTML."""
        return self._read().images


class _Reader(HTMLParser):
    def __init__(self) -> None:
        super().__init__()
        self.text_parts: list[str] = []
        self.links: list[str] = []
        self.images: list[str] = []
        self._hidden_depth = 0

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag in ("style", "title"):
            self._hidden_depth += 1
        if tag == "img":
            self.images.append(dict(attrs)["src"] or "")
        if tag == "a":
            self.links.append(dict(attrs)["href"] or "")

    def handle_endtag(self, tag: str) -> None:
        if tag in ("style", "title"):
            self._hidden_depth -= 1

    def handle_data(self, data: str) -> None:
        if not self._hidden_depth:
            self.text_parts.append(data)


def render_notice(data: NoticeData, renderer: Renderer | None = None) -> ParsedMail:
    """Render a notice, and parse the resulting mail."""
    mail = (renderer or Renderer(SENDER, SIGNER, TEXTS)).mail(data)
    return parse_mail(mail.content)


def mail_text(kind: NoticeKind, about: Registration, of: Event, at_ms: int, template: str = "") -> str:
    """Return the text of a notice at this time, with an organizer's template if one is given."""
    custom = CustomText(Draft(kind, "en", "Subject", template)) if template else None
    renderer = Renderer(SENDER, SIGNER, TEXTS, SimpleNamespace(find=lambda *_: custom))
    data = notice_data(kind, about=about, of=of)
    data.notice.created_ms = at_ms
    return render_notice(data, renderer).text.strip()


def parse_mail(content: bytes) -> ParsedMail:
    """Parse a mail and its calendar attachment, asserting that both are well-formed."""
    message = email.message_from_bytes(content, policy=email.policy.default)
    assert isinstance(message, EmailMessage)
    assert not any(part.defects for part in message.walk()), [part.defects for part in message.walk()]
    text, html = message.get_body(("plain",)), message.get_body(("html",))
    assert text is not None
    assert html is not None
    calendar = None
    method = ""
    for part in message.iter_attachments():
        assert part.get_content_type() == "text/calendar"
        parsed_calendar = icalendar.Calendar.from_ical(part.get_content())
        [calendar] = parsed_calendar.events
        method = str(parsed_calendar["method"])
        assert part.get_param("method") == method
        assert part.get_filename() == "invite.ics"
    pictures = {
        part["content-id"]: part.get_content()
        for part in message.walk()
        if part.get_content_type() == "image/png"
    }
    return ParsedMail(content, message, text.get_content(), html.get_content(), calendar, method, pictures)
