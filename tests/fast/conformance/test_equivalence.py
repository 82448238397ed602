"""Tests that all implementations of the ledger (the main database) agree after the same random commands.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

import pytest

from tests.support.conformance.suites.equivalence import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.extended
