"""Conformance tests of `OrderRowStore`, on the adapters that need a server."""

import pytest

from tests.support.conformance.suites.order_rows import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
