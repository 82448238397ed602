"""Which stored decisions list the hashes of all addresses in their registration."""

from __future__ import annotations

from typing import Final

ALL_ADDRESSES_HASHED_SINCE: Final = 6
"""A registration decided by older rules, as in release 0.1, may have an address without its hash.

The ledgers' partial index on such decisions repeats this number.
"""
