"""Conformance tests for the stored delivery state of mails and webhooks: attempts, rate limits and admin
actions.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

from tests.support.conformance.suites.deliveries import *  # noqa: F403 - pytest collects the tests from here
