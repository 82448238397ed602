"""Tests that all stores of notices (queued mails and webhooks) behave alike under random operations.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

import pytest

from tests.support.conformance.suites.notice_equivalence import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.extended
