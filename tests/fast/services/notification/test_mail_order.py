"""Tests that the mails about one order are sent chronologically, whichever process sends them.

Most mails start as a fact, which is published, planned as a notice (queued mail) and then dispatched. A
direct mail is queued already rendered, so it could overtake them. Its `thread` names the order whose mails it
must wait for.
"""

from __future__ import annotations

from dataclasses import replace

from tests.support.conformance import notice_examples
from tests.support.notification.harness import ORGANIZER, NotificationHarness
from veltrix.adapters.memory import MemoryMailbox, MemoryNotificationSettings
from veltrix.domain import limits
from veltrix.domain.commands import Cancel, CancelEvent
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.money.orders import order_of
from veltrix.domain.notices import thread_of
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.channel import Attempt, Mail, SendOutcome
from veltrix.ports.notification.notices import ClaimedNotice, NoticeFilter, NoticeStatus
from veltrix.services.notification.admin_actions import AdminActionRunner
from veltrix.services.notification.dispatcher import MAIL_ORDER_POLL_MS
from veltrix.services.notification.stores import NotificationStores


class GreylistingMailbox(MemoryMailbox):
    """A mailbox that defers the first mail."""

    has_deferred = False

    async def send(self, mail: Mail) -> Attempt:
        if self.has_deferred:
            return await super().send(mail)
        self.has_deferred = True
        return Attempt(SendOutcome.NOT_SENT, "try again later", own_fault=True, code=451)


async def test_a_cancellation_waits_for_the_deferred_confirmation():
    harness = await NotificationHarness(mailbox=GreylistingMailbox()).begin()
    event = await harness.event()
    registration = await harness.register(event)
    await harness.submit(Cancel(registration.id), event)
    await harness.publish()
    for process in (harness.new_process(), harness.new_process()):
        await process.run()
    assert harness.mails() == []
    harness.clock.ms += 10_000
    for process in (harness.new_process(), harness.new_process()):
        await process.run()
    planned = [notice.id for notice, *_ in await harness.notices.of_registration(registration.id)]
    assert len(planned) == 2 and list(harness.mailbox.sent) == planned


async def test_a_held_mail_is_dropped_if_a_later_one_has_overtaken_it():
    """A held mail waits for an operator's release.

    The confirmation must not arrive after the cancellation.
    """
    harness = await NotificationHarness().begin()
    event = await harness.event()
    process = harness.new_process()
    cancelled, kept = await harness.register(event), await harness.register(event, "Bo")
    await harness.publish()
    await process.plan()
    assert await harness.notices.hold(partition=0, upto_seq=await harness.notices.position(0)) == 2
    harness.clock.ms += 10_000
    await harness.submit(Cancel(cancelled.id), event)
    await harness.publish()
    await process.run()
    await harness.notices.release(send=True)
    await process.run()
    assert [
        (notice.kind, status.value)
        for registration in (cancelled, kept)
        for notice, status, *_ in await harness.notices.of_registration(registration.id)
    ] == [("confirmed", "suppressed"), ("cancelled", "accepted"), ("confirmed", "accepted")]


async def plan_direct_mail_before_confirmation():
    """Plan a direct mail while the order's earlier confirmation is neither published nor planned."""
    harness = await NotificationHarness().begin()
    actions = MemoryNotificationSettings()
    process = harness.new_process(
        NotificationStores(
            actions, harness.notices, harness.notices, webhook_transport=None, secret_key=b"k" * 32
        )
    )
    registration = await harness.register(await harness.event())
    harness.clock.ms += 1_000
    thread = NoticeFilter(registration=thread_of(order_of(registration)))
    await actions.add_action(
        AdminAction(AdminActionKind.DIRECT_MAIL, ORGANIZER, harness.clock.ms, thread, NoticeKind.LETTER)
    )
    await AdminActionRunner(
        actions, harness.notices, process.dispatcher.clock, lambda: None, ("email",)
    ).step()
    return harness, process


async def is_direct_mail_pending(harness: NotificationHarness) -> bool:
    [direct] = await harness.notices.search(NoticeFilter(kind=NoticeKind.LETTER), before=None, limit=2)
    return direct.status is NoticeStatus.PENDING


async def test_a_direct_mail_waits_until_earlier_facts_are_planned_and_sent():
    harness, process = await plan_direct_mail_before_confirmation()
    await process.dispatch()
    assert await is_direct_mail_pending(harness)
    await harness.publish()
    await process.plan()
    harness.clock.ms += MAIL_ORDER_POLL_MS
    await process.dispatch()
    confirmation, direct = sorted(
        await harness.notices.search(NoticeFilter(), before=None, limit=3),
        key=lambda delivery: delivery.notice.created_ms,
    )
    assert confirmation.status is NoticeStatus.ACCEPTED and direct.notice.thread
    assert not await is_direct_mail_pending(harness)


async def test_direct_mail_stops_waiting_if_the_earlier_fact_is_never_planned():
    harness, process = await plan_direct_mail_before_confirmation()
    for _ in range(limits.MAIL_ORDER_CLAIMS_MAX + 1):
        harness.clock.ms += MAIL_ORDER_POLL_MS
        await process.dispatch()
    assert not await is_direct_mail_pending(harness)


async def test_an_unfinished_announcement_delays_only_its_organizers_mails():
    harness = await NotificationHarness().begin()
    await harness.submit(CancelEvent(), await harness.event())
    await harness.publish()
    process = harness.new_process()
    process.planner.sweep()
    assert await process.planner.step()
    harness.clock.ms += 10_000
    horizon = process.dispatcher.horizon
    await horizon.refresh()
    mail = replace(notice_examples.notice(1, "ada"), thread="order", created_ms=harness.clock.ms)
    assert horizon.is_early(ClaimedNotice(replace(mail, organizer=ORGANIZER), 1, 1))
    assert not horizon.is_early(ClaimedNotice(replace(mail, organizer="other"), 1, 1))
