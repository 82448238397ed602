"""Conformance tests for `Ledger`, the database that stores the result of each command and the current state.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

from tests.support.conformance.suites.ledger import *  # noqa: F403 - pytest collects the tests from here
