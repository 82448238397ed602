"""The compose file. There is no Docker here: each part is checked by the program that reads it."""

import os
import re
import subprocess
import sys

import pytest
import yaml

from tests.support.deploy.tools import DEPLOY, tools
from tests.support.engines import unavailable
from veltrix.lab.cluster.tools import EngineMissing, Tools

FOLDER = DEPLOY / "compose"
COMPOSE = yaml.safe_load(re.sub(r"\$\{HOST:-(\w+)\}", r"\1", (FOLDER / "compose.yaml").read_text()))
SERVICES = COMPOSE["services"]
OURS = [name for name, service in SERVICES.items() if service["image"].startswith("veltrix:")]


@pytest.mark.parametrize("name", OURS)
def test_settings_are_accepted(name, tmp_path):
    """Veltrix accepts the variables of each of its services, and knows the command."""
    service = SERVICES[name]
    image = dict(re.findall(r"(VELTRIX_\w+)=(\S+)", (DEPLOY / "image" / "Dockerfile").read_text()))
    own = {key: value for key, value in os.environ.items() if not key.startswith("VELTRIX_")}
    environment = own | image | service["environment"] | {"XDG_CONFIG_HOME": str(tmp_path)}
    for command in (["config", "check"], [*service.get("command", ["serve"]), "--help"]):
        done = subprocess.run(
            [sys.executable, "-m", "veltrix", *command],
            env=environment,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr


def test_parts_belong_together():
    """Profiles, dependencies, volumes and mounted files exist; the engines start only with the cluster."""
    usual = {name for name, service in SERVICES.items() if "profiles" not in service}
    assert usual == {"veltrix", "caddy", "mail"}
    for service in SERVICES.values():
        assert set(service.get("depends_on", ())) <= SERVICES.keys()
        for volume in service.get("volumes", ()):
            source = volume.partition(":")[0]
            assert (FOLDER / source).exists() if source.startswith(".") else source in COMPOSE["volumes"]


def test_what_ends_depends_on_nothing():
    """podman 4 starts no service after one that has ended, if that one needed others that run."""
    needed = [each for service in SERVICES.values() for each in dict(service.get("depends_on", {})).items()]
    ended = {name for name, how in needed if how["condition"] == "service_completed_successfully"}
    assert [name for name in ended if "depends_on" in SERVICES[name]] == []
    assert ended == {"prepare"}


def test_caddy_accepts_its_file():
    """So does the Caddy that the proxies are tested with."""
    caddy = [str(tools() / "bin" / "caddy"), "adapt", "--config", str(FOLDER / "Caddyfile")]
    adapted = subprocess.run(caddy, capture_output=True, text=True, check=True).stdout
    assert '"registration:8080"' in adapted
    assert '"fields":{"request":{"filter":"delete"}}' in adapted, "its log would have private links"


def test_prometheus_accepts_its_file(tmp_path):
    """And every service of ours is scraped."""
    try:
        promtool = Tools.here().promtool()
    except EngineMissing as missing:
        unavailable(missing)
    text = (FOLDER / "prometheus.yml").read_text()
    file = tmp_path / "prometheus.yml"
    file.write_text(text.replace("/etc/prometheus/", f"{DEPLOY}/prometheus/"))
    subprocess.run([str(promtool), "check", "config", str(file)], check=True, capture_output=True)
    targets = {
        each["targets"][0].partition(":")[0]
        for each in yaml.safe_load(text)["scrape_configs"][0]["static_configs"]
    }
    assert targets == set(OURS) - {"prepare"}
