"""The ticker appends commands for expired holds and ended events, and decides nothing itself."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from tests.support.domain.asking import ENDS_S
from tests.support.domain.partition import Partition, category, event_spec
from tests.support.failing_database import FailingDatabase
from tests.support.processing.bench import Bench
from tests.support.processing.ticker import decide, status
from veltrix.domain import commands as ask
from veltrix.domain import limits
from veltrix.domain.decider import NEWEST_RULES
from veltrix.domain.event import BankTransfer, EventStatus, Holds, PaymentTerms, PoolSpec, Waitlist
from veltrix.domain.registration import AddOnStatus, RegistrationStatus
from veltrix.encoding.wire import decode_command
from veltrix.ports.errors import OutcomeUnknown, Rejected, Unavailable
from veltrix.ports.ledger import Due


async def held(bench: Bench, people: int = 2) -> tuple[str, list[str]]:
    """An event of one seat with a hold and a waitlist, decided; the event and its registrations."""
    event = bench.partition.create(event_spec(1, holds=Holds(60), waitlist=Waitlist(5)))
    registrations = [bench.partition.registered(event) for _ in range(people)]
    await decide(bench, await bench.append_asked())
    return event, registrations


async def status_of_event(bench: Bench, event: str) -> EventStatus:
    """How an event stands in the ledger."""
    view = await bench.ledger.event(event)
    assert view is not None
    return view.event.status


async def test_a_hold_expires_when_its_time_is_over():
    """Not before; then by a command, and the seat goes to whoever waits."""
    bench = Bench()
    _, [ann, bob] = await held(bench)
    bench.clock.ms += 60_000
    assert await bench.ticker().tick() == 0, "the deadline must have passed"
    bench.clock.ms += 1
    assert await bench.ticker().tick() == 1
    _, high = await bench.log.bounds(0)
    await decide(bench, high - 1)
    assert await status(bench, ann) is RegistrationStatus.EXPIRED
    assert await status(bench, bob) is RegistrationStatus.HELD
    assert await bench.ticker().tick() == 0


async def test_an_event_ends_when_it_is_over():
    """Open or closed ones; once."""
    bench = Bench()
    event = bench.partition.create(event_spec())
    await decide(bench, await bench.append_asked())
    bench.clock.ms += ENDS_S * 1000 + 1
    assert await bench.ticker().tick() == 1
    await decide(bench, 2)
    view = await bench.ledger.event(event)
    assert view is not None
    assert view.event.status is EventStatus.ENDED
    assert await bench.ticker().tick() == 0


async def kinds_from(bench: Bench, offset: int) -> list[str]:
    """What was appended from an offset on."""
    return [decode_command(each.value).kind for each in await bench.log.read(0, offset, 10, 0)]


async def test_people_are_reminded_when_it_is_time():
    """Once for each reminder, and not when the event has begun."""
    bench = Bench()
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
    reminded = [each for each in await bench.ledger.facts(0, 0, 10) if each.fact.kind == "event.reminded"]
    assert [each.log_time_ms for each in reminded] == [starts_ms - 24 * 3_600_000 + 1, bench.clock.ms]
    bench.clock.ms = starts_ms
    assert await ticker.tick() == 0
    assert await status_of_event(bench, event) is EventStatus.OPEN


async def test_new_rules_are_adopted_once():
    """By each partition, also by one that nobody owns yet, with the first round; not again while they are
    undecided, nor by another ticker afterwards."""
    bench = Bench()
    ticker = bench.ticker(NEWEST_RULES)
    for _ in range(2):
        assert await ticker.tick() == 0
    assert await kinds_from(bench, 0) == ["adopt_rules"]
    await decide(bench, 0)
    for each in (ticker, bench.ticker(NEWEST_RULES)):
        await each.tick()
    assert await kinds_from(bench, 1) == []
    head = await bench.ledger.head(0)
    assert head is not None
    assert head.rules_version == NEWEST_RULES


@pytest.mark.parametrize("held_back_by", ["an operator", "an older process"])
async def test_rules_are_not_adopted_before_every_process_knows_them(held_back_by: str):
    """While an operator says so, or a process is older, partitions get the rules that all know."""
    bench = Bench()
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
    """It may have decided the command, and set it aside because it did not know the rules."""
    bench = Bench()
    ticker = bench.ticker(NEWEST_RULES)
    for known in (NEWEST_RULES, NEWEST_RULES - 1, NEWEST_RULES):
        bench.cluster.rules_known = known
        await ticker.tick()
        bench.clock.ms += 1_000
    assert await kinds_from(bench, 0) == ["adopt_rules"] * 2


async def test_a_hold_ends_with_its_event_though_the_end_was_moved():
    """The hold was made for longer; at the new end it expires, and the event ends."""
    bench = Bench()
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


async def test_an_addon_that_is_not_paid_is_released_alone():
    """Its registration stays confirmed, and the place goes to whoever waits for it."""
    bench = Bench()
    bench.partition.ask(ask.AdoptRules(NEWEST_RULES), actor=ask.Actor.SYSTEM)
    spec = event_spec(
        pools=(PoolSpec("main", 5), PoolSpec("dinner", 1)),
        categories=(category("std"), category("dinner", "dinner", addon_to=(), price_minor=900)),
        payment=PaymentTerms(transfer=BankTransfer("Conference", "DE02120300000000202051", days=7)),
        waitlist=Waitlist(5),
    )
    event = bench.partition.create(spec)
    people = [bench.partition.registered(event) for _ in range(2)]
    for each in people:
        seat = bench.partition.registration(each).seats[0].number
        bench.partition.ask(ask.ChooseAddOn(each, seat, "dinner"), event)
    last = await bench.append_asked()
    await decide(bench, last)
    bench.clock.ms += 7 * 24 * 3_600_000 + 1
    assert await bench.ticker(NEWEST_RULES).tick() == 1
    await decide(bench, last + 1)
    found = [await bench.ledger.registration(each) for each in people]
    assert [each and each.status for each in found] == [RegistrationStatus.CONFIRMED] * 2
    addons = [each.seats[1].addon for each in found if each]
    assert [each and each.status for each in addons] == [AddOnStatus.EXPIRED, AddOnStatus.HELD]


async def test_it_does_not_tick_while_the_partition_lags(monkeypatch: pytest.MonkeyPatch):
    """While much is undecided, a confirmation may stand in the log before the expiry: wait for it."""
    monkeypatch.setattr(limits, "TICK_LAG_MAX", 3)
    bench = Bench()
    event, _ = await held(bench)
    bench.clock.ms += 60_001
    for _ in range(4):
        bench.partition.register(event)
    last = await bench.append_asked(4)
    assert await bench.ticker().tick() == 0
    await decide(bench, last)
    assert await bench.ticker().tick() == 1


async def test_it_does_not_tick_a_partition_that_nobody_owns_yet():
    """Without a head there is nothing due."""
    bench = Bench()
    await bench.append(b"garbage")
    assert await bench.ticker().tick() == 0


async def test_a_round_that_comes_again_asks_again_under_another_key():
    """Within a second the same command comes twice and is a duplicate; later it is asked anew."""
    bench = Bench()
    await held(bench)
    bench.clock.ms += 60_001
    for _ in range(2):
        await bench.ticker().tick()
    bench.clock.ms += 1_000
    await bench.ticker().tick()
    asked = [decode_command(each.value) for each in await bench.log.read(0, 4, 10, 0)]
    assert [each.kind for each in asked] == ["expire_hold"] * 3
    assert asked[0].id == asked[1].id != asked[2].id
    await decide(bench, 6)
    assert bench.signals.of("decided")[-3:] == [
        ("expire_hold", "accepted", ""),
        ("expire_hold", "duplicate", ""),
        ("expire_hold", "accepted", ""),
    ]


async def test_due_work_of_one_round_is_appended_together(monkeypatch: pytest.MonkeyPatch):
    """Appends that wait for each other's disk would make a round of many holds last for seconds."""
    bench = Bench()
    await held(bench)
    dues = [Due("org_1", "evt_1", f"reg_{n}", 1, 1) for n in range(5)]

    async def due(*_: object, **__: object) -> list[Due]:
        return dues

    monkeypatch.setattr(bench.ledger, "due", due)
    waiting, all_there, honest = [0], asyncio.Event(), bench.log.append

    async def append(partition: int, record: object) -> object:
        waiting[0] += 1
        if waiting[0] == len(dues):
            all_there.set()
        await all_there.wait()
        return await honest(partition, record)  # type: ignore[arg-type] # passed on as it came

    monkeypatch.setattr(bench.log, "append", append)
    assert await asyncio.wait_for(bench.ticker().tick(), 20) == 5


async def test_it_goes_on_after_errors(monkeypatch: pytest.MonkeyPatch):
    """A ledger that is away, or a defect, costs a round, which is counted by why; the next one ticks."""
    bench = Bench()
    await held(bench)
    bench.clock.ms += 60_001
    errors: list[Exception] = [
        Unavailable("no primary"),
        OutcomeUnknown("no answer"),
        Rejected("too large"),
        ZeroDivisionError("a defect"),
    ]
    honest = bench.ledger.due

    async def due(partition: int, before_ms: int, limit: int, **which: bool) -> list[Due]:
        if errors:
            raise errors.pop(0)
        return await honest(partition, before_ms, limit, **which)

    monkeypatch.setattr(bench.ledger, "due", due)
    ticker = bench.ticker()
    ticker.interval_s = 0.0
    running = asyncio.create_task(ticker.run())
    await bench.signals.until(lambda: (1,) in bench.signals.of("ticked"))
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)
    assert bench.signals.of("tick_failed") == [("unavailable",), ("unknown",), ("rejected",), ("raised",)]


async def test_a_partition_that_fails_keeps_no_other_waiting(monkeypatch: pytest.MonkeyPatch):
    """Holds expire where they can; the round has failed all the same."""
    bench = Bench(partitions=3)
    asked: list[int] = []

    async def due(partition: int, *_: object, **__: object) -> list[Due]:
        asked.append(partition)
        if partition == 0:
            raise Unavailable("no leader")
        return []

    monkeypatch.setattr(bench.ledger, "due", due)
    with pytest.raises(Unavailable, match="no leader"):
        await bench.ticker().tick()
    assert asked == [0, 1, 2]


async def test_it_tells_how_long_a_round_took(monkeypatch: pytest.MonkeyPatch):
    """Over all partitions together."""
    bench = Bench(partitions=2)

    async def due(*_: object, **__: object) -> list[Due]:
        bench.clock.ms += 250
        return []

    monkeypatch.setattr(bench.ledger, "due", due)
    await bench.ticker().tick()
    assert bench.signals.of("tick_seconds") == [(pytest.approx(0.5),)]


async def test_one_ticks_at_a_time():
    """A second ticker waits until the first one's grant is lost or given back."""
    bench = Bench()
    first, second = bench.ticker(), bench.ticker()
    first.interval_s = second.interval_s = 0.0
    tasks = [asyncio.create_task(each.run()) for each in (first, second)]
    await bench.signals.until(lambda: len(bench.signals.of("ticked")) >= 3)
    owner = bench.cluster.owners["ticker"]
    tasks[0].cancel()
    await asyncio.gather(tasks[0], return_exceptions=True)
    before = len(bench.signals.of("ticked"))
    await bench.signals.until(lambda: len(bench.signals.of("ticked")) > before + 2)
    assert bench.cluster.owners["ticker"].term > owner.term
    tasks[1].cancel()
    await asyncio.gather(tasks[1], return_exceptions=True)


async def test_who_alone_cannot_tick_lets_others_try(monkeypatch: pytest.MonkeyPatch):
    """A ticker that reaches the coordinator but no ledger gives its grant up: holds must go on expiring."""
    bench = Bench()

    async def away(*_: object, **__: object) -> list[Due]:
        bench.clock.ms += 5_000
        raise Unavailable("no primary")

    honest = bench.ledger.due
    monkeypatch.setattr(bench.ledger, "due", away)
    cut_off, other = bench.ticker(), bench.ticker()
    cut_off.interval_s = other.interval_s = 0.0
    tasks = [asyncio.create_task(cut_off.run())]
    await asyncio.sleep(0)
    first = bench.cluster.owners["ticker"]
    tasks.append(asyncio.create_task(other.run()))
    await first.lost.wait()
    monkeypatch.setattr(bench.ledger, "due", honest)
    await bench.signals.until(lambda: (0,) in bench.signals.of("ticked"))
    assert bench.cluster.owners["ticker"].term > first.term
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


async def test_keys_of_what_came_to_nothing_are_destroyed_in_time(monkeypatch: pytest.MonkeyPatch):
    """A refusal's key goes after so many days; an accepted registration's, and a fresh refusal's, stay."""
    bench = Bench()
    partition = Partition()
    event = partition.create(event_spec(one_per_email=True))
    made = await bench.vault.reserve(3)
    bench.partition = partition
    for (key_id, _), person in zip(made, ("ann", "ann", "ann"), strict=True):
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
    left = await bench.vault.keys([key_id for key_id, _ in made])
    assert list(left) == [made[0][0], made[2][0]]
    looked: list[int] = []
    honest = bench.ledger.unaccepted_with_keys

    async def unaccepted_with_keys(partition: int, offset: int, *more: int):
        looked.append(offset)
        return await honest(partition, offset, *more)

    monkeypatch.setattr(bench.ledger, "unaccepted_with_keys", unaccepted_with_keys)
    bench.clock.ms += 24 * 3600 * 1000
    await ticker.tick()
    assert looked[0] > 0, "what was swept is not looked at again"


async def test_a_standby_ticker_extends_a_hold_once_after_an_outage(monkeypatch):
    """The outage has cost the active ticker its grant, so its successor must have noticed the outage too."""
    database, bench = FailingDatabase(monkeypatch), Bench()
    await held(bench)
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
