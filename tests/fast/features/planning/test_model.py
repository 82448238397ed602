"""Tests of the capacity model of a ticket sale, with hand-computed cases and seeded random cases.

`simulate` takes the demand (`Situation`), the servers (`Setup`) and the seconds that each kind of request
costs. An order takes two seats by default, and `Arrival(n)` spreads the visitors over n seconds. The
"decider" is the process that handles an event's orders sequentially; events are sharded into partitions.
"""

from __future__ import annotations

from dataclasses import fields
from random import Random

import pytest

from tests.support.planning import CALIBRATION, COSTS, SETUP
from veltrix.domain import limits
from veltrix.domain.values import replace
from veltrix.features.planning.inputs import Arrival, Cost, Costs, Payment, Setup, Situation, Tls
from veltrix.features.planning.model import PLAN_STEPS, simulate
from veltrix.features.planning.prediction import predict
from veltrix.features.planning.results import Resource

pytestmark = pytest.mark.extended

SEEDS = range(60)
EIGHT_CORES_NO_TLS = replace(SETUP, tls=Tls.NONE, cores=8)


def costs_with_only(**costs):
    """Return costs that are zero except for the given ones."""
    zero_costs = {field.name: Cost() for field in fields(Costs) if field.type == "Cost"}
    return replace(COSTS, **zero_costs | {"mail_s": 0.0} | costs)


def random_scenario(seed):
    random = Random(seed)
    situation = Situation(
        people=round(10 ** random.uniform(0, 5.5)),
        seats=round(10 ** random.uniform(-1, 5)),
        waitlist=random.choice([0, 0, 500]),
        events=random.choice([1, 1, 7]),
        seats_per_order=random.uniform(1, 3),
        questions=random.choice([0, 20]),
        payment=random.choice(list(Payment)),
        arrival=Arrival(random.choice([0, 0, 7.5, 120]), random.choice([(1,), (9, 0, 3, 1)])),
        reloads=random.random(),
        typing_s=random.choice([0, 0, 30]),
    )
    cores = random.choice([1, 2, 8])
    setup = Setup(
        cores=cores,
        memory_bytes=2**32,
        http_processes=cores // 2,
        tls=random.choice(list(Tls)),
        has_cache=random.random() < 0.5,
        bandwidth_mbit=random.choice([100, 1_000]),
        mails_per_s=random.choice([0, 14]),
    )
    return situation, setup


@pytest.mark.parametrize("seed", SEEDS)
def test_people_are_conserved(seed):
    """Everybody gets one answer, no earlier than they arrive, and nothing is oversold."""
    situation, setup = random_scenario(seed)
    outcome = simulate(situation, setup, COSTS)
    assert outcome.answered == pytest.approx(situation.people)
    assert outcome.seated == pytest.approx(min(situation.people, situation.seats / situation.seats_per_order))
    assert outcome.waitlisted == pytest.approx(
        min(situation.people - outcome.seated, situation.waitlist), abs=1e-5
    )
    assert outcome.waiting[-1] == pytest.approx(0, abs=1e-3)
    assert outcome.peak <= situation.people + 1e-3
    assert outcome.all_answered_s >= max(situation.arrival.within_s, outcome.half_answered_s)
    assert outcome.all_answered_s >= max(outcome.sold_out_s or 0, outcome.longest_wait_s)
    assert max(outcome.busy.values()) <= 1 + 1e-9


@pytest.mark.parametrize("seed", SEEDS)
def test_more_capacity_is_never_slower(seed):
    """The tolerance is one simulation step, and for mails one step per request before the order.

    Seats are plentiful or absent, because near a sell-out faster pages cause more refused orders.
    """
    situation, setup = random_scenario(seed)
    situation = replace(situation, seats=3 * situation.people if seed % 4 else 0, waitlist=0)
    before = simulate(situation, setup, COSTS)
    for better in (
        {"cores": 2 * setup.cores},
        {"http_processes": setup.http_processes + 1},
        {"bandwidth_mbit": 10_000},
        {"has_cache": True},
        {"tls": Tls.NONE},
    ):
        after = simulate(situation, replace(setup, **better), COSTS)
        assert after.all_answered_s <= before.all_answered_s + before.step_s, better
        assert (after.mailed_s or 0) <= (before.mailed_s or 0) + 3 * before.step_s, better


@pytest.mark.parametrize("seed", SEEDS)
def test_more_people_are_never_faster(seed):
    """The tolerance is one simulation step."""
    situation, setup = random_scenario(seed)
    doubled = simulate(replace(situation, people=2 * situation.people), setup, COSTS)
    assert doubled.all_answered_s + doubled.step_s >= simulate(situation, setup, COSTS).all_answered_s


@pytest.mark.alike(every=3)
@pytest.mark.parametrize("seed", SEEDS[:30])
def test_predictions_are_consistent(seed):
    """No predicted time precedes the arrivals that it depends on, and no suggestion worsens the verdict."""
    situation, setup = random_scenario(seed)
    prediction = predict(situation, CALIBRATION, replace(setup, memory_bytes=2**30))
    for time_s, people in (
        (prediction.half_answered_s, situation.people / 2),
        (prediction.all_answered_s, situation.people),
        (prediction.sold_out_s, situation.seats / situation.seats_per_order),
        (prediction.mailed_s, prediction.orders - 0.5),
    ):
        if time_s:
            assert situation.people * situation.arrival.share_by(time_s.low + 1e-6) >= people - 1e-3
    assert all(change.verdict.rank <= prediction.verdict.rank for change in prediction.changes)
    last_due_s = situation.arrival.within_s + situation.typing_s
    for time_s in filter(None, (prediction.all_answered_s, prediction.paid_s, prediction.mailed_s)):
        assert prediction.total_wait_s.likely >= time_s.likely - last_due_s - 1e-6
    if prediction.holds:
        assert prediction.total_wait_s.high <= limits.PLAN_SLOW_S and not prediction.turned_away
        assert prediction.memory_bytes.high <= 2**30


@pytest.mark.parametrize("http_processes", [0, 1, 2])
def test_early_orders_and_mails_finish_quickly_if_there_is_no_queue(http_processes):
    situation = Situation(people=100_000, seats=2_000, arrival=Arrival(120))
    outcome = simulate(situation, replace(SETUP, http_processes=http_processes), COSTS)
    assert outcome.sold_out_s <= outcome.mailed_s < 6


@pytest.mark.parametrize(("typing_s", "sold_out_s", "answered_s"), [(0, 0.2, 10), (30, 30.2, 40)])
def test_visits_that_have_begun_go_before_new_ones(typing_s, sold_out_s, answered_s):
    """Serving all pages takes 10 s.

    With typing time, everyone gets the form before the sell-out and submits an order.
    """
    situation = Situation(people=10_000, seats=200, typing_s=typing_s)
    outcome = simulate(
        situation,
        EIGHT_CORES_NO_TLS,
        costs_with_only(page=Cost(0.001), sold_out_page=Cost(0.001), refusal=Cost(0.001)),
    )
    assert (outcome.sold_out_s, outcome.all_answered_s) == pytest.approx((sold_out_s, answered_s), abs=0.4)


@pytest.mark.parametrize(("events", "partitions", "expected_s"), [(1, 12, 10), (11, 12, 14), (11, 1, 10)])
def test_partitions_split_the_batches(events, partitions, expected_s):
    """Eleven partitions need ten extra batches for every 50 orders."""
    situation = Situation(people=10_000, seats=10**6, events=events)
    costs = costs_with_only(free_order=Cost(0.001), batch=Cost(0.002))
    outcome = simulate(situation, replace(EIGHT_CORES_NO_TLS, partitions=partitions), costs)
    assert outcome.all_answered_s == pytest.approx(expected_s)


@pytest.mark.parametrize(("events", "expected_s"), [(1, 100), (100, 25)])
def test_all_deciders_share_one_database(events, expected_s):
    """The database has four cores, and one event uses only one of them."""
    cluster = replace(EIGHT_CORES_NO_TLS, is_cluster=True, cores=1_000, deciders=100)
    situation = Situation(people=100_000, seats=10**6, events=events)
    costs = costs_with_only(stored_order=Cost(database_s=0.001))
    assert simulate(situation, cluster, costs).all_answered_s == pytest.approx(expected_s)


@pytest.mark.parametrize(
    ("people", "is_cluster", "expected_s"), [(1_000, False, 10), (9_000, False, 30), (9_000, True, 0)]
)
def test_single_machine_delays_mails_up_to_30_seconds_during_a_rush(people, is_cluster, expected_s):
    costs = costs_with_only(page=Cost(0.01), sold_out_page=Cost(0.01))
    # A cluster needs two HTTP processes for the speed of one.
    setup = replace(EIGHT_CORES_NO_TLS, is_cluster=is_cluster, http_processes=2 if is_cluster else 1)
    outcome = simulate(Situation(people=people, seats=2), setup, costs)
    assert outcome.mailed_s == pytest.approx(expected_s, abs=1)


def test_orders_take_priority_over_requests_for_the_form():
    """As a result, few paid orders are refused, even if mails would keep the decider busy."""
    situation = Situation(people=10_000, seats=2_000, payment=Payment.LATER)
    costs = costs_with_only(
        form=Cost(0.001), paid_order=Cost(decider_s=1e-4), refusal=Cost(0.001), mail_s=0.1
    )
    outcome = simulate(situation, EIGHT_CORES_NO_TLS, costs)
    assert (outcome.sold_out_s, outcome.all_answered_s) == pytest.approx((1, 10), abs=0.3)


@pytest.mark.parametrize(
    ("events", "has_cache", "expected_s"), [(1, False, 0.5), (8, False, 4), (1_000, False, 20), (8, True, 0)]
)
def test_each_process_renders_the_forms_of_each_paid_event(events, has_cache, expected_s):
    """With few visitors per event, only some of the forms are rendered."""
    situation = Situation(people=20_000, seats=2_000, events=events, payment=Payment.LATER)
    setup = replace(EIGHT_CORES_NO_TLS, http_processes=2, has_cache=has_cache)
    outcome = simulate(situation, setup, costs_with_only(renderings=Cost(0.5)))
    assert outcome.all_answered_s == pytest.approx(expected_s)


def test_time_of_one_busy_process_is_orders_times_cost():
    """There are 10,000 orders of 1 ms each, and the first 1,000 take the 2,000 seats."""
    order = Cost(decider_s=0.001)
    outcome = simulate(
        Situation(people=10_000, seats=2_000),
        EIGHT_CORES_NO_TLS,
        costs_with_only(free_order=order, refusal=order),
    )
    assert (outcome.sold_out_s, outcome.all_answered_s) == pytest.approx((1, 10))
    assert outcome.busy[Resource.DECIDER] == pytest.approx(1)


@pytest.mark.parametrize(("cores", "expected_s"), [(2, 10 * 2.9 / (2 - 0.45)), (100, 10)])
def test_cluster_pays_for_its_engines_on_the_same_cores_and_in_its_http_processes(cores, expected_s):
    """On one machine, two processes would serve these orders in 5 s."""
    cluster = replace(EIGHT_CORES_NO_TLS, is_cluster=True, cores=cores, http_processes=2)
    costs = costs_with_only(free_order=Cost(http_s=0.001))
    outcome = simulate(Situation(people=10_000, seats=10**6), cluster, costs)
    assert outcome.all_answered_s == pytest.approx(expected_s)


def test_more_deciders_help_only_with_several_events():
    costs = costs_with_only(free_order=Cost(decider_s=0.001))
    cluster = replace(EIGHT_CORES_NO_TLS, is_cluster=True, cores=100, deciders=4)
    times_s = [
        simulate(Situation(people=12_000, seats=10**6, events=events), cluster, costs).all_answered_s
        for events in (1, 2, 4, 6)
    ]
    assert times_s == pytest.approx([12, 6, 3, 4])


def test_latecomers_read_sold_out_and_do_not_order():
    """Refusing an order from every latecomer would take five minutes."""
    situation = Situation(people=6_000, seats=200, arrival=Arrival(60))
    outcome = simulate(situation, EIGHT_CORES_NO_TLS, costs_with_only(refusal=Cost(decider_s=0.05)))
    assert (outcome.sold_out_s, outcome.all_answered_s) == pytest.approx((1, 60))


def test_pages_do_not_wait_for_the_decider():
    """The seats last for 10 s, in which 2,000 people get the form and order."""
    order = Cost(decider_s=0.01)
    situation = Situation(people=4_000, seats=2_000, arrival=Arrival(20))
    outcome = simulate(situation, EIGHT_CORES_NO_TLS, costs_with_only(free_order=order, refusal=order * 2))
    assert outcome.sold_out_s == pytest.approx(10)
    assert 26 - 1e-6 <= outcome.all_answered_s <= 30  # arrivals in second 10 may see "sold out"


def test_payments_and_mails_keep_to_their_limits():
    """There are 1,000 orders, and each mail follows its payment."""
    situation = Situation(people=1_000, seats=2_000)
    setup = replace(EIGHT_CORES_NO_TLS, mails_per_s=2, payments_per_s=10)
    online = replace(situation, payment=Payment.ONLINE)
    free, paid = (simulate(sale, setup, costs_with_only()) for sale in (situation, online))
    assert (free.paid_s, free.mailed_s) == (None, pytest.approx(500))
    assert (paid.paid_s, paid.mailed_s) == pytest.approx((100, 500))
    assert simulate(online, replace(setup, mails_per_s=0), costs_with_only()).mailed_s == pytest.approx(100)


@pytest.mark.parametrize("within_s", [0, 600, limits.PLAN_DURATION_MAX_S])
@pytest.mark.parametrize("bandwidth_mbit", [1, 1_000])
def test_step_count_stays_bounded_for_the_largest_crowd(within_s, bandwidth_mbit):
    situation = Situation(people=limits.PLAN_PEOPLE_MAX, seats=10**6, arrival=Arrival(within_s), typing_s=60)
    outcome = simulate(situation, replace(SETUP, bandwidth_mbit=bandwidth_mbit), COSTS)
    assert len(outcome.waiting) <= 2 * PLAN_STEPS


@pytest.mark.parametrize(
    "invalid", [{"people": 0}, {"seats": -1}, {"reloads": 2}, {"typing_s": float("nan")}]
)
def test_invalid_situation_raises_with_the_field_name(invalid):
    with pytest.raises(ValueError, match=f"^{next(iter(invalid))} is "):
        Situation(**{"people": 1, "seats": 1} | invalid)


def test_only_a_very_slow_disk_limits_payments():
    """Payments share their commits, so the provider stays the limit until all workers wait for the disk."""
    sale = Situation(people=1_000, seats=2_000, payment=Payment.ONLINE)
    setup = replace(EIGHT_CORES_NO_TLS, http_processes=1)
    fast, network, slow = (
        simulate(sale, setup, costs_with_only(fsync_s=fsync_s)).paid_s for fsync_s in (0, 0.01, 2)
    )
    assert fast == network < slow / 2
