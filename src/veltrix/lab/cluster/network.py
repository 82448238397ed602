"""Simulates separate machines (test hosts) for a local cluster, and injects network faults between them.

Each test host is a Linux network namespace with its own switch (a bridge), connected to a central switch:

    namespace host-1          this machine
    eth0 ───────────── v1 │ bridge s1 │ u1 ───── d1 │ bridge m │ d2 ───── u2 │ bridge s2 │ …

Packets are dropped or delayed at the ports of a host's own switch, so the sender's kernel does not notice, as
on a real network. Needs root and iproute2.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Final

from veltrix.lab.cluster.plan import Host, Plan

NAMESPACES: Final = Path("/run/netns")
# A token bucket too small for any packet. Unlike `netem loss 100%`, it needs only basic traffic control.
_DROP: Final = ("tbf", "rate", "8bit", "burst", "1", "limit", "1")


class Direction(StrEnum):
    """Which packets of a host are lost."""

    BOTH = "both"
    TO = "to"  # it receives nothing, but can send
    FROM = "from"  # it can receive, but nothing that it sends arrives


class NetworkError(Exception):
    """Test hosts cannot be created or changed. The text says why."""


def unavailable_reason() -> str:
    """Return why this machine cannot have test hosts; empty if it can."""
    if os.uname().sysname != "Linux":
        return "network namespaces are Linux's"
    if missing := [tool for tool in ("ip", "tc", "nsenter") if shutil.which(tool) is None]:
        return f"{', '.join(missing)} missing (iproute2, util-linux)"
    if os.geteuid() != 0:
        return "only root may make network namespaces"
    probe = f"vxprobe{os.getpid()}"
    result = subprocess.run(["ip", "netns", "add", probe], capture_output=True, text=True, check=False)
    if result.returncode != 0:
        return f"a network namespace could not be made ({result.stderr.strip() or result.returncode})"
    subprocess.run(["ip", "netns", "del", probe], capture_output=True, check=False)
    return ""


def free_subnet() -> str:
    """Return the first three octets of a /24 subnet for which this machine has no route."""
    routes = _run("ip", "-4", "route", "show").stdout
    for number in range(1, 255):
        subnet = f"10.77.{number}"
        if f"{subnet}." not in routes:
            return subnet
    raise NetworkError("every subnet of 10.77.0.0/16 is in use")


@dataclass(frozen=True, slots=True)
class _Devices:
    """The names of a host's devices, at most 15 characters each."""

    namespace: str
    switch: str
    port: str  # the switch's port towards the host
    uplink: str  # the switch's port towards the central switch
    uplink_peer: str  # the uplink's other end, at the central switch


@dataclass(frozen=True, slots=True)
class Network:
    """The test hosts of a cluster."""

    plan: Plan

    @property
    def central_switch(self) -> str:
        """Return the central switch, to which this machine is connected too."""
        return f"vx{self.plan.identity}m"

    def _devices(self, host: Host) -> _Devices:
        prefix = f"vx{self.plan.identity}"
        number = host.name.removeprefix("host-")
        return _Devices(
            f"{prefix}-{host.name}",
            f"{prefix}s{number}",
            f"{prefix}v{number}",
            f"{prefix}u{number}",
            f"{prefix}d{number}",
        )

    def command_on_host(self, host: str, command: Sequence[str]) -> list[str]:
        """Return the command as it runs on a test host; unchanged without test hosts."""
        if not host:
            return list(command)
        return ["nsenter", f"--net={NAMESPACES / self._devices(self._host(host)).namespace}", "--", *command]

    def up(self) -> None:
        """Create the switches and namespaces that do not exist yet."""
        if not self.plan.hosts:
            return
        if not _exists(self.central_switch):
            _run("ip", "link", "add", self.central_switch, "type", "bridge")
            _run("ip", "address", "add", f"{self.plan.gateway}/24", "dev", self.central_switch)
        _run("ip", "link", "set", self.central_switch, "up")
        for host in self.plan.hosts:
            devices = self._devices(host)
            if (NAMESPACES / devices.namespace).exists() and _exists(devices.uplink_peer):
                continue
            self._remove(host)
            self._create_host(host, devices)

    def _create_host(self, host: Host, devices: _Devices) -> None:
        link = ("ip", "link")
        inside = ("ip", "-n", devices.namespace)
        _run("ip", "netns", "add", devices.namespace)
        _run(*link, "add", devices.switch, "type", "bridge")
        _run(*link, "add", devices.port, "type", "veth", "peer", "name", "eth0", "netns", devices.namespace)
        _run(*link, "add", devices.uplink, "type", "veth", "peer", "name", devices.uplink_peer)
        for port, switch in (
            (devices.port, devices.switch),
            (devices.uplink, devices.switch),
            (devices.uplink_peer, self.central_switch),
        ):
            _run(*link, "set", port, "master", switch, "up")
        _run(*link, "set", devices.switch, "up")
        _run(*inside, "address", "add", f"{host.address}/24", "dev", "eth0")
        _run(*inside, "link", "set", "eth0", "up")
        _run(*inside, "link", "set", "lo", "up")

    def down(self) -> None:
        """Remove all test hosts and the central switch."""
        for host in self.plan.hosts:
            self._remove(host)
        if self.plan.hosts:
            _run("ip", "link", "del", self.central_switch, check=False)

    def _remove(self, host: Host) -> None:
        devices = self._devices(host)
        for device in (devices.uplink_peer, devices.port, devices.switch):
            _run("ip", "link", "del", device, check=False)
        _run("ip", "netns", "del", devices.namespace, check=False)

    def cut(self, name: str, direction: Direction = Direction.BOTH) -> None:
        """Drop the packets to a host, from it, or both."""
        devices = self._devices(self._host(name))
        self.heal(name)
        if direction is Direction.BOTH:
            _run("ip", "link", "set", devices.uplink, "down")
        else:
            _run(
                "tc",
                "qdisc",
                "replace",
                "dev",
                devices.port if direction is Direction.TO else devices.uplink,
                "root",
                *_DROP,
            )

    def delay(self, name: str, delay_ms: int) -> list[str]:
        """Delay a host's packets by `delay_ms` in each direction.

        If the kernel lacks netem, return the command of a user-space relay that the caller must start.
        """
        devices = self._devices(self._host(name))
        self.heal(name)
        netem = ("netem", "delay", f"{delay_ms}ms", "limit", "100000")
        for device in (devices.port, devices.uplink):
            if _run("tc", "qdisc", "replace", "dev", device, "root", *netem, check=False).returncode != 0:
                return self._prepare_relay(devices, delay_ms)
        return []

    def _prepare_relay(self, devices: _Devices, delay_ms: int) -> list[str]:
        for device in (devices.port, devices.uplink):
            _run("tc", "qdisc", "del", "dev", device, "root", check=False)
            # A device detached from its switch belongs to this machine, which must not answer ARP on it.
            _run("ip", "link", "set", device, "nomaster", "arp", "off")
        return [
            sys.executable,
            "-m",
            "veltrix.lab.cluster.relay",
            devices.port,
            devices.uplink,
            str(delay_ms),
        ]

    def heal(self, name: str) -> None:
        """End a cut or delay of one host."""
        devices = self._devices(self._host(name))
        for device in (devices.port, devices.uplink):
            _run("tc", "qdisc", "del", "dev", device, "root", check=False)
            _run("ip", "link", "set", device, "master", devices.switch, "arp", "on", "up")

    def state(self, name: str) -> str:
        """Return a host's fault: "cut", "hears nothing", "is not heard", "delayed", "missing", or ""."""
        devices = self._devices(self._host(name))
        links = _run("ip", "-o", "link", "show", "dev", devices.uplink, check=False).stdout
        if not links:
            return "missing"
        if ",UP" not in links.partition(">")[0]:
            return "cut"
        if f"master {devices.switch}" not in links:
            return "delayed"
        for device, meaning in ((devices.port, "hears nothing"), (devices.uplink, "is not heard")):
            qdiscs = _run("tc", "qdisc", "show", "dev", device, check=False).stdout
            if "netem" in qdiscs:
                return "delayed"
            if "tbf" in qdiscs:
                return meaning
        return ""

    def _host(self, name: str) -> Host:
        for host in self.plan.hosts:
            if host.name == name:
                return host
        known = ", ".join(host.name for host in self.plan.hosts)
        raise NetworkError(
            f"there is no host {name}; there are {known}" if known else "there are no test hosts"
        )


def _exists(device: str) -> bool:
    return Path("/sys/class/net", device).exists()


def _run(*command: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if check and result.returncode != 0:
        raise NetworkError(f"{' '.join(command)}: {result.stderr.strip() or result.returncode}")
    return result
