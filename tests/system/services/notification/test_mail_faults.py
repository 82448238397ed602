"""Tests that every queued mail (notice) gets through a failing SMTP server, with few duplicates.

`harness.publish` hands the new registrations to the notification service, and `service.run` queues their
mails and attempts to send them.
"""

from __future__ import annotations

from collections import Counter
from email import message_from_bytes

import pytest

from tests.support.notification.harness import NotificationHarness, event_spec
from tests.support.notification.mail_faults import mailing, run_retries
from tests.support.notification.mail_server import MailServer
from veltrix.domain.events.event import PoolSpec
from veltrix.domain.values import replace
from veltrix.ports.notification.notices import NoticeStatus


def arrival_counts(server: MailServer) -> Counter[str]:
    """Return how often each Message-ID arrived."""
    return Counter(str(message_from_bytes(content)["Message-ID"]) for _, _, content, _ in server.accepted)


async def notice_statuses(harness: NotificationHarness) -> list[NoticeStatus]:
    """Return the status of every notice of the ledger's registrations."""
    ids = {entry.fact.registration.id: None for entry in harness.facts if entry.fact.registration is not None}
    return [
        status
        for registration in ids
        for _, status, _, _ in await harness.notices.of_registration(registration)
    ]


@pytest.mark.parametrize(
    ("step", "reply"),
    [
        ("RCPT", "450 4.7.1 greylisted, try again in 300 seconds"),
        ("RCPT", "451 4.7.1 too fast"),
        ("RCPT", "452 4.5.3 too many"),
        ("MAIL", "421 4.7.0 slow down"),
        ("MAIL", "550 5.7.1 not your sender"),
        ("DATA", "451 4.3.0 later"),
    ],
)
async def test_mails_arrive_once_after_a_temporary_smtp_refusal(stores, step, reply):
    server = MailServer(answers={step: reply})
    async with mailing(server, stores) as (harness, service, _):
        event = await harness.event()
        for name in ("Ada", "Bob", "Cyd"):
            await harness.register(event, name)
        await harness.publish()
        await service.run()
        assert set(await notice_statuses(harness)) == {NoticeStatus.PENDING}
        server.answers.clear()
        await run_retries(harness, service)
        assert await notice_statuses(harness) == [NoticeStatus.ACCEPTED] * 3
        assert list(arrival_counts(server).values()) == [1, 1, 1]


@pytest.mark.parametrize(("fault", "times"), [("drop", 2), ("hang", 1)])
@pytest.mark.usefixtures("idle_time")
async def test_mail_with_an_unknown_outcome_is_retried_with_the_same_message_id(stores, fault, times):
    """A server that drops the connection has stored the mail, so it arrives twice. One that hangs has not."""
    server = MailServer()
    async with mailing(server, stores, timeout_s=0.3) as (harness, service, _):
        event = await harness.event()
        for name in ("Ada", "Bob"):
            await harness.register(event, name)
        await harness.publish()
        setattr(server, fault, "DATA")
        await service.run()
        assert await notice_statuses(harness) == [NoticeStatus.UNKNOWN] * 2
        setattr(server, fault, "")
        server.release.set()
        await run_retries(harness, service)
        assert await notice_statuses(harness) == [NoticeStatus.ACCEPTED] * 2
        assert list(arrival_counts(server).values()) == [times, times]
        assert len({content for _, _, content, _ in server.accepted}) == 2


async def test_all_mails_are_accepted_despite_intermittent_faults(stores):
    server = MailServer()
    faults = ["", "", "", "drop", "", "", "421 4.3.2 bye", "", "451 4.7.1 slow", ""]
    attempt_numbers = iter(range(10_000))
    real_reply = server._reply_to

    async def reply_with_faults(step, smtp):
        fault = (
            faults[next(attempt_numbers) % len(faults)]
            if step == "DATA" and len(server.accepted) < 40
            else ""
        )
        server.drop = step if fault == "drop" else ""
        if fault and fault != "drop":
            return fault
        return await real_reply(step, smtp)

    server._reply_to = reply_with_faults  # type: ignore[method-assign]  # injects the faults
    async with mailing(server, stores, connections=3) as (harness, service, _):
        event = await harness.event(event_with_capacity(60))
        for number in range(60):
            await harness.register(event, f"P{number}")
        await harness.publish()
        await service.run()
        await run_retries(harness, service)
        assert Counter(await notice_statuses(harness)) == {NoticeStatus.ACCEPTED: 60}
        assert len(arrival_counts(server)) == 60


def event_with_capacity(seats: int):
    return replace(event_spec(), pools=(PoolSpec("main", seats),))
