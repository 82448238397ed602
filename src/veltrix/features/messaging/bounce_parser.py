"""Parses a mail that came back, to learn which of our mails ("notices") it concerns and what happened.

Standard delivery reports (RFC 3464) and spam complaints (RFC 5965) have a machine-readable part. Other
bounces are classified by their wording. A hard bounce means that the mailbox does not exist; any other
failure or delay is soft. The caller stops mailing an address after a hard bounce, so doubtful cases are soft.

Reports are untrusted input. Only the outer MIME parts are split, and the standard library reads their
headers. Every size is limited.
"""

from __future__ import annotations

import binascii
import quopri
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from email.message import Message
from email.parser import BytesHeaderParser
from email.policy import compat32
from enum import StrEnum
from typing import Final

from veltrix.domain import limits
from veltrix.domain.mail.bounces import FAILURE_HEADER, Cause, cause_of, may_be_report, status_of
from veltrix.domain.values import replace
from veltrix.ports.notification.channel import NOTICE_HEADER

REPORT_HEADERS_MAX_BYTES: Final = 64 * 1024
_REPORT_FIELD_MAX_CHARS: Final = 1_000
REPORT_RECIPIENTS_MAX: Final = 100
_REPORT_PARTS_MAX: Final = 8  # on each level of a multipart report
_REPORT_DEPTH_MAX: Final = 3  # levels

_HEADER_PARSER: Final = BytesHeaderParser(policy=compat32)
_LINE_ENDS: Final = re.compile(rb"\r\n?")
_BOUNDARY_MAX_CHARS: Final = 70  # RFC 2046, 5.1.1
_REPEATED_HEADERS_MAX: Final = 4
_STATUS_TYPES: Final = frozenset({"message/delivery-status", "message/global-delivery-status"})
_FEEDBACK: Final = "message/feedback-report"
_TOKEN: Final = re.compile(r"[+=-](b1[a-z2-7]{42})@", re.IGNORECASE)
"""The signed token in our envelope sender's address, which identifies the sent mail."""
_NOTICE_ID: Final = re.compile(r"\bntc_[0-9a-f]{32}\b")
# A header line that shows where the quotation of the original mail begins.
_QUOTED_MAIL: Final = re.compile(
    rf"^[> \t]{{0,8}}(?:received|return-path|dkim-signature|mime-version|{NOTICE_HEADER}):",
    re.IGNORECASE | re.MULTILINE,
)
# A permanent SMTP error, such as "550 5.1.1".
_REFUSAL: Final = re.compile(r"\b5\d\d[ -]5\.[0-7]\.\d")
_REPLY_SUBJECT: Final = re.compile(r"re:|aw:|auto|out of|read:|delivered:", re.IGNORECASE)
_DELAY_SUBJECT: Final = re.compile(r"[^:]*(?:delay|warning)", re.IGNORECASE)
_DELAY_TEXT: Final = re.compile(
    r"warning (?:message )?only|only a (?:temporary|warning)|not yet been delivered|(?:is|been) delayed"
    r"|will (?:be retried|retry|continue|keep trying)",
    re.IGNORECASE,
)
_SUCCESS_TEXT: Final = re.compile(r"(?:was|has been) successfully (?:delivered|relayed)", re.IGNORECASE)
_SUCCESS_ACTIONS: Final = ("deliver", "relayed", "expanded")
_NON_COMPLAINT_TYPES: Final = frozenset({"not-spam", "virus", "dmarc", "auth-failure"})


class ReportFault(StrEnum):
    """Why a report cannot be used."""

    EMPTY = "empty"
    TOO_LARGE = "too_large"
    NO_REPORT = "no_report"
    BROKEN = "broken"  # a multipart report without a valid MIME boundary
    NO_STATUS = "no_status"
    TOO_MANY = "too_many"  # too many recipients
    NO_NOTICE = "no_notice"  # nothing identifies one of our mails


class UnusableReport(Exception):
    """The report cannot be used; `fault` says why."""

    def __init__(self, fault: ReportFault) -> None:
        super().__init__(fault.value)
        self.fault = fault


class Said(StrEnum):
    """The kind of report. `hard` and `complaint` end mail to an address; `soft` and `delivered` do not."""

    HARD = "hard"
    SOFT = "soft"
    COMPLAINT = "complaint"
    DELIVERED = "delivered"


@dataclass(frozen=True, slots=True)
class BounceReport:
    """A parsed delivery report or complaint."""

    kind: Said
    """The kind of report."""
    status: str = ""
    """The enhanced status code, such as 5.1.1, or empty."""
    tokens: tuple[str, ...] = ()
    """The signed tokens from quoted envelope senders, which identify the bounced mail."""
    notices: tuple[str, ...] = ()
    """The notice ids (Veltrix's ids of sent mails) that the report quotes."""
    has_failed: bool = False
    """Whether delivery has failed for good, rather than being delayed."""
    is_over_limit: bool = False
    """Whether the cause is a sending limit of the mail account."""


@dataclass(slots=True)
class _Part:
    """A MIME part with its content still encoded."""

    headers: Message
    content: bytes
    content_type: str = field(init=False)

    def __post_init__(self) -> None:
        self.content_type = _content_type(self.headers)


def parse_bounce_report(raw: bytes) -> BounceReport:
    """Parse a raw report as a mail server delivers it. Raises `UnusableReport`."""
    if len(raw) > limits.REPORT_MAX_BYTES:
        raise UnusableReport(ReportFault.TOO_LARGE)
    text = _LINE_ENDS.sub(b"\n", raw)
    if text.startswith(b"From "):  # the mbox separator, which some mail servers add
        text = text.partition(b"\n")[2]
    if not text.strip():
        raise UnusableReport(ReportFault.EMPTY)
    text = text.lstrip(b"\n")
    message = _parse_part(text)
    head = text.partition(b"\n\n")[0]
    is_standard = message.content_type == "multipart/report"
    if not is_standard and not may_be_report(head):
        raise UnusableReport(ReportFault.NO_REPORT)
    parts = list(_leaves(message, _REPORT_DEPTH_MAX))
    report = _standard_report(parts) or _plain_report(head, _header(message.headers, "subject"), parts)
    if report is None:
        fault = ReportFault.NO_STATUS if _boundary(message.headers) else ReportFault.BROKEN
        raise UnusableReport(fault if is_standard else ReportFault.NO_REPORT)
    quoted = b"\n".join([text, *map(_decode, parts)]).decode("latin-1")
    tokens = tuple(dict.fromkeys(map(str.lower, _TOKEN.findall(quoted))))
    notices = tuple(dict.fromkeys(_NOTICE_ID.findall(quoted)))
    if not tokens and not notices:
        raise UnusableReport(ReportFault.NO_NOTICE)
    return replace(report, tokens=tokens, notices=notices)


def _standard_report(parts: list[_Part]) -> BounceReport | None:
    """Parse the machine-readable part of a report, if there is one.

    An address that forwards to several recipients counts as failed or nonexistent only if all of them do.
    """
    for part in parts:
        blocks = _field_groups(part) if part.content_type in (_FEEDBACK, *_STATUS_TYPES) else []
        if part.content_type == _FEEDBACK:
            feedback_type = _header(blocks[0], "feedback-type").lower() if blocks else ""
            return BounceReport(Said.DELIVERED if feedback_type in _NON_COMPLAINT_TYPES else Said.COMPLAINT)
        if reports := [_recipient_report(block) for block in blocks if _header(block, "action")]:
            # Prefer a soft bounce, then a delivery, and a hard bounce last.
            representative = min(
                reports, key=lambda report: (report.kind is Said.HARD, report.kind is not Said.SOFT)
            )
            return replace(representative, has_failed=all(report.has_failed for report in reports))
    return None


def _recipient_report(block: Message) -> BounceReport:
    action = _header(block, "action").lower()
    status = _header(block, "status")
    if action.startswith(_SUCCESS_ACTIONS):
        return BounceReport(Said.DELIVERED, status_of(status))
    if action.startswith("delayed"):
        return BounceReport(Said.SOFT, status_of(status))
    return _failure(f"{status} {_header(block, 'diagnostic-code')}")


def _plain_report(head: bytes, subject: str, parts: list[_Part]) -> BounceReport | None:
    """Classify a free-form failure notice by the text above the quoted mail.

    Return None for an automatic reply.
    """
    body = next(
        (_decode(part) for part in parts if part.content_type.startswith(("text/", "multipart/"))), b""
    )
    text = " ".join(_QUOTED_MAIL.split(body[: limits.REPORT_TEXT_MAX_CHARS].decode("latin-1"))[0].split())
    is_read_receipt = any("disposition-notification" in part.content_type for part in parts)
    # Bounces and automatic replies both lack an envelope sender. Only bounces quote an SMTP refusal or attach
    # the original mail.
    has_bounce_evidence = _REFUSAL.search(text) or (
        b"auto-replied" not in head and any(part.content_type == "message/rfc822" for part in parts)
    )
    if (
        is_read_receipt
        or _REPLY_SUBJECT.match(subject)
        or not (FAILURE_HEADER.search(head) or has_bounce_evidence)
    ):
        return None
    if _DELAY_SUBJECT.match(subject) or _DELAY_TEXT.search(text):
        return BounceReport(Said.SOFT, status_of(text))
    if _SUCCESS_TEXT.search(text):
        return BounceReport(Said.DELIVERED)
    report = _failure(text)
    # Free text is a hard bounce only with a status code, or with the reply to SMTP's RCPT command.
    return report if report.status or "RCPT" in text else replace(report, kind=Said.SOFT)


def _failure(refusal: str) -> BounceReport:
    cause = cause_of(refusal)
    kind = Said.HARD if cause is Cause.NO_MAILBOX else Said.SOFT
    return BounceReport(kind, status_of(refusal), has_failed=True, is_over_limit=cause is Cause.SENDING_LIMIT)


def _field_groups(part: _Part) -> list[Message]:
    """Split a machine-readable part into its blocks: one about the message, then one per recipient."""
    groups = [group for group in re.split(rb"\n[ \t]*\n", _decode(part)) if group.strip()]
    if len(groups) > REPORT_RECIPIENTS_MAX + 1:
        raise UnusableReport(ReportFault.TOO_MANY)
    return [_parse_headers(group.strip(b"\n") + b"\n\n") for group in groups]


def _leaves(part: _Part, depth: int) -> Iterator[_Part]:
    """Yield a limited number of leaf MIME parts. A multipart whose boundary never occurs counts as a leaf."""
    pieces = []
    if depth and part.content_type.startswith("multipart/") and (boundary := _boundary(part.headers)):
        delimiter = re.escape(b"\n--" + boundary) + rb"(?:--)?[ \t]*(?:\n|$)"
        pieces = re.split(delimiter, b"\n" + part.content, maxsplit=_REPORT_PARTS_MAX)[1:]
    if not pieces:
        yield part
    for piece in pieces:
        yield from _leaves(_parse_part(piece), depth - 1)


def _parse_part(text: bytes) -> _Part:
    """Split headers and content at the first empty line."""
    if text.startswith(b"\n"):
        return _Part(Message(), text[1:])
    head, _, content = text.partition(b"\n\n")
    return _Part(_parse_headers(head + b"\n\n"), content)


def _parse_headers(block: bytes) -> Message:
    if len(block) > REPORT_HEADERS_MAX_BYTES:
        raise UnusableReport(ReportFault.TOO_LARGE)
    return _HEADER_PARSER.parsebytes(block)


def _decode(part: _Part) -> bytes:
    encoding = _header(part.headers, "content-transfer-encoding").strip().lower()
    with suppress(binascii.Error):  # servers cut off the mail that they return
        if encoding == "base64":
            return _LINE_ENDS.sub(b"\n", binascii.a2b_base64(part.content))
        if encoding == "quoted-printable":
            return _LINE_ENDS.sub(b"\n", quopri.decodestring(part.content))
    return part.content


def _header(block: Message, name: str) -> str:
    """A header as one line of limited length; empty if it is missing. Repeated headers are joined."""
    values = block.get_all(name, [])[:_REPEATED_HEADERS_MAX]
    return " ".join(" ".join(str(value)[:_REPORT_FIELD_MAX_CHARS] for value in values).split())


def _content_type(headers: Message) -> str:
    return _header(headers, "content-type").partition(";")[0].strip().lower() or "text/plain"


def _boundary(headers: Message) -> bytes:
    """Return the MIME boundary, or b"" if it is missing or invalid.

    The header is truncated first, because the standard library parses it in quadratic time.
    """
    short = Message()
    short["content-type"] = _header(headers, "content-type")
    value = short.get_param("boundary")
    if isinstance(value, str) and value.isascii() and len(value) <= _BOUNDARY_MAX_CHARS:
        return value.strip().encode()
    return b""
