"""A test harness for the notification service, backed by real decisions on an in-memory ledger.

Deciding a command stores facts in the ledger. The planner turns published facts into notices (mails or
webhooks to deliver), a fan-out creates notices for everybody at an event, and the dispatcher sends them.
Tests publish the facts and step these components explicitly, so no test waits for a clock.
"""

from __future__ import annotations

import asyncio
import itertools
import random
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from tests.support.manual_clock import ManualClock
from veltrix.adapters.memory import (
    MemoryFeed,
    MemoryLedger,
    MemoryMailbox,
    MemoryNotices,
    MemoryNotificationSettings,
    MemoryVault,
)
from veltrix.domain.commands import (
    Actor,
    AdoptRules,
    Command,
    CreateEvent,
    Envelope,
    OpenEvent,
    Register,
    Transfer,
)
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventSpec, Holds, PoolSpec, Text, TicketType, Waitlist
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import command_id
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.mail.budget import UNLIMITED
from veltrix.domain.orders.registration import EncryptedPayload, Registration
from veltrix.domain.state import PartitionState
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import Attendee, KeyedHashes, Person, encrypt_person
from veltrix.formats.encoding.wire import encode_command
from veltrix.ports.feed import FactBatch
from veltrix.ports.ledger import NO_RULES_ADOPTED, Term
from veltrix.ports.log import LogIdentity, LogRecord
from veltrix.ports.notification.channel import Attempt, Mail, MailTransport, WebhookPost
from veltrix.ports.notification.notices import Notice, Notices, NoticeStatus
from veltrix.services.notification.budgets import MailBudgets
from veltrix.services.notification.caches import NoticeEvents, RecentFacts
from veltrix.services.notification.channels import Channels, all_channels
from veltrix.services.notification.circuit_breaker import CircuitBreakers
from veltrix.services.notification.config import NotificationConfig
from veltrix.services.notification.dispatcher import Dispatcher
from veltrix.services.notification.fanout import FanOuts
from veltrix.services.notification.mail.built_in_texts import built_in_texts
from veltrix.services.notification.mail.composition import SenderIdentity
from veltrix.services.notification.metrics import NoMetrics
from veltrix.services.notification.notice_data import NoticeDataLoader
from veltrix.services.notification.planner import NoticeMaker, Planner
from veltrix.services.notification.planning_horizon import PlanningHorizon
from veltrix.services.notification.shared_clock import SharedClock
from veltrix.services.notification.stores import NotificationStores
from veltrix.services.notification.webhook_sender import WebhookEndpoints
from veltrix.services.processing.batch import Entry, decide_batch

NOW_MS = 1_800_000_000_000
ORGANIZER = "org_1"
TERM = Term(epoch=1, revision=1)
SIGNER = Signer(b"s" * 32)
SENDER = SenderIdentity("Autumn Tickets", "no-reply@tickets.example", "https://tickets.example")
TEXTS = built_in_texts()  # compiled once for all tests


def settings(partitions: int = 1, **changes: Any) -> NotificationConfig:
    defaults = NotificationConfig(
        "https://tickets.example", "Autumn Tickets <no-reply@tickets.example>", SIGNER, partitions
    )
    return replace(defaults, **changes)


def text(en: str, de: str | None = None) -> Text:
    """Build a text in English, and perhaps in German."""
    return Text("en", {"en": en} if de is None else {"en": en, "de": de})


def event_spec(**changes: Any) -> EventSpec:
    """Build a conference in Berlin, by default with two ticket types, a waitlist and no holds."""
    spec = EventSpec(
        slug="autumn",
        title=text("Autumn Conference & Fair", "Herbsttagung & Messe"),
        venue=text("Old Brewery, Hall 3", "Alte Brauerei, Halle 3"),
        time_zone="Europe/Berlin",
        starts_local="2027-10-01T10:00",
        ends_local="2027-10-01T18:00",
        pools=(PoolSpec("main", capacity=10),),
        ticket_types=(
            TicketType("std", text("Standard", "Normal"), ("main",), price_minor=4900),
            TicketType("stu", text("Student", "Studierende"), ("main",), price_minor=1950),
        ),
        waitlist=Waitlist(50),
    )
    return replace(spec, **changes)


HOLDS = Holds(900)


class SeededRandomBytes:
    def __init__(self, seed: int = 7) -> None:
        self._random = random.Random(seed)

    def token(self, size: int) -> bytes:
        return self._random.randbytes(size)


@dataclass
class NotificationComponents:
    """The components of the notification service, for a test to step manually."""

    planner: Planner
    fan_outs: FanOuts
    dispatcher: Dispatcher

    async def plan(self) -> None:
        """Create the notices for all published facts, and complete every fan-out."""
        self.planner.sweep()
        while await self.planner.step():
            pass
        while await self.fan_outs.step():
            pass

    async def dispatch(self) -> None:
        """Send all due notices and record the results."""
        while await self.dispatcher.step() or self.dispatcher.busy:
            await self.dispatcher.flush()
            await asyncio.sleep(0)

    async def run(self) -> None:
        """Plan and dispatch."""
        await self.plan()
        await self.dispatch()


async def no_throttle() -> None:
    """Return immediately, in place of a real throttle."""


class NoPoster:
    """A webhook client that fails the test if it is used."""

    async def post(self, post: WebhookPost) -> Attempt:
        raise AssertionError(post.url)

    async def close(self) -> None:
        """Nothing to close."""


def stores_of(notices: Any) -> NotificationStores:
    """Return stores without webhooks, suppressions, custom texts or admin actions."""
    return NotificationStores(MemoryNotificationSettings(), notices, notices, NoPoster(), b"k" * 32)


@dataclass
class NotificationHarness:
    """One partition, with all stores that the notification service reads and writes."""

    clock: ManualClock = field(default_factory=ManualClock)
    notices: Notices = field(default_factory=MemoryNotices)
    mailbox: MailTransport = field(default_factory=MemoryMailbox)
    ledger: MemoryLedger = field(default_factory=MemoryLedger)
    vault: MemoryVault = field(default_factory=MemoryVault)
    feed: MemoryFeed = field(default_factory=MemoryFeed)
    state: PartitionState = field(default_factory=lambda: PartitionState(0, rules_version=NO_RULES_ADOPTED))
    facts: list[NumberedFact] = field(default_factory=list)
    numbers: Any = field(default_factory=lambda: itertools.count(1))

    async def begin(self) -> NotificationHarness:
        """Take ownership of the partition, adopt the newest rules as fact 1, and return self."""
        await self.ledger.take_over(0, TERM, "stage", LogIdentity("topic", partitions=1, generation=0))
        await self.submit(AdoptRules(NEWEST_RULES), actor=Actor.SYSTEM)
        return self

    async def now_ms(self) -> int:
        return self.clock.ms

    def new_process(self, stores: NotificationStores | None = None, **changes: Any) -> NotificationComponents:
        """Wire up components as `NotificationService` does. Each call simulates another process.

        Without `stores`, no circuit breaker or budget delays a notice. `changes` accepts `budget`, `hold`,
        `entropy`, `metrics`, `queries`, `throttle`, and `more` for additional channels.
        """
        hold = changes.get("hold", False)
        throttle = changes.get("throttle") or no_throttle
        metrics = changes.get("metrics") or NoMetrics()
        recent = RecentFacts()
        events = NoticeEvents(self.ledger, self.clock)
        data_loader = NoticeDataLoader(self.ledger, self.vault, events, recent)
        breakers, budgets = None, None
        if stores is not None:
            budgets = MailBudgets(stores, self.clock, changes.get("budget", UNLIMITED))
            breakers = CircuitBreakers(
                stores.deliveries, stores.action_executor, self.clock, hold_unknown_mails=hold
            )
        stores = stores or stores_of(self.notices)
        endpoints = WebhookEndpoints(stores.notification_settings, stores.secret_key)
        channels = all_channels(
            [self.mailbox], data_loader, self.clock, settings(hold_unknown=hold), stores, endpoints
        )
        if "more" in changes:
            channels = Channels({**channels.to_people, **changes["more"](data_loader)}, channels.to_endpoints)
        maker = NoticeMaker(self.notices, recent, tuple(channels.to_people), self.clock)
        dispatcher = Dispatcher(
            self.notices,
            channels,
            SharedClock(self.clock, self.now_ms),
            changes.get("entropy") or SeededRandomBytes(),
            metrics,
            throttle,
            PlanningHorizon(self.notices, self.ledger, stores, partitions=1, clock=self.clock),
            60.0,
            breakers=breakers,
            budgets=budgets,
            endpoints=endpoints if breakers else None,
        )
        fan_outs = FanOuts(self.ledger, self.notices, maker, metrics, dispatcher.wake, no_throttle)
        planner = Planner(
            self.feed,
            changes.get("queries") or self.ledger,
            self.notices,
            maker,
            events,
            metrics,
            1,
            dispatcher.forget,
            dispatcher.wake,
            fan_outs.wake,
            no_throttle,
            self.clock,
            endpoints=endpoints if breakers else None,
        )
        return NotificationComponents(planner, fan_outs, dispatcher)

    async def submit(
        self, body: Command, event: str = "", *, actor: Actor = Actor.ORGANIZER, identity: str = ""
    ) -> list[NumberedFact]:
        """Decide and commit a command, without publishing its facts."""
        identity = identity or command_id(["stage", str(next(self.numbers))])
        holder = 1 if actor is Actor.REGISTRANT else None
        envelope = Envelope(identity, ORGANIZER, event, body, actor, self.clock.ms, "f", holder)
        record = LogRecord(self.state.next_offset, self.clock.ms, encode_command(envelope))
        outcome = decide_batch(self.state, [Entry(record, envelope)], TERM, {})
        refusal = outcome.changes.decisions[0].refusal
        assert refusal is None, refusal
        await self.ledger.commit(outcome.changes)
        self.facts += outcome.changes.facts
        return list(outcome.changes.facts)

    async def publish(self, facts: Sequence[NumberedFact] | None = None) -> None:
        """Mark all facts as relayed, and publish `facts` (by default all) on the feed."""
        if self.facts:
            await self.ledger.relayed(0, TERM, self.facts[-1].seq)
        published = self.facts if facts is None else facts
        await self.feed.publish(0, published, self.state.next_offset)

    def hint(self, facts: Sequence[NumberedFact]) -> FactBatch:
        """Build the message that a feed subscriber would receive."""
        return FactBatch(0, facts, self.state.next_offset)

    async def event(self, spec: EventSpec | None = None) -> str:
        """Create and open an event; returns its id."""
        facts = await self.submit(CreateEvent(spec or event_spec(), "key_hash"))
        await self.submit(OpenEvent(), facts[0].fact.event)
        return facts[0].fact.event

    async def encrypt_person(self, event: str, person: Person) -> EncryptedPayload:
        """Encrypt personal data with a new key from the vault."""
        [(key_id, key)] = await self.vault.reserve(1)
        command = command_id(["stage", str(next(self.numbers))])
        return encrypt_person(person, key, b"n" * 12, event, command, key_id, 1)

    async def register(
        self, event: str, name: str = "Ada", *ticket_types: str, locale: str = "en", **fields: Any
    ) -> Registration:
        """Register one ticket of each type, and return the registration."""
        person = Person(name, fields.pop("email", address_of(name)), locale, **fields)
        body = Register(
            person_of(name),
            await self.encrypt_person(event, person),
            ticket_types or ("std",),
            form_version=1,
        )
        facts = await self.submit(body, event, actor=Actor.REGISTRANT)
        registration = facts[0].fact.registration
        assert registration is not None
        return registration

    async def transfer(self, registration: Registration, name: str, ticket_number: int | None = None) -> None:
        """Transfer a registration, or only the ticket with the number `ticket_number`, to another person."""
        payload = await self.encrypt_person(registration.event, Person(name, address_of(name)))
        await self.submit(
            Transfer(registration.id, person_of(name), payload, ticket_number), registration.event
        )

    async def view(self, event: str) -> Event:
        """Return the current state of an event."""
        stored = await self.ledger.event(event)
        assert stored is not None
        return stored.event

    async def notices_of(self, registration: Registration) -> list[tuple[str, str, NoticeStatus]]:
        """Return (kind, recipient, status) of a registration's notices, oldest first."""
        rows = await self.notices.of_registration(registration.id)
        return [(notice.kind, notice.recipient, status) for notice, status, _, _ in rows]

    async def kinds_and_recipients(self, registration: Registration) -> list[tuple[str, str]]:
        """Return (kind, recipient) of a registration's notices, oldest first."""
        return [(kind, recipient) for kind, recipient, _ in await self.notices_of(registration)]

    async def only_notice(self, registration: Registration) -> tuple[Notice, NoticeStatus, int, str]:
        [row] = await self.notices.of_registration(registration.id)
        return row

    def mails(self) -> list[Mail]:
        assert isinstance(self.mailbox, MemoryMailbox)
        return list(self.mailbox.sent.values())


def address_of(name: str) -> str:
    """Return the address of a sample person."""
    return f"{name.lower()}@example.org"


def person_of(name: str) -> str:
    """Return the keyed hash of a sample person."""
    return KeyedHashes(b"k" * 32).person(address_of(name))


def attendees(*names: str | None) -> list[Attendee | None]:
    return [None if name is None else Attendee(name) for name in names]
