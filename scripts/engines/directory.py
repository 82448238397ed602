"""The layout of .engines. Each tool has its own folder and stamp there, and its programs in bin/."""

import fcntl
import os
import shlex
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from zlib import crc32

from scripts.engines.commands import works_unprivileged

CHECKOUT = Path(__file__).resolve().parents[2]


def _create() -> Path:
    """Create .engines. It is a link if PostgreSQL's user cannot enter the checkout."""
    engines = CHECKOUT / ".engines"
    os.umask(0o022)
    if not engines.exists():
        engines.unlink(missing_ok=True)  # a link that leads nowhere
        if works_unprivileged("test", "-x", CHECKOUT):
            engines.mkdir()
        else:
            elsewhere = Path(f"/var/tmp/veltrix-engines-{crc32(bytes(CHECKOUT))}")
            elsewhere.mkdir(exist_ok=True)
            if elsewhere.lstat().st_uid != os.geteuid():
                sys.exit(f"{elsewhere} belongs to somebody else; remove it.")
            engines.symlink_to(elsewhere)
            print(f"Other users cannot enter {CHECKOUT}, so the engines go to {elsewhere}.")
    return engines.resolve()


ENGINES = _create()
BIN = ENGINES / "bin"
STAMPS = ENGINES / "stamps"
DOWNLOADS = ENGINES / "downloads"
"""Package lists, caches and build tools. They are kept until a run has installed everything."""


@contextmanager
def locked() -> Iterator[None]:
    """Keep other runs out of .engines."""
    for folder in (BIN, STAMPS):
        folder.mkdir(exist_ok=True)
    with (ENGINES / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print(f"Waiting for another installation into {ENGINES} …", flush=True)
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def remove(folder: Path) -> None:
    """Delete a folder if it exists."""
    if folder.exists():
        shutil.rmtree(folder)


def emptied(folder: Path) -> Path:
    """Create a folder, without what an earlier run left in it."""
    remove(folder)
    folder.mkdir(parents=True)
    return folder


def publish(program: Path, **variables: str) -> None:
    """Put a program into bin/: as a link, or as a script that sets its environment variables."""
    if variables:
        settings = " ".join(f"{name}={shlex.quote(value)}" for name, value in variables.items())
        publish_script(program, prefix=settings)
        return
    entry = BIN / program.name
    entry.unlink(missing_ok=True)
    entry.symlink_to(os.path.relpath(program.resolve(strict=True), BIN))


def publish_script(program: Path, *options: str, prefix: str = "") -> None:
    """Put a script into bin/ that runs a program with these options, after the shell code in `prefix`."""
    entry = BIN / program.name
    entry.unlink(missing_ok=True)
    entry.write_text(f'#!/bin/sh\n{prefix} exec {shlex.join([str(program), *options])} "$@"\n')
    entry.chmod(0o755)


def on_system(program: str) -> Path | None:
    """Return a program on the PATH, unless the system's programs are ruled out."""
    path = shutil.which(program) if uses_system() else None
    return Path(path) if path else None


def uses_system() -> bool:
    """Return whether the system's programs may be used."""
    return os.environ.get("VELTRIX_ENGINES_SYSTEM") != "no"
