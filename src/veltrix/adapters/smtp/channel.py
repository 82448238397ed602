"""Sends mail over SMTP on a small pool of connections.

The outcome of an attempt is only unknown if the connection is lost after the whole message left this process
and before its answer arrived. To keep that time short, the message is sent after the server accepted the
recipient (354), even if the commands before it were sent as one group (PIPELINING). With BDAT it would be
sent together with them, and every lost connection would have an unknown outcome.
"""

from __future__ import annotations

import asyncio
import errno
import re
import socket
import ssl
import time
from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Final, cast

from aiosmtplib.errors import SMTPAuthenticationError, SMTPException, SMTPResponseException

from veltrix.adapters.smtp.answers import (
    CLOSING,
    START_MAIL_INPUT,
    TEMPORARY,
    SmtpReply,
    classify_refusal,
    detail_of,
)
from veltrix.adapters.smtp.conversation import Conversation, ReplyTimeout, SmtpConnectionLost
from veltrix.adapters.smtp.hello import Client, default_hello_name
from veltrix.domain import limits
from veltrix.ports.notification.accounts import AccessTokens, AccountFault, NoToken
from veltrix.ports.notification.accounts import MailSecurity as Security
from veltrix.ports.notification.channel import Attempt, Mail, SendOutcome
from veltrix.ports.notification.notices import EMAIL
from veltrix.ports.tls_errors import ca_remedy

_MAILS_PER_CONNECTION: Final = 500
_MAIL_CONNECTION_IDLE_S: Final = 30.0
_FORBIDDEN_IN_ADDRESS: Final = re.compile(r"[\x00-\x20\x7f<>]")
_ALL_BYTES_EXCEPT_CR_LF: Final = bytes(set(range(256)) - {10, 13})
_LOCAL_PART_MAX_BYTES: Final = 64  # RFC 5321, 4.5.3.1.1
_PASSWORD_LOGIN_DISABLED: Final = (" 5.7.30", " 5.7.139")  # Microsoft's codes
_STEPS: Final = ("MAIL", "RCPT", "DATA")


class _AttemptFailed(Exception):
    """The attempt failed. `reusable` says whether the connection can be used for another mail."""

    def __init__(self, attempt: Attempt, *, reusable: bool = False) -> None:
        super().__init__(attempt.detail)
        self.attempt = attempt
        self.reusable = reusable


class _StaleConnection(Exception):
    """The connection was closed while it was idle, before the server got anything of this mail."""


@dataclass(slots=True)
class _Connection:
    """An open connection, with flags for the server's extensions PIPELINING, SIZE, 8BITMIME and SMTPUTF8."""

    conversation: Conversation
    has_pipelining: bool
    has_size: bool
    has_8bitmime: bool
    has_smtputf8: bool
    mail_count: int = 0
    idle_since_s: float = 0.0


class SmtpChannel:
    """Sends mail to one relay over at most `connections` connections.

    If `open_socket` is given, it opens the sockets instead of the SMTP library.
    """

    def __init__(
        self,
        host: str,
        port: int,
        security: Security = Security.STARTTLS,
        *,
        username: str | None = None,
        password: str | AccessTokens | None = None,
        connections: int = limits.MAIL_CONNECTIONS_MAX,
        timeout_s: float = limits.SEND_TIMEOUT_S,
        tls_context: ssl.SSLContext | None = None,
        hello_name: str | None = None,
        open_socket: Callable[[], Awaitable[socket.socket]] | None = None,
    ) -> None:
        self._open_socket = open_socket
        self._host, self._port, self._security = host, port, security
        self._username = username
        self._password = password if isinstance(password, str) else None
        self._tokens = None if isinstance(password, str) else password
        self._timeout_s = timeout_s
        self._free_slots = connections
        self._waiters: deque[asyncio.Future[bool]] = deque()
        self._idle: list[_Connection] = []
        self._closed = False
        if tls_context is None and security is not Security.NONE:
            tls_context = ssl.create_default_context()
        self._tls_context = tls_context
        self._hello_name = hello_name or default_hello_name()

    @property
    def name(self) -> str:
        return EMAIL

    async def send(self, mail: Mail) -> Attempt:
        """Send the mail. The time-out includes the wait for a free connection."""
        problem = validation_error(mail)
        if problem:
            return Attempt(SendOutcome.REFUSED, problem, own_fault=True)
        deadline_s = asyncio.get_running_loop().time() + self._timeout_s
        if self._free_slots:
            self._free_slots -= 1
        elif not await self._wait_for_slot(deadline_s - self._timeout_s / 2):
            # Give up after half of the time. With less left, the server might accept, but answer too late.
            return Attempt(
                SendOutcome.NOT_SENT,
                "every connection stayed busy",
                own_fault=True,
                is_server_unavailable=True,
            )
        try:
            if self._closed:
                return Attempt(SendOutcome.NOT_SENT, "the channel is closed", own_fault=True)
            return await self._send(mail, deadline_s)
        finally:
            self._release_slot()

    async def fault(self) -> str:
        """Test connecting and logging in. Return the error message, or "" on success."""
        try:
            connection = await self._connect(asyncio.get_running_loop().time() + self._timeout_s)
        except _AttemptFailed as failed:
            return failed.attempt.detail
        connection.conversation.send_and_close(b"QUIT\r\n")
        return ""

    async def log_in(self) -> AccountFault | None:
        """Connect and log in, keeping the connection for the next mail.

        Return the fault, or None on success.
        """
        try:
            connection = await self._connect(asyncio.get_running_loop().time() + self._timeout_s)
        except _AttemptFailed as failed:
            fault = fault_of(failed.__cause__)
            if fault is AccountFault.LOGIN and failed.attempt.code in TEMPORARY:
                return AccountFault.DEFERRED
            if self._tokens is not None and fault is AccountFault.LOGIN:
                return AccountFault.OAUTH_PERMISSION
            return (
                AccountFault.NEEDS_OAUTH
                if failed.attempt.detail.endswith(_PASSWORD_LOGIN_DISABLED)
                else fault
            )
        self._return_connection(connection, keep=True)
        return None

    async def forget(self, notices: list[str]) -> None:
        """Do nothing: this channel stores no mails, and a server cannot be asked to delete one."""

    async def close(self) -> None:
        """Close idle connections; those in use close after their mail."""
        self._closed = True
        while self._idle:
            self._idle.pop().conversation.send_and_close(b"QUIT\r\n")

    async def _wait_for_slot(self, deadline_s: float) -> bool:
        """Wait for a free connection, and return False on timeout.

        asyncio's semaphore and timeout do the same, but take five times as long.
        """
        loop = asyncio.get_running_loop()
        waiter: asyncio.Future[bool] = loop.create_future()
        self._waiters.append(waiter)
        timer = loop.call_at(deadline_s, _time_out_waiter, waiter)
        try:
            return await waiter
        except asyncio.CancelledError:
            if not waiter.cancelled() and waiter.result():  # it was granted just now
                self._release_slot()
            raise
        finally:
            timer.cancel()

    def _release_slot(self) -> None:
        """Give a free connection slot to the mail that has waited longest."""
        while self._waiters:
            waiter = self._waiters.popleft()
            if not waiter.done():
                waiter.set_result(True)
                return
        self._free_slots += 1

    async def _send(self, mail: Mail, deadline_s: float) -> Attempt:
        """Send on an idle connection or a new one. Only a failure of a reused connection is retried."""
        reused = self._take_idle()
        while True:
            try:
                connection = reused or await self._connect(deadline_s)
            except _AttemptFailed as failed:
                return failed.attempt
            try:
                attempt = await _transmit(connection, mail, deadline_s)
            except _AttemptFailed as failed:
                hit_session_limit = reused is not None and _may_be_session_limit(failed.attempt)
                self._return_connection(connection, keep=failed.reusable and not hit_session_limit)
                if not hit_session_limit:
                    return failed.attempt
                reused = None
                continue
            except _StaleConnection:
                if reused is None:
                    return Attempt(SendOutcome.NOT_SENT, "the server closed the connection")
                reused = self._take_idle()
                continue
            except BaseException:
                connection.conversation.abort()
                raise
            self._return_connection(connection, keep=True)
            return attempt

    def _take_idle(self) -> _Connection | None:
        now_s = asyncio.get_running_loop().time()
        while self._idle:
            connection = self._idle.pop()
            if connection.conversation.usable and now_s - connection.idle_since_s < _MAIL_CONNECTION_IDLE_S:
                return connection
            connection.conversation.send_and_close(b"QUIT\r\n")
        return None

    async def _connect(self, deadline_s: float) -> _Connection:
        client = Client(
            hostname=self._host,
            port=self._port if self._open_socket is None else None,
            local_hostname=self._hello_name,
            timeout=_remaining_s(deadline_s),
            use_tls=self._security is Security.TLS,
            start_tls=self._security is Security.STARTTLS,
            tls_context=self._tls_context,
            username=self._username,
            password=self._password,
            oauth_token_generator=self._tokens.current if self._tokens else None,
        )
        try:
            async with asyncio.timeout_at(deadline_s):
                await client.connect(sock=None if self._open_socket is None else await self._open_socket())
                if client.is_ehlo_or_helo_needed:
                    await client.greet()
        except SMTPResponseException as error:
            client.close()
            if self._tokens is not None:
                self._tokens.discard()
            reply = SmtpReply(error.code, error.message.encode("utf-8", "replace"))
            attempt = Attempt(
                SendOutcome.NOT_SENT,
                detail_of("connect", reply),
                code=_code(reply),
                is_server_unavailable=True,
            )
            raise _AttemptFailed(attempt) from error
        except (SMTPException, OSError, TimeoutError) as error:
            client.close()
            reason = f"cannot connect: {_describe_connect_error(error)}"
            raise _AttemptFailed(Attempt(SendOutcome.NOT_SENT, reason, is_server_unavailable=True)) from error
        transport = client.transport
        if transport is None or transport.is_closing():
            raise _AttemptFailed(
                Attempt(SendOutcome.NOT_SENT, "the server closed the connection", is_server_unavailable=True)
            )
        offers = client.supports_extension
        return _Connection(
            Conversation(cast("asyncio.Transport", transport)),  # uvloop's transport is duck-typed
            offers("pipelining"),
            offers("size"),
            offers("8bitmime"),
            offers("smtputf8"),
        )

    def _return_connection(self, connection: _Connection, *, keep: bool) -> None:
        conversation = connection.conversation
        if not keep:
            conversation.abort()
        elif self._closed or connection.mail_count >= _MAILS_PER_CONNECTION:
            conversation.send_and_close(b"QUIT\r\n")
        elif conversation.usable:
            connection.idle_since_s = asyncio.get_running_loop().time()
            self._idle.append(connection)


def _may_be_session_limit(attempt: Attempt) -> bool:
    """Return whether a refusal may be a limit on mails per connection, so that reconnecting could help."""
    is_refusal = attempt.code is not None and attempt.retry_after_s is None
    return is_refusal and (attempt.is_server_unavailable or attempt.ambiguous)


def fault_of(error: BaseException | None) -> AccountFault:
    """Classify a connection or login error as a fault that the organizer can correct."""
    cause = error.__cause__ if error is not None and isinstance(error.__cause__, OSError) else error
    if isinstance(cause, NoToken):
        return cause.fault
    if isinstance(cause, socket.gaierror):
        return AccountFault.UNKNOWN_HOST
    if isinstance(cause, ssl.SSLCertVerificationError):
        return AccountFault.CERTIFICATE
    if isinstance(cause, ssl.SSLError) or "STARTTLS" in str(cause):
        return AccountFault.ENCRYPTION
    if isinstance(cause, OSError) and cause.errno == errno.EACCES:
        return AccountFault.FORBIDDEN
    if isinstance(cause, SMTPAuthenticationError) or "auth" in str(cause).lower():
        return AccountFault.LOGIN
    return AccountFault.UNREACHABLE


def validation_error(mail: Mail) -> str:
    """Return why this mail must not be sent, or "" if it is valid. This is the last check.

    A line end in an address would inject an SMTP command. In a message some servers take a single line feed
    or carriage return as a line end and others do not, which could end the message early (SMTP smuggling).
    """
    for whose, address in (("sender's", mail.sender), ("recipient's", mail.recipient)):
        if _FORBIDDEN_IN_ADDRESS.search(address):
            return f"the {whose} address holds a space, a bracket or a control character"
        try:
            size = len(address.encode())
        except UnicodeEncodeError:
            return f"the {whose} address is not valid text"
        if size > limits.EMAIL_MAX_CHARS:
            return f"the {whose} address has more than {limits.EMAIL_MAX_CHARS} bytes"
        if len(address.rpartition("@")[0].encode()) > _LOCAL_PART_MAX_BYTES:
            return f"the {whose} address has more than {_LOCAL_PART_MAX_BYTES} bytes before the @"
    line_ends = mail.content.translate(None, _ALL_BYTES_EXCEPT_CR_LF)
    if line_ends != b"\r\n" * (len(line_ends) // 2):
        return "the message holds a line end that is not CR LF"
    return ""


async def _transmit(connection: _Connection, mail: Mail, deadline_s: float) -> Attempt:
    """Send MAIL, RCPT, DATA and the message. Raises `_AttemptFailed` unless the server accepts it."""
    conversation = connection.conversation
    began_s = time.monotonic()
    commands = _envelope(connection, mail)
    try:
        if connection.has_pipelining:
            replies = await conversation.exchange(b"".join(commands), len(commands), deadline_s)
        else:
            replies = await _send_without_pipelining(conversation, commands, deadline_s)
    except ReplyTimeout as timeout:
        raise _AttemptFailed(Attempt(SendOutcome.NOT_SENT, str(timeout))) from timeout
    except SmtpConnectionLost as lost:
        if str(lost) == "the server does not speak SMTP":
            raise _AttemptFailed(Attempt(SendOutcome.NOT_SENT, str(lost))) from lost
        raise _StaleConnection from lost
    if replies[-1].code != START_MAIL_INPUT or not all(reply.ok for reply in replies[:-1]):
        await _reset_and_fail(conversation, mail, replies, deadline_s)
    connection.mail_count += 1
    reply = await _send_content(conversation, mail.content, deadline_s)
    if reply.ok:
        return Attempt(SendOutcome.ACCEPTED, code=reply.code, latency_s=time.monotonic() - began_s)
    raise _AttemptFailed(classify_refusal("content", reply, mail), reusable=reply.code != CLOSING)


def _envelope(connection: _Connection, mail: Mail) -> list[bytes]:
    """Build the MAIL, RCPT and DATA commands. Raises `_AttemptFailed` if the server lacks an extension."""
    options = b""
    if _needs_smtputf8(mail):
        if not connection.has_smtputf8:
            raise _AttemptFailed(_no_smtputf8(mail), reusable=True)
        options += b" SMTPUTF8"
    if not mail.content.isascii():
        if not connection.has_8bitmime:
            reason = "the server takes no mail beyond ASCII (8BITMIME)"
            raise _AttemptFailed(Attempt(SendOutcome.REFUSED, reason, own_fault=True), reusable=True)
        options += b" BODY=8BITMIME"
    if connection.has_size:
        options += b" SIZE=%d" % len(mail.content)
    return [
        b"MAIL FROM:<" + mail.sender.encode() + b">" + options + b"\r\n",
        b"RCPT TO:<" + mail.recipient.encode() + b">\r\n",
        b"DATA\r\n",
    ]


def _needs_smtputf8(mail: Mail) -> bool:
    """Whether an address in the envelope or a header is not ASCII, so that the server needs SMTPUTF8 (RFC
    6531, 3.2 and 3.4). Domains are ASCII here."""
    if not (mail.sender.isascii() and mail.recipient.isascii()):
        return True
    return not mail.content.isascii() and not mail.content.partition(b"\r\n\r\n")[0].isascii()


def _no_smtputf8(mail: Mail) -> Attempt:
    """Return the result of a mail that needs SMTPUTF8 on a server without it.

    If the recipient's address is ASCII, our own address is the cause, and mails wait until it is changed.
    """
    if mail.recipient.isascii():
        reason = "the sender or reply_to has letters beyond ASCII before the @, and the server no SMTPUTF8"
        return Attempt(SendOutcome.NOT_SENT, reason, is_server_unavailable=True)
    reason = "the mail server takes no address with letters beyond ASCII before the @ (SMTPUTF8)"
    return Attempt(SendOutcome.REFUSED, reason, own_fault=True)


async def _send_without_pipelining(
    conversation: Conversation, commands: list[bytes], deadline_s: float
) -> list[SmtpReply]:
    """Send each command after the answer to the previous one, for servers without PIPELINING."""
    replies: list[SmtpReply] = []
    for command in commands:
        replies += await conversation.exchange(command, 1, deadline_s)
        if not replies[-1].ok:
            break
    return replies


async def _reset_and_fail(
    conversation: Conversation, mail: Mail, replies: list[SmtpReply], deadline_s: float
) -> None:
    """Reset the connection after a refused envelope, and raise `_AttemptFailed`."""
    step, reply = next(
        (step, reply)
        for step, reply in zip(_STEPS, replies, strict=False)
        if not (reply.ok or (step == "DATA" and reply.code == START_MAIL_INPUT))
    )
    failed = _AttemptFailed(classify_refusal(step, reply, mail), reusable=reply.code != CLOSING)
    if failed.reusable:
        # After 354 the server waits for a message even without recipients (RFC 2920, 3.1): send an empty one.
        awaits_message = len(replies) == len(_STEPS) and replies[-1].code == START_MAIL_INPUT
        try:
            if awaits_message:
                await conversation.exchange(b".\r\n", 1, deadline_s)
            [reset] = await conversation.exchange(b"RSET\r\n", 1, deadline_s)
            failed.reusable = reset.ok
        except SmtpConnectionLost:
            failed.reusable = False
    raise failed


async def _send_content(conversation: Conversation, content: bytes, deadline_s: float) -> SmtpReply:
    """Send the message with its final dot and wait for the answer. Without one the outcome is unknown."""
    stuffed = content.replace(b"\r\n.", b"\r\n..")
    if stuffed.startswith(b"."):
        stuffed = b"." + stuffed
    try:
        [reply] = await conversation.exchange(
            stuffed + (b".\r\n" if stuffed.endswith(b"\r\n") else b"\r\n.\r\n"), 1, deadline_s
        )
    except SmtpConnectionLost as lost:
        if not lost.flushed:
            raise _AttemptFailed(
                Attempt(SendOutcome.NOT_SENT, f"{lost}, before the whole message had left")
            ) from lost
        reason = f"transmitted, but the answer was lost: {lost}"
        raise _AttemptFailed(Attempt(SendOutcome.UNKNOWN, reason)) from lost
    return reply


def _describe_connect_error(error: Exception) -> str:
    """Describe a connection error. The text has no personal data, because none was sent yet."""
    cause = error.__cause__ if isinstance(error.__cause__, OSError) else error
    reason = (str(cause) or type(error).__name__)[: limits.DETAIL_MAX_CHARS // 2]
    remedy = ca_remedy(cause)
    return f"{reason}; {remedy}" if remedy else reason


def _code(reply: SmtpReply) -> int | None:
    """Return the reply's code, or None for -1, which the client uses for a reply that is not SMTP."""
    return reply.code if reply.code > 0 else None


def _remaining_s(deadline_s: float) -> float:
    return max(0.1, deadline_s - asyncio.get_running_loop().time())


def _time_out_waiter(waiter: asyncio.Future[bool]) -> None:
    if not waiter.done():
        waiter.set_result(False)
