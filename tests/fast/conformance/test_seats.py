"""Tests that the ledger (the main database) stores reserved seats and rejects two tickets on one seat.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

from tests.support.conformance.suites.seats import *  # noqa: F403 - pytest collects the tests from here
