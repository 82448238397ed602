"""Turns the answers of a mail server into attempts: permanent or temporary, about the address, the message,
or us.

Only the codes of an answer are kept, because its words may name the recipient. The words are only read to
find out how long to wait, whether the server refuses us or our account, and, without enhanced codes (RFC
3463), whether the mailbox does not exist. What follows from an attempt is decided in `notification/retry.py`.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.bounces import ENHANCED, is_hard
from veltrix.ports.notification.channel import Attempt, Sent

OK: Final = range(200, 300)
GO_ON: Final = 354
CLOSING: Final = 421

# About us, not about this mail: a missing or wrong login, or commands in the wrong order.
_OURS: Final = frozenset({503, 530, 534, 535, 538})
_OF_A_MAIL: Final = frozenset({"5.3.4", "5.6.7"})
# The same at RCPT, where many servers report it: a code about the sender, or these words. They must be at the
# beginning, because the relay may quote the recipient's server after that, which must not stop all mails.
_NOT_FOR_US: Final = re.compile(
    r"[45]\.1\.[78] (?!.*recipient address rejected)"
    r"|(?:[45]\.\d{1,3}\.\d{1,3} )?(?:<[^>]*>[.:]* )?(?:relay access denied|sender address rejected"
    r"|sender verify failed|relay(?:ing)? (?:denied|not permitted|not allowed|prohibited)|unable to relay)",
    re.IGNORECASE,
)
# Providers stop a whole account, for its limits or its sender, in the answer to RCPT or to the content. Only
# words about sending count, since "account" and "quota" are also said of the recipient's mailbox.
_OF_OUR_ACCOUNT: Final = re.compile(
    r"(?:[45]\.\d{1,3}\.\d{1,3} )?(?:smtp; |message rejected: |throttling failure: )?(?:"
    r"email address is not verified|sending (?:paused|suspended) for this account"
    r"|daily message quota exceeded"
    r"|(?:[a-z]{1,20} ){0,3}(?:sending|smtp relay) (?:limit|quota) (?:exceeded|reached)"
    r"|the from address does not match a verified sender"
    r"|client does not have permissions to send as this sender|sendasdenied"
    r"|your (?:smtp )?account (?:is|has been) (?:suspended|disabled|blocked|not (?:yet )?activated)"
    r"|domain \S{1,255} has exceeded the max (?:emails|defers and failures) per hour)",
    re.IGNORECASE,
)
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


def refusal(step: str, answer: Answer) -> Attempt:
    """The result of an attempt that ended with this answer to a step: MAIL, RCPT, DATA or content.

    5xx is permanent unless it is about us; everything else is temporary. An answer about one recipient or one
    message shows that the server works; one about the connection, the sender or its load does not.
    """
    about_us = _is_about_us(step, answer)
    permanent = 500 <= answer.code < 600 and not about_us
    return Attempt(
        Sent.REFUSED if permanent else Sent.NOT_SENT,
        detail_of(step, answer),
        None if permanent else retry_after_s(answer),
        code=answer.code,
        bounced=permanent
        and step in ("RCPT", "content")
        and is_hard(answer.enhanced, answer.code if step == "RCPT" else None, answer.text),
        own_fault=permanent or (not about_us and _is_about_this_mail(step, answer)),
        unreached=about_us,
    )


def retry_after_s(answer: Answer) -> float | None:
    """How long the server asks to wait, as greylisting does; None if it names no time."""
    found = _WAIT.search(answer.text)
    if found is None or not 400 <= answer.code < 500:
        return None
    unit_s = 60.0 if found.group(2).lower().startswith("m") else 1.0
    return min(int(found.group(1)) * unit_s, limits.MAIL_RETRY_AFTER_MAX_S)


def detail_of(step: str, answer: Answer) -> str:
    """The detail of an attempt: the step and the codes."""
    return f"{step}: {answer.code} {answer.enhanced}".rstrip()


def _is_about_us(step: str, answer: Answer) -> bool:
    """Whether the server rejects our login, commands, sender or account, so that all mails wait for an
    operator. At MAIL only the message's size (552, 5.3.4) and a non-ASCII address (5.6.7) concern the mail
    itself."""
    if answer.code in _OURS or _OF_OUR_ACCOUNT.match(answer.text):
        return True
    if step == "RCPT":
        return _NOT_FOR_US.match(answer.text) is not None
    return step == "MAIL" and answer.code != 552 and answer.enhanced not in _OF_A_MAIL


def _is_about_this_mail(step: str, answer: Answer) -> bool:
    """Whether it is about this mail, like a greylisted or full mailbox, and not about the server's own
    state."""
    if answer.code == CLOSING or step not in ("RCPT", "content"):
        return False
    return not answer.enhanced.startswith(("4.3.", "4.4."))  # of the mail system, of the network
