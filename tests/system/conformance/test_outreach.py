"""Conformance tests of `NotificationSettingsStore`: webhook endpoints, mail templates and suppressions.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.outreach import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
