"""A fixture that runs `veltrix` commands in the test's process, which is faster than a subprocess."""

import sys
from typing import NamedTuple

import pytest

from tests.support.cli.console import environment
from veltrix.cli import app


class CommandResult(NamedTuple):
    """A command's result, with the attribute names of `subprocess.CompletedProcess`."""

    returncode: int
    stdout: str
    stderr: str


@pytest.fixture
def run_in_process(tmp_path, monkeypatch, capsys):
    """Return a function that runs a command with `tmp_path` as home and working directory."""

    def run(*arguments, **variables):
        with monkeypatch.context() as patch:
            for name in ("PATH", "HOME"):
                patch.delenv(name, raising=False)
            for name, text in environment(tmp_path, **variables).items():
                patch.setenv(name, text)
            patch.chdir(tmp_path)
            patch.setattr(sys, "argv", ["veltrix", *arguments])
            capsys.readouterr()
            code = app.run()
        out, err = capsys.readouterr()
        return CommandResult(int(code), out, err)

    return run
