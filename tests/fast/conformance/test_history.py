"""Conformance tests for the decisions and seals of ledgers that need no external server."""

from tests.support.conformance.suites.history import *  # noqa: F403 - pytest collects the tests from here
