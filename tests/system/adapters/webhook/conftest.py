"""Fixtures that both suites use."""

from tests.support.webhook.fixtures import *  # noqa: F403 - pytest finds the fixtures here
