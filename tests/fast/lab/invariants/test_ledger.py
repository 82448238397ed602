"""A partition's book: each promise is broken once, and the breach is named."""

from __future__ import annotations

from dataclasses import replace

import pytest

from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.outcomes import Decision, Outcome
from veltrix.lab.invariants.ledger import LedgerMonitor, PartitionRecords, Pool, check_partition
from veltrix.ports.ledger import Head, Term


def decision(offset: int, **changes: object) -> Decision:
    """An accepted command that led to one fact."""
    plain = Decision(
        partition=0,
        offset=offset,
        outcome=Outcome.ACCEPTED,
        log_time_ms=1_000 + offset,
        rules_version=1,
        command=f"cmd_{offset}",
        kind="register",
        fingerprint="f",
        first_seq=offset + 1,
        facts=1,
    )
    return replace(plain, **changes)  # type: ignore[arg-type]  # fields are checked by the dataclass


def fact(seq: int) -> NumberedFact:
    """The fact of the decision before it."""
    said = Fact(FactKind.RULES_ADOPTED, "", "acme")
    return NumberedFact(0, seq, seq - 1, f"cmd_{seq - 1}", 1_000 + seq - 1, "", said)


def complaints(decisions: list[Decision], facts: int) -> str:
    """What is wrong with such a book."""
    return "\n".join(
        check_partition(PartitionRecords(0, decisions, [fact(seq) for seq in range(1, facts + 1)]))
    )


def test_a_good_book_is_good():
    """Decisions in order, a repeat of each kind, facts without a gap: nothing to say."""
    repeated = decision(2, outcome=Outcome.DUPLICATE, command="cmd_0", original=0, facts=0, first_seq=0)
    reused = decision(3, outcome=Outcome.KEY_REUSED, command="cmd_0", original=0, facts=0, first_seq=0)
    assert complaints([decision(0), decision(1), repeated, replace(reused, fingerprint="g")], 2) == ""


def test_an_offset_without_a_decision():
    """Offsets are decided one by one."""
    assert "found instead of 1" in complaints([decision(0), decision(2)], 2)


def test_a_command_that_is_decided_twice():
    """The second decision of a command must be a repeat."""
    assert "was decided at 0 already" in complaints([decision(0), decision(1, command="cmd_0")], 2)


def test_repeats_that_are_none():
    """A repeat names the first decision; its body is what makes it a duplicate or a reused key."""
    wrong = decision(1, outcome=Outcome.DUPLICATE, command="cmd_0", original=7, facts=0)
    assert "repeats 7" in complaints([decision(0), wrong], 1)
    other = decision(1, outcome=Outcome.DUPLICATE, command="cmd_0", original=0, facts=0, fingerprint="g")
    assert "duplicate, which its body is not" in complaints([decision(0), other], 1)
    late = decision(1, outcome=Outcome.DUPLICATE, command="cmd_0", original=0)
    assert "led to 1 facts" in complaints([decision(0), late], 2)


def test_time_that_runs_back():
    """Log time goes back only by the command that corrects it, and not when that comes again."""
    assert "runs back by 501 ms" in complaints([decision(0), decision(1, log_time_ms=499)], 2)
    corrected = decision(1, log_time_ms=499, kind="correct_time")
    assert "runs back" not in complaints([decision(0), corrected], 2)
    again = replace(corrected, outcome=Outcome.DUPLICATE)
    assert "runs back" in complaints([decision(0), again], 2)


def test_rules_that_change_by_themselves():
    """Another rules version needs a command that adopts it."""
    adopts = decision(0, kind="adopt_rules")
    assert complaints([adopts, decision(1, rules_version=2)], 2).count("rules") == 0
    assert "rules 2 after 1" in complaints([decision(0), decision(1, rules_version=2)], 2)


def test_facts_that_do_not_belong():
    """Too few, too many, or not where the decision says."""
    assert "1 facts, decisions led to 2" in complaints([decision(0), decision(1)], 1)
    assert "its facts begin at 3" in complaints([decision(0), decision(1, first_seq=3)], 2)
    gap = PartitionRecords(0, [decision(0)], [fact(2)])
    assert "found instead of 1" in "\n".join(check_partition(gap))


def test_what_is_quarantined_is_told():
    """No decision raises where nobody writes garbage."""
    aside = decision(0, outcome=Outcome.QUARANTINED, facts=0, detail="KeyError: 'x'")
    assert "KeyError" in complaints([aside], 0)


HEAD = Head(0, Term(1, 3), "me", 10, 1_000, 1, 5, 2, "hash", "topic")


def steps() -> LedgerMonitor:
    """A ledger that stands well."""
    watching = LedgerMonitor()
    assert list(watching.head(HEAD, 10, 4)) == []
    return watching


@pytest.mark.parametrize(
    ("changes", "said"),
    [
        ({"term": Term(1, 2)}, "the term went back from 1.3 to 1.2"),
        ({"owner": "you"}, "me and you are owners under one term"),
        ({"relayed_seq": 1}, "relayed_seq went back from 2 to 1"),
        ({"log_time_ms": 999}, "log_time_ms went back"),
        ({"relayed_seq": 5}, "published up to 5, and 4 exist"),
        ({"next_offset": 11}, "10 decisions at offset 11: not one transaction"),
        ({"next_seq": 6}, "4 facts at sequence 6: not one transaction"),
    ],
)
def test_a_head_that_cannot_be(changes, said):
    """Terms, offsets, sequences and time only grow; the offset moves with its decisions."""
    assert said in "\n".join(steps().head(replace(HEAD, **changes), 10, 4))


def test_log_time_may_be_corrected_under_rules_that_know_how():
    """From rules version 3 on a partition's log time may go back."""
    earlier = replace(HEAD, log_time_ms=999, rules_version=3)
    assert list(steps().head(earlier, 10, 4)) == []


def test_a_write_under_an_old_term():
    """A batch is written by the owner, or not at all."""
    watching = steps()
    assert list(watching.committed(0, Term(1, 3))) == []
    assert "written under 1.2, while 1.3 owns it" in "\n".join(watching.committed(0, Term(1, 2)))


def test_a_pool_above_its_ceiling():
    """No more is taken than the capacity, or than was taken before it was lowered."""
    watching = steps()
    assert list(watching.pools([Pool("evt_1", "main", 5, 5, 5)])) == []
    assert list(watching.pools([Pool("evt_1", "main", 3, 5, 5)])) == []
    assert list(watching.pools([Pool("evt_1", "main", 3, 4, 4)])) == []
    assert "5 taken, 4 allowed" in "\n".join(watching.pools([Pool("evt_1", "main", 3, 5, 5)]))
    assert "its ceiling is 9, not 7" in "\n".join(watching.pools([Pool("evt_2", "main", 7, 1, 9)]))


def test_what_leaves_too_soon():
    """Facts and replies leave after their commit, and are marked after they left."""
    watching = steps()
    assert (
        list(watching.published(0, 4))
        == list(watching.replied(0, 9))
        == list(watching.relayed(0, 2, 2))
        == []
    )
    assert "fact 5 was published, 4 are committed" in "\n".join(watching.published(0, 5))
    assert "offset 10 was answered" in "\n".join(watching.replied(0, 10))
    assert "marked as published up to 3, the topic has 2" in "\n".join(watching.relayed(0, 3, 2))


def test_a_failover_loses_nothing_that_anybody_was_told():
    """Another primary may have less; but a fact that was published or a reply that was sent is there."""
    watching = steps()
    assert list(watching.replied(0, 7)) + list(watching.published(0, 3)) == []
    behind = replace(HEAD, next_offset=8, next_seq=4, relayed_seq=1)
    pool = Pool("evt_1", "main", 3, 5, 5)
    assert list(watching.failed_over([behind], [pool])) == []
    assert list(watching.head(behind, 8, 3)) + list(watching.pools([pool])) == []
    said = "\n".join(watching.failed_over([replace(behind, next_offset=7, next_seq=3)], []))
    assert "offset 7 was answered, and a failover lost it" in said
    assert "fact 3 was published, and a failover lost it" in said
