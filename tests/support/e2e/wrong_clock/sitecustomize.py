"""Makes the time of day wrong in a Python process, by as many seconds as a file says.

Python imports this module at its start if its directory is on the path. Seconds still go by as they should.
Only `time.time_ns` is wrong, which Veltrix reads: gRPC needs the right `time.time` for its deadlines.
"""

from __future__ import annotations

import os
import time
from pathlib import Path

_FILE = Path(os.environ["WRONG_CLOCK_FILE"])
_time_ns = time.time_ns


time.time_ns = lambda: _time_ns() + int(_FILE.read_text(encoding="ascii")) * 1_000_000_000
