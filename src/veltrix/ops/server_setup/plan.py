"""Plans the steps of `veltrix setup`. Completed steps are omitted, so the setup can be run again."""

from __future__ import annotations

import os
import pwd
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from hashlib import md5
from pathlib import Path
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from veltrix.adapters.sqlite.durable_files import write_durably
from veltrix.app.data_directory import DataDirectory
from veltrix.app.problems.storage import LATEST_BACKUP
from veltrix.app.replica.setup import refuse_empty_machine, replica_of
from veltrix.config import Config, load
from veltrix.config.model import SYSTEM_FILE
from veltrix.ops.server_setup.litestream import RELEASE, install_litestream
from veltrix.ops.server_setup.settings import SettingsChange
from veltrix.ports.errors import Unavailable

PROGRAM: Final = Path("/opt/veltrix/bin/veltrix")
_SHARED: Final = Path("/opt/veltrix/share/veltrix")
_USER: Final = "veltrix"
PACKAGES: Final = ("caddy", "rsync", "fonts-noto-core", "fonts-noto-cjk")
_BIN: Final = Path("/usr/local/bin")
_UNITS: Final = Path("/etc/systemd/system")
_CADDYFILE: Final = Path("/etc/caddy/Caddyfile")


class Step(NamedTuple):
    """A setup step. Without an action, it is an instruction for the operator. Actions raise `PortError`."""

    description: str
    action: Callable[[], object] | None = None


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
    settings: SettingsChange, ask_password: Callable[[str], str], save_key: Callable[[], None]
) -> Iterator[Step]:
    config = settings.config
    yield from _system_steps(settings)
    for section, path in settings.passwords.items():
        if not path.exists():
            yield Step(
                f"Ask for {section}.password, and write {path}",
                partial(_write_password, path, partial(ask_password, section)),
            )
    if settings.added:
        yield Step(
            f"Add to {SYSTEM_FILE}: {', '.join(settings.added)}",
            partial(_write, SYSTEM_FILE, settings.text, _USER),
        )
    for key in settings.ignored_keys:
        yield Step(f"{key} keeps its value. To change it, edit {SYSTEM_FILE}")
    yield from _proxy_steps(config)
    if config.replica.url:
        if not shutil.which("litestream"):
            yield Step(f"Download Litestream {RELEASE}", partial(install_litestream, _BIN / "litestream"))
        if not DataDirectory.of(config).is_key_saved():
            yield Step("Check that the replica need not be restored first", _refuse_empty_machine)
            yield Step("Show the master key, for you to save", save_key)
    yield _command("systemctl daemon-reload")
    yield _command("systemctl enable --now veltrix-backup.timer")
    yield _command("systemctl enable veltrix")
    # Restart if the configuration is newer than the running service's lock file.
    is_current = not settings.added and not _is_newer(SYSTEM_FILE, config.data.directory / "lock")
    yield _command(f"systemctl {'start' if is_current else 'restart'} veltrix")
    if not (config.data.directory / LATEST_BACKUP).exists():
        yield _command("systemctl start veltrix-backup")


def _system_steps(settings: SettingsChange) -> Iterator[Step]:
    config = settings.config
    if missing := [name for name in PACKAGES if "ok installed" not in _package_status(name)]:
        yield _command("apt-get install --yes -o Dpkg::Options::=--force-confold", *missing)
    if all(user.pw_name != _USER for user in pwd.getpwall()):
        yield _command("useradd --system --shell /usr/sbin/nologin --home-dir /var/lib/veltrix", _USER)
    if not os.path.lexists(_BIN / PROGRAM.name):
        yield _command("ln -s", PROGRAM, _BIN)
    replica_paths = [
        Path(url) for url in (config.replica.url, config.vault_replica.url) if url and url.startswith("/")
    ]
    # Create only newly configured replica directories: the others may be on a disk that is not mounted.
    new_replica_paths = [path for path in replica_paths if path in map(Path, settings.added.values())]
    for directory in (config.data.directory, Path("/var/backups/veltrix"), *new_replica_paths):
        if not directory.exists() or (directory.owner() != _USER and not any(directory.iterdir())):
            yield _command(f"install -d -o {_USER} -g {_USER} -m 700", directory)
    for unit in ("veltrix.service", "veltrix-backup.service", "veltrix-backup.timer"):
        yield from _new_file(_UNITS / unit, (_SHARED / "systemd" / unit).read_text("utf-8"))
    if writable_paths := " ".join(
        f'"-{path}"' for path in (config.data.directory, *replica_paths) if path != Path("/var/lib/veltrix")
    ):
        for unit in ("veltrix", "veltrix-backup"):
            yield from _new_file(
                _UNITS / f"{unit}.service.d/directories.conf", f"[Service]\nReadWritePaths={writable_paths}\n"
            )


def _proxy_steps(config: Config) -> Iterator[Step]:
    """Yield the steps that configure Caddy. A Caddyfile that the operator has edited is never replaced."""
    domain = urlsplit(config.http.url()).netloc
    text = (_SHARED / "proxies/Caddyfile").read_text("utf-8").replace("tickets.example.org", domain)
    text = text.replace("127.0.0.1:8080", urlsplit(config.http.local_url()).netloc)
    content = _CADDYFILE.read_bytes() if _CADDYFILE.exists() else b""
    # dpkg lists the checksum of the package's default Caddyfile, which is safe to replace.
    if not content or md5(content, usedforsecurity=False).hexdigest() in _package_status("caddy"):
        yield Step(f"Write {_CADDYFILE} for {domain}", partial(_write, _CADDYFILE, text))
    elif content != text.encode():
        if domain.encode() not in content:
            yield from _new_file(proposal := _CADDYFILE.with_suffix(".veltrix"), text)
            yield Step(f"{_CADDYFILE} is yours. Merge {proposal} into it, and run: systemctl reload caddy")
        return
    yield _command("systemctl reload-or-restart caddy")


def _refuse_empty_machine() -> None:
    """Raise an error if this machine has no data although the replica has, and needs a restore first."""
    config = load(SYSTEM_FILE).config
    with closing(replica_of(config)) as replica:
        refuse_empty_machine(DataDirectory.of(config), replica)


def _is_newer(path: Path, other: Path) -> bool:
    return other.exists() and path.stat().st_mtime > other.stat().st_mtime


def _new_file(path: Path, text: str) -> Iterator[Step]:
    if not path.exists():
        yield Step(f"Write {path}", partial(_write, path, text))


def _write_password(path: Path, ask: Callable[[], str]) -> None:
    _write(path, f"{ask()}\n", _USER)


def _write(path: Path, text: str, group: str = "") -> None:
    """Write a file that is readable by its owner and `group`, or by everybody if no group is given."""
    path.parent.mkdir(parents=True, exist_ok=True)
    write_durably(path.resolve(), text.encode())
    shutil.chown(path, group=group or "root")
    path.chmod(0o640 if group else 0o644)


def _command(words: str, *arguments: str | Path) -> Step:
    command = [*words.split(), *map(str, arguments)]

    def run() -> None:
        if subprocess.run(command, stdin=subprocess.DEVNULL, check=False).returncode:  # noqa: S603 - our own arguments
            raise Unavailable(
                f"`{shlex.join(command)}` failed; remove the cause, and run veltrix setup again"
            )

    return Step(f"Run {shlex.join(command)}", run)


def _package_status(name: str) -> str:
    """Return the output of `dpkg --status`, which includes the checksums of configuration files."""
    command = ["dpkg", "--status", name]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout  # noqa: S603 - our own arguments
