"""Sample tasks that the isolation tests run in a subprocess with resource limits."""

from __future__ import annotations

import os
import signal
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO


def copy(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    output.write(source.read())


def fill_memory(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Exceed the memory limit."""
    output.write(bytearray(4 * 1024**3)[:1])


def fill_disk(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Exceed the file size limit."""
    while True:
        output.write(bytes(1024**2))


def compute(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Exceed the CPU time limit."""
    while True:
        pass


def fail(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Raise an error with personal data, which must not leak."""
    raise ValueError("ada@example.org")


def environment(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Write the names of the environment's variables."""
    output.write(" ".join(os.environ).encode())


def wait(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Create a file, open the pipe named in the input, and keep it open forever."""
    Path(folder, "left").touch()
    with Path(source.read().decode()).open("wb", buffering=0) as pipe:
        pipe.write(b"runs")
        signal.pause()


def process_id(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Write the process id. If the input is not empty, also leave a file behind."""
    if source.read():
        Path(folder, "left").touch()
    output.write(b"%d" % os.getpid())


def use_file(source: BinaryIO, output: BinaryIO, _folder: str) -> None:
    """Report what this process can do with the file whose path is the input."""
    path = Path(source.read().decode())
    actions = {
        b"read ": path.read_bytes,
        b"list ": lambda: list(path.parent.iterdir()),
        b"write ": lambda: path.write_bytes(b""),
        b"delete ": path.unlink,
    }
    for name, action in actions.items():
        with suppress(PermissionError):
            action()
            output.write(name)
