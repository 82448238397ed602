"""Installs the chosen tools in parallel, and reports the progress and the result."""

import argparse
import os
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor
from threading import Lock

from scripts import engines
from scripts.engines import directory
from scripts.engines.catalogue import CLUSTER, EXTENDED, QUICK, TOOLS
from scripts.engines.commands import Failed, interrupted
from scripts.engines.tool import Tool

PARALLEL = 6
"""Most steps wait for downloads, so this is more than the cores of a small machine."""


class Installation:
    """Installs tools, and prints a line when each one starts and ends."""

    def __init__(self, tools: list[Tool]) -> None:
        self._tools = tools
        self._results: dict[str, Future[bool]] = {}
        self._finished = 0
        self._printing = Lock()

    def run(self) -> None:
        """Install all tools. Each must come after those that it needs."""
        pool = ThreadPoolExecutor(PARALLEL)
        try:
            for tool in self._tools:
                self._results[tool.name] = pool.submit(self._install, tool)
            for result in self._results.values():
                result.result()
        except KeyboardInterrupt:
            interrupted.set()
            raise
        finally:
            pool.shutdown(cancel_futures=True)

    def _install(self, tool: Tool) -> bool:
        for name in tool.needs:
            if name in self._results and not self._results[name].result():
                self._report(f"{tool.name} FAILED: it needs {name}", finished=1)
                return False
        self._report(f"{tool.name}: installing")
        began_s = time.monotonic()
        try:
            tool.install()
        except (Failed, OSError) as error:
            self._report(f"{tool.name} FAILED: {error}", finished=1)
            return False
        self._report(f"{tool.name}: done in {time.monotonic() - began_s:.0f} s", finished=1)
        return True

    def _report(self, text: str, finished: int = 0) -> None:
        if interrupted.is_set():  # then all running steps fail
            return
        with self._printing:
            self._finished += finished
            print(f"[{self._finished:2}/{len(self._tools)}] {text}", flush=True)


def chosen_tools() -> list[Tool]:
    """Return the tools that the command line names, and those that they need."""
    parser = argparse.ArgumentParser(
        "python -m scripts.engines",
        description=engines.__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("names", nargs="*", help=f"only these of: {', '.join(TOOLS)}")
    for option, group, user in (
        ("--cluster", CLUSTER, "a cluster on this machine"),
        ("--quick", QUICK, "`make test`"),
        ("--extended", EXTENDED, "`make test-extended`"),
    ):
        parser.add_argument(
            option, dest="group", action="store_const", const=group, help=f"only what {user} needs"
        )
    arguments = parser.parse_args()
    if unknown := set(arguments.names) - set(TOOLS):
        parser.error(f"unknown tools: {', '.join(sorted(unknown))}; choose from {', '.join(TOOLS)}")
    names = set(arguments.names or arguments.group or TOOLS)
    for tool in reversed(TOOLS.values()):
        if tool.name in names:
            names.update(tool.needs)
    return [tool for tool in TOOLS.values() if tool.name in names]


def main() -> int:
    """Return the exit code."""
    tools = chosen_tools()
    with directory.locked():
        Installation([tool for tool in tools if not tool.location()]).run()
        missing = [tool.name for tool in tools if not tool.location()]
        if not missing and directory.DOWNLOADS.exists():
            print("Removing the downloads", flush=True)
            directory.remove(directory.DOWNLOADS)
    print(f"{'tool':16}{'version':12}where")
    for tool in sorted(tools, key=lambda tool: tool.name):
        location = tool.location()
        print(f"{tool.name:16}{tool.found_version() if location else '':12}{location or 'MISSING'}")
    if missing:
        print(f"!!! Missing: {', '.join(missing)}. The tests that need them cannot run.", file=sys.stderr)
    return int(bool(missing) and os.environ.get("VELTRIX_REQUIRE_ENGINES", "") not in ("", "0"))


try:
    sys.exit(main())
except KeyboardInterrupt:
    sys.exit("Interrupted. The next run continues from here.")
