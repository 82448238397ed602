"""The key cache is correct in whatever order updates arrive."""

from __future__ import annotations

from veltrix.adapters.etcd import rpc_pb2 as rpc
from veltrix.adapters.etcd.client import Entry, Listing
from veltrix.adapters.etcd.follower import Change
from veltrix.adapters.etcd.key_cache import KeyCache


def entry(key: str, created: int, changed: int | None = None, lease: int = 7) -> Entry:
    """A key."""
    return Entry(key, b"me", created, changed or created, lease)


def told(key: str, revision: int, *, deleted: bool = False) -> Change:
    """A change as the watch tells it."""
    kind = rpc.Event.DELETE if deleted else rpc.Event.PUT
    kv = rpc.KeyValue(key=key.encode(), create_revision=revision, mod_revision=revision, value=b"other")
    return Change(rpc.Event(type=kind, kv=kv))


def test_what_is_older_than_what_is_known_changes_nothing():
    """A watch that tells late of a predecessor's end does not take away what was won since."""
    cache = KeyCache()
    cache.stands(entry("a", 10))
    cache.changed(told("a", 9, deleted=True))
    cache.changed(told("a", 8))
    assert cache.get("a") == entry("a", 10)
    cache.gone("a", 11)
    cache.changed(told("a", 10))
    assert cache.get("a") is None
    cache.changed(told("a", 12))
    assert cache.get("a") is not None


def test_a_listing_says_what_is_not_there():
    """Keys that a listing lacks are gone, unless they are newer than it."""
    cache = KeyCache()
    cache.listed(Listing((entry("a", 3), entry("b", 4)), 5, 1))
    cache.stands(entry("c", 9))
    cache.listed(Listing((entry("b", 4),), 8, 1))
    assert [key for key, _ in cache.below("")] == ["b", "c"]


def test_an_etcd_that_went_back_in_time_is_believed():
    """After a restore, or in front of another cluster, what was known counts for nothing."""
    for listing in (Listing((entry("a", 2),), 3, 1), Listing((entry("a", 2),), 90, 2)):
        cache = KeyCache()
        cache.listed(Listing((entry("a", 50), entry("b", 60)), 80, 1))
        cache.gone("a", 70)
        cache.listed(listing)
        assert dict(cache.below("")) == {"a": entry("a", 2)}


def test_a_lease_takes_its_keys_with_it():
    """When etcd says that a lease is gone its keys are, and no others."""
    cache = KeyCache()
    cache.listed(Listing((entry("a", 3, lease=7), entry("b", 4, lease=8)), 5, 1))
    cache.lease_ended(7)
    assert [key for key, _ in cache.below("")] == ["b"]
