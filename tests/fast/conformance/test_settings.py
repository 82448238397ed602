"""Conformance tests for `ClusterSettings`, the versioned settings document that all processes share.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

from tests.support.conformance.suites.settings import *  # noqa: F403 - pytest collects the tests from here
