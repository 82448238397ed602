"""Turns the answers of a mail server into attempts: about this mail, about our account, or ambiguous.

The step and the status codes (RFC 3463) decide, because each provider has words of its own. Only the codes
are kept, because the words may name the recipient. `notification/blame.py` resolves ambiguous refusals.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.mail.bounces import ENHANCED, Cause, cause_of
from veltrix.ports.notification.channel import Attempt, Mail, Sent

OK: Final = range(200, 300)
TEMPORARY: Final = range(400, 500)
GO_ON: Final = 354
CLOSING: Final = 421

# The server is closing, a login is missing or wrong, or commands came in the wrong order.
_ACCOUNT_CODES: Final = frozenset({CLOSING, 503, 530, 534, 535, 538})
# Enhanced codes without their class. The sender's address; a server that is full, closed or congested; the
# login; and Microsoft's codes for a foreign sender and disabled passwords.
_OF_THE_ACCOUNT: Final = frozenset({"1.7", "1.8", "3.1", "3.2", "4.5", "7.8", "2.252", "7.60", "7.30"})
_OF_THE_MESSAGE: Final = frozenset({"2.3", "3.4", "6.1", "6.3", "6.7"})  # its size or its encoding
_OF_THE_ADDRESS: Final = frozenset({"1.1", "1.2", "1.3", "1.4", "1.6", "1.10"})
_MAILBOX_FULL: Final = "2.2"
_ADDRESS_CODES: Final = frozenset({501, 556})  # its syntax; its domain takes no mail (RFC 7504)
_MAILBOX_CODES: Final = frozenset({550, 551, 553})
_TOO_LARGE: Final = 552
_WAIT: Final = re.compile(r"\b(\d{1,5}) ?(s|sec|secs|seconds?|m|min|mins|minutes?)\b", re.IGNORECASE)


class Answer(NamedTuple):
    """An answer: its code, and the text of its lines."""

    code: int
    said: bytes

    @property
    def text(self) -> str:
        """Its text, decoded on demand because most answers are a plain OK."""
        return self.said.decode("utf-8", "replace").strip()

    @property
    def ok(self) -> bool:
        """Whether it is positive."""
        return self.code in OK

    @property
    def enhanced(self) -> str:
        """The enhanced status code at its beginning; empty if there is none."""
        found = ENHANCED.match(self.text)
        return found.group() if found else ""


def refusal(step: str, answer: Answer, mail: Mail) -> Attempt:
    """The result of an attempt that ended with this answer to a step: MAIL, RCPT, DATA or content."""
    detail, wait_s = detail_of(step, answer), retry_after_s(answer)
    if _is_about_account(step, answer):
        return Attempt(Sent.NOT_SENT, detail, wait_s, answer.code, unreached=True)
    is_permanent = 500 <= answer.code < 600
    is_proven = _is_about_mail(step, answer, mail)
    return Attempt(
        Sent.REFUSED if is_permanent else Sent.NOT_SENT,
        detail,
        wait_s,
        answer.code,
        bounced=is_permanent and is_proven and _is_mailbox_missing(answer),
        own_fault=True,
        ambiguous=not is_proven,
    )


def retry_after_s(answer: Answer) -> float | None:
    """How long the server asks to wait, as greylisting does; None if it names no time."""
    found = _WAIT.search(answer.text)
    if found is None or answer.code not in TEMPORARY:
        return None
    unit_s = 60.0 if found.group(2).lower().startswith("m") else 1.0
    return min(int(found.group(1)) * unit_s, limits.MAIL_RETRY_AFTER_MAX_S)


def detail_of(step: str, answer: Answer) -> str:
    """The detail of an attempt: the step and the codes."""
    return f"{step}: {answer.code} {answer.enhanced}".rstrip()


def _is_about_account(step: str, answer: Answer) -> bool:
    """At MAIL the server knows no recipient yet, only the message's size and encoding."""
    subject = answer.enhanced[2:]
    if answer.code in _ACCOUNT_CODES or subject in _OF_THE_ACCOUNT:
        return True
    if (
        cause_of(answer.enhanced) is Cause.SENDING_LIMIT
    ):  # not by its words, which a recipient's server may supply
        return True
    return step == "MAIL" and subject not in _OF_THE_MESSAGE and answer.code != _TOO_LARGE


def _is_mailbox_missing(answer: Answer) -> bool:
    is_about_mailbox = answer.code in _MAILBOX_CODES or cause_of(answer.enhanced) is Cause.NO_MAILBOX
    return is_about_mailbox and cause_of(answer.text) is Cause.NO_MAILBOX


def _is_about_mail(step: str, answer: Answer, mail: Mail) -> bool:
    """Whether the answer alone proves that the recipient or the message is at fault.

    Many servers check the sender only at RCPT, and then call that user unknown. After RCPT, a full or
    disabled mailbox may be the sender's.
    """
    subject, text = answer.enhanced[2:], answer.text.lower().replace(f"<{mail.recipient.lower()}>", "")
    if subject in _OF_THE_MESSAGE:
        return True
    if f"<{mail.sender.lower()}>" in text or "sender" in text.split():
        return False
    if subject in _OF_THE_ADDRESS:
        return True
    return step == "RCPT" and (
        subject == _MAILBOX_FULL
        or (not subject and answer.code in _ADDRESS_CODES)
        or _is_mailbox_missing(answer)
    )
