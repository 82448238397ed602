"""Measures the server's side of TLS handshakes with OpenSSL, in memory.

This is an estimate: the proxy that terminates TLS in production may use another library.
"""

from __future__ import annotations

import ssl
import time
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from statistics import median
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from veltrix.features.planning.inputs import Cost, Tls

_HOST: Final = "calibration.invalid"
_HANDSHAKES: Final = 100
_FLIGHTS: Final = 3
"""How many turns the client and the server each get to complete a handshake."""


def handshake_costs(directory: Path) -> dict[Tls, Cost]:
    """Return the median handshake cost for P-256 and RSA-2048 keys, which are written to `directory`.

    The two key types alternate, so that a change in CPU speed does not hide their difference.
    """
    contexts = {tls: _contexts(tls, directory) for tls in (Tls.ECDSA, Tls.RSA)}
    samples = [{tls: _handshake(*pair) for tls, pair in contexts.items()} for _ in range(_HANDSHAKES)]
    return {
        tls: Cost(
            sent_bytes=samples[0][tls].sent_bytes, proxy_s=median(sample[tls].proxy_s for sample in samples)
        )
        for tls in contexts
    }


def _contexts(tls: Tls, directory: Path) -> tuple[ssl.SSLContext, ssl.SSLContext]:
    path = directory / f"{tls}.pem"
    path.write_bytes(_key_and_certificate(tls))
    server, client = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    server.load_cert_chain(path)
    client.load_verify_locations(path)
    return server, client


def _handshake(server_context: ssl.SSLContext, client_context: ssl.SSLContext) -> Cost:
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = client_context.wrap_bio(to_client, to_server, server_hostname=_HOST)
    server = server_context.wrap_bio(to_server, to_client, server_side=True)
    cost = Cost()
    for _ in range(_FLIGHTS):
        with suppress(ssl.SSLWantReadError):
            client.do_handshake()
        began_s = time.thread_time()
        unread = to_client.pending
        with suppress(ssl.SSLWantReadError):
            server.do_handshake()
        cost += Cost(sent_bytes=to_client.pending - unread, proxy_s=time.thread_time() - began_s)
    assert server.version() is not None, "the handshake did not complete"
    return cost


def _key_and_certificate(tls: Tls) -> bytes:
    key = (
        rsa.generate_private_key(65_537, 2_048) if tls is Tls.RSA else ec.generate_private_key(ec.SECP256R1())
    )
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, _HOST)])
    now = datetime.now(UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(days=1))
        .not_valid_after(now + timedelta(days=1))
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(_HOST)]), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return private + certificate.public_bytes(pem)
