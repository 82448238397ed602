"""Builds sample Patroni entries in etcd for the preflight checks."""

from __future__ import annotations

import json

from veltrix.adapters.etcd.inspection import Inspection
from veltrix.ops.setup.cluster_files import postgres


def patroni_of(version="4.1.6", members=3, **settings):
    """Return Patroni's etcd entries, based on the local cluster's settings with overrides."""
    config = postgres.shared_settings() | settings
    entries = {"/service/veltrix/config": json.dumps(config).encode(), "/service/veltrix/leader": b"pg-1"}
    for number in range(1, members + 1):
        value = {"conn_url": f"postgres://pg-{number}:5432/postgres", "version": version}
        entries[f"/service/veltrix/members/pg-{number}"] = json.dumps(value).encode()
    return Inspection((), "", (), min_lease_ttl_s=1, patroni=entries)
