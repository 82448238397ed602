"""Conformance tests for how the ledger (the main database) stores add-ons, ticket transfers, guests and
payments.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

from tests.support.conformance.suites.ticketing import *  # noqa: F403 - pytest collects the tests from here
