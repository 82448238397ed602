"""Tests how followers are stored, walked and removed."""

import pytest

from tests.support.platform import Platform
from veltrix.features.followers.store import Consent

CONSENT = Consent("en", "Send me news.", 1)
ADDRESSES = [f"reader{number}@example.org" for number in range(600)]


@pytest.fixture
async def store():
    store = Platform().service.foundation.stores.followers
    for email in ADDRESSES:
        await store.save("acme", email, CONSENT)
    return store


async def test_a_walk_meets_each_follower_once_although_those_before_the_cursor_leave(store):
    met, after = [], ""
    while page := await store.page("acme", after, 7):
        assert len(page) <= 7
        met += [follower.email for follower in page]
        after = page[-1].address_hash
        await store.remove_by_hash("acme", after)
    assert sorted(met) == sorted(ADDRESSES)
    assert await store.count("acme") == 600 - 86


async def test_a_follower_belongs_to_one_organization(store):
    assert await store.page("other", "", 10) == []
    await store.remove("other", ADDRESSES[0])
    assert await store.get("acme", ADDRESSES[0]) == CONSENT
    await store.remove("acme", ADDRESSES[0])
    assert await store.get("acme", ADDRESSES[0]) is None
