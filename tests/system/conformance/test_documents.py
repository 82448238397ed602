"""Conformance tests of `Documents`, the store of organizers' encrypted records.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.documents import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
