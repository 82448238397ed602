"""Starts and stops a local `veltrix serve` process with default settings, for load tests and the demo."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

_START_S: Final = 60.0
_STOP_S: Final = 60.0
_POLL_S: Final = 0.02
_VELTRIX: Final = (sys.executable, "-m", "veltrix")


class PlatformError(Exception):
    """The platform did not start, ended too early, or refused a command. Its log says more."""


@dataclass(slots=True)
class LocalPlatform:
    """A running `veltrix serve` on a free port of this machine. `log` has its standard output and error."""

    url: str
    data: Path
    log: Path
    process: subprocess.Popen[bytes]
    startup_s: float
    """How long the server took to start."""
    program: Sequence[str] = ()
    environment: Mapping[str, str] = field(default_factory=dict)
    _log_start: int = 0
    """The offset of this run's output in the log. Earlier runs have logged other ports."""

    @classmethod
    def start(
        cls,
        directory: Path,
        program: Sequence[str] = (),
        environment: Mapping[str, str] | None = None,
    ) -> LocalPlatform:
        """Start a platform with its data and log in `directory`. Raises `PlatformError` on failure.

        `program` replaces the `veltrix` command, and `environment` adds variables. Both also apply to
        `run_command`.
        """
        directory = directory.absolute()  # it becomes the working directory of the platform
        program = program or _VELTRIX
        environment = {**shipped_environment(directory), **(environment or {})}
        directory.mkdir(parents=True, exist_ok=True)
        data = directory / "data"
        log = directory / "serve.log"
        began_s = time.monotonic()
        with log.open("ab") as output:
            log_start = output.tell()
            process = subprocess.Popen(
                [*program, "serve", "--host", "127.0.0.1", "--port", "0", "--data", str(data)],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                cwd=directory,
                env=environment,
                start_new_session=True,  # Ctrl-C reaches only the parent, which stops the platform
            )
        platform = cls("", data, log, process, 0.0, program, environment, log_start)
        try:
            platform.url = platform._wait_for_url()
        except BaseException:
            platform.stop()
            raise
        platform.startup_s = time.monotonic() - began_s
        return platform

    @property
    def pids(self) -> Sequence[int]:
        return [self.process.pid]

    @property
    def spool(self) -> Path:
        """The directory to which the platform writes its mails."""
        return self.data / "spool"

    def new_key(self, organizer: str = "demo", scopes: Sequence[str] = ("write",)) -> str:
        """Create an API key."""
        scope_options = [f"--scope={scope}" for scope in scopes]
        result = self.run_command("key", "create", "--organizer", organizer, *scope_options, "--json")
        return str(json.loads(result.stdout)["key"])

    def run_command(self, *arguments: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        """Run another `veltrix` command on the same data. Raises `PlatformError` if it fails."""
        result = subprocess.run(
            [*self.program, *arguments, "--data", str(self.data)],
            capture_output=True,
            text=True,
            cwd=self.data.parent,
            env=self.environment,
            check=False,
        )
        if check and result.returncode:
            raise PlatformError(
                f"veltrix {' '.join(arguments)} ended with {result.returncode}: {result.stderr}"
            )
        return result

    def is_running(self) -> bool:
        return self.process.poll() is None

    def stop(self) -> int | None:
        """Stop the platform, by force if necessary, and return its exit code. Idempotent."""
        if self.is_running():
            self.process.send_signal(signal.SIGTERM)
            try:
                self.process.wait(_STOP_S)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
        return self.process.returncode

    def _wait_for_url(self) -> str:
        deadline_s = time.monotonic() + _START_S
        while time.monotonic() < deadline_s:
            written = self.log.read_bytes()[self._log_start :]
            for line in written.decode(errors="replace").splitlines():
                entry = _parse_log_line(line)
                if entry.get("message") == "serving":
                    return str(entry["local_url"])
            if not self.is_running():
                raise PlatformError(f"veltrix serve ended with exit code {self.process.returncode}")
            time.sleep(_POLL_S)
        raise PlatformError(f"veltrix serve was not ready after {_START_S:g} s")


def shipped_environment(directory: Path) -> dict[str, str]:
    """Return this process's environment without Veltrix settings, so that the shipped defaults apply."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("VELTRIX_")}
    # Ignore the machine's configuration files too, or the demo could send mail through a real server.
    return {**inherited, "VELTRIX_CONFIG": os.devnull, "XDG_CONFIG_HOME": str(directory / "no-configuration")}


def _parse_log_line(line: str) -> dict[str, Any]:
    try:
        entry = json.loads(line)
    except ValueError:
        return {}
    return entry if isinstance(entry, dict) else {}
