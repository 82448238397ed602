"""Something that can be installed into .engines."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from scripts.engines.commands import Failed, run
from scripts.engines.directory import BIN, ENGINES, STAMPS, emptied


@dataclass(frozen=True)
class Tool:
    """How to find a tool, and how to get it."""

    name: str
    fetch: Callable[[Path], None]
    """Fills the tool's empty folder, and publishes its programs."""
    version: str = ""
    """Empty for Debian's packages, which the system's release pins."""
    probe: str = ""
    """A program of the tool, and the option that prints its version."""
    inputs: Callable[[], str] = str
    """Returns what the installation depends on besides the version, such as a lock's checksum."""
    system: Callable[[], Path | None] = lambda: None
    """Returns the system's program, if that is as good."""
    needs: tuple[str, ...] = ()

    def location(self) -> Path | None:
        """Return the folder of a complete and current installation, or else the system's program."""
        return ENGINES / self.name if self._is_installed() else self.system()

    def install(self) -> None:
        """Install the tool. The stamp comes last, so an interrupted installation does not count."""
        stamp = STAMPS / self.name
        stamp.unlink(missing_ok=True)
        self.fetch(emptied(ENGINES / self.name))
        if self.probe:
            self._probe(None)
        stamp.write_text(self._stamp_text())

    def found_version(self) -> str:
        """Return the version of the tool that is in use."""
        if self.version or not self.probe:
            return self.version
        try:
            number = re.search(r"\d+(\.\d+)+", self._probe(None if self._is_installed() else self.system()))
        except (Failed, OSError):
            return "BROKEN"
        return number[0] if number else ""

    def _probe(self, program: Path | None) -> str:
        name, option = self.probe.split()
        return run(program or BIN / name, option)

    def _is_installed(self) -> bool:
        stamp = STAMPS / self.name
        return stamp.exists() and (ENGINES / self.name).exists() and stamp.read_text() == self._stamp_text()

    def _stamp_text(self) -> str:
        return f"{self.version} {self.inputs()}\n"
