"""Conformance tests of the stores of notices (queued mails and webhooks), which must behave alike under
random operations.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

from tests.support.conformance.suites.notice_equivalence import *  # noqa: F403 - pytest collects the tests from here
