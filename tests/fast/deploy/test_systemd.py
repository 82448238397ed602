"""Checks of the systemd unit files."""

from tests.support.deploy.tools import DEPLOY


def test_metrics_can_read_proc():
    """Without /proc/stat there are no metrics of memory, open files and restarts, nor their alerts."""
    assert "ProcSubset" not in (DEPLOY / "systemd" / "veltrix.service").read_text()
