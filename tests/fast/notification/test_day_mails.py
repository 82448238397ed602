"""Reminders, calendar entries and the mails about one day of an event."""

import email
import email.policy
from datetime import UTC, datetime, timedelta

import icalendar

from tests.support.notification.stage import NOW_MS, Stage, event_spec, person_of, text
from veltrix.domain.commands import (
    Actor,
    AdoptRules,
    Approve,
    CancelDay,
    ExpireHold,
    MoveDay,
    RecordPayment,
    RefundDay,
    Remind,
)
from veltrix.domain.event import BankTransfer, Category, CheckInList, Day, PaymentTerms, PoolSpec, Waitlist
from veltrix.domain.limits import NEWEST_RULES

HOUR_MS = 3_600_000
TODAY = datetime.fromtimestamp(NOW_MS / 1000, UTC).replace(hour=18, minute=0, second=0, microsecond=0)


def times(days):
    start = TODAY + timedelta(days)
    return f"{start:%Y-%m-%dT%H:%M}", f"{start + timedelta(hours=2):%Y-%m-%dT%H:%M}"


async def a_course(offsets=(10, 17, 24, 31), **changes):
    stage = await Stage().begin()
    await stage.ask(AdoptRules(NEWEST_RULES), actor=Actor.SYSTEM)
    categories = Category("std", text("Course"), ("all",), 10_000), Category("free", text("Guest"), ("all",))
    spec = event_spec(time_zone="UTC", pools=(PoolSpec("all", 9),), categories=categories, **changes)
    days = [Day(f"day-{number}", *times(offset)) for number, offset in enumerate(offsets, 1)]
    return stage, await stage.event(spec.with_days(days))


async def new_mails(stage):
    """The recipient, subject, text and calendar entries of each mail since the last call."""
    known = len(stage.mails())
    await stage.publish()
    await stage.parts().run()
    mails = []
    for mail in stage.mails()[known:]:
        message = email.message_from_bytes(mail.content, policy=email.policy.default)
        files = [icalendar.Calendar.from_ical(part.get_content()) for part in message.iter_attachments()]
        entries = [entry for file in files for entry in file.events]
        body = " ".join(message.get_body(("plain",)).get_content().split())
        mails.append((message["to"].addresses[0].display_name, message["subject"], body, entries))
    return mails


async def reminders(stage, event, until_day):
    """Let the days pass, with a reminder whenever the ledger has one due: (day sent, day reminded of)."""
    sent = []
    while stage.clock.ms < NOW_MS + until_day * 24 * HOUR_MS:
        stage.clock.ms += HOUR_MS
        if any(due.remind for due in await stage.ledger.due(0, stage.clock.ms, 9, reminders=True)):
            await stage.ask(Remind(), event, actor=Actor.SYSTEM)
            today = datetime.fromtimestamp(stage.clock.ms / 1000, UTC).date()
            for *_, (entry,) in await new_mails(stage):
                sent.append(((today - TODAY.date()).days, (entry.start.date() - TODAY.date()).days))
    return sent


async def test_each_day_has_a_calendar_entry_that_follows_it():
    """The confirmation lists all days; later mails are about one."""
    stage, event = await a_course()
    await stage.register(event)
    ((_, _, body, entries),) = await new_mails(stage)
    assert "4 dates" in body
    assert len({entry.uid for entry in entries}) == 4
    await stage.ask(MoveDay("day-2", *times(18)), event)
    ((_, subject, body, (moved,)),) = await new_mails(stage)
    assert subject.startswith("New time for one date")
    assert "It was planned for" in body
    assert (moved.uid, moved.start) == (entries[1].uid, TODAY + timedelta(18))
    assert moved.sequence > entries[1].sequence
    await stage.ask(CancelDay("day-2"), event)
    ((_, subject, body, (cancelled,)),) = await new_mails(stage)
    assert "is cancelled" in subject
    assert "price" not in body
    assert (cancelled.uid, cancelled["status"]) == (moved.uid, "CANCELLED")
    assert cancelled.sequence > moved.sequence


async def test_reminders_follow_the_days():
    """The first day has all, a later one the last, a cancelled one none, and a moved one at its new time."""
    stage, event = await a_course(reminders=(168, 24))
    await stage.register(event)
    await stage.ask(CancelDay("day-2"), event)
    await stage.ask(MoveDay("day-3", *times(33)), event)
    await new_mails(stage)
    assert await reminders(stage, event, 35) == [(3, 10), (9, 10), (30, 31), (32, 33)]


async def test_a_missed_reminder_does_not_hold_up_later_ones():
    """Nor is it sent late."""
    stage, event = await a_course()
    await stage.register(event)
    await new_mails(stage)
    stage.clock.ms += 12 * 24 * HOUR_MS
    assert await reminders(stage, event, 18) == [(16, 17)]


async def test_a_day_concerns_only_tickets_that_its_list_admits():
    """The organizer's list with the day's key says which."""
    stage, event = await a_course(check_in_lists=(CheckInList("day-2", text("Workshop"), ("std",)),))
    await stage.register(event)
    await stage.register(event, "Bo", "free")
    await new_mails(stage)
    await stage.ask(CancelDay("day-2"), event)
    assert [name for name, *_ in await new_mails(stage)] == ["Ada"]


async def test_a_refund_is_in_the_one_mail_about_the_day():
    """Whether the notices are planned before or after the prices are lowered."""
    stage, event = await a_course(
        payment=PaymentTerms(transfer=BankTransfer("Club", "DE02120300000000202051", 7))
    )
    ada, bo = await stage.register(event), await stage.register(event, "Bo")
    await stage.register(event, "Cy", "free")
    await stage.ask(RecordPayment(ada.id, person_of("Ada"), 10_000), event)
    await new_mails(stage)
    await stage.ask(CancelDay("day-2", refund=True), event)
    await stage.ask(RefundDay(ada.id, "day-2"), event, actor=Actor.SYSTEM)
    mails = await new_mails(stage)
    for registration in ada, bo:
        await stage.ask(RefundDay(registration.id, "day-2"), event, actor=Actor.SYSTEM)
    mails += await new_mails(stage)
    bodies = {name: body for name, _, body, _ in mails}
    assert len(mails) == len(bodies) == 3
    assert "To be refunded: €25" in bodies["Ada"]
    assert "bank details" in bodies["Ada"]
    assert "To pay: €75" in bodies["Bo"]
    assert "€" not in bodies["Cy"]


async def test_a_late_payment_gets_the_refunds_that_its_expired_hold_has_missed():
    """The job passes over expired registrations, and their buyers have paid for all days."""
    stage, event = await a_course(
        payment=PaymentTerms(transfer=BankTransfer("Club", "DE02120300000000202051", 7))
    )
    ada = await stage.register(event)
    stage.clock.ms += 8 * 24 * HOUR_MS
    await stage.ask(ExpireHold(ada.id, ada.hold_number), event, actor=Actor.SYSTEM)
    for day in "day-2", "day-3":
        await stage.ask(CancelDay(day, refund=True), event)
    await new_mails(stage)
    await stage.ask(RecordPayment(ada.id, person_of("Ada"), 10_000), event)
    ((_, _, body, _),) = await new_mails(stage)
    assert "To be refunded: €50" in body
    await stage.ask(RefundDay(ada.id, "day-2"), event, actor=Actor.SYSTEM)
    assert (await stage.ledger.registration(ada.id)).total_minor() == 5_000


async def test_an_applicant_who_joins_the_waitlist_meanwhile_hears_of_a_moved_day():
    """The approval renews their arrival before the notices are planned."""
    stage, event = await a_course(needs_approval=True, waitlist=Waitlist(5))
    for number in range(9):
        await stage.ask(Approve((await stage.register(event, f"Pupil{number}")).id), event)
    ada = await stage.register(event)
    await new_mails(stage)
    await stage.ask(MoveDay("day-2", *times(18)), event)
    await stage.ask(Approve(ada.id), event)
    assert (await stage.ledger.registration(ada.id)).status == "waitlisted"
    subjects = [subject for name, subject, *_ in await new_mails(stage) if name == "Ada"]
    assert sum(subject.startswith("New time for one date") for subject in subjects) == 1
