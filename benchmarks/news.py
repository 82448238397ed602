"""`python -m benchmarks.news`: news to many followers, whose server is killed halfway.

Each follower must get one notice, and a ticket's mail must overtake the news that waits. A mail that was in
flight at the kill may arrive twice, with the same Message-ID.
"""

import argparse
import asyncio
import re
import sqlite3
import sys
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from time import monotonic
from typing import Any, Final

import httpx
from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Table

from benchmarks import machine
from benchmarks.age.past import api_headers
from benchmarks.notify_sinks import SmtpSink
from tests.support.platform import EVENT, order_body
from veltrix.adapters.master_key import derive, read_master_key
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sqlite.tables import DocumentsFile
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.domain.credentials import Signer
from veltrix.features.followers.store import Consent, FollowerStore
from veltrix.lab.load.platform import LocalPlatform

ORGANIZER: Final = "school"
SLOW_MAIL_S: Final = 0.5
QUEUE_MIN: Final = 150
_RECIPIENT: Final = re.compile(rb"RCPT TO:<([^>]+)>")
_NEWS: Final = {
    "to": {"followers": True},
    "texts": {"en": {"subject": "Our next term", "text": "Hello,\n\nbooking is open."}},
    "send": {"when": "now"},
}
_NOTICES: Final = """
SELECT count(*), count(DISTINCT recipient), count(*) FILTER (WHERE status = 'pending')
FROM notices WHERE kind = 'message'
"""


class Inbox:
    """The recipients of all mails, in order. While `is_slow`, mails queue up."""

    def __init__(self) -> None:
        self.recipients: list[bytes] = []
        self.is_slow = False

    async def wait_for(self, count: int) -> None:
        while len(self.recipients) < count:  # noqa: ASYNC110 - nothing signals it
            await asyncio.sleep(0.02)


class RecordingSink(SmtpSink):
    def __init__(self, inbox: Inbox) -> None:
        self._inbox = inbox

    def data_received(self, data: bytes) -> None:
        recipients = _RECIPIENT.findall(data)
        self._inbox.recipients += recipients
        if recipients and self._inbox.is_slow:
            asyncio.get_running_loop().call_later(SLOW_MAIL_S, super().data_received, data)
        else:
            super().data_received(data)


async def add_followers(data: Path, count: int) -> None:
    """Write followers into the stopped server's store, because they cannot be imported."""
    documents = SqlDocuments(await DocumentsFile.open(data / "documents.db"))
    signer, clock = Signer(derive(read_master_key(data / "master.key"), "links")), SystemClock()
    books = FollowerStore(documents, signer, SystemEntropy(), clock)._books
    consent = Consent("en", "Send me news", clock.now_ms())
    addresses = (f"fan{number}@example.org" for number in range(count))
    await books.update(ORGANIZER, "followers", addresses, lambda _address, _stored: consent)
    await documents.close()


def count_notices(data: Path) -> Any:
    """Return the numbers of notices, of their recipients, and of those that wait."""
    with closing(sqlite3.connect(data / "notices.db")) as connection:
        return connection.execute(_NOTICES).fetchone()


async def order_ticket(api: httpx.AsyncClient, event: str, inbox: Inbox, data: Path) -> tuple[int, int]:
    """Order behind a queue. Return how many mails waited, and how many left before the ticket."""
    while count_notices(data)[2] < QUEUE_MIN:
        await inbox.wait_for(len(inbox.recipients) + 1)
    inbox.is_slow = True
    waiting, sent_before = count_notices(data)[2], len(inbox.recipients)
    (await api.post(f"/v1/events/{event}/registrations", json=order_body("Ada"))).raise_for_status()
    while b"ada@example.org" not in inbox.recipients[sent_before:]:
        await inbox.wait_for(len(inbox.recipients) + 1)
    inbox.is_slow = False
    return waiting, inbox.recipients.index(b"ada@example.org") - sent_before


async def measure(directory: Path, followers: int, table: Table) -> bool:
    """Add the results to `table`, and return whether the goals are met."""
    inbox = Inbox()
    sink = await asyncio.get_running_loop().create_server(lambda: RecordingSink(inbox), "127.0.0.1", 0)
    settings = {
        "VELTRIX_NOTIFICATION_CHANNEL": "smtp",
        "VELTRIX_NOTIFICATION_SENDER": "school@example.org",
        "VELTRIX_SMTP_HOST": "127.0.0.1",
        "VELTRIX_SMTP_PORT": str(sink.sockets[0].getsockname()[1]),
        "VELTRIX_SMTP_SECURITY": "none",
    }

    async def start() -> LocalPlatform:
        return await asyncio.to_thread(LocalPlatform.start, directory, (), settings)

    server = await start()
    try:
        headers = api_headers(server.new_key(ORGANIZER))
        server.stop()
        await add_followers(server.data, followers)
        server = await start()
        async with httpx.AsyncClient(base_url=server.url, headers=headers, timeout=120) as api:
            event = (await api.post("/v1/events", json=EVENT)).raise_for_status().json()["id"]
            (await api.post(f"/v1/events/{event}/open")).raise_for_status()
            began_s = monotonic()
            created = (await api.post("/v1/news", json=_NEWS | {"events": [event]})).raise_for_status()
            await inbox.wait_for(followers // 3)
            waiting, ahead = await order_ticket(api, event, inbox, server.data)
            await inbox.wait_for(followers // 2)
            server.process.kill()
            server.process.wait()
            killed_at = len(inbox.recipients)
            server = await start()
            view = created.json()
            while not view["message"]["ended_at"] or view["deliveries"]["waiting"]:
                await asyncio.sleep(1)
                view = (await api.get(server.url + created.headers["location"])).raise_for_status().json()
    finally:
        server.stop()
        sink.close()
    notices, recipients, _ = count_notices(server.data)
    reached = len(set(inbox.recipients))
    repeated = len(inbox.recipients) - reached
    table.add_row("notices, and their recipients", f"{notices:,}, {recipients:,}", f"{followers:,} each")
    table.add_row("followers reached", f"{reached - 1:,}", f"{followers:,}")
    table.add_row(f"repeated after the kill at {killed_at:,}", str(repeated), "in flight")
    table.add_row("mails ahead of a ticket", f"{ahead} of {waiting} queued", "under half")
    table.add_row("time, with the restart", f"{monotonic() - began_s:.0f} s")
    return bool(notices == recipients == reached - 1 == followers and ahead < waiting / 2)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--followers", type=int, default=100_000, help="at least 2,000")
    args = parser.parse_args()
    if args.followers < 2_000:
        parser.error("--followers must be at least 2,000, so that a queue forms")
    facts, table = machine.facts(), Table("what", "measured", "goal", box=SIMPLE_HEAD, pad_edge=False)
    with TemporaryDirectory(prefix="veltrix-bench-") as directory:
        meets_goals = asyncio.run(measure(Path(directory), args.followers, table))
    table.add_section()
    for name, value in facts:
        table.add_row(name, value)
    Console(highlight=False).print(table)
    return 0 if meets_goals else 1


if __name__ == "__main__":
    sys.exit(main())
