"""Finds the programs of the engines (Kafka, etcd, PostgreSQL) and of related tools.

It searches `.engines` (created by `make engines`), PATH, and Debian's PostgreSQL directories.
"""

from __future__ import annotations

import os
import pwd
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

DEBIAN_POSTGRES: Final = Path("/usr/lib/postgresql")
CHECKOUT: Final = Path(__file__).parents[4]
INSTALL_HINT: Final = (
    "run make engines"
    if (CHECKOUT / "Makefile").is_file()
    else "install it, or set VELTRIX_ENGINES to the .engines directory of a checkout"
)
"""How to get a missing engine: the Makefile exists in a checkout only."""


class EngineMissing(Exception):
    """An engine's program was not found."""

    def __init__(self, engine: str, program: str) -> None:
        super().__init__(f"{engine} is missing: there is no {program}; {INSTALL_HINT}")
        self.engine = engine


@dataclass(frozen=True, slots=True)
class Tools:
    """Locates the engines' executables, preferring those that `make engines` installed."""

    engines_directory: Path
    """The directory into which `make engines` installs."""
    search_system: bool = True
    """Whether to search PATH and Debian's PostgreSQL directories too."""
    debian: Path = field(default=DEBIAN_POSTGRES)

    @classmethod
    def from_environment(cls, environment: Mapping[str, str] = os.environ) -> Tools:
        """Return the programs of this checkout, or of the directory in VELTRIX_ENGINES."""
        configured = environment.get("VELTRIX_ENGINES")
        directory = Path(configured) if configured else CHECKOUT / ".engines"
        return cls(directory.resolve(), environment.get("VELTRIX_ENGINES_SYSTEM") != "no")

    def kafka(self) -> list[str]:
        """Return the command that runs one of Kafka's main classes, without the class."""
        jars = self.engines_directory / "kafka"
        if not any(jars.glob("kafka_*.jar")):
            raise EngineMissing("Kafka", f"jar in {jars}")
        # The class-data archive only speeds up the start; a missing or mismatched one is harmless.
        archives = [f"-XX:SharedArchiveFile={path}" for path in self.engines_directory.glob("kafka.*.jsa")]
        return [str(self._require("java", "Kafka")), *archives[:1], "-Xlog:cds*=off", "-cp", f"{jars}/*"]

    def etcd(self) -> Path:
        """Return the etcd server."""
        return self._require("etcd", "etcd")

    def etcdctl(self) -> Path:
        """Return etcd's command-line client."""
        return self._require("etcdctl", "etcd")

    def patroni(self) -> Path:
        """Return Patroni's agent."""
        return self._require("patroni", "Patroni")

    def patroni_python(self) -> Path:
        """Return the interpreter of Patroni's virtual environment."""
        return self.patroni().resolve().with_name("python3")

    def haproxy(self) -> Path:
        """Return the load balancer."""
        return self._require("haproxy", "HAProxy")

    def pgbouncer(self) -> Path:
        """Return the connection pooler that tests put in front of PostgreSQL."""
        return self._require("pgbouncer", "PgBouncer")

    def postgres(self, program: str = "postgres") -> Path:
        """Return one of PostgreSQL's programs. All come from the same version."""
        return self.postgres_programs() / program

    def postgres_programs(self) -> Path:
        """Return the directory of PostgreSQL's programs."""
        program = self._find("postgres")
        candidates: list[Path] = [program.resolve().parent] if program else []
        if self.search_system:
            versions = [path for path in self.debian.glob("*") if path.name.isdigit()]
            newest_first = sorted(versions, key=lambda path: int(path.name), reverse=True)
            candidates += [version / "bin" for version in newest_first]
        for directory in candidates:
            if (directory / "initdb").exists() and (directory / "pg_ctl").exists():
                return directory
        raise EngineMissing("PostgreSQL", "postgres in PATH or /usr/lib/postgresql")

    def prometheus(self) -> Path | None:
        """Return Prometheus, if it is installed. A cluster works without it."""
        return self._find("prometheus")

    def promtool(self) -> Path:
        """Return the tool that checks and tests Prometheus rules."""
        return self._require("promtool", "Prometheus")

    def alertmanager(self) -> Path | None:
        """Return Alertmanager, if it is installed. Debian uses another name."""
        return self._find("prometheus-alertmanager") or self._find("alertmanager")

    def amtool(self) -> Path:
        """Return the tool that checks Alertmanager's configuration."""
        return self._require("amtool", "Alertmanager")

    def grafana(self) -> Path | None:
        """Return Grafana's server, if it is installed."""
        return self._find("grafana") or self._find("grafana-server")

    def _require(self, name: str, engine: str) -> Path:
        path = self._find(name)
        if path is None:
            raise EngineMissing(engine, f"{name} in PATH or {self.engines_directory}/bin")
        return path

    def _find(self, name: str) -> Path | None:
        bundled = self.engines_directory / "bin" / name
        if os.access(bundled, os.X_OK):
            return bundled
        path = shutil.which(name) if self.search_system else None
        return Path(path) if path else None


@dataclass(frozen=True, slots=True)
class Account:
    """An unprivileged user for PostgreSQL and Patroni, which refuse to run as root."""

    name: str
    uid: int
    gid: int

    def wrap_command(self, command: Sequence[str | Path]) -> list[str]:
        """Return the command as it runs under this user."""
        parts = [str(part) for part in command]
        if os.geteuid() != 0:
            return parts
        return ["setpriv", f"--reuid={self.uid}", f"--regid={self.gid}", "--clear-groups", "--", *parts]

    def can_enter(self, directory: Path) -> bool:
        """Return whether this user may enter a directory and its parents."""
        if os.geteuid() != 0:
            return os.access(directory, os.X_OK)
        probe = self.wrap_command(["test", "-x", directory])
        return subprocess.run(probe, check=False, capture_output=True).returncode == 0

    def chown(self, path: Path) -> None:
        """Make this user the owner of a file or directory."""
        if os.geteuid() == 0:
            os.chown(path, self.uid, self.gid)


def unprivileged_account() -> Account:
    """Return the current user, or for root the user `postgres` or `nobody`."""
    if os.geteuid() != 0:
        current = pwd.getpwuid(os.geteuid())
        return Account(current.pw_name, current.pw_uid, current.pw_gid)
    for name in ("postgres", "nobody"):
        try:
            user = pwd.getpwnam(name)
        except KeyError:
            continue
        return Account(user.pw_name, user.pw_uid, user.pw_gid)
    raise EngineMissing("PostgreSQL", "unprivileged user (postgres or nobody) that it could run as")
