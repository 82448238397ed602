"""The example configurations for nginx, Caddy and Traefik, with Veltrix served under a path prefix."""

import json
import re
import signal
import ssl
from email import message_from_bytes
from email.policy import default

import httpx
import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance.certificates import Authority
from tests.support.deploy.nginx import nginx, replace_all
from tests.support.e2e.running import ServerProcess, key_of, person, until
from tests.support.engines import free_port, running
from tests.support.paths import DEPLOY
from tests.support.programs import program

PATH = "/tickets"


def nginx_below_path(directory, port, backend, certificate):
    """Write the example nginx configuration, and return the command that runs it."""
    return nginx(directory, port, backend, certificate, PATH)


def caddy(directory, port, backend, certificate):
    """Write the example Caddy configuration, and return the command that runs it."""
    text = (DEPLOY / "proxies" / "Caddyfile").read_text()
    tls = f"tls {certificate[0]} {certificate[1]}"
    text = replace_all(
        text, {
            "\ntickets.example.org {": f"\nhttps://127.0.0.1:{port} {{\n\t{tls}",
            "\treverse_proxy 127.0.0.1:8080": f"\treverse_proxy {PATH}* {backend}",
        }
    )  # fmt: skip
    options = f"admin off\nauto_https off\nstorage file_system {directory}\ndefault_bind 127.0.0.1"
    (directory / "Caddyfile").write_text(replace_all(text, {"\n{\n": f"\n{{\n{options}\n"}))
    return [program("caddy"), "run", "--config", str(directory / "Caddyfile")]


def traefik(directory, port, backend, certificate):
    """Write the example Traefik configuration, and return the command that runs it."""
    text = (DEPLOY / "proxies" / "traefik.yml").read_text()
    text = replace_all(
        text, {
            "127.0.0.1:8080": backend, "rule: Host(`tickets.example.org`)": "rule: PathPrefix(`/tickets`)",
        }
    )  # fmt: skip
    default_store = {"defaultCertificate": {"certFile": str(certificate[0]), "keyFile": str(certificate[1])}}
    (directory / "veltrix.yml").write_text(
        f"{text}\ntls: {json.dumps({'stores': {'default': default_store}})}\n"
    )
    static = {
        "global": {"checkNewVersion": False, "sendAnonymousUsage": False},
        "entryPoints": {"websecure": {"address": f"127.0.0.1:{port}"}},
        "providers": {"file": {"filename": str(directory / "veltrix.yml")}},
    }
    (directory / "traefik.yml").write_text(json.dumps(static))
    return [program("traefik"), f"--configFile={directory}/traefik.yml"]


class ProxiedPlatform(ServerProcess):
    """A platform whose public URL is a local proxy."""

    BURST = 40

    def __init__(self, directory, port):
        super().__init__(directory)
        self.public_url = f"https://127.0.0.1:{port}{PATH}"

    def environment(self):
        """Add the settings that the examples require, and a low rate limit."""
        return super().environment() | {
            "VELTRIX_HTTP_PUBLIC_URL": self.public_url,
            "VELTRIX_HTTP_TRUSTED_PROXIES": "127.0.0.1/32",
            "VELTRIX_HTTP_RATE_PER_ADDRESS": "1",
            "VELTRIX_HTTP_RATE_BURST": str(self.BURST),
        }

    async def start(self):
        """Start the platform, and point `url` directly at it for setup requests."""
        await super().start()
        self.url = next(json.loads(line)["local_url"] for line in self.tail if '"serving"' in line)

    def client(self, tls_context, address):
        """Return a client that connects to the proxy from `address`."""
        transport = httpx.AsyncHTTPTransport(verify=tls_context, local_address=address)
        return httpx.AsyncClient(transport=transport, base_url=self.public_url, timeout=30)


async def next_event(lines):
    """Return the data of the next server-sent event."""
    async for line in lines:
        if line.startswith("data: "):
            return json.loads(line.removeprefix("data: "))
    raise AssertionError("the stream ended")


@pytest.mark.slow
@pytest.mark.parametrize("proxy", [nginx_below_path, caddy, traefik])
async def test_a_proxy_serves_veltrix_below_a_path(tmp_path, proxy):
    """Registration and live updates work over TLS, rate limits apply per visitor, and metrics are hidden."""
    authority = Authority(tmp_path)
    port = free_port()
    tls_context = ssl.create_default_context(cafile=str(authority.file))
    platform = ProxiedPlatform(tmp_path / "data", port)
    await platform.start()
    try:
        event = await platform.open_event(await platform.key())
        command = proxy(tmp_path, port, platform.url.removeprefix("http://"), authority.issue("proxy"))
        with running(command, tmp_path / "proxy.log") as process:
            process.wait_until(lambda: is_forwarding(platform.public_url, tls_context), proxy.__name__)
            async with (
                platform.client(tls_context, "127.0.0.2") as ada,
                platform.client(tls_context, "127.0.0.3") as bo,
            ):
                page = await ada.get(f"/e/{event}")
                assert f'action="{PATH}/e/{event}"' in page.text
                assert (await ada.get("/metrics")).status_code == 404
                async with ada.stream("GET", f"/v1/events/{event}/seats/stream") as stream:
                    lines = stream.aiter_lines()
                    before = await next_event(lines)
                    headers = {"idempotency-key": key_of(1)}
                    response = await bo.post(
                        f"/v1/events/{event}/registrations", json=person(1), headers=headers
                    )
                    assert response.status_code == 201, response.text
                    assert await next_event(lines) != before
                await until(platform.mails, "the mail")
                mail = message_from_bytes(platform.mails()[0].read_bytes(), policy=default)
                link = re.search(r"https://\S+/r/\w+", mail.get_body(("plain",)).get_content())
                assert "Person 1" in (await bo.get(link[0])).text
                details = f"/e/{event}?step=details"  # no proxy caches it
                for _ in range(ProxiedPlatform.BURST * 2):
                    limited = await ada.get(details)
                assert (limited.status_code, (await bo.get(details)).status_code) == (429, 200)
    finally:
        await platform.stop()


@pytest.mark.parametrize("proxy", [nginx_below_path, caddy, traefik])
def test_a_proxy_logs_no_private_link_while_veltrix_is_down(tmp_path, proxy):
    """Error logs would name the request and its referrer."""
    authority = Authority(tmp_path)
    port = free_port()
    tls_context = ssl.create_default_context(cafile=str(authority.file))
    log = tmp_path / "proxy.log"
    command = proxy(tmp_path, port, f"127.0.0.1:{free_port()}", authority.issue("proxy"))
    url = f"https://127.0.0.1:{port}{PATH}/console/sign-in/SECRET?code=SECRET"

    def has_failed():
        try:
            response = httpx.post(
                url, headers={"referer": url}, verify=tls_context, trust_env=False, timeout=HANG_TIMEOUT_S
            )
        except httpx.TransportError:
            return False
        return response.status_code in (502, 503)

    with running(command, log, signal.SIGTERM) as process:
        process.wait_until(has_failed, proxy.__name__)
    assert "SECRET" not in log.read_text()


def is_forwarding(url, tls_context):
    """Return whether the proxy forwards requests yet. Its port opens earlier than that."""
    try:
        return httpx.get(f"{url}/livez", verify=tls_context, trust_env=False).status_code == 200
    except httpx.TransportError:
        return False
