"""Conformance tests of `Log`, the partitioned, append-only log of commands.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.log import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
