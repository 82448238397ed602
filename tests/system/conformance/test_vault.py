"""Conformance tests of `Vault`, which stores the encryption keys of personal data.

The imported suite is shared by all adapters. Here it runs against those that need a real server.
"""

import pytest

from tests.support.conformance.suites.vault import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
