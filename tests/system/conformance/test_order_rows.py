"""Conformance tests of `OrderRowStore`, on the adapters that need a server."""

from tests.support.conformance.suites.order_rows import *  # noqa: F403 - pytest collects the tests from here
