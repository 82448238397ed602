"""Conformance tests for `SealableHistory`, and for the seals that `seal_ledger` stores in a ledger."""

from __future__ import annotations

import hashlib

import pytest

from tests.support.conformance.adapters import AdapterUnderTest, LedgerAdapter
from tests.support.conformance.batches import LOG, TERM
from veltrix.domain import limits
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.identifiers import first_offset
from veltrix.domain.outcomes import Decision, Outcome, Refusal
from veltrix.domain.values import replace
from veltrix.formats.encoding.wire import encode_fact
from veltrix.ports.history import BrokenSeal, Seal
from veltrix.ports.ledger import Changes
from veltrix.services.processing.sealing import seal_ledger, verify_seal

OLD_RULES = limits.BASE_RULES - 1


def ignore_progress(*_):
    pass


async def commit_decisions(ledger: LedgerAdapter, versions, *, partition=0, facts=1, log=LOG, **fields):
    """Commit a decision for each rules version, each with this many facts."""
    head = await ledger.rebind(partition, TERM, "me", log)
    end = head.next_offset + len(versions)
    changes = Changes(partition, TERM, head.next_offset, end, 0, versions[-1], head.next_seq, "by hand")
    for offset, version in enumerate(versions, head.next_offset):
        decision = Decision(partition, offset, Outcome.ACCEPTED, 0, version, **fields)
        if facts:
            decision.first_seq, decision.facts = changes.next_seq, facts
        changes.decisions.append(decision)
        adoption = Fact(FactKind.RULES_ADOPTED, "", "", rules_version=version)
        for seq in range(changes.next_seq, changes.next_seq + facts):
            changes.facts.append(NumberedFact(partition, seq, offset, "", 0, "", adoption))
        changes.next_seq += facts
    await ledger.commit(changes)
    return changes


async def test_decisions_come_with_their_facts_across_a_replaced_log(ledger: AdapterUnderTest[LedgerAdapter]):
    await commit_decisions(ledger.adapter, [1], partition=1)
    refused = await commit_decisions(ledger.adapter, [1], facts=0)
    accepted = await commit_decisions(ledger.adapter, [1, 2], facts=2)
    later = await commit_decisions(ledger.adapter, [3], log=replace(LOG, topic_id="log-2", generation=1))
    facts = [encode_fact(fact) for fact in accepted.facts + later.facts]
    expected = [
        (refused.decisions[0], []),
        (accepted.decisions[0], facts[:2]),
        (accepted.decisions[1], facts[2:4]),
        (later.decisions[0], facts[4:]),
    ]

    assert await ledger.adapter.decisions(0, 0, 10) == expected
    assert await ledger.adapter.decisions(0, 0, 1) == expected[:1]
    assert await ledger.adapter.decisions(0, 2, 2) == expected[2:]
    assert await ledger.adapter.decisions(0, first_offset(1) + 1, 10) == []
    assert await ledger.adapter.decisions(2, 0, 10) == []


async def test_a_seal_hashes_the_same_bytes_in_every_ledger_and_release(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    """Users' ledgers have seals over these bytes, so the expectation must never change."""
    await commit_decisions(ledger.adapter, [1], refusal=Refusal.MALFORMED, detail='ä "\n', person="p")
    await commit_decisions(ledger.adapter, [limits.BASE_RULES])
    canonical = (
        r'[0,0,"accepted",0,1,"","","malformed","ä \"\n","","","","p",null,"",1,1,null,null]' + "\n"
        '{"specversion":"1.0","id":"0-1","source":"/veltrix/partitions/0","type":"veltrix.rules.adopted.v1",'
        '"time":"1970-01-01T00:00:00.000Z","sequence":"1","offset":"0","command":"",'
        '"data":{"organizer":"","event":"","rules_version":1},"datacontenttype":"application/json"}\n'
    )
    seal = Seal(0, limits.BASE_RULES, 1, hashlib.sha256(canonical.encode()).hexdigest())

    assert await seal_ledger(ledger.adapter, ignore_progress) == [seal]
    assert await ledger.adapter.seals() == {0: seal}


async def test_sealing_reports_progress_and_is_done_once(ledger: AdapterUnderTest[LedgerAdapter]):
    page = limits.READ_BATCH_MAX
    await commit_decisions(ledger.adapter, [OLD_RULES] * page)
    await commit_decisions(ledger.adapter, [OLD_RULES])
    await commit_decisions(ledger.adapter, [limits.BASE_RULES], partition=1, facts=0)
    reports = []

    seals = await seal_ledger(ledger.adapter, lambda *report: reports.append(report))
    await commit_decisions(ledger.adapter, [limits.BASE_RULES])

    assert [(seal.partition, seal.end_offset) for seal in seals] == [(0, page + 1), (1, 0)]
    assert await seal_ledger(ledger.adapter, lambda *report: reports.append(report)) == []
    assert reports == [("Sealing history", page, page + 1), ("Sealing history", page + 1, page + 1)]


async def test_a_seal_is_extended_to_later_decisions_of_old_rules(ledger: AdapterUnderTest[LedgerAdapter]):
    """An older release may run again after a seal, which it ignores."""
    await commit_decisions(ledger.adapter, [OLD_RULES])
    await seal_ledger(ledger.adapter, ignore_progress)
    await commit_decisions(ledger.adapter, [OLD_RULES, limits.BASE_RULES])

    (seal,) = await seal_ledger(ledger.adapter, ignore_progress)

    assert seal.end_offset == 2
    await verify_seal(ledger.adapter, (await ledger.adapter.seals())[0])


async def test_a_release_with_a_higher_base_extends_only_an_intact_seal(
    ledger: AdapterUnderTest[LedgerAdapter], monkeypatch
):
    base = limits.BASE_RULES
    await commit_decisions(ledger.adapter, [OLD_RULES, base, base + 1])
    (first,) = await seal_ledger(ledger.adapter, ignore_progress)
    monkeypatch.setattr(limits, "BASE_RULES", base + 1)

    await ledger.adapter.store_seal(replace(first, sha256="of other decisions"))
    with pytest.raises(BrokenSeal, match="partition 0"):
        await seal_ledger(ledger.adapter, ignore_progress)
    await ledger.adapter.store_seal(first)
    (extended,) = await seal_ledger(ledger.adapter, ignore_progress)

    assert (extended.base_rules, extended.end_offset) == (base + 1, 2)
    assert await ledger.adapter.seals() == {0: extended}
