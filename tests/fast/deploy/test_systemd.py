"""Checks of the systemd unit files."""

from tests.support.paths import DEPLOY


def test_service_unit_does_not_restrict_proc_with_proc_subset():
    """`ProcSubset` would hide /proc/stat, which the metrics for memory, open files and restarts need."""
    assert "ProcSubset" not in (DEPLOY / "systemd" / "veltrix.service").read_text()
