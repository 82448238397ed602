"""Measures what an on-sale costs on this machine, as `veltrix plan` does."""

from __future__ import annotations

from typing import Protocol


class Calibrator(Protocol):
    async def calibrate(self) -> None:
        """Measure at low priority and keep the result among the documents. Raises `PortError`.

        Cancelling it ends its processes.
        """
        ...
