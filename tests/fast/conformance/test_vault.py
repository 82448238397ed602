"""Conformance tests for `Vault`, which stores the encryption keys of personal data.

The tests are imported from a shared suite. Cases that need no external server run here, and any others run in
tests/system.
"""

from tests.support.conformance.suites.vault import *  # noqa: F403 - pytest collects the tests from here
