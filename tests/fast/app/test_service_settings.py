"""Mail settings from the configuration reach the SMTP adapter and the registration service."""

from __future__ import annotations

import pytest

from tests.support.notification.mail_server import MailServer, certificate, serving
from veltrix.app.service_settings import mail_transport_of, registration_settings
from veltrix.config import Config, ConfigError, load
from veltrix.observability.metrics import Metrics
from veltrix.ports.errors import Rejected
from veltrix.ports.notification.channel import Attempt, Mail, SendOutcome

MAIL = Mail("ntc_" + "a" * 32, "tickets@example.org", "ada@example.org", b"Subject: x\r\n\r\nbody\r\n")


def smtp_config(port: int, **smtp: str) -> Config:
    """Return a configuration that sends mail to a local relay."""
    variables = {
        "HOME": "/home/nobody",
        "VELTRIX_NOTIFICATION_CHANNEL": "smtp",
        "VELTRIX_NOTIFICATION_SENDER": "tickets@example.org",
        "VELTRIX_SMTP_HOST": "127.0.0.1",
        "VELTRIX_SMTP_PORT": str(port),
    }
    return load(
        environ=variables | {f"VELTRIX_SMTP_{name.upper()}": text for name, text in smtp.items()}
    ).config


async def send_mail(config: Config) -> Attempt:
    channel = mail_transport_of(config)
    try:
        return await channel.send(MAIL)
    finally:
        await channel.close()


async def test_relay_with_private_ca_requires_ca_file(tmp_path):
    server_tls, _ = certificate(tmp_path)
    login = {"username": "tickets", "password": "secret"}
    async with serving(MailServer(), tls=server_tls, login=True) as relay:
        assert (await send_mail(smtp_config(relay.port, **login))).sent is SendOutcome.NOT_SENT
        assert relay.accepted == []
        config = smtp_config(relay.port, ca_file=str(tmp_path / "mail.pem"), **login)
        assert (await send_mail(config)).sent is SendOutcome.ACCEPTED


async def test_hello_name_is_sent_in_ehlo():
    async with serving(MailServer()) as relay:
        config = smtp_config(relay.port, security="none", hello_name="tickets.example.org")
        assert (await send_mail(config)).sent is SendOutcome.ACCEPTED
        assert relay.hello == "tickets.example.org"


@pytest.mark.parametrize("name", ["two words", "-x.example.org", "a.example.org\u00df", "[127.0.0.1"])
def test_invalid_hello_name_is_refused_with_example(name):
    with pytest.raises(ConfigError, match=r"smtp\.hello_name.*tickets\.example\.org"):
        smtp_config(25, hello_name=name)


def test_private_domains_include_sender_domain():
    variables = {
        "HOME": "/home/nobody",
        "VELTRIX_NOTIFICATION_SENDER": "Tickets <tickets@office.local>",
        "VELTRIX_NOTIFICATION_PRIVATE_DOMAINS": "Müller.internal, .lab",
    }
    settings = registration_settings(load(environ=variables).config, 80, Metrics(), {})
    assert settings.private_domains == ("xn--mller-kva.internal", "lab", "office.local")


def test_ca_file_without_certificates_is_rejected_before_sending(tmp_path):
    (tmp_path / "ca.pem").write_text("no certificate")
    with pytest.raises(Rejected, match=r"smtp\.ca_file: .*ca\.pem contains no certificates"):
        mail_transport_of(smtp_config(25, ca_file=str(tmp_path / "ca.pem")))
