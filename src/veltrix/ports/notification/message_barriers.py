"""Tells the notification service which events have an organizer's message that is still being queued.

Such a message is a barrier: the announcement of a later change of the event must wait for it.
"""

from __future__ import annotations

from typing import Protocol


class MessageBarriers(Protocol):
    async def versions(self, organizer: str) -> dict[str, int]:
        """Map each event with a barrier to the version that it had when its oldest such message was sent."""
        ...
