"""Runs the imported conformance suite against the adapters that need no external server.

The system suite runs the cases that need Kafka, PostgreSQL or etcd.
"""

from tests.support.conformance.suites.seats import *  # noqa: F403 - pytest collects the tests from here
