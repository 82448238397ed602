"""Tests for the preflight checks (of fitness for production) of PostgreSQL.

No server runs. `VALID_PRIMARY` is the inspection result of a healthy primary, and `STANDBY` that of a
standby. "ledger" names the main database, and `clock_error_s` is the uncertainty of the clock measurement.
"""

from __future__ import annotations

import pytest

from tests.support.preflight.postgres import STANDBY, VALID_PRIMARY, postgres_findings
from tests.support.preflight.valid_config import codes
from veltrix.domain.values import replace
from veltrix.ops.preflight.postgres import judge_postgres


@pytest.mark.parametrize("names", ["*", "pg-2, pg-3", "2 (pg-2, pg-3, pg-4)", 'first 1 ("PG-2", pg-3)'])
def test_every_synchronous_standby_names_syntax_is_parsed(names):
    assert {finding.level.value for finding in postgres_findings(synchronous_standby_names=names)} <= {
        "advice"
    }


def test_each_server_flaw_is_reported():
    assert codes(judge_postgres([STANDBY], "ledger")) == {"postgres_primary"}
    two_primaries = [VALID_PRIMARY, replace(VALID_PRIMARY, address="pg-2:5432")]
    assert codes(judge_postgres(two_primaries, "ledger")) == {"postgres_primary"}
    assert codes(postgres_findings(replace(VALID_PRIMARY, version=14))) == {"postgres_version"}
    assert codes(postgres_findings(replace(VALID_PRIMARY, clock_ahead_s=-2.0, clock_error_s=0.1))) == {
        "clock_skew"
    }
    assert codes(postgres_findings(replace(VALID_PRIMARY, clock_ahead_s=2.0, clock_error_s=1.5))) == set()
    assert codes(
        postgres_findings(replace(VALID_PRIMARY, weak_rules=("host all all 10.0.0.0/8 trust",)))
    ) == {"postgres_weak_login"}
    assert codes(postgres_findings(replace(VALID_PRIMARY, standbys=()))) == {
        "single_replica",
        "sync_standbys",
    }


def test_skew_beyond_the_log_time_tolerance_is_a_danger():
    """Command timestamps tolerate clocks that differ by up to 5 s."""
    (finding,) = postgres_findings(replace(VALID_PRIMARY, clock_ahead_s=9.0))
    assert (finding.level.value, finding.value) == ("danger", "9.0 s ahead of this machine's")
