"""Tests of the ticker, the scheduler that appends due commands to the log.

Its commands expire holds (temporary seat reservations), end events, trigger reminders and adopt a new version
of the decision rules. `tick()` returns how many were due, not counting adoptions. The ticker decides nothing
itself: `decide(harness, n)` processes the log up to offset n. Offset 0 adopts the rules, and offsets 1 and 2
create and open an event.
"""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock

import pytest

from tests.support.domain.partition import Partition, event_spec, make_ticket_type
from tests.support.domain.random_commands import UNTIL_EVENT_END_S
from tests.support.failing_database import FailingDatabase
from tests.support.platform import running_platform
from tests.support.processing.harness import ProcessingHarness
from tests.support.processing.ticker import decide, status
from veltrix.domain import commands
from veltrix.domain.events.event import BankTransfer, EventStatus, Holds, PaymentTerms, PoolSpec, Waitlist
from veltrix.domain.facts import FactKind
from veltrix.domain.limits import BASE_RULES, NEWEST_RULES
from veltrix.domain.orders.registration import AddOnStatus, RegistrationStatus
from veltrix.domain.values import replace
from veltrix.formats.encoding.wire import decode_command, decode_fact, encode_command
from veltrix.ports.errors import OutcomeUnknown, Rejected, Unavailable
from veltrix.ports.ledger import DueItem
from veltrix.ports.log import Record


async def create_hold(harness: ProcessingHarness, people: int = 2) -> tuple[str, list[str]]:
    """Create a one-seat event with a 60-second hold and a waitlist.

    Return the event and its registrations.
    """
    event = harness.partition.create(event_spec(1, holds=Holds(60), waitlist=Waitlist(5)))
    registrations = [harness.partition.registered(event) for _ in range(people)]
    await decide(harness, await harness.append_partition_commands())
    return event, registrations


async def status_of_event(harness: ProcessingHarness, event: str) -> EventStatus:
    view = await harness.ledger.event(event)
    assert view is not None
    return view.event.status


async def test_hold_expires_after_its_deadline_and_the_waitlist_advances():
    harness = ProcessingHarness()
    _, [ann, bob] = await create_hold(harness)
    harness.clock.ms += 60_000
    assert await harness.ticker().tick() == 0, "the deadline must have passed"
    harness.clock.ms += 1
    assert await harness.ticker().tick() == 1
    _, high = await harness.log.bounds(0)
    await decide(harness, high - 1)
    assert await status(harness, ann) is RegistrationStatus.EXPIRED
    assert await status(harness, bob) is RegistrationStatus.HELD
    assert await harness.ticker().tick() == 0


async def test_event_is_ended_once_after_its_end_time():
    harness = ProcessingHarness()
    event = harness.partition.create(event_spec())
    await decide(harness, await harness.append_partition_commands())
    harness.clock.ms += UNTIL_EVENT_END_S * 1000 + 1
    assert await harness.ticker().tick() == 1
    await decide(harness, 3)
    view = await harness.ledger.event(event)
    assert view is not None
    assert view.event.status is EventStatus.ENDED
    assert await harness.ticker().tick() == 0


async def kinds_from(harness: ProcessingHarness, offset: int) -> list[str]:
    """Return the kinds of the commands in the log, starting at `offset`."""
    return [
        decode_command(record.value).kind
        for record in await harness.log.read(partition=0, offset=offset, max_records=10, wait_s=0)
    ]


async def test_each_reminder_is_triggered_once_when_due():
    harness = ProcessingHarness()
    event = harness.partition.create(event_spec(reminders=(24, 1)))
    await decide(harness, await harness.append_partition_commands())
    ticker = harness.ticker()
    starts_ms = event_spec().starts_ms()
    harness.clock.ms = starts_ms - 24 * 3_600_000
    assert await ticker.tick() == 0, "the time must have passed"
    harness.clock.ms += 1
    assert await ticker.tick() == 1
    await decide(harness, 3)
    assert await ticker.tick() == 0
    harness.clock.ms = starts_ms - 3_600_000 + 1
    assert await ticker.tick() == 1
    await decide(harness, 4)
    assert await kinds_from(harness, 3) == ["remind", "remind"]
    reminded = [
        entry
        for entry in await harness.ledger.facts(partition=0, after_seq=0, limit=10)
        if entry.fact.kind == "event.reminded"
    ]
    assert [entry.log_time_ms for entry in reminded] == [starts_ms - 24 * 3_600_000 + 1, harness.clock.ms]
    harness.clock.ms = starts_ms
    assert await ticker.tick() == 0
    assert await status_of_event(harness, event) is EventStatus.OPEN


async def stored_versions(harness: ProcessingHarness, partition: int = 0) -> list[tuple[str, int, list[int]]]:
    """Return each decision's kind, its rules version, and the versions that its facts adopt."""
    facts = await harness.ledger.facts(partition, after_seq=0, limit=100)
    adoptions = [entry for entry in facts if entry.fact.kind is FactKind.RULES_ADOPTED]
    return [
        (
            decision.kind,
            decision.rules_version,
            [entry.fact.rules_version for entry in adoptions if entry.offset == decision.offset],
        )
        for decision, _ in await harness.ledger.decisions(partition, 0, 100)
    ]


@pytest.mark.parametrize(
    ("pin", "known_by_all", "expected"),
    [
        pytest.param(NEWEST_RULES, NEWEST_RULES, NEWEST_RULES, id="no pin"),
        pytest.param(BASE_RULES, NEWEST_RULES, BASE_RULES, id="pinned"),
        pytest.param(NEWEST_RULES, BASE_RULES, BASE_RULES, id="beside the previous release"),
    ],
)
async def test_first_decision_of_a_new_partition_records_its_rules(pin, known_by_all, expected):
    harness = ProcessingHarness(partitions=2)
    harness.cluster.rules_known = known_by_all
    service = harness.service(rules_version=pin)
    await service.start()
    await harness.metrics.until(lambda: len(harness.metrics.calls_to("ticked")) >= 3)
    await service.stop()
    for partition in range(2):
        assert await stored_versions(harness, partition) == [("adopt_rules", expected, [expected])]


async def test_sealed_partition_is_lifted_by_its_undecided_commands_and_then_adopts_the_newest_rules():
    """The snapshot's history ends under rules 14. Two commands are appended before the update."""
    async with running_platform(snapshot="vat/intact-14", deciding=False) as platform:
        end = (await platform.ledger.head(0)).next_offset
        sender = Partition(now_ms=platform.clock.now_ms())
        for body in (commands.CloseEvent(), commands.OpenEvent()):
            envelope = sender.envelope(body, platform.recorded["event"], organizer="acme")
            await platform.log.append(0, Record(encode_command(envelope)))
        await platform.start_processing()
        await platform.wait_for_rules_adoption()
        stored = await platform.ledger.decisions(0, end - 1, 4)
    last_sealed, *decided = [
        (decision.rules_version, [decode_fact(fact).fact for fact in facts]) for decision, facts in stored
    ]
    assert last_sealed[0] < BASE_RULES
    assert [(version, [fact.rules_version or fact.kind for fact in facts]) for version, facts in decided] == [
        (BASE_RULES, [BASE_RULES, FactKind.EVENT_CLOSED]),
        (BASE_RULES, [FactKind.EVENT_OPENED]),
        (BASE_RULES, [NEWEST_RULES]),
    ]


async def test_new_rules_are_adopted_once():
    """The command is not repeated while it is undecided, nor by another ticker afterwards."""
    harness = ProcessingHarness()
    ticker = harness.ticker()
    for _ in range(2):
        assert await ticker.tick() == 0
    assert await kinds_from(harness, 0) == ["adopt_rules"]
    await decide(harness, 0)
    for next_ticker in (ticker, harness.ticker()):
        await next_ticker.tick()
    assert await kinds_from(harness, 1) == []
    head = await harness.ledger.head(0)
    assert head is not None
    assert head.rules_version == NEWEST_RULES


@pytest.mark.parametrize("held_back_by", ["an operator", "an older process"])
async def test_rules_are_not_adopted_before_every_process_knows_them(held_back_by: str):
    harness = ProcessingHarness()
    ticker = harness.ticker()
    if held_back_by == "an operator":
        ticker.rules_version = BASE_RULES
    else:
        harness.cluster.rules_known = BASE_RULES
    await ticker.tick()
    await decide(harness, 0)
    await ticker.tick()
    assert await kinds_from(harness, 1) == []
    head = await harness.ledger.head(0)
    assert head is not None
    assert head.rules_version == BASE_RULES
    ticker.rules_version = harness.cluster.rules_known = NEWEST_RULES
    await ticker.tick()
    assert await kinds_from(harness, 1) == ["adopt_rules"]


async def test_rules_are_adopted_again_after_an_older_process_was_there():
    """The older process may have quarantined the first command because it did not know the rules."""
    harness = ProcessingHarness()
    ticker = harness.ticker()
    for known in (NEWEST_RULES, BASE_RULES, NEWEST_RULES):
        harness.cluster.rules_known = known
        await ticker.tick()
        harness.clock.ms += 1_000
    assert await kinds_from(harness, 0) == ["adopt_rules"] * 2


async def test_hold_expires_when_its_event_ends_earlier_than_planned():
    harness = ProcessingHarness()
    spec = event_spec(holds=Holds(60 * 24 * 3600))
    event = harness.partition.create(spec)
    ann = harness.partition.registered(event)
    earlier = replace(spec, starts_local="2027-01-16T10:00", ends_local="2027-01-16T18:00")
    harness.partition.submit(commands.ChangeEvent(earlier, harness.partition.event(event).version), event)
    last = await harness.append_partition_commands()
    await decide(harness, last)
    ticker = harness.ticker()
    harness.clock.ms = earlier.ends_ms()
    assert await ticker.tick() == 0
    harness.clock.ms += 1
    assert await ticker.tick() == 2
    await decide(harness, last + 2)
    assert await status(harness, ann) is RegistrationStatus.EXPIRED
    assert await status_of_event(harness, event) is EventStatus.ENDED


async def test_unpaid_addon_expires_without_affecting_its_registration():
    """The only dinner, an add-on to any ticket (`addon_to=()`), passes to the second person after seven
    unpaid days.
    """
    harness = ProcessingHarness()
    spec = event_spec(
        pools=(PoolSpec("main", capacity=5), PoolSpec("dinner", capacity=1)),
        ticket_types=(
            make_ticket_type("std"),
            make_ticket_type("dinner", "dinner", addon_to=(), price_minor=900),
        ),
        payment=PaymentTerms(transfer=BankTransfer("Conference", "DE02120300000000202051", days=7)),
        waitlist=Waitlist(5),
    )
    event = harness.partition.create(spec)
    people = [harness.partition.registered(event) for _ in range(2)]
    for registration_id in people:
        ticket_number = harness.partition.registration(registration_id).items[0].number
        harness.partition.submit(commands.ChooseAddOn(registration_id, ticket_number, "dinner"), event)
    last = await harness.append_partition_commands()
    await decide(harness, last)
    harness.clock.ms += 7 * 24 * 3_600_000 + 1
    assert await harness.ticker().tick() == 1
    await decide(harness, last + 1)
    stored = [await harness.ledger.registration(registration_id) for registration_id in people]
    assert [registration and registration.status for registration in stored] == [
        RegistrationStatus.CONFIRMED
    ] * 2
    addons = [registration.items[1].addon for registration in stored if registration]
    assert [addon and addon.status for addon in addons] == [AddOnStatus.EXPIRED, AddOnStatus.HELD]


async def test_lagging_partition_is_skipped(monkeypatch: pytest.MonkeyPatch):
    """A confirmation of the hold may be among the undecided commands."""
    monkeypatch.setattr("veltrix.services.processing.ticker.TICK_LAG_MAX", 3)
    harness = ProcessingHarness()
    event, _ = await create_hold(harness)
    harness.clock.ms += 60_001
    for _ in range(4):
        harness.partition.register(event)
    last = await harness.append_partition_commands(5)
    assert await harness.ticker().tick() == 0
    await decide(harness, last)
    assert await harness.ticker().tick() == 1


async def test_partition_that_was_never_owned_is_skipped():
    harness = ProcessingHarness()
    await harness.append(b"garbage")
    assert await harness.ticker().tick() == 0


async def test_repeated_tick_reuses_the_command_id_only_within_one_second():
    harness = ProcessingHarness()
    await create_hold(harness)
    harness.clock.ms += 60_001
    for _ in range(2):
        await harness.ticker().tick()
    harness.clock.ms += 1_000
    await harness.ticker().tick()
    envelopes = [
        decode_command(record.value)
        for record in await harness.log.read(partition=0, offset=5, max_records=10, wait_s=0)
    ]
    assert [command.kind for command in envelopes] == ["expire_hold"] * 3
    assert envelopes[0].id == envelopes[1].id != envelopes[2].id
    await decide(harness, 7)
    assert harness.metrics.calls_to("decided")[-3:] == [
        ("expire_hold", "accepted", ""),
        ("expire_hold", "duplicate", ""),
        ("expire_hold", "accepted", ""),
    ]


async def test_due_commands_are_appended_concurrently(monkeypatch: pytest.MonkeyPatch):
    """Sequential appends would each wait for the disk, so a round with many holds would take seconds."""
    harness = ProcessingHarness()
    await create_hold(harness)
    dues = [DueItem("org_1", "evt_1", f"reg_{n}", 1, 1) for n in range(5)]

    async def due(*_: object) -> list[DueItem]:
        return dues

    monkeypatch.setattr(harness.ledger, "due", due)
    waiting = [0]
    all_started = asyncio.Event()
    original = harness.log.append

    async def append(partition: int, record: object) -> object:
        waiting[0] += 1
        if waiting[0] == len(dues):
            all_started.set()
        await all_started.wait()
        return await original(partition, record)  # type: ignore[arg-type] # forwarded unchanged

    monkeypatch.setattr(harness.log, "append", append)
    assert await asyncio.wait_for(harness.ticker().tick(), 20) == 5


async def test_failed_rounds_are_counted_by_cause_and_ticking_continues(monkeypatch: pytest.MonkeyPatch):
    harness = ProcessingHarness()
    await create_hold(harness)
    harness.clock.ms += 60_001
    errors: list[Exception] = [
        Unavailable("no primary"),
        OutcomeUnknown("no answer"),
        Rejected("too large"),
        ZeroDivisionError("a defect"),
    ]
    original = harness.ledger.due

    async def due(partition: int, before_ms: int, limit: int) -> list[DueItem]:
        if errors:
            raise errors.pop(0)
        return await original(partition, before_ms, limit)

    monkeypatch.setattr(harness.ledger, "due", due)
    ticker = harness.ticker()
    ticker.interval_s = 0.0
    running = asyncio.create_task(ticker.run())
    await harness.metrics.until(lambda: (1,) in harness.metrics.calls_to("ticked"))
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)
    assert harness.metrics.calls_to("tick_failed") == [
        ("unavailable",),
        ("unknown",),
        ("rejected",),
        ("raised",),
    ]


async def test_failing_partition_does_not_block_the_others(monkeypatch: pytest.MonkeyPatch):
    harness = ProcessingHarness(partitions=3)
    queried: list[int] = []

    async def due(partition: int, *_: object) -> list[DueItem]:
        queried.append(partition)
        if partition == 0:
            raise Unavailable("no leader")
        return []

    monkeypatch.setattr(harness.ledger, "due", due)
    monkeypatch.setattr(harness.ledger, "due_partitions", AsyncMock(return_value=[0, 1, 2]))
    with pytest.raises(Unavailable, match="no leader"):
        await harness.ticker().tick()
    assert queried == [0, 1, 2]


async def test_only_partitions_with_due_work_are_queried(monkeypatch: pytest.MonkeyPatch):
    harness = ProcessingHarness(partitions=3)
    monkeypatch.setattr(harness.ledger, "due", due := AsyncMock(return_value=[]))
    monkeypatch.setattr(harness.ledger, "due_partitions", AsyncMock(return_value=[1]))
    await harness.ticker().tick()
    assert [call.args[0] for call in due.call_args_list] == [1]


async def test_round_duration_covers_all_partitions(monkeypatch: pytest.MonkeyPatch):
    harness = ProcessingHarness(partitions=2)

    async def due(*_: object) -> list[DueItem]:
        harness.clock.ms += 250
        return []

    monkeypatch.setattr(harness.ledger, "due", due)
    monkeypatch.setattr(harness.ledger, "due_partitions", AsyncMock(return_value=[0, 1]))
    await harness.ticker().tick()
    assert harness.metrics.calls_to("tick_seconds") == [(pytest.approx(0.5),)]


async def test_second_ticker_takes_over_when_the_first_stops():
    harness = ProcessingHarness()
    first, second = harness.ticker(), harness.ticker()
    first.interval_s = second.interval_s = 0.0
    tasks = [asyncio.create_task(ticker.run()) for ticker in (first, second)]
    await harness.metrics.until(lambda: len(harness.metrics.calls_to("ticked")) >= 3)
    owner = harness.cluster.owners["ticker"]
    tasks[0].cancel()
    await asyncio.gather(tasks[0], return_exceptions=True)
    before = len(harness.metrics.calls_to("ticked"))
    await harness.metrics.until(lambda: len(harness.metrics.calls_to("ticked")) > before + 2)
    assert harness.cluster.owners["ticker"].term > owner.term
    tasks[1].cancel()
    await asyncio.gather(tasks[1], return_exceptions=True)


async def test_ticker_cut_off_from_the_ledger_releases_its_grant(monkeypatch: pytest.MonkeyPatch):
    harness = ProcessingHarness()

    async def failing_due(*_: object) -> list[int]:
        harness.clock.ms += 5_000
        raise Unavailable("no primary")

    original = harness.ledger.due_partitions
    monkeypatch.setattr(harness.ledger, "due_partitions", failing_due)
    cut_off, other = harness.ticker(), harness.ticker()
    cut_off.interval_s = other.interval_s = 0.0
    tasks = [asyncio.create_task(cut_off.run())]
    await asyncio.sleep(0)
    first = harness.cluster.owners["ticker"]
    tasks.append(asyncio.create_task(other.run()))
    await first.lost.wait()
    monkeypatch.setattr(harness.ledger, "due_partitions", original)
    await harness.metrics.until(lambda: (0,) in harness.metrics.calls_to("ticked"))
    assert harness.cluster.owners["ticker"].term > first.term
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


async def test_sweep_destroys_only_the_keys_of_old_refusals(monkeypatch: pytest.MonkeyPatch):
    """Ann's first request is accepted.

    Her two refused requests are 31 and 11 days old at the sweep, and only the older one loses its encryption
    key.
    """
    harness = ProcessingHarness()
    partition = harness.partition
    event = partition.create(event_spec(one_per_email=True))
    reserved = await harness.vault.reserve(3)
    for (key_id, _), person in zip(reserved, ("ann", "ann", "ann"), strict=True):
        if len(partition.log) == 5:
            partition.advance_time(20 * 24 * 3600)
        partition.register(event, person=person)
        envelope, append_ms = partition.log[-1]
        assert isinstance(envelope.body, commands.Register)
        payload = replace(envelope.body.payload, key_id=key_id)
        partition.log[-1] = (replace(envelope, body=replace(envelope.body, payload=payload)), append_ms)
    for envelope, append_ms in partition.log:
        harness.clock.ms = append_ms
        await harness.append(envelope)
    await decide(harness, 5)
    harness.clock.ms = partition.now_ms + 11 * 24 * 3600 * 1000
    ticker = harness.ticker()
    await ticker.tick()
    remaining = await harness.vault.keys([key_id for key_id, _ in reserved])
    assert list(remaining) == [reserved[0][0], reserved[2][0]]
    scanned_from: list[int] = []
    original = harness.ledger.unaccepted_with_keys

    async def unaccepted_with_keys(partition: int, offset: int, *rest: int):
        scanned_from.append(offset)
        return await original(partition, offset, *rest)

    monkeypatch.setattr(harness.ledger, "unaccepted_with_keys", unaccepted_with_keys)
    harness.clock.ms += 24 * 3600 * 1000
    await ticker.tick()
    assert scanned_from[0] > 0, "the sweep must resume where it stopped"


async def test_a_standby_ticker_extends_a_hold_once_after_an_outage(monkeypatch):
    """The outage has cost the active ticker its grant, so its successor must have noticed the outage too."""
    database = FailingDatabase(monkeypatch)
    harness = ProcessingHarness()
    await create_hold(harness)
    _, offset = await harness.log.bounds(0)
    monkeypatch.setattr(harness.coordinator, "acquire", lambda _: asyncio.Event().wait())
    ticker = harness.ticker()
    standby = asyncio.create_task(ticker.run())
    harness.clock.ms += 50_000
    database.fault = "refuses"
    for _ in range(30):
        harness.clock.ms += 1_000
        await asyncio.sleep(1)
    database.fault = ""
    standby.cancel()
    await ticker.tick()
    await ticker.tick()
    assert await kinds_from(harness, offset) == ["extend_hold", "expire_hold"]
