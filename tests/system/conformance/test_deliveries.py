"""Conformance tests of mail and webhook deliveries: attempts, rate limits and admin actions.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.deliveries import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
