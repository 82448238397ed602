"""Runs `veltrix cluster demo` on the real engines, without a terminal."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.support.browser import browser
from tests.support.cluster.console import COMMAND_S, ClusterCli
from tests.support.engines import unavailable
from tests.support.observability.prometheus_server import until
from tests.support.paths import ROOT
from veltrix.lab.cluster.launch import Launcher
from veltrix.lab.cluster.local import LocalCluster
from veltrix.lab.cluster.plan import Profile, make_plan
from veltrix.lab.cluster.tools import EngineMissing
from veltrix.lab.cluster_demo.command import DIRECTORY
from veltrix.observability.prometheus import MAIN_QUERIES

pytestmark = pytest.mark.slow

PLANTED_BUG = """
from tests.support.simulator.mutants.planting import Mutant, Patch, plant

patch = Patch(
    "veltrix.services.processing.processor",
    "head.log_time_ms,",
    "head.log_time_ms and head.log_time_ms + 30_000,",
)
plant(Mutant("a successor decides with a wrong time", "the same log gives the same ledger", (patch,)))
"""


@pytest.fixture
def start_demo(tmp_path, engine_tools):
    """Return a context manager that runs the demo, and checks at its end that no process is left."""
    try:
        Launcher(make_plan(Profile.HA, 0), tmp_path, engine_tools).check()
        engine_tools.haproxy()
        engine_tools.promtool()
    except EngineMissing as missing:
        unavailable(missing)

    @contextmanager
    def start(**variables):
        with subprocess.Popen(
            [sys.executable, "-m", "veltrix", "cluster", "demo"],
            cwd=tmp_path,
            env=os.environ | variables,
            stdout=subprocess.PIPE,
            text=True,
            process_group=0,
        ) as demo:
            try:
                yield demo
            finally:
                demo.terminate()
                demo.communicate()
        fallback = LocalCluster.open(tmp_path / DIRECTORY, engine_tools).launcher.fallback_directory()
        assert processes_in(tmp_path, fallback) == []

    yield start
    ClusterCli(tmp_path / DIRECTORY).run("down", "--remove")


def processes_in(*directories):
    """Return the commands that run in one of these directories, or name one."""
    commands = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            commands.append(f"{(process / 'cwd').readlink()} {(process / 'cmdline').read_bytes()}")
    return [command for command in commands if any(str(directory) in command for directory in directories)]


def read_until(demo, text):
    output = ""
    for line in demo.stdout:
        output += line
        if text in line:
            return output
    pytest.fail(f"the demo ended without {text!r}:\n{output}")


async def test_demo_survives_four_faults_and_its_addresses_and_report_work(
    start_demo, tmp_path, tmp_path_factory
):
    with browser(tmp_path_factory.mktemp("chromium")) as page, start_demo() as demo:
        output = read_until(demo, "killed: processing")
        urls = dict(re.findall(r"(\w+): (http://\S+)", output))
        await page.open(urls["Shop"])
        await page.follow("Continue")
        await page.fill({"Name": "Ada Lovelace", "E-mail": "ada@example.org"})
        await page.click("Buy now")
        await page.until("document.title == 'Simulated payment'")
        await page.follow("Pay")
        await page.until("document.body?.innerText.includes('paid online')")
        await page.open(urls["Console"])
        await page.follow("Sign in")
        assert "On sale" in await page.run("document.body.innerText")
        await page.open(urls["Graphs"])
        await page.until(
            f"document.querySelectorAll('.rickshaw_graph > svg path.path').length == {len(MAIN_QUERIES)}",
        )
        output += demo.stdout.read()
        assert demo.wait() == 0, output
        await page.open((tmp_path / DIRECTORY / "report.html").as_uri())
        assert await page.violations() == []
    assert re.findall(r"killed: (\w+)-\d", output) == ["processing", "kafka", "etcd", "postgres"]
    assert re.findall(r"VeltrixProcessDown: (\w+)", output)[-3:] == ["pending", "firing", "ended"], output
    assert "\x1b" not in output


def test_demo_fails_with_a_bug_that_only_a_failover_reveals(start_demo, tmp_path):
    (tmp_path / "sitecustomize.py").write_text(PLANTED_BUG)
    with start_demo(PYTHONPATH=f"{tmp_path}:{ROOT}") as demo:
        output = demo.stdout.read()
        assert demo.wait() == 1, output
    assert "the audit failed" in " ".join(output.split())
    assert "the audit failed" in (tmp_path / DIRECTORY / "report.html").read_text()


@pytest.mark.parametrize(
    "file",
    ["run/etcd-1.json", "postgres-*/data/PG_VERSION", "logs/prepare.log", "run/ticker-1.json", "spool/*.eml"],
    ids=["engines", "initdb", "schemas", "services", "sale"],
)
def test_signal_at_any_step_leaves_no_process(start_demo, tmp_path, file):
    """The signal goes to the whole process group, as that of Ctrl-C does."""
    with start_demo() as demo:
        until(lambda: any((tmp_path / DIRECTORY).glob(file)), lambda: file, COMMAND_S)
        os.killpg(demo.pid, signal.SIGTERM)
        assert demo.wait() == 130
