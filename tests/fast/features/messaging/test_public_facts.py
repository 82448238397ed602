"""Tests for an organizer's facts in CloudEvents format, and for the cursor by which `GET /v1/changes` lists
them.

Events are spread over partitions that number their facts separately, so a fact's id is `<partition>-<sequence
number>`. `FACTS` has a sample of each kind.
"""

from __future__ import annotations

import json
from dataclasses import replace

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.platform import order_body, running_platform
from tests.support.wire.examples import FACTS
from veltrix.domain.facts import FactKind
from veltrix.domain.limits import FACTS_CURSOR_MAX_CHARS
from veltrix.features.messaging.change_cursors import ChangeCursor, decode_cursor, encode_cursor
from veltrix.formats.encoding.public_facts import PUBLIC_KINDS, CloudEvent, encode_public_fact, public_fact
from veltrix.formats.encoding.wire import encode_fact
from veltrix.foundation.web.problems import Problem

PRIVATE_FIELDS = ("person", "box", "hash_key", "sealed", "key_id", "access_code", "fingerprint")


async def wait_until_published(platform):
    """Restart the processing service until it has marked every fact as published."""
    for partition in range(platform.log.identity.partitions):
        head = await platform.ledger.head(partition)
        while head is not None and head.relayed_seq < head.next_seq - 1:
            await platform.stop_processing()
            await platform.start_processing()
            head = await platform.ledger.head(partition)


async def read_all_facts(platform, client, limit="2"):
    """Page through the feed, and return all facts and the final cursor."""
    facts, cursor = [], ""  # a new consumer starts with an empty cursor
    while True:
        query = {"limit": limit, "cursor": cursor}
        response = await client.get("/v1/changes", params=query)
        assert response.status_code == 200, response.text
        page = response.json()
        assert len(page["items"]) <= int(limit)
        facts += page["items"]
        cursor = page["resume_cursor"]
        if not page["next_cursor"]:
            return facts, cursor


@pytest.mark.parametrize("partitions", [1, 3])
async def test_every_fact_is_returned_once_in_partition_order(partitions):
    """Each of the three events has five facts: its creation, its opening and three registrations, which
    fill it.
    """
    async with running_platform(partitions=partitions) as platform:
        events = [await platform.open_event() for _ in range(3)]
        for event in events:
            for name in ("Ada", "Grace", "Edith"):
                await platform.register(event, order_body(name))
        await wait_until_published(platform)
        facts, cursor = await read_all_facts(platform, platform.organizer)
        by_partition: dict[str, list[int]] = {}
        for fact in facts:
            partition, _, seq = fact["id"].partition("-")
            by_partition.setdefault(partition, []).append(int(seq))
        assert all(seqs == sorted(set(seqs)) for seqs in by_partition.values())
        assert sum(len(seqs) for seqs in by_partition.values()) == 3 * (2 + 3)
        assert (await read_all_facts(platform, platform.organizer, "500"))[0] == facts
        empty_page = (await platform.organizer.get("/v1/changes", params={"cursor": cursor})).json()
        assert (empty_page["items"], empty_page["next_cursor"]) == ([], None)
        await platform.register(events[0], order_body("Mary"))
        await wait_until_published(platform)
        page = (await platform.organizer.get("/v1/changes", params={"cursor": cursor})).json()
        assert [fact["type"] for fact in page["items"]] == ["veltrix.registration.waitlisted.v1"]


async def test_other_organizers_facts_are_hidden():
    async with running_platform() as platform:
        await platform.register(await platform.open_event())
        await wait_until_published(platform)
        stranger = platform.client(await platform.new_key("read", organizer="other"))
        assert (await read_all_facts(platform, stranger))[0] == []
        assert (await read_all_facts(platform, platform.organizer))[0]


async def test_facts_contain_no_personal_data():
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.register(event, order_body("Zaphod"))
        await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": "zaphod@example.org"})
        await wait_until_published(platform)
        text = json.dumps((await read_all_facts(platform, platform.organizer))[0]).lower()
        assert "veltrix.registration.confirmed.v1" in text
        assert "veltrix.person.erased.v1" in text
        entry = await platform.service.foundation.event_cache.find(event)
        for secret in ("zaphod", "example.org", entry.hashes.person("zaphod@example.org"), "sealed", "box"):
            assert secret not in text


@pytest.mark.parametrize("kind", sorted(PUBLIC_KINDS))
def test_every_public_fact_is_a_valid_cloud_event_without_private_fields(kind):
    raw = encode_public_fact(FACTS[kind], "https://tickets.example", ())
    fact = msgspec.json.decode(raw, type=CloudEvent)
    assert fact.specversion == "1.0"
    assert fact.type == f"veltrix.{kind}.v1"
    assert fact.source == "https://tickets.example"
    assert raw == encode_public_fact(FACTS[kind], "https://tickets.example", ())
    internal = encode_fact(FACTS[kind]).decode()
    assert any(name in internal for name in PRIVATE_FIELDS) or kind == "person.erased"
    for name in PRIVATE_FIELDS:
        assert f'"{name}"' not in raw.decode()


def test_sequences_sort_as_strings():
    """The CloudEvents sequence extension requires lexicographic order."""
    numbers = [1, 9, 10, 99, 100, 2**63 - 1]
    numbered = [replace(FACTS["event.opened"], seq=number) for number in numbers]
    sequences = [public_fact(fact, "https://tickets.example", ()).sequence for fact in numbered]
    assert sequences == sorted(sequences)
    assert [int(sequence) for sequence in sequences] == numbers
    assert len({len(sequence) for sequence in sequences}) == 1


def test_only_platform_internal_fact_kinds_are_private():
    assert set(FactKind) - PUBLIC_KINDS == {FactKind.RULES_ADOPTED, FactKind.EVENT_RESTORED}


@given(st.lists(st.integers(0, 2**63 - 1), max_size=64))
def test_cursor_round_trips_its_numbers(numbers):
    assert decode_cursor(encode_cursor(ChangeCursor(numbers))).numbers == numbers


def test_a_cursor_that_a_client_stored_stays_readable():
    assert decode_cursor("AQCsAgAH").numbers == [300, 0, 7]


@given(st.one_of(st.text(max_size=200), st.binary(max_size=100).map(lambda raw: raw.hex())))
def test_arbitrary_cursor_decodes_to_a_valid_position_or_raises_bad_cursor(text):
    try:
        cursor = decode_cursor(text)
    except Problem as problem:
        assert problem.code == "bad_cursor"
    else:
        assert all(0 <= number < 2**63 for number in cursor.numbers)


async def test_invalid_cursors_return_400():
    """The cursors are too long, made for another organizer, or malformed."""
    async with running_platform(deciding=False) as platform:
        for cursor in (
            "A" * (FACTS_CURSOR_MAX_CHARS + 1),
            encode_cursor(ChangeCursor([1] * 9)),
            "!",
            "_w",
        ):
            response = await platform.organizer.get("/v1/changes", params={"cursor": cursor})
            assert response.status_code == 400
            assert response.json()["type"].endswith("bad_cursor")
