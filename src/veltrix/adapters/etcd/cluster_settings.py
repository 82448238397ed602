"""Cluster-wide settings in etcd: one key for the current version, and one for each version in the history."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress

import msgspec

from veltrix.adapters.etcd.client import Entry, EtcdClient, Listing, changed_at, delete, put
from veltrix.adapters.etcd.follower import Change, Follower
from veltrix.adapters.etcd.names import KeyNames
from veltrix.domain import limits
from veltrix.ports.errors import Mismatch, OutcomeUnknown, Rejected
from veltrix.ports.settings import SettingsDocument

_encode = msgspec.json.encode


class EtcdClusterSettings:
    """The `ClusterSettings` port on etcd. Closing it does not close `client`."""

    def __init__(self, client: EtcdClient) -> None:
        self._client = client
        self._names = KeyNames(client.prefix)
        self._followers: dict[Follower, asyncio.Queue[SettingsDocument | None]] = {}

    async def get(self) -> SettingsDocument:
        return (await self._client.run(self._read_current))[0]

    async def set(self, document: SettingsDocument) -> None:
        await self._client.run(self._set, document)

    async def restore(self, history: Sequence[SettingsDocument]) -> None:
        """Restore a history (newest first), unless etcd's version is at least as new or changes meanwhile."""
        current, revision = await self._client.run(self._read_current)
        if current.version < history[0].version:
            changes = [put(self._history_key(document.version), _encode(document)) for document in history]
            changes.append(put(self._names.settings, _encode(history[0])))
            await self._client.run(self._client.txn, [changed_at(self._names.settings, revision)], changes)

    async def version(self, number: int) -> SettingsDocument | None:
        entry, _ = await self._client.run(self._client.get_with_revision, self._history_key(number))
        return None if entry is None else _decode(entry)

    async def history(self) -> list[SettingsDocument]:
        listing = await self._client.run(self._client.list, self._names.settings_history)
        return [_decode(entry) for entry in reversed(listing.entries)]

    async def watch(self) -> AsyncIterator[SettingsDocument]:
        loop = asyncio.get_running_loop()
        updates: asyncio.Queue[SettingsDocument | None] = asyncio.Queue()

        def publish(entry: Entry | None) -> None:
            with suppress(RuntimeError, Mismatch):  # the event loop is closed, or the document is unreadable
                document = SettingsDocument() if entry is None else _decode(entry)
                loop.call_soon_threadsafe(updates.put_nowait, document)

        def on_listing(listing: Listing) -> None:
            publish(next(iter(listing.entries), None))

        def on_changes(changes: Sequence[Change]) -> None:
            publish(changes[-1].entry)

        follower = Follower(self._client, self._names.settings, on_listing, on_changes)
        self._followers[follower] = updates
        follower.start()
        try:
            previous = None
            while (document := await updates.get()) is not None:
                if document != previous:
                    previous = document
                    yield document
        finally:
            self._followers.pop(follower, None)
            await asyncio.to_thread(follower.close)

    async def close(self) -> None:
        """End the watches."""
        for updates in list(self._followers.values()):
            updates.put_nowait(None)

    def _read_current(self) -> tuple[SettingsDocument, int]:
        """Return the current settings and the revision of their key."""
        entry, _ = self._client.get_with_revision(self._names.settings)
        return (SettingsDocument(), 0) if entry is None else (_decode(entry), entry.mod_revision)

    def _set(self, document: SettingsDocument) -> None:
        current, revision = self._read_current()
        if document.version != current.version + 1:
            raise Rejected(f"the current version is {current.version}, so {document.version} is not the next")
        value = _encode(document)
        changes = [put(self._names.settings, value), put(self._history_key(document.version), value)]
        if (outdated := document.version - limits.SETTINGS_HISTORY_MAX) > 0:
            changes.append(delete(self._history_key(outdated)))
        try:
            succeeded = self._client.txn([changed_at(self._names.settings, revision)], changes).succeeded
        except OutcomeUnknown:
            if self._read_current()[0] != document:
                raise
            return
        if not succeeded:
            raise Rejected(f"version {current.version} was replaced meanwhile; nothing was changed")

    def _history_key(self, version: int) -> str:
        return f"{self._names.settings_history}{version:012d}"


def _decode(entry: Entry) -> SettingsDocument:
    try:
        fields = json.loads(entry.value)
        return SettingsDocument(
            int(fields["version"]),
            dict(fields["values"]),
            int(fields["changed_ms"]),
            str(fields["changed_by"]),
            str(fields["note"]),
        )
    except (ValueError, KeyError, TypeError):
        raise Mismatch(
            f"etcd's key {entry.key} is damaged: it is not a valid settings document; replace it by one from "
            "the history"
        ) from None
