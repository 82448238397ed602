"""Imports the webhook fixtures that the fast and system suites share."""

from tests.support.webhook.fixtures import *  # noqa: F403 - pytest finds the fixtures here
