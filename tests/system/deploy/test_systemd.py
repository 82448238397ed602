"""The shipped systemd units: validity, sandboxing and readiness notification."""

import asyncio
import re
import shutil
import socket
import subprocess
import sys

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.engines import unavailable
from tests.support.paths import DEPLOY

UNITS = sorted(path for path in (DEPLOY / "systemd").iterdir() if path.suffix != ".toml")
EXPOSURE_MAX = 2.0  # of 10, as systemd counts


@pytest.fixture
def analyze():
    """A function that runs systemd-analyze and returns its output."""
    if shutil.which("systemd-analyze") is None:
        unavailable("systemd-analyze")

    def run(*arguments):
        result = subprocess.run(["systemd-analyze", *arguments], capture_output=True, text=True, check=False)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    return run


def test_units_are_valid(analyze, tmp_path):
    """systemd knows each directive and value, and the commands exist with their options."""
    for unit in UNITS:
        text = unit.read_text()
        for command, arguments in re.findall(
            r"^ExecStart=/opt/veltrix/bin/veltrix (\S+)(.*)$", text, re.MULTILINE
        ):
            help_run = subprocess.run(
                [sys.executable, "-m", "veltrix", command, "--help"],
                capture_output=True,
                text=True,
                check=True,
            )
            for option in re.findall(r"--[a-z-]+", arguments):
                assert option in help_run.stdout
        (tmp_path / unit.name).write_text(text.replace("/opt/veltrix/bin/veltrix", sys.executable))
    analyze("verify", "--recursive-errors=no", *(str(tmp_path / unit.name) for unit in UNITS))


@pytest.mark.parametrize("name", [unit.name for unit in UNITS if unit.suffix == ".service"])
def test_services_have_a_low_systemd_exposure_score(analyze, name):
    report = analyze("security", "--offline=true", "--no-pager", str(DEPLOY / "systemd" / name))
    score = re.search(r"exposure level for \S+: ([\d.]+)", report)
    assert score is not None
    assert float(score[1]) <= EXPOSURE_MAX


async def test_service_notifies_systemd_when_it_is_ready(platform, tmp_path):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(tmp_path / "notify"))
        manager.setblocking(False)
        await platform.stop()
        platform.settings["NOTIFY_SOCKET"] = str(tmp_path / "notify")
        await platform.start()
        async with asyncio.timeout(HANG_TIMEOUT_S):
            assert await asyncio.get_running_loop().sock_recv(manager, 100) == b"READY=1"
    assert "\nType=notify\n" in (DEPLOY / "systemd" / "veltrix.service").read_text()
