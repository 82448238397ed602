"""The SMTP server to which both products send. It notes who gets a mail, and when."""

import asyncio
import re
import socket
import time
from collections import Counter
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field

from benchmarks.notify_sinks import SmtpSink

_RECIPIENT = re.compile(rb"RCPT TO:<([^>]*)>")
_POLL_S = 0.1


@dataclass
class Mailbox:
    """The number of accepted mails by recipient, and the monotonic time of the last mail."""

    mails: Counter[str] = field(default_factory=Counter)
    last_s: float = 0.0

    async def wait_for(self, addresses: Collection[str], timeout_s: float) -> None:
        """Return when each address has a mail, or after the timeout."""
        missing = list(addresses)
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while missing := [address for address in missing if address not in self.mails]:  # noqa: ASYNC110 - cheaper than a signal for each mail
                    await asyncio.sleep(_POLL_S)


class _Session(SmtpSink):
    def __init__(self, mailbox: Mailbox) -> None:
        self._mailbox = mailbox
        self._recipients: list[bytes] = []

    def data_received(self, data: bytes) -> None:
        if not self._in_message:
            commands = data.upper()  # Python's smtplib writes commands in lower case
            self._recipients += _RECIPIENT.findall(commands)
            super().data_received(commands)
            return
        super().data_received(data)
        self._record_if_accepted()

    def _record_if_accepted(self) -> None:
        if not self._in_message:
            self._mailbox.mails.update(recipient.decode().lower() for recipient in self._recipients)
            self._mailbox.last_s = time.monotonic()
            self._recipients.clear()


@asynccontextmanager
async def receiving(listener: socket.socket) -> AsyncIterator[Mailbox]:
    """Accept mails on the running event loop. The listener stays open afterwards."""
    mailbox = Mailbox()
    server = await asyncio.get_running_loop().create_server(lambda: _Session(mailbox), sock=listener.dup())
    try:
        yield mailbox
    finally:
        server.close()
