"""Creates sample mail accounts of organizers: one with limits and a bounce inbox, one at Microsoft 365."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing

from tests.support.filling.announcements import CLUB
from tests.support.filling.platform import RemotePlatform
from tests.support.messaging.microsoft import APP, SECRET, FakeTokenEndpoint
from tests.support.notification.mail_server import MailServer, serving

MICROSOFT_CUSTOMER = "epsilon"
"""An organizer without queued mail, so that loading the recorded data requests no OAuth token."""
LOCAL = {"host": "127.0.0.1", "security": "none"}
IMAP_RESPONSES = {
    b"CAPABILITY": b"* CAPABILITY IMAP4rev1\r\n",
    b"EXAMINE": b"* 0 EXISTS\r\n* OK [UIDVALIDITY 7] valid\r\n",
    b"UID": b"* SEARCH\r\n",
}


async def _empty_inbox(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with closing(writer):
        writer.write(b"* OK ready\r\n")
        async for line in reader:
            tag, command, *_ = line.split()
            writer.write(IMAP_RESPONSES.get(command, b"") + tag + b" OK done\r\n")


@asynccontextmanager
async def own_mail_accounts(platform: RemotePlatform, microsoft: FakeTokenEndpoint) -> AsyncIterator[None]:
    """Create the accounts, and run their SMTP and IMAP servers for the duration of the block."""
    async with (
        serving(MailServer(tokens=microsoft.tokens), login=True) as server,
        await asyncio.start_server(_empty_inbox, "127.0.0.1", 0) as inbox,
    ):
        login = LOCAL | {"port": server.port, "username": "tickets", "sender": "club@example.org"}
        with_oauth = login | {"microsoft": APP, "password": SECRET}
        await platform.api(MICROSOFT_CUSTOMER, "PUT", "/v1/mail-account", with_oauth)
        limited = login | {
            "password": "secret",
            "imap": LOCAL | {"port": inbox.sockets[0].getsockname()[1]},
            "sending_limits": {"per_minute": 30, "per_hour": 100, "per_day": 500},
        }
        await platform.api(CLUB, "PUT", "/v1/mail-account", limited)
        event = await platform.create_event(CLUB, "picnic")
        await platform.register_guest(event, "Bodo Budget")

        async def is_sent() -> bool:
            notices = await platform.api(CLUB, "GET", f"/v1/notices?event={event}&status=accepted")
            return bool(notices["items"])

        await platform.until(is_sent)
        yield
