"""Tests that arbitrary or malformed records in the command log never halt its processing.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

import pytest

from tests.support.conformance.suites.any_record import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.extended
