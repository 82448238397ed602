"""The systemd units."""

import asyncio
import re
import shutil
import socket
import subprocess
import sys

import pytest

from tests.support.deploy.tools import DEPLOY
from tests.support.engines import unavailable

UNITS = sorted(path for path in (DEPLOY / "systemd").iterdir() if path.suffix != ".toml")
EXPOSURE_MAX = 2.0  # of 10, as systemd counts


@pytest.fixture
def analyze():
    """Runs systemd-analyze; its output."""
    if shutil.which("systemd-analyze") is None:
        unavailable("the systemd units: there is no systemd-analyze (apt-get install systemd)")

    def run(*arguments):
        done = subprocess.run(["systemd-analyze", *arguments], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    return run


def test_units_are_valid(analyze, tmp_path):
    """systemd knows each directive and value, and the commands exist with their options."""
    for unit in UNITS:
        text = unit.read_text()
        for command in re.findall(r"^ExecStart=/opt/veltrix/bin/veltrix (\S+)(.*)$", text, re.MULTILINE):
            known = subprocess.run(
                [sys.executable, "-m", "veltrix", command[0], "--help"],
                capture_output=True,
                text=True,
                check=True,
            )
            for option in re.findall(r"--[a-z-]+", command[1]):
                assert option in known.stdout
        (tmp_path / unit.name).write_text(text.replace("/opt/veltrix/bin/veltrix", sys.executable))
    analyze("verify", "--recursive-errors=no", *(str(tmp_path / unit.name) for unit in UNITS))


@pytest.mark.parametrize("name", [unit.name for unit in UNITS if unit.suffix == ".service"])
def test_services_are_confined(analyze, name):
    """`systemd-analyze security` rates them as little exposed."""
    total = analyze("security", "--offline=true", "--no-pager", str(DEPLOY / "systemd" / name))
    found = re.search(r"exposure level for \S+: ([\d.]+)", total)
    assert found is not None
    assert float(found[1]) <= EXPOSURE_MAX


async def test_a_started_service_serves(platform, tmp_path):
    """systemd waits until requests are answered, so the next command finds the platform."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(tmp_path / "notify"))
        manager.setblocking(False)
        await platform.stop()
        platform.settings["NOTIFY_SOCKET"] = str(tmp_path / "notify")
        await platform.start()
        async with asyncio.timeout(10):
            assert await asyncio.get_running_loop().sock_recv(manager, 100) == b"READY=1"
    assert "\nType=notify\n" in (DEPLOY / "systemd" / "veltrix.service").read_text()
