"""Tests that the accounts stay correct on a cluster whose processes are killed at random.

A story is a sequence of orders, payments and refunds that is checked against accounting invariants. Its seed
determines the event's setup. A process can be killed at three kinds of `Moment`: during a request, during a
job, or while it waits for the payment provider. In `gaps`, `Moment.REQUEST: (3, 7)` means a kill every three
to seven requests.

Time is real here, so no hold expires and no month ends. A failure prints its steps, which `play_seed(seed,
steps)` repeats in one process.
"""

import asyncio
from random import Random

import pytest

from tests.support.cluster.killing import KILLED_KINDS, Killer, Moment
from tests.support.cluster.running import assert_audit_passes
from tests.support.money_stories.on_cluster import open_shared_cluster
from tests.support.money_stories.steps import Step
from tests.support.money_stories.story import Story, play

RANDOM_SEEDS = range(101, 121)


def step(action, **choices):
    """Return a step whose `choices` replace the action's random choices.

    Only the sequence of the values matters; the keywords are for the reader. An order is identified by its
    label, such as "Ada, at date 1,", and "std" is the standard ticket type.
    """
    return Step(action, tuple(map(str, choices.values())))


SCRIPTS = {
    15: [  # a series: a refund to the card after a rebooking
        step(
            "order",
            buyer="Ada",
            date_count=1,
            tickets="std, std",
            method="online",
            with_invoice=False,
            with_code=False,
        ),
        step("pay_online", order="Ada, at date 1,", abandons_page=False),
        step("rebook", by_organizer=False, order="Ada, at date 1,", target="date 2"),
        step("cancel", by_organizer=False, order="Ada, at date 2,", whole_order=False, ticket="std"),
    ],
    2: [  # an invoice, a ticket transfer, and half of the price in a refund file
        step("order", buyer="Ada", tickets="std, std", method="transfer", with_invoice=True, with_code=False),
        step(
            "pay_by_bank",
            even_if_not_due=False,
            order="Ada, at the event,",
            amount="all",
            joint_account=False,
            full_statement=False,
        ),
        step(
            "transfer",
            even_if_cancelled=False,
            by_organizer=False,
            order="Ada, at the event,",
            what="one seat",
            ticket="std",
            to="Bob",
        ),
        step("cancel", by_organizer=False, order="Ada, at the event,"),
        step("make_refund_file", event="the event", upload=True),
        step("finish_refund_file", file="file", skip_upload=False),
    ],
    5: [  # two payers, and a refund that fails and is retried
        step("order", buyer="Ada", tickets="std", method="online", with_invoice=False, with_code=False),
        step("pay_online", order="Ada, at the event,", abandons_page=False),
        step(
            "transfer",
            even_if_cancelled=False,
            by_organizer=False,
            order="Ada, at the event,",
            what="all tickets",
            to="Bob",
        ),
        step("buy_parking", order="Bob, at the event,"),
        step("cancel", by_organizer=False, order="Bob, at the event,", whole_order=True),
        step("fail_refund", payer="Bob"),
        step("handle_failed_refund", payer="Bob", pay_another_way=False),
    ],
    22: [  # a course: one payment and one cancellation in several partitions
        step("order", buyer="Ada", tickets="std", method="online", with_invoice=False),
        step("pay_online", order="Ada, at date 1,", abandons_page=False),
        step("cancel", by_organizer=False, order="Ada, at date 1,"),
    ],
}
"""Fixed steps by seed.

They avoid two cases that take a minute to check: the invoice of a changed booking, and a cancellation that
refunds nothing of an online payment.
"""


async def play_all(cluster, killer, scripts, record_property) -> list[Story]:
    """Play each seed's steps (random ones for None), then check the invariants and the audit."""

    async def play_one(seed):
        return await play(await shared_cluster.transport(f"story{seed}"), seed, scripts[seed])

    async with open_shared_cluster(cluster, killer) as shared_cluster:
        stories = await asyncio.gather(*map(play_one, scripts))
    record_property("processes killed in stories", killer.kills.total())
    broken = [f"{story}\n  {story.steps}" for story in stories if story.violations]
    assert not broken, "\n\n".join(broken)
    assert not killer.errors
    assert {kind for kind, _ in killer.kills} == set(KILLED_KINDS)
    await assert_audit_passes(cluster, commands=sum(len(story.steps) for story in stories))
    return stories


async def test_scripted_stories_keep_invariants_while_processes_are_killed(cluster, record_property):
    gaps = {Moment.REQUEST: (3, 7), Moment.JOB: (1, 1), Moment.PROVIDER: (1, 6)}
    killer = Killer(cluster, Random(), gaps, kills_max={Moment.JOB: 1, Moment.PROVIDER: 1})
    for story in await play_all(cluster, killer, SCRIPTS, record_property):
        assert story.steps == SCRIPTS[story.seed], str(story)
        assert {result for _, result in story.responses} == {"accepted"}, str(story)


@pytest.mark.slow
@pytest.mark.timeout(3600)
async def test_random_stories_keep_invariants_while_processes_are_killed(cluster, record_property):
    gaps = {Moment.REQUEST: (5, 25), Moment.JOB: (1, 3), Moment.PROVIDER: (2, 10)}
    killer = Killer(cluster, Random(), gaps, kills_max={})
    await play_all(cluster, killer, dict.fromkeys(RANDOM_SEEDS), record_property)
    assert {moment for _, moment in killer.kills} == set(Moment)
