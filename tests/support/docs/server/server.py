"""A server for the single-machine guide: a Debian container with systemd, and without the internet.

Pebble, a test ACME server like Let's Encrypt, issues its certificate, and `mailbox.py` accepts its mails.
"""

import json
import shlex
import shutil
import ssl
from contextlib import asynccontextmanager, contextmanager

import httpx

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.cluster.machines import NAMES, Machines
from tests.support.conformance.certificates import Authority
from tests.support.docs.server.commands import commands
from tests.support.docs.server.debian import HERE, debian, install
from tests.support.programs import installed, program
from veltrix.ops.setup.server.plan import PACKAGES

URL = "https://tickets.example.org"
LOCAL_MAIL = "--smtp-host 127.0.0.1 --smtp-user me --set smtp.port=2525 --set smtp.security=none"
_NAME = NAMES[0]
_ROOT_CERTIFICATE = "usr/local/share/ca-certificates/pebble.crt"
_START_PROVIDERS = f"""
systemd-run -E PEBBLE_VA_NOSLEEP=1 /root/authority/pebble -config /root/authority/pebble.json
systemd-run python3 /root/mailbox.py
curl --silent --cacert authority/authority.pem --retry 8 --retry-connrefused \\
  --output /{_ROOT_CERTIFICATE} https://127.0.0.1:15000/roots/0
update-ca-certificates
"""
# A systemd drop-in that runs Caddy on a copy of its configuration, with the test certificate authority added.
_CADDY_WITH_PEBBLE = r"""
[Service]
ExecStartPre=sh -c "sed '/^{/r /etc/caddy/pebble' /etc/caddy/Caddyfile > /tmp/Caddyfile"
ExecStart=
ExecStart=caddy run --config /tmp/Caddyfile --adapter caddyfile
ExecReload=
"""


class _ToAddress(httpx.AsyncBaseTransport):
    """Connects to one address instead of asking the DNS, through connections that all clients share."""

    def __init__(self, address, connections):
        self._address = address
        self._connections = connections

    async def handle_async_request(self, request):
        redirected = httpx.Request(
            request.method,
            request.url.copy_with(host=self._address),
            headers=request.headers,
            stream=request.stream,
            extensions={**request.extensions, "sni_hostname": request.url.host},
        )
        return await self._connections.handle_async_request(redirected)


class Server:
    def __init__(self, machines, connections):
        self._machines = machines
        self._connections = connections

    def run(self, script, exit_code=0):
        """Run a script as root, assert its exit code, and return its output."""
        shell = (
            f"cd /root; PIP_NO_INDEX=1 PIP_FIND_LINKS=wheels bash -euc {shlex.quote(script)} </dev/null 2>&1"
        )
        result = self._machines.run(_NAME, shell)
        print(f"$ {script}\n{result.stdout}")  # noqa: T201 - the transcript of a failed test
        assert result.returncode == exit_code, self._machines.run(_NAME, "journalctl -b -n 40").stdout
        return result.stdout

    def client(self, **headers):
        """Return a client on another machine, which trusts only Pebble's certificates."""
        transport = _ToAddress(self._machines.hosts[_NAME].address, self._connections)
        return httpx.AsyncClient(base_url=URL, transport=transport, headers=headers, timeout=HANG_TIMEOUT_S)


@contextmanager
def server_image(directory, wheel, later_wheel=None):
    """Yield a Debian with `wheel` installed as the guide says, and with all later downloads."""
    with debian(directory) as system:
        home = system / "root"
        shutil.copy(wheel, home)
        installation, _ = commands("operators/index.md")
        install(system, f"{installation}\napt-get install --yes --download-only {' '.join(PACKAGES)}")
        if later_wheel:
            shutil.copy(later_wheel, home)
            install(system, "for file in *.whl; do /opt/veltrix/bin/pip download --dest wheels $file; done")
        shutil.copy(program("litestream"), system / "usr/local/bin")
        shutil.copy(HERE / "mailbox.py", home)
        _install_pebble(system)
        yield system


@asynccontextmanager
async def running_server(directory, image):
    """Boot a copy of the image."""
    directory.mkdir()
    with Machines(directory, image) as machines:
        machines.boot(_NAME)
        trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        async with httpx.AsyncHTTPTransport(verify=trust) as connections:
            server = Server(machines, connections)
            server.run(_START_PROVIDERS)
            trust.load_verify_locations(machines.root_of(_NAME) / _ROOT_CERTIFICATE)
            yield server


def _install_pebble(system):
    folder = system / "root" / "authority"
    folder.mkdir()
    shutil.copy(installed("pebble") / "usr/bin/pebble", folder)
    Authority(folder).issue("pebble")
    settings = {
        "listenAddress": "127.0.0.1:14000",
        "managementListenAddress": "127.0.0.1:15000",
        "certificate": "/root/authority/pebble.pem",
        "privateKey": "/root/authority/pebble.key",
        "httpPort": 80,
        "tlsPort": 443,
    }
    (folder / "pebble.json").write_text(json.dumps({"pebble": settings}))
    caddy, drop_ins = system / "etc/caddy", system / "etc/systemd/system/caddy.service.d"
    caddy.mkdir()
    drop_ins.mkdir()
    shutil.copyfile(folder / "authority.pem", caddy / "authority.pem")
    (caddy / "pebble").write_text(
        "acme_ca https://127.0.0.1:14000/dir\nacme_ca_root /etc/caddy/authority.pem\n"
    )
    (drop_ins / "pebble.conf").write_text(_CADDY_WITH_PEBBLE)
