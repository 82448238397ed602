"""Checks the compose file without Docker: each part is validated by the program that reads it."""

import re
import subprocess

import pytest
import yaml

from tests.support.cli.console import veltrix
from tests.support.engines import unavailable
from tests.support.paths import DEPLOY
from tests.support.programs import program
from veltrix.lab.cluster.tools import EngineMissing, Tools

FOLDER = DEPLOY / "compose"
COMPOSE = yaml.safe_load(re.sub(r"\$\{HOST:-(\w+)\}", r"\1", (FOLDER / "compose.yaml").read_text()))
SERVICES = COMPOSE["services"]
VELTRIX_SERVICES = [name for name, service in SERVICES.items() if service["image"].startswith("veltrix:")]


@pytest.mark.parametrize("name", VELTRIX_SERVICES)
def test_veltrix_accepts_each_services_variables_and_command(name, tmp_path):
    service = SERVICES[name]
    image = dict(re.findall(r"(VELTRIX_\w+)=(\S+)", (DEPLOY / "image" / "Dockerfile").read_text()))
    for command in (["config", "check"], [*service.get("command", ["serve"]), "--help"]):
        result = veltrix(tmp_path, *command, **image | service["environment"])
        assert result.returncode == 0, result.stdout + result.stderr


def test_default_services_dependencies_and_volumes_are_consistent():
    default_services = {name for name, service in SERVICES.items() if "profiles" not in service}
    assert default_services == {"veltrix", "caddy", "mail"}
    for service in SERVICES.values():
        assert set(service.get("depends_on", ())) <= SERVICES.keys()
        for volume in service.get("volumes", ()):
            source = volume.partition(":")[0]
            assert (FOLDER / source).exists() if source.startswith(".") else source in COMPOSE["volumes"]


def test_one_shot_services_have_no_dependencies():
    """podman 4 cannot start a service after a completed one that itself depends on running services."""
    dependencies = [
        dependency
        for service in SERVICES.values()
        for dependency in dict(service.get("depends_on", {})).items()
    ]
    one_shot = {
        name for name, options in dependencies if options["condition"] == "service_completed_successfully"
    }
    assert [name for name in one_shot if "depends_on" in SERVICES[name]] == []
    assert one_shot == {"prepare"}


def test_caddy_accepts_its_file():
    caddy = [program("caddy"), "adapt", "--config", str(FOLDER / "Caddyfile")]
    adapted = subprocess.run(caddy, capture_output=True, text=True, check=True).stdout
    assert '"registration:8080"' in adapted
    assert '"fields":{"request":{"filter":"delete"}}' in adapted, "its log would have private links"


def test_prometheus_config_is_valid_and_scrapes_every_veltrix_service(tmp_path):
    try:
        promtool = Tools.from_environment().promtool()
    except EngineMissing as missing:
        unavailable(missing)
    text = (FOLDER / "prometheus.yml").read_text()
    file = tmp_path / "prometheus.yml"
    file.write_text(text.replace("/etc/prometheus/", f"{DEPLOY}/prometheus/"))
    subprocess.run([str(promtool), "check", "config", str(file)], check=True, capture_output=True)
    targets = {
        scrape["targets"][0].partition(":")[0]
        for scrape in yaml.safe_load(text)["scrape_configs"][0]["static_configs"]
    }
    assert targets == set(VELTRIX_SERVICES) - {"prepare"}
