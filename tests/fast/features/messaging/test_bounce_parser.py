"""Tests for parsing bounce reports (DSN), spam complaints (ARF) and plain-text bounces, including malformed
and hostile input.

The parser classifies what a report says (the enum `Said`), and finds the notice: the record of the mail that
was sent. A report identifies its notice by a signed token in the bounce address, or by the Message-ID of the
returned mail. `dsn()` and `arf()` build reports for the id `NOTICE`. With `back=False` they omit the returned
mail, and with `whole=False` they include only its headers.
"""

from __future__ import annotations

import base64
import email.message
import email.policy
import re
from email.mime.message import MIMEMessage
from email.mime.multipart import MIMEMultipart
from functools import cache

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.messaging.bounces import NOTICE, arf, dsn, recipient_status
from tests.support.work import assert_linear, lines_at_most
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.mail.bounces import may_be_report
from veltrix.features.messaging.bounce_parser import (
    REPORT_HEADERS_MAX_BYTES,
    REPORT_RECIPIENTS_MAX,
    BounceReport,
    ReportFault,
    Said,
    UnusableReport,
    parse_bounce_report,
)

pytestmark = pytest.mark.extended

SIGNER = Signer(b"s" * 32)
TOKEN = SIGNER.bounce_token(NOTICE)


@pytest.mark.parametrize(
    ("recipient_fields", "bounce_kind", "status"),
    [
        # These codes mean that the mailbox or its domain is missing or disabled.
        (recipient_status("5.1.1"), Said.HARD, "5.1.1"),
        (recipient_status("5.1.10"), Said.HARD, "5.1.10"),
        (recipient_status("5.1.2 (bad destination system)"), Said.HARD, "5.1.2"),
        (recipient_status("5.2.1"), Said.HARD, "5.2.1"),
        (recipient_status("5.4.4"), Said.HARD, "5.4.4"),
        # With an unspecific code (5.x.0), the diagnostic text decides.
        (recipient_status("5.0.0", diagnostic="smtp; 550 5.1.1 no"), Said.HARD, "5.1.1"),
        (recipient_status("5.0.0", diagnostic="smtp; 550-No such user here"), Said.HARD, "5.0.0"),
        (recipient_status("5.0.0", diagnostic="smtp; 550 go away"), Said.SOFT, "5.0.0"),
        (
            recipient_status(
                "5.5.0", diagnostic="smtp; 550 5.5.0 Requested action not taken: mailbox unavailable"
            ),
            Said.HARD,
            "5.5.0",
        ),
        (recipient_status("5.5.0", diagnostic="smtp; 503 5.5.0 bad sequence"), Said.SOFT, "5.5.0"),
        (recipient_status("5.0.0", diagnostic="smtp; 550 mailbox unavailable: blocked"), Said.SOFT, "5.0.0"),
        (recipient_status("5.1.0", diagnostic="smtp; 554 5.1.0 Sender denied"), Said.SOFT, "5.1.0"),
        (recipient_status("5.1.0", diagnostic="smtp; 550 5.1.0 Unknown user"), Said.HARD, "5.1.0"),
        # A text that names another cause overrides the code.
        (
            recipient_status("5.1.1", diagnostic="smtp; 550 5.7.1 Your server is on a list"),
            Said.SOFT,
            "5.1.1",
        ),
        (recipient_status("5.1.1", diagnostic="smtp; 550 mailbox is full"), Said.SOFT, "5.1.1"),
        (
            recipient_status("5.2.1", diagnostic="smtp; 550 5.2.1 receiving mail at a high rate"),
            Said.SOFT,
            "5.2.1",
        ),
        # Japanese carriers use exactly this wording for a subscriber's mail filter.
        (recipient_status("5.0.0", diagnostic="smtp; 550 : User unknown"), Said.SOFT, "5.0.0"),
        # "spam" in a mail address and "5.7.1" in an IP address name no other cause.
        (
            recipient_status("5.1.1", diagnostic="smtp; 550 <spam@example.org> is unknown at 10.5.7.1"),
            Said.HARD,
            "5.1.1",
        ),
        # A bad sender address, a full mailbox, a policy, and temporary failures.
        (recipient_status("5.1.8"), Said.SOFT, "5.1.8"),
        (recipient_status("5.2.2", diagnostic="smtp; 552 mailbox full"), Said.SOFT, "5.2.2"),
        (recipient_status("5.7.1"), Said.SOFT, "5.7.1"),
        (recipient_status("4.4.1"), Said.SOFT, "4.4.1"),
        (recipient_status("4.4.1", "delayed"), Said.SOFT, "4.4.1"),
        (recipient_status("2.1.5", "delivered"), Said.DELIVERED, "2.1.5"),
        (recipient_status("2.0.0", "relayed (to mx)"), Said.DELIVERED, "2.0.0"),
    ],
)
def test_delivery_status_is_classified_as_hard_soft_or_delivered(recipient_fields, bounce_kind, status):
    """Only a nonexistent mailbox is a hard bounce. Full mailboxes, policy rejections and delays are soft."""
    assert parse_bounce_report(dsn(recipient_fields)) == BounceReport(
        bounce_kind,
        status,
        tokens=(),
        notices=(NOTICE,),
        has_failed=b"Action: failed" in dsn(recipient_fields),
    )


def test_bounce_is_hard_only_if_it_is_hard_for_every_recipient():
    """An address that forwards to several mailboxes still works if only one of them is gone."""
    assert parse_bounce_report(dsn(recipient_status("5.1.1"), recipient_status("5.1.2"))).kind is Said.HARD
    assert parse_bounce_report(dsn(recipient_status("5.1.1"), recipient_status("4.2.2"))).kind is Said.SOFT
    assert (
        parse_bounce_report(dsn(recipient_status("5.1.1"), recipient_status("2.0.0", "delivered"))).kind
        is Said.DELIVERED
    )


@pytest.mark.parametrize("address", [f"bounces+{TOKEN}@t.example", f"Bounces+{TOKEN.upper()}@t.example"])
def test_token_in_the_envelope_sender_identifies_the_notice_case_insensitively(address):
    report = parse_bounce_report(dsn(recipient_status(), to=address, back=False))
    assert report == BounceReport(Said.HARD, "5.1.1", tokens=(TOKEN,), notices=(), has_failed=True)
    assert SIGNER.read_bounce(report.tokens[0]) == NOTICE


@pytest.mark.parametrize("policy", [email.policy.SMTP, email.policy.compat32], ids=["CRLF", "LF"])
@pytest.mark.parametrize("whole", [True, False])
@pytest.mark.parametrize("mbox_line", [b"", b"From MAILER-DAEMON Mon Jan  1 00:00:00 2027\n"])
def test_report_is_parsed_with_either_line_ending_and_an_optional_mbox_line(policy, whole, mbox_line):
    assert parse_bounce_report(mbox_line + dsn(recipient_status(), whole=whole, policy=policy)).notices == (
        NOTICE,
    )


def test_base64_encoded_delivery_status_is_decoded():
    raw = dsn(recipient_status())
    fields = b"Reporting-MTA: dns; mx\r\n\r\nAction: failed\r\nStatus: 5.1.1\r\n"
    head, _, rest = raw.partition(b"Content-Type: message/delivery-status\r\n")
    _, _, tail = rest.partition(b"\r\n--")
    encoded = b"Content-Transfer-Encoding: base64\r\n\r\n" + base64.encodebytes(fields)
    encoded_report = head + b"Content-Type: message/delivery-status\r\n" + encoded + b"\r\n--" + tail
    assert parse_bounce_report(encoded_report) == BounceReport(
        Said.HARD, "5.1.1", tokens=(), notices=(NOTICE,), has_failed=True
    )


@pytest.mark.parametrize(
    ("kind", "bounce_kind"),
    [
        ("abuse", Said.COMPLAINT),
        ("opt-out", Said.COMPLAINT),
        ("not-spam", Said.DELIVERED),
        ("virus", Said.DELIVERED),
    ],
)
def test_arf_feedback_type_decides_whether_it_is_a_complaint(kind, bounce_kind):
    report = parse_bounce_report(arf(kind))
    assert (report.kind, report.notices) == (bounce_kind, (NOTICE,))


@pytest.mark.parametrize(
    ("raw", "fault"),
    [
        (b"", ReportFault.EMPTY),
        (b"\r\n\r\n", ReportFault.EMPTY),
        (
            dsn(recipient_status()).replace(b"Hello", b"Hello\r\n" * (limits.REPORT_MAX_BYTES // 6)),
            ReportFault.TOO_LARGE,
        ),
        (b"a" * (REPORT_HEADERS_MAX_BYTES + 10), ReportFault.TOO_LARGE),
        (b"Subject: hello\r\n\r\nYour mail could not be delivered\r\n", ReportFault.NO_REPORT),
        (b"Content-Type: multipart/report\r\n\r\n--x\r\n", ReportFault.BROKEN),
        (b"Content-Type: multipart/report; boundary=" + b"b" * 71 + b"\r\n\r\n", ReportFault.BROKEN),
        (
            b"Content-Type: multipart/report; boundary=b\r\n\r\n--b\r\n\r\ntext\r\n--b--\r\n",
            ReportFault.NO_STATUS,
        ),
        (dsn(*[recipient_status()] * (REPORT_RECIPIENTS_MAX + 1)), ReportFault.TOO_MANY),
        (dsn(recipient_status(), back=False), ReportFault.NO_NOTICE),
    ],
)
def test_unusable_report_is_rejected_with_its_reason(raw, fault):
    with pytest.raises(UnusableReport) as caught:
        parse_bounce_report(raw)
    assert caught.value.fault is fault


@given(raw=st.binary(max_size=2_000))
def test_arbitrary_bytes_raise_unusable_report(raw):
    with pytest.raises(UnusableReport):
        parse_bounce_report(raw)


@given(data=st.data())
def test_corrupted_report_is_parsed_or_rejected_cleanly(data):
    valid_reports = [dsn(recipient_status()), arf(), dsn(recipient_status(), to=f"b+{TOKEN}@t.example")]
    raw = bytearray(data.draw(st.sampled_from(valid_reports)))
    for _ in range(data.draw(st.integers(1, 4))):
        start = data.draw(st.integers(0, len(raw)))
        end = start + data.draw(st.integers(0, 200))
        raw[start:end] = data.draw(
            st.one_of(
                st.binary(max_size=50),
                st.sampled_from([b"\r\n\r\n", b"--", b"\0", b"\xff", b"Content-Type: multipart/report\r\n"]),
            )
        )
    try:
        report = parse_bounce_report(bytes(raw))
    except UnusableReport:
        return
    assert report.tokens or report.notices
    assert all(len(token) == len(TOKEN) for token in report.tokens)


REPORT_TYPE = b"Content-Type: multipart/report"
NESTED_MULTIPART = b"Content-Type: multipart/mixed; boundary=b%d\n\n--b%d\n"
HOSTILE_REPORTS = {
    "deeply nested": lambda size: (
        REPORT_TYPE
        + b"; boundary=b\n\n--b\n"
        + b"".join(NESTED_MULTIPART % (depth, depth) for depth in range(18 * size))
    ),
    "many boundaries": lambda size: REPORT_TYPE + b"; boundary=b\n\n" + b"--b\n" * 200 * size,
    "a quote that never ends": lambda size: REPORT_TYPE + b'; x="' + b";" * 60 * size + b"\n\n",
    "many headers": lambda size: b"".join(b"a%d: b\n" % number for number in range(6 * size)),
    "many continued lines": lambda size: REPORT_TYPE + b";\n" + b" x\n" * 20 * size,
    "many groups": lambda size: dsn(recipient_status()).replace(b"Action: failed", b"a: b\n\n" * 150 * size),
    "encoded words": lambda size: b"To: %s\n%s; boundary=b\n\n" % (b"=?utf-8?b?" * 6 * size, REPORT_TYPE),
    "only line ends": lambda size: b"\n" * 1_000 * size,
    "only carriage returns": lambda size: b"\r" * 1_000 * size,
    "parameters of parameters": lambda size: (
        REPORT_TYPE + b"".join(b"; boundary*%d*=x" % number for number in range(3 * size)) + b"\n\n"
    ),
}
"""At size 1,000, each report comes close to the limit for a whole report or for its headers."""


@pytest.mark.parametrize("name", HOSTILE_REPORTS)
def test_hostile_report_is_rejected_with_linear_work(name):
    build = cache(HOSTILE_REPORTS[name])

    def reject(size):
        with pytest.raises(UnusableReport):
            parse_bounce_report(build(size))

    assert len(build(1_000)) <= limits.REPORT_MAX_BYTES
    with lines_at_most(1_000_000):
        reject(1_000)
    assert_linear(reject, 1_000)


@given(
    status=st.from_regex(r"5(\.(0|[1-9][0-9]{0,2})){2}", fullmatch=True),  # RFC 3463 has no leading zeros
    text=st.text(st.characters(codec="ascii", min_codepoint=32, exclude_characters="\x7f"), max_size=200),
    notice=st.from_regex(r"ntc_[0-9a-f]{32}", fullmatch=True),
)
def test_report_is_parsed_whatever_its_diagnostic_text(status, text, notice):
    raw = dsn(recipient_status(status, diagnostic=f"x; {text}")).replace(NOTICE.encode(), notice.encode())
    report = parse_bounce_report(raw)
    assert report.notices == (notice,)
    if status in ("5.1.1", "5.1.2", "5.1.10") and not re.search(r"(?i)[a-z]{3}|\d\.\d", text):
        assert report.kind is Said.HARD
    if status.startswith(("5.2.2", "5.3.", "5.7.")):
        assert report.kind is Said.SOFT


def test_report_attached_to_an_ordinary_mail_is_rejected():
    wrapped = MIMEMultipart("mixed")
    wrapped.attach(MIMEMessage(email.message_from_bytes(dsn(recipient_status()))))
    with pytest.raises(UnusableReport) as caught:
        parse_bounce_report(wrapped.as_bytes())
    assert caught.value.fault is ReportFault.NO_REPORT


DAEMON_HEADERS = "From: MAILER-DAEMON@mx.example\nSubject: Not delivered"
QUOTED_MAIL = f"\n\nReceived: by mx\nMessage-ID: <{NOTICE}@t.example>\n\nThe talk on 5.7.1 is delayed.\n"


@pytest.mark.parametrize(
    ("headers", "text", "bounce_kind", "has_failed"),
    [
        (DAEMON_HEADERS, "550 5.1.1 No such user", Said.HARD, True),
        (DAEMON_HEADERS, "after RCPT TO: 550 No such user", Said.HARD, True),
        (DAEMON_HEADERS, "after DATA: 550 No such user", Said.SOFT, True),
        (DAEMON_HEADERS, "Das Postfach ist voll.", Said.SOFT, True),
        (f"{DAEMON_HEADERS}: Concert delayed", "We gave up.", Said.SOFT, True),
        ("X-Failed-Recipients: ada@example.org", "We gave up.", Said.SOFT, True),
        ("Return-Path: <>", "552 5.2.2 full", Said.SOFT, True),
        (DAEMON_HEADERS, "550 5.1.1, but the server will\nretry.", Said.SOFT, False),
        ("From: postmaster@mx.example\nSubject: Delayed mail", "Please wait.", Said.SOFT, False),
        (DAEMON_HEADERS, "Your mail was successfully delivered.", Said.DELIVERED, False),
    ],
)
@pytest.mark.parametrize("is_encoded", [False, True])
def test_plain_text_bounce_is_classified_without_the_quoted_mail(
    headers, text, bounce_kind, has_failed, is_encoded
):
    body = f"\n\n{text}{QUOTED_MAIL}".encode()
    if is_encoded:
        part = b"--b\nContent-Transfer-Encoding: base64\n\n" + base64.encodebytes(body)
        body = b"\nContent-Type: multipart/mixed; boundary=b\n\n" + part + b"--b--\n"
    report = parse_bounce_report(headers.encode() + body)
    assert (report.kind, report.has_failed, report.notices) == (bounce_kind, has_failed, (NOTICE,))
    assert may_be_report(headers.encode())


@pytest.mark.parametrize(
    "headers",
    [
        "From: ada@example.org\nSubject: Fwd: Undelivered mail",
        "From: ada@example.org\nReturn-Path: <>\nSubject: Im Urlaub",
        "Return-Path: <>\nAuto-Submitted: auto-replied\nContent-Type: message/rfc822",
        "From: postmaster@example.org\nSubject: Automatic reply: Your ticket",
    ],
)
def test_reply_or_auto_reply_is_not_a_bounce(headers):
    with pytest.raises(UnusableReport):
        parse_bounce_report(f"{headers}\n\nI am away. Call 550 1234.{QUOTED_MAIL}".encode())


def test_a_report_without_recipients_is_read_as_plain_text():
    """The sender and subject still show that the mail was not delivered."""
    assert parse_bounce_report(dsn()) == BounceReport(
        Said.SOFT, "", tokens=(), notices=(NOTICE,), has_failed=True
    )
