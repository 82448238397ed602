"""The certificate for browsers: checks of a supplied one, and the account that orders one by ACME."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path
from typing import Final, NamedTuple

from cryptography import x509
from joserfc.jwk import ECKey

from veltrix.ops.setup.cluster_files.private_files import write_private

_ACCOUNT_KEY_FILE: Final = "acme.key"


class AcmeAccount(NamedTuple):
    """The account that all hosts share. With its thumbprint, any host can answer any HTTP-01 challenge."""

    key: bytes
    thumbprint: str


def create_acme_account(secrets: Path) -> None:
    """Create the account's key unless it exists. The hosts register the account with their first order."""
    if not (secrets / _ACCOUNT_KEY_FILE).exists():
        write_private(secrets, {_ACCOUNT_KEY_FILE: ECKey.generate_key("P-256").as_pem(private=True)})


def read_acme_account(secrets: Path) -> AcmeAccount | None:
    if not (file := secrets / _ACCOUNT_KEY_FILE).exists():
        return None
    key = file.read_bytes()
    return AcmeAccount(key, ECKey.import_key(key).thumbprint())


def rejection_reason(pem: bytes, host: str) -> str:
    """Return why browsers would reject the certificate's dates or names, or "" if they would not."""
    certificate = x509.load_pem_x509_certificate(pem)
    now = datetime.now(UTC)
    if certificate.not_valid_after_utc < now:
        return f"expired on {certificate.not_valid_after_utc:%Y-%m-%d}"
    if certificate.not_valid_before_utc > now:
        return f"is not valid before {certificate.not_valid_before_utc:%Y-%m-%d %H:%M} UTC"
    names = [
        str(name.value).lower()
        for extension in certificate.extensions
        if isinstance(extension.value, x509.SubjectAlternativeName)
        for name in extension.value
    ]
    if host in names or f"*.{host.partition('.')[2]}" in names:
        return ""
    return f"is for {', '.join(names) or 'no host name'}, not for {host}"
