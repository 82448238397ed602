"""The metadata keys under which an import notes what the previous product knew about an order."""

from typing import Final

ORDER_KEY: Final = "order_elsewhere"
"""The order's number there."""
AMOUNT_KEY: Final = "paid_elsewhere"
"""The amount that was paid there."""
