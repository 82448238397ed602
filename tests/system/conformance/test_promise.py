"""Conformance tests of at-least-once delivery of mails and webhooks when a worker is killed.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.promise import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
