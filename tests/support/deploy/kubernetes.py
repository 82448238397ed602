"""Runs one real Kubernetes node, which can reach only the test host.

It has no DNS and no ingress controller, and its network ignores policies.
"""

import asyncio
import json
import secrets
import subprocess
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import yaml

from tests.support.deploy.images import require_root_and, run
from tests.support.engines import running
from tests.support.programs import PATH, installed
from veltrix.lab.cluster.network import Network, free_subnet
from veltrix.lab.cluster.plan import Profile, make_plan
from veltrix.ops.setup.cluster_files.private_files import write_private

_CONTAINERD = """
version = 2
root = "{0}/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
restrict_oom_score_adj = true
cni = {{ bin_dir = "/usr/lib/cni", conf_dir = "{0}" }}
"""
_KUBELET = """
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: 127.0.0.1
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupsPerQOS: false
enforceNodeAllocatable: []
evictionHard: {memory.available: 100Mi}
failSwapOn: false
imageGCHighThresholdPercent: 100
makeIPTablesUtilChains: false
resolvConf: ""
volumePluginDir: /run/plugins
"""


class Node:
    """Pods and Services have parts of the node's subnet, which the test host routes to the node."""

    def __init__(self, directory, subnet):
        self.directory = directory
        self.address, self.gateway = f"{subnet}.1", f"{subnet}.254"
        self.pods, self.services = f"{subnet}.64/26", f"{subnet}.128/26"
        self.variables = {
            "PATH": f"{PATH}:{installed('kubernetes')}/bin",
            "HOME": str(directory),
            "KUBECONFIG": str(directory / "config"),
        }

    async def shell(self, commands, text=""):
        options = {"cwd": self.directory, "env": self.variables, "input": text}
        return await asyncio.to_thread(run, "bash", "-ec", commands, **options)

    async def apply(self, manifest):
        await self.shell("kubectl apply --filename -", json.dumps(manifest))

    async def get(self, what):
        return json.loads(await self.shell(f"kubectl get --output json {what}"))

    def write_files(self):
        token = secrets.token_hex(16)
        server = {
            "server": f"https://{self.address}:6443",
            "certificate-authority": f"{self.directory}/apiserver.crt",
        }
        config = {
            "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "test", "user": {"token": token}}],
        }
        bridge = {"cniVersion": "0.4.0", "name": "pods", "type": "bridge", "isDefaultGateway": True}
        files = {
            "config": yaml.safe_dump(config),
            "tokens.csv": f"{token},admin,1,system:masters\n",
            "containerd.toml": _CONTAINERD.format(self.directory),
            "kubelet.yaml": _KUBELET,
            "bridge.conf": json.dumps(bridge | {"ipam": {"type": "host-local", "subnet": self.pods}}),
        }
        write_private(self.directory, files)


@contextmanager
def running_node(images, *names):
    """Start a node that has the images with these names."""
    require_root_and("containerd", "host-local", "ip", "iptables")
    with ExitStack() as stack:
        directory = Path(stack.enter_context(TemporaryDirectory(dir=images.directory)))
        images.build("localhost/pause", 'USER 65535\nCMD ["sleep", "infinity"]', directory)
        run(
            images.podman,
            "save",
            "--multi-image-archive",
            f"--output={directory}/images.tar",
            "pause",
            *names,
        )
        subnet = free_subnet()
        node, network = Node(directory, subnet), Network(make_plan(Profile.SMALL, 1, subnet))
        node.write_files()
        stack.callback(network.down)
        network.up()
        for addresses in (node.pods, node.services):
            subprocess.run(["ip", "route", "add", addresses, "via", node.address], check=True)
        command = [
            *("env", "-i", *map("=".join, node.variables.items())),
            *("unshare", "--pid", "--uts", "--ipc", "--cgroup", "--kill-child", "--mount-proc"),
            *("bash", Path(__file__).with_name("node.sh"), directory, node.address, node.services),
        ]
        process = stack.enter_context(running(network.command_on_host("host-1", command), directory / "log"))
        for sign in ("unpacking", "The node is ready."):
            process.wait_until(lambda sign=sign: sign in process.log.read_text(), "Kubernetes")
        yield node
