"""Cluster coordination through etcd: partition ownership, locks and cluster-wide settings."""

import os

# gRPC reads this variable on import. Our child processes never use gRPC, and its fork handlers write plain
# text into the JSON log.
os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")

from veltrix.adapters.etcd.client import EtcdClient
from veltrix.adapters.etcd.cluster_settings import EtcdClusterSettings
from veltrix.adapters.etcd.coordinator import EtcdCoordinator
from veltrix.adapters.etcd.epoch import newest_term, prepare_epoch, raise_epoch
from veltrix.adapters.etcd.settings import EtcdSettings

__all__ = [
    "EtcdClient",
    "EtcdClusterSettings",
    "EtcdCoordinator",
    "EtcdSettings",
    "newest_term",
    "prepare_epoch",
    "raise_epoch",
]
