"""Waits for an `asyncio.Event`, with a timeout."""

from __future__ import annotations

import asyncio
from collections.abc import Callable


async def wait_for_wakeup(event: asyncio.Event, timeout_s: float, wake: Callable[[], None]) -> None:
    """Wait for the event and clear it. After `timeout_s` this calls `wake`, which must set the event.

    Cheaper than `asyncio.timeout`, which cancels the task and catches the cancellation.
    """
    timer = asyncio.get_running_loop().call_later(timeout_s, wake)
    try:
        await event.wait()
    finally:
        timer.cancel()
    event.clear()
