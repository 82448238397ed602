"""Runs commands on a new Debian: real packages, and a real systemd that systemd-nspawn starts."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.engines import unavailable

HERE = Path(__file__).parent
NEEDED = ("debootstrap", "systemd-nspawn", "unshare")
PACKAGES = "ca-certificates,curl,dbus,openssl,python3-aiosmtpd,systemd-sysv"
PASSED_ON = (
    "etc/ssl/certs/ca-certificates.crt",
    "etc/pip.conf",
)  # where packages come from is up to the machine
TYPED = """
[Service]
Type=oneshot
Environment=HOME=/root PIP_NO_INDEX=1 PIP_NO_DEPS=1 PIP_ROOT_USER_ACTION=ignore
ExecStart=/bin/sh -c 'bash -eux commands.sh > said 2>&1 || { journalctl -b -n 60 >> said; systemctl exit 1; }'
ExecStart=systemctl exit 0
WorkingDirectory=/root
[Install]
WantedBy=multi-user.target
"""


@contextmanager
def debian(made: Path) -> Iterator[Path]:
    """A new Debian in this directory, where root's home is `root`."""
    missing = [tool for tool in NEEDED if shutil.which(tool) is None]
    if missing or os.geteuid() != 0:
        unavailable(f"a Debian with systemd: that needs root, and {' and '.join(missing) or 'has all tools'}")
    made.mkdir()
    made.chmod(0o755)  # it is the root directory of all users
    try:
        run("debootstrap", f"--include={PACKAGES}", "bookworm", str(made))
        for file in PASSED_ON:
            if Path("/", file).exists():
                shutil.copyfile(Path("/", file), made / file)
        yield made
    finally:
        shutil.rmtree(made, ignore_errors=True)


def install(system: Path, commands: str) -> None:
    """Run commands before the machine starts, with the network of this one."""
    (system / "root" / "install.sh").write_text(f"cd /root\n{commands}")
    given = [
        "DEBIAN_FRONTEND=noninteractive",
        "HOME=/root",
        "LANG=C.UTF-8",
        "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
    ]
    given.append(f"PIP_CERT=/{PASSED_ON[0]}")
    apart = ["unshare", "--mount", "--pid", "--fork", "--kill-child", f"--mount-proc={system}/proc"]
    run(*apart, "chroot", str(system), "env", "-i", *given, "bash", "-eux", "/root/install.sh")


def start(system: Path, commands: str) -> str:
    """Start the machine, which reaches nobody else, and run commands there; what they print."""
    (system / "root" / "commands.sh").write_text(commands)
    units = system / "etc" / "systemd" / "system"
    (units / "typed.service").write_text(TYPED)
    (units / "multi-user.target.wants" / "typed.service").symlink_to("../typed.service")
    alone = ["--private-network", "--resolv-conf=off", "--register=no", "--keep-unit", "--console=pipe"]
    command = ["systemd-nspawn", "--quiet", f"--directory={system}", *alone, "--boot"]
    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False, errors="replace"
    )
    said = (system / "root" / "said").read_text() if (system / "root" / "said").exists() else ""
    assert done.returncode == 0, said + done.stdout[-4000:] + done.stderr
    return said


def run(*command: str) -> None:
    """Run a command to its end."""
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout[-6000:] + done.stderr[-6000:]
