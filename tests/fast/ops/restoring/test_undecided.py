"""Tests which commands a cluster's restore may decide, if its ledger ends under rules that are sealed now."""

import pytest

from tests.support.conformance.suites.history import OLD_RULES, commit_decisions
from tests.support.released.rules_replay import adoption_record
from veltrix.adapters.memory import MemoryFeed, MemoryLedger, MemoryLog
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.limits import BASE_RULES
from veltrix.formats.encoding.wire import encode_fact
from veltrix.ops.restoring.repair import Stores
from veltrix.ops.restoring.undecided import undecided_in_cluster
from veltrix.ports.errors import Mismatch
from veltrix.ports.log import Record

LIFT = Fact(FactKind.RULES_ADOPTED, "", "", rules_version=BASE_RULES)
SALE = Fact(FactKind.EVENT_CHANGED, "event", "acme")


async def stores_with(next_record, published=None, published_offset=1):
    """Return stores whose ledger has decided the first of three records, and published its one fact."""
    log, ledger, feed = MemoryLog(1), MemoryLedger(), MemoryFeed()
    for value in (b"decided", next_record, b"last"):
        await log.append(0, Record(value))
    facts = (await commit_decisions(ledger, [OLD_RULES], log=log.identity)).facts
    if published:
        facts = [*facts, NumberedFact(0, 2, published_offset, "", 0, "", published)]
    await feed.publish(0, facts, 3)

    async def read_published(_partition, after_seq):
        return {fact.seq: encode_fact(fact) for fact in facts[after_seq:]}

    return Stores(log, ledger, None, None, None, feed, read_published)


async def test_commands_without_published_facts_are_undecided():
    assert await undecided_in_cluster(await stores_with(b"command")) == [(0, 1, 3)]


@pytest.mark.parametrize(("published", "offset"), [(SALE, 1), (LIFT, 2)])
async def test_commands_that_old_rules_have_answered_stop_the_restore(published, offset):
    with pytest.raises(Mismatch, match="restore a newer backup of PostgreSQL"):
        await undecided_in_cluster(await stores_with(b"command", published, offset))


@pytest.mark.parametrize(
    "next_record", [b"command", adoption_record(BASE_RULES, 1)], ids=["lift", "adoption"]
)
async def test_a_ledger_that_ends_exactly_with_the_old_rules_is_rolled_forward(next_record):
    assert await undecided_in_cluster(await stores_with(next_record, LIFT)) == []
