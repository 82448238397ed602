"""Conformance tests for `Feed`, which broadcasts domain events, and `Replies`, which returns the results of
commands.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

from tests.support.conformance.suites.feed import *  # noqa: F403 - pytest collects the tests from here
