"""Runs the imported conformance tests against the adapters that need a real server."""

from tests.support.conformance.suites.mail_order import *  # noqa: F403 - pytest collects the tests from here
from tests.support.conformance.suites.notices import *  # noqa: F403 - pytest collects the tests from here
