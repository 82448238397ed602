"""Conformance tests for querying an organizer's events. An event is on 1 May 2027 in Berlin by default."""

from __future__ import annotations

import pytest

from tests.support.conformance.batches import new_partition_owner
from tests.support.domain.partition import event_spec, text
from veltrix.domain import limits
from veltrix.domain.commands import CancelEvent, ChangeEvent, CreateEvent, DeleteEvent
from veltrix.domain.events.event import (
    BankTransfer,
    Day,
    EventStatus,
    Form,
    PaymentTerms,
    Question,
    QuestionKind,
)
from veltrix.ports.event_query import UPCOMING, EventOrder, EventQuery, EventTrait


async def slugs(ledger, **conditions) -> list[str]:
    """Return the matching events' slugs, after checking that cursors, skipping and counting agree."""
    query = EventQuery("org_1", **conditions)
    views = await ledger.adapter.events(query, "", 100)
    assert await ledger.adapter.count_events(query) == len(views)
    for position, view in enumerate(views, 1):
        following = views[position : position + 1]
        assert await ledger.adapter.events(query, view.event.id, 1) == following
        assert await ledger.adapter.events(query, "", 1, skip=position) == following
    return [view.event.spec.slug for view in views]


@pytest.mark.parametrize(
    ("order", "expected"),
    [
        (EventOrder.EARLIEST_START, "course march tokyo berlin twin"),
        (EventOrder.LATEST_START, "berlin twin tokyo march course"),
        (EventOrder.FIRST_CREATED, "berlin twin tokyo march course"),
        (EventOrder.LAST_CREATED, "course march tokyo twin berlin"),
    ],
)
async def test_events_are_sorted_across_time_zones_and_by_their_first_day(ledger, order, expected):
    owner = await new_partition_owner(ledger.adapter)
    days = [Day(f"day{month}", f"2027-0{month}-01T10:00", f"2027-0{month}-01T11:00") for month in (3, 6)]
    for spec in (
        event_spec(slug="berlin"),
        event_spec(slug="twin"),
        event_spec(slug="tokyo", time_zone="Asia/Tokyo", starts_local="2027-05-01T12:00"),
        event_spec(slug="march", starts_local="2027-03-01T10:01"),
        event_spec(slug="course").with_days(days),
    ):
        owner.now_ms += 1_000
        await owner.create(spec)
    assert await slugs(ledger, order=order) == expected.split()


async def test_events_are_filtered_by_status_archive_and_id(ledger):
    owner = await new_partition_owner(ledger.adapter)
    selling, cancelled = [await owner.create(event_spec(slug=slug)) for slug in ("selling", "cancelled")]
    await owner.decide(owner.envelope(CancelEvent(), cancelled))
    await owner.decide(
        owner.envelope(ChangeEvent(event_spec(slug="cancelled", archived=True), if_version=3), cancelled),
    )
    for conditions in ({"statuses": UPCOMING}, {"archived": False}, {"ids": [selling, "evt_none"]}):
        assert await slugs(ledger, **conditions) == ["selling"]
    for conditions in (
        {"statuses": [EventStatus.CANCELLED]},
        {"archived": True},
        {"excluded_ids": [selling]},
    ):
        assert await slugs(ledger, **conditions) == ["cancelled"]
    assert await slugs(ledger, ids=[]) == await slugs(ledger, statuses=[]) == []
    assert await ledger.adapter.events(EventQuery("org_2", ids=[selling]), "", 1) == []


async def test_time_filters_follow_a_change_of_the_event(ledger):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    assert await slugs(ledger, answers_due_ms=(0, 2**62)) == []
    spec = event_spec(starts_local="2027-06-01T10:00", ends_local="2027-06-01T18:00", answers_kept_days=3_000)
    await owner.decide(owner.envelope(ChangeEvent(spec, if_version=2), event))
    assert await slugs(ledger, starts_before_ms=spec.starts_ms()) == []
    assert await slugs(ledger, ends_after_ms=spec.ends_ms()) == []
    assert await slugs(ledger, ended_by_ms=spec.ends_ms() - 1) == []
    assert await slugs(ledger, ended_by_ms=spec.ends_ms()) == ["conf"]
    assert await slugs(ledger, starts_before_ms=spec.starts_ms() + 1, ends_after_ms=spec.ends_ms() - 1) == [
        "conf"
    ]
    due_ms = spec.ends_ms() + 3_000 * limits.DAY_MS
    assert await slugs(ledger, answers_due_ms=(due_ms, due_ms)) == ["conf"]
    assert await slugs(ledger, answers_due_ms=(0, due_ms - 1)) == []
    assert await slugs(ledger, answers_due_ms=(due_ms + 1, 2**62)) == []


async def test_answers_are_not_due_before_the_last_change(ledger):
    owner = await new_partition_owner(ledger.adapter)
    spec = event_spec(answers_kept_days=1)
    owner.now_ms = spec.ends_ms() + 9 * limits.DAY_MS
    await owner.decide(owner.envelope(CreateEvent(spec, "key_hash")))
    assert await slugs(ledger, answers_due_ms=(owner.now_ms, owner.now_ms)) == ["conf"]


async def test_events_are_found_by_their_traits(ledger):
    owner = await new_partition_owner(ledger.adapter)
    first, second = (
        PaymentTerms(transfer=BankTransfer("Club", iban, 7))
        for iban in ("DE89370400440532013000", "DE31370400440000000666")
    )
    for spec in (
        event_spec(4, slug="a", payment=first, hall="[main]\nA-B: 1-2"),
        event_spec(4, slug="b", payment=first, hall="[main]\nA: 1-4"),
        event_spec(4, slug="c", payment=second, hall="[main]\nA: 1-4"),
        event_spec(slug="d", form=Form(questions=(Question("news", text("News"), QuestionKind.PERMISSION),))),
        event_spec(slug="e", title=text('"kind":"permission" \\u0000 🎫')),
    ):
        owner.now_ms += 1_000
        await owner.create(spec)
    assert await slugs(ledger, having=EventTrait.BANK_ACCOUNT) == ["a", "b", "c"]
    assert await slugs(ledger, having=EventTrait.BANK_ACCOUNT, distinct=True) == ["b", "c"]
    assert await slugs(ledger, having=EventTrait.SEATING_PLAN, distinct=True) == ["a", "c"]
    assert await slugs(ledger, having=EventTrait.PERMISSION_QUESTION) == ["d"]


async def test_a_list_continues_after_a_deleted_event(ledger):
    owner = await new_partition_owner(ledger.adapter)
    await owner.create(event_spec(slug="early", starts_local="2027-05-01T09:00"))
    late = await owner.create(event_spec(slug="late", starts_local="2027-05-01T11:00"))
    draft = (await owner.decide(owner.envelope(CreateEvent(event_spec(), "key_hash")))).decisions[0].event
    await owner.decide(owner.envelope(DeleteEvent(), draft))
    assert await slugs(ledger) == ["early", "late"]
    assert [view.event.id for view in await ledger.adapter.events(EventQuery("org_1"), draft, 9)] == [late]
    assert await ledger.adapter.events(EventQuery("org_1"), "evt_none", 9) == []
