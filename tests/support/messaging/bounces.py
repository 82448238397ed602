"""Builds bounce messages and spam complaints in the formats that mail servers send."""

from __future__ import annotations

import email.message
import email.policy
from email.mime.base import MIMEBase
from email.mime.message import MIMEMessage
from email.mime.multipart import MIMEMultipart
from email.mime.nonmultipart import MIMENonMultipart
from email.mime.text import MIMEText
from typing import Any

NOTICE = "ntc_" + "cd" * 16
"""The id of the notification that bounced, which is part of the original mail's Message-ID."""


def status_part(*groups: dict[str, str]) -> email.message.Message:
    """Build the machine-readable part of a delivery status notification."""
    text = "\n".join("".join(f"{k}: {v}\n" for k, v in group.items()) for group in groups)
    return email.message_from_string(f"Content-Type: message/delivery-status\n\n{text}")


def recipient_status(status: str = "5.1.1", action: str = "failed", diagnostic: str = "") -> dict[str, str]:
    """Return the delivery status fields for one recipient."""
    group = {"Final-Recipient": "rfc822; ada@example.org", "Action": action, "Status": status}
    return group | ({"Diagnostic-Code": diagnostic} if diagnostic else {})


def returned_mail(message_id: str = f"<{NOTICE}@tickets.example>", *, whole: bool = True) -> MIMEBase:
    """Build the attachment that holds the bounced mail, or only its headers."""
    mail = MIMEText("Hello", "plain")
    mail["From"], mail["To"] = "no-reply@tickets.example", "ada@example.org"
    mail["Message-ID"] = message_id
    if whole:
        return MIMEMessage(mail)
    headers = MIMENonMultipart("text", "rfc822-headers")
    headers.set_payload("".join(f"{k}: {v}\n" for k, v in mail.items()) + "\n")
    return headers


def empty_report(kind: str) -> MIMEMultipart:
    report = MIMEMultipart("report")
    report.set_param("report-type", kind)
    return report


def dsn(*groups: dict[str, str], to: str = "no-reply@tickets.example", **options: Any) -> bytes:
    """Build a delivery status notification (a bounce).

    `back=False` omits the original mail, and `whole=False` attaches only its headers.
    """
    report = empty_report("delivery-status")
    report["From"], report["To"] = "MAILER-DAEMON@mx.example", to
    report["Subject"] = "Undelivered Mail Returned to Sender"
    report.attach(MIMEText("I am sorry to have to inform you …", "plain", "utf-8"))
    report.attach(status_part({"Reporting-MTA": "dns; mx.example"}, *groups))
    if options.get("back", True):
        report.attach(returned_mail(whole=options.get("whole", True)))
    return report.as_bytes(policy=options.get("policy", email.policy.SMTP))


def arf(kind: str = "abuse") -> bytes:
    """Build a complaint in the Abuse Reporting Format."""
    report = empty_report("feedback-report")
    report["To"] = "abuse@tickets.example"
    report.attach(MIMEText("This is an email abuse report", "plain"))
    fields = f"Feedback-Type: {kind}\nUser-Agent: Some/1\nVersion: 1\nOriginal-Mail-From: <x@y>\n"
    report.attach(email.message_from_string(f"Content-Type: message/feedback-report\n\n{fields}"))
    report.attach(returned_mail())
    return report.as_bytes()
