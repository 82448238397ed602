"""Prepares an event with many registrations, and the notification service over real SQLite stores."""

from __future__ import annotations

import asyncio
import gc
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from veltrix.adapters.memory import MemoryFeed
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.adapters.sqlite import OutreachFile, SqliteLedger, SqliteNotices, SqliteVault
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.adapters.webhook import WebhookPoster
from veltrix.domain.commands import Actor, AdoptRules, Command, CreateEvent, Envelope, OpenEvent, Register
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import EventSpec, PoolSpec, Text, TicketType
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import command_id
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.state import PartitionState
from veltrix.features.messaging.webhook_endpoints import new_secret
from veltrix.formats.encoding.encryption import KeyedHashes, Person, encrypt_person, encrypt_secret
from veltrix.formats.encoding.wire import encode_command
from veltrix.ports.ledger import Term
from veltrix.ports.log import LogIdentity, LogRecord
from veltrix.ports.notification.channel import MailTransport
from veltrix.ports.notification.settings import Endpoint, Scheme, SigningSecret
from veltrix.services.notification.config import NotificationConfig
from veltrix.services.notification.mail.built_in_texts import built_in_texts
from veltrix.services.notification.metrics import NoMetrics
from veltrix.services.notification.service import NotificationService
from veltrix.services.notification.stores import NotificationStores
from veltrix.services.processing.batch import Entry, decide_batch

ORGANIZER = "acme"
TERM = Term(1, 1)
SECRET_KEY = b"k" * 32
SIGNER = Signer(b"s" * 32)
_BATCH = 400
LOOPBACK = ("127.0.0.0/8",)


class AcceptedCounter(NoMetrics):
    """Sets `all` once the expected notices are accepted. Polling the store would distort the measurement."""

    def __init__(self, expected: int) -> None:
        self._left = expected
        self.all = asyncio.Event()

    def delivered(self, seconds: float) -> None:
        self._left -= 1
        if not self._left:
            self.all.set()


@dataclass(slots=True)
class Stage:
    """The stores, and the facts of all registrations."""

    ledger: SqliteLedger
    vault: SqliteVault
    notices: SqliteNotices
    notification_settings: SqlNotificationSettings
    directory: Path
    facts: list[NumberedFact]

    def service(
        self, channels: list[MailTransport], poster: WebhookPoster, in_flight: int, metrics: NoMetrics
    ) -> NotificationService:
        """Return the service over these stores, assembled as in a platform."""
        settings = NotificationConfig(
            "https://tickets.example", "Tickets <no-reply@tickets.example>", SIGNER, 1, in_flight=in_flight
        )
        return NotificationService(
            notices=self.notices,
            queries=self.ledger,
            feed=MemoryFeed(),
            vault=self.vault,
            mail=channels,
            clock=SystemClock(),
            entropy=SystemEntropy(),
            settings=settings,
            metrics=metrics,
            stores=NotificationStores(
                self.notification_settings, self.notices, self.notices, poster, SECRET_KEY
            ),
        )

    async def endpoint(self, number: int, url: str) -> None:
        """Add an endpoint of the organizer, with a secret."""
        name, secret = f"ep_{number:032x}", f"sgn_{number:032x}"
        await self.notification_settings.put_endpoint(Endpoint(name, ORGANIZER, url))
        text = new_secret(Scheme.V1, SystemEntropy())
        sealed = encrypt_secret(text.encode(), SECRET_KEY, SystemEntropy().token(12), name, secret)
        await self.notification_settings.add_secret(SigningSecret(secret, name, Scheme.V1, sealed, 0))


def spec(people: int) -> EventSpec:
    """Return a conference with a seat for everybody."""
    return EventSpec(
        slug="bench",
        title=Text("en", {"en": "Autumn Conference & Fair"}),
        venue=Text("en", {"en": "Old Brewery, Hall 3"}),
        time_zone="Europe/Berlin",
        starts_local="2027-10-01T10:00",
        ends_local="2027-10-01T18:00",
        pools=(PoolSpec("main", people),),
        ticket_types=(TicketType("std", Text("en", {"en": "Standard"}), ("main",), 4900),),
    )


@asynccontextmanager
async def stage(directory: Path, people: int) -> AsyncIterator[Stage]:
    """Prepare an event with that many confirmed one-ticket registrations, decided and published."""
    await asyncio.to_thread(directory.mkdir, parents=True, exist_ok=True)
    async with AsyncExitStack() as stack:
        ledger = await SqliteLedger.open(directory / "ledger.db")
        stack.push_async_callback(ledger.close)
        vault = await SqliteVault.open(directory / "vault.db")
        stack.push_async_callback(vault.close)
        notices = await SqliteNotices.open(directory / "notices.db")
        stack.push_async_callback(notices.close)
        notification_settings = SqlNotificationSettings(await OutreachFile.open(directory / "outreach.db"))
        stack.push_async_callback(notification_settings.close)
        facts = await _register_people(ledger, vault, people)
        built_in_texts().load()  # a one-time startup cost, which must not be measured
        gc.collect()
        gc.freeze()  # a real process would not spend garbage collection time on these setup objects
        yield Stage(ledger, vault, notices, notification_settings, directory, facts)


async def _register_people(ledger: SqliteLedger, vault: SqliteVault, people: int) -> list[NumberedFact]:
    await ledger.take_over(0, TERM, "bench", LogIdentity("bench", 1, 0))
    state, facts = PartitionState(0), list[NumberedFact]()
    clock, hashes = SystemClock(), KeyedHashes(b"h" * 32)
    event = ""

    async def decide(bodies: list[tuple[str, Command]], actor: Actor) -> None:
        entries = []
        for offset, (identity, body) in enumerate(bodies, state.next_offset):
            now_ms = clock.now_ms()
            envelope = Envelope(identity, ORGANIZER, event, body, actor, now_ms, "f")
            entries.append(Entry(LogRecord(offset, now_ms, encode_command(envelope)), envelope))
        outcome = decide_batch(state, entries, TERM, {})
        await ledger.commit(outcome.changes)
        facts.extend(outcome.changes.facts)

    await decide([(command_id(["adopt"]), AdoptRules(NEWEST_RULES))], Actor.SYSTEM)
    await decide([(command_id(["create"]), CreateEvent(spec(people), "key_hash"))], Actor.ORGANIZER)
    event = facts[-1].fact.event
    await decide([(command_id(["open"]), OpenEvent())], Actor.ORGANIZER)
    keys = await vault.reserve(people)
    for start in range(0, people, _BATCH):
        bodies: list[tuple[str, Command]] = []
        for number in range(start, min(start + _BATCH, people)):
            identity, (key_id, key) = command_id(["register", str(number)]), keys[number]
            email = f"person{number}@example.org"
            payload = encrypt_person(
                Person(f"Person {number}", email), key, b"n" * 12, event, identity, key_id, 1
            )
            bodies.append((identity, Register(hashes.person(email), payload, ("std",), 1)))
        await decide(bodies, Actor.REGISTRANT)
    await ledger.relayed(0, TERM, facts[-1].seq)
    return facts
