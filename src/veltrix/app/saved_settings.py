"""Keeps the cluster settings in PostgreSQL too, so that they outlive etcd.

etcd orders and distributes changes, also while PostgreSQL is down and to processes of earlier releases. Every
process saves the versions that it sees, and puts them back when etcd has lost them.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from operator import attrgetter
from typing import Final

import msgspec

from veltrix.adapters.etcd import EtcdClient, EtcdClusterSettings
from veltrix.adapters.postgres import Postgres, PostgresTables
from veltrix.domain import limits
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.settings import SettingsDocument

_log = get_logger("cluster")
_version = attrgetter("version")
_HISTORY: Final = "SELECT document FROM ledger.settings ORDER BY version DESC LIMIT $1"
_SAVE: Final = "INSERT INTO ledger.settings VALUES ($1, $2) ON CONFLICT DO NOTHING"


class SavedSettings(EtcdClusterSettings):
    def __init__(self, client: EtcdClient, postgres: Postgres) -> None:
        super().__init__(client)
        self._tables = PostgresTables(postgres)
        self._newest = SettingsDocument()

    async def load(self) -> list[SettingsDocument]:
        """Return the saved versions, newest first.

        Call this before `watch`, which then skips older versions.
        """
        rows = await self._tables.read(_HISTORY, limits.SETTINGS_HISTORY_MAX)
        saved = [msgspec.json.decode(document, type=SettingsDocument) for (document,) in rows]
        self._newest = max([self._newest, *saved], key=_version)
        return saved

    async def newest(self) -> SettingsDocument:
        """Return the version that `reconcile` would make the current one."""
        return max([await self.get(), *await self.load()], key=_version)

    async def reconcile(self) -> None:
        """Copy newer versions from PostgreSQL to etcd, and from etcd to PostgreSQL."""
        if saved := await self.load():
            await self.restore(saved)
        for document in reversed(await self.history()):
            if not saved or document.version > saved[0].version:
                await self._tables.write(_SAVE, document.version, msgspec.json.encode(document))

    async def watch(self) -> AsyncIterator[SettingsDocument]:
        """Yield each new version of the settings, but never an older version.

        Otherwise an emptied etcd would reset the settings, including a pinned version of the business rules.
        """
        yielded = None
        async for announced in super().watch():
            self._newest = max(announced, self._newest, key=_version)
            if self._newest != yielded:
                yielded = self._newest
                yield yielded
            try:
                await self.reconcile()
            except PortError as error:
                _log.warning("cluster_settings_not_saved", version=announced.version, error=str(error))
