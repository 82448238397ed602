"""Reads delivery reports (bounces) from a mail account's inbox over IMAP (RFC 9051).

The inbox is opened read-only. Headers are fetched first, and a mail's body only if it may be a report.
"""

from __future__ import annotations

import asyncio
import imaplib
import re
import socket
import ssl
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from email.utils import formatdate, quote
from itertools import pairwise
from typing import Any, Final

from veltrix.domain import limits
from veltrix.domain.mail.bounces import REPORT_HEADERS, may_be_report
from veltrix.ports.notification.accounts import (
    AccountFault,
    InboxPage,
    InboxPosition,
    MailAccount,
    MailSecurity,
)

_IMAP_SESSION_MAX_BYTES: Final = 16 * 1024 * 1024
_IMAP_MAILS_PER_SESSION: Final = 200
IMAP_REPORTS_PER_SESSION: Final = 10

_UID: Final = re.compile(rb"\bUID (\d+)", re.IGNORECASE)


class _Client(imaplib.IMAP4):
    """An IMAP client on an already connected socket, with a limit on the bytes that it reads."""

    def __init__(self, sock: socket.socket, host: str) -> None:
        self._connected_socket = sock
        self._bytes_left = _IMAP_SESSION_MAX_BYTES
        super().__init__(host)

    def __exit__(self, *_: object) -> None:
        """Close the connection even if the server does not confirm the logout."""
        try:
            self.logout()
        except (OSError, self.error):
            with suppress(OSError):
                self.shutdown()

    def _create_socket(self, _timeout: float | None) -> socket.socket:
        return self._connected_socket

    def read(self, size: int) -> bytes:
        self._count(size)
        return super().read(size)

    def readline(self) -> bytes:
        line = super().readline()
        self._count(len(line))
        return line

    def run_uid_command(self, command: str, *arguments: str) -> list[Any]:
        status, data = self.uid(command, *arguments)
        if status != "OK":
            raise self.error(f"{command} failed")
        return data

    def _count(self, size: int) -> None:
        self._bytes_left -= size
        if self._bytes_left < 0:
            raise self.abort("the server sends too much")


async def read_inbox(
    sock: socket.socket,
    tls: ssl.SSLContext,
    account: MailAccount,
    token: str,
    after: InboxPosition | None,
) -> InboxPage | AccountFault:
    """Read the page of delivery reports that follows `after`, and close the socket. Raises `OSError`.

    `token` is an OAuth access token, or "" to log in with the password. If `after` is None, only the login is
    checked, and an empty page with the starting position is returned.
    """
    # A thread of its own, because a slow server must not occupy the shared ones.
    thread = ThreadPoolExecutor(1, "imap")
    with sock:
        try:
            return await asyncio.wrap_future(
                thread.submit(_run_session, sock.dup(), tls, account, token, after)
            )
        except (imaplib.IMAP4.error, ValueError) as error:
            if isinstance(error, OSError):  # a certificate error is both a ValueError and an OSError
                raise
            return AccountFault.UNREACHABLE
        finally:
            thread.shutdown(wait=False)
            with suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)  # ends the thread after a timeout


def _run_session(
    sock: socket.socket,
    tls: ssl.SSLContext,
    account: MailAccount,
    token: str,
    after: InboxPosition | None,
) -> InboxPage | AccountFault:
    server = account.imap
    assert server is not None
    sock.settimeout(limits.IMAP_SESSION_S)
    if server.security is MailSecurity.TLS:
        sock = tls.wrap_socket(sock, server_hostname=server.host)
    with sock, _Client(sock, server.host) as client:
        if server.security is MailSecurity.STARTTLS:
            if "STARTTLS" not in client.capabilities:
                return AccountFault.ENCRYPTION
            client.starttls(tls)
        try:
            _log_in(client, account, token)
            # Microsoft accepts a token without the permission, and then refuses this command.
            status, _ = client.select("INBOX", readonly=True)
        except client.abort:
            raise
        except client.error:
            return AccountFault.OAUTH_PERMISSION if token else AccountFault.LOGIN
        if status != "OK":
            return AccountFault.UNREACHABLE
        start = InboxPosition(int(client.response("UIDVALIDITY")[1][0] or 0))
        if after is None:
            return InboxPage([], start, has_more=False)
        # A changed UIDVALIDITY means that the server has renumbered its mails, so start over.
        return _read_page(client, after if after.validity == start.validity else start)


def _log_in(client: _Client, account: MailAccount, token: str) -> None:
    if token:
        response = f"user={account.username}\1auth=Bearer {token}\1\1".encode()
        client.authenticate("XOAUTH2", lambda refusal: b"" if refusal else response)
    elif "AUTH=PLAIN" in client.capabilities:  # unlike LOGIN, it takes any characters
        client.authenticate("PLAIN", lambda _: f"\0{account.username}\0{account.password}".encode())
    else:
        client.login(f'"{quote(account.username)}"', account.password)


def _read_page(client: _Client, after: InboxPosition) -> InboxPage:
    """Read the reports among the next mails after `after`, up to the limits of one session."""
    # IMAP expects a date such as 01-Jan-2030.
    since = "-".join(formatdate(time.time() - limits.IMAP_HISTORY_DAYS * 86_400).split()[1:4])
    search_result = client.run_uid_command("SEARCH", f"UID {after.uid + 1}:* SINCE {since}")[0] or b""
    # The range `n:*` includes the last mail even if its UID is below n, so filter again.
    new_uids = sorted(uid for uid in map(int, search_result.split()) if uid > after.uid)
    page_uids = new_uids[:_IMAP_MAILS_PER_SESSION]
    headers = _fetch(client, page_uids, f"[HEADER.FIELDS ({' '.join(REPORT_HEADERS).upper()})]")
    report_uids = [uid for uid in page_uids if may_be_report(headers.get(uid, b""))]
    if len(report_uids) > IMAP_REPORTS_PER_SESSION:
        report_uids = report_uids[:IMAP_REPORTS_PER_SESSION]
        page_uids = report_uids  # the next page begins after the last report that is read now
    contents = _fetch(client, report_uids, f"[]<0.{limits.REPORT_MAX_BYTES}>")
    position = after._replace(uid=max(page_uids, default=after.uid))
    return InboxPage(list(contents.values()), position, has_more=page_uids != new_uids)


def _fetch(client: _Client, uids: list[int], section: str) -> dict[int, bytes]:
    """Fetch a section of each mail, by UID. Servers may put the UID before or after the section."""
    if not uids:
        return {}
    data = client.run_uid_command("FETCH", ",".join(map(str, uids)), f"(UID BODY.PEEK{section})")
    contents: dict[int, bytes] = {}
    # For each mail, imaplib returns a tuple (text before the section, section), and then the text after it.
    for item, text_after in pairwise(data):
        if isinstance(item, tuple) and isinstance(text_after, bytes):
            text_before, content = item
            uid_match = _UID.search(text_before + text_after)
            if uid_match:
                contents[int(uid_match[1])] = content
    return contents
