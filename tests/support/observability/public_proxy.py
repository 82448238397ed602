"""A reverse proxy with HTTPS, whose certificate and upstream server a test can change."""

import asyncio
import ssl
from contextlib import asynccontextmanager, closing, suppress
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from urllib.parse import urlsplit

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

DEFAULT_PAGE = b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nIt works!"


class PublicProxy:
    """Without an `upstream` URL, the proxy serves a web server's default page."""

    def __init__(self, directory):
        self.url = self.upstream = ""
        self.certificate_file = directory / "public.pem"
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.present(days_left=60)

    def present(self, days_left, lifetime_days=90, address="127.0.0.1"):
        """Switch to a new self-signed certificate."""
        key = ec.generate_private_key(ec.SECP256R1())
        name = x509.Name.from_rfc4514_string("CN=proxy")
        end = datetime.now(UTC) + timedelta(days_left)
        certificate = (
            x509.CertificateBuilder(name, name, key.public_key(), 1, end - timedelta(lifetime_days), end)
            .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ip_address(address))]), critical=False)
            .sign(key, hashes.SHA256())
        )
        pem = serialization.Encoding.PEM
        self.certificate_file.write_bytes(
            certificate.public_bytes(pem)
            + key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        )
        self.tls.load_cert_chain(self.certificate_file)

    async def handle(self, reader, writer):
        with closing(writer), suppress(asyncio.IncompleteReadError, OSError):
            request = await reader.readuntil(b"\r\n\r\n")
            writer.write(await self._forward(request) if self.upstream else DEFAULT_PAGE)

    async def _forward(self, request):
        reader, writer = await asyncio.open_connection("127.0.0.1", urlsplit(self.upstream).port)
        with closing(writer):
            writer.write(request.replace(b"keep-alive", b"close"))
            return await reader.read()


@asynccontextmanager
async def public_proxy(directory):
    proxy = PublicProxy(directory)
    with closing(await asyncio.start_server(proxy.handle, "127.0.0.1", 0, ssl=proxy.tls)) as server:
        proxy.url = f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        yield proxy
