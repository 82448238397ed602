"""A pytest plugin that controls the process's clock during a test.

Tests change the date through `wall_clock`.

Each test in `tests/fast` begins at `START`. Async tests there run on virtual time, in which sleeps take no
real time. Virtual time ends when a test starts a thread or uses a socket, because the event loop cannot know
how long to wait for either.
"""

from __future__ import annotations

import asyncio
import inspect
import math
import threading
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, asynccontextmanager, contextmanager
from datetime import UTC, datetime
from time import monotonic as real_monotonic
from unittest.mock import patch
from zoneinfo import ZoneInfo

import pytest
import time_machine

from tests.support.paths import ROOT
from tests.support.virtual_loop import TURN_S, VirtualLoop
from veltrix.adapters.system import SystemClock
from veltrix.lab.simulator.loop import SimulatedLoop

START = datetime(2027, 1, 13, 10, tzinfo=UTC)
VALID_FROM, VALID_UNTIL = datetime(2020, 1, 1, tzinfo=UTC), datetime(2120, 1, 1, tzinfo=UTC)
"""The validity of test certificates. OpenSSL checks it against the machine's date, not the test's."""
HANG_TIMEOUT_S = 240
"""How long a test waits in real time for something that must happen. Even a slow, busy machine needs less."""
_FAST_SUITE = ROOT / "tests" / "fast"
_start_thread = threading.Thread.start


class WallClock:
    """The date and time that a test sees.

    Changing them fires no asyncio timers; use `asyncio.sleep` for that.
    """

    def __init__(self) -> None:
        self.is_virtual = False
        self.advanced_ms = 0
        """The sum of this test's calls of `advance`, which the clocks of simulated loops follow too."""
        self._is_frozen = False
        self._monotonic_base_s = 0.0
        self._travel = ExitStack()
        self._traveller: time_machine.Traveller | None = None

    def now_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def move_to(self, moment: int | str, time_zone: str = "Europe/Berlin") -> None:
        """Set the clock to milliseconds since the epoch, or to a local time such as "2031-05-01T10:00"."""
        if isinstance(moment, str):
            moment = round(
                datetime.fromisoformat(moment).replace(tzinfo=ZoneInfo(time_zone)).timestamp() * 1000
            )
        seconds = moment / 1000 + 1e-6  # rounding must not give the previous millisecond
        self._traveller = self._traveller or self._travel.enter_context(time_machine.travel(seconds))
        self._traveller.move_to(seconds, tick=not (self.is_virtual or self._is_frozen))

    def advance(self, milliseconds: int) -> None:
        self.advanced_ms += milliseconds
        self.move_to(self.now_ms() + milliseconds)

    def freeze(self, moment: int | str | None = None) -> None:
        """Stop the clock now or at another moment, so that everything gets the same timestamp."""
        self._is_frozen = True
        self.move_to(self.now_ms() if moment is None else moment)

    def resume(self) -> None:
        self._is_frozen = False
        self.advance(1)  # moving the clock makes it tick again

    def monotonic_s(self) -> float:
        return self._monotonic_base_s + (0 if self.is_virtual else real_monotonic())

    def elapse(self, seconds: float) -> None:
        """Let time pass without yielding to other tasks."""
        if not self.is_virtual:
            time.sleep(seconds)
            return
        self._monotonic_base_s += seconds
        if not self._is_frozen:
            self._traveller.shift(seconds)

    def use_real_speed(self) -> None:
        """End virtual time for the rest of the test. The date stays."""
        if self.is_virtual:
            self._monotonic_base_s -= real_monotonic()
            self.is_virtual = False
            self.advance(0)  # moving the clock makes it tick again, unless it is frozen

    @contextmanager
    def for_test(self, *, fixed_date: bool, virtual: bool) -> Iterator[None]:
        """Give one test its own time, and return to the machine's time afterwards."""
        if virtual:
            self._monotonic_base_s, self.is_virtual = int(self.monotonic_s()) + 1.0, True
        with self._travel, patch.object(threading.Thread, "start", _start_thread_in_real_time):
            if fixed_date:
                self.move_to(round(START.timestamp() * 1000))
            try:
                yield
            finally:
                self.use_real_speed()
                self._traveller, self._is_frozen, self.advanced_ms = None, False, 0


wall_clock = WallClock()


@asynccontextmanager
async def within(virtual_s: float) -> AsyncIterator[None]:
    """Time out after `virtual_s` seconds of virtual time. On real time, only a hang times out."""
    loop = asyncio.get_running_loop()

    def expire() -> None:
        timeout.reschedule(loop.time() + (0 if is_virtual_time() else HANG_TIMEOUT_S))

    async with asyncio.timeout(None) as timeout:
        timer = loop.call_later(virtual_s, expire)
        try:
            yield
        finally:
            timer.cancel()


def is_virtual_time() -> bool:
    """Return whether the running loop skips its waits."""
    loop = asyncio.get_running_loop()
    if isinstance(loop, FastSuiteLoop):
        return wall_clock.is_virtual
    return isinstance(loop, VirtualLoop | SimulatedLoop)


def _start_thread_in_real_time(thread: threading.Thread) -> None:
    wall_clock.use_real_speed()
    _start_thread(thread)


class FastSuiteLoop(VirtualLoop):
    """The event loop of the fast suite, which shares its time with `wall_clock`."""

    def time(self) -> float:
        return wall_clock.monotonic_s()

    def skip(self, seconds: float) -> None:
        wall_clock.elapse(seconds)

    def run_forever(self) -> None:
        with patch.object(time, "monotonic", self.time), patch.object(SystemClock, "monotonic_s", self.time):
            super().run_forever()

    def _skip_wait(self, seconds: float) -> bool:
        if len(self._selector.get_map()) > 1:  # every loop has one socket of its own
            wall_clock.use_real_speed()
        return wall_clock.is_virtual and super()._skip_wait(seconds)


@pytest.fixture
async def idle_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the loop's time pass only while the loop waits, for tests with sockets and short timeouts.

    If client and server share the loop, neither a slow processor nor a busy machine then causes a timeout.
    """
    loop = asyncio.get_running_loop()
    select, now_s = loop._selector.select, loop.time()

    def timed_select(timeout_s: float | None) -> list:
        nonlocal now_s
        now_s += TURN_S
        if ready := select(0):
            return ready
        began_s = real_monotonic()
        ready = select(timeout_s)
        now_s += min(real_monotonic() - began_s, math.inf if timeout_s is None else timeout_s)
        return ready

    wall_clock.use_real_speed()
    monkeypatch.setattr(loop._selector, "select", timed_select)
    monkeypatch.setattr(type(loop), "time", lambda _: now_s)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Function):
    """Set the time before any fixture of a test runs."""
    fixed_date = item.path.is_relative_to(_FAST_SUITE) and not item.get_closest_marker("machine_date")
    virtual = fixed_date and inspect.iscoroutinefunction(item.function)
    with wall_clock.for_test(fixed_date=fixed_date, virtual=virtual):
        return (yield)
