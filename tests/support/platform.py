"""An in-memory Veltrix for tests.

The registration service handles HTTP and appends commands to the log. The processing service decides (accepts
or refuses) them, and stores the resulting state and facts in the ledger. Tests can stop processing to keep
commands pending.
"""

from __future__ import annotations

import asyncio
import itertools
import json
from collections import Counter
from collections.abc import AsyncIterator, Iterable, Iterator
from contextlib import asynccontextmanager
from datetime import date, datetime
from typing import Any
from zoneinfo import ZoneInfo

import httpx

from tests.support.clock import is_virtual_time, wall_clock, within
from tests.support.released.snapshots import load_snapshot, read_snapshot
from tests.support.storage import serializing
from veltrix.adapters.memory import (
    MemoryAccess,
    MemoryBeacon,
    MemoryCluster,
    MemoryCoordinator,
    MemoryDocuments,
    MemoryFeed,
    MemoryIsolation,
    MemoryJournal,
    MemoryLedger,
    MemoryLog,
    MemoryNotices,
    MemoryNotificationSettings,
    MemoryOrderRows,
    MemoryReplies,
    MemoryVault,
)
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.domain.credentials import Signer
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import addressees
from veltrix.domain.values import replace
from veltrix.foundation.commands.settings import Settings
from veltrix.foundation.web.authentication import new_api_key
from veltrix.foundation.web.meters import NoMeters
from veltrix.observability.metrics import NullMetrics
from veltrix.observability.tracing import OFF
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.log import Appended, LogRecord, Record
from veltrix.ports.notification.accounts import InboxPage, InboxPosition
from veltrix.ports.notification.channel import Attempt, SendOutcome, UrlRejection, UrlRejectionReason
from veltrix.ports.registration import NotificationPorts, Ports
from veltrix.services.notification.mail.built_in_texts import built_in_texts
from veltrix.services.notification.mail.composition import SenderIdentity
from veltrix.services.notification.mail.previews import TemplatePreviews
from veltrix.services.processing.service import ProcessingService
from veltrix.services.registration.service import RegistrationService
from veltrix.services.registration.wiring.foundation import Externals

EVENT: dict[str, Any] = {
    "slug": "party",
    "title": {"default": "en", "values": {"en": "Party", "de": "Feier"}},
    "time_zone": "Europe/Berlin",
    "starts_at": "2031-05-01T10:00",
    "ends_at": "2031-05-01T18:00",
    "pools": [{"key": "main", "capacity": 3}],
    "categories": [
        {"key": "std", "title": "Standard", "price": {"amount_minor": 2500, "currency": "EUR"}},
        {"key": "vip", "title": "VIP", "price": {"amount_minor": 9900, "currency": "EUR"}},
    ],
    "waitlist": {"size": 2, "mode": "strict"},
}
FAST_SETTINGS = Settings(
    key_block=50, keys_reserved_low=50, queue_shown_after_s=5.0, wait_default_s=5.0, stop_timeout_s=5.0
)

SPINS_BEFORE_SLEEP = 1_000
"""How often `until` yields to other tasks before it starts to sleep between checks."""
POLL_S = 0.004
"""The pause between polling requests. Without it, each step of background work would cost a request."""

_numbers = itertools.count(1)


def growing_pauses_s() -> Iterator[float]:
    """Yield pauses between polling requests, so that a wait of seconds does not cost thousands of them."""
    pause_s = POLL_S
    while True:
        yield pause_s
        pause_s = min(1.2 * pause_s, 25 * POLL_S)


def local_today() -> date:
    """Today in the time zone of `EVENT`, which dates its invoices and payments."""
    return datetime.now(ZoneInfo(EVENT["time_zone"])).date()


def new_idempotency_key() -> str:
    """Return a new Idempotency-Key that is long enough for unauthenticated requests."""
    return f"key-{next(_numbers):032d}"


def order_form(name: str) -> dict[str, str]:
    """Return the checkout's form for one ticket."""
    return {"name": name, "email": f"{name.lower()}@example.org", "s0.category": "std"}


def order_body(
    name: str = "Ada", tickets: int = 1, ticket_type: str = "std", **overrides: Any
) -> dict[str, Any]:
    """Return the request body for an order of so many tickets of one type."""
    return {
        "contact": {"name": name, "email": f"{name.lower()}@example.org"},
        "seats": [{"category": ticket_type}] * tickets,
        **overrides,
    }


class FastPollingLog(MemoryLog):
    """A log with short read waits on real time, so that processing stops quickly.

    If `fault` is set, every append raises it. If `keeps` is also set, the record is stored first.
    """

    fault: Exception | None = None
    keeps = False

    async def append(self, partition: int, record: Record) -> Appended:
        if self.fault is None:
            return await super().append(partition, record)
        if self.keeps:
            await super().append(partition, record)
        raise self.fault

    async def read(self, partition: int, offset: int, max_records: int, wait_s: float) -> list[LogRecord]:
        is_virtual = is_virtual_time()
        return await super().read(partition, offset, max_records, wait_s if is_virtual else min(wait_s, 0.01))


class FakeDestinations:
    """A webhook URL validator that rejects only 127.0.0.1."""

    async def validate_url(self, url: str) -> UrlRejection | None:
        return (
            UrlRejection(UrlRejectionReason.NOT_PUBLIC, "127.0.0.1 (loopback)")
            if "127.0.0.1" in url
            else None
        )


class AcceptingMailServers:
    """Mail servers that accept every account and mail, without connecting anywhere."""

    async def send(self, account: Any, mail: Any) -> Attempt:
        return Attempt(SendOutcome.ACCEPTED)

    async def check(self, account: Any, mail: Any = None) -> None:
        return None

    async def read_reports(self, account: Any, after: Any) -> InboxPage:
        return InboxPage([], InboxPosition(), has_more=False)


class Platform:
    """Both services with in-memory adapters, which keyword arguments can replace.

    `public` is an anonymous HTTP client. `running_platform` gives the `organizer` client an API key.
    """

    def __init__(
        self,
        settings: Settings = FAST_SETTINGS,
        partitions: int = 1,
        rules_version: int = NEWEST_RULES,
        **changes: Any,
    ) -> None:
        clock = changes.pop("clock", None)
        losses = changes.pop("losses", None)
        cluster = changes.pop("cluster", None) or MemoryCluster()
        self.clock = clock or SystemClock()
        self.entropy = changes.pop("entropy", None) or SystemEntropy()
        self.log: Any = changes.pop("log", None) or FastPollingLog(partitions, clock=self.clock)
        self.ledger: Any = changes.pop("ledger", None) or serializing(MemoryLedger(clock=clock), losses)
        self.vault: Any = changes.pop("vault", None) or MemoryVault()
        self.feed = MemoryFeed()
        self.replies: Any = changes.pop("replies", None) or MemoryReplies()
        self.access = MemoryAccess()
        self.documents: Any = changes.pop("documents", None) or MemoryDocuments()
        self.journal_store = MemoryJournal()
        self.order_rows = MemoryOrderRows()
        self.beacon: Any = changes.pop("beacon", None) or MemoryBeacon(self.clock)
        self.signer = Signer(b"s" * 32)
        self.notification_settings = MemoryNotificationSettings()
        self.notices = MemoryNotices(clock=clock)
        self.notification_ports = NotificationPorts(
            self.notification_settings,
            self.notices,
            changes.pop("destinations", None) or FakeDestinations(),
            b"t" * 32,
            TemplatePreviews(SenderIdentity("Acme", "acme@example.org", "http://house"), built_in_texts()),
            self.notices,
            changes.pop("mail_servers", None) or AcceptingMailServers(),
        )
        ports = Ports(
            log=self.log,
            queries=changes.pop("wrap_ledger", lambda ledger: ledger)(self.ledger),
            vault=self.vault,
            feed=self.feed,
            replies=self.replies,
            access=self.access,
            documents=self.documents,
            journal=self.journal_store,
            order_rows=self.order_rows,
            clock=self.clock,
            entropy=self.entropy,
        )
        externals = Externals(
            ports=ports,
            signer=self.signer,
            isolation=changes.pop("isolation", None) or MemoryIsolation(),
            meters=NoMeters(),
            tracer=OFF,
            payment_providers={},
            notification=self.notification_ports,
            console=None,
            people=None,
            beacon=self.beacon,
        )
        self.externals = replace(externals, **changes)
        self.service: Any = RegistrationService(self.externals, settings or Settings())
        self._rules_version: int = rules_version
        self._processing: ProcessingService | None = None
        self._cluster = cluster
        self._responded_ms = 0
        self.public = self.client()
        self.organizer = self.public
        self.key = ""
        self.recorded: dict[str, Any] = {}

    def client(self, key: str = "", **headers: str) -> httpx.AsyncClient:
        """Return an HTTP client, authenticated if `key` is given."""
        if key:
            headers["authorization"] = f"Bearer {key}"
        transport = httpx.ASGITransport(self.service.app, raise_app_exceptions=True)
        hooks = {"request": [self._advance_past_last_response], "response": [self._record_response_time]}
        return httpx.AsyncClient(
            transport=transport, base_url="http://house", headers=headers, event_hooks=hooks
        )

    async def _advance_past_last_response(self, request: httpx.Request) -> None:
        """Give a change a later timestamp than the last response, as a network would. Whether timestamps are
        equal then depends on the test (`wall_clock.freeze`), and not on the machine's speed."""
        if request.method != "GET" and wall_clock.now_ms() == self._responded_ms:
            wall_clock.elapse(0.001)  # yielding to other tasks would change the order of concurrent requests

    async def _record_response_time(self, _response: httpx.Response) -> None:
        self._responded_ms = wall_clock.now_ms()

    async def new_key(self, *scopes: str, organizer: str = "acme") -> str:
        """Create an API key, and return its secret."""
        key, text = new_api_key(organizer, [Scope(scope) for scope in scopes], self.entropy, self.clock)
        await self.access.add(key)
        return text

    def add_member_key(self, key: ApiKey, events: Iterable[str]) -> None:
        """Accept a key that is limited to events, like a member's. No store keeps such a limit."""
        self.access._keys[key.id] = replace(key, events=frozenset(events))

    async def start_processing(self) -> None:
        """Start the processing service, which decides commands."""
        assert self._processing is None
        self._processing = ProcessingService(
            log=self.log,
            ledger=self.ledger,
            feed=self.feed,
            replies=self.replies,
            vault=self.vault,
            coordinator=MemoryCoordinator(self._cluster),
            clock=self.clock,
            metrics=NullMetrics(),
            rules_version=self._rules_version,
        )
        await self._processing.start()

    async def wait_for_rules_adoption(self) -> None:
        """Wait until the first log partition has switched to the configured version of the business rules."""
        head = None
        async with within(30):
            while head is None or head.rules_version < self._rules_version:
                head = await self.ledger.head(0)
                await asyncio.sleep(0)

    async def adopt_newest_rules(self) -> None:
        """Restart processing with the newest rules version, as when an operator unpins the version."""
        await self.stop_processing()
        self._rules_version = NEWEST_RULES
        await self.start_processing()
        await self.wait_for_rules_adoption()

    async def log_length(self) -> int:
        """Return the number of records in the first log partition, decided or not."""
        _, end = await self.log.bounds(0)
        return int(end)

    async def until_appended(self, count: int) -> None:
        """Wait until at least this many records were appended to the first partition."""
        async with within(30):
            while await self.log_length() < count:  # noqa: ASYNC110 - the log signals only its readers
                await asyncio.sleep(POLL_S)

    async def stop_processing(self) -> None:
        """Stop deciding commands."""
        if self._processing is not None:
            processing, self._processing = self._processing, None
            await processing.stop()

    async def start_registration(self) -> None:
        """Replace the stopped registration service by a new one, which has only what is stored."""
        self.service = RegistrationService(self.externals, self.service.settings)
        await self.service.start()
        self.public, self.organizer = self.client(), self.client(self.key)

    async def open_event(self, **changes: Any) -> str:
        """Create and open an event, and return its id."""
        body = EVENT | {"slug": f"party-{next(_numbers)}"} | changes
        created = await self.organizer.post("/v1/events", json=body)
        assert created.status_code == 201, created.text
        event: str = created.json()["id"]
        opened = await self.organizer.post(f"/v1/events/{event}/open")
        assert opened.status_code == 200, opened.text
        return event

    async def register(self, event: str, body: Any = None, **headers: str) -> httpx.Response:
        """Post an unauthenticated registration request."""
        all_headers = {"idempotency-key": new_idempotency_key()} | {
            name.replace("_", "-"): value for name, value in headers.items()
        }
        return await self.public.post(
            f"/v1/events/{event}/registrations", json=body or order_body(), headers=all_headers
        )


@asynccontextmanager
async def running_platform(
    settings: Settings = FAST_SETTINGS, *, deciding: bool = True, snapshot: str = "", **changes: Any
) -> AsyncIterator[Platform]:
    """Run a platform whose `organizer` client has an admin API key.

    With `deciding=False`, commands stay pending until the test calls `start_processing`. With the name of a
    `snapshot`, the platform starts on an earlier release's data, whose ids are in `platform.recorded`.
    """
    platform = Platform(settings, **changes)
    if snapshot:
        await load_snapshot(platform, read_snapshot(snapshot))
    if deciding:
        await platform.start_processing()
    await platform.service.start()
    platform.key = await platform.new_key("read", "write", "check-in", "admin")
    platform.organizer = platform.client(platform.key)
    try:
        yield platform
    finally:
        await platform.service.stop()
        await platform.stop_processing()


def fast_settings(**changes: Any) -> Settings:
    """Return the default test settings with the given overrides."""
    return replace(FAST_SETTINGS, **changes)


async def until(condition: Any, timeout_s: float = 30.0) -> None:
    """Wait until the condition holds, first by yielding to other tasks and then by sleeping."""
    async with within(timeout_s):
        for turn in itertools.count():
            if condition():  # there is no event to wait for
                return
            await asyncio.sleep(0 if turn < SPINS_BEFORE_SLEEP else POLL_S)


async def notices_of(platform: Platform) -> Counter[NoticeKind]:
    """Count, by kind, the mails that the facts in the ledger call for."""
    facts = [
        numbered
        for number in range(platform.log.identity.partitions)
        for numbered in await platform.ledger.facts(number, after_seq=0, limit=1_000)
    ]
    return Counter(addressee.kind for numbered in facts for addressee in addressees(numbered.fact))


def parse_ndjson(text: str) -> list[Any]:
    """Parse newline-delimited JSON."""
    return [json.loads(line) for line in text.splitlines() if line]
