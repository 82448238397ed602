"""Renders direct mails from their templates.

Most mails are rendered by the notification service in reaction to a fact. A direct mail, such as an
invitation, is instead created by the feature or page that needs it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import ClassVar, Final

from veltrix.domain.mail.kinds import NoticeKind
from veltrix.formats.formatting.mail_environment import render_template
from veltrix.ports.branding import NO_BRANDING, Branding
from veltrix.ports.notification.mail_branding import branding_values
from veltrix.ports.notification.previews import CalendarEntry, Letter, ReplacedNotice

_OPTIONAL_LAYOUT_ATTRIBUTES: Final = ("url", "card", "amount", "amount_label")


@dataclass(frozen=True)
class DirectMail:
    """The base class of direct mails, with one subclass per kind of mail.

    A subclass's fields are the variables of its template, with amounts and times already formatted in
    `language`. The shared layout also shows these optional attributes of a subclass: `url` (the target of the
    button), `card` (a box that summarizes an event), and `amount` (in large type, and only with an
    `amount_label`, which names a text in `mails/amounts`).
    """

    kind: ClassVar[NoticeKind]
    has_one_calendar_file: ClassVar[bool] = False
    language: str
    replaces: ReplacedNotice | None = field(default=None, kw_only=True)
    """The standard notification that this mail replaces. The organizer's custom text for it is then used."""
    calendar: Sequence[CalendarEntry] = field(default=(), kw_only=True)
    """The calendar entries to attach."""
    event: str = field(default="", kw_only=True)
    """The id of the event whose branding is used; empty for the organizer's branding."""
    unsubscribe: str = field(default="", kw_only=True)
    """The unsubscribe URL, if the mail has one."""


def render_mail(
    mail: DirectMail,
    name: str,
    branding: Branding = NO_BRANDING,
    base_url: str = "",
    layout: str = "mail.{}.j2",
) -> Letter:
    """Render a direct mail for the recipient called `name`, which may be empty.

    Branding images are linked under `base_url`.
    """
    values = branding_values(branding, base_url, mail.event, with_cover=mail.kind.spec.layout.cover)
    values |= vars(mail)
    values |= {attribute: getattr(mail, attribute, "") for attribute in _OPTIONAL_LAYOUT_ATTRIBUTES}
    values["name"] = name
    values["all_tickets"] = f"{base_url}/tickets" if mail.event else ""
    rendered = render_template(f"mails/{mail.kind.template}.j2", layout, mail.language, values)
    return Letter(
        *rendered,
        mail.language,
        name,
        mail.calendar,
        branding,
        mail.unsubscribe,
        has_one_calendar_file=mail.has_one_calendar_file,
    )
