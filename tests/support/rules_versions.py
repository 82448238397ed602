"""The rules versions that introduced features, for tests of the legacy rules."""

from __future__ import annotations

from typing import Final

VERSION_4: Final = 4
"""Add-ons, payments and codes for single categories. People wait only for the pools that are short."""


MONEY_SOURCES: Final = 6
"""Payments have a source, and can wait for the organizer's decision."""

VERSION_7: Final = 7
BOOKINGS: Final = 7
PASSES: Final = 7
CHOSEN_PRICES: Final = 7

VERSION_8: Final = 8

VERSION_9: Final = 9

APPROVAL: Final = 11
