"""Lets the notification service see which events have a message that is not queued for everybody yet."""

from __future__ import annotations

from typing import Protocol


class MessageBarriers(Protocol):
    async def versions(self, organizer: str) -> dict[str, int]:
        """Map the id of each such event to its version when its oldest such message was sent.

        The announcement of a later version has to wait.
        """
        ...
