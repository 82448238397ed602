"""The versions of the business rules that introduced each feature.

Old versions are kept so that old command logs replay identically. Tests select them with these constants.
"""

from __future__ import annotations

from typing import Final

VERSION_4: Final = 4
"""Introduced add-ons, payments, access codes per ticket type, and waiting only for pools that lack seats."""


MONEY_SOURCES: Final = 6
"""Introduced payment sources, and payments that wait for the organizer's decision."""

VERSION_7: Final = 7
BOOKINGS: Final = 7
PASSES: Final = 7
CHOSEN_PRICES: Final = 7

VERSION_8: Final = 8

VERSION_9: Final = 9

APPROVAL: Final = 11
