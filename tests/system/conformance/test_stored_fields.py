"""Every field of every stored type is read back, from the adapters that need a real server."""

import pytest

from tests.support.conformance.suites.stored_fields import *  # noqa: F403 - pytest collects the tests from here

pytestmark = pytest.mark.quick
