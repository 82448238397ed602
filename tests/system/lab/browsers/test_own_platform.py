"""`veltrix load --browsers` without a URL."""

import json
import os
import subprocess
import sys


def test_it_starts_a_platform_pays_online_and_measures_the_server(tmp_path):
    """People pay in test mode and get their mails. The report has CPU time and memory; nothing is left."""
    options = ["--payment=online", "-n", "12", "--capacity=8", "--waitlist=0", "--pools=1", "--singles-only"]
    done = subprocess.run(
        [sys.executable, "-m", "veltrix", "load", "--browsers", *options, "--timeout=120", "--json"],
        env={**os.environ, "TMPDIR": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    report = json.loads(done.stdout)
    assert report["checks"]["untold"]["breaches"] == 0
    assert report["browsers"]["results"]["ticket"]["count"] == 8
    assert report["browsers"]["requests"]["payment"]["requests"] >= 3 * 8
    if sys.platform == "linux":
        assert report["browsers"]["server_cpu_us_per_person"] > 0
        assert report["browsers"]["server_peak_memory_bytes"] > 50 * 2**20
    assert list(tmp_path.glob("veltrix-load-*")) == []
