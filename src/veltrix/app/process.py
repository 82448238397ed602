"""Settings of processes: open-file limit, environment and event loop."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import sys
from collections.abc import Callable, Coroutine
from typing import Any, Final, TypeVar

T = TypeVar("T")
LOOP_LAG_INTERVAL_S: Final = 1.0


def raise_file_limit() -> int | None:
    """Raise the open-file limit as far as possible and return it; None if unlimited.

    Each connection needs a file. macOS reports an unlimited hard limit but rejects it; then this
    takes the highest accepted value.
    """
    try:
        import resource
    except ImportError:  # pragma: no cover - Windows has no such limit
        return None
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = [hard] if hard != resource.RLIM_INFINITY else []
    for limit in [*wanted, 1_048_576, 65_536, 24_576, 10_240]:
        if soft != resource.RLIM_INFINITY and limit <= soft:
            continue
        try:
            resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
        except (ValueError, OSError):
            continue
        break
    return file_limit()


def file_limit() -> int | None:
    """The number of files that this process may have open; None if unlimited."""
    try:
        import resource
    except ImportError:  # pragma: no cover - Windows has no such limit
        return None
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return None if soft == resource.RLIM_INFINITY else soft


def notify_systemd(state: str) -> None:
    """Send a state such as `READY=1` to systemd, if the unit has Type=notify; see sd_notify(3)."""
    address = os.environ.get("NOTIFY_SOCKET", "")
    if not address:
        return
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager, contextlib.suppress(OSError):
        if address.startswith("@"):  # an abstract socket, whose real name begins with a null byte
            address = "\0" + address[1:]
        manager.sendto(state.encode(), address)


def child_environment() -> dict[str, str]:
    """The environment of a Python process that loads the same modules as this one."""
    return {**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, sys.path)), "PYTHONUTF8": "1"}


def run_on_fast_loop(main: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine on uvloop, or on asyncio's own loop without uvloop."""
    factory: Callable[[], asyncio.AbstractEventLoop] | None
    try:
        from uvloop import new_event_loop as factory
    except ImportError:  # pragma: no cover - not on Windows
        factory = None
    try:
        with asyncio.Runner(loop_factory=factory) as runner:
            return runner.run(main)
    finally:
        main.close()  # avoids a "never awaited" warning if the loop could not be created


async def watch_event_loop(observe: Callable[[float], None], interval_s: float = LOOP_LAG_INTERVAL_S) -> None:
    """Report how late the event loop runs a timer, every `interval_s`, until cancelled."""
    loop = asyncio.get_running_loop()
    while True:
        due_s = loop.time() + interval_s
        await asyncio.sleep(interval_s)
        observe(max(0.0, loop.time() - due_s))
