"""Conformance tests of the storage of add-ons, ticket transfers, guests and payments.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.ticketing import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
