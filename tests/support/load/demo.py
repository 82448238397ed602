"""Runs `veltrix demo` in this process."""

import io

from rich.console import Console

from veltrix.lab import demo

LIMIT_S = 240.0
"""The timeout for a platform to start or stop on a busy machine."""


def run(tmp_path, **options) -> tuple[int, str]:
    """Run the demo with 60 people, and return its exit code and output."""
    console = Console(file=io.StringIO(), width=120)
    code = demo.run_demo(console, people=60, directory=tmp_path, **options)
    return code, console.file.getvalue()  # type: ignore[attr-defined] # it is the StringIO from above
