"""Tests who counts as a member of a list."""

from datetime import date

import pytest

from tests.support.platform import Platform
from veltrix.features.memberships.store import Match, Membership, MembershipList

TODAY, SUMMER = date(2027, 1, 13), date(2027, 7, 1)


@pytest.fixture
async def store():
    store = Platform().service.foundation.stores.memberships
    await store.save("acme", MembershipList("mls_1", "Club", ("uni.example.org",)))
    family = [
        Membership("msp_1", "Pierre"),
        Membership("msp_2", "Marie", last_day=TODAY),
        Membership("msp_3", "Irène", ended_ms=1),
    ]
    await store.add("acme", "mls_1", "curie@example.org", family)
    return store


@pytest.mark.parametrize(
    ("email", "days", "expected"),
    [
        ("Curie@Example.org", [TODAY], Match(2, "curie@example.org")),
        ("curie@example.org", [TODAY, SUMMER], Match(1, "curie@example.org")),
        ("curie+friend@example.org", [TODAY], Match(0, "curie+friend@example.org")),
        ("ada+second@uni.example.org", [SUMMER], Match(1, "ada@uni.example.org")),
        ("ada@other-uni.example.org", [TODAY], Match(0, "ada@other-uni.example.org")),
        ("no address", [TODAY], Match(0, "no address")),
    ],
)
async def test_an_address_matches_its_current_memberships_or_a_domain(store, email, days, expected):
    assert await store.match("acme", "mls_1", email, days) == expected


async def test_another_organization_does_not_see_the_list(store):
    assert await store.lists("other") == []
    assert (await store.match("other", "mls_1", "curie@example.org", [TODAY])).memberships == 0


async def test_deleting_a_list_deletes_its_memberships(store):
    await store.delete("acme", "mls_1")
    assert await store.lists("acme") == []
    assert await store.households.read("acme", "mls_1") == {}
