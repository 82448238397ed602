"""A simulated watchdog: a named pipe, to which Patroni's driver `testing` writes. No device is opened."""

import math
import os
import re
import select
import time
from collections.abc import Callable
from pathlib import Path
from threading import Event, Thread

_TICK_S = 0.1
_DISARM = b"V"
_WAKING_S = 5
"""How long after a hang Patroni may need to feed or disarm the watchdog."""


class Watchdog:
    """Calls `reset` if it is armed and not fed in time, with whether Patroni was made to hang."""

    def __init__(self, pipe: Path, reset: Callable[[bool], None]) -> None:
        os.mkfifo(pipe)
        pipe.chmod(0o666)
        self.is_armed = False
        self.is_frozen = False
        """The kernel's timer stands still with its host."""
        self._reset = reset
        self._pipe = os.open(pipe, os.O_RDWR)
        self._timeout_s = 60
        self._unfed_s = 0.0
        self._excused_until_s = 0.0
        self._is_removed = Event()
        self._thread = Thread(target=self._run, daemon=True)
        self._thread.start()

    def expect_hang(self) -> None:
        self._excused_until_s = math.inf

    def end_hang(self) -> None:
        self._excused_until_s = min(self._excused_until_s, time.monotonic() + _WAKING_S)

    def power_off(self) -> None:
        while select.select([self._pipe], [], [], 0)[0]:  # the thread reads Patroni's last writes
            time.sleep(_TICK_S)
        self.is_armed = self.is_frozen = False
        self._excused_until_s = 0.0

    def remove(self) -> None:
        self._is_removed.set()
        self._thread.join()
        os.close(self._pipe)

    def _run(self) -> None:
        while not self._is_removed.is_set():
            began_s = time.monotonic()
            if select.select([self._pipe], [], [], _TICK_S)[0]:
                self._receive(os.read(self._pipe, 4096))
            elif self.is_armed and not self.is_frozen:
                self._unfed_s += time.monotonic() - began_s
                if self._unfed_s > self._timeout_s:
                    self._reset(time.monotonic() < self._excused_until_s)
                    self.is_armed = False

    def _receive(self, data: bytes) -> None:
        for timeout_s in re.findall(rb"timeout=(\d+)", data):
            self._timeout_s = int(timeout_s)
        self.is_armed, self._unfed_s = not data.endswith(_DISARM), 0.0
