"""The options of a load test with browsers."""

from __future__ import annotations

import math
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Final

from veltrix.lab.load.options import LoadOptions, Payment

RELOADS: Final = 0.2
_EVENTS_MAX: Final = 1_000


@dataclass(frozen=True, slots=True, kw_only=True)
class BrowserOptions:
    """The options of `veltrix load --browsers`.

    Visitors arrive all at once, at random times within `over_s`, or on the schedule of `load`. They are
    spread evenly over `events` new events, and take `typing_s` to fill in the form. `reloads` is the share
    who reload pages. With `order_together`, nobody orders until everybody has the form, as at the start of an
    announced sale. Of `load.mix`, only the party sizes apply.

    Browsers connect through `proxy` if set; API calls always go to `load.url`. `wishes` are seats that every
    visitor selects on the map. `pay` pays on a provider's page and returns the redirect URL.
    """

    load: LoadOptions
    payment: Payment = Payment.FREE
    events: int = 1
    over_s: float = 0.0
    typing_s: float = 0.0
    order_together: bool = False
    reloads: float = RELOADS
    proxy: str | None = None
    wishes: tuple[str, ...] = ()
    pay: Callable[[str], Awaitable[str]] | None = None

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
