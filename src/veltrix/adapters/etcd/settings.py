"""Connection settings and timeouts for etcd."""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path


@dataclass(frozen=True, slots=True)
class EtcdSettings:
    """Addresses, credentials and timeouts. `endpoints` are "host:port".

    TLS is used when `ca_file` or `certificate_file` is given. All keys of Veltrix begin with `prefix`. etcd
    rounds `lease_ttl_s` up to whole seconds and to at least 1.5 election timeouts. `call_timeout_s` is the
    deadline for each attempt at one endpoint.
    """

    endpoints: tuple[str, ...]
    prefix: str = "/veltrix"
    username: str | None = None
    password: str | None = field(default=None, repr=False)
    ca_file: Path | None = None
    certificate_file: Path | None = None
    key_file: Path | None = None
    lease_ttl_s: float = 2.0
    call_timeout_s: float = 1.0
    is_login_optional: bool = False
    """Whether to continue without `username` while etcd has no logins."""

    @property
    def tls(self) -> bool:
        """Whether the connections are encrypted."""
        return self.ca_file is not None or self.certificate_file is not None
