"""Tests that the availability model, which simulates months of failures, agrees with results calculated by
hand.

A profile lists a deployment's recurring failures. A failure stops either the intake (accepting commands) or
the deciding (processing them). A command is late if its decision takes more than one second.
"""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from veltrix.lab.simulator.availability.model import MONTH_S, Outcome, simulate
from veltrix.lab.simulator.availability.profile import (
    Behaviour,
    Failure,
    Profile,
    ProfileError,
    Stops,
    built_in_profiles,
    load,
)

pytestmark = pytest.mark.extended

BEHAVIOUR = Behaviour(held_s=10, patience_s=60, dedupe=True, decided_late=0.0, decided_per_s=100)
"""During an outage, the server holds a request for 10 s before refusing it. Clients give up after 60 s."""


def profile(*failures: Failure, behaviour: Behaviour = BEHAVIOUR) -> Profile:
    return Profile("a test", commands_per_s=0.2, behaviour=behaviour, failure=list(failures))


def failure(stops: Stops, every_days: float, length_s: float, **overrides: object) -> Failure:
    """Return a failure whose outage lasts exactly `length_s` seconds."""
    min_median_max_s = (length_s, length_s, length_s)
    return msgspec.convert(
        {
            "cause": "it",
            "source": "a test",
            "stops": stops,
            "every_days": every_days,
            "recovery_s": min_median_max_s,
            **overrides,
        },
        Failure,
    )


def simulate_runs(failure_profile: Profile, months: float = 4.0, runs: int = 10) -> Outcome:
    """Return the summed outcome of several seeded runs."""
    total = Outcome(0.0)
    for seed in range(runs):
        total.add(simulate(failure_profile, seed, months))
    return total


def test_without_failures_nothing_is_late():
    outcome = simulate(profile(), seed=1, months=1.0)
    assert outcome.commands == pytest.approx(0.2 * MONTH_S, rel=0.01)
    assert (outcome.accepted, outcome.in_time, outcome.lost, outcome.doubled) == (1.0, 1.0, 0, 0)


def test_outcome_is_determined_by_the_seed():
    ha = load("ha")
    assert simulate(ha, seed=3, months=6.0) == simulate(ha, seed=3, months=6.0)
    assert simulate(ha, seed=3, months=6.0) != simulate(ha, seed=4, months=6.0)


def test_intake_outage_refuses_requests_whose_hold_time_runs_out():
    """Requests are held for 10 s, so a 100 s outage refuses 90% of those that arrive during it."""
    outcome = simulate_runs(profile(failure(Stops.INTAKE, every_days=1.0, length_s=100.0)))
    affected = outcome.failures * 20.0  # 0.2 commands per second for 100 s
    assert outcome.refused == pytest.approx(0.9 * affected, rel=0.05)
    assert outcome.decided_late == pytest.approx(0.09 * affected, rel=0.1), (
        "9% wait between one and ten seconds, and are decided late"
    )


def test_processing_outage_delays_decisions_but_refuses_nothing():
    """The log still accepts commands, and those from the outage's last second are decided in time."""
    outcome = simulate_runs(profile(failure(Stops.DECIDING, every_days=1.0, length_s=20.0)))
    assert outcome.refused == 0
    # 0.2 commands per second are late for 19 of the 20 s, and briefly while the backlog drains.
    assert outcome.decided_late == pytest.approx(outcome.failures * 0.2 * 19.2, rel=0.1)


def test_intake_stops_while_two_of_three_hosts_are_down():
    host_failure = failure(
        Stops.NOTHING,
        every_days=30.0,
        length_s=0.0,
        repair_h=(24.0, 24.0, 24.0),
        group="hosts",
        units=3,
        needs=1,
    )
    assert (
        simulate_runs(profile(host_failure)).refused
        < simulate_runs(profile(msgspec.structs.replace(host_failure, needs=2))).refused
    )
    outcome = simulate_runs(profile(msgspec.structs.replace(host_failure, needs=2)), months=12.0, runs=40)
    # Each host is down for p = 1/31 of the time, so two are down for 3 p² (1 - p) and all three for p³.
    share = 3 * (1 / 31) ** 2 * (30 / 31) + (1 / 31) ** 3
    assert outcome.refused / outcome.commands == pytest.approx(share, rel=0.25)


def test_asynchronous_replication_loses_acknowledged_commands():
    """Each failure loses the last 5 s, which is one command at 0.2 commands per second."""
    outcome = simulate_runs(profile(failure(Stops.INTAKE, every_days=1.0, length_s=0.0, loses_s=5.0)))
    assert outcome.lost == pytest.approx(outcome.failures, rel=0.1)
    assert outcome.wrong_notices == outcome.lost


def test_retries_without_deduplication_execute_commands_twice():
    """Each outage affects 120 commands, and all take effect after their client has timed out and retried.

    The commands of the 3 s before each outage are also processed again (`repeats_s`).
    """
    without_dedupe = Behaviour(
        held_s=0, patience_s=30, dedupe=False, decided_late=0, decided_per_s=100, executed_late=1.0
    )
    outage = failure(Stops.INTAKE, every_days=1.0, length_s=600.0, repeats_s=3.0)
    outcome = simulate_runs(profile(outage, behaviour=without_dedupe))
    assert outcome.doubled > outcome.failures * 100
    assert outcome.timed_out == outcome.refused
    deduplicated = simulate_runs(
        profile(outage, behaviour=msgspec.structs.replace(without_dedupe, dedupe=True))
    )
    assert deduplicated.doubled == 0


def test_ha_profile_meets_the_objective_and_as_found_profile_does_not():
    """Profile "ha" is the shipped three-host cluster, and "as-found" a setup with manual failover."""
    ha, as_found = simulate_runs(load("ha"), months=6.0), simulate_runs(load("as-found"), months=6.0)
    assert ha.accepted >= 0.9999
    assert ha.in_time >= 0.999
    assert (ha.lost, ha.doubled, ha.wrong_notices, ha.timed_out) == (0, 0, 0, 0)
    assert as_found.longest_s > 300
    assert min(as_found.lost, as_found.doubled, as_found.wrong_notices, as_found.timed_out) > 0
    assert as_found.in_time < 0.999


def test_every_shipped_failure_rate_cites_a_source():
    for name in built_in_profiles():
        for entry in load(name).failure:
            assert entry.source, entry.cause


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("title = 3", "title"),
        ("nonsense", "key/value"),
        ("", "title"),
        ("recovery_s = [3, 2, 1]", "recovery_s"),
        ("every_days = 0", "every_days"),
        ("needs = 2", "group"),
        ("surprise = true", "surprise"),
        ('stops = "the world"', "stops"),
    ],
)
def test_a_malformed_profile_is_refused_with_the_field(tmp_path: Path, text: str, message: str):
    valid_lines = {
        "title": 'title = "a test"',
        "commands_per_s": "commands_per_s = 1",
        "behaviour": "[behaviour]\nheld_s = 1\npatience_s = 1\ndedupe = true\n"
        "decided_late = 0\ndecided_per_s = 1",
        "failure": '[[failure]]\ncause = "it"\nsource = "a test"',
        "every_days": "every_days = 1",
        "stops": 'stops = "intake"',
        "recovery_s": "recovery_s = [1, 2, 3]",
    }
    name = text.partition(" ")[0]
    lines = [] if not text else list((valid_lines | {name: text}).values())
    path = tmp_path / "profile.toml"
    path.write_text("\n".join(lines))
    with pytest.raises(ProfileError, match=message):
        load(str(path))


@pytest.mark.parametrize(
    ("length_s", "pages_wait", "failed"), [(21.0, True, 0), (21.0, False, 11), (600.0, True, 144)]
)
def test_checkouts_fail_if_pages_do_not_wait_or_the_buyer_gives_up(length_s, pages_wait, failed):
    """A database failover can break a checkout (a "journey") although the API accepts every command.

    A checkout has 5 steps in 180 s, and 0.2 checkouts begin per second. If steps fail for `w` seconds, 0.2 *
    min(5 * w, w + 180) checkouts fail. `w` is the outage minus the time that a step can wait: the buyer's
    patience (60 s) if pages wait, and otherwise the server's hold time (10 s).
    """
    behaviour = msgspec.structs.replace(BEHAVIOUR, pages_wait=pages_wait)
    outcome = simulate_runs(
        profile(failure(Stops.DECIDING, every_days=10.0, length_s=length_s), behaviour=behaviour)
    )
    assert outcome.accepted == 1.0
    assert outcome.journeys_failed / outcome.failures == pytest.approx(failed, rel=0.01)
    assert outcome.journeys_delayed > outcome.journeys_failed
