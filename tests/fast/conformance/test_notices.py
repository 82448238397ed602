"""Conformance tests for `Notices`, the queue of outgoing mails and webhooks, including the order of mails.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

from tests.support.conformance.suites.lanes import *  # noqa: F403 - pytest collects the tests from here
from tests.support.conformance.suites.mail_order import *  # noqa: F403 - pytest collects the tests from here
from tests.support.conformance.suites.notices import *  # noqa: F403 - pytest collects the tests from here
