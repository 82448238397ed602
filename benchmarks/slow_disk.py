"""Makes a local disk as slow as a rented server's network disk. Needs Linux and a C compiler.

Rehearsals delay fsyncs with strace, which also slows all other system calls and so would distort CPU times.
"""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch


@contextmanager
def delayed_fsync(delay_ms: float) -> Iterator[None]:
    """Delay each fsync of the processes that are started meanwhile."""
    with TemporaryDirectory(prefix="veltrix-slow-disk-") as directory:
        source, library = Path(__file__).with_suffix(".c"), f"{directory}/slow_disk.so"
        delay = f"-DDELAY_US={round(delay_ms * 1000)}"
        subprocess.run(["cc", "-shared", "-fPIC", delay, "-o", library, source], check=True)
        with patch.dict(os.environ, LD_PRELOAD=library):
            yield
