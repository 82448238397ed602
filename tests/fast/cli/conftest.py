"""Imports the CLI fixtures that the fast and system suites share."""

from tests.support.cli.fixtures import *  # noqa: F403 - pytest finds the fixtures here
