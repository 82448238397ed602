"""The rules versions that introduced features. Code that submits a newer command waits for its version."""

from __future__ import annotations

from typing import Final

HOLDS_END_WITH_EVENT: Final = 3

TICKETING: Final = 4
"""Add-ons, payments and codes for single categories. People wait only for the pools that are short."""

CHECK_IN_LISTS: Final = 5

MONEY_SOURCES: Final = 6
"""Payments have a source, and can wait for the organizer's decision."""

VERSION_7: Final = 7
BOOKINGS: Final = 7
CARDS: Final = 7
CHOSEN_PRICES: Final = 7
INVOICES: Final = 7

VERSION_8: Final = 8

VERSION_9: Final = 9
COURSE_BY_TRANSFER: Final = 9

VERSION_10: Final = 10
