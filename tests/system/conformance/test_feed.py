"""Runs the shared suite on real engines."""

from tests.support.conformance.suites.feed import *  # noqa: F403 - pytest collects the tests from here
