"""Runs the container image and the compose file. Local builds replace the images of other projects."""

import json
import shutil

import pytest

import veltrix
from tests.support.deploy.images import BASE, BUILD_OPTIONS, require_root_and, run
from tests.support.paths import SUPPORT
from tests.support.programs import installed

pytestmark = [pytest.mark.slow, pytest.mark.timeout(7200)]  # it downloads a system and installs it

IMAGE = f"veltrix:{veltrix.__version__}"
INSTALL = "RUN apt-get update && apt-get install --yes --no-install-recommends"
STAND_IN_IMAGES = {
    "caddy:2": f"{INSTALL} caddy\nCMD exec caddy run --config /etc/caddy/Caddyfile",
    "axllent/mailpit:v1.27": "CMD exec python3 -u -m aiosmtpd -n -l 0.0.0.0:1025\nSTOPSIGNAL SIGINT",
    "apache/kafka:4.3.1": f"""{INSTALL} default-jre-headless
        COPY . /opt/kafka
        CMD exec bash /opt/kafka/kafka.sh""",
    "postgres:17": f"""{INSTALL} postgresql-17 && install -d -o postgres /var/lib/postgresql/data
        USER postgres
        ENV PATH=/usr/lib/postgresql/17/bin:/usr/bin PGDATA=/var/lib/postgresql/data
        STOPSIGNAL SIGINT
        CMD initdb; echo host all all all $POSTGRES_HOST_AUTH_METHOD >$PGDATA/pg_hba.conf; \
            exec postgres -i""",
    "prom/prometheus:v3.5.0": f"{INSTALL} prometheus\nCMD exec prometheus",
    "grafana/grafana:12.1.0": "CMD ls /var/lib/grafana/dashboards/veltrix",
}


def test_image_has_a_version_label_a_health_check_and_a_non_root_user(images):
    (metadata,) = json.loads(run(images.podman, "image", "inspect", IMAGE))
    assert metadata["Labels"]["org.opencontainers.image.version"] == veltrix.__version__
    assert metadata["Healthcheck"]["Test"][0] == "CMD"
    config = metadata["Config"]
    assert (config["User"], config["Entrypoint"], config["Cmd"]) == ("10001:10001", ["veltrix"], ["serve"])


def test_people_register_in_containers(images, tmp_path):
    """The image serves alone, behind Caddy with the compose file, and as that file's cluster."""
    require_root_and("aardvark-dns", "curl", "ip", "iptables", "netavark", "unshare")
    context = shutil.copytree(installed("kafka"), tmp_path / "kafka")
    shutil.copy(SUPPORT / "deploy/kafka.sh", context)
    for name, instructions in STAND_IN_IMAGES.items():
        images.build(name, instructions, context)
    run(images.podman, "tag", IMAGE, "veltrix")
    run(images.podman, "tag", BASE, "debian:trixie-slim")
    compose = [f"{installed('release')}/bin/podman-compose", f"--podman-path={images.podman}"]
    compose += ["--project-name=veltrix-test", "--file=deploy/compose/compose.yaml"]
    build_options = f"--podman-build-args=--pull=never {' '.join(BUILD_OPTIONS)}"
    run(*compose, build_options, "--profile=cluster", "build", "etcd")

    output = run(
        "unshare", "--net", "bash", SUPPORT / "deploy/containers.sh", images.podman, " ".join(compose)
    )

    for text in ("The deployment works", "ended with 0", "VERDICT PASS", "veltrix-overview.json"):
        assert text in output
    for url in ("https://localhost", "https://localhost:8443"):
        assert f"{url}/console/sign-in/" in output
    for text in ("ticket confirmed", "metrics 404", "To: Ada Lovelace"):
        assert output.count(text) == 2
