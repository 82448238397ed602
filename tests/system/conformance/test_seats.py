"""Conformance tests of the storage of reserved seats, which must reject two tickets on one seat.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.seats import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
