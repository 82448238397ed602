"""The certificate authority and the passwords of a cluster."""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final, NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID

from veltrix.ops.setup.cluster_files.passwords import Passwords
from veltrix.ops.setup.cluster_files.private_files import write_private

OPERATOR: Final = "root"
"""The operator's user in etcd and Kafka. etcd prescribes the name."""
AUTHORITY_FILE: Final = "ca.pem"
IDENTITY_FILE: Final = "tls.pem"
CERTIFICATE_DAYS: Final = 2 * 365
_RENEWAL_DAYS: Final = 90
_AUTHORITY_DAYS: Final = 30 * 365
_AUTHORITY_NAME: Final = x509.Name.from_rfc4514_string("CN=Cluster authority,O=Veltrix")
_AUTHORITY_KEY_USAGE: Final = x509.KeyUsage(
    digital_signature=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    key_cert_sign=True,
    crl_sign=True,
    encipher_only=False,
    decipher_only=False,
)

Files = dict[str, str | bytes]


class Tls(NamedTuple):
    """The paths of a process's TLS files. `identity` has its certificate and its private key."""

    authority: str
    identity: str

    @classmethod
    def in_directory(cls, directory: Path) -> Tls:
        return cls(str(directory / AUTHORITY_FILE), str(directory / IDENTITY_FILE))


@dataclass(frozen=True, slots=True)
class Credentials:
    """A directory with a cluster's secrets. The authority's key is never copied to a host."""

    directory: Path

    def create(self) -> None:
        """Create the authority and the passwords, unless the directory exists."""
        if self.directory.exists():
            return
        key = ec.generate_private_key(ec.SECP256R1())
        authority = (
            _certificate_builder(_AUTHORITY_NAME, key, _AUTHORITY_DAYS)
            .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
            .add_extension(_AUTHORITY_KEY_USAGE, critical=True)
        )
        staging = self.directory.with_suffix(".new")
        write_private(staging, {AUTHORITY_FILE: _sign_as_pem(authority, key), "ca.key": _pem(key)})
        Passwords.new().save(staging)
        staging.rename(self.directory)

    @property
    def passwords(self) -> Passwords:
        return Passwords.load(self.directory)

    def password(self, purpose: str) -> str:
        return self.passwords.by_purpose[purpose]

    def issue(self, user: str, hosts: Sequence[str] = ()) -> Files:
        """Return the TLS files of a client. With `hosts`, the certificate is also valid for servers.

        A certificate is reused until shortly before it expires, so that unchanged inputs restart nothing.
        """
        file = self.directory / f"issued-{'+'.join([user, *hosts])}.pem"
        if not file.exists() or _expires_soon(file):
            write_private(self.directory, {file.name: self._new_identity(user, hosts)})
        return {
            AUTHORITY_FILE: (self.directory / AUTHORITY_FILE).read_bytes(),
            IDENTITY_FILE: file.read_bytes(),
        }

    def discard_certificates(self) -> None:
        """Make `issue` create new certificates and keys."""
        for file in self.directory.glob("issued-*.pem"):
            file.unlink()

    def _new_identity(self, user: str, hosts: Sequence[str]) -> bytes:
        authority_key = serialization.load_pem_private_key((self.directory / "ca.key").read_bytes(), None)
        assert isinstance(authority_key, ec.EllipticCurvePrivateKey)
        key = ec.generate_private_key(ec.SECP256R1())
        subject = x509.Name.from_rfc4514_string(f"CN={user},O=Veltrix" if user else "O=Veltrix")
        issuer = x509.AuthorityKeyIdentifier.from_issuer_public_key(authority_key.public_key())
        certificate = _certificate_builder(subject, key, CERTIFICATE_DAYS).add_extension(
            issuer, critical=False
        )
        usages = [ExtendedKeyUsageOID.CLIENT_AUTH]
        if hosts:
            usages.append(ExtendedKeyUsageOID.SERVER_AUTH)
            names = x509.SubjectAlternativeName(map(_general_name, hosts))
            certificate = certificate.add_extension(names, critical=False)
        certificate = certificate.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        return _sign_as_pem(certificate, authority_key) + _pem(key)


def _expires_soon(certificate: Path) -> bool:
    """Return whether the certificate expires within `_RENEWAL_DAYS`."""
    expiry = x509.load_pem_x509_certificate(certificate.read_bytes()).not_valid_after_utc
    return expiry <= datetime.now(UTC) + timedelta(days=_RENEWAL_DAYS)


def _certificate_builder(
    subject: x509.Name, key: ec.EllipticCurvePrivateKey, days: int
) -> x509.CertificateBuilder:
    now = datetime.now(UTC)
    return x509.CertificateBuilder(
        issuer_name=_AUTHORITY_NAME,
        subject_name=subject,
        public_key=key.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=now - timedelta(days=1),  # in case a host's clock is behind
        not_valid_after=now + timedelta(days=days),
    ).add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)


def _sign_as_pem(certificate: x509.CertificateBuilder, key: ec.EllipticCurvePrivateKey) -> bytes:
    return certificate.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


def _pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def _general_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)
