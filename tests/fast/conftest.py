"""Keeps the fast suite fast: a test that starts a process or asks for an engine fails."""

import os
import subprocess
from multiprocessing.process import BaseProcess

import pytest

from tests.support.shared_engines import Engines

_popen = subprocess.Popen.__init__


def _refuse(*_arguments, **_options):
    pytest.fail("This test needs a browser, an engine or another process: move it to tests/system.")


def _only_git(self, command, *arguments, **options):
    """The project rules ask Git which files are committed."""
    if command[:2] != ["git", "ls-files"]:
        _refuse()
    _popen(self, command, *arguments, **options)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup():
    """Guards a test's fixtures, whatever their scope, and the test itself."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(subprocess.Popen, "__init__", _only_git)
        patch.setattr(BaseProcess, "start", _refuse)
        patch.setattr(os, "fork", _refuse)
        patch.setattr(Engines, "port", _refuse)
        return (yield)


pytest_runtest_call = pytest_runtest_setup
