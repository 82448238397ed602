"""A local copy of etcd's keys, updated by the watch and by the process's own transactions."""

from __future__ import annotations

from collections.abc import Iterator

from veltrix.adapters.etcd.client import Entry, Listing
from veltrix.adapters.etcd.follower import Change


class KeyCache:
    """Keys and their entries. Ignores updates that are older than what is known of a key. Not thread-safe.

    `revision` is the latest one seen. `resets` counts how often all keys were dropped because etcd had
    been restored to an older state.
    """

    def __init__(self) -> None:
        self._entries: dict[str, Entry] = {}
        # The latest revision of each key. Deleted keys stay here, so that a late update cannot revive them.
        self._key_revisions: dict[str, int] = {}
        # Unlike `revision`, this ignores our own transactions, which may be newer than a listing.
        self._watched_revision = 0
        self._cluster_id = 0
        self.revision = 0
        self.resets = 0

    def get(self, key: str) -> Entry | None:
        return self._entries.get(key)

    def with_prefix(self, prefix: str) -> Iterator[tuple[str, Entry]]:
        """Yield the rest of the key and the entry, for each key that begins with `prefix`."""
        for key, entry in self._entries.items():
            if key.startswith(prefix):
                yield key.removeprefix(prefix), entry

    def apply_listing(self, listing: Listing) -> None:
        """Replace all entries by a listing. If etcd went back in time, everything known before is dropped."""
        if listing.cluster_id != self._cluster_id or listing.revision < self._watched_revision:
            self.reset()
        self._cluster_id, self._watched_revision = listing.cluster_id, listing.revision
        self.revision = max(self.revision, listing.revision)
        listed = {entry.key: entry for entry in listing.entries}
        for key in [key for key in self._entries if key not in listed]:
            self.record_deletion(key, listing.revision)
        for entry in listing.entries:
            self.record_entry(entry)

    def reset(self) -> None:
        """Drop all entries, because etcd was restored to an older state."""
        self._entries.clear()
        self._key_revisions.clear()
        self.revision = 0
        self.resets += 1

    def apply_change(self, change: Change) -> None:
        """Apply one change from the watch."""
        self._watched_revision = max(self._watched_revision, change.revision)
        if change.entry is not None:
            self.record_entry(change.entry)
        else:
            self.record_deletion(change.key, change.revision)

    def record_entry(self, entry: Entry) -> None:
        """Store an entry, unless a newer revision of its key is known."""
        self.revision = max(self.revision, entry.mod_revision)
        if entry.mod_revision >= self._key_revisions.get(entry.key, 0):
            self._key_revisions[entry.key] = entry.mod_revision
            self._entries[entry.key] = entry

    def record_deletion(self, key: str, revision: int) -> None:
        """Record that a key does not exist, as of a revision."""
        self.revision = max(self.revision, revision)
        if revision >= self._key_revisions.get(key, 0):
            self._key_revisions[key] = revision
            self._entries.pop(key, None)

    def lease_ended(self, lease: int) -> None:
        """Drop the keys that were bound to a lease."""
        for key in [key for key, entry in self._entries.items() if entry.lease == lease]:
            del self._entries[key]
