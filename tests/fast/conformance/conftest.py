"""Imports the conformance fixtures that the fast and system suites share."""

from tests.support.conformance.fixtures import *  # noqa: F403 - pytest finds the fixtures here
from tests.support.conformance.fixtures import _asyncio_loop_factory  # noqa: F401 - a fixture that * leaves out
