"""Conformance tests of `Feed`, which broadcasts committed changes, and `Replies`, which returns decisions.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.feed import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
