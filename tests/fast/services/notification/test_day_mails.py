"""Tests for the mails, reminders, calendar entries and refunds of multi-day events (courses).

`NotificationHarness` runs real commands in memory. By default, Ada registers for a four-day course at €100,
so each day is worth €25; `_minor` amounts are cents. When a day is cancelled with a refund, a background job
submits `RefundDay` for each registration, which these tests do directly. `addon_to=()` makes a ticket type an
add-on to any ticket. `Move` changes a ticket's type or slot.
"""

from __future__ import annotations

import email
import email.policy
import re
from datetime import UTC, datetime, timedelta

import icalendar
import pytest

from tests.support.notification.harness import NOW_MS, NotificationHarness, event_spec, person_of, text
from veltrix.domain.accounts.account import MoneySource, RefundStatus
from veltrix.domain.commands import (
    Actor,
    Approve,
    BeginRefund,
    Cancel,
    CancelDay,
    CancelEvent,
    ChangeEvent,
    ChooseAddOn,
    EndRefund,
    EndTicket,
    ExpireHold,
    Move,
    MoveDay,
    RecordPayment,
    RefundDay,
    Remind,
    ReturnMoney,
)
from veltrix.domain.events.event import (
    BankTransfer,
    CheckInList,
    Day,
    OnlinePayment,
    PaymentTerms,
    PoolSpec,
    RefundStep,
    TicketType,
    Waitlist,
)
from veltrix.domain.events.programme import ProgrammeItem, SlotRow
from veltrix.domain.money.returns import ReturnedBy
from veltrix.domain.statement import statement_of
from veltrix.domain.values import replace
from veltrix.formats.encoding.public_facts import is_public
from veltrix.formats.formatting.formatter import Formatter
from veltrix.pages.site.common.payment_view import describe_cancellation, preview_cancellation

pytestmark = pytest.mark.extended

PAY_BY_TRANSFER = PaymentTerms(transfer=BankTransfer("Club", "DE02120300000000202051", days=7))
PAY_AT_DOOR = PaymentTerms(at_door=True)
HALF_REFUND_POLICY = (RefundStep(hours=1, percent=50),)
HOUR_MS = 3_600_000
TODAY = datetime.fromtimestamp(NOW_MS / 1000, UTC).replace(hour=18, minute=0, second=0, microsecond=0)


def evening_times(days):
    """Return the start (18:00) and end (20:00) of the evening that is `days` days from today."""
    start = TODAY + timedelta(days)
    return f"{start:%Y-%m-%dT%H:%M}", f"{start + timedelta(hours=2):%Y-%m-%dT%H:%M}"


async def create_course(offsets=(10, 17, 24, 31), **changes):
    """Return a harness and the id of a course with nine seats, whose days are `offsets` days from today."""
    harness = await NotificationHarness().begin()
    ticket_types = (
        TicketType("std", text("Course"), ("all",), price_minor=10_000),
        TicketType("free", text("Guest"), ("all",)),
        TicketType("cheap", text("Reduced"), ("all",), price_minor=6_000),
    )
    spec = event_spec(
        time_zone="UTC", pools=(PoolSpec("all", capacity=9),), ticket_types=ticket_types, **changes
    )
    days = [Day(f"day-{number}", *evening_times(offset)) for number, offset in enumerate(offsets, 1)]
    return harness, await harness.event(spec.with_days(days))


async def new_mails(harness):
    """Send pending mails, and return the recipient, subject, text and calendar entries of each."""
    sent_before = len(harness.mails())
    await harness.publish()
    await harness.new_process().run()
    mails = []
    for mail in harness.mails()[sent_before:]:
        message = email.message_from_bytes(mail.content, policy=email.policy.default)
        files = [icalendar.Calendar.from_ical(part.get_content()) for part in message.iter_attachments()]
        entries = [entry for file in files for entry in file.events]
        body = " ".join(message.get_body(("plain",)).get_content().split())
        mails.append((message["to"].addresses[0].display_name, message["subject"], body, entries))
    return mails


async def run_reminders_until(harness, event, until_day):
    """Advance the clock hourly, and return a (day sent, event day) pair for each reminder."""
    sent = []
    while harness.clock.ms < NOW_MS + until_day * 24 * HOUR_MS:
        harness.clock.ms += HOUR_MS
        if any(
            due.remind for due in await harness.ledger.due(partition=0, before_ms=harness.clock.ms, limit=9)
        ):
            await harness.submit(Remind(), event, actor=Actor.SYSTEM)
            today = datetime.fromtimestamp(harness.clock.ms / 1000, UTC).date()
            for *_, (entry,) in await new_mails(harness):
                sent.append(((today - TODAY.date()).days, (entry.start.date() - TODAY.date()).days))
    return sent


async def test_each_days_calendar_entry_is_updated_when_it_is_moved_or_cancelled():
    harness, event = await create_course()
    await harness.register(event)
    ((_, _, body, entries),) = await new_mails(harness)
    assert "4 dates" in body
    assert len({entry.uid for entry in entries}) == 4
    await harness.submit(MoveDay("day-2", *evening_times(18)), event)
    ((_, subject, body, (moved,)),) = await new_mails(harness)
    assert subject.startswith("New time for one date")
    assert "It was planned for" in body
    assert (moved.uid, moved.start) == (entries[1].uid, TODAY + timedelta(18))
    assert moved.sequence > entries[1].sequence
    await harness.submit(CancelDay("day-2"), event)
    ((_, subject, body, (cancelled,)),) = await new_mails(harness)
    assert "is cancelled" in subject
    assert "price" not in body
    assert (cancelled.uid, cancelled["status"]) == (moved.uid, "CANCELLED")
    assert cancelled.sequence > moved.sequence


async def test_reminders_follow_the_days():
    """The first day gets every reminder, later days only the last reminder, and cancelled days none."""
    harness, event = await create_course(reminders=(168, 24))
    await harness.register(event)
    await harness.submit(CancelDay("day-2"), event)
    await harness.submit(MoveDay("day-3", *evening_times(33)), event)
    await new_mails(harness)
    assert await run_reminders_until(harness, event, until_day=35) == [(3, 10), (9, 10), (30, 31), (32, 33)]


async def test_missed_reminder_is_skipped_and_later_ones_are_sent():
    harness, event = await create_course()
    await harness.register(event)
    await new_mails(harness)
    harness.clock.ms += 12 * 24 * HOUR_MS
    assert await run_reminders_until(harness, event, until_day=18) == [(16, 17)]


async def test_day_cancellation_is_mailed_only_to_tickets_on_its_check_in_list():
    harness, event = await create_course(check_in_lists=(CheckInList("day-2", text("Workshop"), ("std",)),))
    await harness.register(event)
    await harness.register(event, "Bo", "free")
    await new_mails(harness)
    await harness.submit(CancelDay("day-2"), event)
    assert [name for name, *_ in await new_mails(harness)] == ["Ada"]


async def test_day_cancellation_and_refund_share_one_mail():
    """Ada's price is reduced before the notices are planned, and Bo's afterwards."""
    harness, event = await create_course(
        payment=PaymentTerms(transfer=BankTransfer("Club", "DE02120300000000202051", days=7))
    )
    ada, bo = await harness.register(event), await harness.register(event, "Bo")
    await harness.register(event, "Cy", "free")
    await harness.submit(RecordPayment(ada.id, person_of("Ada"), amount_minor=10_000), event)
    await new_mails(harness)
    await harness.submit(CancelDay("day-2", refund=True), event)
    await harness.submit(RefundDay(ada.id, "day-2"), event, actor=Actor.SYSTEM)
    mails = await new_mails(harness)
    for registration in ada, bo:
        await harness.submit(RefundDay(registration.id, "day-2"), event, actor=Actor.SYSTEM)
    mails += await new_mails(harness)
    bodies = {name: body for name, _, body, _ in mails}
    assert len(mails) == len(bodies) == 3
    assert "To be refunded: €25" in bodies["Ada"]
    assert "bank details" in bodies["Ada"]
    assert "To pay: €75" in bodies["Bo"]
    assert "€" not in bodies["Cy"]


async def test_a_late_payment_gets_the_refunds_that_its_expired_hold_has_missed():
    """The refund job skips expired registrations, but a late payment covers all days."""
    harness, event = await create_course(
        payment=PaymentTerms(transfer=BankTransfer("Club", "DE02120300000000202051", days=7))
    )
    ada = await harness.register(event)
    harness.clock.ms += 8 * 24 * HOUR_MS
    await harness.submit(ExpireHold(ada.id, ada.hold_number), event, actor=Actor.SYSTEM)
    for day in "day-2", "day-3":
        await harness.submit(CancelDay(day, refund=True), event)
    await new_mails(harness)
    await harness.submit(RecordPayment(ada.id, person_of("Ada"), amount_minor=10_000), event)
    ((_, _, body, _),) = await new_mails(harness)
    assert "To be refunded: €50" in body
    await harness.submit(RefundDay(ada.id, "day-2"), event, actor=Actor.SYSTEM)
    assert (await harness.ledger.registration(ada.id)).total_minor() == 5_000


async def test_applicant_waitlisted_after_a_day_moved_is_notified_once():
    """The approval changes Ada's position in the order of arrival before the mails about the move are
    planned.
    """
    harness, event = await create_course(needs_approval=True, waitlist=Waitlist(size=5))
    for number in range(9):
        await harness.submit(Approve((await harness.register(event, f"Pupil{number}")).id), event)
    ada = await harness.register(event)
    await new_mails(harness)
    await harness.submit(MoveDay("day-2", *evening_times(18)), event)
    await harness.submit(Approve(ada.id), event)
    assert (await harness.ledger.registration(ada.id)).status == "waitlisted"
    subjects = [subject for name, subject, *_ in await new_mails(harness) if name == "Ada"]
    assert sum(subject.startswith("New time for one date") for subject in subjects) == 1


async def register_and_pay(harness, event, name="Ada", tickets=1):
    registration = await harness.register(event, name, *["std"] * tickets)
    await harness.submit(RecordPayment(registration.id, person_of(name), 10_000 * tickets), event)
    return registration


def latest_version(harness, registration):
    versions = (numbered.fact.registration for numbered in reversed(harness.facts))
    return next(version for version in versions if version and version.id == registration.id)


async def refund_day(harness, event, key, *registrations):
    """Cancel and refund a day as the job does, and return the new price of each registration's first
    ticket.
    """
    await harness.submit(CancelDay(key, refund=True), event)
    for registration in registrations:
        await harness.submit(RefundDay(registration.id, key), event, actor=Actor.SYSTEM)
    return [latest_version(harness, registration).items[0].price_minor for registration in registrations]


async def test_day_refund_is_the_days_share_of_the_price_at_purchase():
    """Days that were over, cancelled or not yet planned at the time of purchase are not part of the price.

    Ada bought five days at €20 each. Bo bought only days 3 and 4, at €50 each.
    """
    harness, event = await create_course((10, 17, 24, 31, 38), payment=PAY_AT_DOOR)
    ada = await harness.register(event)
    await harness.submit(CancelDay("day-5"), event)
    harness.clock.ms += 19 * 24 * HOUR_MS
    bo = await harness.register(event, "Bo")
    view = await harness.view(event)
    spec = view.spec.with_days([*view.spec.days, Day("extra", *evening_times(45))])
    await harness.submit(ChangeEvent(spec, view.version), event)
    assert await refund_day(harness, event, "day-1", ada, bo) == [8_000, 10_000]
    assert await refund_day(harness, event, "extra", ada, bo) == [8_000, 10_000]
    assert await refund_day(harness, event, "day-3", ada, bo) == [6_000, 5_000]


@pytest.mark.parametrize("tickets", [1, 2])
@pytest.mark.parametrize("actor", [Actor.REGISTRANT, Actor.ORGANIZER])
async def test_cancelling_before_or_after_the_refund_job_gives_the_same_totals(actor, tickets):
    harness, event = await create_course(payment=PAY_BY_TRANSFER, refund_steps=HALF_REFUND_POLICY)
    ada = await register_and_pay(harness, event, "Ada", tickets)
    bo = await register_and_pay(harness, event, "Bo", tickets)
    await refund_day(harness, event, "day-2", ada)
    view = await harness.view(event)
    preview = preview_cancellation(
        view, latest_version(harness, bo), bo.items[0], harness.clock.ms, ReturnedBy.CONTACT, {}
    )
    assert preview.fee_minor == 3_750  # half of the €75 that remain after the day's refund
    sums = []
    for registration in ada, bo:
        await harness.submit(Cancel(registration.id, registration.items[0].number), event, actor=actor)
        await harness.submit(RefundDay(registration.id, "day-2"), event, actor=Actor.SYSTEM)
        statement = statement_of(view, latest_version(harness, registration))
        sums.append((statement.total_minor, statement.owed_minor, statement.undecided_minor))
    assert sums[0] == sums[1]


@pytest.mark.parametrize("cancels_all", [False, True])
async def test_cancelling_before_the_refund_job_still_mails_the_full_day_refund(cancels_all):
    harness, event = await create_course(payment=PAY_BY_TRANSFER, refund_steps=HALF_REFUND_POLICY)
    ada = await register_and_pay(harness, event, tickets=2)
    await new_mails(harness)
    await harness.submit(CancelDay("day-2", refund=True), event)
    await harness.submit(Cancel(ada.id, None if cancels_all else ada.items[0].number), event)
    await harness.submit(RefundDay(ada.id, "day-2"), event, actor=Actor.SYSTEM)
    (_, _, about_day, _), _ = await new_mails(harness)
    assert "To be refunded: €50" in about_day


@pytest.mark.parametrize("paid_minor", [10_000, 7_000, 5_000])
@pytest.mark.parametrize("refund_steps", [HALF_REFUND_POLICY, ()])
@pytest.mark.parametrize("new_ticket_types", [("cheap",), ("free",), ("free", "cheap")])
async def test_changing_ticket_type_before_or_after_the_refund_job_costs_the_same(
    new_ticket_types, refund_steps, paid_minor
):
    harness, event = await create_course(payment=PAY_AT_DOOR, refund_steps=refund_steps, returning=True)
    ada, bo = await harness.register(event, "Ada"), await harness.register(event, "Bo")
    for registration, name in (ada, "Ada"), (bo, "Bo"):
        await harness.submit(RecordPayment(registration.id, person_of(name), paid_minor), event)
    await refund_day(harness, event, "day-2", ada)
    view = await harness.view(event)
    sums = []
    for registration in ada, bo:
        for ticket_type in new_ticket_types:
            move = Move(registration.id, registration.items[0].number, ticket_type)
            await harness.submit(move, event, actor=Actor.REGISTRANT)
        await harness.submit(RefundDay(registration.id, "day-2"), event, actor=Actor.SYSTEM)
        assert latest_version(harness, registration).items[0].ticket_type == new_ticket_types[-1]
        statement = statement_of(view, latest_version(harness, registration))
        sums.append((statement.total_minor, statement.owed_minor, statement.undecided_minor))
    assert sums[0] == sums[1]


async def test_a_mail_names_the_next_day_with_its_own_hours():
    harness, event = await create_course(payment=PAY_AT_DOOR)
    ada = await harness.register(event)
    await harness.submit(MoveDay("day-1", *(time.replace(":00", ":30") for time in evening_times(11))), event)
    await new_mails(harness)
    await harness.submit(Cancel(ada.id), event)
    ((_, _, body, _),) = await new_mails(harness)
    assert "18:30 to 20:30" in body and "18:00 to 20:00" not in body


async def test_an_approved_applicant_who_did_not_pay_is_asked_to_apply_again():
    harness, event = await create_course(payment=PAY_BY_TRANSFER, needs_approval=True)
    ada = await harness.register(event)
    await harness.submit(Approve(ada.id), event)
    await new_mails(harness)
    held = latest_version(harness, ada)
    harness.clock.ms = held.hold_deadline_ms + 1
    await harness.submit(ExpireHold(ada.id, held.hold_number), event, actor=Actor.SYSTEM)
    ((_, _, body, _),) = await new_mails(harness)
    assert "please apply again" in body


@pytest.mark.parametrize(("after_deadline_ms", "count"), [(-1, 1), (1, 0)])
async def test_nobody_is_asked_to_pay_by_a_time_that_has_passed(after_deadline_ms, count):
    """After an outage, the mail can be written before the reservation has expired."""
    harness, event = await create_course(payment=PaymentTerms(online=OnlinePayment()))
    ada = await harness.register(event)
    harness.clock.ms = ada.hold_deadline_ms + after_deadline_ms
    assert len(await new_mails(harness)) == count


async def test_day_refund_still_applies_after_changing_ticket_type():
    harness, event = await create_course(payment=PAY_AT_DOOR)
    ada = await harness.register(event)
    await refund_day(harness, event, "day-2", ada)
    for ticket_type in "free", "std":
        await harness.submit(Move(ada.id, ada.items[0].number, ticket_type), event)
    assert latest_version(harness, ada).items[0].price_minor == 7_500


async def test_mail_for_a_cancelled_course_shows_the_retained_share_and_no_fee():
    """One of four evenings took place."""
    harness, event = await create_course(payment=PAY_BY_TRANSFER)
    ada = await register_and_pay(harness, event)
    await new_mails(harness)
    harness.clock.ms += 12 * 24 * HOUR_MS
    await harness.submit(CancelEvent(), event)
    await harness.submit(ReturnMoney(ada.id, from_day="day-2"), event)
    bodies = " ".join(body for _, _, body, _ in await new_mails(harness))
    assert "Retained: €25" in bodies and "Fee" not in bodies and "dates left" not in bodies


async def test_pending_refund_appears_in_the_cancellation_preview_but_not_in_later_mails():
    harness, event = await create_course(
        payment=PAY_BY_TRANSFER, refund_steps=(RefundStep(24 * 30, percent=50),), returning=True
    )
    ada = await register_and_pay(harness, event)
    await refund_day(harness, event, "day-2", ada)
    await new_mails(harness)
    await harness.submit(CancelDay("day-3"), event)
    ((_, _, body, _),) = await new_mails(harness)
    assert "€" not in body and "refund" not in body
    view = await harness.view(event)
    now_ms = harness.clock.ms
    preview = preview_cancellation(
        view, latest_version(harness, ada), ada.items[0], now_ms, ReturnedBy.CONTACT, {}
    )
    description = " ".join(describe_cancellation(preview, "EUR", "", Formatter("en", now_ms)))
    assert "no further refund" in description and "€25" in description


async def test_a_confirmation_has_only_the_days_that_were_bought():
    harness, event = await create_course(check_in_lists=(CheckInList("day-3", text("Workshop"), ("std",)),))
    harness.clock.ms += 12 * 24 * HOUR_MS
    await harness.register(event, "Bo", "free")
    ((_, _, body, entries),) = await new_mails(harness)
    assert [f"{entry.start:%Y-%m-%dT%H:%M}" for entry in entries] == [
        evening_times(17)[0],
        evening_times(31)[0],
    ]
    assert "2 dates" in body


async def test_join_link_is_sent_after_payment_but_not_for_a_cancelled_day():
    link = "https://meet.example.org/room"
    harness, event = await create_course(payment=PAY_AT_DOOR, join_url=link)
    ada = await harness.register(event)
    ((_, _, body, entries),) = await new_mails(harness)
    assert link not in body + str([dict(entry) for entry in entries])
    await harness.submit(RecordPayment(ada.id, person_of("Ada"), amount_minor=10_000), event)
    ((_, _, body, _),) = await new_mails(harness)
    assert link in body
    await harness.submit(CancelDay("day-2"), event)
    ((_, _, body, _),) = await new_mails(harness)
    assert link not in body
    await harness.submit(Cancel(ada.id), event)
    ((_, _, body, _),) = await new_mails(harness)
    assert re.search(r"3 \w+ from .*, 18:00 to 20:00", body)


async def test_a_missed_reminder_is_not_published():
    """After 12 days, the first evening is over. After 4.9 more, the reminder for day 17 is still in time."""
    harness, event = await create_course()
    published = []
    for days in 12, 4.9:
        harness.clock.ms += round(days * 24 * HOUR_MS)
        (numbered,) = await harness.submit(Remind(), event, actor=Actor.SYSTEM)
        published.append(is_public(numbered.fact))
    assert published == [False, True]


@pytest.mark.parametrize(("early_ms", "mail_works"), [(60_000, True), (24 * HOUR_MS, False)])
async def test_two_reminders_never_arrive_together(early_ms, mail_works):
    """Either the first reminder is decided a minute before the second, or its mail is delayed until then."""
    harness, event = await create_course((10, 11), reminders=(48, 24))
    await harness.register(event)
    await new_mails(harness)
    harness.clock.ms = int((TODAY + timedelta(9)).timestamp()) * 1000 - early_ms
    await harness.submit(Remind(), event, actor=Actor.SYSTEM)
    mails = await new_mails(harness) if mail_works else []
    harness.clock.ms += early_ms
    await harness.submit(Remind(), event, actor=Actor.SYSTEM)
    assert len(mails + await new_mails(harness)) == 1


@pytest.mark.parametrize(("count", "instruction"), [(8, "open each"), (12, "import the")])
async def test_mails_about_several_days_explain_their_calendar_files(count, instruction):
    harness, event = await create_course(range(10, 10 + count))
    registration = await harness.register(event)
    ((*_, body, added),) = await new_mails(harness)
    assert f"To add the dates to your calendar, {instruction}" in body
    await harness.submit(MoveDay("day-2", *evening_times(40)), event)
    (_, _, body, _), *_ = await new_mails(harness)
    assert "calendar" not in body
    await harness.submit(Cancel(registration.id), event)
    ((*_, body, removed),) = await new_mails(harness)
    assert f"your calendar, {instruction}" in body
    assert "To add" not in body
    assert {entry.uid for entry in removed} == {entry.uid for entry in added}


async def test_volunteer_gets_mails_and_calendar_updates_only_for_their_shift():
    """Tickets 1 and 2 are Ada's and Bo's, and 3 is Ada's shift. "bar/1" is the first slot at the bar."""
    harness, event = await create_course()
    spec = (await harness.ledger.event(event)).event.spec
    ticket_types = (
        TicketType("crew", text("Crew"), ("all",), valid_days=()),
        TicketType("shift", text("Shift"), ("all",), addon_to=()),
    )

    async def set_programme(time="18:00", **slot_options):
        shifts = SlotRow(
            "bar",
            minutes=30,
            count=3,
            capacity=1,
            ticket_types=("shift",),
            place=text("Tent"),
            day="day-2",
            **slot_options,
        )
        item = ProgrammeItem(time, text("Bar"), slots=shifts)
        changed = replace(spec, ticket_types=spec.ticket_types + ticket_types, programme=(item,))
        await harness.submit(
            ChangeEvent(changed, (await harness.ledger.event(event)).event.version), event, actor=Actor.SYSTEM
        )

    await set_programme()
    ada = await harness.register(event, "Ada", "crew")
    await harness.register(event, "Bo", "crew")
    await new_mails(harness)
    await harness.submit(ChooseAddOn(ada.id, ticket_number=1, ticket_type="shift", slot="bar/1"), event)
    ((_, _, body, (booked,)),) = await new_mails(harness)
    assert "18:00 to 18:30, Tent)" in body
    await harness.submit(Move(ada.id, ticket_number=3, ticket_type="shift", slot="bar/2"), event)
    ((*_, (swapped,)),) = await new_mails(harness)
    await set_programme("18:10")
    ((name, subject, _, (moved,)),) = await new_mails(harness)
    assert (name, subject.partition(":")[0]) == ("Ada", "New time or place")
    assert await run_reminders_until(harness, event, until_day=17) == [(16, 17)]
    await set_programme("18:10", closed=(2,))
    await harness.submit(Cancel(ada.id, ticket_number=3), event, actor=Actor.SYSTEM)
    ((_, _, body, (ended,)),) = await new_mails(harness)
    assert "has cancelled this time slot. Please choose another time" in body
    assert [(entry["uid"], entry.start.minute, entry["status"]) for entry in (swapped, moved, ended)] == [
        (booked["uid"], 30, "CONFIRMED"),
        (booked["uid"], 40, "CONFIRMED"),
        (booked["uid"], 40, "CANCELLED"),
    ]


async def test_the_mail_about_a_moved_slot_names_the_slot_and_a_new_overlap():
    """Bo's slots belong to different tickets, so they do not count as overlapping."""
    harness, event = await create_course((10, 17))
    spec = (await harness.view(event)).spec
    ticket_types = (*spec.ticket_types, TicketType("talk", text("Talk"), ("all",), addon_to=()))

    async def set_programme(**times):
        items = tuple(
            ProgrammeItem(
                time,
                text(key.title()),
                slots=SlotRow(key, minutes=10, count=1, capacity=2, ticket_types=("talk",), day="day-1"),
            )
            for key, time in times.items()
        )
        changed = replace(spec, ticket_types=ticket_types, programme=items)
        await harness.submit(ChangeEvent(changed, (await harness.view(event)).version), event)

    await set_programme(art="18:00", maths="18:30")
    for name, maths_ticket_index in ("Ada", 0), ("Bo", 1):
        order = await harness.register(event, name, "free", "free")
        await harness.submit(ChooseAddOn(order.id, order.items[0].number, "talk", "art/1"), event)
        await harness.submit(
            ChooseAddOn(order.id, order.items[maths_ticket_index].number, "talk", "maths/1"), event
        )
    await new_mails(harness)
    await set_programme(art="18:25", maths="18:30")
    bodies = {name: body for name, _, body, _ in await new_mails(harness)}
    for body in bodies.values():
        assert re.search(r"Art \([^)]*18:25 to 18:35\) · Instead of [^:]*18:00", body)
    assert "overlaps with Maths (" in bodies["Ada"]
    assert "overlaps" not in bodies["Bo"]


async def test_a_ticket_for_a_cancelled_day_is_not_invited_to_the_other_days():
    """The confirmation mail is rendered after the day was cancelled."""
    harness = await NotificationHarness().begin()
    ticket = TicketType("std", text("Day ticket"), ("all",), valid_days=("day-2",))
    spec = event_spec(time_zone="UTC", pools=(PoolSpec("all", capacity=9),), ticket_types=(ticket,))
    event = await harness.event(
        spec.with_days([Day("day-1", *evening_times(10)), Day("day-2", *evening_times(11))])
    )
    await harness.register(event)
    await harness.submit(CancelDay("day-2"), event)
    mails = await new_mails(harness)
    assert [entry["status"] for *_, entries in mails for entry in entries] == ["CANCELLED"]
    assert not any(f"{TODAY + timedelta(10):%A}" in body for _, _, body, _ in mails)


async def test_mail_explains_why_an_unpaid_order_for_a_cancelled_day_is_cancelled():
    """The refund leaves nothing to pay, but must not confirm the order."""
    harness = await NotificationHarness().begin()
    ticket = TicketType("std", text("Day ticket"), ("all",), price_minor=3_000, valid_days=("day-2",))
    spec = event_spec(
        time_zone="UTC", pools=(PoolSpec("all", capacity=9),), ticket_types=(ticket,), payment=PAY_BY_TRANSFER
    )
    event = await harness.event(
        spec.with_days([Day("day-1", *evening_times(10)), Day("day-2", *evening_times(11))])
    )
    ada = await harness.register(event)
    await new_mails(harness)
    await refund_day(harness, event, "day-2", ada)
    assert latest_version(harness, ada).status == "held"
    await harness.submit(Cancel(ada.id), event, actor=Actor.SYSTEM)
    bodies = [body for _, _, body, _ in await new_mails(harness)]
    assert any("has cancelled the day that you booked" in body for body in bodies)
    assert not any("going" in body or "IBAN" in body for body in bodies)


async def test_expired_waitlist_order_gets_one_mail_that_names_only_its_own_day():
    harness = await NotificationHarness().begin()
    tickets = (TicketType("std", text("Day ticket"), ("all",), valid_days=("day-1",)),)
    spec = event_spec(
        time_zone="UTC", pools=(PoolSpec("all", capacity=1),), ticket_types=tickets, waitlist=Waitlist(size=5)
    )
    event = await harness.event(
        spec.with_days(Day(f"day-{week}", *evening_times(7 * week)) for week in (1, 2, 3))
    )
    for name in ("Ada", "Bo"):
        await harness.register(event, name)
    await new_mails(harness)
    harness.clock.ms += 9 * 24 * HOUR_MS
    await harness.submit(Remind(), event, actor=Actor.SYSTEM)
    ((name, _, body, entries),) = await new_mails(harness)
    assert name == "Bo"
    assert "no place became available in time" in body
    assert "22 January" in body
    assert "dates" not in body
    assert {entry.start for entry in entries} == {TODAY + timedelta(7)}


async def test_a_leaver_gets_one_mail_with_the_refund_and_no_fee():
    """The mail removes the lost days from the calendar, and the refund itself sends no further mail."""
    harness, event = await create_course(
        payment=PaymentTerms(online=OnlinePayment()), refund_steps=HALF_REFUND_POLICY
    )
    ada = await harness.register(event)
    await harness.submit(RecordPayment(ada.id, ada.person, 10_000, source=MoneySource.PROVIDER), event)
    await new_mails(harness)
    await harness.submit(EndTicket(ada.id, 1, "day-2"), event)
    payment = latest_version(harness, ada).account.payments[0].id
    refund = BeginRefund(ada.id, ada.person, "refund-1", 7_500, MoneySource.PROVIDER, "", (payment,))
    await harness.submit(refund, event, actor=Actor.SYSTEM)
    sent = EndRefund(ada.id, ada.person, "refund-1", RefundStatus.SENT, 7_500, MoneySource.PROVIDER, "")
    await harness.submit(sent, event, actor=Actor.SYSTEM)
    assert latest_version(harness, ada).payment.paid_minor == 2_500
    ((_, subject, body, entries),) = await new_mails(harness)
    assert subject.startswith("A ticket ends early") and "fee" not in body.lower()
    for expected in (
        f"last date is {(TODAY + timedelta(10)).day} ",
        "price is reduced",
        "€75",
        "card or account",
    ):
        assert expected in body
    assert [str(entry["status"]) for entry in entries] == ["CANCELLED"] * 3
    await harness.submit(CancelDay("day-3", refund=True), event)
    assert await new_mails(harness) == []
