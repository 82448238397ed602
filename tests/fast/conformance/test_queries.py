"""Conformance tests for the read queries of the ledger (the main database).

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

from tests.support.conformance.suites.event_queries import *  # noqa: F403 - pytest collects these tests
from tests.support.conformance.suites.queries import *  # noqa: F403 - pytest collects the tests from here
