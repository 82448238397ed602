"""Renders the Helm chart with several sets of values and checks the manifests."""

import json
import os
import re
import subprocess
import sys

import pytest
import yaml

from tests.support.paths import DEPLOY, SUPPORT
from tests.support.programs import installed, program

pytestmark = pytest.mark.slow

CHART = DEPLOY / "helm" / "veltrix"
MINIMAL_VALUES = {"publicUrl": "https://example.org/tickets"}
VALUE_SETS = {
    "default": MINIMAL_VALUES,
    "everything": MINIMAL_VALUES
    | {
        "config": {"smtp": {"host": "mail"}, "notification": {"channel": "smtp", "sender": "a@example.org"}},
        "ingress": {"enabled": True, "className": "nginx", "annotations": {"a": "b"}, "tlsSecret": "tls"},
        "externalSecret": {
            "enabled": True, "store": {"kind": "SecretStore", "name": "vault"},
            "settings": {"VELTRIX_SMTP_PASSWORD": "x"},
        },
        "networkPolicy": {"from": [{"podSelector": {}}]},
        "nodeSelector": {"disk": "ssd"}, "tolerations": [{"key": "x"}], "imagePullSecrets": [{"name": "x"}],
    },
    "cluster": yaml.safe_load((DEPLOY / "helm" / "cluster.yaml").read_text()),
}  # fmt: skip


def render(values):
    """Lint, render and validate the chart."""
    command = [
        str(installed("release") / "bin/python"),
        str(SUPPORT / "deploy" / "render_chart.py"),
        program("helm"),
        str(CHART),
    ]
    return subprocess.run([*command, json.dumps(values)], capture_output=True, text=True, check=False)


@pytest.mark.parametrize("name", VALUE_SETS)
def test_the_chart_is_valid(name, tmp_path):
    """Helm finds nothing wrong, Kubernetes knows each field, and Veltrix accepts its configuration."""
    result = render(VALUE_SETS[name])
    assert result.returncode == 0, result.stderr
    documents = json.loads(result.stdout)
    file = tmp_path / "veltrix.toml"
    clean_environment = {key: value for key, value in os.environ.items() if not key.startswith("VELTRIX_")}
    for document in documents:
        if document["kind"] == "ConfigMap":
            certificates = tmp_path / "certificate.pem"
            certificates.touch()
            file.write_text(
                re.sub(r"/etc/veltrix/\w+/[\w.]+", str(certificates), document["data"]["veltrix.toml"])
            )
            logins = {"VELTRIX_KAFKA_PASSWORD": "x", "VELTRIX_SMTP_PASSWORD": "x"}
            environment = clean_environment | logins if name == "cluster" else clean_environment
            check = [sys.executable, "-m", "veltrix", "config", "check", "--config", str(file)]
            checked = subprocess.run(check, env=environment, capture_output=True, text=True, check=False)
            assert checked.returncode == 0, checked.stdout + checked.stderr
    kinds = [document["kind"] for document in documents]
    assert kinds.count("Deployment") == kinds.count("PodDisruptionBudget") == (4 if name == "cluster" else 0)
    assert kinds.count("StatefulSet") == (0 if name == "cluster" else 1)


def test_pods_are_configured_for_kubernetes_pitfalls():
    """Service links are off (they look like settings), no pod gets a CA's private key, a preStop hook
    covers late requests, and a proxy on the host network may connect.
    """
    secret = {"externalSecret": {"enabled": True, "store": {"name": "vault"}, "settings": {"VELTRIX_X": "x"}}}
    documents = json.loads(render(VALUE_SETS["cluster"] | secret).stdout)
    pods = {
        document["metadata"]["name"].rpartition("-")[2]: document["spec"]["template"]["spec"]
        for document in documents
        if document["kind"] in ("Deployment", "Job")
    }
    (single_server,) = [
        document
        for document in json.loads(render(MINIMAL_VALUES).stdout)
        if document["kind"] == "StatefulSet"
    ]
    for pod in (*pods.values(), single_server["spec"]["template"]["spec"]):
        assert pod["enableServiceLinks"] is False
    for pod in pods.values():
        (mounted,) = [
            volume["secret"] for volume in pod["volumes"] if volume["name"] == "postgres-certificates"
        ]
        assert mounted["items"] == [{"key": "ca.crt", "path": "ca.crt"}]
        external_secrets = {
            document["spec"]["target"]["name"]
            for document in documents
            if document["kind"] == "ExternalSecret"
        }
        assert external_secrets & {source["secretRef"]["name"] for source in pod["containers"][0]["envFrom"]}
    hooks = [
        document for document in documents if "helm.sh/hook" in document["metadata"].get("annotations", {})
    ]
    assert {hook["kind"] for hook in hooks} == {"ConfigMap", "ExternalSecret", "Job"}, (
        "these must be installed first"
    )
    for pod in (pods["registration"], single_server["spec"]["template"]["spec"]):
        assert pod["containers"][0]["lifecycle"]["preStop"]
    (policy,) = [document for document in documents if document["kind"] == "NetworkPolicy"]
    assert {"ipBlock": {"cidr": "10.0.0.0/8"}} in policy["spec"]["ingress"][0]["from"]


def test_cluster_example_matches_the_example_backing_services():
    """Mails are sent, etcd has TLS, all pools fit into PostgreSQL, and pods stay in service without Kafka."""
    files = (DEPLOY / "helm" / "engines").glob("*.yaml")
    engines = [document for file in files for document in yaml.safe_load_all(file.read_text())]
    *documents, notes = json.loads(render(VALUE_SETS["cluster"]).stdout)
    assert "WARNING" not in notes["text"]
    (postgres,) = [document["spec"]["postgresql"] for document in engines if document["kind"] == "Cluster"]
    needed_connections = int(re.search(r"allow (\d+) connections", notes["text"])[1])
    # 8 replicas plus one upgrade pod for each of the 4 services, each with 2 pools of 8 connections.
    assert needed_connections == (8 + 4) * 2 * 8 < int(postgres["parameters"]["max_connections"])
    certificate_secrets = [
        document["spec"]["secretName"] for document in engines if document["kind"] == "Certificate"
    ]
    assert VALUE_SETS["cluster"]["cluster"]["certificates"]["etcd"] in certificate_secrets
    probes = {
        container["name"]: container["readinessProbe"]["httpGet"]["path"]
        for document in documents
        if document["kind"] == "Deployment"
        for container in document["spec"]["template"]["spec"]["containers"]
    }
    assert (probes["registration"], probes["processing"]) == ("/time", "/readyz")


def test_cluster_without_mail_server_gets_a_warning():
    """Spooled mails would be lost with the pod."""
    notes = json.loads(render(MINIMAL_VALUES | {"cluster": {"enabled": True}}).stdout)[-1]
    assert "mails are not sent" in notes["text"]


def test_missing_or_unknown_values_are_named_in_the_error():
    assert "publicUrl" in render({}).stderr
    assert "replica" in render(MINIMAL_VALUES | {"replica": 3}).stderr
