"""The demo against the real platform: it passes, says what it did, can be repeated, and cleans up."""

import signal
from dataclasses import replace

import pytest

from tests.support.load.demo import LIMIT_S
from tests.support.load.fake_server import KEY, Faults, serving
from veltrix.config import load
from veltrix.lab import demo
from veltrix.lab.load import platform
from veltrix.lab.load.command import execute
from veltrix.lab.load.options import LoadOptions
from veltrix.lab.load.platform import shipped_environment


@pytest.fixture(autouse=True)
def patient(monkeypatch):
    """Wait until the platform has started or ended, however long that takes."""
    monkeypatch.setattr(platform, "_START_S", LIMIT_S)
    monkeypatch.setattr(platform, "_STOP_S", LIMIT_S)


def test_the_demo_uses_no_configuration_of_the_machine(tmp_path):
    """Its people are invented, and a real mail server must never hear of them."""
    system = tmp_path / "veltrix.toml"
    system.write_text(
        '[notification]\nchannel = "smtp"\nsender = "a@example.org"\n[smtp]\nhost = "127.0.0.1"\n'
    )
    assert load(environ={"HOME": str(tmp_path)}, system=system).config.notification.channel == "smtp"
    assert load(environ=shipped_environment(tmp_path), system=system).config.notification.channel == "spool"


def test_only_the_last_runs_are_kept(tmp_path):
    """Old runs of the demo are removed, and nothing else that lies beside them."""
    (tmp_path / "mine").mkdir()
    homes = [demo._fresh_directory(tmp_path) for _ in range(6)]
    assert [home.is_dir() for home in homes] == [False, False, False, True, True, True]
    assert (tmp_path / "mine").is_dir()


@pytest.mark.parametrize(
    ("changes", "words"),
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
async def test_what_goes_wrong_after_the_load_fails_the_demo(changes, words):
    """Who was not told once, a notice that did not get out, and a failed audit are each in the verdict."""
    async with serving() as (_, url):
        report = await execute(LoadOptions(url=url, api_key=KEY, registrants=10))
    shown = demo.DemoResult(report, {"accepted": 10}, 10, 1.0, [], {"verdict": "PASS"})
    verdict = replace(shown, **changes).verdict
    assert words in str(verdict)
    assert verdict.exit_code == (1 if changes else 0)


async def test_a_load_that_fails_fails_the_demo():
    """The demo's verdict begins with the load's own."""
    async with serving(Faults(lose=2)) as (_, url):
        report = await execute(LoadOptions(url=url, api_key=KEY, registrants=10))
    shown = demo.DemoResult(report, {"accepted": 10}, 10, 1.0, [], {"verdict": "PASS"})
    assert str(shown.verdict).startswith("VERDICT FAIL: lost (")


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupt_that_python_drops_counts(number):
    """An exception in a destructor is dropped; the interrupt holds all the same."""

    class Dropping:
        def __del__(self):
            signal.raise_signal(number)

    before = signal.signal(number, signal.SIG_DFL)  # whoever runs the tests in the background may ignore it
    try:
        with pytest.raises(KeyboardInterrupt), demo._interruptible():
            Dropping()
    finally:
        signal.signal(number, before)
