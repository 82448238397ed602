"""Tests that `KeyCache`, a process's local copy of etcd keys, is correct in whatever order updates arrive.

Updates come from the process's own writes (`record_entry`, `record_deletion`), from watch events and from
full listings. The number after a key is an etcd revision.
"""

from __future__ import annotations

from veltrix.adapters.etcd import rpc_pb2 as rpc
from veltrix.adapters.etcd.client import Entry, Listing
from veltrix.adapters.etcd.follower import Change
from veltrix.adapters.etcd.key_cache import KeyCache


def entry(key: str, created: int, changed: int | None = None, lease: int = 7) -> Entry:
    return Entry(key, b"me", created, changed or created, lease)


def watch_event(key: str, revision: int, *, deleted: bool = False) -> Change:
    kind = rpc.Event.DELETE if deleted else rpc.Event.PUT
    kv = rpc.KeyValue(key=key.encode(), create_revision=revision, mod_revision=revision, value=b"other")
    return Change(rpc.Event(type=kind, kv=kv))


def test_watch_event_older_than_cached_revision_is_ignored():
    cache = KeyCache()
    cache.record_entry(entry("a", 10))
    cache.apply_change(watch_event("a", 9, deleted=True))
    cache.apply_change(watch_event("a", 8))
    assert cache.get("a") == entry("a", 10)
    cache.record_deletion("a", 11)
    cache.apply_change(watch_event("a", 10))
    assert cache.get("a") is None
    cache.apply_change(watch_event("a", 12))
    assert cache.get("a") is not None


def test_listing_removes_missing_keys_unless_they_are_newer():
    cache = KeyCache()
    cache.apply_listing(Listing((entry("a", 3), entry("b", 4)), revision=5, cluster_id=1))
    cache.record_entry(entry("c", 9))
    cache.apply_listing(Listing((entry("b", 4),), revision=8, cluster_id=1))
    assert [key for key, _ in cache.with_prefix("")] == ["b", "c"]


def test_listing_from_restored_or_different_cluster_resets_cache():
    for listing in (
        Listing((entry("a", 2),), revision=3, cluster_id=1),
        Listing((entry("a", 2),), revision=90, cluster_id=2),
    ):
        cache = KeyCache()
        cache.apply_listing(Listing((entry("a", 50), entry("b", 60)), revision=80, cluster_id=1))
        cache.record_deletion("a", 70)
        cache.apply_listing(listing)
        assert dict(cache.with_prefix("")) == {"a": entry("a", 2)}


def test_ended_lease_removes_only_its_own_keys():
    cache = KeyCache()
    cache.apply_listing(Listing((entry("a", 3, lease=7), entry("b", 4, lease=8)), revision=5, cluster_id=1))
    cache.lease_ended(7)
    assert [key for key, _ in cache.with_prefix("")] == ["b"]
