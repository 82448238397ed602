"""Unpacks Debian's packages, without root and without installing them."""

import getpass
import os
import re
import shlex
import shutil
from pathlib import Path
from tempfile import TemporaryDirectory

from scripts.engines.commands import Failed, once, run
from scripts.engines.directory import DOWNLOADS, on_system, publish, publish_script, remove, uses_system

_APT = DOWNLOADS / "apt"
_OPTIONS = (
    f"Dir::State={_APT}",
    "Dir::State::status=/var/lib/dpkg/status",
    f"Dir::Cache={_APT}",
    # Container images switch these caches off and compress the lists: each command would parse them again.
    "Dir::Cache::pkgcache=pkgcache.bin",
    "Dir::Cache::srcpkgcache=srcpkgcache.bin",
    "Acquire::GzipIndexes=false",
    "Acquire::Languages=none",
    "Acquire::Retries=3",
    "Debug::NoLocking=1",
    f"APT::Sandbox::User={getpass.getuser()}",
)
_NOT_NATIVE = re.compile(r"lib(js-|llvm|perl|.*-(java|perl)$)")
"""Libraries that the programs start without."""
WEB_ASSETS = r"(?:libjs-|fonts-)\S+"
"""The packages with scripts, styles and fonts for web pages."""


def _apt(program: str, *arguments: str, cwd: Path | None = None) -> str:
    options = [f"--option={option}" for option in _OPTIONS]
    return run(program, "--quiet", *options, *arguments, cwd=cwd, LC_ALL="C")


@once
def _update() -> None:
    if not shutil.which("apt-get") or not shutil.which("dpkg-deb"):
        raise Failed("it comes from Debian's packages, and this system has no apt")
    for folder in ("lists", "archives"):
        (_APT / folder / "partial").mkdir(parents=True, exist_ok=True)
    _apt("apt-get", "update")
    _apt("apt-cache", "gencaches")


def dependencies(package: str, pattern: str, *, recurse: bool = False) -> list[str]:
    """Return the dependencies of a package whose names match a pattern."""
    _update()
    listing = _apt("apt-cache", "depends", "--important", *(["--recurse"] if recurse else []), package)
    return list(dict.fromkeys(re.findall(rf"Depends: ({pattern})$", listing, re.MULTILINE)))


def with_libraries(*packages: str) -> list[str]:
    """Return the packages, and the libraries that they need and the system lacks."""
    _update()
    plan = _apt("apt-get", "install", "--simulate", "--no-install-recommends", *packages)
    libraries = re.findall(r"^Inst (lib\S+)", plan, re.MULTILINE)
    return [*packages, *(name for name in libraries if not _NOT_NATIVE.match(name))]


def unpack(folder: Path, *packages: str) -> None:
    """Unpack packages into a folder, which stands for the root directory."""
    _update()
    with TemporaryDirectory(dir=DOWNLOADS) as archives:
        _apt("apt-get", "download", *set(packages), cwd=Path(archives))
        for archive in Path(archives).iterdir():
            run("dpkg-deb", "--extract", archive, folder)
    for link in [path for path in folder.rglob("*") if path.is_symlink()]:
        target = link.readlink()
        if target.is_absolute() and os.path.lexists(unpacked := folder / target.relative_to("/")):
            link.unlink()
            link.symlink_to(unpacked)


def publish_unpacked(folder: Path, *patterns: str) -> None:
    """Publish the programs below the folder's usr/ that match, with the libraries that came with them."""
    libraries = {str(path.parent) for path in folder.glob("**/lib/*-linux-*/*.so*")}
    variables = {"LD_LIBRARY_PATH": ":".join(sorted(libraries))} if libraries else {}
    for pattern in patterns:
        programs = list((folder / "usr").glob(pattern))
        if not programs:
            raise Failed(f"the package has no /usr/{pattern}")
        for program in programs:
            publish(program, **variables)


def fetch_postgres(folder: Path) -> None:
    """Unpack the version of PostgreSQL that this release of Debian has."""
    server = dependencies("postgresql", r"postgresql-\d+")[0]
    unpack(folder, *with_libraries(server, server.replace("-", "-client-"), "libpq5"))
    publish_unpacked(folder, "lib/postgresql/*/bin/*")


def system_postgres() -> Path | None:
    """Return the server on the PATH, or else the newest of those that Debian installed."""
    installed = Path("/usr/lib/postgresql").glob("[0-9]*/bin/postgres") if uses_system() else ()
    newest_first = sorted(installed, key=lambda path: float(path.parts[-3]), reverse=True)
    servers = [path.resolve() for path in (on_system("postgres"), *newest_first) if path]
    return next((server for server in servers if server.with_name("pg_ctl").exists()), None)


def fetch_prometheus(folder: Path) -> None:
    """Unpack Prometheus with the assets of its graph page, which Debian's build reads from the disk."""
    unpack(folder, "prometheus", *dependencies("prometheus", WEB_ASSETS, recurse=True))
    publish(folder / "usr/bin/promtool")
    assets = folder / "usr/share/prometheus/web"
    publish_script(folder / "usr/bin/prometheus", f"--web.local-assets={assets}")


def fetch_alertmanager(folder: Path) -> None:
    """Unpack Alertmanager. It then runs in its folder, so the paths in its arguments must be absolute."""
    unpack(folder, "prometheus-alertmanager")
    program = folder / "usr/bin/prometheus-alertmanager"
    # Debian's build reads its templates from a fixed path. A relative one of the same length replaces it.
    program.write_bytes(program.read_bytes().replace(b"/usr/share/prometheus/", b"usr//share/prometheus/"))
    publish(folder / "usr/bin/amtool")
    publish_script(program, prefix=f"cd {shlex.quote(str(folder))} &&")


def fetch_mail_servers(folder: Path) -> None:
    """Unpack Postfix and Dovecot. The system's are never used, because their configuration may relay mail."""
    unpack(folder, *with_libraries("postfix", "dovecot-core", "dovecot-imapd", "dovecot-lmtpd"))


def fetch_fonts(folder: Path) -> None:
    """Unpack fonts outside of the system's font folders, so that each test chooses which it sees."""
    sets = {"dejavu": ["fonts-dejavu-core"], "scripts": ["fonts-noto-core", "fonts-wqy-microhei"]}
    for name, packages in sets.items():
        unpack(folder / "packages", *packages)
        (folder / name).mkdir()
        for font in list((folder / "packages/usr/share/fonts").rglob("*.tt[fc]")):
            font.rename(folder / name / font.name)
        remove(folder / "packages")


def fetch_pebble(folder: Path) -> None:
    """Unpack Let's Encrypt's test server. The system's `pebble` may be another program of that name."""
    unpack(folder, "pebble")
    publish_unpacked(folder, "bin/pebble")
