"""The ticker periodically appends the commands that are due: hold expiry, event end, reminders and adoption
of new rules.

It decides nothing itself.
"""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from tests.support.domain.partition import Partition, category, event_spec
from tests.support.domain.random_commands import ENDS_S
from tests.support.failing_database import FailingDatabase
from tests.support.processing.bench import ProcessingHarness
from tests.support.processing.ticker import decide, status
from veltrix.domain import commands as ask
from veltrix.domain import limits
from veltrix.domain.decider import NEWEST_RULES
from veltrix.domain.events.event import BankTransfer, EventStatus, Holds, PaymentTerms, PoolSpec, Waitlist
from veltrix.domain.orders.registration import AddOnStatus, RegistrationStatus
from veltrix.encoding.wire import decode_command
from veltrix.ports.errors import OutcomeUnknown, Rejected, Unavailable
from veltrix.ports.ledger import Due


async def create_hold(bench: ProcessingHarness, people: int = 2) -> tuple[str, list[str]]:
    """Create a one-seat event with a hold and a waitlist. Return the event and its registrations."""
    event = bench.partition.create(event_spec(1, holds=Holds(60), waitlist=Waitlist(5)))
    registrations = [bench.partition.registered(event) for _ in range(people)]
    await decide(bench, await bench.append_asked())
    return event, registrations


async def status_of_event(bench: ProcessingHarness, event: str) -> EventStatus:
    view = await bench.ledger.event(event)
    assert view is not None
    return view.event.status


async def test_hold_expires_after_its_deadline_and_the_waitlist_advances():
    bench = ProcessingHarness()
    _, [ann, bob] = await create_hold(bench)
    bench.clock.ms += 60_000
    assert await bench.ticker().tick() == 0, "the deadline must have passed"
    bench.clock.ms += 1
    assert await bench.ticker().tick() == 1
    _, high = await bench.log.bounds(0)
    await decide(bench, high - 1)
    assert await status(bench, ann) is RegistrationStatus.EXPIRED
    assert await status(bench, bob) is RegistrationStatus.HELD
    assert await bench.ticker().tick() == 0


async def test_event_is_ended_once_after_its_end_time():
    bench = ProcessingHarness()
    event = bench.partition.create(event_spec())
    await decide(bench, await bench.append_asked())
    bench.clock.ms += ENDS_S * 1000 + 1
    assert await bench.ticker().tick() == 1
    await decide(bench, 2)
    view = await bench.ledger.event(event)
    assert view is not None
    assert view.event.status is EventStatus.ENDED
    assert await bench.ticker().tick() == 0


async def kinds_from(bench: ProcessingHarness, offset: int) -> list[str]:
    """Return the kinds of the commands in the log, starting at `offset`."""
    return [decode_command(record.value).kind for record in await bench.log.read(0, offset, 10, 0)]


async def test_each_reminder_is_triggered_once_when_due():
    bench = ProcessingHarness()
    event = bench.partition.create(event_spec(reminders=(24, 1)))
    await decide(bench, await bench.append_asked())
    ticker = bench.ticker(NEWEST_RULES)
    starts_ms = event_spec().starts_ms()
    bench.clock.ms = starts_ms - 24 * 3_600_000
    assert await ticker.tick() == 0, "the time must have passed"
    await decide(bench, 2)
    bench.clock.ms += 1
    assert await ticker.tick() == 1
    await decide(bench, 3)
    assert await ticker.tick() == 0
    bench.clock.ms = starts_ms - 3_600_000 + 1
    assert await ticker.tick() == 1
    await decide(bench, 4)
    assert await kinds_from(bench, 2) == ["adopt_rules", "remind", "remind"]
    reminded = [entry for entry in await bench.ledger.facts(0, 0, 10) if entry.fact.kind == "event.reminded"]
    assert [entry.log_time_ms for entry in reminded] == [starts_ms - 24 * 3_600_000 + 1, bench.clock.ms]
    bench.clock.ms = starts_ms
    assert await ticker.tick() == 0
    assert await status_of_event(bench, event) is EventStatus.OPEN


async def test_new_rules_are_adopted_once():
    """The command is not repeated while it is undecided, nor by another ticker afterwards."""
    bench = ProcessingHarness()
    ticker = bench.ticker(NEWEST_RULES)
    for _ in range(2):
        assert await ticker.tick() == 0
    assert await kinds_from(bench, 0) == ["adopt_rules"]
    await decide(bench, 0)
    for next_ticker in (ticker, bench.ticker(NEWEST_RULES)):
        await next_ticker.tick()
    assert await kinds_from(bench, 1) == []
    head = await bench.ledger.head(0)
    assert head is not None
    assert head.rules_version == NEWEST_RULES


@pytest.mark.parametrize("held_back_by", ["an operator", "an older process"])
async def test_rules_are_not_adopted_before_every_process_knows_them(held_back_by: str):
    bench = ProcessingHarness()
    ticker = bench.ticker(NEWEST_RULES)
    if held_back_by == "an operator":
        ticker.rules_version = NEWEST_RULES - 1
    else:
        bench.cluster.rules_known = NEWEST_RULES - 1
    await ticker.tick()
    await decide(bench, 0)
    await ticker.tick()
    assert await kinds_from(bench, 1) == []
    head = await bench.ledger.head(0)
    assert head is not None
    assert head.rules_version == NEWEST_RULES - 1
    ticker.rules_version = bench.cluster.rules_known = NEWEST_RULES
    await ticker.tick()
    assert await kinds_from(bench, 1) == ["adopt_rules"]


async def test_rules_are_adopted_again_after_an_older_process_was_there():
    """The older process may have quarantined the first command because it did not know the rules."""
    bench = ProcessingHarness()
    ticker = bench.ticker(NEWEST_RULES)
    for known in (NEWEST_RULES, NEWEST_RULES - 1, NEWEST_RULES):
        bench.cluster.rules_known = known
        await ticker.tick()
        bench.clock.ms += 1_000
    assert await kinds_from(bench, 0) == ["adopt_rules"] * 2


async def test_hold_expires_when_its_event_ends_earlier_than_planned():
    bench = ProcessingHarness()
    spec = event_spec(holds=Holds(60 * 24 * 3600))
    bench.partition.ask(ask.AdoptRules(NEWEST_RULES), actor=ask.Actor.SYSTEM)
    event = bench.partition.create(spec)
    ann = bench.partition.registered(event)
    earlier = replace(spec, starts_local="2027-01-16T10:00", ends_local="2027-01-16T18:00")
    bench.partition.ask(ask.ChangeEvent(earlier, bench.partition.event(event).version), event)
    last = await bench.append_asked()
    await decide(bench, last)
    ticker = bench.ticker(NEWEST_RULES)
    bench.clock.ms = earlier.ends_ms()
    assert await ticker.tick() == 0
    bench.clock.ms += 1
    assert await ticker.tick() == 2
    await decide(bench, last + 2)
    assert await status(bench, ann) is RegistrationStatus.EXPIRED
    assert await status_of_event(bench, event) is EventStatus.ENDED


async def test_unpaid_addon_expires_without_affecting_its_registration():
    bench = ProcessingHarness()
    bench.partition.ask(ask.AdoptRules(NEWEST_RULES), actor=ask.Actor.SYSTEM)
    spec = event_spec(
        pools=(PoolSpec("main", 5), PoolSpec("dinner", 1)),
        categories=(category("std"), category("dinner", "dinner", addon_to=(), price_minor=900)),
        payment=PaymentTerms(transfer=BankTransfer("Conference", "DE02120300000000202051", days=7)),
        waitlist=Waitlist(5),
    )
    event = bench.partition.create(spec)
    people = [bench.partition.registered(event) for _ in range(2)]
    for registration_id in people:
        seat = bench.partition.registration(registration_id).seats[0].number
        bench.partition.ask(ask.ChooseAddOn(registration_id, seat, "dinner"), event)
    last = await bench.append_asked()
    await decide(bench, last)
    bench.clock.ms += 7 * 24 * 3_600_000 + 1
    assert await bench.ticker(NEWEST_RULES).tick() == 1
    await decide(bench, last + 1)
    stored = [await bench.ledger.registration(registration_id) for registration_id in people]
    assert [registration and registration.status for registration in stored] == [
        RegistrationStatus.CONFIRMED
    ] * 2
    addons = [registration.seats[1].addon for registration in stored if registration]
    assert [addon and addon.status for addon in addons] == [AddOnStatus.EXPIRED, AddOnStatus.HELD]


async def test_lagging_partition_is_skipped(monkeypatch: pytest.MonkeyPatch):
    """A confirmation of the hold may be among the undecided commands."""
    monkeypatch.setattr(limits, "TICK_LAG_MAX", 3)
    bench = ProcessingHarness()
    event, _ = await create_hold(bench)
    bench.clock.ms += 60_001
    for _ in range(4):
        bench.partition.register(event)
    last = await bench.append_asked(4)
    assert await bench.ticker().tick() == 0
    await decide(bench, last)
    assert await bench.ticker().tick() == 1


async def test_partition_that_was_never_owned_is_skipped():
    bench = ProcessingHarness()
    await bench.append(b"garbage")
    assert await bench.ticker().tick() == 0


async def test_repeated_tick_reuses_the_command_id_only_within_one_second():
    bench = ProcessingHarness()
    await create_hold(bench)
    bench.clock.ms += 60_001
    for _ in range(2):
        await bench.ticker().tick()
    bench.clock.ms += 1_000
    await bench.ticker().tick()
    commands = [decode_command(record.value) for record in await bench.log.read(0, 4, 10, 0)]
    assert [command.kind for command in commands] == ["expire_hold"] * 3
    assert commands[0].id == commands[1].id != commands[2].id
    await decide(bench, 6)
    assert bench.signals.of("decided")[-3:] == [
        ("expire_hold", "accepted", ""),
        ("expire_hold", "duplicate", ""),
        ("expire_hold", "accepted", ""),
    ]


async def test_due_commands_are_appended_concurrently(monkeypatch: pytest.MonkeyPatch):
    """Sequential appends would each wait for the disk, so a round with many holds would take seconds."""
    bench = ProcessingHarness()
    await create_hold(bench)
    dues = [Due("org_1", "evt_1", f"reg_{n}", 1, 1) for n in range(5)]

    async def due(*_: object, **__: object) -> list[Due]:
        return dues

    monkeypatch.setattr(bench.ledger, "due", due)
    waiting, all_started, original = [0], asyncio.Event(), bench.log.append

    async def append(partition: int, record: object) -> object:
        waiting[0] += 1
        if waiting[0] == len(dues):
            all_started.set()
        await all_started.wait()
        return await original(partition, record)  # type: ignore[arg-type] # forwarded unchanged

    monkeypatch.setattr(bench.log, "append", append)
    assert await asyncio.wait_for(bench.ticker().tick(), 20) == 5


async def test_failed_rounds_are_counted_by_cause_and_ticking_continues(monkeypatch: pytest.MonkeyPatch):
    bench = ProcessingHarness()
    await create_hold(bench)
    bench.clock.ms += 60_001
    errors: list[Exception] = [
        Unavailable("no primary"),
        OutcomeUnknown("no answer"),
        Rejected("too large"),
        ZeroDivisionError("a defect"),
    ]
    original = bench.ledger.due

    async def due(partition: int, before_ms: int, limit: int, **which: bool) -> list[Due]:
        if errors:
            raise errors.pop(0)
        return await original(partition, before_ms, limit, **which)

    monkeypatch.setattr(bench.ledger, "due", due)
    ticker = bench.ticker()
    ticker.interval_s = 0.0
    running = asyncio.create_task(ticker.run())
    await bench.signals.until(lambda: (1,) in bench.signals.of("ticked"))
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)
    assert bench.signals.of("tick_failed") == [("unavailable",), ("unknown",), ("rejected",), ("raised",)]


async def test_failing_partition_does_not_block_the_others(monkeypatch: pytest.MonkeyPatch):
    bench = ProcessingHarness(partitions=3)
    queried: list[int] = []

    async def due(partition: int, *_: object, **__: object) -> list[Due]:
        queried.append(partition)
        if partition == 0:
            raise Unavailable("no leader")
        return []

    monkeypatch.setattr(bench.ledger, "due", due)
    with pytest.raises(Unavailable, match="no leader"):
        await bench.ticker().tick()
    assert queried == [0, 1, 2]


async def test_round_duration_covers_all_partitions(monkeypatch: pytest.MonkeyPatch):
    bench = ProcessingHarness(partitions=2)

    async def due(*_: object, **__: object) -> list[Due]:
        bench.clock.ms += 250
        return []

    monkeypatch.setattr(bench.ledger, "due", due)
    await bench.ticker().tick()
    assert bench.signals.of("tick_seconds") == [(pytest.approx(0.5),)]


async def test_second_ticker_takes_over_when_the_first_stops():
    bench = ProcessingHarness()
    first, second = bench.ticker(), bench.ticker()
    first.interval_s = second.interval_s = 0.0
    tasks = [asyncio.create_task(ticker.run()) for ticker in (first, second)]
    await bench.signals.until(lambda: len(bench.signals.of("ticked")) >= 3)
    owner = bench.cluster.owners["ticker"]
    tasks[0].cancel()
    await asyncio.gather(tasks[0], return_exceptions=True)
    before = len(bench.signals.of("ticked"))
    await bench.signals.until(lambda: len(bench.signals.of("ticked")) > before + 2)
    assert bench.cluster.owners["ticker"].term > owner.term
    tasks[1].cancel()
    await asyncio.gather(tasks[1], return_exceptions=True)


async def test_ticker_cut_off_from_the_ledger_releases_its_grant(monkeypatch: pytest.MonkeyPatch):
    bench = ProcessingHarness()

    async def failing_due(*_: object, **__: object) -> list[Due]:
        bench.clock.ms += 5_000
        raise Unavailable("no primary")

    original = bench.ledger.due
    monkeypatch.setattr(bench.ledger, "due", failing_due)
    cut_off, other = bench.ticker(), bench.ticker()
    cut_off.interval_s = other.interval_s = 0.0
    tasks = [asyncio.create_task(cut_off.run())]
    await asyncio.sleep(0)
    first = bench.cluster.owners["ticker"]
    tasks.append(asyncio.create_task(other.run()))
    await first.lost.wait()
    monkeypatch.setattr(bench.ledger, "due", original)
    await bench.signals.until(lambda: (0,) in bench.signals.of("ticked"))
    assert bench.cluster.owners["ticker"].term > first.term
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


async def test_sweep_destroys_only_the_keys_of_old_refusals(monkeypatch: pytest.MonkeyPatch):
    bench = ProcessingHarness()
    partition = Partition()
    event = partition.create(event_spec(one_per_email=True))
    reserved = await bench.vault.reserve(3)
    bench.partition = partition
    for (key_id, _), person in zip(reserved, ("ann", "ann", "ann"), strict=True):
        if len(partition.log) == 4:
            partition.later(20 * 24 * 3600)
        partition.register(event, person=person)
        envelope, append_ms = partition.log[-1]
        assert isinstance(envelope.body, ask.Register)
        box = replace(envelope.body.box, key_id=key_id)
        partition.log[-1] = (replace(envelope, body=replace(envelope.body, box=box)), append_ms)
    for envelope, append_ms in partition.log:
        bench.clock.ms = append_ms
        await bench.append(envelope)
    await decide(bench, 4)
    bench.clock.ms = partition.now_ms + 11 * 24 * 3600 * 1000
    ticker = bench.ticker()
    await ticker.tick()
    remaining = await bench.vault.keys([key_id for key_id, _ in reserved])
    assert list(remaining) == [reserved[0][0], reserved[2][0]]
    scanned_from: list[int] = []
    original = bench.ledger.unaccepted_with_keys

    async def unaccepted_with_keys(partition: int, offset: int, *rest: int):
        scanned_from.append(offset)
        return await original(partition, offset, *rest)

    monkeypatch.setattr(bench.ledger, "unaccepted_with_keys", unaccepted_with_keys)
    bench.clock.ms += 24 * 3600 * 1000
    await ticker.tick()
    assert scanned_from[0] > 0, "the sweep must resume where it stopped"


async def test_a_standby_ticker_extends_a_hold_once_after_an_outage(monkeypatch):
    """The outage has cost the active ticker its grant, so its successor must have noticed the outage too."""
    database, bench = FailingDatabase(monkeypatch), ProcessingHarness()
    await create_hold(bench)
    _, offset = await bench.log.bounds(0)
    monkeypatch.setattr(bench.coordinator, "acquire", lambda _: asyncio.Event().wait())
    ticker = bench.ticker()
    standby = asyncio.create_task(ticker.run())
    bench.clock.ms += 50_000
    database.fault = "refuses"
    for _ in range(30):
        bench.clock.ms += 1_000
        await asyncio.sleep(1)
    database.fault = ""
    standby.cancel()
    await ticker.tick()
    await ticker.tick()
    assert await kinds_from(bench, offset) == ["extend_hold", "expire_hold"]
