"""The etcd and PostgreSQL nodes of a local cluster, with TLS, on three test hosts."""

import asyncio
import signal
import subprocess
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import replace

import httpx2

from tests.support.engines import directory_for, unavailable
from tests.support.failover.hosts import SimulatedHosts
from tests.support.failover.writers import Writers
from veltrix.adapters.etcd import EtcdClient
from veltrix.app.engines import etcd_settings, postgres_settings
from veltrix.app.failover.decisions import is_steady
from veltrix.app.failover.state import ClusterState, read_state
from veltrix.lab.cluster.failover import arm
from veltrix.lab.cluster.local import READY_S
from veltrix.lab.cluster.plan import Profile
from veltrix.lab.cluster.tools import EngineMissing, Tools
from veltrix.ops.setup.cluster_files.topology import Kind, Node
from veltrix.ports.errors import PortError

_POLL_S = 0.1
_NO_SUCH_PASS = "02:00:00:00:00:01"


class Testbed:
    """A PostgreSQL node also stands for its host. `primary` and `standbys` are as `settle` found them."""

    __test__ = False
    primary: Node
    standbys: list[Node]

    def __init__(self, cluster: SimulatedHosts) -> None:
        config = cluster.launcher.config()
        self.cluster = cluster
        self.servers = cluster.plan.nodes_of(Kind.POSTGRES)
        self.etcd = EtcdClient(etcd_settings(config))
        self.writers = Writers(postgres_settings(config, "trial", ""))
        self.repairs: list[Callable[[], object]] = []

    def server(self, name: str) -> Node:
        return self.cluster.plan.nodes_matching(name)[0]

    def peers(self, server: Node) -> list[Node]:
        return [peer for peer in self.servers if peer != server]

    def member(self, server: Node) -> Node:
        return self.cluster.member(server)

    def hosts(self, *servers: Node) -> list[Node]:
        return [*map(self.member, servers), *servers]

    def directory(self, server: Node):
        return self.cluster.launcher.generator.state_directory(server)

    def signal_patroni(self, server: Node, number) -> None:
        if number == signal.SIGSTOP:
            self.cluster.watchdogs[server.name].expect_hang()
        if patroni := self.cluster.registry.find(server.name):  # unless the watchdog has reset the host
            patroni.send(number)

    def drop_packets(self, sender: Node, receiver: Node) -> None:
        """Lose packets between two hosts, without an error for the sender. Clients still reach both."""
        entry = f"{receiver.address} dev eth0"
        self._ip(sender, f"neighbour replace {entry} lladdr {_NO_SUCH_PASS} nud permanent")
        self.repairs.append(lambda: self._ip(sender, f"neighbour delete {entry}"))

    def hide_etcd(self, server: Node) -> None:
        """Keep all news of etcd from a host, whose Patroni and server go on answering."""
        self.cluster.pause([self.member(server)])
        rule = f"to {server.address} ipproto tcp sport {self.member(server).ports['client']} blackhole"
        for peer in self.peers(server):
            self._ip(peer, f"rule add {rule}")
            self.repairs.append(lambda peer=peer: self._ip(peer, f"rule delete {rule}"))

    def _ip(self, server: Node, command: str) -> None:
        subprocess.run(
            self.cluster.network.command_on_host(server.host, ["ip", *command.split()]), check=True
        )

    async def patronictl(self, *arguments: str) -> None:
        program = self.cluster.tools.patroni().resolve().with_name("patronictl")
        command = [program, "--config-file", self.directory(self.primary) / "patroni.yml", *arguments]
        await asyncio.to_thread(subprocess.run, command, check=True, capture_output=True)

    async def etcdctl(self, *arguments: str) -> None:
        command = [*self.cluster.launcher.etcdctl_prefix(self.member(self.primary)), "etcdctl", *arguments]
        await asyncio.to_thread(subprocess.run, command, check=True, capture_output=True)

    async def failsafe_mode(self, *, is_active: bool) -> None:
        """Wait until both standbys are in failsafe mode, or neither is."""
        client = httpx2.AsyncClient(
            verify=self.cluster.launcher.tls_context(), trust_env=False, timeout=READY_S
        )
        async with asyncio.timeout(READY_S), client:
            for standby in self.standbys:
                while True:
                    status = (await client.get(f"https://{standby.endpoint('rest')}/patroni")).json()
                    if status.get("failsafe_mode_is_active", False) == is_active:
                        break
                    await asyncio.sleep(1)

    async def start(self, nodes: list[Node]) -> None:
        await asyncio.to_thread(self.cluster.start_in_order, nodes)

    async def restart_without_fence(self, server: Node) -> None:
        """Run a node as a release without early failover does, until the trial ends."""
        plain = replace(self.cluster, plan=replace(self.cluster.plan, has_early_failover=False))
        await asyncio.to_thread(plain.restart, [server])
        self.repairs.append(lambda: self.cluster.stop([server]))

    async def state_when(self, is_met=lambda _: True, timeout_s: float = READY_S) -> ClusterState:
        async with asyncio.timeout(timeout_s):
            while True:
                with suppress(PortError):
                    if is_met(state := await read_state(self.etcd)):
                        return state
                await asyncio.sleep(_POLL_S)

    async def next_commit(self, timeout_s: float = READY_S) -> Node | None:
        """Return the server that acknowledges the next commit, or None if none does in time."""
        since_s = time.monotonic()
        while not self.writers.has_committed_since(since_s):
            if time.monotonic() > since_s + timeout_s:
                return None
            await asyncio.sleep(_POLL_S)
        return self.writers.commits[-1].server

    async def heal(self) -> None:
        """End all cuts and freezes."""
        await asyncio.to_thread(self.cluster.resume, self.hosts(*self.servers))
        while self.repairs:
            await asyncio.to_thread(self.repairs.pop())

    async def settle(self) -> ClusterState:
        """Start what is missing, and wait until both standbys stream and vote."""
        await self.start(self.hosts(*self.servers))
        await asyncio.to_thread(self.cluster.wait_ready, self.servers)
        state = await self.state_when(is_steady)
        self.primary = self.server(state.leader)
        self.standbys = self.peers(self.primary)
        return state

    async def outlast_watchdogs(self) -> None:
        """Wait until the watchdog of each standby is disarmed, or has reset its host."""
        async with asyncio.timeout(READY_S):
            for standby in self.standbys:
                while self.cluster.watchdogs[standby.name].is_armed:  # noqa: ASYNC110 - a thread changes it
                    await asyncio.sleep(_POLL_S)

    async def arm(self) -> None:
        await self.failsafe_mode(is_active=False)
        if self.cluster.plan.has_early_failover:
            await arm(self.cluster)


@asynccontextmanager
async def running_testbed(*, early_failover: bool) -> AsyncIterator[Testbed]:
    with directory_for("failover") as directory:
        try:
            cluster, obstacle = SimulatedHosts.create(
                directory, Tools.from_environment(), Profile.HA, hosts=3
            )
        except EngineMissing as missing:
            unavailable(missing)
        if obstacle:
            unavailable(f"network namespaces ({obstacle})")
        cluster = cluster.with_early_failover(early_failover)
        cluster.launcher.write_configuration()
        testbed, tasks = Testbed(cluster), []
        try:
            cluster.install_watchdogs()
            cluster.network.up()
            await testbed.start(cluster.plan.nodes_of(Kind.ETCD))
            create_etcd_users = cluster.launcher.access_commands()[0]
            await asyncio.to_thread(subprocess.run, create_etcd_users, check=True, capture_output=True)
            await testbed.settle()
            async with testbed.writers.connect(testbed.primary) as connection:
                await connection.execute("CREATE TABLE commits (number bigint PRIMARY KEY)")
            tasks = [asyncio.create_task(testbed.writers.write_to(server)) for server in testbed.servers]
            yield testbed
        finally:
            for task in tasks:
                task.cancel()
            await testbed.etcd.close()
            await asyncio.to_thread(cluster.down)
            cluster.remove_watchdogs()
