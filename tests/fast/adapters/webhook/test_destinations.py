"""Tests of the validation of a webhook URL when it is saved, which prevents requests to internal hosts.

`validate_url` returns None for an acceptable URL, and otherwise the reason for the rejection.
"""

from __future__ import annotations

import socket

import pytest

from veltrix.adapters.webhook import HostResolver, WebhookDestinations
from veltrix.ports.notification.channel import UrlRejectionReason

ADDRESSES_BY_HOST = {
    "public.example": "93.184.216.34",
    "inside.example": "10.0.0.5",
    "mixed.example": "93.184.216.34 ::1",
}


async def fake_resolve(host, port):
    """Resolve only the host names in `ADDRESSES_BY_HOST`."""
    if host not in ADDRESSES_BY_HOST:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    return [
        (
            socket.AF_INET6 if ":" in address else socket.AF_INET,
            socket.SOCK_STREAM,
            socket.IPPROTO_TCP,
            "",
            (address, port),
        )
        for address in ADDRESSES_BY_HOST[host].split()
    ]


@pytest.fixture
async def destinations():
    """A URL validator that uses the fake resolver and allows one private network."""
    validator = WebhookDestinations(["10.9.0.0/16"], names=HostResolver(fake_resolve))
    yield validator
    await validator.close()


@pytest.mark.parametrize(
    "url",
    [
        "https://public.example/hooks?tenant=1", "https://public.example:8443/", "https://8.8.8.8/",
        "https://[2606:4700::1111]/x", "https://not-there-yet.example/", "https://bücher.example/",
        "http://10.9.1.2/hooks", "https://10.9.1.2/",
    ],
)  # fmt: skip
async def test_public_unresolved_or_allowlisted_url_is_accepted(destinations, url):
    assert await destinations.validate_url(url) is None


@pytest.mark.parametrize(
    ("url", "address"),
    [
        ("https://127.0.0.1/", "127.0.0.1"), ("https://0x7f.1/", "127.0.0.1"),
        ("https://2130706433/", "127.0.0.1"), ("https://0177.1/", "127.0.0.1"),
        ("https://[::ffff:127.0.0.1]/", "loopback"), ("https://[::1]:9000/", "::1"),
        ("https://inside.example/", "10.0.0.5"), ("https://mixed.example/", "::1"),
        ("https://169.254.169.254/latest/meta-data", "link-local"), ("https://localhost/", "localhost"),
        ("https://api.localhost/", "localhost"), ("https://printer.local/", "printer.local"),
        ("http://127.0.0.1/", "127.0.0.1"), ("https://127。0。0。1/", "127.0.0.1"),
        ("https://１２７.0.0.1/", "127.0.0.1"), ("https://10.10.0.1/", "private"),
    ],
)  # fmt: skip
async def test_non_public_host_is_refused_and_named(destinations, url, address):
    rejection = await destinations.validate_url(url)
    assert rejection is not None
    assert rejection.reason is UrlRejectionReason.NOT_PUBLIC
    assert address in rejection.detail


@pytest.mark.parametrize(
    ("url", "reason"),
    [
        ("", UrlRejectionReason.NO_URL),
        ("crm.example.org", UrlRejectionReason.NO_URL),
        ("https://", UrlRejectionReason.NO_URL),
        ("ftp://public.example/", UrlRejectionReason.NO_URL),
        ("javascript:alert(1)", UrlRejectionReason.NO_URL),
        ("https://public.example:0/", UrlRejectionReason.NO_URL),
        ("https://public.example:99999/", UrlRejectionReason.NO_URL),
        ("https://public.example/\r\nX: y", UrlRejectionReason.NO_URL),
        ("https://a b/", UrlRejectionReason.NO_URL),
        ("https://[::1", UrlRejectionReason.NO_URL),
        ("https://public.example\\@127.0.0.1/", UrlRejectionReason.NO_URL),
        ("https://user:secret@public.example/", UrlRejectionReason.CREDENTIALS),
        ("https://user@public.example/", UrlRejectionReason.CREDENTIALS),
        ("https://public.example/#top", UrlRejectionReason.FRAGMENT),
        ("https://public.example/#", UrlRejectionReason.FRAGMENT),
        ("http://public.example/", UrlRejectionReason.NOT_HTTPS),
        ("http://not-there-yet.example/", UrlRejectionReason.NOT_HTTPS),
        ("http://8.8.8.8/", UrlRejectionReason.NOT_HTTPS),
    ],
)
async def test_unusable_url_is_refused_with_specific_reason(destinations, url, reason):
    rejection = await destinations.validate_url(url)
    assert rejection is not None
    assert rejection.reason is reason
