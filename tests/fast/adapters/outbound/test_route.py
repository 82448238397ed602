"""All outgoing requests use the same trusted certificates and proxy, and the address filter also applies with
a proxy.

Names resolve only to loopback, and the fake proxy serves every tunnel itself.
"""

import asyncio
import socket
import ssl
from contextlib import closing, suppress
from types import SimpleNamespace

import pytest

from tests.support.conformance.certificates import Authority
from veltrix.adapters.outbound.addresses import AddressPolicy
from veltrix.adapters.outbound.client import HttpClient, NotSent
from veltrix.adapters.outbound.guard import HostResolver
from veltrix.adapters.outbound.route import Route
from veltrix.adapters.system import SystemClock
from veltrix.app.notification_ports import poster_of
from veltrix.app.problems.destinations import send_heartbeat
from veltrix.app.service_settings import identity_provider_of, payment_providers_of
from veltrix.config import load
from veltrix.config.kinds import InvalidSetting
from veltrix.config.outbound import ProxyUrl
from veltrix.ports.payment_provider import ProviderAccount


@pytest.fixture
async def network(tmp_path, monkeypatch):
    """A TLS server with a private authority, and a proxy that refuses the addresses in `refused`."""
    authority = Authority(tmp_path)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*authority.issue("server", "hooks.example"))
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.file))
    state = SimpleNamespace(requests=[], tunnels=[], refused=(), refusal=b"HTTP/1.1 403 Forbidden\r\n\r\n")

    async def serve(reader, writer):
        with closing(writer), suppress(asyncio.IncompleteReadError, OSError):
            state.requests.append(await reader.readuntil(b"\r\n\r\n"))
            writer.write(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 2\r\n\r\n{}")

    async def tunnel(reader, writer):
        with closing(writer), suppress(OSError):
            state.tunnels.append((await reader.readuntil(b"\r\n\r\n")).decode())
            if any(address in state.tunnels[-1] for address in state.refused):
                writer.write(state.refusal)
                return
            writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
            await writer.start_tls(tls)
            await serve(reader, writer)

    with (
        closing(await asyncio.start_server(serve, "127.0.0.1", 0, ssl=tls)) as server,
        closing(await asyncio.start_server(tunnel, "127.0.0.1", 0)) as proxy,
    ):
        state.port = server.sockets[0].getsockname()[1]
        state.proxy = f"http://ada:p%40ss@127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
        yield state


@pytest.mark.parametrize(
    ("has_proxy", "direct", "tunnels"),
    [(False, "a.example", 0), (True, "a.example", 4), (True, "127.0.0.1", 0)],
)
async def test_payments_webhooks_alerts_and_sign_in_take_the_same_route(
    network, tmp_path, has_proxy, direct, tunnels
):
    """Every client trusts `SSL_CERT_FILE` and sends the proxy password only to the proxy."""
    url = f"https://127.0.0.1:{network.port}"
    settings = dict.fromkeys(("PAYMENTS_STRIPE_URL", "ALERTS_HEARTBEAT_URL", "OPENID_ISSUER"), url) | {
        "OPENID_CLIENT_ID": "veltrix",
        "OPENID_PASSWORD": "secret",
        "DATA_DIRECTORY": str(tmp_path),
        "WEBHOOKS_ALLOW_NETWORKS": "127.0.0.1/32",
        "OUTBOUND_DIRECT_HOSTS": direct,
        **({"OUTBOUND_PROXY": network.proxy} if has_proxy else {}),
    }
    config = load(environ={f"VELTRIX_{name}": value for name, value in settings.items()}).config
    stripe = payment_providers_of(config)["stripe"]
    poster = poster_of(config)
    await stripe.balances(ProviderAccount("key"))
    await poster._client.request("POST", url, {}, b"")
    await send_heartbeat(config)
    await identity_provider_of(config, SystemClock())._get(url)
    await asyncio.gather(stripe.close_connections(), poster.close())
    assert (len(network.requests), len(network.tunnels)) == (4, tunnels)
    assert all("Basic YWRhOnBAc3M=" in request for request in network.tunnels)
    assert not any(b"Basic" in request for request in network.requests)


async def post_through_proxy(network, allowed, *addresses, host="hooks.example"):
    """Send a POST through the proxy while `host` resolves to `addresses`.

    `allowed` lists the permitted private networks.
    """

    async def resolve(name, port):
        resolved = addresses if name == host else ["127.0.0.1"]
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (address, port)) for address in resolved]

    client = HttpClient(AddressPolicy(allowed), Route(network.proxy), resolver=HostResolver(resolve))
    try:
        return await client.request("POST", f"https://{host}:{network.port}/", {}, b"")
    finally:
        await client.close()


@pytest.mark.parametrize("host", ["hooks.example", "127.0.0.1"])
async def test_a_private_address_is_refused_before_the_proxy_is_asked(network, host):
    """The proxy could reach the operator's network."""
    with pytest.raises(NotSent, match="is loopback"):
        await post_through_proxy(network, [], "127.0.0.1", host=host)
    assert network.tunnels == network.requests == []


async def test_the_proxy_gets_only_checked_addresses_and_never_the_name(network):
    """If the proxy cannot reach one allowed address, the next is tried."""
    network.refused = ["127.0.0.2"]
    response = await post_through_proxy(network, ["127.0.0.2/31"], "127.0.0.1", "127.0.0.2", "127.0.0.3")
    assert response.status == 200
    assert [request.split()[1].split(":")[0] for request in network.tunnels] == ["127.0.0.2", "127.0.0.3"]
    assert "hooks.example" not in "".join(network.tunnels)
    assert f"Host: hooks.example:{network.port}".encode() in network.requests[0]


async def test_a_tunnel_checks_the_certificate_against_the_name(network):
    """The certificate is valid for the address, which is not enough."""
    with pytest.raises(NotSent, match="certificate"):
        await post_through_proxy(network, ["127.0.0.1/32"], "127.0.0.1", host="other.example")


@pytest.mark.parametrize(
    ("refusal", "reason"),
    [
        (b"HTTP/1.1 403 No\r\n\r\n", "answered 403"),
        (b"", "did not answer"),
        (b"\0\r\n\r\n", "did not answer"),
    ],
)
async def test_a_refusing_proxy_is_not_bypassed_and_nothing_counts_as_sent(network, refusal, reason):
    network.refused, network.refusal = ["127.0.0.1"], refusal
    with pytest.raises(NotSent, match=f"^no connection: the proxy {reason}$"):
        await post_through_proxy(network, ["127.0.0.1/32"], "127.0.0.1")
    assert network.requests == []


@pytest.mark.parametrize(
    "url", ["socks5://a:hidden@proxy:1", "http://a:hidden@proxy/path", "http://a:hidden@"]
)
def test_invalid_proxy_url_error_omits_the_password(url, tmp_path):
    """Configuration errors are logged, so they must not contain secrets."""
    with pytest.raises(InvalidSetting) as refusal:
        ProxyUrl().parse(url, tmp_path)
    assert "hidden" not in str(refusal.value)


def test_every_client_timeout_is_20_seconds():
    assert set(Route().client_options()["timeout"].as_dict().values()) == {20}
