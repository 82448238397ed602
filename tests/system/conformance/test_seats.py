"""Runs the imported conformance tests against the adapters that need a real server."""

from tests.support.conformance.suites.seats import *  # noqa: F403 - pytest collects the tests from here
