"""A sample mail and a successful delivery result for SMTP tests."""

from __future__ import annotations

from veltrix.ports.notification.channel import Attempt, Mail, SendOutcome

ACCEPTED = Attempt(SendOutcome.ACCEPTED, code=250)


def plain_mail(content: bytes = b"Subject: x\r\n\r\nbody\r\n", recipient: str = "ada@example.org") -> Mail:
    return Mail("ntc_" + "a" * 32, "no-reply@tickets.example", recipient, content)
