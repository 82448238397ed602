"""Network cuts and delays between test hosts, which are network namespaces on this machine."""

import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.engines import unavailable
from veltrix.lab.cluster.local import LocalCluster
from veltrix.lab.cluster.network import (
    NAMESPACES,
    Direction,
    Network,
    NetworkError,
    free_subnet,
    unavailable_reason,
)
from veltrix.lab.cluster.plan import Profile, make_plan
from veltrix.lab.cluster.tools import Tools

needs_hosts = pytest.mark.usefixtures("_require_network_namespaces")
UDP_RECEIVER = """
import socket, sys
receiver = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
receiver.bind(("0.0.0.0", 7007))
print("listening", flush=True)
sys.stdin.read()  # ends when the sender has ended
receiver.settimeout(1)
try:
    print(receiver.recv(64).decode())
except TimeoutError:
    print("nothing")
"""
BYTE_COUNTER = """
import socket
server = socket.create_server(("0.0.0.0", 7008))
print("listening", flush=True)
link, _ = server.accept()
size = 0
while chunk := link.recv(65536):
    size += len(chunk)
link.sendall(str(size).encode())
link.close()
"""
UDP_SENDER = """
import socket, sys, time
sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
for _ in range(5):  # the first may be lost while addresses are looked up
    sender.sendto(b"hello", (sys.argv[1], 7007))
    time.sleep(0.1)
"""


@pytest.fixture(scope="module")
def _require_network_namespaces():
    if reason := unavailable_reason():
        unavailable(f"network namespaces ({reason})")


@pytest.fixture(scope="module")
def network(_require_network_namespaces) -> Iterator[Network]:
    """Two test hosts."""
    hosts = Network(make_plan(Profile.HA, hosts=2, subnet=free_subnet()))
    hosts.up()
    yield hosts
    hosts.down()


def can_reach(network: Network, source: str, target: str) -> bool:
    """Return whether a UDP packet from `source` reaches `target`."""
    address = next(host.address for host in network.plan.hosts if host.name == target)
    receiver = subprocess.Popen(
        network.command_on_host(target, [sys.executable, "-c", UDP_RECEIVER]),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    assert receiver.stdout is not None
    assert receiver.stdout.readline() == "listening\n"
    subprocess.run(network.command_on_host(source, [sys.executable, "-c", UDP_SENDER, address]), check=True)
    output, _ = receiver.communicate(timeout=HANG_TIMEOUT_S)
    return output == "hello\n"


@pytest.mark.parametrize(
    ("direction", "can_receive", "can_send", "state"),
    [
        (Direction.BOTH, False, False, "cut"),
        (Direction.TO, False, True, "hears nothing"),
        (Direction.FROM, True, False, "is not heard"),
    ],
)
def test_cut_drops_packets_in_its_direction_until_healed(
    network: Network, direction: Direction, can_receive: bool, can_send: bool, state: str
):
    network.cut("host-1", direction)
    assert network.state("host-1") == state
    assert network.state("host-2") == ""
    assert can_reach(network, "host-2", "host-1") is can_receive
    assert can_reach(network, "host-1", "host-2") is can_send
    network.heal("host-1")
    assert network.state("host-1") == ""
    assert can_reach(network, "host-2", "host-1")
    assert can_reach(network, "host-1", "host-2")


@needs_hosts
def test_delay_slows_both_directions_without_losing_data(tmp_path: Path):
    plan = make_plan(Profile.HA, hosts=2, subnet=free_subnet())
    cluster = LocalCluster(plan, tmp_path, Tools.from_environment())
    cluster.network.up()
    try:
        cluster.delay("host-1", 150)
        assert cluster.network.state("host-1") == "delayed"
        address = plan.hosts[0].address
        command = cluster.network.command_on_host("host-1", [sys.executable, "-c", BYTE_COUNTER])
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as byte_counter:
            assert byte_counter.stdout is not None
            assert byte_counter.stdout.readline() == "listening\n"
            start_s = time.monotonic()
            with socket.create_connection((address, 7008), timeout=HANG_TIMEOUT_S) as connection:
                assert time.monotonic() - start_s >= 0.3
                connection.sendall(bytes(1_000_000))
                connection.shutdown(socket.SHUT_WR)
                assert connection.recv(64) == b"1000000"
        cluster.heal()
        assert cluster.network.state("host-1") == ""
        assert can_reach(cluster.network, "host-2", "host-1")
    finally:
        cluster.heal()
        cluster.network.down()


@needs_hosts
def test_down_removes_all_namespaces_and_devices_after_repeated_up():
    network = Network(make_plan(Profile.HA, hosts=1, subnet=free_subnet()))
    before = subprocess.run(["ip", "-o", "link"], capture_output=True, text=True, check=True).stdout
    network.up()
    network.up()
    assert (
        network.plan.identity
        in subprocess.run(["ip", "-o", "link"], capture_output=True, text=True, check=True).stdout
    )
    network.down()
    after = subprocess.run(["ip", "-o", "link"], capture_output=True, text=True, check=True).stdout
    assert network.plan.identity not in after
    assert len(after.splitlines()) == len(before.splitlines())
    assert not any(network.plan.identity in entry.name for entry in NAMESPACES.iterdir())


def test_unknown_host_error_lists_the_existing_hosts():
    network = Network(make_plan(Profile.HA, hosts=2, subnet="10.77.9"))
    with pytest.raises(NetworkError, match="no host host-7; there are host-1, host-2"):
        network.cut("host-7")
    with pytest.raises(NetworkError, match="no test hosts"):
        Network(make_plan(Profile.SMALL, hosts=0)).heal("host-1")
