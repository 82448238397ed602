"""Sends alerts and heartbeats directly: the queue of notices may be what is broken."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from email.message import EmailMessage
from email.policy import SMTP
from email.utils import formatdate, make_msgid, parseaddr
from functools import partial
from typing import Final, TypeAlias

from veltrix.app.service_settings import route_of, smtp_of
from veltrix.config import Config
from veltrix.config.kinds import Secret
from veltrix.domain import limits
from veltrix.formats.formatting.email_addresses import mailable_email
from veltrix.ports.errors import Unavailable
from veltrix.ports.notification.channel import Mail, SendOutcome
from veltrix.ports.notification.settings import WebhookFormat
from veltrix.services.notification.chat_messages import chat_body

_ALERT_CHAT_MAX_CHARS: Final = 3_500  # ntfy turns more than 4 KiB into a file

Send: TypeAlias = Callable[[str, str], Awaitable[None]]
"""Tries once to send a subject and a text. Raises `PortError`."""


def alert_destinations(config: Config) -> dict[str, Send]:
    """Return the send function of each configured alert destination, keyed by its setting's name."""
    destinations: dict[str, Send] = {}
    if config.alerts.chat_url:
        destinations["alerts.chat_url"] = partial(_send_to_chat, config, config.alerts.chat_url)
    if config.alerts.mail_to:
        destinations["alerts.mail_to"] = partial(_send_mail, config, config.alerts.mail_to)
    return destinations


async def send_heartbeat(config: Config) -> None:
    if config.alerts.heartbeat_url:
        await _request(config, "GET", config.alerts.heartbeat_url, b"", {})


async def _send_to_chat(config: Config, url: Secret, _subject: str, text: str) -> None:
    site = config.http.url()
    message = f"{text[:_ALERT_CHAT_MAX_CHARS]}\n\n{site}"
    await _request(config, "POST", url, *chat_body(WebhookFormat(config.alerts.chat_format), message, site))


async def _send_mail(config: Config, mailbox: str, subject: str, text: str) -> None:
    sender, recipient = _address(config.notification.sender), _address(mailbox)
    message = EmailMessage(SMTP)
    message["From"], message["To"], message["Subject"] = sender, recipient, f"[Veltrix] {subject}"
    message["Date"], message["Message-ID"] = formatdate(), make_msgid(domain=sender.rpartition("@")[2])
    message["Auto-Submitted"] = "auto-generated"
    message.set_content(f"{text}\n\n{config.http.url()}", cte="quoted-printable")
    channel = smtp_of(config)
    try:
        attempt = await channel.send(Mail("alert", sender, recipient, message.as_bytes()))
    finally:
        await channel.close()
    if attempt.sent is not SendOutcome.ACCEPTED:
        raise Unavailable(attempt.detail)


def _address(mailbox: str) -> str:
    address = mailable_email(parseaddr(mailbox)[1])
    assert address is not None, "the configuration was checked"
    return address


async def _request(config: Config, method: str, url: Secret, body: bytes, headers: Mapping[str, str]) -> None:
    """Send an HTTP request to an operator's URL, which may be private. Errors omit the secret URL."""
    import httpx2  # takes long to import

    try:
        async with (
            asyncio.timeout(limits.OUTBOUND_TIMEOUT_S),
            # Loading the certificate authorities would block the event loop.
            await asyncio.to_thread(route_of(config).client) as client,
            client.stream(method, url.reveal(), content=body, headers=headers) as response,
        ):
            if not response.is_success:
                raise Unavailable(f"the server answered {response.status_code}")
    except (httpx2.HTTPError, TimeoutError) as error:
        raise Unavailable(f"the server did not answer ({type(error).__name__})") from None
