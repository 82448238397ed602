"""Tests that HAProxy, pgBackRest, the monitoring and ShellCheck accept the files for a cluster's hosts.

test_deployment.py runs a cluster with the files.
"""

import asyncio
import json
import re
import socket
import subprocess
from contextlib import asynccontextmanager

import httpx
import pytest
from starlette.responses import Response

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.cluster.guide import write_inputs
from tests.support.platform import POLL_S
from tests.support.programs import installed, program
from tests.support.serving import served_app
from veltrix.ops.setup.cluster_deployment.deployment import PLAYBOOKS
from veltrix.ops.setup.cluster_files.hosts import open_credentials, write_archives
from veltrix.ops.setup.cluster_files.inputs import read_inputs
from veltrix.ops.setup.cluster_files.public_certificate import create_acme_account


@pytest.fixture
def root(tmp_path, request):
    """The unpacked archive of a host whose backups are in a directory."""
    directory = write_inputs(tmp_path / "cluster")
    (directory / "backup.conf").write_text(
        f"[global]\nrepo1-path={tmp_path}/backups\nlock-path={tmp_path}/locks"
    )
    (directory / "deployment.toml").write_text("early_failover = false")
    if getattr(request, "param", None) == "all options":
        credentials = open_credentials(directory)
        create_acme_account(credentials.directory)
        credentials.passwords.changed().save(credentials.directory)
        (directory / "deployment.toml").write_text("early_failover = true")
    archive = write_archives(directory, read_inputs(directory, ["127.0.0.1", "127.0.0.2", "127.0.0.3"]))[0]
    run("tar", "--extract", "--no-same-owner", "--file", archive, "--directory", tmp_path)
    return tmp_path


def run(*command):
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


@pytest.mark.parametrize("root", ["supplied", "all options"], indirect=True)
def test_load_balancer_is_valid(root):
    """HAProxy loads its configuration and certificates without a warning."""
    file = root / "etc/haproxy/haproxy.cfg"
    lines = [line for line in file.read_text().splitlines() if not line.startswith(("    user", "    group"))]
    file.write_text("\n".join([*lines, ""]).replace("/etc/veltrix", f"{root}/etc/veltrix"))
    (root / "etc/veltrix/haproxy/acme.pem").symlink_to("placeholder.pem")
    run(program("haproxy"), "-c", "-dW", "-f", file)


@pytest.mark.parametrize("root", ["supplied", "all options"], indirect=True)
def test_scripts_pass_shellcheck(root):
    """The libraries are checked as parts of veltrix-host, whose variables they share."""
    scripts = [*root.glob("usr/local/sbin/*"), *PLAYBOOKS.glob("files/*.sh")]
    libraries = root / "usr/local/lib/veltrix"
    run(
        program("shellcheck"), "--external-sources", "--check-sourced", f"--source-path={libraries}", *scripts
    )
    run(program("shellcheck"), "--shell=sh", *root.glob("etc/**/*.sh"))


@asynccontextmanager
async def load_balancer(root, replacements):
    """Yield a client of one HAProxy, which plays two hosts: requests to the second come back to it."""
    file = root / "etc/haproxy/haproxy.cfg"
    with socket.create_server(("127.0.0.1", 0)) as public, socket.create_server(("127.0.0.1", 0)) as internal:
        for pattern, replacement in {
            r"    (user|group|server 127.0.0.3|bind :::443|http-request redirect) .*": "",
            r"(?s)listen metrics.*": "",
            "/etc/veltrix": f"{root}/etc/veltrix",
            "/run/haproxy/": "unix@",
            "bind :::80 v4v6": f"bind fd@{public.fileno()}",
            "bind :8443": f"bind fd@{internal.fileno()}",
            "127.0.0.2:8443": f"127.0.0.1:{internal.getsockname()[1]}",
            **replacements,
        }.items():
            file.write_text(re.sub(pattern, replacement, file.read_text()))
        process = await asyncio.create_subprocess_exec(
            program("haproxy"), "-f", file, pass_fds=[public.fileno(), internal.fileno()], cwd=root
        )
        try:
            address = f"http://127.0.0.1:{public.getsockname()[1]}"
            async with httpx.AsyncClient(base_url=address, timeout=HANG_TIMEOUT_S) as client:
                yield client
        finally:
            process.terminate()
            await process.wait()


async def test_drained_process_leaves_all_load_balancers_without_refusing_a_request(root):
    hook = (root / "usr/local/sbin/veltrix-service-hook").read_text().replace("/run/haproxy/", "")

    async def order_during(step, ready_servers):
        script = f"cd {root}; MAINPID=1\n{hook}"
        running = asyncio.create_task(asyncio.to_thread(run, "bash", "-c", script, "hook", step))
        async with asyncio.timeout(HANG_TIMEOUT_S):
            while (await client.post("/line/event")).raise_for_status().headers["ready"] != ready_servers:  # noqa: ASYNC110 - no signal
                await asyncio.sleep(POLL_S)
        await running

    async with served_app(Response("served")) as url:
        replacements = {
            "127.0.0.1:8080": url.removeprefix("http://"),
            "default_backend ready": r"\g<0>\n    http-response set-header Ready %[nbsrv(ready)]"
            r"\n    http-response set-header Orders %[nbsrv(orders)]",
        }
        async with load_balancer(root, replacements) as client:
            assert (await client.get("/")).headers["ready"] == "2"
            await order_during("drain", ready_servers="0")
            assert (await client.get("/")).headers["orders"] == "0"
            await order_during("end-drain", ready_servers="2")
            assert (await client.get("/")).headers["orders"] == "2"


async def test_request_survives_a_stopped_process_behind_another_hosts_load_balancer(root):
    """No health check has noticed the stopped process yet."""
    async with served_app(Response("served")) as url:
        replacements = {
            "    default-server check .*": "",
            " track .*": "",
            "registration 127.0.0.1:8080": "registration unix@stopped",
            "127.0.0.1:8080": url.removeprefix("http://"),
        }
        async with load_balancer(root, replacements) as client:
            visitors = [{"x-forwarded-for": f"192.0.2.{number}"} for number in range(10)]
            assets = [await client.get("/assets/kit.css", headers=visitor) for visitor in visitors]
            orders = [await client.post("/e/event", headers=visitor) for visitor in visitors]
    assert {response.status_code for response in assets} == {200}
    # Only the browser may repeat a POST.
    assert {(order.status_code, "veltrix-waiting" in order.headers) for order in orders} == {
        (200, False),
        (503, True),
    }


async def test_one_process_waits_until_both_standbys_stream(root, etcd_server):
    def publish(key, value):
        run(program("etcdctl"), "--endpoints", address, "put", f"/service/{root.name}/{key}", value)

    def publish_member(name, **state):
        publish(
            f"members/{name}", json.dumps({"conn_url": f"postgres://{name}/db", "state": "running", **state})
        )

    address, settings, listings = etcd_server, root / "patroni.yml", root / "listings"
    settings.write_text(json.dumps({"scope": root.name, "etcd3": {"hosts": [address]}}))
    publish("config", json.dumps({"synchronous_mode": "quorum"}))
    publish("leader", "a")
    publish("sync", json.dumps({"leader": "a", "sync_standby": "b,c", "quorum": 1}))
    publish_member("a")
    publish_member("b", replication_state="streaming")
    publish_member("c", replication_state="in archive recovery")
    listings.touch()
    patronictl = installed("patroni") / "bin/patronictl"
    script = (root / "usr/local/sbin/veltrix-host").read_text().replace("/usr/local", f"{root}/usr/local")
    recording = f"""sh -c '"$0" "$@" | tee {listings}' {patronictl} --config-file {settings}"""
    script = re.sub(r"PATRONICTL=.*", f"PATRONICTL=({recording})", script)
    waiting = asyncio.create_task(
        asyncio.to_thread(run, "bash", "-c", script, "host", "call", "standbys_stream")
    )
    while listings.read_text().count("in archive recovery") < 2:
        assert not waiting.done()
        await asyncio.sleep(POLL_S)
    assert not waiting.done()
    publish_member("c", replication_state="streaming")
    await waiting


def test_backups_are_encrypted_and_expire(root):
    """pgBackRest takes these options from the file, beside the operator's repository."""
    expected = {
        "repo-cipher-type": "aes-256-cbc",
        "repo-retention-full-type": "time",
        "repo-retention-full": "14",
        "repo-path": f"{root}/backups",
    }
    command = (program("pgbackrest"), f"--config={root}/etc/pgbackrest.conf", "--stanza=veltrix")
    for option, value in expected.items():
        assert f"current: {value}\n" in run(*command, "help", "backup", option)


def test_each_remote_server_has_its_own_tcp_timeout(root):
    """Without the timeout, a request to a vanished host hangs for as long as TCP retransmits."""
    lines = (root / "etc/haproxy/haproxy.cfg").read_text().splitlines()
    assert {"tcp-ut" in line for line in lines if "server" in line and ":8443" in line} == {True}


def test_monitoring_is_valid(root):
    file = root / "etc/veltrix/prometheus/prometheus.yml"
    file.write_text(file.read_text().replace("/etc/veltrix", f"{root}/etc/veltrix"))
    assert "rules found" in run(program("promtool"), "check", "config", file)
    assert "1 receivers" in run(program("amtool"), "check-config", file.with_name("alertmanager.yml"))
