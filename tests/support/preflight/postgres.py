"""Sample descriptions of PostgreSQL servers for the preflight checks, which look for unsafe production
settings.
"""

from __future__ import annotations

from dataclasses import replace

from veltrix.adapters.postgres.inspection import Role, Server
from veltrix.ops.preflight.postgres import judge_postgres

VALID_PRIMARY = Server(
    "pg-1:5432",
    version=15,
    primary=True,
    encrypted=True,
    settings={
        "fsync": "on",
        "full_page_writes": "on",
        "max_connections": "200",
        "password_encryption": "scram-sha-256",
        "ssl": "on",
        "statement_timeout": "60000",
        "superuser_reserved_connections": "3",
        "synchronous_commit": "on",
        "synchronous_standby_names": 'ANY 1 ("pg-2","pg-3")',
        "tcp_keepalives_idle": "3",
        "wal_sender_timeout": "5000",
    },
    role=Role("veltrix_audit", superuser=False, privileges=(), owns_schemas=False),
    standbys=("pg-2", "pg-3"),
)
STANDBY = replace(VALID_PRIMARY, address="pg-2:5432", primary=False, standbys=())


def postgres_findings(primary=VALID_PRIMARY, **settings):
    """Run the preflight checks on a standby and a primary with overridden settings."""
    changed = replace(primary, settings=primary.settings | settings)
    return list(judge_postgres([changed, STANDBY], "ledger"))
