"""`PageContext`: what all pages of a request share, whatever their content."""

from __future__ import annotations

from typing import Final, NamedTuple

from veltrix.ports.branding import NO_BRANDING, Branding
from veltrix.ports.notification.accounts import MailState


class PageContext(NamedTuple):
    """What the layout and the headers of a page depend on.

    It is kept on the request, so that an error page looks like the page that failed. What only some pages
    need is passed to them as an argument.
    """

    branding: Branding = NO_BRANDING
    mail_state: MailState = MailState.WORKING
    """Whether the organizer's mails are being sent, so that a page may promise one."""
    languages: tuple[str, ...] = ()
    """The languages that the event offers; empty for all of the organizer's."""
    event_language: str = ""
    """The language for a visitor who prefers none of those offered."""
    embedding_sites: tuple[str, ...] = ()
    """The websites that may show the page in a frame."""


NO_ORGANIZER: Final = PageContext()
"""The context until a handler has found the page's organizer."""
