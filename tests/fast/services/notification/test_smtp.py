"""Tests for `SmtpChannel` against a local SMTP server: TLS, login, extensions, error replies and lost
connections.

`send` returns an `Attempt`: accepted, refused (final), not sent (safe to retry) or unknown (may have
arrived). `own_fault` blames the mail rather than the server, `ambiguous` means that the account might be at
fault instead, and `unreached` that the server never considered the mail.

`MailServer` can reply with an error (`answers`), `hang` or `drop` the connection at an SMTP step, and omit
extensions (`withheld`). Its `accepted` list has (sender, recipients, content, session details).
"""

from __future__ import annotations

import asyncio
import re
import ssl
from contextlib import asynccontextmanager

import pytest

from tests.support.conformance.certificates import Authority
from tests.support.notification.harness import SENDER, SIGNER, TEXTS
from tests.support.notification.mail_server import MailServer, certificate, serving
from tests.support.notification.mails import notice_data, parse_mail
from tests.support.notification.smtp import ACCEPTED, plain_mail
from veltrix.adapters.smtp import Security, SmtpChannel
from veltrix.adapters.smtp.conversation import Conversation
from veltrix.adapters.smtp.hello import address_literal
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.formats.encoding.encryption import Person
from veltrix.ports.notification.channel import Attempt, SendOutcome
from veltrix.services.notification.mail.renderer import Renderer

RECIPIENTS, CONTENT, SESSION = 1, 2, 3  # indexes into an entry of `MailServer.accepted`
MAIL = Renderer(SENDER, SIGNER, TEXTS).mail(notice_data(NoticeKind.CONFIRMED))


@asynccontextmanager
async def channel_to(server: MailServer, security: Security = Security.NONE, **options):
    channel = SmtpChannel("127.0.0.1", server.port, security, **options)
    try:
        yield channel
    finally:
        await channel.close()


async def test_mail_arrives_unchanged_with_its_envelope():
    async with serving(MailServer()) as server, channel_to(server) as channel:
        assert await channel.send(MAIL) == ACCEPTED
        [(sender, recipients, content, _)] = server.accepted
        assert (sender, recipients) == ("no-reply@tickets.example", ["ada@example.org"])
        assert content == MAIL.content
        assert parse_mail(content).message["to"] == "Ada Lovelace <ada@example.org>"


async def test_lines_that_begin_with_a_dot_arrive():
    content = b".first\r\n\r\n.\r\n..\r\n.last"
    async with serving(MailServer()) as server, channel_to(server) as channel:
        assert (await channel.send(plain_mail(content))).sent is SendOutcome.ACCEPTED
        assert server.accepted[0][CONTENT] == content + b"\r\n"


async def test_concurrent_mails_share_a_bounded_connection_pool():
    async with serving(MailServer()) as server, channel_to(server, connections=3) as channel:
        attempts = await asyncio.gather(*(channel.send(plain_mail()) for _ in range(50)))
        assert {attempt.sent for attempt in attempts} == {SendOutcome.ACCEPTED}
        assert len(server.accepted) == 50
        assert server.connections <= 3


async def test_starttls_and_login_precede_the_mail(tmp_path):
    server_tls, client_tls = certificate(tmp_path)
    async with (
        serving(MailServer(), tls=server_tls, login=True) as server,
        channel_to(
            server, Security.STARTTLS, username="tickets", password="secret", tls_context=client_tls
        ) as channel,
    ):
        assert await channel.send(plain_mail()) == ACCEPTED
        assert server.accepted[0][SESSION] == {"tls": True, "login": True}


async def test_mail_is_sent_over_implicit_tls(tmp_path):
    server_tls, client_tls = certificate(tmp_path)
    async with (
        serving(MailServer(), tls=server_tls, implicit=True) as server,
        channel_to(server, Security.TLS, tls_context=client_tls) as channel,
    ):
        assert await channel.send(plain_mail()) == ACCEPTED


@pytest.mark.parametrize(
    ("host", "configured_name", "hello"),
    [
        ("tickets.example.org", None, "tickets.example.org"),
        ("tickets", None, "[127.0.0.1]"),
        ("localhost.localdomain", None, "[127.0.0.1]"),
        ("box_1.example.org", None, "[127.0.0.1]"),
        ("tickets", "mail.example.org", "mail.example.org"),
    ],
)
@pytest.mark.parametrize("starttls", [True, False])
async def test_ehlo_sends_a_full_domain_name_or_an_address_literal(
    tmp_path, monkeypatch, host, configured_name, hello, starttls
):
    """See RFC 5321, 4.1.1.1."""
    monkeypatch.setattr("socket.gethostname", lambda: host)
    server_tls, client_tls = certificate(tmp_path) if starttls else (None, None)
    security = Security.STARTTLS if starttls else Security.NONE
    async with (
        serving(MailServer(), tls=server_tls) as server,
        channel_to(server, security, tls_context=client_tls, hello_name=configured_name) as channel,
    ):
        assert await channel.send(plain_mail()) == ACCEPTED
        assert server.hello == hello


@pytest.mark.parametrize(
    ("address", "literal"),
    [("192.0.2.1", "[192.0.2.1]"), ("2001:db8::1", "[IPv6:2001:db8::1]"), ("fe80::1%eth0", "[IPv6:fe80::1]")],
)
def test_ipv6_address_literal_has_a_tag_and_no_zone(address, literal):
    """See RFC 5321, 4.1.3."""
    assert address_literal(address) == literal


async def test_untrusted_certificate_prevents_sending(tmp_path):
    server_tls, _ = certificate(tmp_path)
    async with (
        serving(MailServer(), tls=server_tls) as server,
        channel_to(server, Security.STARTTLS) as channel,
    ):
        attempt = await channel.send(plain_mail())
        assert attempt.sent is SendOutcome.NOT_SENT
        assert "certificate verify failed" in attempt.detail
        assert server.accepted == []


async def test_a_ca_certificate_without_key_usage_is_explained(tmp_path):
    """Python 3.13 requires the key usage extension by default."""
    authority = Authority(tmp_path)
    server_tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server_tls.load_cert_chain(*authority.issue("mail"))
    client_tls = ssl.create_default_context(cafile=authority.file_without_key_usage)
    client_tls.verify_flags |= ssl.VERIFY_X509_STRICT
    async with (
        serving(MailServer(), tls=server_tls) as server,
        channel_to(server, Security.STARTTLS, tls_context=client_tls) as channel,
    ):
        attempt = await channel.send(plain_mail())
    assert attempt.sent is SendOutcome.NOT_SENT
    assert "key usage extension" in attempt.detail
    assert "keyUsage=critical,keyCertSign,cRLSign" in attempt.detail


async def test_missing_starttls_does_not_fall_back_to_plain_text():
    async with serving(MailServer()) as server, channel_to(server, Security.STARTTLS) as channel:
        assert (await channel.send(plain_mail())).sent is SendOutcome.NOT_SENT
        assert server.accepted == []


async def test_failed_or_missing_login_is_not_blamed_on_the_mail(tmp_path):
    server_tls, client_tls = certificate(tmp_path)
    async with (
        serving(MailServer(), tls=server_tls, login=True) as server,
        channel_to(
            server, Security.STARTTLS, username="tickets", password="wrong", tls_context=client_tls
        ) as channel,
    ):
        attempt = await channel.send(plain_mail())
        assert attempt.sent is SendOutcome.NOT_SENT
        assert attempt.detail.startswith("connect: 535")
        assert attempt.is_server_unavailable, "the mail was never offered"
    async with (
        serving(MailServer(), tls=server_tls, login=True) as server,
        channel_to(server, Security.STARTTLS, tls_context=client_tls) as channel,
    ):
        attempt = await channel.send(plain_mail())
        assert (attempt.sent, attempt.detail) == (SendOutcome.NOT_SENT, "MAIL: 530 5.7.0")
        assert not attempt.own_fault


with_and_without_pipelining = pytest.mark.parametrize(
    "pipelining", [True, False], ids=["in a group", "one by one"]
)


@with_and_without_pipelining
@pytest.mark.parametrize(
    ("step", "reply", "expected"),
    [
        (
            "MAIL",
            "552 5.3.4 too big",
            Attempt(SendOutcome.REFUSED, "MAIL: 552 5.3.4", code=552, own_fault=True),
        ),
        (
            "MAIL",
            "550 5.6.7 no such mails",
            Attempt(SendOutcome.REFUSED, "MAIL: 550 5.6.7", code=550, own_fault=True),
        ),
        (
            "MAIL",
            "451 4.3.0 not now",
            Attempt(SendOutcome.NOT_SENT, "MAIL: 451 4.3.0", code=451, is_server_unavailable=True),
        ),
        (
            "MAIL",
            "550 5.7.1 not your sender",
            Attempt(SendOutcome.NOT_SENT, "MAIL: 550 5.7.1", code=550, is_server_unavailable=True),
        ),
        (
            "MAIL",
            "421 4.7.0 slow down",
            Attempt(SendOutcome.NOT_SENT, "MAIL: 421 4.7.0", code=421, is_server_unavailable=True),
        ),
        (
            "RCPT",
            "550 5.1.1 <ada@example.org> is unknown",
            Attempt(SendOutcome.REFUSED, "RCPT: 550 5.1.1", code=550, bounced=True, own_fault=True),
        ),
        (
            "RCPT",
            "550 5.7.1 ada@example.org: not from you",
            Attempt(SendOutcome.REFUSED, "RCPT: 550 5.7.1", code=550, own_fault=True, ambiguous=True),
        ),
        (
            "RCPT",
            "552 5.2.2 ada@example.org: full",
            Attempt(SendOutcome.REFUSED, "RCPT: 552 5.2.2", code=552, own_fault=True),
        ),
        (
            "RCPT",
            "450 4.7.1 ada@example.org: greylisted, come back in 5 minutes",
            Attempt(
                SendOutcome.NOT_SENT,
                "RCPT: 450 4.7.1",
                retry_after_s=300.0,
                code=450,
                own_fault=True,
                ambiguous=True,
            ),
        ),
        (
            "RCPT",
            "451 4.7.1 too many messages, try again in 60s",
            Attempt(
                SendOutcome.NOT_SENT,
                "RCPT: 451 4.7.1",
                retry_after_s=60.0,
                code=451,
                own_fault=True,
                ambiguous=True,
            ),
        ),
        (
            "RCPT",
            "452 4.3.1 no space",
            Attempt(SendOutcome.NOT_SENT, "RCPT: 452 4.3.1", code=452, is_server_unavailable=True),
        ),
        (
            "RCPT",
            "421 4.3.2 going down",
            Attempt(SendOutcome.NOT_SENT, "RCPT: 421 4.3.2", code=421, is_server_unavailable=True),
        ),
        (
            "DATA",
            "554 5.7.1 spam",
            Attempt(SendOutcome.REFUSED, "content: 554 5.7.1", code=554, own_fault=True, ambiguous=True),
        ),
        (
            "DATA",
            "550 5.1.1 ada@example.org: found out late",
            Attempt(SendOutcome.REFUSED, "content: 550 5.1.1", code=550, bounced=True, own_fault=True),
        ),
        (
            "DATA",
            "452 4.2.2 full",
            Attempt(SendOutcome.NOT_SENT, "content: 452 4.2.2", code=452, own_fault=True, ambiguous=True),
        ),
        (
            "DATA",
            "421 4.3.2 going down",
            Attempt(SendOutcome.NOT_SENT, "content: 421 4.3.2", code=421, is_server_unavailable=True),
        ),
    ],
)
async def test_error_reply_is_classified_and_the_next_mail_is_sent(step, reply, expected, pipelining):
    """Only a nonexistent mailbox counts as a bounce, and only errors about the server or account count
    against the server.

    The detail contains only codes.
    """
    mail_server = MailServer(answers={step: reply}, pipelining=pipelining)
    async with serving(mail_server) as server, channel_to(server) as channel:
        assert await channel.send(plain_mail()) == expected
        assert server.accepted == []
        server.answers.clear()
        assert await channel.send(plain_mail()) == ACCEPTED
        assert len(server.accepted) == 1


@with_and_without_pipelining
@pytest.mark.parametrize(
    ("step", "reply"),
    [
        ("MAIL", "451 Mails per session limit exceeded."),
        ("MAIL", "421 too many messages in this connection"),
        ("RCPT", "452 4.5.3 too many recipients in this session"),
    ],
)
async def test_per_connection_limit_reconnects_without_a_failed_attempt(step, reply, pipelining):
    """The server accepts two mails per connection, so five mails need three connections."""
    mail_server = MailServer(answers={step: reply}, pipelining=pipelining, free_per_connection=2)
    async with serving(mail_server) as server, channel_to(server) as channel:
        assert [await channel.send(plain_mail()) for _ in range(5)] == [ACCEPTED] * 5
        assert (len(server.accepted), server.connections) == (5, 3)


@with_and_without_pipelining
@pytest.mark.parametrize(
    ("step", "sent"),
    [("MAIL", SendOutcome.NOT_SENT), ("RCPT", SendOutcome.NOT_SENT), ("DATA", SendOutcome.UNKNOWN)],
)
async def test_lost_connection_gives_unknown_only_after_the_final_dot(step, sent, pipelining):
    mail_server = MailServer(drop=step, pipelining=pipelining)
    async with serving(mail_server) as server, channel_to(server) as channel:
        assert (await channel.send(plain_mail())).sent is sent
        server.drop = ""
        assert (await channel.send(plain_mail())).sent is SendOutcome.ACCEPTED


@pytest.mark.parametrize("implicit", [True, False], ids=["tls", "starttls"])
async def test_tls_connection_lost_after_the_whole_message_gives_unknown(tmp_path, monkeypatch, implicit):
    server_tls, client_tls = certificate(tmp_path)
    security = Security.TLS if implicit else Security.STARTTLS
    data_received = asyncio.Event()
    receive = Conversation.data_received

    def receive_and_signal(conversation: Conversation, data: bytes) -> None:
        receive(conversation, data)
        data_received.set()

    monkeypatch.setattr(Conversation, "data_received", receive_and_signal)
    mail_server = MailServer(hang="RCPT", drop="DATA")
    async with (
        serving(mail_server, tls=server_tls, implicit=implicit) as server,
        channel_to(server, security, tls_context=client_tls) as channel,
    ):
        sending = asyncio.create_task(channel.send(plain_mail()))
        await server.reached.wait()
        await data_received.wait()  # the reply to MAIL; the other replies arrive together
        server.release.set()
        attempt = await sending
        assert attempt.sent is SendOutcome.UNKNOWN, attempt.detail


@with_and_without_pipelining
@pytest.mark.parametrize(
    ("step", "sent"),
    [("MAIL", SendOutcome.NOT_SENT), ("RCPT", SendOutcome.NOT_SENT), ("DATA", SendOutcome.UNKNOWN)],
)
@pytest.mark.usefixtures("idle_time")
async def test_hanging_server_times_out_with_the_outcome_for_that_step(step, sent, pipelining):
    mail_server = MailServer(hang=step, pipelining=pipelining)
    async with serving(mail_server) as server, channel_to(server, timeout_s=0.2) as channel:
        assert (await channel.send(plain_mail())).sent is sent


@with_and_without_pipelining
@pytest.mark.parametrize(("step", "sent"), [("RCPT", SendOutcome.NOT_SENT), ("DATA", SendOutcome.UNKNOWN)])
async def test_cancelled_send_does_not_corrupt_the_next_one(step, sent, pipelining):
    mail_server = MailServer(hang=step, pipelining=pipelining)
    async with serving(mail_server) as server, channel_to(server, connections=1) as channel:
        sending = asyncio.create_task(channel.send(plain_mail()))
        await server.reached.wait()
        sending.cancel()
        with pytest.raises(asyncio.CancelledError):
            await sending
        server.hang = ""
        assert await channel.send(plain_mail(b"Subject: second\r\n\r\n")) == ACCEPTED
        assert server.accepted[-1][CONTENT] == b"Subject: second\r\n\r\n"


@pytest.mark.usefixtures("idle_time")
async def test_send_gives_up_after_waiting_half_its_timeout_for_a_connection():
    """With less time left, a slow server might accept the mail but reply too late."""
    async with (
        serving(MailServer(hang="MAIL")) as server,
        channel_to(server, timeout_s=4.0, connections=1) as channel,
    ):
        first = asyncio.create_task(channel.send(plain_mail()))
        await server.reached.wait()
        busy = Attempt(
            SendOutcome.NOT_SENT, "every connection stayed busy", own_fault=True, is_server_unavailable=True
        )
        assert await channel.send(plain_mail()) == busy
        server.release.set()
        assert (await first).sent is SendOutcome.ACCEPTED


async def test_closed_idle_connection_is_replaced():
    async with serving(MailServer(closes=True)) as server, channel_to(server) as channel:
        for _ in range(5):
            assert (await channel.send(plain_mail())).sent is SendOutcome.ACCEPTED
        assert len(server.accepted) == 5


async def test_refused_connection_gives_not_sent():
    async with serving(MailServer()) as server:
        port = server.port
    channel = SmtpChannel("127.0.0.1", port, Security.NONE)
    attempt = await channel.send(plain_mail())
    assert attempt.sent is SendOutcome.NOT_SENT
    assert re.match("cannot connect: .*(refused|Connect call failed)", attempt.detail), attempt.detail
    assert attempt.is_server_unavailable


async def test_server_without_ehlo_gets_helo_and_no_extensions():
    """See RFC 5321, 3.2."""
    commands = []
    ended = asyncio.Event()

    async def serve_without_ehlo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"220 old.example.org\r\n")
        while line := await reader.readline():
            commands.append(line.decode().strip())
            if line.startswith(b"DATA"):
                writer.write(b"354 go on\r\n")
                await reader.readuntil(b"\r\n.\r\n")
            writer.write(b"502 what?\r\n" if line.startswith(b"EHLO") else b"250 fine\r\n")
        writer.transport.abort()
        ended.set()

    async with await asyncio.start_server(serve_without_ehlo, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        channel = SmtpChannel("127.0.0.1", port, Security.NONE, hello_name="tickets.example.org")
        attempt = await channel.send(plain_mail())
        await channel.close()
        await ended.wait()
    assert attempt.sent is SendOutcome.ACCEPTED, attempt
    assert commands[1] == "HELO tickets.example.org"
    assert commands[2] == "MAIL FROM:<no-reply@tickets.example>"


async def test_non_smtp_greeting_gives_not_sent():

    async def serve_http(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")
        await writer.drain()
        writer.close()

    listening = await asyncio.start_server(serve_http, "127.0.0.1", 0)
    async with listening:
        channel = SmtpChannel("127.0.0.1", listening.sockets[0].getsockname()[1], Security.NONE)
        assert (await channel.send(plain_mail())).sent is SendOutcome.NOT_SENT


async def test_non_ascii_address_is_sent_with_smtputf8():
    mail = Renderer(SENDER, SIGNER, TEXTS).mail(
        notice_data(NoticeKind.CONFIRMED, Person("Zoë", "zoë@bücher.example"))
    )
    async with serving(MailServer()) as server, channel_to(server) as channel:
        assert await channel.send(mail) == ACCEPTED
        assert server.accepted[0][RECIPIENTS] == ["zoë@xn--bcher-kva.example"]
        assert "zoë@xn--bcher-kva.example" in server.accepted[0][CONTENT].decode()


async def test_non_ascii_address_is_refused_without_smtputf8():
    recipient = "zoë@example.org"
    mail_server = MailServer(withheld=frozenset({"SMTPUTF8"}))
    async with serving(mail_server) as server, channel_to(server) as channel:
        attempt = await channel.send(plain_mail(recipient=recipient))
        assert (attempt.sent, attempt.own_fault, attempt.bounced) == (SendOutcome.REFUSED, True, False)
        assert "SMTPUTF8" in attempt.detail
        assert await channel.send(plain_mail()) == ACCEPTED


async def test_non_ascii_header_also_needs_smtputf8():
    content = "Reply-To: büro@example.org\r\nSubject: x\r\n\r\nHello\r\n".encode()
    async with serving(MailServer()) as server, channel_to(server) as channel:
        assert await channel.send(plain_mail(content)) == ACCEPTED
        assert "SMTPUTF8" in server.options
    mail_server = MailServer(withheld=frozenset({"SMTPUTF8"}))
    async with serving(mail_server) as server, channel_to(server) as channel:
        attempt = await channel.send(plain_mail(content))
        assert (attempt.sent, attempt.is_server_unavailable) == (
            SendOutcome.NOT_SENT,
            True,
        )  # an operator can fix this
        assert await channel.send(plain_mail()) == ACCEPTED


async def test_8_bit_body_needs_8bitmime():
    content = "Subject: x\r\n\r\nGrüße\r\n".encode()
    async with serving(MailServer()) as server, channel_to(server) as channel:
        assert await channel.send(plain_mail(content)) == ACCEPTED
        assert server.accepted[0][CONTENT] == content
        assert "BODY=8BITMIME" in server.options
    mail_server = MailServer(withheld=frozenset({"8BITMIME"}))
    async with serving(mail_server) as server, channel_to(server) as channel:
        attempt = await channel.send(plain_mail(content))
        assert (attempt.sent, attempt.own_fault) == (SendOutcome.REFUSED, True)
        assert "8BITMIME" in attempt.detail
        assert await channel.send(plain_mail()) == ACCEPTED
        assert "BODY=8BITMIME" not in server.options


async def test_size_is_declared_only_if_the_server_supports_it():
    async with serving(MailServer()) as server, channel_to(server) as channel:
        assert await channel.send(plain_mail((b"x" * 48 + b"\r\n") * 20)) == ACCEPTED
        assert "SIZE=1000" in server.options
    mail_server = MailServer(withheld=frozenset({"SIZE"}))
    async with serving(mail_server) as server, channel_to(server) as channel:
        assert await channel.send(plain_mail()) == ACCEPTED
        assert server.options == []


@pytest.mark.parametrize(
    ("recipient", "reason"),
    [
        ("a@b\r\nDATA", "holds a space, a bracket or a control character"),
        ("a@b\x00", "holds a space, a bracket or a control character"),
        ("a@b> SIZE=1", "holds a space, a bracket or a control character"),
        ("a" * 388 + "@example.org", "has more than 254 bytes"),
        ("a" * 65 + "@example.org", "has more than 64 bytes before the @"),
        ("ada\ud800@example.org", "is not valid text"),
    ],
)
async def test_invalid_recipient_is_refused_before_connecting(recipient, reason):
    async with serving(MailServer()) as server, channel_to(server) as channel:
        attempt = await channel.send(plain_mail(recipient=recipient))
        assert (attempt.sent, attempt.own_fault) == (SendOutcome.REFUSED, True)
        assert attempt.detail == f"the recipient's address {reason}"
        assert server.accepted == []
        assert server.connections == 0


@pytest.mark.parametrize("terminator", [b"\n.\n", b"\r.\r", b"\n.\r\n", b"\r\n.\n", b"\r\n.\r"])
async def test_bare_cr_or_lf_is_refused_to_prevent_smtp_smuggling(terminator):
    smuggled = b"Subject: x\r\n\r\na" + terminator + b"MAIL FROM:<evil@example.org>\r\n"
    async with serving(MailServer()) as server, channel_to(server) as channel:
        attempt = await channel.send(plain_mail(smuggled))
        assert (attempt.sent, attempt.own_fault) == (SendOutcome.REFUSED, True)
        assert "CR LF" in attempt.detail
        assert server.connections == 0


async def test_a_closed_channel_sends_nothing():
    async with serving(MailServer()) as server, channel_to(server) as channel:
        assert (await channel.send(plain_mail())).sent is SendOutcome.ACCEPTED
        await channel.close()
        await channel.close()
        assert (await channel.send(plain_mail())).sent is SendOutcome.NOT_SENT
