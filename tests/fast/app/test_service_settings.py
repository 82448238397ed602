"""What adapters are told, seen at what they do."""

from __future__ import annotations

import pytest

from tests.support.notification.mail_server import MailServer, certificate, serving
from veltrix.app.service_settings import channel_of, registration_settings
from veltrix.config import Config, ConfigError, load
from veltrix.observability.metrics import Metrics
from veltrix.ports.errors import Rejected
from veltrix.ports.notification.channel import Attempt, Mail, Sent

MAIL = Mail("ntc_" + "a" * 32, "tickets@example.org", "ada@example.org", b"Subject: x\r\n\r\nbody\r\n")


def configured(port: int, **smtp: str) -> Config:
    """A configuration that sends to a relay on this machine."""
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


async def sent(config: Config) -> Attempt:
    """What becomes of a mail."""
    channel = channel_of(config)
    try:
        return await channel.send(MAIL)
    finally:
        await channel.close()


async def test_a_relay_with_an_authority_of_its_own(tmp_path):
    """`smtp.ca_file` names who vouches for the relay; the system's authorities do not."""
    for_server, _ = certificate(tmp_path)
    login = {"username": "tickets", "password": "secret"}
    async with serving(MailServer(), tls=for_server, login=True) as relay:
        assert (await sent(configured(relay.port, **login))).sent is Sent.NOT_SENT
        assert relay.accepted == []
        given = configured(relay.port, ca_file=str(tmp_path / "mail.pem"), **login)
        assert (await sent(given)).sent is Sent.ACCEPTED


async def test_the_name_for_the_mail_server():
    """`smtp.hello_name` is the name that the mail server gets in EHLO."""
    async with serving(MailServer()) as relay:
        given = configured(relay.port, security="none", hello_name="tickets.example.org")
        assert (await sent(given)).sent is Sent.ACCEPTED
        assert relay.hello == "tickets.example.org"


@pytest.mark.parametrize("name", ["two words", "-x.example.org", "a.example.org\u00df", "[127.0.0.1"])
def test_a_name_that_no_mail_server_takes(name):
    """The error names the setting and shows what to write."""
    with pytest.raises(ConfigError, match=r"smtp\.hello_name.*tickets\.example\.org"):
        configured(25, hello_name=name)


def test_mail_goes_where_the_sender_is():
    """Domains of a private network are those that were named, and the sender's."""
    variables = {
        "HOME": "/home/nobody",
        "VELTRIX_NOTIFICATION_SENDER": "Tickets <tickets@office.local>",
        "VELTRIX_NOTIFICATION_PRIVATE_DOMAINS": "Müller.internal, .lab",
    }
    settings = registration_settings(load(environ=variables).config, 80, Metrics(), {})
    assert settings.private_domains == ("xn--mller-kva.internal", "lab", "office.local")


def test_a_file_without_certificates_is_told(tmp_path):
    """Before any mail is due, with the setting and the file."""
    (tmp_path / "ca.pem").write_text("no certificate")
    with pytest.raises(Rejected, match=r"smtp\.ca_file: .*ca\.pem contains no certificates"):
        channel_of(configured(25, ca_file=str(tmp_path / "ca.pem")))
