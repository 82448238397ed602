"""The interface for validating and previewing organizers' custom texts for notices (outgoing mails).

Texts are edited in the registration service and rendered by the notification service; this port connects the
two. It does no I/O, and its cost is bounded.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol

from veltrix.domain.events.event import Event
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.orders.registration import Registration
from veltrix.domain.validation.event import Fault
from veltrix.ports.branding import NO_BRANDING, Branding
from veltrix.ports.notification.admin_actions import MessageText
from veltrix.ports.notification.news import NewsReader
from veltrix.ports.notification.settings import NoticeTemplate
from veltrix.ports.presentation import NO_PRESENTATION, Presentation


@dataclass(frozen=True, slots=True)
class Draft:
    """A text for a kind of notice in a locale (BCP 47). Without `html` the HTML is made from `text`."""

    kind: str
    locale: str
    subject: str
    text: str
    html: str = ""


@dataclass(frozen=True, slots=True)
class MailPreview:
    """What a recipient sees: the subject and both parts, with sample values."""

    subject: str
    text: str
    html: str
    recipient: str = ""


@dataclass(frozen=True, slots=True)
class Reader:
    """The contact of a registration."""

    name: str
    email: str
    locale: str


@dataclass(frozen=True, slots=True)
class Variable:
    """A variable of templates. A personal one differs for each recipient and can only be inserted."""

    name: str
    meaning: str
    personal: bool


@dataclass(frozen=True, slots=True)
class CalendarEntry:
    """The current state of an event in one recipient's calendar."""

    event: Event
    uid: str
    sequence: int
    """The iCalendar SEQUENCE, a revision number by which calendar programs recognize updates."""
    cancelled: bool = False
    join_url: str = ""


@dataclass(frozen=True, slots=True)
class Letter:
    """The rendered plain text and HTML of a mail, with calendar entries. `name` is the recipient's name."""

    subject: str
    text: str
    html: str
    language: str
    name: str = ""
    calendar: Sequence[CalendarEntry] = ()
    branding: Branding = NO_BRANDING
    unsubscribe: str = ""
    """The URL for the unsubscribe button of mail programs."""
    sender: str = ""
    """The address that the mail comes from, if that is not the deployment's."""
    has_one_calendar_file: bool = False


@dataclass(frozen=True, slots=True)
class ReplacedNotice:
    """The notice about a booking's first occurrence, which one mail about all occurrences replaces.

    `event` has the times of the tickets, and `locale` is the reader's locale.
    """

    kind: NoticeKind
    event: Event
    registration: Registration
    locale: str
    link: str
    join_url: str


class Previews(Protocol):
    """Validates and renders mail texts.

    `faults` reports an invalid `kind` or `locale`; other methods may raise `ValueError`.
    """

    @property
    def kinds(self) -> Sequence[str]:
        """The kinds of notices that have texts."""
        ...

    @property
    def variables(self) -> Sequence[Variable]:
        """The variables of templates."""
        ...

    def faults(self, draft: Draft) -> list[Fault]:
        """Return a draft's validation errors, each naming a field of `Draft`."""
        ...

    def warnings(self, draft: Draft) -> list[str]:
        """Return warnings about likely mistakes in a valid draft."""
        ...

    def preview(self, draft: Draft, event: Event | None, branding: Branding = NO_BRANDING) -> MailPreview:
        """Render a preview of the draft.

        An empty text selects the built-in text, and `event=None` a sample event.
        """
        ...

    def message_faults(self, draft: Draft) -> list[Fault]:
        """Return the validation errors of an organizer's message (`NoticeKind.MESSAGE`).

        `preview` and `mail` accept such drafts too.
        """
        ...

    def message(
        self,
        drafts: Sequence[Draft],
        event: Event,
        registration: Registration,
        reader: Reader,
        branding: Branding = NO_BRANDING,
        presentation: Presentation = NO_PRESENTATION,
    ) -> MailPreview:
        """Render an organizer's message from valid `drafts` for a registration's contact, with dummy links
        and codes.
        """
        ...

    def news_faults(self, draft: Draft) -> list[Fault]:
        """Return the validation errors of news, whose only variable is `name`."""
        ...

    def news(self, text: MessageText, reader: NewsReader, branding: Branding, unsubscribe: str) -> Letter:
        """Render valid news for one reader."""
        ...

    def parse(self, mail: bytes) -> MailPreview:
        """Decode a finished mail, with its inline images as data URLs."""
        ...

    def on_page(
        self,
        draft: Draft,
        event: Event,
        registration: Registration,
        ticket_number: int | None,
        name: str,
        link: str,
        join_url: str,
    ) -> tuple[str, str] | None:
        """Return the subject and safe HTML of a pinned message, or None if it cannot be rendered for this
        event.

        The reader is the holder of ticket number `ticket_number`, or the contact if `ticket_number` is None.
        """
        ...

    def mail(
        self,
        draft: Draft,
        event: Event | None,
        recipient: str,
        identity: str,
        branding: Branding = NO_BRANDING,
    ) -> bytes:
        """Render the preview as a complete mail to `recipient`.

        Raises `ValueError` for an invalid e-mail address.
        """
        ...

    def customized(
        self, dates_letter: Letter, notice: ReplacedNotice, templates: Sequence[NoticeTemplate]
    ) -> Letter | None:
        """Render the organizer's template for this notice, with `dates_letter` as the ticket list.

        Return None if no template fits the recipient.
        """
        ...

    def letter(self, letter: Letter, recipient: str, identity: str, created_ms: int) -> bytes:
        """Return a complete mail. Raises `ValueError` for an invalid e-mail address."""
        ...
