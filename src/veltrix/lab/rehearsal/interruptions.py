"""Lets Ctrl-C, SIGTERM or a closed terminal end a rehearsal at any moment, without leaving a process behind.

A signal never raises an exception where it arrives, which could be between the start of a process and the
writing of its pid file.
"""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Callable, Coroutine
from contextlib import ExitStack, suppress
from typing import Any, Final, TypeVar

from veltrix.app.process import run_on_fast_loop
from veltrix.lab.cluster.local import ClusterError, ProgressCallback

_POLL_S: Final = 0.1

T = TypeVar("T")
StatusCallback = Callable[[str], None]


def run_and_clean_up(main: Coroutine[Any, Any, T], clean_up: Callable[[], None]) -> T:
    """Run `main`, wait for its threads, and call `clean_up`, which no signal interrupts.

    A signal cancels `main`, and raises `KeyboardInterrupt` after the clean-up.
    """
    received: set[int] = set()

    async def run_until_signal() -> T:
        task = asyncio.create_task(main)
        while not (received or task.done()):
            await asyncio.wait([task], timeout=_POLL_S)
        task.cancel()
        return await task

    with ExitStack() as stack:
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
                previous = signal.signal(number, lambda number, _: received.add(number))
                stack.callback(signal.signal, number, previous)
        stack.callback(clean_up)
        try:
            return run_on_fast_loop(run_until_signal())
        except BaseException:
            if received:  # Ctrl-C also reaches the commands that `main` runs, which then fail
                raise KeyboardInterrupt from None
            raise


async def in_thread(
    step: Callable[[ProgressCallback], T], report_status: StatusCallback = lambda text: None
) -> T:
    """Run a long step, and report its progress. A cancellation ends the step at its next report."""
    is_cancelled = False
    last_text = ""

    def on_progress(text: str, *_: int) -> None:
        nonlocal last_text
        if is_cancelled:
            raise ClusterError("interrupted")
        if text not in (last_text, "ready"):
            last_text = text
            report_status(text)

    thread = asyncio.ensure_future(asyncio.to_thread(step, on_progress))
    try:
        return await asyncio.shield(thread)
    finally:
        is_cancelled = True
        with suppress(ClusterError):
            await thread  # the step may hold the cluster's lock
