"""Lets the notification service look up mails that were withheld by the per-recipient limit
(`foundation/commands/mail_limit.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol


class WithheldMails(Protocol):
    async def recipients(self, organizer: str, commands: Sequence[str]) -> dict[str, list[str]]:
        """Map command ids to the hashed recipients whose mail is withheld.

        Commands without any are omitted.
        """
        ...

    async def is_combined(self, organizer: str, email: str, mailbox: str, now_ms: int) -> bool:
        """Return whether the address still belongs to this hashed mailbox, whose limit is still in force."""
        ...
