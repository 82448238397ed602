"""`veltrix demo` on a real platform: its output, its failure handling and its cleanup."""

import io
import json
import os
import re
import signal
import subprocess
import sys

import httpx
import psutil
import pytest
from rich.console import Console

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.load.demo import LIMIT_S, run
from veltrix.lab import demo
from veltrix.lab.load import platform
from veltrix.lab.load.platform import LocalPlatform, shipped_environment
from veltrix.lab.load.report import EXIT_UNUSABLE

MAIN_WITH_LONG_TIMEOUTS = f"""
from veltrix.cli import main
from veltrix.lab.load import platform
platform._START_S = platform._STOP_S = {LIMIT_S}
main()
"""


@pytest.fixture(autouse=True)
def long_timeouts(monkeypatch):
    """Extend the platform's start and stop timeouts for busy machines."""
    monkeypatch.setattr(platform, "_START_S", LIMIT_S)
    monkeypatch.setattr(platform, "_STOP_S", LIMIT_S)


def leftover_processes(tmp_path) -> list[psutil.Process]:
    """Return the running child processes whose command line mentions `tmp_path`."""
    living = [child for child in psutil.Process().children() if child.status() != psutil.STATUS_ZOMBIE]
    return [child for child in living if str(tmp_path) in " ".join(child.cmdline())]


def test_demo_passes_traces_a_registration_and_prints_a_working_sign_in_link(tmp_path, monkeypatch):
    """The directory is deliberately given as a relative path."""
    console = Console(file=io.StringIO(), width=200)
    pages = []

    def open_sign_in_link(platform):
        link = re.search(r"http\S+/console/sign-in/\S+", console.file.getvalue()).group()
        with httpx.Client(follow_redirects=True, timeout=HANG_TIMEOUT_S) as browser:
            pages.append(browser.post(link, data={"press": "Sign in"}).text)

    monkeypatch.setattr(demo, "_wait_until_interrupted", open_sign_in_link)
    monkeypatch.chdir(tmp_path.parent)
    code = demo.run_demo(console, people=60, directory=tmp_path.relative_to(tmp_path.parent), keep=True)
    text = console.file.getvalue()
    assert code == 0, text
    assert "VERDICT PASS" in text, text
    for words in (
        "Serving",
        "register: confirmed",
        "Sent",
        "Audited",
        "  requests",
        "  result",
        "decided",
        "link",
        "Subject:",
    ):
        assert words in text
    assert "Midsummer Night" in pages[0]
    assert leftover_processes(tmp_path) == []
    assert len(list(tmp_path.glob("*/data/spool"))) == 1


@pytest.mark.slow
def test_demo_passes_on_a_busy_platform_and_prints_one_json_document(tmp_path, monkeypatch, capsys):
    """The demo must follow 202 responses to their decisions, and tolerate an earlier run's directory."""
    (tmp_path / "20200101T000000.000000-1").mkdir()
    busy = {"VELTRIX_HTTP_HELD_REQUESTS_MAX": "1"}
    monkeypatch.setattr(platform, "shipped_environment", lambda place: shipped_environment(place) | busy)
    code, text = run(tmp_path, as_json=True)
    report = json.loads(capsys.readouterr().out)
    assert (code, text) == (0, "")
    assert (report["verdict"], report["load"]["verdict"], report["audit"]["verdict"]) == ("PASS",) * 3
    assert report["mails"] == report["notices"]["accepted"] > 0


def test_a_platform_that_does_not_start_is_shown_with_its_log(tmp_path, monkeypatch):
    monkeypatch.setattr(
        platform, "_VELTRIX", (sys.executable, "-c", "print('port taken'); raise SystemExit(3)")
    )
    code, text = run(tmp_path)
    assert code == EXIT_UNUSABLE
    assert "port taken" in text
    assert text.splitlines()[-1] == "VERDICT FAIL: veltrix serve ended with exit code 3"


@pytest.mark.alike
@pytest.mark.parametrize("signal_number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupted_demo_stops_what_it_started(tmp_path, signal_number):
    with subprocess.Popen(
        [sys.executable, "-c", MAIN_WITH_LONG_TIMEOUTS, "demo", "--people", "3000"],
        env={**os.environ, "XDG_STATE_HOME": str(tmp_path)},
        stdout=subprocess.PIPE,
        text=True,
        # Whoever runs the tests in the background may ignore Ctrl-C, and children inherit that.
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # noqa: PLW1509 - no threads here
    ) as process:
        assert process.stdout is not None
        for line in process.stdout:
            if line.startswith("Opening"):
                break
        children = psutil.Process(process.pid).children()
        assert children
        process.send_signal(signal_number)
        process.communicate()
    assert process.returncode == 130
    assert not [child for child in children if child.is_running()]


def test_demo_platform_ignores_the_users_configuration(tmp_path, monkeypatch):
    monkeypatch.setenv("VELTRIX_HTTP_PORT", "1")
    monkeypatch.setenv("VELTRIX_CONFIG", "/nowhere.toml")
    environment = shipped_environment(tmp_path)
    assert [name for name in environment if name.startswith("VELTRIX_")] == ["VELTRIX_CONFIG"]
    assert environment["VELTRIX_CONFIG"] == os.devnull
    assert environment["XDG_CONFIG_HOME"].startswith(str(tmp_path))
    running = LocalPlatform.start(tmp_path)
    try:
        assert running.is_running()
        assert running.new_key().startswith("vk_")
    finally:
        assert running.stop() == 0


def test_restarted_platform_reports_its_new_address(tmp_path):
    """The log still has the earlier run's address. The fake server logs its process id as its URL."""
    entry = "{'message': 'serving', 'local_url': str(os.getpid())}"
    script = f"import json, os, signal; print(json.dumps({entry}), flush=True); signal.pause()"
    for _ in range(2):
        running = LocalPlatform.start(tmp_path, (sys.executable, "-c", script))
        try:
            assert running.url == str(running.process.pid)
        finally:
            running.stop()
