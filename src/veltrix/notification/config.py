"""The settings of the notification service."""

from __future__ import annotations

from dataclasses import dataclass
from email.utils import parseaddr

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.mail.budget import UNLIMITED, MailBudget
from veltrix.formatting.email_addresses import mailable_email
from veltrix.notification.mail.composition import SenderIdentity
from veltrix.notification.mail.mime import mailbox


@dataclass(frozen=True, slots=True)
class NotificationConfig:
    """Settings. `sender` and `reply_to` are e-mail addresses, optionally with a display name.

    `base_url` is the start of every link. `lease_s` must be longer than a channel's longest attempt.
    `in_flight` limits the mails that are being sent: about twice the number of connections, so that none
    waits long for one. `hold_unknown`: a mail that may have arrived waits for an operator. A rate of 0 means
    no limit; `webhook_rate_per_s` applies to each endpoint without a rate of its own.
    """

    base_url: str
    sender: str
    signer: Signer
    partitions: int
    reply_to: str | None = None
    lease_s: float = limits.NOTICE_LEASE_S
    in_flight: int = limits.NOTICE_IN_FLIGHT_MAX
    hold_unknown: bool = False
    bounces: str | None = None
    mail_rate_per_s: float = 0.0
    webhook_rate_per_s: float = 0.0
    mail_budget: MailBudget = UNLIMITED
    wallet: bool = False
    """Whether phones can keep tickets in their wallets."""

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
