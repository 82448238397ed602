"""Progress output of long-running commands, with and without a terminal."""

import io

import pytest
from rich.console import Console

from veltrix.cli.cluster import _step_reporter
from veltrix.cli.common import output
from veltrix.cli.common.output import Progress


@pytest.fixture
def terminal(monkeypatch):
    """A buffer that captures standard error as if it were a terminal."""
    out = io.StringIO()
    console = Console(file=out, force_terminal=True, width=100)
    monkeypatch.setattr(output, "console", lambda stderr=False: console)
    return out


def test_terminal_shows_progress_bar(terminal):
    with Progress("Replaying") as bar:
        bar.update(10, 40)
        bar.update(40, 40)
    assert "Replaying" in terminal.getvalue()
    assert "40/40" in terminal.getvalue()


def test_redraws_are_throttled_except_for_the_last(terminal, monkeypatch):
    now_s = [100.0]
    monkeypatch.setattr("time.monotonic", lambda: now_s[0])
    with Progress("Replaying") as bar:
        bar.update(1, 1000)
        before = len(terminal.getvalue())
        for done in range(2, 1000):
            bar.update(done, 1000)
        assert len(terminal.getvalue()) == before
        bar.update(1000, 1000)
        assert "1000/1000" in terminal.getvalue()


def test_no_bar_is_drawn_without_terminal(capsys):
    for quiet in (True, False):
        with Progress("Replaying", quiet=quiet) as bar:
            bar.update(1, 2)
    assert capsys.readouterr() == ("", "")


def test_cluster_steps_are_printed_once_each_without_terminal(capsys: pytest.CaptureFixture[str]):
    with _step_reporter() as report:
        for step, done in (("waiting for kafka-1", 0), ("waiting for kafka-1", 0), ("ready", 1)):
            report(step, done, 1)
    assert capsys.readouterr().err.splitlines() == ["[0/1] waiting for kafka-1", "[1/1] ready"]
