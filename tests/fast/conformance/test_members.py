"""Conformance tests for `Members`, the store of console users, their sign-in links and their sessions.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

from tests.support.conformance.suites.members import *  # noqa: F403 - pytest collects the tests from here
