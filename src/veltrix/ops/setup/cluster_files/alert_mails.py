"""Lets Alertmanager use Veltrix's mail account, as far as Debian's Alertmanager can."""

from __future__ import annotations

from email.utils import parseaddr

from veltrix.adapters.smtp.hello import address_literal
from veltrix.config.model import SMTP_PORTS
from veltrix.formats.formatting.email_addresses import mailable_email
from veltrix.ops.setup.cluster_files.generator import Settings
from veltrix.ops.setup.cluster_files.inputs import Inputs


def omission_reason(settings: Settings) -> str:
    """Return why Alertmanager cannot send the mails that the settings ask for, or ""."""
    if not _wants_mails(settings):
        return ""
    security, port = _security_and_port(settings["smtp"])
    if "microsoft_tenant" in settings["smtp"]:
        return "it cannot sign in with OAuth"
    if (security == "tls") != (port == SMTP_PORTS["tls"]):
        return (
            f'it needs smtp.security = "tls" at port {SMTP_PORTS["tls"]}, and cannot use that at other ports'
        )
    if not all(map(str.isascii, _addresses(settings).values())):
        return "it needs ASCII before the @ in notification.sender and alerts.mail_to"
    return ""


def email_configs(inputs: Inputs) -> list[object]:
    """Return Alertmanager's `email_configs`. The list is empty if alert mails are unwanted or impossible."""
    if not _wants_mails(inputs.settings) or omission_reason(inputs.settings):
        return []
    smtp = inputs.settings["smtp"]
    host = smtp["host"]
    security, port = _security_and_port(smtp)
    login = {f"auth_{name}": smtp[name] for name in ("username", "password", "password_file") if name in smtp}
    return [
        {
            "smarthost": f"[{host}]:{port}" if ":" in host else f"{host}:{port}",
            "hello": smtp.get("hello_name") or _hello_name(inputs.public_host),
            "require_tls": security == "starttls",
            "tls_config": {"ca_file": smtp.get("ca_file", "")},
            "send_resolved": True,
            **_addresses(inputs.settings),
            **login,
        }
    ]


def _wants_mails(settings: Settings) -> bool:
    return bool(settings.get("alerts", {}).get("mail_to")) and "host" in settings.get("smtp", {})


def _security_and_port(smtp: Settings) -> tuple[str, int]:
    security = smtp.get("security", "starttls")
    return security, int(smtp.get("port", SMTP_PORTS[security]))


def _addresses(settings: Settings) -> dict[str, str]:
    """Return the bare `to` and `from` addresses.

    Display names are omitted, because Alertmanager also encodes the address if the name has an accent.
    """
    recipient = settings["alerts"]["mail_to"]
    mailboxes = {"to": recipient, "from": settings.get("notification", {}).get("sender", recipient)}
    return {field: mailable_email(parseaddr(mailbox)[1]) or "" for field, mailbox in mailboxes.items()}


def _hello_name(host: str) -> str:
    """Return the name for the SMTP greeting. Strict servers refuse Alertmanager's default, localhost."""
    try:
        return address_literal(host)
    except ValueError:
        return host
