"""Adapters on the shared etcd of a test run. Each directory has its own key prefix."""

from __future__ import annotations

from hashlib import sha256
from pathlib import Path

from veltrix.adapters.etcd import EtcdClient, EtcdClusterSettings, EtcdCoordinator, EtcdSettings


def settings_in(directory: Path, engine: str) -> EtcdSettings:
    """Return etcd settings with a key prefix that is derived from the directory."""
    return EtcdSettings((engine,), prefix=f"/tests/{sha256(str(directory).encode()).hexdigest()[:16]}")


class ClosingCoordinator(EtcdCoordinator):
    """A coordinator that closes its client too."""

    async def close(self) -> None:
        await super().close()
        await self._client.close()


async def etcd_coordinator(directory: Path, *, engine: str) -> EtcdCoordinator:
    """Open a coordinator that joins the group "processing"."""
    return await ClosingCoordinator.open(
        await EtcdClient.open(settings_in(directory, engine)), group="processing"
    )


class ClosingClusterSettings(EtcdClusterSettings):
    """Cluster settings that close their client too."""

    async def close(self) -> None:
        await super().close()
        await self._client.close()


async def etcd_settings(directory: Path, *, engine: str) -> EtcdClusterSettings:
    return ClosingClusterSettings(await EtcdClient.open(settings_in(directory, engine)))
