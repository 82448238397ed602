"""Classifies a mail server's error replies: caused by this mail, caused by our account, or ambiguous.

The SMTP step and the status codes (RFC 3463) decide, because each provider has its own wording. Only the
codes are stored, because the text may name the recipient. `services/notification/blame.py` resolves ambiguous
refusals.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.mail.bounces import ENHANCED_STATUS, Cause, cause_of
from veltrix.ports.notification.channel import Attempt, Mail, SendOutcome

OK: Final = range(200, 300)
TEMPORARY: Final = range(400, 500)
START_MAIL_INPUT: Final = 354
CLOSING: Final = 421

# The server is closing, a login is missing or wrong, or commands came in the wrong order.
_ACCOUNT_CODES: Final = frozenset({CLOSING, 503, 530, 534, 535, 538})
# A "subject" here is an enhanced status code without its first digit: "1.7" for 5.1.7.
_ACCOUNT_SUBJECTS: Final = frozenset(
    {
        "1.7",  # bad sender mailbox
        "1.8",  # bad sender domain
        "3.1",  # the server is full
        "3.2",  # the server accepts no mail
        "4.5",  # the server is congested
        "7.8",  # the login failed
        "2.252",  # Microsoft: the account may not use this sender address
        "7.60",  # Microsoft: the account may not use this sender address
        "7.30",  # Microsoft: password logins are disabled
    }
)
_MESSAGE_SUBJECTS: Final = frozenset({"2.3", "3.4", "6.1", "6.3", "6.7"})  # size or encoding
_ADDRESS_SUBJECTS: Final = frozenset({"1.1", "1.2", "1.3", "1.4", "1.6", "1.10"})  # bad recipient
_MAILBOX_FULL: Final = "2.2"
_ADDRESS_CODES: Final = frozenset({501, 556})  # bad syntax; the domain accepts no mail (RFC 7504)
_MAILBOX_CODES: Final = frozenset({550, 551, 553})
_TOO_LARGE: Final = 552
_RETRY_DELAY: Final = re.compile(r"\b(\d{1,5}) ?(s|sec|secs|seconds?|m|min|mins|minutes?)\b", re.IGNORECASE)


class SmtpReply(NamedTuple):
    """An SMTP reply: its code and the text of its lines."""

    code: int
    raw_text: bytes

    @property
    def text(self) -> str:
        """The reply's text, decoded on demand because most replies are a plain OK."""
        return self.raw_text.decode("utf-8", "replace").strip()

    @property
    def ok(self) -> bool:
        """Whether the reply has a 2xx code."""
        return self.code in OK

    @property
    def enhanced_code(self) -> str:
        """The enhanced status code at the start of the text, or "" if there is none."""
        match = ENHANCED_STATUS.match(self.text)
        return match.group() if match else ""


def classify_refusal(step: str, reply: SmtpReply, mail: Mail) -> Attempt:
    """Return the result of an attempt that was refused at `step`: MAIL, RCPT, DATA or content."""
    detail = detail_of(step, reply)
    wait_s = retry_after_s(reply)
    if _is_about_account(step, reply):
        return Attempt(SendOutcome.NOT_SENT, detail, wait_s, reply.code, is_server_unavailable=True)
    is_permanent = 500 <= reply.code < 600
    is_mail_at_fault = _is_about_mail(step, reply, mail)
    return Attempt(
        SendOutcome.REFUSED if is_permanent else SendOutcome.NOT_SENT,
        detail,
        wait_s,
        reply.code,
        bounced=is_permanent and is_mail_at_fault and _is_mailbox_missing(reply),
        # Blame this mail rather than the server. For an ambiguous refusal, that is only provisional.
        own_fault=True,
        ambiguous=not is_mail_at_fault,
    )


def retry_after_s(reply: SmtpReply) -> float | None:
    """Return the delay that a temporary refusal asks for, as in greylisting, or None if it names none."""
    match = _RETRY_DELAY.search(reply.text)
    if match is None or reply.code not in TEMPORARY:
        return None
    unit_s = 60.0 if match.group(2).lower().startswith("m") else 1.0
    return min(int(match.group(1)) * unit_s, limits.MAIL_RETRY_AFTER_MAX_S)


def detail_of(step: str, reply: SmtpReply) -> str:
    """Format the step and the reply's codes as the detail of an attempt."""
    return f"{step}: {reply.code} {reply.enhanced_code}".rstrip()


def _is_about_account(step: str, reply: SmtpReply) -> bool:
    """Return whether the refusal concerns the sending account.

    At MAIL the server knows no recipient yet, so that holds unless size or encoding is the reason.
    """
    subject = reply.enhanced_code[2:]
    if reply.code in _ACCOUNT_CODES or subject in _ACCOUNT_SUBJECTS:
        return True
    # Ignore the text, which may come from the recipient's server.
    if cause_of(reply.enhanced_code) is Cause.SENDING_LIMIT:
        return True
    return step == "MAIL" and subject not in _MESSAGE_SUBJECTS and reply.code != _TOO_LARGE


def _is_mailbox_missing(reply: SmtpReply) -> bool:
    is_about_mailbox = reply.code in _MAILBOX_CODES or cause_of(reply.enhanced_code) is Cause.NO_MAILBOX
    return is_about_mailbox and cause_of(reply.text) is Cause.NO_MAILBOX


def _is_about_mail(step: str, reply: SmtpReply, mail: Mail) -> bool:
    """Whether the reply alone proves that the recipient or the message is at fault.

    Many servers check the sender only at RCPT, so "user unknown" may then refer to the sender. After RCPT, a
    full or disabled mailbox may be the sender's.
    """
    subject = reply.enhanced_code[2:]
    text = reply.text.lower().replace(f"<{mail.recipient.lower()}>", "")
    if subject in _MESSAGE_SUBJECTS:
        return True
    if f"<{mail.sender.lower()}>" in text or "sender" in text.split():
        return False
    if subject in _ADDRESS_SUBJECTS:
        return True
    return step == "RCPT" and (
        subject == _MAILBOX_FULL
        or (not subject and reply.code in _ADDRESS_CODES)
        or _is_mailbox_missing(reply)
    )
