"""Builds the Go programs that neither Debian nor conda-forge has in the version that we need."""

import re
from pathlib import Path
from threading import Lock

from scripts.engines import conda
from scripts.engines.commands import once, run
from scripts.engines.directory import DOWNLOADS, emptied, on_system, publish

GO = "1.26.3"
_building = Lock()


@once
def _compiler() -> Path:
    """Return the system's Go if it is recent enough, or else conda-forge's."""
    go = on_system("go")
    found = go and re.search(r"go(\d+(\.\d+)+)", run(go, "version", GOTOOLCHAIN="local"))
    if go and found and _numbers(found[1]) >= _numbers(GO):
        return go
    folder = emptied(DOWNLOADS / "go-compiler")
    conda.install(folder, "go-nocgo", GO)
    return folder / "bin/go"


def _numbers(version: str) -> list[int]:
    return [int(number) for number in version.split(".")]


def build(folder: Path, package: str, version: str) -> None:
    """Build and publish a program."""
    with _building:  # one build uses all cores, and the next one reuses its standard library
        run(
            *(_compiler(), "install", "-modcacherw", "-gcflags=all=-dwarf=false", "-ldflags=-s -w"),
            f"{package}@v{version}",
            GOBIN=folder,
            GOPATH=DOWNLOADS / "go",
            GOMODCACHE=DOWNLOADS / "go/modules",
            GOCACHE=DOWNLOADS / "go/cache",
            GOTOOLCHAIN="local",
            CGO_ENABLED="0",
            GOGC="off",  # the compiler collects garbage only near the limit
            GOMEMLIMIT="1GiB",
        )
    publish(folder / package.rpartition("/")[2])
