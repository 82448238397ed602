"""Imports the fixtures of the conformance suites, which run the same tests against every adapter of an
interface.
"""

from tests.support.conformance.fixtures import *  # noqa: F403 - pytest finds the fixtures here
from tests.support.conformance.fixtures import _asyncio_loop_factory  # noqa: F401 - a fixture that * leaves out
