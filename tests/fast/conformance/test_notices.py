"""Runs the imported conformance suite against the adapters that need no external server.

The system suite runs the cases that need Kafka, PostgreSQL or etcd.
"""

from tests.support.conformance.suites.mail_order import *  # noqa: F403 - pytest collects the tests from here
from tests.support.conformance.suites.notices import *  # noqa: F403 - pytest collects the tests from here
