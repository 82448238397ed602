"""The interface for measuring the CPU and memory cost of a ticket sale here, as `veltrix plan` does."""

from __future__ import annotations

from typing import Protocol


class Calibrator(Protocol):
    async def calibrate(self) -> None:
        """Measure at low priority and save the result in the document store. Raises `PortError`.

        Cancelling the call ends the processes that it started.
        """
        ...
