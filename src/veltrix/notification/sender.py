"""The `Sender` protocol, which every notification channel implements."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Protocol

from veltrix.notification.retry import Schedule
from veltrix.ports.notification.channel import Attempt
from veltrix.ports.notification.notices import Claimed, NoticeStatus


@dataclass(slots=True)
class PreparedMessage:
    """A message that can be sent now. `address` is the hash of the recipient's address, if it is a
    person's."""

    send: Callable[[], Awaitable[Attempt]]
    address: str = ""


@dataclass(slots=True)
class NoMessage:
    """Why a notice has no message. With the status `pending` there may be one later, after `wait_ms` if that
    is known."""

    status: NoticeStatus
    detail: str
    wait_ms: int | None = None


class Sender(Protocol):
    """Prepares and sends the notices of one channel."""

    @property
    def schedule(self) -> Schedule:
        """The channel's retry schedule."""
        ...

    async def prepare(self, claimed: Sequence[Claimed]) -> list[Callable[[], PreparedMessage | NoMessage]]:
        """Read the data of all these notices at once. Returns a function for each that makes its message.

        A fault in one notice gives that notice a `NoMessage`. Raises the ports' errors.
        """
        ...

    def holds_unknown(self, target: str) -> bool:
        """Whether a notice to this target waits for an operator when an attempt's outcome is unknown."""
        ...

    async def forget(self, notices: list[str]) -> None:
        """Delete whatever is kept of these notices."""
        ...
