"""Builds container images without a registry, on a minimal Debian 13."""

import os
import shutil
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support.deploy import podman
from tests.support.engines import unavailable
from tests.support.paths import ROOT

BASE = "localhost/base"
_PACKAGE_SOURCES = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pip.conf")
BUILD_OPTIONS = (
    *("--format=docker", "--isolation=chroot", "--network=host"),
    *(f"--volume={path}:{path}:ro" for path in _PACKAGE_SOURCES if Path(path).exists()),
)


def run(*command, cwd=ROOT, **options):
    """Run a command and return its output."""
    result = subprocess.run(command, cwd=cwd, capture_output=True, text=True, check=False, **options)
    assert result.returncode == 0, result.stdout[-6000:] + result.stderr[-6000:]
    return result.stdout


def require_root_and(*tools):
    path = f"{os.environ['PATH']}:/usr/lib/podman:/usr/libexec/podman:/usr/lib/cni"
    missing = [tool for tool in tools if shutil.which(tool, path=path) is None]
    if missing or os.geteuid() != 0:
        unavailable(", ".join(missing) or "root, to run containers")


class Images:
    """A private storage, which the program `podman` in its directory uses."""

    def __init__(self, directory):
        self.directory = directory
        self.podman = directory / "podman"
        self.podman.write_text(f'#!/bin/sh\nexec {sys.executable} {podman.__file__} {directory} "$@"\n')
        self.podman.chmod(0o755)

    def build_bases(self):
        system, archive = self.directory / "base", self.directory / "base.tar"
        packages = "ca-certificates,python3,python3-venv,python3-aiosmtpd"
        run("debootstrap", "--variant=minbase", f"--include={packages}", "trixie", system)
        run("tar", "--directory", system, "--create", "--file", archive, "--exclude=*.deb", ".")
        run(self.podman, "import", archive, BASE)
        self.build("localhost/go", "COPY . /usr/local/go", Path(run("go", "env", "GOROOT").strip()))

    def build(self, name, instructions, context):
        """Build an image on the base."""
        command = ("build", *BUILD_OPTIONS, "--layers=false", "--file=-", f"--tag={name}", context.resolve())
        run(self.podman, *command, input=f"FROM {BASE}\n{instructions}")

    def build_veltrix(self, checkout, version):
        """Build a checkout's Dockerfile, as the manual says."""
        values = (f"BASE={BASE}", "GO=localhost/go", f"VERSION={version}")
        options = (*BUILD_OPTIONS, *(f"--build-arg={value}" for value in values), f"--tag=veltrix:{version}")
        run(self.podman, "build", *options, "--file=deploy/image/Dockerfile", ".", cwd=checkout)


@contextmanager
def private_images():
    require_root_and("debootstrap", "go", "podman", "runc")
    with TemporaryDirectory(prefix="veltrix-test-", dir="/var/tmp", ignore_cleanup_errors=True) as directory:
        images = Images(Path(directory))
        try:
            images.build_bases()
            yield images
        finally:
            for command in ("rm", "rmi"):
                subprocess.run([images.podman, command, "--all", "--force"], check=False, capture_output=True)
