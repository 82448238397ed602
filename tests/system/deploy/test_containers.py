"""Builds and runs the container image and the compose file without a registry, on a debootstrap base
image.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from tests.support.deploy import podman
from tests.support.engines import unavailable
from tests.support.paths import ROOT
from tests.support.programs import installed, program

BASE_PACKAGES = "ca-certificates,python3,python3-venv,python3-aiosmtpd"
HOST_MOUNTS = ("/etc/ssl/certs", "/etc/pip.conf", "/etc/conda")  # the host's package sources
REQUIRED_TOOLS = (
    "aardvark-dns",
    "curl",
    "debootstrap",
    "ip",
    "iptables",
    "go",
    "netavark",
    "podman",
    "runc",
    "unshare",
)
TOOL_PATH = f"{os.environ['PATH']}:/usr/lib/podman:/usr/libexec/podman"
STAND_IN_IMAGES = {  # registry images in compose.yaml, and the command of each local stand-in
    "caddy:2": "caddy run --config /etc/caddy/Caddyfile --adapter caddyfile",
    "axllent/mailpit:v1.27": "python3 -u -m aiosmtpd -n -l 0.0.0.0:1025 "
    "-c aiosmtpd.handlers.Debugging stdout",
}

pytestmark = [pytest.mark.slow, pytest.mark.timeout(7200)]  # it downloads a system and installs it


def run(*command, **options):
    """Run a command and return its output."""
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False, **options)
    assert result.returncode == 0, result.stdout[-6000:] + result.stderr[-6000:]
    return result.stdout


@pytest.fixture(scope="module")
def storage():
    """A podman storage directory whose only image is a minimal Debian, `localhost/base`."""
    missing = [tool for tool in REQUIRED_TOOLS if shutil.which(tool, path=TOOL_PATH) is None]
    if missing or os.geteuid() != 0:
        unavailable(", ".join(missing) or "root, to run containers")
    directory = Path(tempfile.mkdtemp(prefix="veltrix-test-containers-", dir="/var/tmp"))
    base = directory / "base"
    run("debootstrap", "--variant=minbase", f"--include={BASE_PACKAGES}", "bookworm", str(base))
    shutil.copytree(run("go", "env", "GOROOT").strip(), base / "usr/local/go")
    run("tar", "--directory", str(base), "--create", "--file", f"{directory}/base.tar", ".")
    run(*podman.command(str(directory), "import", f"{directory}/base.tar", "localhost/base"))
    yield str(directory)
    subprocess.run(podman.command(str(directory), "rm", "--all", "--force"), check=False, capture_output=True)
    subprocess.run(
        podman.command(str(directory), "rmi", "--all", "--force"), check=False, capture_output=True
    )
    shutil.rmtree(directory, ignore_errors=True)


@pytest.fixture(scope="module")
def image(storage):
    """The image, built as the manual says."""
    mounts = [f"--volume={path}:{path}:ro" for path in HOST_MOUNTS if Path(path).exists()]
    options = ["--format=docker", "--isolation=chroot", "--network=host", *mounts]
    build_arguments = [
        "--build-arg=BASE=localhost/base",
        "--build-arg=GO=localhost/base",
        "--build-arg=VERSION=1.2.3",
    ]
    file = "--file=deploy/image/Dockerfile"
    run(*podman.command(storage, "build", *options, *build_arguments, file, "--tag=veltrix", "."))
    return "localhost/veltrix"


def test_image_has_a_version_label_a_health_check_and_a_non_root_user(storage, image):
    (metadata,) = json.loads(run(*podman.command(storage, "image", "inspect", image)))
    assert metadata["Labels"]["org.opencontainers.image.version"] == "1.2.3"
    assert metadata["Healthcheck"]["Test"][0] == "CMD"
    config = metadata["Config"]
    assert (config["User"], config["Entrypoint"], config["Cmd"]) == ("10001:10001", ["veltrix"], ["serve"])


@pytest.mark.usefixtures("image")
def test_people_register_in_containers(storage, tmp_path):
    """The image serves alone, and behind Caddy with the compose file, whose mailbox gets the mail."""
    shutil.copy(program("caddy"), tmp_path / "caddy")
    for name, command in STAND_IN_IMAGES.items():
        lines = ["FROM localhost/base", "COPY caddy /usr/bin/", f"CMD {json.dumps(command.split())}"]
        (tmp_path / "Dockerfile").write_text("\n".join(lines))
        run(*podman.command(storage, "build", "--isolation=chroot", f"--tag={name}", str(tmp_path)))
    wrapper = tmp_path / "podman"
    wrapper.write_text(f'#!/bin/sh\nexec {sys.executable} {podman.__file__} {storage} "$@"\n')
    wrapper.chmod(0o755)
    compose = f"{installed('release')}/bin/podman-compose --podman-path {wrapper}"
    script = str(Path(podman.__file__).with_name("containers.sh"))
    output = run("unshare", "--net", "bash", script, str(wrapper), compose)
    assert "The deployment works" in output
    assert "ended with 0" in output
    assert "https://localhost/console/sign-in/" in output
    assert '"status":"confirmed"' in output
    assert "metrics 404" in output
    assert "To: Ada Lovelace <ada@example.org>" in output
