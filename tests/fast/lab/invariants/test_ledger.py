"""Tests of the simulator's consistency checks on one partition (shard) of the ledger, the database of
decisions.

Each command in the log gets one decision at its offset, which produces consecutively numbered facts. A relay
publishes committed facts. The head records the next offset and fact number, the relay's progress, and the
owning process with its term (a fencing token).
"""

from __future__ import annotations

import pytest

from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.limits import BASE_RULES, NEWEST_RULES
from veltrix.domain.outcomes import Decision, Outcome
from veltrix.domain.values import replace
from veltrix.lab.invariants.ledger import (
    LedgerMonitor,
    PartitionRecords,
    Pool,
    check_partition,
    check_rules_versions,
)
from veltrix.ports.ledger import NO_RULES_ADOPTED, PartitionHead, Term


def decision(offset: int, **changes: object) -> Decision:
    """Return the decision for an accepted command that produced one fact."""
    default = Decision(
        partition=0,
        offset=offset,
        outcome=Outcome.ACCEPTED,
        log_time_ms=1_000 + offset,
        rules_version=BASE_RULES,
        command=f"cmd_{offset}",
        kind="register",
        fingerprint="f",
        first_seq=offset + 1,
        facts=1,
    )
    return replace(default, **changes)  # type: ignore[arg-type]  # fields are checked by the dataclass


def fact(seq: int, adopted: int | None = None) -> NumberedFact:
    """Return the fact produced by the decision at offset `seq - 1`, which may adopt a rules version."""
    kind = FactKind.EVENT_OPENED if adopted is None else FactKind.RULES_ADOPTED
    body = Fact(kind, "", "acme", rules_version=adopted)
    return NumberedFact(
        partition=0,
        seq=seq,
        offset=seq - 1,
        command=f"cmd_{seq - 1}",
        log_time_ms=1_000 + seq - 1,
        trace="",
        fact=body,
    )


def violations(decisions: list[Decision], fact_count: int) -> str:
    """Return the violations in a partition with these decisions and this many facts."""
    return "\n".join(
        check_partition(
            PartitionRecords(
                partition=0, decisions=decisions, facts=[fact(seq) for seq in range(1, fact_count + 1)]
            )
        )
    )


def test_valid_partition_has_no_violations():
    """A repeated command id is a duplicate if its fingerprint (body hash) matches, and else a reused key."""
    repeated = decision(2, outcome=Outcome.DUPLICATE, command="cmd_0", original=0, facts=0, first_seq=0)
    reused = decision(3, outcome=Outcome.KEY_REUSED, command="cmd_0", original=0, facts=0, first_seq=0)
    assert (
        violations([decision(0), decision(1), repeated, replace(reused, fingerprint="g")], fact_count=2) == ""
    )


def test_gap_in_decision_offsets_is_reported():
    assert "found instead of 1" in violations([decision(0), decision(2)], fact_count=2)


def test_command_decided_twice_is_reported():
    assert "was decided at 0 already" in violations([decision(0), decision(1, command="cmd_0")], fact_count=2)


def test_duplicate_with_wrong_original_other_body_or_facts_is_reported():
    wrong_original = decision(1, outcome=Outcome.DUPLICATE, command="cmd_0", original=7, facts=0)
    assert "repeats 7" in violations([decision(0), wrong_original], fact_count=1)
    other_body = decision(1, outcome=Outcome.DUPLICATE, command="cmd_0", original=0, facts=0, fingerprint="g")
    assert "duplicate, which its body is not" in violations([decision(0), other_body], fact_count=1)
    with_facts = decision(1, outcome=Outcome.DUPLICATE, command="cmd_0", original=0)
    assert "led to 1 facts" in violations([decision(0), with_facts], fact_count=2)


def test_log_time_may_decrease_only_through_a_time_correction():
    assert "runs back by 501 ms" in violations([decision(0), decision(1, log_time_ms=499)], fact_count=2)
    corrected = decision(1, log_time_ms=499, kind="correct_time")
    assert "runs back" not in violations([decision(0), corrected], fact_count=2)
    duplicate = replace(corrected, outcome=Outcome.DUPLICATE)
    assert "runs back" in violations([decision(0), duplicate], fact_count=2)


def rules_violations(*steps: tuple[str, int, int | None]) -> list[str]:
    """Check decisions, each given as its kind, its rules version, and the version that it adopts."""
    decisions = [decision(n, kind=kind, rules_version=version) for n, (kind, version, _) in enumerate(steps)]
    facts = [fact(seq, adopted) for seq, (_, _, adopted) in enumerate(steps, 1)]
    return list(check_rules_versions(PartitionRecords(0, decisions, facts)))


SEALED_RULES = BASE_RULES - 1
SEALED = [("adopt_rules", NO_RULES_ADOPTED, SEALED_RULES), ("register", SEALED_RULES, None)]
PINNED = [("adopt_rules", BASE_RULES, BASE_RULES)]
UPDATE = [("adopt_rules", BASE_RULES, NEWEST_RULES), ("register", NEWEST_RULES, None)]
FIRST_ADOPTION = [("adopt_rules", NEWEST_RULES, NEWEST_RULES), ("register", NEWEST_RULES, None)]


@pytest.mark.parametrize(
    "steps",
    [
        pytest.param(FIRST_ADOPTION, id="new"),
        pytest.param([*PINNED, *UPDATE], id="pinned and updated"),
        pytest.param([*SEALED, ("register", BASE_RULES, BASE_RULES), *UPDATE], id="lifted and updated"),
        pytest.param([*SEALED, *FIRST_ADOPTION], id="adoption after the seal"),
        pytest.param([("", BASE_RULES, None), *FIRST_ADOPTION], id="adoption after an invalid record"),
    ],
)
def test_rules_versions_that_follow_the_adoptions_pass(steps):
    assert rules_violations(*steps) == []


@pytest.mark.parametrize(
    ("steps", "message"),
    [
        ([*PINNED, ("register", NEWEST_RULES, None)], f"by rules {NEWEST_RULES}, while {BASE_RULES} are"),
        ([*PINNED, ("register", SEALED_RULES, None)], f"by rules {SEALED_RULES}, while {BASE_RULES} are"),
        ([*SEALED, ("register", NEWEST_RULES, None)], f"by rules {NEWEST_RULES}, while {BASE_RULES} are"),
        ([*PINNED, ("register", BASE_RULES, NEWEST_RULES)], "no command says so"),
        ([*SEALED, ("register", NEWEST_RULES, NEWEST_RULES)], "no command says so"),
    ],
)
def test_rules_version_change_without_adoption_is_reported(steps, message):
    [violation] = rules_violations(*steps)
    assert message in violation


def test_missing_or_misnumbered_facts_are_reported():
    assert "1 facts, decisions led to 2" in violations([decision(0), decision(1)], fact_count=1)
    assert "its facts begin at 3" in violations([decision(0), decision(1, first_seq=3)], fact_count=2)
    gap = PartitionRecords(partition=0, decisions=[decision(0)], facts=[fact(2)])
    assert "found instead of 1" in "\n".join(check_partition(gap))


def test_quarantined_command_is_reported():
    """A command is quarantined when deciding it raises an exception."""
    quarantined = decision(0, outcome=Outcome.QUARANTINED, facts=0, detail="KeyError: 'x'")
    assert "KeyError" in violations([quarantined], fact_count=0)


HEAD = PartitionHead(
    partition=0,
    term=Term(epoch=1, revision=3),
    owner="me",
    next_offset=10,
    log_time_ms=1_000,
    rules_version=NEWEST_RULES,
    next_seq=5,
    relayed_seq=2,
    last_hash="hash",
    topic_id="topic",
)


def healthy_monitor() -> LedgerMonitor:
    """Return a monitor that has observed one valid head."""
    monitor = LedgerMonitor()
    assert list(monitor.check_head(HEAD, decisions=10, facts=4)) == []
    return monitor


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"term": Term(epoch=1, revision=2)}, "the term went back from 1.3 to 1.2"),
        ({"owner": "you"}, "me and you are owners under one term"),
        ({"relayed_seq": 1}, "relayed_seq went back from 2 to 1"),
        ({"relayed_seq": 5}, "published up to 5, and 4 exist"),
        ({"next_offset": 11}, "10 decisions at offset 11: not one transaction"),
        ({"next_seq": 6}, "4 facts at sequence 6: not one transaction"),
    ],
)
def test_regressing_or_inconsistent_head_is_reported(changes, message):
    assert message in "\n".join(healthy_monitor().check_head(replace(HEAD, **changes), decisions=10, facts=4))


def test_log_time_of_a_head_may_decrease():
    """A command corrects a wrong clock."""
    earlier = replace(HEAD, log_time_ms=999)
    assert list(healthy_monitor().check_head(earlier, decisions=10, facts=4)) == []


def test_commit_under_a_stale_term_is_reported():
    monitor = healthy_monitor()
    assert list(monitor.check_commit(partition=0, term=Term(epoch=1, revision=3))) == []
    assert "written under 1.2, while 1.3 owns it" in "\n".join(
        monitor.check_commit(partition=0, term=Term(epoch=1, revision=2))
    )


def test_pool_above_its_ceiling_is_reported():
    """The ceiling is the capacity, or the seats already taken when the capacity was lowered."""
    monitor = healthy_monitor()
    assert list(monitor.check_pools([Pool("evt_1", "main", capacity=5, taken=5, ceiling=5)])) == []
    assert list(monitor.check_pools([Pool("evt_1", "main", capacity=3, taken=5, ceiling=5)])) == []
    assert list(monitor.check_pools([Pool("evt_1", "main", capacity=3, taken=4, ceiling=4)])) == []
    assert "5 taken, 4 allowed" in "\n".join(
        monitor.check_pools([Pool("evt_1", "main", capacity=3, taken=5, ceiling=5)])
    )
    assert "its ceiling is 9, not 7" in "\n".join(
        monitor.check_pools([Pool("evt_2", "main", capacity=7, taken=1, ceiling=9)])
    )


def test_premature_publication_reply_or_relay_mark_is_reported():
    monitor = healthy_monitor()
    assert (
        list(monitor.check_publication(partition=0, seq=4))
        == list(monitor.check_reply(partition=0, offset=9))
        == list(monitor.check_relay_position(partition=0, seq=2, published=2))
        == []
    )
    assert "fact 5 was published, 4 are committed" in "\n".join(monitor.check_publication(partition=0, seq=5))
    assert "offset 10 was answered" in "\n".join(monitor.check_reply(partition=0, offset=10))
    assert "marked as published up to 3, the topic has 2" in "\n".join(
        monitor.check_relay_position(partition=0, seq=3, published=2)
    )


def test_failover_that_loses_a_published_fact_or_sent_reply_is_reported():
    monitor = healthy_monitor()
    assert (
        list(monitor.check_reply(partition=0, offset=7)) + list(monitor.check_publication(partition=0, seq=3))
        == []
    )
    standby_head = replace(HEAD, next_offset=8, next_seq=4, relayed_seq=1)
    pool = Pool("evt_1", "main", capacity=3, taken=5, ceiling=5)
    assert list(monitor.check_failover([standby_head], [pool])) == []
    assert (
        list(monitor.check_head(standby_head, decisions=8, facts=3)) + list(monitor.check_pools([pool])) == []
    )
    message = "\n".join(monitor.check_failover([replace(standby_head, next_offset=7, next_seq=3)], []))
    assert "offset 7 was answered, and a failover lost it" in message
    assert "fact 3 was published, and a failover lost it" in message
