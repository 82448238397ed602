"""Generates candidate command logs, from which `write_rules.py` selects the regression recording of each
version of the business rules.

The logs come from the simulator, tests, random commands, fixed scenarios and mutations of those. A log
"adopts" a rules version with an `AdoptRules` command.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, replace
from random import Random
from typing import Any, Final
from unittest.mock import patch

import msgspec
import pytest
from msgspec import UNSET

from tests.support.domain.partition import (
    NOW_MS,
    Partition,
    dummy_payload,
    event_spec,
    make_ticket_type,
    partition_with_rules,
    with_capacity,
)
from tests.support.domain.random_commands import CommandGenerator, any_intent, any_spec
from tests.support.draws import PartitionDraw
from tests.support.released import rare_changes, rare_decisions, rare_orders, rare_seating
from tests.support.released.rules_replay import adoption_record, is_adoption
from veltrix.adapters.memory import MemoryLog
from veltrix.domain import commands, limits
from veltrix.domain.commands import Actor, Envelope
from veltrix.domain.events.event import Waitlist, WaitlistMode
from veltrix.domain.identifiers import command_id
from veltrix.formats.encoding.wire import WireError, decode_command, encode_command
from veltrix.lab.simulator import explore
from veltrix.lab.simulator.cluster import NEW_RELEASE, Cluster
from veltrix.lab.simulator.faults import FAULTS
from veltrix.lab.simulator.faults.processes import RollingUpgrade

SIMULATED_S: Final = 8.0
WALK_STEPS: Final = 100
COMMANDS_PER_VARIATION: Final = 12
DAY_MS: Final = 86_400_000
PAUSES_MS: Final = (*[0] * 12, 1_000, 60_000, 3_600_000, DAY_MS, 15 * DAY_MS, 120 * DAY_MS, 2_000 * DAY_MS)
"""The random pauses before the commands of a mutated log: mostly none, but some long enough for deadlines."""
EVENT_COMMANDS: Final = (
    *(commands.CancelEvent(), commands.EndEvent(), commands.DeleteEvent()) * 2,
    commands.CancelDay("day-2", refund=True),
    commands.GiveUpBeacon(),
    commands.MarkRestored(NOW_MS, skip_tickets=100),
)
"""Commands that a mutated log occasionally picks at random. Those listed twice are twice as likely."""
RARE_SCENARIOS: Final = (
    *rare_decisions.SCENARIOS,
    *rare_orders.SCENARIOS,
    *rare_seating.SCENARIOS,
    *rare_changes.SCENARIOS,
)


@dataclass(frozen=True)
class Log:
    """The records of one partition, as pairs of append time and wire bytes."""

    source: str
    partition: int
    records: tuple[tuple[int, bytes], ...]


def simulated_logs(rules_version: int, seed: int) -> list[Log]:
    """Run the simulator on a cluster that stays at a rules version, and return the logs of its partitions.

    The run does not lower any limits, because a replay must not depend on where limits are defined.
    """
    with (
        patch.object(Cluster, "rules_known", lambda cluster: rules_version),
        patch.object(explore, "OLD_RELEASE", NEW_RELEASE),
        patch.object(explore, "override_limits", lambda bounds: nullcontext()),
        _captured_logs(f"simulator, seed {seed}") as logs,
    ):
        explore.run(seed, SIMULATED_S, faults=[name for name in FAULTS if name != RollingUpgrade.name])
    return logs


def logs_of_tests(arguments: Sequence[str]) -> list[Log]:
    """Run pytest in this process, and return the logs that the tests wrote."""
    collector = _LogCollector()
    # This module is imported before pytest can rewrite the assertions of `tests.support`.
    options = ["-q", "-W", "ignore::pytest.PytestAssertRewriteWarning"]
    exit_code = pytest.main([*options, *arguments], plugins=[collector])
    if exit_code != pytest.ExitCode.OK:
        raise SystemExit("The tests whose commands are recorded must pass.")
    return collector.logs


class _LogCollector:
    """A pytest plugin that keeps the logs of every test."""

    def __init__(self) -> None:
        self.logs: list[Log] = []

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        """Capture the logs of a test and of its fixtures."""
        with _captured_logs(f"{item.path.name}::{item.name}") as logs:
            result = yield
        self.logs += logs
        return result


@contextmanager
def _captured_logs(source: str) -> Generator[list[Log]]:
    """Yield a list that is filled at the end with the content of every new `MemoryLog` and `Partition`."""
    logs: list[Log] = []
    topics: list[Any] = []
    partitions: list[Partition] = []
    init_log = MemoryLog.__init__
    init_partition = Partition.__init__

    def capture_log(log: MemoryLog, *arguments: Any, **options: Any) -> None:
        init_log(log, *arguments, **options)
        topics.append(log._records)

    def capture_partition(partition: Partition, *arguments: Any, **options: Any) -> None:
        init_partition(partition, *arguments, **options)
        partitions.append(partition)

    with (
        patch.object(MemoryLog, "__init__", capture_log),
        patch.object(Partition, "__init__", capture_partition),
    ):
        yield logs
    for topic in topics:
        for number, records in enumerate(topic):
            logs.append(Log(source, number, tuple((record.append_ms, record.value) for record in records)))
    logs += [_log_of(source, partition) for partition in partitions]


def _log_of(source: str, partition: Partition) -> Log:
    records = tuple((append_ms, encode_command(envelope)) for envelope, append_ms in partition.log)
    return Log(source, partition.state.partition, records)


def random_walk(rules_version: int, seed: int) -> Log:
    """Return random commands for two small events, as the domain's state machine draws them."""
    random = Random(f"{rules_version}/{seed}")
    partition = partition_with_rules(rules_version)
    events = [partition.create(any_spec(random, slug)) for slug in ("first", "second")]
    generator = CommandGenerator(partition, events)
    for _ in range(WALK_STEPS):
        envelope = generator.envelope(any_intent(random))
        if envelope is not None:
            partition.judge(envelope)
    return _log_of(f"random walk, seed {seed}", partition)


def unusual_records(rules_version: int) -> Log:
    """Return records that no request leads to: most are refused before a rule sees them."""
    partition = Partition()
    event = partition.create(event_spec())
    registration = partition.registered(event)
    valid = _log_of("unusual records", partition)
    value = valid.records[-1][1]
    long_text = "x" * (limits.COMMAND_TEXT_MAX_CHARS + 1)
    envelopes = [
        partition.envelope(commands.Cancel(long_text), event),
        partition.envelope(commands.ErasePerson(long_text), long_text, organizer=long_text),
        partition.envelope(commands.CloseEvent(), event, fingerprint=long_text),
        partition.envelope(
            commands.CheckIn(ticket_number=1, holder=1, scan_id="scan", scanned_at_ms=-1), event
        ),
        partition.envelope(commands.ExtendHold(registration, 2**53), event),
        partition.envelope(commands.CorrectTime(limits.CLOCK_MAX_MS + 1), actor=Actor.SYSTEM),
        partition.envelope(commands.CorrectTime(-1), actor=Actor.SYSTEM),
        partition.envelope(commands.AdoptRules(rules_version), actor=Actor.SYSTEM),
        partition.envelope(commands.AdoptRules(rules_version - 1), actor=Actor.SYSTEM),
    ]
    values = [
        value.replace(b'"v":1', b'"v":999'),
        value.replace(b'"kind":"', b'"kind":"no_'),
        value.replace(b'"id":"', b'"id":"no_'),
        value.replace(b'"person":"', b'"person":"\\u0000'),
        value.ljust(limits.RECORD_MAX_BYTES + 1),
        *map(encode_command, envelopes),
    ]
    return replace(valid, records=(*valid.records, *((NOW_MS, value) for value in values)))


def logs_at_limits(rules_version: int) -> list[Log]:
    """Return logs that exceed the limits which random commands do not reach."""
    return [_long_waitlist(rules_version), _crowded_registration(rules_version), _large_draw()]


def rare_logs(rules_version: int) -> Iterator[Log]:
    """Yield a log for each of the `RARE_SCENARIOS`, and one that repeats a malformed command."""
    for scenario in RARE_SCENARIOS:
        scenario(partition := partition_with_rules(rules_version))
        yield with_adoption(_log_of(scenario.__name__.replace("_", " "), partition), rules_version)
    malformed = Partition().envelope(commands.Cancel("x" * (limits.COMMAND_TEXT_MAX_CHARS + 1)))
    repeated = Log("repeated malformed command", 0, ((NOW_MS, encode_command(malformed)),) * 2)
    yield with_adoption(repeated, rules_version)


def _large_draw() -> Log:
    draw = PartitionDraw()
    for _ in range(limits.DRAWN_PER_DECISION + 1):
        draw.enter()
    draw.finish()
    return _log_of("more entries than fit into a decision", draw.partition)


def _long_waitlist(rules_version: int) -> Log:
    partition = partition_with_rules(rules_version)
    parties = limits.PROMOTIONS_PER_DECISION + 2
    spec = event_spec(1, waitlist=Waitlist(parties, WaitlistMode.STRICT, promote_after_close=False))
    event = partition.create(spec)
    for _ in range(parties + 1):
        partition.register(event)
    larger = with_capacity(spec, main=parties + 1)
    partition.submit(commands.ChangeEvent(larger, partition.event(event).version), event)
    partition.submit(commands.ContinuePromotions(), event, actor=Actor.SYSTEM)
    return _log_of("more promotions than fit into a decision", partition)


def _crowded_registration(rules_version: int) -> Log:
    partition = partition_with_rules(rules_version)
    event = partition.create(event_spec(100, ticket_types=(make_ticket_type("std", price_minor=10_000),)))
    registration = partition.registered(event, person="payer")
    bodies: list[commands.Command] = [
        *(
            commands.QuestionPayment(registration, f"question-{number}")
            for number in range(limits.PAYMENT_QUESTIONS_PER_REGISTRATION_MAX + 1)
        ),
        *(
            commands.RecordPayment(registration, "payer", 100, f"transfer-{number}")
            for number in range(limits.PAYMENTS_MAX + 1)
        ),
        *[commands.IssueInvoice(registration, "INV", "en", dummy_payload("cmd_invoice"))]
        * (limits.REQUESTED_INVOICES_MAX + 1),
        *[commands.AddTicket(registration, "std")] * limits.TICKETS_PER_REGISTRATION_MAX,
    ]
    for body in bodies:
        partition.submit(body, event)
    return _log_of("many questions, payments, invoices and tickets", partition)


def without_adoptions(log: Log) -> Log:
    """Return the log without its changes of the rules version."""
    records = tuple(record for record in log.records if not is_adoption(record[1]))
    return replace(log, records=records)


def with_adoption(log: Log, rules_version: int, offset: int = 0) -> Log:
    """Return the log with a record at `offset` that adopts a rules version and leaves log time alone."""
    adoption = (log.records[offset][0], adoption_record(rules_version, offset))
    return replace(log, records=(*log.records[:offset], adoption, *log.records[offset:]))


def variation(log: Log, random: Random) -> Log:
    """Return a part of the log, followed by its commands in another order, later, or changed.

    Tests rarely send a command in the wrong state, so most refusals of the later rules come from here.
    """
    envelopes = [envelope for envelope in _envelopes(log) if envelope.event]
    if not envelopes:
        return log
    records = list(log.records[: random.randint(len(log.records) // 2 + 1, len(log.records))])
    now_ms = records[-1][0]
    for _ in range(COMMANDS_PER_VARIATION):
        now_ms += random.choice(PAUSES_MS)
        identity = command_id(["variation", str(len(records))])
        envelope = replace(_varied(random.choice(envelopes), random), id=identity, stamp_ms=now_ms)
        value = encode_command(envelope)
        records.append((now_ms, _with_one_value_changed(value, random) if random.random() < 0.25 else value))
    return Log(f"variation of {log.source.removeprefix('variation of ')}", log.partition, tuple(records))


def event_variations(logs: Sequence[Log], random: Random) -> Iterator[Log]:
    """Yield logs that only create an event of these logs, with one value changed."""
    creations = [
        (log, append_ms, value)
        for log in logs
        for append_ms, value in log.records
        if b'"kind":"create_event"' in value
    ]
    while True:
        log, append_ms, value = random.choice(creations)
        records = ((append_ms, _with_one_value_changed(value, random)),)
        yield Log(f"variation of an event in {log.source}", log.partition, records)


def _envelopes(log: Log) -> Iterator[Envelope]:
    for _, value in log.records:
        try:
            yield decode_command(value)
        except WireError:
            continue


def _varied(envelope: Envelope, random: Random) -> Envelope:
    """Return the command itself or another one about the same subject, perhaps from another sender."""
    body: Any = envelope.body
    if random.random() < 0.05:
        body = random.choice(EVENT_COMMANDS)
    elif getattr(body, "registration", "") and random.random() < 0.5:
        body = _command_about(body.registration, envelope, random)
    senders: list[dict[str, Any]] = [
        *[{}] * 4,
        *[{"actor": Actor.ORGANIZER, "holder": None, "ticket_number": None}] * 3,
        {"actor": Actor.REGISTRANT, "holder": random.choice([1, 1, 2])},
        {"actor": Actor.REGISTRANT, "holder": 1, "ticket_number": random.randint(1, 3)},
    ]
    version = random.randint(1, 3) if random.random() < 0.05 else None
    return replace(envelope, body=body, version=version, **random.choice(senders))


def _command_about(registration: str, envelope: Envelope, random: Random) -> commands.Command:
    person = envelope.person or "person-1"
    payload = dummy_payload(envelope.id)
    ticket_number = random.randint(1, 3)
    type_key = getattr(envelope.body, "ticket_type", "std")
    return random.choice(
        [
            commands.AddTicket(registration, type_key),
            commands.Approve(registration),
            commands.Cancel(registration, random.choice([None, ticket_number])),
            commands.ChangeAnswers(registration, person, payload, form_version=1),
            commands.ConfirmHold(registration),
            commands.CorrectPass(registration, random.choice([-1, 1])),
            commands.Decline(registration, person),
            commands.EndTestMode(registration),
            commands.EndTicket(registration, ticket_number, "day-2"),
            commands.ExpireHold(registration, random.randint(1, 2)),
            commands.ExtendHold(registration, ttl_s=600),
            commands.IssueInvoice(registration, "INV", "en", payload),
            commands.Move(registration, ticket_number, type_key),
            commands.OpenPayment(registration, "payment-1"),
            commands.QuestionPayment(registration, "question-1", answered=random.random() < 0.3),
            commands.RecordPayment(registration, person, random.choice([-1_000, 100, 2_500, 20_000])),
            commands.RefundDay(registration, "day-2"),
            commands.ReleaseHold(registration),
            commands.RemoveAttendee(registration, person, payload, ticket_number),
            commands.ReturnMoney(registration, percent=random.choice([UNSET, 50])),
            commands.ReturnVisit(registration, "visit-1"),
            commands.SettleAccount(registration),
            commands.Transfer(registration, "person-2", payload, random.choice([None, ticket_number])),
            commands.VerifyEntry(registration, person, person),
            commands.Withdraw(registration),
        ]
    )


def _with_one_value_changed(value: bytes, random: Random) -> bytes:
    """Return a command's bytes with one number, flag, text or list of its body changed."""
    command = msgspec.json.decode(value)
    locations = list(_value_locations(command["body"]))
    if not locations:
        return value
    container, key = random.choice(locations)
    match container[key]:
        case bool(flag):
            container[key] = not flag
        case int(number):
            container[key] = random.choice([number - 1, number + 1, -number, 0, 10**12])
        case str():
            container[key] = random.choice(["", "unknown", "?" * 3_000])
        case list(items):
            container[key] = random.choice([[], items * 2, items * 300 if len(items) < 4 else []])
    return msgspec.json.encode(command)


def _value_locations(container: Any) -> Iterator[tuple[Any, Any]]:
    """Yield the container and the key of every value in decoded JSON, except objects and nulls."""
    for key, value in container.items() if isinstance(container, dict) else enumerate(container):
        if not isinstance(value, dict | None):
            yield container, key
        if isinstance(value, dict | list):
            yield from _value_locations(value)
