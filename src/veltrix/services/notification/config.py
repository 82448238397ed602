"""The settings of the notification service."""

from __future__ import annotations

from dataclasses import dataclass
from email.utils import parseaddr

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.mail.budget import UNLIMITED, MailBudget
from veltrix.formats.formatting.email_addresses import mailable_email
from veltrix.services.notification.mail.composition import SenderIdentity
from veltrix.services.notification.mail.mime import mailbox


@dataclass(frozen=True, slots=True)
class NotificationConfig:
    """The settings for sending mails and webhooks."""

    base_url: str
    """The prefix of every link."""
    sender: str
    """The From address. Like `reply_to`, it may include a display name."""
    signer: Signer
    partitions: int
    reply_to: str | None = None
    lease_s: float = limits.NOTICE_LEASE_S
    """How long a process owns a claimed delivery. It must exceed the longest attempt."""
    in_flight: int = limits.NOTICE_IN_FLIGHT_MAX
    """The limit of concurrent mails: about twice the connections, so that waits stay short."""
    hold_unknown: bool = False
    """Whether a mail with an unknown outcome waits for an operator instead of being retried."""
    bounces: str | None = None
    """The address that receives bounce reports."""
    mail_rate_per_s: float = 0.0
    """The rate limit for mails, or 0 for no limit."""
    webhook_rate_per_s: float = 0.0
    """The default rate limit of each webhook endpoint, or 0 for no limit."""
    mail_budget: MailBudget = UNLIMITED
    wallet: bool = False
    """Whether tickets can be added to mobile wallets."""

    def mail_sender(self) -> SenderIdentity:
        """The sender of all mails. Raises `ValueError` for an address that cannot be used in a mail."""
        name, address = parseaddr(self.sender)
        sender_email = mailable_email(address)
        if sender_email is None or not self.sender.isprintable():
            raise ValueError(
                f"{self.sender!r} is not a valid sender; write it like 'Name <name@example.org>'"
            )
        reply_to = None
        if self.reply_to is not None:
            reply_name, reply_address = parseaddr(self.reply_to)
            reply_email = mailable_email(reply_address)
            if reply_email is None or not self.reply_to.isprintable():
                raise ValueError(f"{self.reply_to!r} is not a valid address for replies")
            reply_to = mailbox(reply_name, reply_email)
        bounces = None if self.bounces is None else mailable_email(self.bounces)
        if self.bounces is not None and bounces is None:
            raise ValueError(f"{self.bounces!r} is not a valid address for bounced mail")
        return SenderIdentity(
            name or sender_email.rpartition("@")[2],
            sender_email,
            self.base_url.rstrip("/"),
            reply_to,
            bounces,
            self.wallet,
        )
