"""What Patroni stores in etcd."""

from __future__ import annotations

import json

from veltrix.adapters.etcd.inspection import Inspection
from veltrix.ops.cluster_files import postgres


def patroni_of(version="4.1.5", members=3, **settings):
    """What Patroni keeps in etcd, as the cluster on this machine tells it, with some settings changed."""
    told = postgres.shared_settings() | settings
    kept = {"/service/veltrix/config": json.dumps(told).encode(), "/service/veltrix/leader": b"pg-1"}
    for number in range(1, members + 1):
        value = {"conn_url": f"postgres://pg-{number}:5432/postgres", "version": version}
        kept[f"/service/veltrix/members/pg-{number}"] = json.dumps(value).encode()
    return Inspection((), "", (), 1, kept)
