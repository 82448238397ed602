"""Single blocking HTTP requests of commands and tools, to URLs that the operator has chosen."""

from __future__ import annotations

import ssl
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import cache
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

if TYPE_CHECKING:
    import httpx2  # takes long to import, and most commands send no request


@contextmanager
def open_response(
    method: str,
    url: str,
    timeout_s: float,
    *,
    headers: Mapping[str, str] | None = None,
    body: bytes | None = None,
    tls: ssl.SSLContext | None = None,
    proxy: str | None = None,
) -> Iterator[httpx2.Response]:
    """Send a request, and yield its response with any status and an unread body.

    `timeout_s` limits the server's silence. Only a GET follows redirects, which could turn another request
    into a GET. Raises `OSError`, also while the body is read.
    """
    import httpx2

    try:
        with (
            httpx2.Client(
                headers={"accept-encoding": "identity"},
                verify=tls or _tls_trusting(ssl.get_default_verify_paths()),
                proxy=proxy,
                timeout=timeout_s,
                follow_redirects=method == "GET",
                trust_env=False,
            ) as client,
            client.stream(method, url, headers=headers, content=body) as response,
        ):
            yield response
    except (httpx2.HTTPError, httpx2.InvalidURL) as error:
        raise OSError(str(error) or type(error).__name__) from error


def read_at_most(response: httpx2.Response, max_bytes: int) -> bytes:
    """Read the body, and drop what exceeds `max_bytes`."""
    body = bytearray()
    for chunk in response.iter_bytes():
        body += chunk
        if len(body) >= max_bytes:
            break
    return bytes(body[:max_bytes])


def environment_proxy(url: str) -> str | None:
    """Return the proxy that `http_proxy`, `https_proxy` and `no_proxy` choose for a URL."""
    # httpx2's own choice includes `all_proxy`, and fails if that is a SOCKS proxy.
    from urllib.request import getproxies, proxy_bypass  # noqa: TID251 - these send nothing

    parts = urlsplit(url)
    proxy = getproxies().get(parts.scheme)
    if not proxy or proxy_bypass(parts.netloc):
        return None
    return proxy if "://" in proxy else f"http://{proxy}"


@cache
def _tls_trusting(paths: ssl.DefaultVerifyPaths) -> ssl.SSLContext:
    """Load the certificates only once, because that takes longer than a request."""
    return ssl.create_default_context(cafile=paths.cafile, capath=paths.capath)
