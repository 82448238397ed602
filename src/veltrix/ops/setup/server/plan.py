"""Plans the steps of `veltrix setup`. Completed steps are omitted, so the setup can be run again."""

from __future__ import annotations

import os
import pwd
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from hashlib import md5
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from veltrix import __version__
from veltrix.adapters.sqlite.litestream.program import RELEASE, installation_problem
from veltrix.app.data_directory import DataDirectory
from veltrix.app.problems.storage import LATEST_BACKUP
from veltrix.app.replica.setup import refuse_empty_machine, replica_of
from veltrix.config import Config, load
from veltrix.config.model import SETTINGS, SYSTEM_FILE
from veltrix.config.sources import format_value
from veltrix.ops.preflight.configuration import replica_directories
from veltrix.ops.setup.server.files import EXAMPLE_DOMAIN, EXAMPLE_UPSTREAM, file_steps, write_file
from veltrix.ops.setup.server.litestream import install_litestream
from veltrix.ops.setup.server.settings import DATA_DIRECTORY, SettingsChange
from veltrix.ops.setup.server.steps import Step, command, run_command
from veltrix.ops.setup.server.update import (
    BACKUPS,
    back_up_before_update,
    needs_update,
    require_startable_units,
)
from veltrix.ports.errors import Unavailable

PROGRAM: Final = Path("/opt/veltrix/bin/veltrix")
_SHARED: Final = Path("/opt/veltrix/share/veltrix")
_USER: Final = "veltrix"
PACKAGES: Final = ("caddy", "rsync", "fonts-noto-core", "fonts-noto-cjk")
_BIN: Final = Path("/usr/local/bin")
_UNITS: Final = Path("/etc/systemd/system")
_CADDYFILE: Final = Path("/etc/caddy/Caddyfile")


def require_supported_machine() -> None:
    if os.geteuid() != 0:
        raise Unavailable("only root can set up a server; run this with sudo")
    if not shutil.which("apt-get") or not Path("/run/systemd/system").is_dir():
        raise Unavailable(
            "this is not Debian or Ubuntu with systemd; use the container image, or veltrix serve"
        )
    if Path(sys.prefix) != PROGRAM.parents[1]:
        raise Unavailable(f"the service runs {PROGRAM}; install the package there, and run that program")


def plan(
    settings: SettingsChange,
    ask_password: Callable[[str, bool], str],
    save_key: Callable[[], None],
    *,
    has_domain: bool,
) -> Iterator[Step]:
    """Yield the steps. Without a domain, Caddy is neither installed nor started: another proxy may be in use.

    `ask_password` gets the section and whether a password is stored, and returns "" to keep that password.
    """
    config = settings.config
    data = DataDirectory.of(config)
    if has_domain:
        missing = [name for name in PACKAGES if "ok installed" not in _package_status(name)]
        if missing:
            yield command("apt-get install --yes -o Dpkg::Options::=--force-confold", *missing)
    yield from _system_steps(settings)
    yield from _settings_steps(settings, ask_password)
    has_caddy = has_domain or (config.http.public_url and _CADDYFILE.exists())
    if has_caddy:
        yield from _caddy_files(config)
    yield from _unit_files(config)
    yield command("systemctl daemon-reload")
    if config.replica.url and installation_problem():
        yield Step(f"Download Litestream {RELEASE}", partial(install_litestream, _BIN / "litestream"))
    if needs_update(data):
        yield Step(f"Check that the units let {__version__} start", require_startable_units)
        yield command("systemctl stop veltrix")
        yield Step(f"Back up the data before {__version__} converts it", partial(back_up_before_update, data))
    if config.replica.url and not data.is_key_saved():
        yield Step("Check that the replica need not be restored first", _refuse_empty_machine)
        yield Step("Show the master key, for you to save", save_key)
    yield Step("Start Veltrix, or restart it after a change", partial(_start, data))
    yield command("systemctl enable --now veltrix veltrix-backup.timer")
    if has_caddy:
        yield command("systemctl", "reload-or-restart" if has_domain else "try-reload-or-restart", "caddy")
    if not (data.path / LATEST_BACKUP).exists():
        yield command("systemctl start veltrix-backup")


def _system_steps(settings: SettingsChange) -> Iterator[Step]:
    config = settings.config
    if all(user.pw_name != _USER for user in pwd.getpwall()):
        yield command("useradd --system --shell /usr/sbin/nologin --home-dir", DATA_DIRECTORY, _USER)
    if not os.path.lexists(_BIN / PROGRAM.name):
        yield command("ln -s", PROGRAM, _BIN)
    # Create only newly configured replica directories: the others may be on a disk that is not mounted.
    new_replicas = [path for key, path in replica_directories(config).items() if key in settings.changed]
    for directory in (config.data.directory, BACKUPS, *new_replicas):
        if not directory.exists() or (directory.owner() != _USER and not any(directory.iterdir())):
            yield command(f"install -d -o {_USER} -g {_USER} -m 700", directory)


def _settings_steps(settings: SettingsChange, ask_password: Callable[[str, bool], str]) -> Iterator[Step]:
    def write_password(section: str, path: Path) -> None:
        if password := ask_password(section, path.exists()):
            write_file(path, f"{password}\n", _USER)

    for section, path in settings.passwords.items():
        yield Step(f"Ask for {section}.password, and write {path}", partial(write_password, section, path))
    if settings.changed:
        lines = [f"{key} = {format_value(value, SETTINGS[key])}" for key, value in settings.changed.items()]
        yield Step(
            "\n      ".join([f"Set in {SYSTEM_FILE}:", *lines]),
            partial(write_file, SYSTEM_FILE, settings.text, _USER),
        )


def _unit_files(config: Config) -> Iterator[Step]:
    for unit in ("veltrix.service", "veltrix-backup.service", "veltrix-backup.timer"):
        yield from file_steps(_UNITS / unit, (_SHARED / "systemd" / unit).read_text("utf-8"))
    directories = (config.data.directory, *replica_directories(config).values())
    # The prefix "-" makes systemd ignore a path that does not exist.
    writable_paths = " ".join(f'"-{path}"' for path in directories if path != DATA_DIRECTORY)
    if writable_paths:
        for unit in ("veltrix", "veltrix-backup"):
            yield from file_steps(
                _UNITS / f"{unit}.service.d/directories.conf", f"[Service]\nReadWritePaths={writable_paths}\n"
            )


def _caddy_files(config: Config) -> Iterator[Step]:
    text = (_SHARED / "proxies/Caddyfile").read_text("utf-8")
    text = text.replace(EXAMPLE_DOMAIN, urlsplit(config.http.url()).netloc)
    text = text.replace(EXAMPLE_UPSTREAM, urlsplit(config.http.local_url()).netloc)
    content = _CADDYFILE.read_bytes() if _CADDYFILE.exists() else b""
    # dpkg lists the checksum of the package's default Caddyfile, which is safe to replace.
    is_default = not content or md5(content, usedforsecurity=False).hexdigest() in _package_status("caddy")
    yield from file_steps(_CADDYFILE, text, overwrite=is_default)
    yield from file_steps(
        _UNITS / "caddy.service.d/veltrix.conf", "[Service]\nRestart=on-failure\nRestartSec=3\n"
    )


def _start(data: DataDirectory) -> None:
    """Start the service, or restart it if the program, a setting or the unit is newer than its last start."""
    # The service writes this file when it starts, so the file's modification time is the last start.
    lock = data.path / "lock"
    files = (
        PROGRAM,
        SYSTEM_FILE,
        *SYSTEM_FILE.parent.glob("*-password"),
        _UNITS / "veltrix.service",
        *_UNITS.glob("veltrix.service.d/*.conf"),
    )
    is_outdated = lock.exists() and any(file.stat().st_mtime > lock.stat().st_mtime for file in files)
    run_command(["systemctl", "restart" if is_outdated else "start", "veltrix"])


def _refuse_empty_machine() -> None:
    """Raise an error if this machine has no data although the replica has, and needs a restore first."""
    config = load(SYSTEM_FILE).config
    with closing(replica_of(config)) as replica:
        refuse_empty_machine(DataDirectory.of(config), replica)


def _package_status(name: str) -> str:
    """Return the output of `dpkg --status`, which includes the checksums of configuration files."""
    line = ["dpkg", "--status", name]
    return subprocess.run(line, capture_output=True, text=True, check=False).stdout  # noqa: S603 - our own arguments
