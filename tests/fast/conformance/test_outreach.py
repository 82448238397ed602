"""Conformance tests for `NotificationSettingsStore`: webhook endpoints, signing secrets, suppressed
addresses, mail templates and admin actions.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

from tests.support.conformance.suites.outreach import *  # noqa: F403 - pytest collects the tests from here
