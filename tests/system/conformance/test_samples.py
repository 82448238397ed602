"""Conformance tests of the invariant checker and the database samples that it reads.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.samples import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
