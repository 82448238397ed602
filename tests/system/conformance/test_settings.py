"""Conformance tests of `ClusterSettings`, the versioned settings document that all processes share.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.settings import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
