"""Runs the shared suite on adapters that need no engine."""

from tests.support.conformance.suites.samples import *  # noqa: F403 - pytest collects the tests from here
