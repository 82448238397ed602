"""Gives a site what `veltrix cluster deploy` needs: SSH, a mirror, and Pebble as the ACME authority."""

import asyncio
import json
import shutil
import socket
import subprocess
from collections import deque
from contextlib import asynccontextmanager

from tests.support.cluster.guide import PUBLIC_NAME
from tests.support.cluster.machines import NAMES, OUTSIDER
from tests.support.cluster.mirror import MIRROR_URL, Mirror
from tests.support.cluster.shared_cores import drop_ins
from tests.support.docs.server.wheel import build_wheel
from tests.support.paths import ROOT
from tests.support.programs import installed

EMPTY_HOST = ("--variant=minbase", "--include=ca-certificates,dbus,systemd-sysv,openssh-server")
"""The options of debootstrap for a host that has not even Python."""


@asynccontextmanager
async def deployable(site, tools, monkeypatch):
    """Boot all machines, and yield the mirror. The site's commands then use the real SSH."""
    machines = site.machines
    mirror = Mirror(machines.directory / "mirror")
    mirror.publish_kafka(tools.engines_directory / "kafka")
    mirror.publish_python_packages("3.13")
    build_wheel(ROOT, machines.directory / "dist")
    settings = f'acme_url = "https://{OUTSIDER}:14000/dir"\n{mirror.settings()}'
    (machines.directory / "cluster/deployment.toml").write_text(settings)
    _, debian_url, release, *_ = (machines.image / "etc/apt/sources.list").read_text().split()
    machines.files |= {
        "etc/apt/sources.list": f"deb {MIRROR_URL}/debian {release} main\n",
        "etc/dpkg/dpkg.cfg.d/tests": "force-unsafe-io\n",
        **drop_ins(),
        "etc/systemd/system/ssh.service.d/shared-cores.conf": "[Service]\nNice=5\n",
        "root/.ssh/authorized_keys": _set_up_ssh(site),
    }
    with mirror.serving(machines.gateway, site.tls, debian_url):
        await asyncio.to_thread(machines.boot, *NAMES, OUTSIDER)
        await _start_pebble(site)
        _resolve_public_name(machines, monkeypatch)
        monkeypatch.setenv("SSL_CERT_FILE", site.tls.authority)
        yield mirror


def _set_up_ssh(site):
    """Return the operator's public key."""
    folder = site.programs = site.machines.directory / "ssh"
    folder.mkdir()
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key"], check=True)
    options = (
        f"IdentityFile {folder}/key\nUserKnownHostsFile {folder}/known\nStrictHostKeyChecking accept-new\n"
    )
    hosts = "".join(f"Host {name}\nHostName {site.machines.hosts[name].address}\n" for name in NAMES)
    (folder / "config").write_text(options + hosts)
    for program, option in {"ssh": f"-F {folder}/config", "ssh-keygen": f"-f {folder}/known"}.items():
        (folder / program).write_text(f'#!/bin/sh\nexec {shutil.which(program)} {option} "$@"\n')
        (folder / program).chmod(0o755)
    return (folder / "key.pub").read_text()


async def _start_pebble(site):
    """Start Pebble on the outsider, and make everybody trust its root certificate."""
    machines = site.machines
    folder = machines.root_of(OUTSIDER) / "opt"
    shutil.copy(installed("pebble") / "usr/bin/pebble", folder)
    shutil.copy(site.tls.identity, folder)
    settings = {"listenAddress": ":14000", "managementListenAddress": ":15000", "httpPort": 80}
    settings |= {"certificate": "/opt/tls.pem", "privateKey": "/opt/tls.pem"}
    (folder / "pebble.json").write_text(json.dumps({"pebble": settings}))
    lead_pebble_to(machines, NAMES[-1])
    script = r"""
        systemd-run --unit pebble -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_AUTHZREUSE=0 -E PEBBLE_WFE_NONCEREJECT=0 \
            /opt/pebble -config /opt/pebble.json
        until : </dev/tcp/localhost/15000; do sleep 1; done
        printf 'GET /roots/0 HTTP/1.0\r\n\r\n' | openssl s_client -quiet localhost:15000 | openssl x509
    """
    root = (await asyncio.to_thread(machines.run, OUTSIDER, script)).stdout
    with (machines.directory / "ca.pem").open("a") as authorities:
        authorities.write(root)
    site.client_context.load_verify_locations(cadata=root)
    machines.trust("pebble", root)


def lead_pebble_to(machines, name):
    """Choose the machine that gets the challenges, as the authority's resolver would."""
    hosts = f"127.0.0.1 localhost\n{machines.hosts[name].address} {PUBLIC_NAME}\n"
    (machines.root_of(OUTSIDER) / "etc/hosts").write_text(hosts)


def count_issued_certificates(machines):
    return machines.run(OUTSIDER, "journalctl --unit pebble").stdout.count("Issued certificate")


def _resolve_public_name(machines, monkeypatch):
    """Give the public name an address record for each machine, in changing order."""
    addresses = deque(machines.hosts[name].address for name in NAMES)
    resolve = socket.getaddrinfo

    def resolve_with_public_name(host, *arguments, **options):
        addresses.rotate()
        hosts = list(addresses) if host == PUBLIC_NAME else [host]
        return [record for host in hosts for record in resolve(host, *arguments, **options)]

    monkeypatch.setattr(socket, "getaddrinfo", resolve_with_public_name)
