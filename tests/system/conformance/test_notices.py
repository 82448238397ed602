"""Conformance tests of `Notices`, the queue of outgoing mails and webhooks, including their order.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.lanes import *  # noqa: F403 - pytest collects the tests from here
from tests.support.conformance.suites.mail_order import *  # noqa: F403 - pytest collects the tests from here
from tests.support.conformance.suites.notices import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
