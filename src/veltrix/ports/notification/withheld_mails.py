"""Lets the notification service look up mails that were withheld by the per-recipient limit
(`commands/mail_limit.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol


class WithheldMails(Protocol):
    async def recipients(self, organizer: str, commands: Sequence[str]) -> dict[str, list[str]]:
        """The keyed hashes of those who get no receipt, for each of these commands that has any."""
        ...

    async def is_combined(self, organizer: str, email: str, mailbox: str, now_ms: int) -> bool:
        """Whether the address still belongs to this hashed mailbox, and its limit is not lifted."""
        ...
