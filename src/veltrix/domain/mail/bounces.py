"""Finds the cause of a mail server's refusal, whether it comes in the SMTP session or later in a bounce.

Suppressing a valid address costs a buyer every later mail, so a mailbox counts as missing only if no status
code and no word of the refusal points to another cause.
"""

from __future__ import annotations

import re
from enum import Enum, auto
from typing import Final

from veltrix.domain import limits

ENHANCED_STATUS: Final = re.compile(r"(?<![\w./])[245]\.[0-7]\.\d{1,3}(?!\.?\d)")
"""An enhanced status code (RFC 3463), but no part of an IP address."""
_GENERIC_STATUSES: Final = frozenset({"5.0.0", "5.1.0", "5.5.0"})
"""The unspecific "other or undefined" status codes: general, address and protocol."""
# RFC 3463, 3.2: other 5.1.x are about the sender. 5.1.10: RFC 7505; 5.1.351: Microsoft's unknown recipient;
# 5.2.1: the mailbox is disabled; 5.4.4: the domain has no host that takes mail.
_NO_MAILBOX_STATUS: Final = re.compile(r"5\.1\.(?:[1-6]|10|351)|5\.2\.1|5\.4\.4")
_RECIPIENT_NOUNS: Final = "user|mailbox|recipient|address|account"
_NO_MAILBOX_WORDS: Final = re.compile(
    rf"(?:no such|unknown) (?:{_RECIPIENT_NOUNS})(?! error)|(?:{_RECIPIENT_NOUNS}) unknown"
    rf"|(?:{_RECIPIENT_NOUNS}) (?:\S+ )?(?:not found|does not exist|doesn't exist|is unknown)"
    r"|5\.5\.0 .{0,60}mailbox unavailable"  # Outlook.com; elsewhere these words also stand for a policy
)
_OTHER_CAUSE_WORDS: Final = re.compile(
    r"\b(?:spam|block|blacklist|polic[yi]|denied|quota|full\b|rate\b|limit|too many|temporar|dmarc|spf|dkim"
    r"|sender (?:address|verif|domain|rejected)|mail from:|preference|name server|x-unix)"
    r"|550:? : user unknown|550 unknown user"  # Japanese carriers send these for filtered mail
)
# Google's daily limit, and Microsoft's limits for a mailbox and for a tenant.
_LIMIT_STATUSES: Final = frozenset({"5.4.5", "5.1.90", "5.7.232", "5.7.233", "5.7.236"})
_LIMIT_WORDS: Final = re.compile(r"(?:send|sending|relay) (?:limit|quota)|limit for sending|max emails per")

REPORT_HEADERS: Final = ("content-type", "from", "subject", "return-path", "x-failed-recipients")
"""The headers that `may_be_report` needs."""
FAILURE_HEADER: Final = re.compile(
    rb"^(?:x-failed-recipients:|from:(?:.|\n[ \t]){0,300}(?:mailer.?daemon|post.?master|mail delivery|<>)"
    rb"|subject:[^:\n]{0,30}(?:undeliver|returned mail|failure notice|delivery (?:fail|status)))",
    re.IGNORECASE | re.MULTILINE,
)
"""A header that marks a mail server's notice of a failure."""
_AUTOMATIC_HEADER: Final = re.compile(
    rb'report-type\s*=\s*"?(?:(?:global-)?delivery-status|feedback-report)|^return-path: *<(?:>|mailer)',
    re.IGNORECASE | re.MULTILINE,
)


class Cause(Enum):
    """Why a mail server refused a mail."""

    NO_MAILBOX = auto()
    SENDING_LIMIT = auto()
    """The sender's account has sent too much, so the same mail can pass later."""
    OTHER = auto()


def cause_of(refusal: str) -> Cause:
    """The cause that the status codes and words of a permanent refusal agree on."""
    words = refusal[: limits.REPORT_TEXT_MAX_CHARS].lower().split()
    text = " ".join(word for word in words if "@" not in word)
    statuses = set(ENHANCED_STATUS.findall(text)) - _GENERIC_STATUSES
    if statuses & _LIMIT_STATUSES or _LIMIT_WORDS.search(text):
        return Cause.SENDING_LIMIT
    if _OTHER_CAUSE_WORDS.search(text) or not all(map(_NO_MAILBOX_STATUS.fullmatch, statuses)):
        return Cause.OTHER
    return Cause.NO_MAILBOX if statuses or _NO_MAILBOX_WORDS.search(text) else Cause.OTHER


def status_of(refusal: str) -> str:
    """The first specific status code in a refusal, or else a generic one; empty if it has none."""
    statuses: list[str] = ENHANCED_STATUS.findall(refusal)
    return min(statuses, key=lambda status: status in _GENERIC_STATUSES, default="")


def may_be_report(headers: bytes) -> bool:
    """Whether a mail with these headers can be a bounce or a complaint, so that its body is worth reading."""
    return bool(FAILURE_HEADER.search(headers) or _AUTOMATIC_HEADER.search(headers))
