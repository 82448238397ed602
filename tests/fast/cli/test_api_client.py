"""The HTTP requests of commands: proxies, redirects, streams and errors."""

import socket

import pytest

from tests.support.static_pages import serve_pages
from veltrix.cli.common.api_client import request_json, stream_json_lines
from veltrix.cli.common.failures import Failure
from veltrix.cli.top.scraping import fetch

KEY = "key"


@pytest.fixture(autouse=True)
def no_proxies(monkeypatch):
    for name in ("http_proxy", "https_proxy", "all_proxy", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


def test_commands_use_the_proxy_of_the_environment_but_top_does_not(monkeypatch):
    with (
        serve_pages({"/v1": (200, b'"direct"'), "/metrics": (503, b"")}) as url,
        serve_pages({f"{url}/v1": (200, b'"proxied"')}) as proxy,
    ):
        monkeypatch.setenv("all_proxy", proxy.replace("http", "socks5"))
        assert request_json("GET", "/v1", url, KEY) == "direct"
        monkeypatch.setenv("http_proxy", proxy.removeprefix("http://"))
        assert request_json("GET", "/v1", url, KEY) == "proxied"
        assert fetch(url).error == "answers 503 Service Unavailable"
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        assert request_json("GET", "/v1", url, KEY) == "direct"


def test_only_a_read_follows_a_redirect():
    """A change would be repeated as a GET, and seem to succeed."""
    with serve_pages({"/old": (302, b"", {"location": "/new"}), "/new": (200, b"1")}) as url:
        assert request_json("GET", "/old", url, KEY) == 1
        with pytest.raises(Failure, match="the platform answered 302"):
            request_json("PUT", "/old", url, KEY)


def test_a_stream_is_split_only_at_line_feeds():
    name = "Ada\N{LINE SEPARATOR}" * 20_000  # arrives in several chunks
    with serve_pages({"/v1": (200, f'{{"name": "{name}"}}\n{{"complete": true}}\n'.encode())}) as url:
        assert list(stream_json_lines("/v1", url, KEY)) == [{"name": name}, {"complete": True}]


def test_a_broken_stream_gives_its_whole_lines_and_then_fails():
    with serve_pages({"/v1": (200, b'{"a": 1}\n{"b"', {"content-length": "99"})}) as url:
        lines = stream_json_lines("/v1", url, KEY)
        assert next(lines) == {"a": 1}
        with pytest.raises(Failure, match="ended too early"):
            next(lines)


def test_a_closed_port_is_reported_with_the_reason():
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{unused.getsockname()[1]}"
    assert fetch(url).error == "Connection refused"
    with pytest.raises(Failure, match=r"cannot reach .* Connection refused"):
        request_json("GET", "/v1", url, KEY)


@pytest.mark.parametrize("url", ["http://", "http://127.0.0.1:port"])
def test_an_invalid_url_is_reported(url):
    with pytest.raises(Failure, match="cannot reach"):
        request_json("GET", "/v1", url, KEY)
