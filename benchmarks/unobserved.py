"""`veltrix` without observability, only for comparison with the shipped one.

Request metrics, lag measurement and invariant checks are off. Notices are still counted, since the benchmark
waits for them.
"""

import asyncio
from typing import Any

from veltrix import cli
from veltrix.observability.checker import Checker
from veltrix.observability.metrics import Metrics
from veltrix.services.processing.lagging import LagWatch

DISABLED_METRICS = (
    "answered", "appended", "waited", "line", "gauge", "batch", "decided", "progress", "oldest_undecided",
    "unpublished", "decision_latency", "published", "attempted", "delivered", "loop_lag",
)  # fmt: skip


def _nothing(self: Any, *args: Any) -> None:
    """Do nothing."""


async def _wait_forever(self: Any, *args: Any) -> None:
    """Do nothing until cancelled."""
    await asyncio.Event().wait()


def main() -> None:
    """Disable observability, then run the `veltrix` command line."""
    for name in DISABLED_METRICS:
        setattr(Metrics, name, _nothing)
    setattr(Checker, "run", _wait_forever)  # noqa: B010 - a method, and mypy keeps methods from being assigned
    setattr(LagWatch, "run", _wait_forever)  # noqa: B010 - likewise
    cli.main()


if __name__ == "__main__":
    main()
