"""Helpers for testing `GET /v1/changes`: a paging client, and concurrent writers of changes.

The endpoint merges two sources: facts, and changes that are stored outside the ledger, such as payment
disputes.
"""

import asyncio
from dataclasses import dataclass, field

from tests.support.platform import POLL_S, order_body, parse_ndjson
from veltrix.formats.encoding.change_webhooks import ChangeData, ChangeKind, PublicDispute
from veltrix.formats.encoding.public_facts import is_public

AMPLE_CAPACITY = {"pools": [{"key": "main", "capacity": 5_000}]}


@dataclass
class ChangeReader:
    """A client that stores its cursor, and collects all received items in `changes`."""

    limit: int = 3
    cursor: str = ""
    changes: list[dict] = field(default_factory=list)
    registrations: dict[str, dict] = field(default_factory=dict)
    """The copy that `expand=registrations` yields, by id."""

    async def read_page(self, client, **query):
        """Read the next page, and return whether more changes follow."""
        response = await client.get(
            "/v1/changes", params={"cursor": self.cursor, "limit": self.limit, **query}
        )
        assert response.is_success, response.text
        page = response.json()
        self.cursor = page["resume_cursor"]
        self.changes += page["items"]
        self.registrations |= {row["id"]: row for row in page.get("registrations", ())}
        return page["next_cursor"] is not None

    async def catch_up(self, client, **query):
        while await self.read_page(client, consistency="strong", **query):
            pass
        return self.changes


async def report_dispute(platform, event, payment):
    data = ChangeData(
        "acme",
        event,
        dispute=PublicDispute(payment, "reg_1", disputed=True, withdrawn_minor=100, currency="EUR"),
    )
    await platform.service.foundation.record_webhooks.queue(ChangeKind.DISPUTE_OPENED, payment, "", data)


async def sell_while_reading(platform, reader, events, numbers):
    """Register a buyer and report a dispute twice for each number, concurrently, while `reader` pages."""

    async def buy(number):
        event = events[number % len(events)]
        assert (await platform.register(event, order_body(f"P{number}"))).status_code == 201
        await asyncio.gather(*(report_dispute(platform, event, f"pay_{number}") for _ in range(2)))

    writers = asyncio.gather(*map(buy, numbers))
    while not writers.done():
        await reader.read_page(platform.organizer)
        await asyncio.sleep(POLL_S)
    await writers


async def assert_complete(platform, reader, disputes):
    """Assert that the reader received every public fact once and in order, and each dispute once."""
    changes = await reader.catch_up(platform.organizer)
    for partition in range(platform.log.identity.partitions):
        facts = await platform.ledger.facts(partition, after_seq=0, limit=10_000)
        expected = [
            (f"{partition}-{numbered.seq}", getattr(numbered.fact.registration, "id", numbered.fact.event))
            for numbered in facts
            if is_public(numbered.fact)
        ]
        received = [(change["id"], change["subject"]) for change in changes]
        assert [pair for pair in received if pair[0].startswith(f"{partition}-")] == expected
    disputed = [change["subject"] for change in changes if "dispute" in change["data"]]
    assert sorted(disputed) == sorted(f"pay_{number}" for number in range(disputes))


async def assert_copy_is_equal(platform, reader, *events):
    """Follow the changes, and assert that the reader's copy equals the events' exports."""
    await reader.catch_up(platform.organizer, expand="registrations")
    exports = [await platform.organizer.get(f"/v1/events/{event}/export?format=ndjson") for event in events]
    assert reader.registrations == {row["id"]: row for export in exports for row in parse_ndjson(export.text)}
