"""Tests the CLI in subprocesses: terminal output, completion, crash reports and import cost."""

import json
import os
import pty
import re
import subprocess
import sys

import pytest

from tests.support.cli.console import environment, veltrix
from tests.support.clock import HANG_TIMEOUT_S
from veltrix import __version__


def test_output_has_no_colour_in_a_pipe_or_with_no_color(tmp_path):
    """The unknown variable VELTRIX_X makes `config check` print a message that is normally red."""
    assert "\x1b" not in veltrix(tmp_path, "config", "show").stdout
    assert "\x1b[1m" in on_terminal(tmp_path, "config", "show")
    assert "\x1b[3" not in on_terminal(tmp_path, "config", "check", NO_COLOR="1", VELTRIX_X="1")
    assert "\x1b[1;31m" in on_terminal(tmp_path, "config", "check", VELTRIX_X="1")


def on_terminal(home, *arguments, **variables):
    """Run `veltrix ARGUMENTS` on a pseudo-terminal, and return its output."""
    master_fd, slave_fd = pty.openpty()
    process = subprocess.Popen(
        [sys.executable, "-m", "veltrix", *arguments],
        env=environment(home, **({"TERM": "xterm-256color"} | variables)),
        stdin=slave_fd,
        stdout=slave_fd,
        stderr=slave_fd,
    )
    os.close(slave_fd)
    text = b""
    while True:
        try:
            chunk = os.read(master_fd, 65_536)
        except OSError:  # Linux raises EIO once the other end is closed
            break
        if not chunk:
            break
        text += chunk
    os.close(master_fd)
    process.wait(timeout=HANG_TIMEOUT_S)
    return text.decode()


def test_closed_output_pipe_causes_no_error(tmp_path):
    result = subprocess.run(
        ["/bin/sh", "-c", f'"{sys.executable}" -m veltrix config reference | head -n 1'],
        env=environment(tmp_path),
        capture_output=True,
        text=True,
        timeout=HANG_TIMEOUT_S,
        check=False,
    )
    assert result.stdout == "# Configuration\n"
    assert result.stderr == ""


@pytest.mark.parametrize(
    ("shell", "mark"), [("bash", "COMPREPLY"), ("zsh", "#compdef"), ("fish", "complete ")]
)
def test_shell_completion_prints_a_script_and_completes_commands(tmp_path, shell, mark):
    script = veltrix(tmp_path, _VELTRIX_COMPLETE=f"source_{shell}")
    assert mark in script.stdout, script.stderr
    completion = veltrix(
        tmp_path, _VELTRIX_COMPLETE="complete_bash", COMP_WORDS="veltrix conf", COMP_CWORD="1"
    )
    assert completion.stdout.split() == ["config"]


def test_unexpected_error_writes_a_private_masked_crash_report(tmp_path):
    code = """
import sys
from veltrix.cli import app, audit
def broken(*arguments, **options):
    raise ZeroDivisionError("of ada@example.org")
audit.load_config = broken
sys.exit(app.run())
"""
    result = subprocess.run(
        [sys.executable, "-c", code, "audit"],
        env=environment(tmp_path),
        capture_output=True,
        text=True,
        timeout=HANG_TIMEOUT_S,
        check=False,
    )
    assert result.returncode == 4
    assert "Traceback" not in result.stderr
    (report,) = (tmp_path / ".local/state/veltrix/crashes").iterdir()
    assert str(report) in result.stderr
    assert report.stat().st_mode & 0o777 == 0o600
    text = report.read_text(encoding="utf-8")
    assert "ZeroDivisionError: of [masked]" in text
    assert f"veltrix {__version__}" in text
    assert "command: veltrix audit" in text


@pytest.mark.parametrize(
    "module", ["rich", "httpx2", "structlog", "prometheus_client", "uvicorn", "importlib.metadata", "asyncio"]
)
def test_help_imports_nothing_heavy(tmp_path, module):
    code = f"""
import sys
sys.argv = ["veltrix", "--help"]
from veltrix.cli.app import run
run()
sys.exit({module!r} in sys.modules)
"""
    result = subprocess.run(
        [sys.executable, "-c", code],
        env=environment(tmp_path),
        capture_output=True,
        timeout=HANG_TIMEOUT_S,
        check=False,
    )
    assert result.returncode == 0


def test_importing_the_embedded_app_does_not_import_the_http_service(tmp_path):
    """Only the HTTP processes need that module, and skipping it makes `veltrix serve` start faster."""
    code = (
        "import sys, veltrix.app.embedded; sys.exit('veltrix.services.registration.service' in sys.modules)"
    )
    result = subprocess.run(
        [sys.executable, "-c", code],
        env=environment(tmp_path),
        capture_output=True,
        timeout=HANG_TIMEOUT_S,
        check=False,
    )
    assert result.returncode == 0, result.stderr


def test_a_server_starts_without_importing_an_http_client(tmp_path):
    modules = "veltrix.app.embedded, veltrix.app.registration, veltrix.services.registration.service"
    adapters = "veltrix.adapters.payment_providers.stripe, veltrix.adapters.webhook"
    code = f"import sys, {modules}, {adapters}; print(*sys.modules)"
    imported = subprocess.check_output([sys.executable, "-c", code], env=environment(tmp_path), text=True)
    assert not {"aiohttp", "httpx2"} & set(imported.split())


@pytest.mark.parametrize("service", ["processing", "ticker"])
def test_service_without_pages_or_mails_does_not_import_them(tmp_path, service):
    code = f"import sys, veltrix.app.cluster, veltrix.app.cluster_services.{service}; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", code], env=environment(tmp_path), text=True)
    assert not {
        "jinja2",
        "veltrix.services.notification",
        "veltrix.features.payments",
        "veltrix.services.registration",
    } & set(modules.split())


def test_version_is_printed_by_command_option_and_json(run_in_process):
    output = run_in_process("version").stdout
    assert re.fullmatch(rf"veltrix {re.escape(__version__)} \([0-9a-f]{{8}}\)\n", output)
    assert run_in_process("--version").stdout == output
    assert json.loads(run_in_process("version", "--json").stdout)["version"] == __version__
