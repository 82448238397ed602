"""Conformance tests for `Coordinator`, which grants each resource to one process at a time.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

from tests.support.conformance.suites.coordinator import *  # noqa: F403 - pytest collects the tests from here
