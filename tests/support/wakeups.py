"""Counts the timers that wake an event loop."""

from __future__ import annotations

import asyncio
import sys
import traceback
from collections import Counter
from pathlib import Path
from types import FrameType
from unittest.mock import patch

_ASYNCIO = Path(asyncio.__file__).parent


def _source_line(innermost: FrameType) -> str:
    """Return the innermost line of a stack that is not in asyncio."""
    lines = ((Path(frame.f_code.co_filename), line) for frame, line in traceback.walk_stack(innermost))
    return next(f"{path.parent.name}/{path.name}:{line}" for path, line in lines if path.parent != _ASYNCIO)


async def count_wakeups(seconds: float) -> Counter[str]:
    """Let virtual time pass, and count the timers that are set and fire in it, by source line."""
    loop = asyncio.get_running_loop()
    wakeups: Counter[str] = Counter()
    call_at = loop.call_at

    def counting_call_at(when, callback, *arguments, **options):
        source_line = _source_line(sys._getframe(1))

        def fire():
            wakeups[source_line] += 1
            callback(*arguments)

        return call_at(when, fire, **options)

    ended = asyncio.Event()
    loop.call_later(seconds, ended.set)
    with patch.object(loop, "call_at", counting_call_at):
        await ended.wait()
    return wakeups.copy()
