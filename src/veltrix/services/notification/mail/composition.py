"""Assembles every mail from its sender, its texts and its attachments (RFC 5322, RFC 2046)."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

from veltrix.formats.formatting.email_addresses import mailable_email
from veltrix.ports.branding import Branding
from veltrix.ports.notification.attachments import Attachment
from veltrix.services.notification.mail import mime
from veltrix.services.notification.mail.calendar import CalendarFile
from veltrix.services.notification.mail.mime import clean
from veltrix.services.notification.mail.ticket_lines import RELATED

# MIME boundaries. No content can contain them: "=_" does not occur in quoted-printable, nor "_" in base64.
_MIXED: Final = "=_veltrix_mixed"
_ALTERNATIVE: Final = "=_veltrix_alternative"
_UNSUBSCRIBE_URL: Final = re.compile(r"https?://([^/]+?)(?::\d+)?/(?:.*/)?u/([^/]+)/([^/]+)/[^/]+")
"""Its groups are the host, the organizer and the category."""
_LIST_LABEL: Final = re.compile(r"[\w%-]+", re.ASCII)


@dataclass(frozen=True)
class SenderIdentity:
    """The sender of all mails: a display name, an address, and the base URL of links."""

    name: str
    address: str
    base_url: str
    reply_to: str | None = None
    """The encoded value of the Reply-To header."""
    bounces: str | None = None
    """The address for bounce reports, or None to use `address`.

    A `+` and a token that identifies the mail are appended to its local part.
    """
    wallet: bool = False
    """Whether tickets can be added to mobile wallets."""

    @cached_property
    def domain(self) -> str:
        """The domain of Message-IDs."""
        return self.address.rpartition("@")[2]

    @cached_property
    def headers(self) -> str:
        reply_to = "" if self.reply_to is None else f"Reply-To: {self.reply_to}\r\n"
        return f"From: {mime.mailbox(self.name, self.address)}\r\n{reply_to}"

    def with_branding(self, branding: Branding, address: str = "") -> SenderIdentity:
        """Return a copy with an organizer's name and account `address`.

        Replies go to the organizer's contact address, if there is one.
        """
        name = clean(branding.name)
        contact = mailable_email(branding.contact) if branding.contact else None
        reply_to = self.reply_to if contact is None else mime.mailbox(name, contact)
        return replace(self, name=name or self.name, address=address or self.address, reply_to=reply_to)


def personal_headers(
    sender: SenderIdentity, to: str, message_id: str, created_ms: int, unsubscribe: str
) -> str:
    """Return the headers that differ by recipient.

    `unsubscribe` is the one-click unsubscribe URL (RFC 2369, RFC 8058), or empty.
    """
    headers = (
        f"{sender.headers}To: {to}\r\n"
        f"Date: {mime.date_header(created_ms // 1000)}\r\n"
        f"Message-ID: <{message_id}@{sender.domain}>\r\n"
    )
    if unsubscribe:
        headers += (
            f"List-Unsubscribe: <{unsubscribe}>\r\nList-Unsubscribe-Post: List-Unsubscribe=One-Click\r\n"
        )
        headers += _list_id_header(unsubscribe)
    return headers


def _list_id_header(unsubscribe: str) -> str:
    """Name the list that the URL unsubscribes from, such as `news.acme.tickets.example.org` (RFC 2919).

    The namespace is the site's host, which stays the same if the organizer changes the sender. A sample mail
    belongs to no list.
    """
    match = _UNSUBSCRIBE_URL.fullmatch(unsubscribe)
    if match is None:
        return ""
    host, organizer, category = match.groups()
    return f"List-Id: <{'.'.join(_LIST_LABEL.findall(f'{category}.{organizer}.{host}'))}>\r\n"


def common_headers(subject: str, language: str) -> str:
    """The headers that are the same for all recipients of a text."""
    return (
        f"Subject: {mime.encode_unstructured(subject)}\r\n"
        f"Auto-Submitted: auto-generated\r\n"
        f"X-Auto-Response-Suppress: OOF, AutoReply\r\n"
        f"Content-Language: {language}\r\n"
        f"MIME-Version: 1.0\r\n"
    )


def compose(headers: str, text: str, html: str, pictures: Sequence[str], attachments: Sequence[str]) -> bytes:
    """Assemble a mail from its texts, and from pictures and attachments that are complete MIME parts."""
    text, html = mime.quoted_printable(text), mime.quoted_printable(html)
    html_parts = (_HTML_WITH_PICTURES, html, *pictures, _RELATED_END) if pictures else (_HTML, html)
    body = [_ALTERNATIVE_BEGIN, _PLAIN, text, *html_parts, f"\r\n--{_ALTERNATIVE}--\r\n"]
    if attachments:
        body = [_MIXED_BEGIN, *body, *attachments, f"--{_MIXED}--\r\n"]
    return "".join([headers, *body]).encode("utf-8", "replace")


def calendar_part(file: CalendarFile) -> str:
    return _attachment(f"text/calendar; charset=utf-8; method={file.method}", file.name, file.base64)


def pdf_part(file: Attachment) -> str:
    return _attachment("application/pdf", file.name, mime.base64_lines(file.content))


def _attachment(media_type: str, name: str, base64: str) -> str:
    return (
        f"\r\n--{_MIXED}\r\n"
        f'Content-Type: {media_type}; name="{name}"\r\n'
        f'Content-Disposition: attachment; filename="{name}"\r\n'
        f"Content-Transfer-Encoding: base64\r\n\r\n{base64}"
    )


def _part(boundary: str, subtype: str) -> str:
    return (
        f"--{boundary}\r\n"
        f"Content-Type: text/{subtype}; charset=utf-8\r\n"
        f"Content-Transfer-Encoding: quoted-printable\r\n\r\n"
    )


_MIXED_BEGIN: Final = f'Content-Type: multipart/mixed; boundary="{_MIXED}"\r\n\r\n--{_MIXED}\r\n'
_ALTERNATIVE_BEGIN: Final = f'Content-Type: multipart/alternative; boundary="{_ALTERNATIVE}"\r\n\r\n'
_PLAIN: Final = _part(_ALTERNATIVE, "plain")
_HTML: Final = "\r\n" + _part(_ALTERNATIVE, "html")
_HTML_WITH_PICTURES: Final = (
    f"\r\n--{_ALTERNATIVE}\r\n"
    f'Content-Type: multipart/related; type="text/html";\r\n boundary="{RELATED}"\r\n\r\n'
) + _part(RELATED, "html")
_RELATED_END: Final = f"\r\n--{RELATED}--\r\n"
