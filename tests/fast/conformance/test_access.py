"""Conformance tests for `Access`, the store of hashed API keys.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

from tests.support.conformance.suites.access import *  # noqa: F403 - pytest collects the tests from here
