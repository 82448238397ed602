"""Renders direct mails: those that a feature or page sends itself, because no fact causes them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import ClassVar, Final

from veltrix.domain.mail.kinds import NoticeKind
from veltrix.formatting.mail_environment import render_template
from veltrix.ports.branding import NO_BRANDING, Branding
from veltrix.ports.notification.mail_branding import branding_values
from veltrix.ports.notification.previews import CalendarEntry, Letter, ReplacedNotice

_OPTIONAL: Final = ("url", "card", "amount", "amount_label")


@dataclass(frozen=True)
class DirectMail:
    """The base class of direct mails, with one subclass per kind.

    A subclass's fields are the variables of its template, with amounts and times
    already formatted in `language`. The entries of `calendar` are attached, and the branding is that of
    `event`, if there is one. A mail that `replaces` a notice uses the organizer's text for that notice.

    The layout shows these attributes, if a mail has them: the `url` of the button, an event's `card`, and a
    large `amount` if there is an `amount_label`, which is a text of `mails/amounts`.
    """

    kind: ClassVar[NoticeKind]
    has_one_calendar_file: ClassVar[bool] = False
    language: str
    replaces: ReplacedNotice | None = field(default=None, kw_only=True)
    calendar: Sequence[CalendarEntry] = field(default=(), kw_only=True)
    event: str = field(default="", kw_only=True)
    unsubscribe: str = field(default="", kw_only=True)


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
    values = branding_values(branding, base_url, with_cover=mail.kind.spec.layout.cover) | vars(mail)
    values |= {attribute: getattr(mail, attribute, "") for attribute in _OPTIONAL}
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
