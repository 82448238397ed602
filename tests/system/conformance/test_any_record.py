"""Conformance tests of command processing: no log record, however malformed, may halt its partition.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

from tests.support.conformance.suites.any_record import *  # noqa: F403 - pytest collects the tests from here
