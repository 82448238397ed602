"""Retries the idempotent steps of a submitted form during an outage, while the browser waits."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final, TypeVar

from veltrix.foundation.web.problems import Problem
from veltrix.ports.errors import OutcomeUnknown, Unavailable

_OUTAGE_RETRY_AFTER_MAX_S: Final = 5
"""A problem whose Retry-After is longer than this is not retried while the browser waits."""

T = TypeVar("T")
WAITING_HEADER: Final = (b"veltrix-waiting", b"1")
"""Marks a waiting page: a response that is not an error, and whose request may safely be repeated."""
OUTAGE_CODES: Final = ("unavailable", "outcome_unknown", "overloaded")


class RetryPolicy:
    """A request's retry policy during an outage. This base class, which the API uses, never retries."""

    async def pause(self) -> bool:
        """Wait before the next attempt, or return False to give up."""
        return False

    def new_key(self) -> str:
        """An Idempotency-Key for a step that has none; empty if no step is retried."""
        return ""

    async def retry(
        self, attempt: Callable[[], Awaitable[T]], is_pending: Callable[[T], bool] = lambda _: False
    ) -> T:
        """Call `attempt` again after a brief outage or a pending result, for as long as `pause` allows.

        Return the last result, or raise the last error. `attempt` must be idempotent.
        """
        while True:
            try:
                result = await attempt()
            except Exception as error:
                if not (is_brief_outage(error) and await self.pause()):
                    raise
            else:
                if not (is_pending(result) and await self.pause()):
                    return result


NO_RETRIES: Final = RetryPolicy()


def is_brief_outage(error: Exception) -> bool:
    """Whether the error is expected to pass within seconds."""
    if isinstance(error, Problem):
        return error.code in OUTAGE_CODES and 0 < error.retry_after_s <= _OUTAGE_RETRY_AFTER_MAX_S
    return isinstance(error, Unavailable | OutcomeUnknown)
