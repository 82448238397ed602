"""Conformance tests of `Coordinator`, which grants each resource to one owner at a time.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.coordinator import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
