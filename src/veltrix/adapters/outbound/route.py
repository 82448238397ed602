"""The certificates, time-outs and proxy that all outgoing HTTP requests share."""

from __future__ import annotations

import ssl
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

import certifi
from yarl import URL

from veltrix.domain import limits

if TYPE_CHECKING:
    import httpx2  # takes long to import, and few processes need it


def default_tls() -> ssl.SSLContext:
    """Return a context that trusts the system's CAs (or `SSL_CERT_FILE`) and Mozilla's, because some
    systems have none.
    """
    context = ssl.create_default_context()
    context.load_verify_locations(certifi.where())
    return context


@dataclass(frozen=True, slots=True)
class Route:
    """Proxy settings: HTTPS requests use `proxy`, except those to `direct_hosts` and their subdomains."""

    proxy: str = field(default="", repr=False)
    direct_hosts: tuple[str, ...] = ()

    def proxy_for(self, host: str) -> URL | None:
        is_direct = any(f".{host}".endswith(f".{direct}") for direct in self.direct_hosts)
        return URL(self.proxy) if self.proxy and not is_direct else None

    def client(self, tls: ssl.SSLContext | None = None, *, http2: bool = False) -> httpx2.AsyncClient:
        """A client for URLs that the operator has chosen. It has no address guard."""
        import httpx2

        return httpx2.AsyncClient(**self.client_options(tls, http2=http2))

    def client_options(self, tls: ssl.SSLContext | None = None, *, http2: bool = False) -> dict[str, Any]:
        """The arguments of `httpx2.AsyncClient` and its subclasses."""
        import httpx2

        options: dict[str, Any] = {"verify": tls or default_tls(), "http1": not http2, "http2": http2}
        if self.proxy:
            direct = dict.fromkeys(f"https://*{host}" for host in self.direct_hosts)
            options["mounts"] = direct | {"https://": httpx2.AsyncHTTPTransport(proxy=self.proxy, **options)}
        timeout = httpx2.Timeout(limits.OUTBOUND_SILENCE_S)
        return options | {"timeout": timeout, "trust_env": False}


DIRECT: Final = Route()
