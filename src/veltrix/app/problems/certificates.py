"""Checks the expiry of certificates: those in configured files, and those that servers present.

A server keeps presenting its old certificate until it loads the renewed file.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from veltrix.app.telemetry import certificate_files, not_after_s
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.problems import ProblemKind

RENEWAL_REMEDY: Final = "replace it, and restart the processes that use it"
_POSTGRES_SSL_REQUEST: Final = bytes.fromhex("00000008 04d2162f")


class Expiry(NamedTuple):
    """When a certificate expires, as Unix time, and how long before that it must have been renewed."""

    not_after_s: float
    margin_s: float = limits.CERTIFICATE_MARGIN_S

    @property
    def remaining_s(self) -> float:
        return self.not_after_s - time.time()

    @property
    def is_near(self) -> bool:
        return self.remaining_s < self.margin_s

    def __str__(self) -> str:
        days = self.remaining_s / 86_400
        return f"valid for {days:.0f} days" if days > 0 else f"expired {-days:.0f} days ago"


async def check_certificates(config: Config) -> AsyncIterator[Diagnosis]:
    """Report the certificates that need renewal. Other checks report a server that does not answer."""
    for name, expiry in await asyncio.to_thread(lambda: list(_expiries(config))):
        if expiry.is_near:
            problem = f"the certificate of {name} needs renewal: {expiry}"
            yield Diagnosis(ProblemKind.CERTIFICATE, problem, RENEWAL_REMEDY)
        if expiry.remaining_s <= 0:
            yield Diagnosis(ProblemKind.CERTIFICATE, f"the certificate of {name} has expired", RENEWAL_REMEDY)


def _expiries(config: Config) -> Iterator[tuple[str, Expiry]]:
    for key, path in certificate_files(config):
        with suppress(OSError, ValueError):
            yield key, Expiry(not_after_s(path))
    if (address := public_address(config)) and config.alerts.probe_public_url:
        with suppress(OSError, ValueError):
            yield address, served_expiry(address)
    yield from engine_expiries(config)


def public_address(config: Config) -> str:
    """Return the host and port of `http.public_url`, or "" without HTTPS."""
    url = urlsplit(config.http.url())
    return url.netloc if url.scheme == "https" else ""


def engine_expiries(config: Config) -> Iterator[tuple[str, Expiry]]:
    """Yield the address and the expiry of each Kafka, PostgreSQL and etcd server that answers with TLS."""
    kafka, postgres, etcd = config.kafka, config.postgres, config.etcd
    for engine, has_tls, addresses, greeting in (
        (kafka, "tls" in kafka.security, kafka.bootstrap_servers, b""),
        (postgres, postgres.tls != "disable", postgres.hosts + postgres.vault_hosts, _POSTGRES_SSL_REQUEST),
        (etcd, etcd.ca_file or etcd.certificate_file, etcd.endpoints, b""),
    ):
        if not has_tls:
            continue
        for address in dict.fromkeys(addresses):
            with suppress(OSError, ValueError):
                yield address, served_expiry(address, greeting, engine.certificate_file, engine.key_file)


def served_expiry(
    address: str, greeting: bytes = b"", certificate_file: Path | None = None, key_file: Path | None = None
) -> Expiry:
    """Return the earliest expiry among the servers behind a name. Raises `OSError` if none answers.

    `greeting` asks the server to begin TLS. The files are the client's certificate and key.
    """
    from cryptography import x509

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE  # an expired certificate must be read too
    if certificate_file:
        context.load_cert_chain(certificate_file, key_file)
    url = urlsplit(f"//{address}")
    port = url.port or 443
    expiries = []
    for *_, socket_address in socket.getaddrinfo(url.hostname, port, type=socket.SOCK_STREAM):
        ip = socket_address[0]
        with suppress(OSError), socket.create_connection((str(ip), port), limits.PROBE_TIMEOUT_S) as plain:
            if greeting:
                plain.sendall(greeting)
                plain.recv(1)
            with context.wrap_socket(plain, server_hostname=url.hostname) as secured:
                certificate = x509.load_der_x509_certificate(secured.getpeercert(binary_form=True) or b"")
                end_s = certificate.not_valid_after_utc.timestamp()
                lifetime_s = end_s - certificate.not_valid_before_utc.timestamp()
                # ACME clients renew when a third of the lifetime is left, which may be only days.
                expiries.append(Expiry(end_s, min(limits.CERTIFICATE_MARGIN_S, lifetime_s / 4)))
                secured.unwrap()  # the server would log a broken connection
    if not expiries:
        raise OSError(f"{address} does not answer with TLS")
    return min(expiries)
