"""The options of a load test with browsers."""

from __future__ import annotations

import math
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Final

from veltrix.lab.browsers.visit import Visit
from veltrix.lab.load.options import LoadOptions, Payment

DEFAULT_RELOAD_SHARE: Final = 0.2
_EVENTS_MAX: Final = 1_000


@dataclass(frozen=True, slots=True, kw_only=True)
class BrowserOptions:
    """The options of `veltrix load --browsers`."""

    load: LoadOptions
    """The general load test options. Of `load.mix`, only the party sizes apply."""
    payment: Payment = Payment.FREE
    events: int = 1
    """The number of new events, over which visitors are spread evenly."""
    over_s: float = 0.0
    """Visitors arrive at random within this time. If 0, they arrive at once or at the rate set in `load`."""
    typing_s: float = 0.0
    """The time that a visitor takes to fill in the order form."""
    order_together: bool = False
    """Whether nobody orders until everybody has the form, as at the start of an announced sale."""
    reloads: float = DEFAULT_RELOAD_SHARE
    """The share of visitors who reload pages."""
    proxy: str | None = None
    """The URL through which browsers connect. API calls always go to `load.url`."""
    preferred_seats: tuple[str, ...] = ()
    """The keys of the seats that every visitor selects on the seat map."""
    pay: Callable[[str], Awaitable[str]] | None = None
    """Pays on the payment provider's page at the given URL, and returns the redirect URL."""
    admit: Callable[[Visit], bool] | None = None
    """Is called when a visitor arrives. If it returns False, that visitor and all later ones stay away."""

    def __post_init__(self) -> None:
        """Raise `ValueError` for an invalid option."""
        if not 1 <= self.events <= _EVENTS_MAX:
            raise ValueError(f"events is {self.events}; use 1 to {_EVENTS_MAX:,}")
        if not 0.0 <= self.reloads <= 1.0:
            raise ValueError(f"reloads is {self.reloads}; use a share from 0 to 1")
        for name in ("over_s", "typing_s"):
            if not 0.0 <= getattr(self, name) < math.inf:
                raise ValueError(f"{name} is {getattr(self, name)}; use 0 or more seconds")
        if self.proxy is not None and not re.fullmatch(r"https?://[^/?#]+/?", self.proxy):
            raise ValueError(
                f"proxy is {self.proxy!r}; use a URL without a path, such as https://example.org"
            )
        if self.over_s and self.load.open_loop:
            raise ValueError("people arrive over a time or at a rate, not both")
