"""The options of `veltrix cluster rehearse`."""

import pytest

from veltrix.lab.cluster.local import PLAN_FILE
from veltrix.lab.cluster.plan import Profile, make_plan


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--over 5", "need --rush"),
        ("--rush 9 --markdown table.md", "--rush excludes"),
        ("--rush 9 --rate 5", "--rush excludes"),
        ("--rush 9 --browsers 5", "--rush excludes"),
        ("--rush 9 --fault etcd-down", "a rush supports only"),
        ("--rush 9 --fault processing-kill", "needs a successor"),
    ],
)
def test_options_that_do_not_fit_are_refused_before_the_cluster_starts(
    run_in_process, tmp_path, options, message
):
    make_plan(Profile.SMALL, hosts=0).write(tmp_path / PLAN_FILE)
    result = run_in_process("cluster", "rehearse", "-d", str(tmp_path), *options.split())
    assert result.returncode == 2
    assert message in result.stderr
