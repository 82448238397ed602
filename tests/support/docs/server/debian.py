"""Installs a new Debian with real packages, for systemd-nspawn to boot."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.engines import unavailable

HERE = Path(__file__).parent
REQUIRED_TOOLS = ("debootstrap", "systemd-nspawn", "unshare")
PACKAGES = "ca-certificates,curl,dbus,openssl,python3-aiosmtpd,systemd-sysv"
HOST_FILES = (
    "etc/ssl/certs/ca-certificates.crt",
    "etc/pip.conf",
)  # use the host's package sources


@contextmanager
def debian(system: Path, release="bookworm", options=(f"--include={PACKAGES}",)) -> Iterator[Path]:
    """Install Debian into the given directory, and delete it after the block."""
    missing = [tool for tool in REQUIRED_TOOLS if shutil.which(tool) is None]
    if missing or os.geteuid() != 0:
        unavailable(", ".join(missing) or "root, to run containers")
    system.mkdir()
    system.chmod(0o755)  # it is the root directory of all users
    try:
        run("debootstrap", *options, release, str(system))
        for file in HOST_FILES:
            if Path("/", file).exists():
                shutil.copyfile(Path("/", file), system / file)
        yield system
    finally:
        shutil.rmtree(system, ignore_errors=True)


def install(system: Path, commands: str) -> None:
    """Run commands in a chroot before the first boot, using the host's network."""
    (system / "root" / "install.sh").write_text(f"cd /root\n{commands}")
    environment = [
        "DEBIAN_FRONTEND=noninteractive",
        "HOME=/root",
        "LANG=C.UTF-8",
        "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
    ]
    environment.append(f"PIP_CERT=/{HOST_FILES[0]}")
    unshare = ["unshare", "--mount", "--pid", "--fork", "--kill-child", f"--mount-proc={system}/proc"]
    run(*unshare, "chroot", str(system), "env", "-i", *environment, "bash", "-eux", "/root/install.sh")


def run(*command: str) -> None:
    """Run a command and assert that it succeeds."""
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout[-6000:] + result.stderr[-6000:]
