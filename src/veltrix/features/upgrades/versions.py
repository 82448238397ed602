"""For each repair, the first rules version whose release no longer causes the damage."""

from __future__ import annotations

from typing import Final

STORES_VAT_HISTORY: Final = 15
KEEPS_POSTPONEMENTS: Final = 15
KEEPS_SERIES_FIELDS: Final = 15
ASKS_EACH_WORDING: Final = 16
