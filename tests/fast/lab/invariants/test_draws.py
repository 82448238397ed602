"""Tests that `check_draws` reports violations of the draw (ticket lottery) protocol.

A draw closes its entry list, picks a future round of a public randomness beacon, and reveals the server's
secret with that round's signature, which together determine the results. Each case corrupts the facts of a
valid draw.
"""

import pytest

from tests.support.draws import SIGNATURE, PartitionDraw
from veltrix.domain.decider import judge
from veltrix.domain.draws.model import DrawnPool
from veltrix.domain.facts import DRAWN, NumberedFact
from veltrix.domain.state import PartitionState
from veltrix.domain.values import replace
from veltrix.lab.invariants.draws import check_draws

# Indexes of the draw's steps in the list of its facts.
LAST_ENTRY, CLOSED, ROUND_FIXED, PUBLISHED, REVEALED = range(-11, -6)
FIRST_RESULT, FOURTH_RESULT, LAST_RESULT, ENDED = -6, -3, -2, -1


def record_draw_facts():
    """Return the facts of a draw with five entries."""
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
    assert [numbered.fact.reason for numbered in facts[FIRST_RESULT:ENDED]] == [DRAWN] * 5
    return facts


def with_draw_fields(numbered, **changes):
    """Return a copy of the fact with these fields of the draw's state replaced."""
    event = numbered.fact.event_after
    event = replace(event, draw=replace(event.draw, **changes))
    return replace(numbered, fact=replace(numbered.fact, event_after=event))


@pytest.mark.parametrize(
    ("corrupt", "problem"),
    [
        (lambda facts: [*facts[:ENDED], *facts[LAST_RESULT:]], "drawn twice"),
        (lambda facts: [*facts[:LAST_RESULT], facts[ENDED]], "left out"),
        (
            lambda facts: [*facts[:FOURTH_RESULT], facts[LAST_RESULT], facts[FOURTH_RESULT], facts[ENDED]],
            "is next",
        ),
        (lambda facts: [*facts[:LAST_ENTRY], *facts[CLOSED:]], "the list is not that"),
        (
            lambda facts: [*facts[:REVEALED], with_draw_fields(facts[REVEALED], signature="00")],
            "the signature is not",
        ),
        (
            lambda facts: [*facts[:REVEALED], with_draw_fields(facts[REVEALED], secret="00" * 32)],
            "the secret is not",
        ),
        (
            lambda facts: [*facts[:CLOSED], with_draw_fields(facts[CLOSED], round=7)],
            "does not follow from the time",
        ),
        (
            lambda facts: [*facts[:ROUND_FIXED], with_draw_fields(facts[ROUND_FIXED], round=7)],
            "the relay's latest round",
        ),
        (
            lambda facts: [*facts[:PUBLISHED], with_draw_fields(facts[PUBLISHED], round=7)],
            "changed after closing",
        ),
        (
            lambda facts: [*facts[:ENDED], with_draw_fields(facts[ENDED], results_hash="00")],
            "the published files",
        ),
        (
            lambda facts: [
                *facts[:ENDED],
                with_draw_fields(facts[ENDED], pools=(DrawnPool("main", seats=2, outside=0),)),
            ],
            "the winners",
        ),
    ],
)
def test_valid_draw_passes_and_corrupted_draw_is_reported(corrupt, problem):
    facts = record_draw_facts()
    assert check_draws(facts, lambda _, signature: signature == SIGNATURE) == []
    assert problem in "\n".join(check_draws(corrupt(facts), lambda _, signature: signature == SIGNATURE))
