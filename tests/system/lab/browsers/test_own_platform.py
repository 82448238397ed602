"""`veltrix load --browsers` starts its own platform when it is given no URL."""

import json
import os
import subprocess
import sys


def test_load_command_starts_a_platform_pays_online_and_reports_cpu_and_memory(tmp_path):
    """Twelve simulated buyers compete for eight seats, so eight of them pay and get a ticket."""
    options = ["--payment=online", "-n", "12", "--capacity=8", "--waitlist=0", "--pools=1", "--singles-only"]
    result = subprocess.run(
        [sys.executable, "-m", "veltrix", "load", "--browsers", *options, "--timeout=120", "--json"],
        env={**os.environ, "TMPDIR": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stdout + result.stderr
    report = json.loads(result.stdout)
    assert report["checks"]["untold"]["breaches"] == 0  # no mail is missing or surplus
    assert report["browsers"]["results"]["ticket"]["count"] == 8
    # Each of the eight buyers makes at least three requests between opening the checkout and seeing the
    # ticket.
    assert report["browsers"]["requests"]["payment"]["requests"] >= 3 * 8
    if sys.platform == "linux":
        assert report["browsers"]["server_cpu_us_per_person"] > 0
        assert report["browsers"]["server_peak_memory_bytes"] > 50 * 2**20
    assert list(tmp_path.glob("veltrix-load-*")) == []
