"""The port `Members`: who may use the console, their sign-in links and their sessions."""

import pytest

from veltrix.domain import limits
from veltrix.ports.errors import Unavailable
from veltrix.ports.members import Member, Role, Session, SignIn

ADA = Member("mem_1", "acme", Role.OWNER, 1, "a1", b"sealed", ())
BO = Member("mem_2", "acme", Role.DOOR, 2, "b1", b"\x00", ("evt_1", "evt_2"))
ADA_ELSEWHERE = Member("mem_3", "other", Role.VIEWER, 3, "a1")


async def test_members_are_found_as_they_were_saved(members):
    """By id, organizer and address; saving again replaces."""
    it = members.it
    assert not await it.has_any()
    for each in (BO, ADA_ELSEWHERE, ADA):
        await it.save(each)
    assert await it.has_any()
    assert await it.member(BO.id) == BO
    assert await it.member("mem_9") is None
    assert await it.members("acme") == [ADA, BO]
    assert await it.by_address("a1") == [ADA, ADA_ELSEWHERE]
    await it.save(Member("mem_2", "acme", Role.MANAGER, 2))
    assert (await it.member("mem_2")).role is Role.MANAGER
    assert await it.by_address("") == [], "members without an address have none in common"


async def test_a_sign_in_link_works_once(members):
    """Of two who use it, one gets in."""
    link = SignIn("hash", ADA.id, 99)
    await members.it.add_sign_in(link)
    assert await members.it.sign_in("hash") == link
    assert [await members.it.use_sign_in("hash") for _ in range(2)] == [True, False]
    assert await members.it.sign_in("hash") is None


async def test_links_that_expired_long_ago_are_deleted(members):
    """A new link deletes them, so that they do not pile up."""
    kept_ms = limits.SIGN_INS_KEPT_S * 1000
    for link in (SignIn("old", ADA.id, 1), SignIn("kept", ADA.id, 2), SignIn("new", ADA.id, kept_ms + 2)):
        await members.it.add_sign_in(link)
    assert [await members.it.sign_in(each) is not None for each in ("old", "kept", "new")] == [0, 1, 1]


async def test_sessions_end_alone_or_with_their_member(members):
    """Removing a member ends all their sessions and links."""
    it = members.it
    for each in (ADA, BO):
        await it.save(each)
    sessions = [Session(f"s{number}", ADA.id, number, number, "Firefox") for number in range(3)]
    for each in (*sessions, Session("other", BO.id, 1, 1)):
        await it.add_session(each)
    await it.add_sign_in(SignIn("link", ADA.id, 99))
    await it.seen("s0", 50)
    assert [each.token for each in await it.sessions(ADA.id)] == ["s0", "s2", "s1"]
    assert [await it.end_session("s1") for _ in range(2)] == [True, False]
    assert [await it.remove(ADA.id) for _ in range(2)] == [True, False]
    assert await it.session("s0") is None
    assert await it.sign_in("link") is None
    assert await it.session("other") == Session("other", BO.id, 1, 1)


async def test_a_closed_store_of_members_says_so(members):
    """Closing twice is harmless; whoever asks gets `Unavailable`."""
    await members.it.close()
    await members.it.close()
    for asking in (members.it.member("a"), members.it.save(ADA), members.it.end_session("a")):
        with pytest.raises(Unavailable):
            await asking
