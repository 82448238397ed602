"""Sends mail through organizers' own accounts, and reads their bounces."""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections import OrderedDict
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from veltrix.adapters.smtp.answers import TEMPORARY
from veltrix.adapters.smtp.channel import SmtpChannel, fault_of
from veltrix.adapters.smtp.inbox import read_inbox
from veltrix.domain import limits
from veltrix.ports.notification.accounts import (
    AccessTokens,
    AccountFault,
    InboxPage,
    InboxPosition,
    MailAccount,
    MailSecurity,
    MicrosoftApp,
)
from veltrix.ports.notification.channel import Attempt, Mail, SendOutcome

_MAIL_ACCOUNTS_CONNECTED_MAX: Final = 32

Connect = Callable[[str, int, bool], Awaitable[socket.socket]]
"""Connects to a host and port, if that is allowed for an encrypted (True) or plain connection."""


class AccountServers:
    """Implements the port `MailServers`, with a pool of connections for each recently used account."""

    def __init__(
        self,
        connect: Connect,
        microsoft: Callable[[MicrosoftApp, str], AccessTokens],
        tls_context: ssl.SSLContext | None = None,
    ) -> None:
        self._connect = connect
        self._create_microsoft_tokens = microsoft
        self._tls_context = tls_context
        self._channels: OrderedDict[MailAccount, SmtpChannel] = OrderedDict()

    async def send(self, account: MailAccount, mail: Mail) -> Attempt:
        channel = self._channels.get(account)
        if channel is None:
            channel = self._channels[account] = self._create_channel(account, limits.SEND_TIMEOUT_S)
        self._channels.move_to_end(account)
        if len(self._channels) > _MAIL_ACCOUNTS_CONNECTED_MAX:
            _, least_recently_used = self._channels.popitem(last=False)
            await least_recently_used.close()
        return await channel.send(mail)

    async def check(self, account: MailAccount, mail: Mail | None = None) -> AccountFault | None:
        channel = self._create_channel(account, limits.MAIL_ACCOUNT_CHECK_S)
        try:
            fault = await channel.log_in()
            if fault is not None or mail is None:
                return fault
            attempt = await channel.send(mail)
        finally:
            await channel.close()
        if attempt.sent is SendOutcome.ACCEPTED:
            return None
        if attempt.code is None and attempt.sent is not SendOutcome.REFUSED:
            return AccountFault.UNREACHABLE
        if attempt.code in TEMPORARY:
            return AccountFault.DEFERRED
        # After a successful login, a refusal that would affect every mail points to the sender address.
        return AccountFault.SENDER if attempt.is_server_unavailable else AccountFault.MESSAGE

    async def read_reports(
        self, account: MailAccount, after: InboxPosition | None
    ) -> InboxPage | AccountFault:
        server = account.imap
        tokens = self._tokens(account)
        assert server is not None
        try:
            async with asyncio.timeout(limits.IMAP_SESSION_S):
                token = await tokens.current() if tokens else ""
                sock = await self._connect(server.host, server.port, server.security is not MailSecurity.NONE)
                return await read_inbox(sock, self._tls(), account, token, after)
        except OSError as error:
            return fault_of(error)

    async def close(self) -> None:
        while self._channels:
            _, channel = self._channels.popitem()
            await channel.close()

    def _tls(self) -> ssl.SSLContext:
        self._tls_context = self._tls_context or ssl.create_default_context()
        return self._tls_context

    def _tokens(self, account: MailAccount) -> AccessTokens | None:
        return (
            self._create_microsoft_tokens(account.microsoft, account.password) if account.microsoft else None
        )

    def _create_channel(self, account: MailAccount, timeout_s: float) -> SmtpChannel:
        is_encrypted = account.security is not MailSecurity.NONE
        return SmtpChannel(
            account.host,
            account.port,
            account.security,
            username=account.username or None,
            password=self._tokens(account) or account.password,
            connections=limits.MAIL_ACCOUNT_CONNECTIONS,
            timeout_s=timeout_s,
            tls_context=self._tls(),
            open_socket=partial(self._connect, account.host, account.port, is_encrypted),
        )
