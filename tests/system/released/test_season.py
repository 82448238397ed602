"""Shows that a season finds real defects: 1.0.0 forgets refunds and pass visits when it is restarted."""

import os
import subprocess
import sys

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.cluster.releases import RELEASES, copy_support_for_flat_layout, release_environment
from tests.support.paths import ROOT

SCHOOL_WITH_RESTARTS = """
from unittest.mock import AsyncMock, patch

from tests.support.season.faults import Fault
from tests.support.season.mutants import CLASSES, COURSE
from tests.support.season.play import play

patch("tests.support.season.play.check_figures", AsyncMock()).start()  # 1.0.0 has no figures
for sale in (COURSE, CLASSES):
    reports = (play(seed, [sale], {Fault("stop", ("registration",), (1,)): 1}) for seed in range(20))
    print(next(report for report in reports if report.violations))
"""


@pytest.mark.slow
def test_a_season_finds_the_refunds_and_visits_that_1_0_0_forgets(tmp_path):
    copy_support_for_flat_layout(tmp_path)
    environment = release_environment(RELEASES["1.0.0"], tmp_path)
    environment["PYTHONPATH"] += f"{os.pathsep}{ROOT}"
    report = subprocess.check_output(
        [sys.executable, "-c", SCHOOL_WITH_RESTARTS],
        cwd=tmp_path,
        env=os.environ | environment,
        text=True,
        timeout=HANG_TIMEOUT_S,
    )
    assert "refund stays owed" in report, report
    assert "pass visit stays owed" in report, report
