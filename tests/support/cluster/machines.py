"""Simulates Debian machines as systemd-nspawn containers, each in its own network namespace.

A machine's disk is an overlay on one installed image. Machines can reach only each other and the test host.
"""

import shutil
import signal
import subprocess
import time
from contextlib import suppress
from pathlib import Path

from veltrix.lab.cluster.network import Network, free_subnet
from veltrix.lab.cluster.plan import Profile, make_plan
from veltrix.lab.cluster.processes import find, process_tree

NAMES = ("a.internal", "b.internal", "c.internal")
OUTSIDER = "outsider.example.org"
"""A fourth machine, which does not belong to the cluster."""
PROVIDERS = ("mail.example.org", "mirror.example.org", "s3.example.org")
"""Host names of external services. Inside the containers they resolve to the test host."""
SSH = """#!/bin/sh
init=$(cat "{directory}/${{1#root@}}/pid"); shift
exec nsenter --all --root --wd --target "$init" env -i HOME=/root LANG=C.UTF-8 \\
    PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin bash -c "$*"
"""
"""A stand-in for `ssh` that runs a command in a container's namespaces."""
REBOOTING = """
while "$@"; status=$?; chroot "$0" /usr/sbin/nft flush ruleset; [ $status = 133 ]; do :; done
"""
"""Runs nspawn again after a reboot. The firewall's rules would stay in the network namespace."""
BOOT_S = 300


class Machines:
    """The containers and their network.

    `directory/bin/ssh root@NAME COMMAND` runs a command in a container.
    """

    def __init__(self, directory, image):
        self.directory = directory
        self.image = image
        self.network = Network(make_plan(Profile.HA, len(NAMES) + 1, free_subnet()))
        self.hosts = dict(zip((*NAMES, OUTSIDER), self.network.plan.hosts, strict=True))
        self.gateway = self.network.plan.gateway
        self.containers = {}
        self.files = {}
        """The texts that a new disk has besides the image, by path."""
        self.ssh = directory / "bin" / "ssh"
        self.ssh.parent.mkdir()
        self.ssh.write_text(SSH.format(directory=directory))
        self.ssh.chmod(0o755)

    def __enter__(self):
        self.network.up()
        for name, host in self.hosts.items():
            command = ["ip", "address", "add", f"{self.ipv6_address(name)}/64", "dev", "eth0"]
            subprocess.run(self.network.command_on_host(host.name, command), check=True)
        return self

    def __exit__(self, *_):
        self.destroy(*(name for name in self.hosts if (self.directory / name).exists()))
        self.network.down()

    def root_of(self, name):
        return self.directory / name / "root"

    def ipv6_address(self, name):
        return f"fd77::{list(self.hosts).index(name) + 1}"

    def trust(self, authority, certificate):
        """Make all present and future machines trust a certificate authority."""
        bundle = "etc/ssl/certs/ca-certificates.crt"
        files = {bundle: self.files.get(bundle, "") + certificate}
        files[f"usr/local/share/ca-certificates/{authority}.crt"] = certificate
        self.files |= files
        for name in self.containers:
            self._write(name, files)

    def _write(self, name, files):
        for path, text in files.items():
            command = ["install", "-D", "--mode=644", "/dev/stdin", self.root_of(name) / path]
            subprocess.run(command, input=text, text=True, check=True)

    def boot(self, *names):
        """Start machines. A new or destroyed machine has nothing but the image on its disk."""
        for name in names:
            root = self.root_of(name)
            if not root.exists():
                self._new_disk(name)
            # Reconnect the host, in case `power_off` disconnected it.
            self.network.heal(self.hosts[name].name)
            options = ["--resolv-conf=off", "--register=no", "--keep-unit", "--console=pipe", "--boot"]
            options.append("--capability=CAP_NET_ADMIN")  # for a firewall in the machine's own namespace
            machine = f"--machine={name[0]}-{self.network.plan.identity}"
            nspawn = ["systemd-nspawn", "--quiet", f"--directory={root}", machine, *options]
            enter = "".join(
                f"mkdir '{group}'; echo $$ > '{group}/cgroup.procs'; " for group in self._cgroups(name)
            )
            command = [
                "sh",
                "-ec",
                f'{enter}exec "$@"',
                "sh",
                *self.network.command_on_host(self.hosts[name].name, ["sh", "-c", REBOOTING, root, *nspawn]),
            ]
            with (root.parent / "console").open("w") as console:
                self.containers[name] = subprocess.Popen(
                    command, stdin=subprocess.DEVNULL, stdout=console, stderr=console
                )
        for name in names:
            self._wait_for_boot(name)

    def destroy(self, *names):
        """Power off the machines, and delete their disks."""
        self.power_off(*(name for name in names if name in self.containers))
        for name in names:
            subprocess.run(["umount", self.root_of(name)], check=True)
            shutil.rmtree(self.directory / name)

    def power_off(self, *names):
        """Disconnect and kill the machines."""
        for name in names:
            self.network.cut(self.hosts[name].name)
        for name in names:
            container = self.containers.pop(name)
            if init := _init_of(container):
                init.send(signal.SIGKILL)
            container.wait(BOOT_S)
            for group in self._cgroups(name):
                for path in sorted(group.glob("**/"), reverse=True):
                    path.rmdir()

    def run(self, name, command):
        if init := _init_of(self.containers[name]):  # a reboot changes it
            (self.directory / name / "pid").write_text(str(init.pid))
        return subprocess.run([self.ssh, name, command], capture_output=True, text=True, check=False)

    def _new_disk(self, name):
        root, upper, work = (self.directory / name / part for part in ("root", "upper", "work"))
        for path in (root, upper, work):
            path.mkdir(parents=True)
            path.chmod(0o755)
        layers = f"lowerdir={self.image},upperdir={upper},workdir={work}"
        subprocess.run(["mount", "-t", "overlay", "-o", layers, "overlay", root], check=True)
        # Debian's installer maps a machine's own name to 127.0.1.1.
        addresses = {peer: host.address for peer, host in self.hosts.items()} | {name: "127.0.1.1"}
        addresses |= dict.fromkeys(PROVIDERS, self.gateway)
        addresses |= dict.fromkeys(("localhost", "tickets.example.org"), "127.0.0.1")
        (root / "etc/hosts").write_text("".join(f"{address} {host}\n" for host, address in addresses.items()))
        (root / "etc/hostname").write_text(f"{name}\n")
        (root / "etc/resolv.conf").write_text("")
        self._write(name, self.files)

    def _cgroups(self, name):
        """Return a machine's own cgroup paths.

        In shared cgroups, each systemd would stop the others' units, and one boot would take all the CPU.
        """
        top = Path("/sys/fs/cgroup")
        mounts = {
            "name=systemd": top / "systemd",
            "cpu": top / "cpu",
            "": top if (top / "cgroup.procs").exists() else top / "unified",
        }
        memberships = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
        return [
            mounts[controller] / path.lstrip("/") / f"veltrix-{self.network.plan.identity}-{name}"
            for _, controller, path in memberships
            if controller in mounts and mounts[controller].exists()
        ]

    def _wait_for_boot(self, name):
        is_booted = "systemctl is-active multi-user.target"
        deadline_s = time.monotonic() + BOOT_S
        while self.containers[name].poll() is None and time.monotonic() < deadline_s:
            if _init_of(self.containers[name]) and self.run(name, is_booted).returncode == 0:
                return
            time.sleep(1)
        raise AssertionError(f"{name} did not boot:\n{(self.directory / name / 'console').read_text()}")


def _init_of(container):
    """Return a container's systemd process, or None if it is not running."""
    nspawn = find(container.pid)
    for process in process_tree(nspawn) if nspawn else ():
        with suppress(OSError):
            if Path(f"/proc/{process.pid}/comm").read_text() == "systemd\n":
                return process
    return None
