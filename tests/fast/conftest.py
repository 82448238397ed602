"""In the fast suite, time is virtual, and a test fails if it starts a process or needs an engine (an
external server such as Kafka).
"""

import os
import subprocess
import threading
from multiprocessing.process import BaseProcess

import pytest
import uvloop

from tests.support.clock import FastSuiteLoop
from tests.support.shared_engines import THREAD_NAME, Engines

_popen = subprocess.Popen.__init__


def pytest_asyncio_loop_factories():
    return {"virtual": FastSuiteLoop}


def _refuse(*_arguments, **_options):
    pytest.fail("This test needs a browser, an engine or another process: move it to tests/system.")


def _guarded_popen(self, command, *arguments, **options):
    """Refuse subprocesses, except `git ls-files` for the project rules and engines that the system suite
    starts in the background.
    """
    if command[:2] != ["git", "ls-files"] and threading.current_thread().name != THREAD_NAME:
        _refuse()
    _popen(self, command, *arguments, **options)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup():
    """Guards a test's fixtures, whatever their scope, and the test itself."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(subprocess.Popen, "__init__", _guarded_popen)
        patch.setattr(BaseProcess, "start", _refuse)
        patch.setattr(os, "fork", _refuse)
        patch.setattr(os, "system", _refuse)
        patch.setattr(uvloop.Loop, "subprocess_exec", _refuse)
        patch.setattr(uvloop.Loop, "subprocess_shell", _refuse)
        patch.setattr(Engines, "port", _refuse)
        return (yield)


pytest_runtest_call = pytest_runtest_setup
