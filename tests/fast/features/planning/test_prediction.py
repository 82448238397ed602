"""Tests of capacity predictions for a ticket sale: ranges, bottlenecks, verdicts and suggested changes.

`CALIBRATION` holds fixed sample costs for the server `SETUP`. A prediction "holds" if the server copes with
the sale. An order takes two seats, and a draw is a lottery that replaces first come, first served. Arrival
patterns and storage of the calibration are covered too.
"""

from __future__ import annotations

import pytest

from tests.support.planning import CALIBRATION, SETUP
from veltrix.adapters.memory.documents import MemoryDocuments
from veltrix.domain.mail.budget import MailBudget
from veltrix.domain.values import replace
from veltrix.features.planning.events import arrival_pattern
from veltrix.features.planning.inputs import Arrival, DrawState, Payment, Situation, Tls
from veltrix.features.planning.prediction import MAX_SLOWDOWN, MIN_SLOWDOWN, predict, with_cores
from veltrix.features.planning.results import ChangeKind, Resource, TroubleKind, Verdict
from veltrix.features.planning.store import decode_calibration, load_calibration, save_calibration

pytestmark = pytest.mark.extended

RUSH = Situation(people=100_000, seats=2_000)


def test_a_quiet_sale_has_no_bottleneck_and_needs_no_change():
    prediction = predict(Situation(people=300, seats=1_000, arrival=Arrival(60)), CALIBRATION)
    assert (prediction.holds, prediction.bottleneck, prediction.changes) == (True, None, ())
    assert (prediction.sold_out_s, prediction.all_answered_s.likely) == (None, 60)


@pytest.mark.parametrize(
    ("setup", "bottleneck", "change"),
    [
        (replace(SETUP, tls=Tls.RSA), Resource.TLS, ChangeKind.ECDSA),
        (replace(SETUP, tls=Tls.RSA), Resource.TLS, ChangeKind.TLS_ELSEWHERE),
        (replace(SETUP, cores=8), Resource.HTTP, ChangeKind.CACHE),
        (replace(SETUP, bandwidth_mbit=50), Resource.BANDWIDTH, ChangeKind.BANDWIDTH),
        (replace(SETUP, cores=8), Resource.HTTP, ChangeKind.PROCESSES),
        (replace(SETUP, http_processes=0), Resource.DECIDER, ChangeKind.CORES),
    ],
)
def test_a_bottleneck_comes_with_its_remedy(setup, bottleneck, change):
    """At most three changes are suggested, and one of them addresses the bottleneck."""
    prediction = predict(RUSH, CALIBRATION, setup)
    assert prediction.bottleneck is bottleneck
    assert change in [change.kind for change in prediction.changes]
    assert len(prediction.changes) <= 3
    # The stated effect of doubling the cores to four equals the prediction for such a server.
    (cores,) = [change for change in predict(RUSH, CALIBRATION).changes if change.kind is ChangeKind.CORES]
    assert cores.after_s == predict(RUSH, CALIBRATION, with_cores(SETUP, 4)).all_answered_s.likely


def test_another_machine_is_extrapolated_and_has_a_wider_range():
    """Adding a cache in front of the measured machine is not an extrapolation."""
    sold_out = replace(RUSH, seats=0)  # the same requests at any speed
    here, larger = (
        predict(sold_out, CALIBRATION, setup)
        for setup in (replace(SETUP, has_cache=True), with_cores(SETUP, 8))
    )
    assert (here.is_extrapolated, larger.is_extrapolated) == (False, True)
    widths = [(time.high - time.low) / time.likely for time in (here.all_answered_s, larger.all_answered_s)]
    # A range spans the fastest to the slowest assumed speed. Extrapolation adds 0.05 at each end.
    assert widths == pytest.approx([MAX_SLOWDOWN - MIN_SLOWDOWN, MAX_SLOWDOWN - MIN_SLOWDOWN + 0.1], abs=0.03)


def test_memory_shortage_is_fixed_by_the_suggested_amount():
    """4 GiB hold about 204,000 connections of 20 KB."""
    crowd = replace(RUSH, people=400_000)
    prediction = predict(crowd, CALIBRATION)
    assert prediction.trouble.kind is TroubleKind.MEMORY
    assert (prediction.trouble.people.likely, prediction.trouble.share) == pytest.approx(
        (204_000, 0.49), rel=0.01
    )
    assert predict(crowd, CALIBRATION, replace(SETUP, memory_bytes=prediction.changes[0].value)).holds


def test_people_beyond_the_connections_take_no_memory_but_may_give_up():
    """Visitors beyond the connection limit get a page that retries for 15 minutes."""
    setup = replace(SETUP, connections=10_000)
    assert predict(replace(RUSH, people=400_000), CALIBRATION, setup).verdict is Verdict.SLOW
    prediction = predict(replace(RUSH, people=2_000_000), CALIBRATION, setup)
    assert (prediction.trouble.kind, prediction.turned_away) == (TroubleKind.PATIENCE, 1_990_000)


@pytest.mark.parametrize(
    ("budget", "verdict"),
    [
        (MailBudget(per_day=1_005), Verdict.HOLDS),
        (MailBudget(per_minute=30), Verdict.SLOW),
        (MailBudget(per_day=505), Verdict.FAILS),
    ],
)
def test_the_mail_budget_counts_for_the_verdict(budget, verdict):
    """The sale needs 1,000 mails, and five of the daily budget are reserved for urgent ones."""
    prediction = predict(
        Situation(people=1_000, seats=2_000), CALIBRATION, replace(SETUP, mail_budget=budget)
    )
    assert prediction.verdict is verdict
    assert (prediction.trouble and round(prediction.trouble.share, 2)) == (
        0.5 if verdict is Verdict.FAILS else None
    )


@pytest.mark.parametrize(("stored", "expected"), [(10, 40), (3, 3)])
def test_payment_rate_follows_the_settings_unless_a_custom_rate_is_stored(stored, expected):
    """The payment provider's configured limit changes twice.

    A stored rate of 10 is only the default, which release 0.8.0 saved. A rate of 3 is the operator's choice.
    """
    setup = replace(SETUP, payments_per_s=stored)
    setup = setup.with_provider(buyers_per_s=20).with_provider(buyers_per_s=40)
    assert setup.payments_per_s == expected


def test_a_low_mail_limit_is_pointed_out():
    """Raising the rate from 1 to 10 per second saves 900 s on 1,000 mails."""
    change = predict(RUSH, CALIBRATION, replace(SETUP, mails_per_s=1)).changes[-1]
    assert (change.kind, change.value) == (ChangeKind.MAIL_LIMIT, 10)
    assert change.before_s - change.after_s == pytest.approx(900, abs=2)


@pytest.mark.parametrize(
    ("limit", "kind", "remedy"),
    [
        ({"payments_per_s": 0.1}, TroubleKind.PAYMENTS, ChangeKind.PAY_LATER),
        ({"mails_per_s": 0.01}, TroubleKind.MAILS, ChangeKind.MAIL_LIMIT),
    ],
)
def test_payments_and_mails_count_for_the_verdict(limit, kind, remedy):
    """At these rates, 1,000 orders take hours."""
    prediction = predict(replace(RUSH, payment=Payment.ONLINE), CALIBRATION, replace(SETUP, **limit))
    assert (prediction.verdict, prediction.trouble.kind) == (Verdict.FAILS, kind)
    assert (prediction.changes[0].kind, prediction.changes[0].verdict) == (remedy, Verdict.HOLDS)


@pytest.mark.parametrize("share", [0.9, 1.1])
def test_limit_inside_the_predicted_range_gives_a_close_verdict(share):
    memory = round(predict(RUSH, CALIBRATION).memory_bytes.likely * share)
    assert predict(RUSH, CALIBRATION, replace(SETUP, memory_bytes=memory)).verdict is Verdict.CLOSE


def test_ranges_are_wide_near_saturation():
    """People arrive about as fast as they are served. With no seats, the requests do not depend on speed."""
    sold_out = replace(RUSH, seats=0)
    at_once = predict(sold_out, CALIBRATION)
    steady = predict(replace(sold_out, arrival=Arrival(at_once.all_answered_s.likely)), CALIBRATION)
    assert (at_once.has_wide_range, steady.has_wide_range) == (False, True)


@pytest.mark.parametrize(
    "change",
    [
        {"seats": 50_000},
        {"seats": 0},
        {"arrival": Arrival(86_400)},
        {"people": 300_000},
        {"draw": DrawState.IMPOSSIBLE},
        {"draw": DrawState.PENDING},
    ],
)
def test_a_draw_is_suggested_only_for_a_race_that_most_people_lose(change):
    """A draw must also be possible and have room for all entrants."""
    assert predict(replace(RUSH, **change), CALIBRATION).with_draw is None


def test_the_effect_of_a_draw_is_the_prediction_for_entering_it_over_a_day():
    """Everybody enters, nobody pays yet, and nothing sells out."""
    paid = replace(RUSH, payment=Payment.ONLINE)
    race = predict(paid, CALIBRATION)
    drawn = predict(replace(paid, draw=DrawState.PENDING, arrival=Arrival(86_400)), CALIBRATION)
    assert race.with_draw.longest_wait_s == drawn.longest_wait_s.likely < 1 < race.longest_wait_s.likely
    assert (drawn.orders, drawn.sold_out_s, drawn.paid_s) == (RUSH.people, None, None)


def test_only_a_cluster_has_a_recovery_time_for_a_node_failure():
    """The expected seconds are recovery times that the planner takes as given."""
    single, cluster = (
        predict(RUSH, CALIBRATION, replace(SETUP, is_cluster=flag)).failure for flag in (False, True)
    )
    assert (single.process_s, single.node_s, single.waiting) == (3.0, None, 100_000)
    assert (cluster.process_s, cluster.node_s) == (5.3, 27.3)


def test_the_pattern_of_an_earlier_sale_is_that_of_its_busiest_hour():
    """A trial order the day before and a straggler do not stretch it."""
    day_ms = 86_400_000
    assert arrival_pattern([0, *[day_ms] * 3, day_ms + 3_000, 3 * day_ms]) == Arrival(
        within_s=3.0, weights=(3, 0, 1)
    )
    assert (arrival_pattern([5]), arrival_pattern([])) == (Arrival(), None)


async def test_latest_calibration_is_loaded_and_an_unknown_format_is_ignored():
    documents = MemoryDocuments()
    newer = replace(CALIBRATION, machine="another")
    assert await load_calibration(documents) is None
    for calibration in (CALIBRATION, newer):
        await save_calibration(documents, calibration)
        assert await load_calibration(documents) == calibration
    assert decode_calibration(b'{"version": "0.1"}') is None
