"""PostgreSQL with TLS, client certificates and passwords."""

from __future__ import annotations

import os
from pathlib import Path

from tests.support.conformance.certificates import Authority
from veltrix.adapters.postgres import (
    PostgresSettings,
)


def test_certificates_are_read_once_and_when_they_are_renewed(tmp_path: Path):
    """Connections share what was read of the files; a renewed certificate is taken without a restart."""
    authority = Authority(tmp_path)
    certificate, key = authority.issue("client")
    settings = PostgresSettings(
        ("pg:5432",),
        tls="verify-full",
        ca_file=authority.file,
        certificate_file=certificate,
        key_file=key,
    )
    first = settings.ssl_context()
    assert settings.ssl_context() is first
    authority.issue("client")
    os.utime(certificate, ns=(1, 1))
    assert settings.ssl_context() is not first
