"""Runs the shared suite on real engines."""

from tests.support.conformance.suites.log import *  # noqa: F403 - pytest collects the tests from here
