"""Starts and stops pretix with PostgreSQL, Redis, Celery, gunicorn and nginx, all on the loopback.

pretix's periodic tasks never run, so it neither checks for updates nor fetches exchange rates.
"""

import os
import secrets
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from importlib.metadata import distributions
from pathlib import Path

from benchmarks.compare.pretix import configuration
from benchmarks.compare.pretix.configuration import BACKLOG, TIMEOUT_S, Ports
from benchmarks.compare.pretix.database import Database
from veltrix.lab.cluster.plan import LOOPBACK, free_ports
from veltrix.lab.cluster.processes import Registry, process_tree, stop_all
from veltrix.lab.cluster.tools import Tools

ORGANIZER = "compare"
_START_S = 1200.0
_STOP_S = 20.0
_SEED = """
from django_scopes import scopes_disabled
from pretix.base.models import Organizer
from pretix.base.settings import GlobalSettingsObject

GlobalSettingsObject().settings.update_check_perform = False
with scopes_disabled():
    organizer = Organizer.objects.create(slug="{organizer}", name="Compare")
    team = organizer.teams.create(all_events=True, all_event_permissions=True, all_organizer_permissions=True)
    team.tokens.create(name="compare", token="{token}")
"""


class PretixError(Exception):
    """pretix or one of its services is missing, or did not start."""


@dataclass(frozen=True)
class Workers:
    """The numbers of worker processes."""

    gunicorn: int
    celery: int

    def __str__(self) -> str:
        return f"{self.gunicorn} gunicorn and {self.celery} Celery workers"


class Installation:
    """pretix with its files in `home`."""

    def __init__(self, home: Path, smtp_port: int) -> None:
        tools = Tools.from_environment()
        nginx, gunicorn, postgres, redis = free_ports(4)
        self.url = f"http://{LOOPBACK}:{nginx}"
        self.token = secrets.token_hex(32)
        self.database = Database(tools, home / "postgres", postgres)
        self._home = home
        self._ports = Ports(nginx, gunicorn, postgres, redis, smtp_port)
        self._registry = Registry(home)
        self._venv = tools.engines_directory / "pretix"
        path = os.pathsep.join([f"{self._venv}/bin", f"{tools.engines_directory}/bin", os.environ["PATH"]])
        # Nothing else is inherited, because variables can override pretix's configuration.
        self._environment = {
            "PATH": path,
            "HOME": str(home),
            "LANG": "C.UTF-8",
            "PRETIX_CONFIG_FILE": str(home / "pretix.cfg"),
        }
        for program in ("gunicorn", "redis-server", "nginx"):
            if not shutil.which(program, path=path):
                raise PretixError(f"{program} is missing: run `make compare`")

    @property
    def pids(self) -> list[int]:
        return [process.pid for process in self._registry.find_all("*").values()]

    def versions(self) -> dict[str, str]:
        """Return the versions of pretix and its services."""
        packages = distributions(path=[str(self._packages)])
        installed = {package.name.lower(): package.version for package in packages}
        return {name: installed[name.lower()] for name in ("pretix", "Django", "gunicorn", "Celery")} | {
            "PostgreSQL": self.database.query("SHOW server_version").split()[0],
            "Redis": self._run("redis-server", "--version").partition(" v=")[2].split()[0],
            "nginx": self._run("nginx", "-v").partition("/")[2].split()[0],
        }

    def start(self) -> None:
        """Start everything but the workers, and create an organizer with an API token."""
        home, ports = self._home, self._ports
        (home / "data").mkdir()
        (home / "pretix.cfg").write_text(configuration.pretix(home, ports), encoding="utf-8")
        nginx = configuration.nginx(home, ports, self._packages / "pretix/static.dist")
        (home / "nginx.conf").write_text(nginx, encoding="utf-8")
        self._start("postgres", self.database.create())
        self._start("redis", ["redis-server", "--bind", LOOPBACK, "--port", str(ports.redis)])
        self._start("nginx", ["nginx", "-c", str(home / "nginx.conf"), "-e", "stderr"])
        self._wait_until("postgres", self.database.is_ready)
        self._wait_until("redis", lambda: _listens(ports.redis))
        self._wait_until("nginx", lambda: _listens(ports.nginx))
        self._migrate()
        seed = _SEED.format(organizer=ORGANIZER, token=self.token)
        self._run("python", "-m", "pretix", "shell", "--command", seed)

    def run_workers(self, workers: Workers) -> None:
        """Replace the running workers."""
        self._stop("gunicorn", "celery")
        gunicorn = ["gunicorn", "pretix.wsgi", f"--bind={LOOPBACK}:{self._ports.gunicorn}"]
        gunicorn += [f"--workers={workers.gunicorn}", f"--backlog={BACKLOG}", f"--timeout={TIMEOUT_S}"]
        self._start("gunicorn", gunicorn)
        celery = ["celery", "--app=pretix.celery_app", "worker", f"--concurrency={workers.celery}"]
        self._start("celery", celery)
        self._wait_until("gunicorn", lambda: _listens(self._ports.gunicorn))
        self._wait_until("celery", lambda: self._child_count("celery") >= workers.celery)

    def stop(self) -> None:
        self._stop("nginx", "gunicorn", "celery")
        self._stop("redis", "postgres")

    @property
    def _packages(self) -> Path:
        return next(self._venv.glob("lib/python*/site-packages"))

    def _migrate(self) -> None:
        """The migrations are slow, so their result stays with the installed pretix for later runs."""
        migrated = self._venv / f"migrated-{self.database.query('SHOW server_version_num').strip()}.sql"
        if migrated.exists():
            self.database.query(migrated.read_text(encoding="utf-8"))
            return
        self._run("python", "-m", "pretix", "migrate")
        unfinished = migrated.with_suffix(".new")
        unfinished.write_text(self.database.dump(), encoding="utf-8")
        unfinished.replace(migrated)

    def _run(self, *command: str) -> str:
        done = subprocess.run(
            command, cwd=self._home, env=self._environment, capture_output=True, text=True, check=False
        )
        if done.returncode:
            raise PretixError(f"{' '.join(command[:4])} failed:\n{done.stderr[-2000:]}")
        return done.stdout + done.stderr

    def _start(self, name: str, command: Sequence[str]) -> None:
        self._registry.start(name, command, self._home, self._environment)

    def _child_count(self, name: str) -> int:
        process = self._registry.find(name)
        return len(process_tree(process)) - 1 if process else 0

    def _wait_until(self, name: str, is_ready: Callable[[], bool]) -> None:
        deadline_s = time.monotonic() + _START_S
        while not is_ready():
            if self._registry.find(name) is None or time.monotonic() > deadline_s:
                raise PretixError(f"{name} did not start:\n{self._registry.log_tail(name, 20)}")
            time.sleep(0.5)

    def _stop(self, *names: str) -> None:
        roots = [process for name in names if (process := self._registry.find(name))]
        processes = [process for root in roots for process in process_tree(root)]
        stop_all(roots, signal.SIGINT, _STOP_S)
        stop_all(processes, signal.SIGKILL, _STOP_S)


def _listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((LOOPBACK, port)) == 0


@contextmanager
def running(directory: Path, smtp_port: int) -> Iterator[Installation]:
    """Run a new installation below `directory`, which PostgreSQL's user must be able to enter."""
    home = directory / "pretix"
    home.mkdir()
    home.chmod(0o755)
    installation = Installation(home, smtp_port)
    try:
        installation.start()
        yield installation
    finally:
        installation.stop()
