"""Randomized tests of money handling.

A "story" is a seeded sequence of actions, such as orders, payments and refunds, and a "law" is an invariant
that it must keep. The seed also selects the kind of story: the `*_SEEDS` and multiples of the `*_EVERY`
constants cover particular features. A mutant is a deliberate bug, patched into the source to prove that a law
detects it. This module runs a few seeds; `make stories` runs many.
"""

from dataclasses import replace
from functools import partial

import pytest

from tests.support.money_stories.in_process import Fault, run_in_process
from tests.support.money_stories.laws import Law
from tests.support.money_stories.mutants import MUTANTS, MoneyMutant, planted
from tests.support.money_stories.shrinking import shrink
from tests.support.money_stories.story import (
    BOOKS_SEEDS,
    BOX_OFFICE_SEEDS,
    DAYS_EVERY,
    FIRST_GALA_SEED,
    FIRST_VENUE_SEED,
    IMPORT_EVERY,
    INVOICE_SEEDS,
    LEAVER_SEEDS,
    PARTIAL_REFUNDS_EVERY,
    play,
)
from tests.support.simulator.mutants.planting import Patch

pytestmark = pytest.mark.extended

SEEDS = range(1, 26)
ADMISSION_SEEDS = (48, 50, 72, 78, 105)
"""Stories with approvals, draws and waitlists."""
CHANGED_AFTER_PREVIEW_SEED = 103
"""A regression case: an order changes between the preview of a bulk refund and its start."""
FAULTS_SEED = 1003
"""A story whose work depends on reactions."""


class FaultyTransport:
    """A transport whose requests go through `fault`."""

    def __init__(self, transport, fault):
        self._transport, self._fault = transport, fault

    def __getattr__(self, name):
        return getattr(self._transport, name)

    async def request(self, *request):
        return await self._fault(self._transport.request, *request)


async def drop_bank_statements(request, method, path, headers, body):
    is_statement = headers.get("content-type") == "text/csv"
    return await request(method, f"{path}&dry_run=true" if is_statement else path, headers, body)


async def fail_cancellations(request, method, path, headers, body):
    response = await request(method, path, headers, body)
    return replace(response, status=500, content=b"") if path.endswith("/cancel") else response


@pytest.mark.parametrize("fault", Fault)
def test_laws_hold_without_the_feed_and_with_restarts(fault, full):
    for seed in range(FIRST_VENUE_SEED, FIRST_VENUE_SEED + 40) if full else [FAULTS_SEED]:
        story = run_in_process(seed, partial(play, seed=seed), fault)
        assert not story.violations, str(story)


@pytest.mark.alike(every=4)
@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(CHANGED_AFTER_PREVIEW_SEED, marks=pytest.mark.quick),
        *SEEDS,
        *ADMISSION_SEEDS,
        *range(FIRST_VENUE_SEED, FIRST_VENUE_SEED + 10),
        *BOOKS_SEEDS[:6],
        *INVOICE_SEEDS[:6],
        *BOX_OFFICE_SEEDS[:5],
        *range(IMPORT_EVERY, 6 * IMPORT_EVERY, IMPORT_EVERY),
        *range(PARTIAL_REFUNDS_EVERY, 4 * PARTIAL_REFUNDS_EVERY, PARTIAL_REFUNDS_EVERY),
        *range(DAYS_EVERY, 5 * DAYS_EVERY, DAYS_EVERY),
        *range(FIRST_GALA_SEED, FIRST_GALA_SEED + 8),
    ],
)
def test_random_story_violates_no_invariant(seed):
    story = run_in_process(seed, lambda transport: play(transport, seed))
    assert not story.violations, str(story)


def test_laws_hold_when_tickets_end_early():
    stories = [run_in_process(seed, partial(play, seed=seed)) for seed in LEAVER_SEEDS[:6]]
    assert not [str(story) for story in stories if story.violations]
    assert sum(story.responses["end_ticket", "accepted"] for story in stories) >= 3


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_a_planted_bug_breaks_its_law(mutant):
    """If the stories have changed, `mutants.py` says how to find a new seed."""
    story = mutant.story(mutant.seed)
    assert mutant.is_found_in(story), str(story)


def test_pass_visit_returned_by_a_rebooking_is_detected():
    """A ticket paid with a multi-visit pass must still use up a visit after it is rebooked to another date.

    Breaking this takes two bugs: a ticket transfer forgets the visit, and the pass does not follow the
    rebooking. The first bug alone breaks no law.
    """
    transfer_bug = Patch("veltrix.domain.rules.transfers", "visit=registration.visit,", "visit=UNSET,")
    rebooking_bug = Patch("veltrix.features.series.passes.visits", "ticket.account.rebooked.to if", "None if")
    mutant = MoneyMutant("a rebooking returns the visit", Law.VISITS, seed=65, patch=rebooking_bug)
    with planted(transfer_bug):
        assert not run_in_process(mutant.seed, lambda transport: play(transport, mutant.seed)).violations
        assert mutant.is_found_in(mutant.story(mutant.seed))


def test_each_law_has_a_planted_bug():
    """`NO_ERRORS` is covered by the transport faults below."""
    assert {mutant.law for mutant in MUTANTS} == set(Law) - {Law.NO_ERRORS}


def test_a_story_can_be_replayed():
    seed = SEEDS[0]
    story = run_in_process(seed, lambda transport: play(transport, seed))
    assert run_in_process(seed, lambda transport: play(transport, seed, story.steps)) == story


@pytest.mark.parametrize(
    ("fault", "law", "action"),
    [(drop_bank_statements, Law.ACCOUNTS, "pay_by_bank"), (fail_cancellations, Law.NO_ERRORS, "cancel")],
)
def test_transport_fault_is_detected_and_the_story_is_shrunk(fault, law, action):

    def play_faulty(seed, steps=None):
        return run_in_process(seed, lambda transport: play(FaultyTransport(transport, fault), seed, steps))

    story = next(
        story
        for story in map(play_faulty, SEEDS)
        if story.violations and len(story.steps) > 2 and story.steps[-1].action == action
    )
    violation = story.violations[0]
    shrunk = shrink(story, violation.kind, lambda steps: play_faulty(story.seed, steps))
    assert violation.law is law
    assert len(shrunk.steps) < len(story.steps)
    assert (shrunk.steps[0].action, shrunk.steps[-1].action) == ("order", action)
