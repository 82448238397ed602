"""A real SMTP server with configurable faults, running on the test's event loop."""

from __future__ import annotations

import asyncio
import ssl
from base64 import b64decode
from collections import Counter, defaultdict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

from aiosmtpd.smtp import SMTP, AuthResult, Envelope, LoginPassword, Session
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from tests.support.clock import VALID_FROM, VALID_UNTIL


@dataclass
class MailServer:
    """An SMTP handler that records accepted mails and injects faults at the steps MAIL, RCPT and DATA."""

    accepted: list[tuple[str, list[str], bytes, dict[str, Any]]] = field(default_factory=list)
    """Each accepted mail as (sender, recipients, content, whether TLS and a login were used)."""
    answers: dict[str, str] = field(default_factory=dict)
    """The replies to send instead of success, by step."""
    drop: str = ""
    """The step at which to abort the connection."""
    hang: str = ""
    """The step at which to wait for `release`."""
    mute: bool = False
    """Whether to store a mail but delay the reply until `release`."""
    closes: bool = False
    """Whether to close the connection after each mail."""
    pipelining: bool = True
    withheld: frozenset[str] = frozenset()
    """The SMTP extensions not to advertise."""
    options: list[str] = field(default_factory=list)
    """The options of the last MAIL command."""
    release: asyncio.Event = field(default_factory=asyncio.Event)
    """Set by the test to end the wait caused by `hang` or `mute`."""
    reached: asyncio.Event = field(default_factory=asyncio.Event)
    """Set by the server when that wait begins."""
    hello: str = ""
    """The name in the last EHLO command."""
    connections: int = 0
    port: int = 0
    tokens: list[str] = field(default_factory=list)
    """The valid OAuth tokens."""
    free_per_connection: int = 0
    """The number of mails that a connection accepts before `answers` applies."""
    per_connection: Counter[SMTP] = field(default_factory=Counter)
    """The number of mails accepted on each connection."""
    transports: list[asyncio.BaseTransport] = field(default_factory=list)

    async def handle_EHLO(  # noqa: N802 - aiosmtpd looks for this name
        self, server: SMTP, session: Session, envelope: Envelope, hostname: str, responses: list[str]
    ) -> list[str]:
        session.host_name = self.hello = hostname
        # Each line is "250-" followed by an extension and its parameters.
        offered = [line for line in responses if line[4:].split()[0] not in self.withheld]
        return [*offered[:-1], "250-PIPELINING", offered[-1]] if self.pipelining else offered

    async def auth_XOAUTH2(self, server: SMTP, arguments: list[str]) -> AuthResult:  # noqa: N802 - as above
        valid = [f"user=tickets\1auth=Bearer {token}\1\1".encode() for token in self.tokens]
        return AuthResult(success=b64decode(arguments[1]) in valid, handled=False)

    async def handle_MAIL(  # noqa: N802 - aiosmtpd looks for this name
        self, server: SMTP, session: Session, envelope: Envelope, address: str, options: list[str]
    ) -> str:
        self.options = options
        reply = await self._reply_to("MAIL", server)
        if reply.startswith("250"):
            envelope.mail_from = address
            envelope.mail_options.extend(options)
        return reply

    async def handle_RCPT(  # noqa: N802 - as above
        self, server: SMTP, session: Session, envelope: Envelope, address: str, options: list[str]
    ) -> str:
        reply = await self._reply_to("RCPT", server)
        if reply.startswith("250"):
            envelope.rcpt_tos.append(address)
        return reply

    async def handle_DATA(  # noqa: N802 - as above
        self, server: SMTP, session: Session, envelope: Envelope
    ) -> str:
        reply = await self._reply_to("DATA", server)
        if reply.startswith("250"):
            content = envelope.original_content
            assert content is not None
            login = {"tls": session.ssl is not None, "login": session.authenticated}
            self.accepted.append((envelope.mail_from or "", list(envelope.rcpt_tos), content, login))
            self.per_connection[server] += 1
            if self.mute:
                self.reached.set()
                await self.release.wait()
        if self.closes:
            asyncio.get_running_loop().call_soon(transport_of(server).close)
        return reply

    async def _reply_to(self, step: str, server: SMTP) -> str:
        if self.hang == step:
            self.reached.set()
            await self.release.wait()
        if self.drop == step:
            transport_of(server).abort()
        answers = self.answers if self.per_connection[server] >= self.free_per_connection else {}
        return answers.get(step, "250 2.0.0 fine")


class _Session(SMTP):
    line_length_limit = command_size_limit = 12_288  # for AUTH (RFC 4954, 4)
    command_size_limits = defaultdict(lambda: _Session.command_size_limit)  # noqa: RUF012 - as in the library

    async def smtp_DATA(self, arg: str) -> None:  # noqa: N802 - as above
        self.line_length_limit = SMTP.line_length_limit
        await super().smtp_DATA(arg)


def transport_of(server: SMTP) -> asyncio.Transport:
    """Return the connection of one session."""
    assert isinstance(server.transport, asyncio.Transport)
    return server.transport


def authenticator(
    server: SMTP, session: Session, envelope: Envelope, mechanism: str, data: Any
) -> AuthResult:
    """Accept the user `tickets` with the password `secret`."""
    is_valid = isinstance(data, LoginPassword) and (data.login, data.password) == (b"tickets", b"secret")
    refusal = server.event_handler.answers.get("AUTH")
    return AuthResult(success=is_valid and not refusal, handled=False, message=refusal)


@asynccontextmanager
async def serving(
    server: MailServer, *, tls: ssl.SSLContext | None = None, implicit: bool = False, login: bool = False
) -> AsyncIterator[MailServer]:
    """Let the server listen on a free port, with STARTTLS or (`implicit`) TLS from the first byte."""

    def protocol() -> SMTP:
        server.connections += 1
        smtp = _Session(
            server,
            hostname="mail.test",
            enable_SMTPUTF8=True,
            tls_context=None if implicit else tls,
            require_starttls=tls is not None and not implicit,
            auth_required=login and tls is not None,
            auth_require_tls=not implicit and (tls is not None or not login),
            authenticator=authenticator if login else None,
            loop=asyncio.get_running_loop(),
        )
        protocols.append(smtp)
        return smtp

    protocols: list[SMTP] = []
    listening = await asyncio.get_running_loop().create_server(
        protocol, "127.0.0.1", 0, ssl=tls if implicit else None
    )
    server.port = listening.sockets[0].getsockname()[1]
    try:
        yield server
    finally:
        server.release.set()
        listening.close()
        tasks = []
        for session in protocols:
            if session.transport is not None and not transport_of(session).is_closing():
                transport_of(session).abort()
            if session._handler_coroutine is not None:
                session._handler_coroutine.cancel()  # one whose handshake failed would wait for minutes
                tasks.append(session._handler_coroutine)
            if session._timeout_handle is not None:
                session._timeout_handle.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await listening.wait_closed()


def certificate(directory: Path) -> tuple[ssl.SSLContext, ssl.SSLContext]:
    """Return server and client TLS contexts that share a self-signed certificate for 127.0.0.1."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "mail.test")])
    self_signed = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(VALID_FROM)
        .not_valid_after(VALID_UNTIL)
        .add_extension(
            x509.SubjectAlternativeName([x509.IPAddress(IPv4Address("127.0.0.1"))]), critical=False
        )
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .sign(key, hashes.SHA256())
    )
    path = directory / "mail.pem"
    pem = self_signed.public_bytes(serialization.Encoding.PEM)
    secret = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    path.write_bytes(pem + secret)
    server_context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server_context.load_cert_chain(path)
    return server_context, ssl.create_default_context(cadata=pem.decode())
