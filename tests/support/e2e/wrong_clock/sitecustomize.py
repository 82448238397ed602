"""Shifts a Python process's wall clock by the number of seconds in the file `WRONG_CLOCK_FILE`.

Python imports this module at startup if its directory is on the path. Only `time.time_ns`, which Veltrix
reads, is shifted: gRPC needs a correct `time.time` for its deadlines.
"""

from __future__ import annotations

import os
import time
from pathlib import Path

_FILE = Path(os.environ["WRONG_CLOCK_FILE"])
_time_ns = time.time_ns


time.time_ns = lambda: _time_ns() + int(_FILE.read_text(encoding="ascii")) * 1_000_000_000
