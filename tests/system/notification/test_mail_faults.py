"""Notices through a real mail server that fails: each gets a final status, and duplicates are accounted
for."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from email import message_from_bytes

import pytest

from tests.support.notification.mail_faults import in_time, mailing
from tests.support.notification.mail_server import MailServer
from tests.support.notification.stage import Stage, event_spec
from veltrix.domain.event import PoolSpec
from veltrix.ports.notification.notices import NoticeStatus


def arrived(server: MailServer) -> Counter[str]:
    """How often each notice arrived, by Message-ID."""
    return Counter(str(message_from_bytes(mail[2])["Message-ID"]) for mail in server.accepted)


async def ends(stage: Stage) -> list[NoticeStatus]:
    """The status of every notice of the ledger's registrations."""
    ids = {fact.fact.registration.id: None for fact in stage.facts if fact.fact.registration is not None}
    return [status for each in ids for _, status, _, _ in await stage.notices.of_registration(each)]


@pytest.mark.parametrize(
    ("step", "answer"),
    [
        ("RCPT", "450 4.7.1 greylisted, try again in 300 seconds"),
        ("RCPT", "451 4.7.1 too fast"),
        ("RCPT", "452 4.5.3 too many"),
        ("MAIL", "421 4.7.0 slow down"),
        ("MAIL", "550 5.7.1 not your sender"),
        ("DATA", "451 4.3.0 later"),
    ],
)
async def test_what_passes_is_waited_for(stores, step, answer):
    """Greylisting, throttling, a server that is busy or does not know us delay mails; each arrives once."""
    server = MailServer(answers={step: answer})
    async with mailing(server, stores) as (stage, parts, _):
        event = await stage.event()
        for name in ("Ada", "Bob", "Cyd"):
            await stage.register(event, name)
        await stage.publish()
        await parts.run()
        assert set(await ends(stage)) == {NoticeStatus.PENDING}
        server.answers.clear()
        await in_time(stage, parts)
        assert await ends(stage) == [NoticeStatus.ACCEPTED] * 3
        assert list(arrived(server).values()) == [1, 1, 1]


@pytest.mark.parametrize(("how", "times"), [("drop", 2), ("hang", 1)])
async def test_doubles_are_never_more_than_what_was_unknown(stores, how, times):
    """A server that keeps a mail and dies before it says so, or hangs and keeps none: both are unknown, and
    are tried again under the same id; each mail arrives at most once more than it was unknown."""
    server = MailServer()
    async with mailing(server, stores, timeout_s=0.3) as (stage, parts, _):
        event = await stage.event()
        for name in ("Ada", "Bob"):
            await stage.register(event, name)
        await stage.publish()
        setattr(server, how, "DATA")
        await parts.run()
        assert await ends(stage) == [NoticeStatus.UNKNOWN] * 2
        setattr(server, how, "")
        server.release.set()
        await in_time(stage, parts)
        assert await ends(stage) == [NoticeStatus.ACCEPTED] * 2
        assert list(arrived(server).values()) == [times, times]
        assert len({mail[2] for mail in server.accepted}) == 2


async def test_many_mails_through_a_server_that_fails_now_and_then(stores):
    """Every tenth mail is met by another fault: in the end one row a notice, and every one accepted."""
    server = MailServer()
    faults = ["", "", "", "drop", "", "", "421 4.3.2 bye", "", "451 4.7.1 slow", ""]
    turns = iter(range(10_000))
    say = server._say

    async def failing(step, smtp):
        fault = faults[next(turns) % len(faults)] if step == "DATA" and len(server.accepted) < 40 else ""
        server.drop = step if fault == "drop" else ""
        if fault and fault != "drop":
            return fault
        return await say(step, smtp)

    server._say = failing  # type: ignore[method-assign]  # the server's own answers, but for some
    async with mailing(server, stores, connections=3) as (stage, parts, _):
        event = await stage.event(with_room(60))
        for number in range(60):
            await stage.register(event, f"P{number}")
        await stage.publish()
        await parts.run()
        await in_time(stage, parts)
        assert Counter(await ends(stage)) == {NoticeStatus.ACCEPTED: 60}
        assert len(arrived(server)) == 60


def with_room(seats: int):
    """The stage's event with room for so many."""
    return replace(event_spec(), pools=(PoolSpec("main", seats),))
