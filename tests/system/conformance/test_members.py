"""Conformance tests of `Members`, the store of console users, their sign-in links and their sessions.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.members import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
