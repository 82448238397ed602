"""The HTTPS transport to payment providers.

It raises `Unavailable` if nothing was sent, and `OutcomeUnknown` if the request may have arrived.
"""

import asyncio
import ssl
from contextlib import closing, suppress
from types import SimpleNamespace

import certifi
import pytest

from tests.support.conformance.certificates import Authority
from veltrix.adapters.payment_providers import transport
from veltrix.ports.errors import OutcomeUnknown, Unavailable

RESPONSES = {
    "/ok": b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}",
    "/moved": b"HTTP/1.1 307 Moved\r\nlocation: /ok\r\ncontent-length: 0\r\n\r\n",
    "/truncated": b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n{}",
    "/long": b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n50000\r\n%s\r\n0\r\n\r\n"
    % (b"x" * 0x50000),
    "/garbled": b"nonsense\r\n\r\n",
}


@pytest.fixture
async def provider(tmp_path):
    """Run a TLS server on loopback that records the requested paths."""
    authority = Authority(tmp_path)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    paths = []
    tls.load_cert_chain(*authority.issue("provider"))

    async def serve(reader, writer):
        with closing(writer), suppress(asyncio.IncompleteReadError, OSError):
            while True:
                path = (await reader.readuntil(b"\r\n\r\n{}")).split()[1].decode()
                paths.append(path)
                writer.write(RESPONSES.get(path, b""))
                if path in {"/dropped", "/truncated"}:
                    return

    async def post(path):
        status, _, body = await client.send("POST", url + path, {}, b"{}")
        return status, body

    with closing(await asyncio.start_server(serve, "127.0.0.1", 0, ssl=tls)) as server:
        client = transport.Transport("Stripe")
        url = f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        yield SimpleNamespace(post=post, paths=paths, url=url, ca_file=str(authority.file))
        await client.close()


@pytest.fixture
def trusted_provider(provider, monkeypatch):
    """Return the server after adding its CA to the trusted certificates."""
    monkeypatch.setattr(certifi, "where", lambda: provider.ca_file)
    return provider


async def test_untrusted_certificate_is_refused_before_sending(provider):
    with pytest.raises(Unavailable, match="certificate"):
        await provider.post("/ok")
    assert provider.paths == []


async def test_a_line_break_in_a_key_sends_nothing(trusted_provider):
    """The rest of the key would be another header."""
    with pytest.raises(Unavailable, match="header"):
        await transport.Transport("Stripe").send(
            "GET", trusted_provider.url, {"authorization": "a\r\nb: c"}, b""
        )


async def test_a_long_chunked_response_is_read_completely(trusted_provider):
    """The same HTTP client truncates responses to webhooks."""
    assert await trusted_provider.post("/long") == (200, b"x" * 0x50000)


async def test_proxy_variables_and_redirects_are_ignored(trusted_provider, monkeypatch):
    """The key goes only to the provider."""
    monkeypatch.setenv("https_proxy", trusted_provider.url.replace("https", "http"))
    monkeypatch.setenv("no_proxy", "")
    assert await trusted_provider.post("/ok") == (200, b"{}")
    assert await trusted_provider.post("/moved") == (307, b"")


@pytest.mark.parametrize("path", ["/dropped", "/truncated", "/garbled"])
async def test_a_request_with_a_broken_response_is_not_resent(trusted_provider, path):
    await trusted_provider.post("/ok")
    with pytest.raises(OutcomeUnknown):
        await trusted_provider.post(path)
    assert trusted_provider.paths == ["/ok", path]


async def test_a_timeout_after_sending_has_an_unknown_outcome(trusted_provider, monkeypatch):
    """The provider may still be working on the request."""
    request = asyncio.create_task(trusted_provider.post("/silent"))
    loop = asyncio.get_running_loop()
    while not (trusted_provider.paths or request.done()):  # noqa: ASYNC110 - the server has no event
        await asyncio.sleep(0.01)
    time = loop.time
    monkeypatch.setattr(loop, "time", lambda: time() + 60)
    with pytest.raises(OutcomeUnknown, match="in time"):
        await request


@pytest.mark.parametrize("pauses_s", [(18, 0, 0), (0, 18, 0), (18, 18, 18)])
async def test_a_slow_provider_has_20_seconds_for_each_step(pauses_s, monkeypatch):
    """The steps are the connection, the response's head, and its body."""
    loop = asyncio.get_running_loop()
    pauses = iter(pauses_s)

    async def pause():
        await asyncio.sleep(0.01)
        time = loop.time
        pause_s = next(pauses)
        monkeypatch.setattr(loop, "time", lambda: time() + pause_s)
        await asyncio.sleep(0.01)

    connect = loop.sock_connect

    async def connect_slowly(sock, address):
        await pause()
        return await connect(sock, address)

    async def serve(reader, writer):
        with closing(writer):
            await reader.readuntil(b"\r\n\r\n")
            for part in (RESPONSES["/ok"][:-2], b"{}"):
                await pause()
                writer.write(part)

    monkeypatch.setattr(loop, "sock_connect", connect_slowly)
    with closing(await asyncio.start_server(serve, "127.0.0.1", 0)) as server:
        client = transport.Transport("Stripe")
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        status, headers, body = await client.send("GET", url, {}, b"")
        assert (status, headers["content-length"], body) == (200, "2", b"{}")
        await client.close()
