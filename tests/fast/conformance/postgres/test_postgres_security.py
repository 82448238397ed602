"""Loading of TLS client certificates for PostgreSQL."""

from __future__ import annotations

import os
from pathlib import Path

from tests.support.conformance.certificates import Authority
from veltrix.adapters.postgres import (
    PostgresSettings,
)


def test_ssl_context_is_cached_until_certificate_is_renewed(tmp_path: Path):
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
