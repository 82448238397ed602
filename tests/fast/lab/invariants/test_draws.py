"""Tests that `check_draws` reports violations of the draw (ticket lottery) protocol.

A draw closes its entry list, picks a future round of a public randomness beacon, and reveals the server's
secret with that round's signature, which together determine the results. Each case corrupts the facts (domain
events) of a valid draw.
"""

from dataclasses import replace

import pytest

from tests.support.draws import SIGNATURE, PartitionDraw
from veltrix.domain.decider import judge
from veltrix.domain.draws.model import DrawnPool
from veltrix.domain.facts import DRAWN, NumberedFact
from veltrix.domain.state import PartitionState
from veltrix.lab.invariants.draws import check_draws


def record_draw_facts():
    """Return the facts of a draw with five entries.

    By index, -11 is the last entry, -10 closes the list, -9 fixes the beacon round, -8 confirms its
    publication, -7 reveals the secret, -6 to -2 are the results, and -1 ends the draw.
    """
    draw = PartitionDraw()
    for _ in range(5):
        draw.enter()
    draw.finish()
    state = PartitionState(0, rules_version=draw.partition.state.rules_version)
    facts = [
        NumberedFact(
            partition=0, seq=0, offset=offset, command=envelope.id, log_time_ms=now_ms, trace="", fact=fact
        )
        for offset, (envelope, now_ms) in enumerate(draw.partition.log)
        for fact in judge(state, envelope, offset, now_ms).facts
    ]
    assert [numbered.fact.reason for numbered in facts[-6:-1]] == [DRAWN] * 5
    return facts


def with_draw_fields(numbered, **changes):
    """Return a copy of the fact with these fields of the draw's state replaced."""
    event = numbered.fact.event_after
    event = replace(event, draw=replace(event.draw, **changes))
    return replace(numbered, fact=replace(numbered.fact, event_after=event))


@pytest.mark.parametrize(
    ("corrupt", "problem"),
    [
        (lambda facts: [*facts[:-1], *facts[-2:]], "drawn twice"),
        (lambda facts: [*facts[:-2], facts[-1]], "left out"),
        (lambda facts: [*facts[:-3], facts[-2], facts[-3], facts[-1]], "is next"),
        (lambda facts: [*facts[:-11], *facts[-10:]], "the list is not that"),
        (lambda facts: [*facts[:-7], with_draw_fields(facts[-7], signature="00")], "the signature is not"),
        (lambda facts: [*facts[:-7], with_draw_fields(facts[-7], secret="00" * 32)], "the secret is not"),
        (
            lambda facts: [*facts[:-10], with_draw_fields(facts[-10], round=7)],
            "does not follow from the time",
        ),
        (lambda facts: [*facts[:-9], with_draw_fields(facts[-9], round=7)], "the relay's latest round"),
        (lambda facts: [*facts[:-8], with_draw_fields(facts[-8], round=7)], "changed after closing"),
        (lambda facts: [*facts[:-1], with_draw_fields(facts[-1], results_hash="00")], "the published files"),
        (
            lambda facts: [
                *facts[:-1],
                with_draw_fields(facts[-1], pools=(DrawnPool("main", seats=2, outside=0),)),
            ],
            "the winners",
        ),
    ],
)
def test_valid_draw_passes_and_corrupted_draw_is_reported(corrupt, problem):
    facts = record_draw_facts()
    assert check_draws(facts, lambda _, signature: signature == SIGNATURE) == []
    assert problem in "\n".join(check_draws(corrupt(facts), lambda _, signature: signature == SIGNATURE))
