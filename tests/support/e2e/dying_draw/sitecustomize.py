"""Kills a server process with SIGKILL in the middle of a draw (a ticket lottery).

The process decides three entries at a time and is killed at the tenth. Python imports this module at startup
if its directory is on the path. Only the process that deletes the file `DYING_DRAW_FILE` is killed, so the
restarted process can finish the draw.
"""

from __future__ import annotations

import os
import runpy
import signal
from contextlib import suppress
from pathlib import Path

from veltrix.domain import limits
from veltrix.domain.draws.entries import Entries

_next_turn = Entries.next_turn


def next_turn(self, draw):
    turn = _next_turn(self, draw)
    if turn is not None and turn.rank == 10:
        with suppress(FileNotFoundError):
            Path(os.environ["DYING_DRAW_FILE"]).unlink()
            os.kill(os.getpid(), signal.SIGKILL)
    return turn


Entries.next_turn = next_turn
limits.DRAWN_PER_DECISION = 3
if "WRONG_CLOCK_FILE" in os.environ:  # Python imports only one module of this name
    runpy.run_path(str(Path(__file__).parents[1] / "wrong_clock" / "sitecustomize.py"))
