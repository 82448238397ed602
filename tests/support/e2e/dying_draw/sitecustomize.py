"""Makes a process decide three entries of a draw at a time, and kills it with SIGKILL at the tenth place.

Python imports this module at its start if its directory is on the path. Only a process that can remove the
file `DYING_DRAW_FILE` dies, so that its successor lives.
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
    if turn is not None and turn.place == 10:
        with suppress(FileNotFoundError):
            Path(os.environ["DYING_DRAW_FILE"]).unlink()
            os.kill(os.getpid(), signal.SIGKILL)
    return turn


Entries.next_turn = next_turn
limits.DRAWN_PER_DECISION = 3
if "WRONG_CLOCK_FILE" in os.environ:  # Python imports only one module of this name
    runpy.run_path(str(Path(__file__).parents[1] / "wrong_clock" / "sitecustomize.py"))
