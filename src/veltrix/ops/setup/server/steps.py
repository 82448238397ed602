"""The steps of which the plan of `veltrix setup` consists."""

from __future__ import annotations

import shlex
import subprocess
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import NamedTuple

from veltrix.ports.errors import Unavailable


class Step(NamedTuple):
    """A setup step. Its action raises `PortError`."""

    description: str
    action: Callable[[], object]


def command(words: str, *arguments: str | Path) -> Step:
    line = [*words.split(), *map(str, arguments)]
    return Step(f"Run {shlex.join(line)}", partial(run_command, line))


def run_command(line: list[str]) -> None:
    if subprocess.call(line, stdin=subprocess.DEVNULL):  # noqa: S603 - our own arguments
        raise Unavailable(f"`{shlex.join(line)}` failed; remove the cause, and run veltrix setup again")
