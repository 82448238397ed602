"""Runs HAProxy and Caddy on loopback, with the files that hosts get."""

import re
import socket
import subprocess
from contextlib import ExitStack, asynccontextmanager, contextmanager

from tests.support.cluster.guide import write_inputs
from tests.support.deploy.nginx import replace_all
from tests.support.paths import DEPLOY
from tests.support.programs import program
from veltrix.app.connections import ConnectionLimits, Connections
from veltrix.app.http_server import listen_on, serve_http
from veltrix.observability.metrics import NullMetrics
from veltrix.ops.setup.cluster_files.generator import TEMPLATES
from veltrix.ops.setup.cluster_files.hosts import write_archives
from veltrix.ops.setup.cluster_files.inputs import read_inputs

HOSTS = ["127.0.0.1", "127.0.0.2", "127.0.0.3"]


@asynccontextmanager
async def veltrix_server(app):
    """Serve an application with Veltrix's own HTTP server, and yield its address."""
    limits = ConnectionLimits(total=500, per_address=500, headers_s=600, idle_s=600)
    with listen_on("http", "127.0.0.1", port=0, backlog=100) as listener:
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        async with serve_http(app, [listener], 500, NullMetrics(), Connections(limits, NullMetrics())):
            yield address


def caddy_command(directory, port, backend_address):
    """Write the example Caddy configuration, and return the command that runs it."""
    changes = {"\ntickets.example.org {": f"\nhttp://127.0.0.1:{port} {{", "127.0.0.1:8080": backend_address}
    return _caddy_command(directory, DEPLOY / "proxies" / "Caddyfile", changes)


def compose_caddy_command(directory, port, backend_address, service):
    """Like `caddy_command`, for the site of the Compose file that forwards to `service`."""
    sites = {"veltrix": "\n{$HOST:localhost} {", "registration": "\n{$HOST:localhost}:8443 {"}
    changes = {site: f"\nhttp://{name}.localhost:{port} {{" for name, site in sites.items()}
    changes |= {sites[service]: f"\nhttp://127.0.0.1:{port} {{"}
    changes |= {f"{name}:8080": backend_address for name in sites}
    return _caddy_command(directory, DEPLOY / "compose" / "Caddyfile", changes)


def _caddy_command(directory, file, changes):
    options = f"admin off\nauto_https off\nstorage file_system {directory}\ndefault_bind 127.0.0.1"
    (directory / "Caddyfile").write_text(
        replace_all(file.read_text(), changes | {"\n{\n": f"\n{{\n{options}\n"})
    )
    return [program("caddy"), "run", "--config", str(directory / "Caddyfile")]


@contextmanager
def lab_balancer(directory, addresses):
    """Run the load balancer of rehearsals in front of these servers, and yield its URL."""
    servers = [f"web-{number} {address}" for number, address in enumerate(addresses)]
    with socket.create_server(("127.0.0.1", 0)) as listener:
        file, template = directory / "haproxy.cfg", TEMPLATES.get_template("balancer.cfg.j2")
        file.write_text(template.render(address=f"fd@{listener.fileno()}", servers=servers))
        with _haproxy(file, [listener]):
            yield f"http://127.0.0.1:{listener.getsockname()[1]}"


@contextmanager
def host_balancers(directory, addresses, changes=None):
    """Run the load balancers of three deployed hosts, and yield their URLs.

    Each host has the server at one of `addresses`. Visitors use no TLS, but the hosts do. `changes` replaces
    regular expressions in the files.
    """
    inputs = write_inputs(directory / "cluster")
    (inputs / "backup.conf").write_text(f"[global]\nrepo1-path={directory}/backups")
    (inputs / "deployment.toml").write_text("early_failover = false")
    archives = write_archives(inputs, read_inputs(inputs, HOSTS))
    with ExitStack() as stack:
        public, internal = (
            [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in HOSTS] for _ in range(2)
        )
        peers = {
            f"{host}:8443": f"127.0.0.1:{listener.getsockname()[1]}"
            for host, listener in zip(HOSTS, internal, strict=True)
        }
        for number, archive in enumerate(archives):
            (root := directory / f"host-{number}").mkdir()
            subprocess.run(["tar", "-x", "--no-same-owner", "-f", archive, "-C", root], check=True)
            file = root / "etc/haproxy/haproxy.cfg"
            for pattern, replacement in {
                r"    (user|group|bind :::443|http-request redirect|stats socket) .*": "",
                r"(?s)listen metrics.*": "",
                "/etc/veltrix": f"{root}/etc/veltrix",
                "bind :::80 v4v6": f"bind fd@{public[number].fileno()}",
                "bind :8443": f"bind fd@{internal[number].fileno()}",
                "127.0.0.1:8080": addresses[number],
                **peers,
                **(changes or {}),
            }.items():
                file.write_text(re.sub(pattern, replacement, file.read_text()))
            stack.enter_context(_haproxy(file, [public[number], internal[number]]))
        yield [f"http://127.0.0.1:{listener.getsockname()[1]}" for listener in public]


@contextmanager
def _haproxy(file, listeners):
    descriptors = [listener.fileno() for listener in listeners]
    with subprocess.Popen([program("haproxy"), "-f", file], pass_fds=descriptors) as process:
        try:
            yield
        finally:
            process.terminate()
