"""Tests of the demo command: configuration isolation, cleanup, verdict and interrupt handling.

The demo starts a platform, runs a load test, and checks that each notice (queued mail) was written to a spool
directory and that an audit of the database passes. `serving` starts a fake server, optionally with faults.
"""

import signal

import pytest

from tests.support.load.demo import LIMIT_S
from tests.support.load.fake_server import KEY, Faults, serving
from veltrix.config import load
from veltrix.domain.values import replace
from veltrix.lab import demo
from veltrix.lab.load import platform
from veltrix.lab.load.command import execute
from veltrix.lab.load.options import LoadOptions
from veltrix.lab.load.platform import shipped_environment


@pytest.fixture(autouse=True)
def long_timeouts(monkeypatch):
    """Extend the platform's start and stop timeouts."""
    monkeypatch.setattr(platform, "_START_S", LIMIT_S)
    monkeypatch.setattr(platform, "_STOP_S", LIMIT_S)


def test_demo_ignores_the_system_configuration(tmp_path):
    """Mail to the demo's made-up addresses must never reach a real mail server."""
    system = tmp_path / "veltrix.toml"
    system.write_text(
        '[notification]\nchannel = "smtp"\nsender = "a@example.org"\n[smtp]\nhost = "127.0.0.1"\n'
    )
    assert load(environ={"HOME": str(tmp_path)}, system=system).config.notification.channel == "smtp"
    assert load(environ=shipped_environment(tmp_path), system=system).config.notification.channel == "spool"


def test_only_the_last_three_runs_and_unrelated_files_are_kept(tmp_path):
    (tmp_path / "mine").mkdir()
    homes = [demo._fresh_directory(tmp_path) for _ in range(6)]
    assert [home.is_dir() for home in homes] == [False, False, False, True, True, True]
    assert (tmp_path / "mine").is_dir()


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({}, "VERDICT PASS"),
        (
            {"mail_problems": ["anna@example.org was sent 0 mails instead of 1"]},
            "not told once: 1, such as anna@",
        ),
        ({"mails": 9}, "9 mails for 10 notices"),
        ({"notices": {"accepted": 10, "dead": 2}}, "notices: 2 dead"),
        ({"audit": {"verdict": "FAIL", "reason": "rows differ"}}, "audit: rows differ"),
        ({"audit": {}}, "audit: None"),
    ],
)
async def test_mail_notice_or_audit_problems_fail_the_demo(changes, message):
    async with serving() as (_, url):
        report = await execute(LoadOptions(url=url, api_key=KEY, registrants=10))
    result = demo.DemoResult(
        report, {"accepted": 10}, mails=10, last_mail_s=1.0, mail_problems=[], audit={"verdict": "PASS"}
    )
    verdict = replace(result, **changes).verdict
    assert message in str(verdict)
    assert verdict.exit_code == (1 if changes else 0)


async def test_failed_load_test_fails_the_demo():
    async with serving(Faults(lose=2)) as (_, url):
        report = await execute(LoadOptions(url=url, api_key=KEY, registrants=10))
    result = demo.DemoResult(
        report, {"accepted": 10}, mails=10, last_mail_s=1.0, mail_problems=[], audit={"verdict": "PASS"}
    )
    assert str(result.verdict).startswith("VERDICT FAIL: lost (")


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
@pytest.mark.parametrize("signal_number", [signal.SIGINT, signal.SIGTERM])
def test_interrupt_inside_a_destructor_is_not_lost(signal_number):
    """Python ignores exceptions raised in `__del__`."""

    class SignalOnDelete:
        def __del__(self):
            signal.raise_signal(signal_number)

    previous_handler = signal.signal(
        signal_number, signal.SIG_DFL
    )  # a background test run may ignore the signal
    try:
        with pytest.raises(KeyboardInterrupt), demo._interruptible():
            SignalOnDelete()
    finally:
        signal.signal(signal_number, previous_handler)


def test_interrupt_is_reported_even_if_it_makes_a_cleanup_fail():
    def run_loop_that_cannot_close():
        try:
            signal.raise_signal(signal.SIGTERM)
        finally:
            raise RuntimeError("Cannot close a running event loop")

    with pytest.raises(KeyboardInterrupt), demo._interruptible():
        run_loop_that_cannot_close()
