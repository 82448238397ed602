"""The `Sender` protocol, which the mail and webhook channels implement.

The dispatcher claims due notices (planned messages) from the store, and has the channel's sender turn each
into a message that is ready to send.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Protocol

from veltrix.ports.notification.channel import Attempt
from veltrix.ports.notification.notices import ClaimedNotice, NoticeStatus
from veltrix.services.notification.retry import Schedule


@dataclass(slots=True)
class PreparedMessage:
    """A message that is ready to send."""

    send: Callable[[], Awaitable[Attempt]]
    address: str = ""
    """The hash of the recipient's e-mail address; empty for webhooks."""


@dataclass(slots=True)
class NoMessage:
    """The reason why no message could be prepared for a notice."""

    status: NoticeStatus
    """The notice's new status. `PENDING` means that it is retried later."""
    detail: str
    wait_ms: int | None = None
    """The delay before the retry, if known."""


class Sender(Protocol):
    """Prepares and sends the notices of one channel."""

    @property
    def schedule(self) -> Schedule:
        """The channel's retry schedule."""
        ...

    async def prepare(
        self, claimed: Sequence[ClaimedNotice]
    ) -> list[Callable[[], PreparedMessage | NoMessage]]:
        """Load the data for a batch of notices, and return one function per notice that builds its message.

        A problem with a single notice results in a `NoMessage`. Storage errors propagate.
        """
        ...

    def holds_unknown(self, target: str) -> bool:
        """Return whether a notice to this endpoint or relay waits for an operator, instead of being
        retried, when it is unknown whether it was delivered.
        """
        ...

    async def forget(self, notices: list[str]) -> None:
        """Delete any stored copies of the messages with these notice ids."""
        ...
