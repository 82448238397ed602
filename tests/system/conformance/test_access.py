"""Conformance tests of `Access`, the store of hashed API keys.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.access import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
