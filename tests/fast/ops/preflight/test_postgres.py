"""Findings about a real PostgreSQL, and about clusters that this machine cannot have."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.support.preflight.fitting import codes
from tests.support.preflight.postgres import FLAWLESS, STANDBY, judged
from veltrix.ops.preflight.postgres import judge_postgres


@pytest.mark.parametrize("names", ["*", "pg-2, pg-3", "2 (pg-2, pg-3, pg-4)", 'first 1 ("PG-2", pg-3)'])
def test_every_way_to_name_standbys_is_understood(names):
    """Lists with and without a method or a number are read as PostgreSQL reads them."""
    assert {f.level.value for f in judged(synchronous_standby_names=names)} <= {"advice"}


def test_roles_of_servers_are_told():
    """No primary, two, an old version, a wrong clock and logins without a password are findings."""
    assert codes(judge_postgres([STANDBY], "ledger")) == {"postgres_primary"}
    twice = [FLAWLESS, replace(FLAWLESS, address="pg-2:5432")]
    assert codes(judge_postgres(twice, "ledger")) == {"postgres_primary"}
    assert codes(judged(replace(FLAWLESS, version=14))) == {"postgres_version"}
    assert codes(judged(replace(FLAWLESS, clock_ahead_s=-2.0, clock_slack_s=0.1))) == {"clock_skew"}
    assert codes(judged(replace(FLAWLESS, clock_ahead_s=2.0, clock_slack_s=1.5))) == set()
    assert codes(judged(replace(FLAWLESS, weak_rules=("host all all 10.0.0.0/8 trust",)))) == {
        "postgres_weak_login"
    }
    assert codes(judged(replace(FLAWLESS, standbys=()))) == {"single_replica", "sync_standbys"}


def test_a_clock_that_is_far_off_is_a_danger():
    """Beyond what log time forgives, a clock's difference is no mere advice."""
    (found,) = judged(replace(FLAWLESS, clock_ahead_s=9.0))
    assert (found.level.value, found.value) == ("danger", "9.0 s ahead of this machine's")
