"""The commands as processes: help, exit codes, JSON, and that no error shows a traceback."""

import json
import os
import pty
import re
import subprocess
import sys

import pytest

from tests.support.cli.console import environment, veltrix
from veltrix import __version__


def test_output_into_a_pipe_is_plain(tmp_path):
    """No colours and no wrapping where no terminal is; no colours on one either when NO_COLOR is set."""
    assert "\x1b" not in veltrix(tmp_path, "config", "show").stdout
    assert "\x1b[1m" in on_terminal(tmp_path, "config", "show")
    assert "\x1b[3" not in on_terminal(tmp_path, "config", "check", NO_COLOR="1", VELTRIX_X="1")
    assert "\x1b[1;31m" in on_terminal(tmp_path, "config", "check", VELTRIX_X="1")


def on_terminal(home, *arguments, **variables):
    """What `veltrix ARGUMENTS` prints on a terminal."""
    ours, theirs = pty.openpty()
    process = subprocess.Popen(
        [sys.executable, "-m", "veltrix", *arguments],
        env=environment(home, **({"TERM": "xterm-256color"} | variables)),
        stdin=theirs,
        stdout=theirs,
        stderr=theirs,
    )
    os.close(theirs)
    text = b""
    while True:
        try:
            chunk = os.read(ours, 65_536)
        except OSError:  # Linux' way of saying that the other side is closed
            break
        if not chunk:
            break
        text += chunk
    os.close(ours)
    process.wait(timeout=60)
    return text.decode()


def test_a_reader_that_leaves_is_no_error(tmp_path):
    """`veltrix config reference | head -1` ends quietly."""
    ended = subprocess.run(
        ["/bin/sh", "-c", f'"{sys.executable}" -m veltrix config reference | head -n 1'],
        env=environment(tmp_path),
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert ended.stdout == "# Configuration\n"
    assert ended.stderr == ""


@pytest.mark.parametrize(
    ("shell", "mark"), [("bash", "COMPREPLY"), ("zsh", "#compdef"), ("fish", "complete ")]
)
def test_shell_completion_is_there(tmp_path, shell, mark):
    """The completion script can be printed for each shell, and asking it completes commands."""
    script = veltrix(tmp_path, _VELTRIX_COMPLETE=f"source_{shell}")
    assert mark in script.stdout, script.stderr
    asked = veltrix(tmp_path, _VELTRIX_COMPLETE="complete_bash", COMP_WORDS="veltrix conf", COMP_CWORD="1")
    assert asked.stdout.split() == ["config"]


def test_an_unexpected_error_leaves_a_report(tmp_path):
    """A defect gives a short message and a masked report in a file that only its user can read."""
    code = """
import sys
from veltrix.cli import app, audit
def broken(*arguments, **options):
    raise ZeroDivisionError("of ada@example.org")
audit.configured = broken
sys.exit(app.run())
"""
    ended = subprocess.run(
        [sys.executable, "-c", code, "audit"],
        env=environment(tmp_path),
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert ended.returncode == 4
    assert "Traceback" not in ended.stderr
    (report,) = (tmp_path / ".local/state/veltrix/crashes").iterdir()
    assert str(report) in ended.stderr
    assert report.stat().st_mode & 0o777 == 0o600
    text = report.read_text(encoding="utf-8")
    assert "ZeroDivisionError: of [masked]" in text
    assert f"veltrix {__version__}" in text
    assert "command: veltrix audit" in text


@pytest.mark.parametrize(
    "module", ["rich", "structlog", "prometheus_client", "uvicorn", "importlib.metadata", "asyncio"]
)
def test_help_imports_nothing_heavy(tmp_path, module):
    """The first answer comes fast because it needs next to nothing."""
    code = f"""
import sys
sys.argv = ["veltrix", "--help"]
from veltrix.cli.app import run
run()
sys.exit({module!r} in sys.modules)
"""
    ended = subprocess.run(
        [sys.executable, "-c", code], env=environment(tmp_path), capture_output=True, timeout=60, check=False
    )
    assert ended.returncode == 0


def test_the_deciding_process_loads_no_pages(tmp_path):
    """`veltrix serve` starts faster, because only processes that answer requests load what that needs."""
    code = "import sys, veltrix.app.embedded; sys.exit('veltrix.server.service' in sys.modules)"
    ended = subprocess.run(
        [sys.executable, "-c", code], env=environment(tmp_path), capture_output=True, timeout=60, check=False
    )
    assert ended.returncode == 0, ended.stderr


def test_the_version_is_told(here):
    """As a command, as an option, and as JSON."""
    said = here("version").stdout
    assert re.fullmatch(rf"veltrix {re.escape(__version__)} \([0-9a-f]{{8}}\)\n", said)
    assert here("--version").stdout == said
    assert json.loads(here("version", "--json").stdout)["version"] == __version__
