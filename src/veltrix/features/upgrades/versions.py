"""For each repair, the first rules version whose release no longer causes the damage."""

from __future__ import annotations

from typing import Final

from veltrix.domain.history.vat import STORED_VAT_SINCE

STORES_VAT_HISTORY: Final = STORED_VAT_SINCE
KEEPS_POSTPONEMENTS: Final = 15
KEEPS_SERIES_FIELDS: Final = 15
ASKS_EACH_WORDING: Final = 16
