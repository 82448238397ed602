"""The interfaces for delivering rendered mails and webhooks, and the result of a delivery attempt.

A notice is one mail or webhook to one recipient. `services/notification/channels.py` uses these transports.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, Protocol

NOTICE_HEADER: Final = "X-Veltrix-Notice"
"""Names a mail's notice in bounces, also if a provider has replaced the Message-ID."""


class SendOutcome(StrEnum):
    """What became of one attempt.

    `refused`: a definite no. `not_sent`: it certainly did not arrive and may be tried again. `unknown`: it
    was transmitted, but the answer was lost.
    """

    ACCEPTED = "accepted"
    REFUSED = "refused"
    NOT_SENT = "not_sent"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Attempt:
    """The result of one delivery attempt, from which `services/notification/retry.py` decides whether to
    retry."""

    sent: SendOutcome
    detail: str = ""
    """A description for the operator, without personal data."""
    retry_after_s: float | None = None
    code: int | None = None
    """The HTTP status or SMTP code of the response."""
    excerpt: str = ""
    """The first `limits.WEBHOOK_EXCERPT_BYTES` of a webhook's response."""
    latency_s: float | None = field(default=None, compare=False)
    gone: bool = False
    """Whether the endpoint no longer exists (HTTP 410)."""
    bounced: bool = False
    """Whether the address does not exist (SMTP 5.1.x)."""
    own_fault: bool = False
    """Whether sending failed although the remote server works. Circuit breakers ignore such failures."""
    is_server_unavailable: bool = False
    """Whether the mail server was unreachable or refuses all our mail, regardless of this message."""
    ambiguous: bool = False
    """Whether the refusal may concern the whole account.

    The other fields apply only if `services/notification/blame.py` attributes it to this message.
    """


@dataclass(slots=True)
class Mail:
    """A finished mail. `notice` is its stable id; `content` the RFC 5322 bytes with CRLF."""

    notice: str
    sender: str
    recipient: str
    content: bytes


@dataclass(slots=True)
class WebhookPost:
    """A finished webhook. `notice` is its stable id (`webhook-id`), and `at_s` the time of this attempt.

    `secrets` are the currently valid signing secrets (`whsec_…`, `whsk_…`), newest first; each gives one
    signature. `trace` is the notice's trace context, which is sent as `traceparent`.
    """

    notice: str
    endpoint: str
    url: str
    body: bytes
    secrets: tuple[str, ...]
    at_s: int
    trace: str = ""
    headers: Mapping[str, str] | None = None
    """The HTTP headers for a body that is not a CloudEvent."""


class MailTransport(Protocol):
    """Sends mail. Remote failures are returned as results, never raised."""

    @property
    def name(self) -> str:
        """The name of its notification channel: `email`."""
        ...

    async def send(self, mail: Mail) -> Attempt:
        """Make one delivery attempt within `limits.SEND_TIMEOUT_S`.

        Resending a notice sends the same message.
        """
        ...

    async def forget(self, notices: list[str]) -> None:
        """Delete the stored mails of these notices. Only a spool can do so, because it keeps files."""
        ...

    async def close(self) -> None:
        """Finish and close; safe to call twice."""
        ...


class WebhookTransport(Protocol):
    """Posts webhooks. Remote failures are returned as results, never raised."""

    async def post(self, post: WebhookPost) -> Attempt:
        """Make one delivery attempt within `limits.OUTBOUND_TIMEOUT_S`, including the response."""
        ...

    async def close(self) -> None:
        """Finish and close; safe to call twice."""
        ...


class UrlRejectionReason(StrEnum):
    """Why a URL is rejected: the first reason that applies."""

    NO_URL = "no_url"
    NOT_HTTPS = "not_https"
    CREDENTIALS = "credentials"
    FRAGMENT = "fragment"
    NOT_PUBLIC = "not_public"


@dataclass(frozen=True, slots=True)
class UrlRejection:
    """The reason for rejecting a URL. For `NOT_PUBLIC`, `detail` has the address and its reserved use."""

    reason: UrlRejectionReason
    detail: str = ""


class Destinations(Protocol):
    """Validates webhook URLs."""

    async def validate_url(self, url: str) -> UrlRejection | None:
        """Return why a URL cannot be saved; None if it can.

        Host names are resolved, within `limits.WEBHOOK_LOOKUP_S`. One that does not resolve now is accepted:
        the real protection is the check of the address at every connection.
        """
        ...
