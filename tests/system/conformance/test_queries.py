"""Conformance tests of the read queries of the ledger, the database of events, orders and decisions.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.event_queries import *  # noqa: F403 - pytest collects these tests
from tests.support.conformance.suites.queries import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
