"""The container image and the compose file, built and run without a registry, on a base by debootstrap."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from tests.support.deploy import podman
from tests.support.deploy.tools import tools
from tests.support.engines import unavailable
from tests.support.paths import ROOT

BASE_PACKAGES = "ca-certificates,python3,python3-venv,python3-aiosmtpd"
PASSED_ON = ("/etc/ssl/certs", "/etc/pip.conf", "/etc/conda")  # where packages come from is up to the machine
NEEDED = (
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
SEARCHED = f"{os.environ['PATH']}:/usr/lib/podman:/usr/libexec/podman"
SERVICES = {  # what compose.yaml takes from a registry: its program, as it is started
    "caddy:2": "caddy run --config /etc/caddy/Caddyfile --adapter caddyfile",
    "axllent/mailpit:v1.27": "python3 -u -m aiosmtpd -n -l 0.0.0.0:1025 "
    "-c aiosmtpd.handlers.Debugging stdout",
}

pytestmark = [pytest.mark.slow, pytest.mark.timeout(7200)]  # it downloads a system and installs it


def run(*command, **more):
    """Run a command; its output."""
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False, **more)
    assert done.returncode == 0, done.stdout[-6000:] + done.stderr[-6000:]
    return done.stdout


@pytest.fixture(scope="module")
def storage():
    """Where podman has an empty Debian as `localhost/base`, and nothing else."""
    missing = [tool for tool in NEEDED if shutil.which(tool, path=SEARCHED) is None]
    if missing or os.geteuid() != 0:
        unavailable(f"the containers: that needs root, and {' and '.join(missing) or 'has all tools'}")
    made = Path(tempfile.mkdtemp(prefix="veltrix-test-containers-", dir="/var/tmp"))
    base = made / "base"
    run("debootstrap", "--variant=minbase", f"--include={BASE_PACKAGES}", "bookworm", str(base))
    shutil.copytree(run("go", "env", "GOROOT").strip(), base / "usr/local/go")
    run("tar", "--directory", str(base), "--create", "--file", f"{made}/base.tar", ".")
    run(*podman.command(str(made), "import", f"{made}/base.tar", "localhost/base"))
    yield str(made)
    subprocess.run(podman.command(str(made), "rm", "--all", "--force"), check=False, capture_output=True)
    subprocess.run(podman.command(str(made), "rmi", "--all", "--force"), check=False, capture_output=True)
    shutil.rmtree(made, ignore_errors=True)


@pytest.fixture(scope="module")
def image(storage):
    """The image, built as the manual says."""
    mounts = [f"--volume={path}:{path}:ro" for path in PASSED_ON if Path(path).exists()]
    how = ["--format=docker", "--isolation=chroot", "--network=host", *mounts]
    given = [
        "--build-arg=BASE=localhost/base",
        "--build-arg=GO=localhost/base",
        "--build-arg=VERSION=1.2.3",
    ]
    file = "--file=deploy/image/Dockerfile"
    run(*podman.command(storage, "build", *how, *given, file, "--tag=veltrix", "."))
    return "localhost/veltrix"


def test_the_image_says_what_it_is(storage, image):
    """Its version, how to ask whether it works, and that it needs no rights."""
    (about,) = json.loads(run(*podman.command(storage, "image", "inspect", image)))
    assert about["Labels"]["org.opencontainers.image.version"] == "1.2.3"
    assert about["Healthcheck"]["Test"][0] == "CMD"
    config = about["Config"]
    assert (config["User"], config["Entrypoint"], config["Cmd"]) == ("10001:10001", ["veltrix"], ["serve"])


@pytest.mark.usefixtures("image")
def test_people_register_in_containers(storage, tmp_path):
    """The image serves alone, and behind Caddy with the compose file, whose mailbox gets the mail."""
    shutil.copy(tools() / "bin" / "caddy", tmp_path / "caddy")
    for name, command in SERVICES.items():
        lines = ["FROM localhost/base", "COPY caddy /usr/bin/", f"CMD {json.dumps(command.split())}"]
        (tmp_path / "Dockerfile").write_text("\n".join(lines))
        run(*podman.command(storage, "build", "--isolation=chroot", f"--tag={name}", str(tmp_path)))
    ours = tmp_path / "podman"
    ours.write_text(f'#!/bin/sh\nexec {sys.executable} {podman.__file__} {storage} "$@"\n')
    ours.chmod(0o755)
    compose = f"{tools()}/bin/podman-compose --podman-path {ours}"
    script = str(Path(podman.__file__).with_name("containers.sh"))
    said = run("unshare", "--net", "bash", script, str(ours), compose)
    assert "The deployment works" in said
    assert "ended with 0" in said
    assert "https://localhost/console/sign-in/" in said
    assert '"status":"confirmed"' in said
    assert "metrics 404" in said
    assert "To: Ada Lovelace <ada@example.org>" in said
