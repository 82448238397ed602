"""Conformance tests of the ledger (the database of decisions): the same commands must give the same rows in
every adapter.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

from tests.support.conformance.suites.equivalence import *  # noqa: F403 - pytest collects the tests from here
