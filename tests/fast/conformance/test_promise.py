"""Tests at-least-once delivery of mails and webhooks when a notification worker is killed.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

from tests.support.conformance.suites.promise import *  # noqa: F403 - pytest collects the tests from here
