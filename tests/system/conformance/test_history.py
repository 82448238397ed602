"""Conformance tests for the decisions and seals of ledgers that need a real server."""

import pytest

from tests.support.conformance.suites.history import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
