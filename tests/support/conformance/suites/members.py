"""Conformance tests for `Members`, the store of console users, their sign-in links and their sessions.

A member's `address` is a hash of the e-mail address, and `sealed` is the encrypted profile.
"""

import pytest

from veltrix.domain import limits
from veltrix.ports.errors import Unavailable
from veltrix.ports.members import Member, Role, Session, SignIn

ADA = Member("mem_1", "acme", Role.OWNER, created_ms=1, address="a1", sealed=b"sealed", events=())
BO = Member("mem_2", "acme", Role.DOOR, created_ms=2, address="b1", sealed=b"\x00", events=("evt_1", "evt_2"))
ADA_ELSEWHERE = Member("mem_3", "other", Role.VIEWER, created_ms=3, address="a1")


async def test_saved_members_are_found_by_id_organizer_and_address(members):
    store = members.adapter
    assert not await store.has_any()
    for member in (BO, ADA_ELSEWHERE, ADA):
        await store.save(member)
    assert await store.has_any()
    assert await store.member(BO.id) == BO
    assert await store.member("mem_9") is None
    assert await store.members("acme") == [ADA, BO]
    assert await store.by_address("a1") == [ADA, ADA_ELSEWHERE]
    await store.save(Member("mem_2", "acme", Role.MANAGER, created_ms=2))
    assert (await store.member("mem_2")).role is Role.MANAGER
    assert await store.by_address(address="") == [], "an empty address must match no member"


async def test_organizers_and_tokens_are_listed_for_a_restore(members):
    store = members.adapter
    for member in (ADA, BO, ADA_ELSEWHERE):
        await store.save(member)
    await store.add_sign_in(SignIn("link", ADA.id, expires_ms=99))
    await store.add_session(Session("session", BO.id, created_ms=1, seen_ms=1))
    assert await store.organizers() == {"acme", "other"}
    assert await store.tokens() == {"link", "session"}


async def test_a_sign_in_link_works_once(members):
    link = SignIn("hash", ADA.id, expires_ms=99)
    await members.adapter.add_sign_in(link)
    assert await members.adapter.sign_in("hash") == link
    assert [await members.adapter.use_sign_in("hash") for _ in range(2)] == [True, False]
    assert await members.adapter.sign_in("hash") is None


async def test_adding_a_sign_in_link_deletes_long_expired_links(members):
    kept_ms = limits.SIGN_INS_KEPT_S * 1000
    for link in (
        SignIn("old", ADA.id, expires_ms=1),
        SignIn("kept", ADA.id, expires_ms=2),
        SignIn("new", ADA.id, kept_ms + 2),
    ):
        await members.adapter.add_sign_in(link)
    assert [await members.adapter.sign_in(token) is not None for token in ("old", "kept", "new")] == [
        False,
        True,
        True,
    ]


async def test_sessions_end_individually_or_when_their_member_is_removed(members):
    store = members.adapter
    for record in (ADA, BO):
        await store.save(record)
    sessions = [Session(f"s{number}", ADA.id, number, number, "Firefox") for number in range(3)]
    for record in (*sessions, Session("other", BO.id, created_ms=1, seen_ms=1)):
        await store.add_session(record)
    await store.add_sign_in(SignIn("link", ADA.id, expires_ms=99))
    await store.seen("s0", seen_ms=50)
    assert [session.token for session in await store.sessions(ADA.id)] == ["s0", "s2", "s1"]
    assert [await store.end_session("s1") for _ in range(2)] == [True, False]
    assert [await store.remove(ADA.id) for _ in range(2)] == [True, False]
    assert await store.session("s0") is None
    assert await store.sign_in("link") is None
    assert await store.session("other") == Session("other", BO.id, created_ms=1, seen_ms=1)


async def test_closed_member_store_raises_unavailable(members):
    await members.adapter.close()
    await members.adapter.close()
    for call in (members.adapter.member("a"), members.adapter.save(ADA), members.adapter.end_session("a")):
        with pytest.raises(Unavailable):
            await call
