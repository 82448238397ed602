"""Installs the Helm chart on a real Kubernetes node, under the pod security standard `restricted`.

Visitors connect to the Service. The buyers' waits are recorded as properties of the test (`--junitxml`).
"""

import json
import re
import socket
from base64 import b64decode
from collections import Counter
from contextlib import AsyncExitStack
from functools import partial

import httpx2
import pytest
import yaml

import veltrix
from tests.support.cluster.guide import PUBLIC_NAME, Mailbox, mail_server
from tests.support.cluster.paying_browsers import paying_browsers
from tests.support.cluster.releases import LAST_COMMIT, LAST_RELEASE, check_out
from tests.support.console.browsing import Browser
from tests.support.deploy.kubernetes import running_node
from tests.support.deploy.secured_engines import secured_engines
from tests.support.docs import pages
from tests.support.engines import answers_http, free_port, running
from tests.support.paths import DEPLOY
from tests.support.programs import installed
from veltrix.lab.rehearsal.provider import API_KEY, SIGNING_SECRET, running_provider
from veltrix.lab.rehearsal.shop import Shop
from veltrix.ops.setup.cluster_files.credentials import Credentials, Tls
from veltrix.ops.setup.cluster_files.private_files import write_private
from veltrix.ops.setup.cluster_files.topology import SERVICES

pytestmark = [pytest.mark.slow, pytest.mark.timeout(7200)]

URL = f"http://{PUBLIC_NAME}"
EXEC = "kubectl exec service/tickets-veltrix --"
MONITORING = "--set monitoring.prometheusOperator=true --set monitoring.dashboards=true"


@pytest.fixture(scope="module")
def released(images):
    """The folder deploy/ of the last release, whose image is built."""
    checkout = check_out(LAST_COMMIT, images.directory / "released", ".")
    images.build_veltrix(checkout, LAST_RELEASE)
    return checkout / "deploy"


@pytest.fixture(scope="module")
def shared_node(images, released):
    with running_node(images, f"veltrix:{LAST_RELEASE}", f"veltrix:{veltrix.__version__}") as node:
        yield node


@pytest.fixture
async def node(shared_node):
    """The node with an empty namespace. It stores the Prometheus Operator's resources unchecked."""
    for kind in ("PodMonitor", "PrometheusRule"):
        plural, group = f"{kind.lower()}s", "monitoring.coreos.com"
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        spec = {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural}}
        spec["versions"] = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
        await shared_node.apply(
            manifest("apiextensions.k8s.io/v1", "CustomResourceDefinition", f"{plural}.{group}", spec)
        )
    await shared_node.shell("""
        kubectl create namespace events
        kubectl label namespace events pod-security.kubernetes.io/{enforce,warn}=restricted
        kubectl config set-context --current --namespace events""")
    yield shared_node
    logs = "kubectl get pods,events; kubectl logs --selector app.kubernetes.io/name=veltrix --prefix || true"
    print(await shared_node.shell(logs))  # noqa: T201 - for pytest's report
    await shared_node.shell("kubectl delete namespace events")


@pytest.fixture
async def client():
    async with httpx2.AsyncClient(base_url=URL, trust_env=False, timeout=60) as client:
        yield client


def manifest(version, kind, name, spec):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


async def follow(node, heading):
    """Run the first commands of a section of the manual."""
    section = pages.section(pages.read(pages.DOCS / "operators/containers.md"), heading)
    await node.shell(next(iter(pages.blocks(section))).text)


async def helm(node, command, options, deploy=DEPLOY):
    """Install or upgrade the chart, and return its notes."""
    values = f"--set publicUrl={URL} --set image.repository=localhost/veltrix {options}"
    return await node.shell(f"helm {command} tickets {deploy}/helm/veltrix --wait --timeout 10m {values}")


async def open_shop(node, client, monkeypatch):
    """Point the public name at the Service, and create an API key."""
    address, resolve = (await node.get("service/tickets-veltrix"))["spec"]["clusterIP"], socket.getaddrinfo

    def resolve_with_public_name(host, *arguments, **options):
        return resolve(
            address if host in (PUBLIC_NAME, PUBLIC_NAME.encode()) else host, *arguments, **options
        )

    monkeypatch.setattr(socket, "getaddrinfo", resolve_with_public_name)
    command = f"{EXEC} veltrix key create --organizer acme --scope read --scope write --scope admin --json"
    key = json.loads(await node.shell(command))["key"]
    return Shop(client, [URL], key, patience_s=300), key


async def sign_in(node, client, notes):
    (command,) = re.findall(r"kubectl .* member invite .*", notes)
    (link,) = re.findall(rf"{URL}/console/sign-in/\S+", await node.shell(command))
    browser = Browser(client)
    await browser.open(link)
    await browser.send({})
    assert (browser.page.status_code, browser.page.url.path) == (200, "/console")
    return browser


async def wait_for_pods(node, shop, count):
    """Wait until all other pods have gone. No container may have crashed."""

    async def are_ready():
        pods = (await node.get("pods"))["items"]
        containers = [status for pod in pods for status in pod["status"].get("containerStatuses", ())]
        assert [container for container in containers if container["restartCount"]] == []
        return len(pods) == sum(container["ready"] for container in containers) == count

    await shop.poll_until(are_ready, "the pods did not settle")


async def assert_prometheus_discovers(node, shop, client, services):
    """Prometheus loads the chart's rules, and labels its targets as the chart's PodMonitor does."""
    rules = (await node.get("prometheusrule/tickets-veltrix"))["spec"]
    config = yaml.safe_load((DEPLOY / "helm/prometheus.yml").read_text()) | {"rule_files": ["rules.yml"]}
    (job,) = config["scrape_configs"]
    job["kubernetes_sd_configs"][0]["kubeconfig_file"] = node.variables["KUBECONFIG"]
    for endpoint in (await node.get("podmonitor/tickets-veltrix"))["spec"]["podMetricsEndpoints"]:
        relabelings = json.dumps(endpoint["relabelings"][1:]).replace("Label", "_label")
        assert json.loads(relabelings) == job["relabel_configs"][1:]
    address = f"127.0.0.1:{free_port()}"
    folder = node.directory / address
    write_private(folder, {"rules.yml": json.dumps(rules), "config.yml": json.dumps(config)})
    options = (
        f"--config.file={folder}/config.yml",
        f"--storage.tsdb.path={folder}",
        f"--web.listen-address={address}",
    )

    async def are_scraped():
        targets = (await client.get(f"http://{address}/api/v1/targets")).json()["data"]["activeTargets"]
        return (
            Counter(target["health"] == "up" and target["labels"]["service"] for target in targets)
            == services
        )

    with running([installed("full-prometheus") / "bin/prometheus", *options], folder / "log") as server:
        server.wait_until(partial(answers_http, f"http://{address}/-/ready"), "Prometheus")
        await shop.poll_until(are_scraped, "not exactly the pods were scraped")
        assert f"{URL}/docs/runbooks.md" in (await client.get(f"http://{address}/api/v1/rules")).text


async def add_volume(node):
    """Unlike `hostPath`, a local volume gets the pod's group, as a provider's disk does."""
    disk = node.directory / "disk"
    (disk / "lost+found").mkdir(parents=True)
    disk.chmod(0o755)
    on_any_node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
    spec = {"capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": str(disk)}}
    spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [on_any_node]}}
    await node.apply(manifest("v1", "PersistentVolume", "disk", spec))


async def test_single_replica_keeps_its_data_through_a_deleted_pod_and_a_restore(node, client, monkeypatch):
    await add_volume(node)
    notes = await helm(node, "install", MONITORING)
    shop, _ = await open_shop(node, client, monkeypatch)
    browser = await sign_in(node, client, notes)
    event = await shop.open_event(10, title="Concert", payment={"at_door": True})
    links = await shop.order([event], "ada@example.org", payment="at_door")

    await node.shell("kubectl delete pod tickets-veltrix-0")
    await wait_for_pods(node, shop, 1)

    links += await shop.order([event], "grace@example.org", payment="at_door")
    await node.shell(f"{EXEC} veltrix doctor")
    await follow(node, "Back up the single replica")
    await follow(node, "Restore the single replica")
    await wait_for_pods(node, shop, 1)
    assert await shop.statuses(links) == ["confirmed"] * 2
    assert "Concert" not in await browser.open("/console"), "a restore without later data ends all sign-ins"
    browser = await sign_in(node, client, notes)
    assert "Concert" in await browser.open("/console")
    assert "VERDICT PASS" in await node.shell(f"{EXEC} veltrix audit")
    await assert_prometheus_discovers(node, shop, client, {"embedded": 1})
    maps = (await node.get("configmaps --selector grafana_dashboard=1"))["items"]
    boards = {json.loads(text)["uid"] for item in maps for text in item["data"].values()}
    assert boards == {file.stem for file in DEPLOY.glob("grafana/dashboards/*")}
    *_, etcd = yaml.safe_load_all((DEPLOY / "helm/engines/etcd.yaml").read_text())
    await node.shell("kubectl apply --dry-run=server --warnings-as-errors --filename -", json.dumps(etcd))


async def create_secrets(node):
    """Create the manual's secrets, and those of the engines' operators. Return the TLS and password."""
    await follow(node, "Run a cluster on Kubernetes")
    password = b64decode(
        (await node.get("secret/veltrix-kafka-login"))["data"]["VELTRIX_KAFKA_PASSWORD"]
    ).decode()
    authority = Credentials(node.directory / "authority")
    authority.create()
    write_private(node.directory, authority.issue("etcd", [node.gateway]))
    await node.shell(f"""
        create() {{ kubectl create secret generic "$@"; }}
        create veltrix-etcd-client --from-file=ca.crt=ca.pem --from-file=tls.{{crt,key}}=tls.pem
        create veltrix-kafka-cluster-ca-cert --from-file=ca.crt=ca.pem
        create veltrix-postgres-ca --from-file=ca.crt=ca.pem
        create veltrix-postgres-superuser --from-literal={{username=postgres,password={password}}}""")
    return Tls.in_directory(node.directory), password


async def delete_a_pod_of_each_service(node, shop):
    for service in SERVICES:
        pod, _ = (await node.get(f"pods --selector app.kubernetes.io/component={service}"))["items"]
        await node.shell(f"kubectl delete pod {pod['metadata']['name']}")
        await wait_for_pods(node, shop, 8)


async def scale(node, shop, replicas):
    values = ",".join(f"cluster.{service}.replicas={replicas}" for service in SERVICES)
    await helm(node, "upgrade", f"--reuse-values --set {values}")
    await wait_for_pods(node, shop, 4 * replicas)


async def test_cluster_sells_while_it_is_upgraded_and_scaled(
    node, released, client, engine_tools, monkeypatch, record_property
):
    tls, password = await create_secrets(node)
    async with AsyncExitStack() as stack:
        config = stack.enter_context(secured_engines(engine_tools, node.gateway, tls, password))
        await stack.enter_async_context(mail_server(mailbox := Mailbox(), node.gateway, tls))
        webhook_url = f"{URL}/payment-notices/stripe/acme"
        provider = await stack.enter_async_context(running_provider(node.gateway, client, webhook_url))
        config["smtp"] = {"host": node.gateway, "ca_file": "/etc/veltrix/kafka/ca.crt"}
        config["payments"] = {"stripe_url": provider.url}
        small = {service: {"resources": {"requests": {"cpu": "100m"}}} for service in SERVICES}
        write_private(node.directory, {"values.yaml": json.dumps({"config": config, "cluster": small})})
        await helm(node, "install", f"--values {released}/helm/cluster.yaml --values values.yaml", released)
        shop, key = await open_shop(node, client, monkeypatch)
        await shop.connect_stripe(API_KEY, SIGNING_SECRET)

        def while_browsers_pay(work):
            return paying_browsers(URL, shop, key, provider, lambda waits: record_property(work, str(waits)))

        async with while_browsers_pay("upgrade"):
            notes = await helm(node, "upgrade", f"--reuse-values {MONITORING}")
            await wait_for_pods(node, shop, 8)
        assert veltrix.__version__ in await node.shell(f"{EXEC} veltrix --version")
        async with while_browsers_pay("delete"):
            await delete_a_pod_of_each_service(node, shop)
        async with while_browsers_pay("scale"):
            await scale(node, shop, 3)
            await scale(node, shop, 2)
        await sign_in(node, client, notes)
        await assert_prometheus_discovers(node, shop, client, dict.fromkeys(SERVICES, 2))
        assert len(mailbox.recipients) > 10
        (audit,) = re.findall(r"kubectl .*\\\n.* veltrix audit'", notes)
        assert "VERDICT PASS" in await node.shell(audit)
