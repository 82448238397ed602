"""Conformance tests of `Ledger`, which stores the decisions on commands and the resulting changes.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.ledger import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
