"""Runs random payment scenarios (stories) against an in-process platform.

Time is virtual, so waiting costs nothing and a seed always gives the same story.
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from functools import partial
from random import Random
from typing import Any, TypeVar

from tests.payment_doubles.mollie import MollieDouble
from tests.payment_doubles.stripe import StripeDouble
from tests.support.clock import wall_clock
from tests.support.console.browsing import Browser, signed_in
from tests.support.invoices.full_replay import books_differences
from tests.support.money_stories.transport import Response, Transport
from tests.support.notification.harness import NoPoster
from tests.support.order_rows import platform_row_differences
from tests.support.platform import Platform, fast_settings
from tests.support.storage import reloading_decider
from veltrix.adapters.memory import MemoryFeed, MemoryLog, MemoryMailbox, MemoryMembers
from veltrix.adapters.payment_providers.mollie import Mollie
from veltrix.adapters.payment_providers.stripe import Stripe
from veltrix.cli.events import event_row
from veltrix.domain import limits
from veltrix.features.tasks.announcer import SaleLine, sale_line
from veltrix.features.tasks.news import NotificationState, Sale
from veltrix.formats.encoding.wire import decode_command
from veltrix.formats.formatting.formatter import Formatter
from veltrix.foundation.jobs import due_times
from veltrix.foundation.records.fact_reader import REACTION_CURSOR_S
from veltrix.lab.simulator.loop import SimulatedLoop
from veltrix.ports.log import Appended, Record
from veltrix.ports.paging import all_events
from veltrix.ports.registration import ConsolePorts
from veltrix.services.notification.config import NotificationConfig
from veltrix.services.notification.service import NotificationService
from veltrix.services.notification.stores import NotificationStores
from veltrix.services.registration.service import RegistrationService

START = datetime(2031, 3, 4, 10, tzinfo=UTC)
"""Stories start on 4 March and continue on 3 April, which exposes a swapped day and month."""
PARTITIONS = 2
BASE_URL = "http://house.example.org"
"""The URL looks public because Mollie sends webhooks only to public URLs. Nothing connects to it."""
POLL_ROUND_S = 1.3 * due_times.JOB_POLL_S
"""Every worker looks for due work within this time."""
QUIET_S = limits.INVOICE_DEBOUNCE_S + 1
"""The longest intentional delay of background work, except for daily checks."""
SETTLE_ROUNDS_MAX = 30
RESTARTS_ROUNDS_MAX = 300
"""With restarts, each command of a worker can take a round."""
STORY_MAX_S = 10 * 365 * 86_400

PROVIDERS = ((StripeDouble, Stripe), (MollieDouble, Mollie))
"""The provider alternates every two seeds, because stories with odd and even seeds end differently."""

T = TypeVar("T")


class Fault(StrEnum):
    """What goes wrong throughout a story. No law may break."""

    NO_FEED = "no-feed"
    """No published fact reaches the registration service."""
    RESTARTS = "restarts"
    """The registration service restarts after each new command, whether a request or a worker sent it."""


class VirtualClock:
    def __init__(self, loop: SimulatedLoop) -> None:
        self.monotonic_s = loop.time

    def now_s(self) -> float:
        return START.timestamp() + self.monotonic_s() + wall_clock.advanced_ms / 1000

    def now_ms(self) -> int:
        return int(self.now_s() * 1000)


class SeededEntropy:
    def __init__(self, seed: int) -> None:
        self.token = Random(seed).randbytes


class ErrorLog(logging.Handler):
    def __init__(self, errors: list[str]) -> None:
        super().__init__(logging.ERROR)
        self._errors = errors

    def emit(self, record: logging.LogRecord) -> None:
        self._errors.append(self.format(record))


class InProcessTransport:
    """A transport to all three services, which run on in-memory adapters. Mails have no attachments."""

    organizer = "acme"
    can_skip_time = True

    def __init__(self, loop: SimulatedLoop, seed: int, fault: Fault | None = None) -> None:
        self._loop = loop
        self._fault = fault
        self._command_ids = set()
        self._has_new_command = asyncio.Event()
        self._clock = clock = VirtualClock(loop)
        self.api_key = ""
        double, adapter = PROVIDERS[seed // 2 % len(PROVIDERS)]
        self.provider = double(listening=False, now_s=clock.now_s)
        self._duplicate_refunds = 0
        provider = adapter(self.provider.url)
        provider._http._transport.send = self.provider.send
        self._members = MemoryMembers()
        self._platform = platform = Platform(
            fast_settings(base_url=BASE_URL),
            clock=clock,
            losses=loop.defects,
            entropy=SeededEntropy(seed),
            log=MemoryLog(PARTITIONS, clock=clock),
            console=ConsolePorts(self._members, None),
            payment_providers={double.name: provider},
        )
        if fault is Fault.NO_FEED:
            ports = replace(platform.externals.ports, feed=MemoryFeed())
            platform.service = RegistrationService(
                replace(platform.externals, ports=ports), platform.service.settings
            )
        elif fault is Fault.RESTARTS:
            self._watch_commands(platform.log)
        self._mailbox = MemoryMailbox()
        self._mails_read = 0
        self._notification = NotificationService(
            notices=platform.notices,
            queries=platform.ledger,
            feed=platform.feed,
            vault=platform.vault,
            stores=NotificationStores(
                platform.notification_settings, platform.notices, platform.notices, NoPoster(), b"t" * 32
            ),
            mail=[self._mailbox],
            clock=clock,
            entropy=platform.entropy,
            settings=NotificationConfig(BASE_URL, "Acme <acme@example.org>", platform.signer, PARTITIONS),
        )

    def _watch_commands(self, log: MemoryLog) -> None:
        append = log.append

        async def watched_append(partition: int, record: Record) -> Appended:
            appended = await append(partition, record)
            if (command_id := decode_command(record.value).id) not in self._command_ids:
                self._command_ids.add(command_id)
                self._has_new_command.set()
            return appended

        log.append = watched_append

    async def _restart_after_new_command(self) -> None:
        if self._has_new_command.is_set():
            await self._platform.service.stop()
            self._has_new_command.clear()
            await self._platform.start_registration()

    async def _let_workers_run(self) -> None:
        if self._fault is Fault.NO_FEED:  # until the polls of the ledger have revealed the facts
            self.skip(timedelta(seconds=REACTION_CURSOR_S))
        with suppress(TimeoutError):
            async with asyncio.timeout(POLL_ROUND_S):
                await self._has_new_command.wait()
        await self._restart_after_new_command()

    async def start(self) -> None:
        await self._platform.start_processing()
        await self._platform.service.start()
        await self._notification.start()
        self.api_key = await self._platform.new_key(
            "read", "write", "door", "admin", organizer=self.organizer
        )
        await self.settle()

    async def stop(self) -> None:
        await self._notification.stop()
        await self._platform.service.stop()
        await self._platform.stop_processing()

    async def request(self, method: str, path: str, headers: Mapping[str, str], body: bytes) -> Response:
        """Call the ASGI application directly, because an HTTP client would cost more than most requests."""
        await asyncio.sleep(0.002)  # as on a network, no two requests have the same timestamp
        path, _, query = path.partition("?")
        fields = {"host": "house", "content-length": str(len(body)), **headers}
        scope = {
            "type": "http",
            "scheme": "http",
            "method": method,
            "path": path,
            "raw_path": path.encode(),
            "query_string": query.encode(),
            "headers": [(name.encode(), value.encode()) for name, value in fields.items()],
            "client": ("127.0.0.1", 1),
        }
        incoming, outgoing = asyncio.Queue(), asyncio.Queue()
        incoming.put_nowait({"type": "http.request", "body": body})
        await self._platform.service.app(scope, incoming.get, outgoing.put)
        await self._restart_after_new_command()
        start, *parts = (outgoing.get_nowait() for _ in range(outgoing.qsize()))
        return Response(start["status"], b"".join(part.get("body", b"") for part in parts))

    async def settle(self) -> None:
        """Advance time until the platform is idle.

        It is idle once `QUIET_S` passes without a command, a mail or a write to the provider. Mollie rejects
        an identical refund for an hour, so that hour is skipped after such a rejection.
        """
        await self._let_workers_run()
        for _ in range(RESTARTS_ROUNDS_MAX if self._fault is Fault.RESTARTS else SETTLE_ROUNDS_MAX):
            before = await self._activity()
            if self._fault:  # a delay begins with the reaction to the last command, which a fault postpones
                await self._let_workers_run()
            self.skip(timedelta(seconds=QUIET_S))
            if self._duplicate_refunds < self.provider.duplicate_refunds:
                self._duplicate_refunds = self.provider.duplicate_refunds
                self.skip(timedelta(minutes=62))
            await self._let_workers_run()
            if await self._activity() == before:
                return
        self._loop.defects.append("the platform does not become idle")

    async def has_new_activity(self, within_s: float) -> bool:
        return False

    async def new_mails(self) -> list[tuple[str, bytes]]:
        mails = self._mailbox.tries[self._mails_read :]
        self._mails_read += len(mails)
        return [(mail.recipient, mail.content) for mail in mails]

    @asynccontextmanager
    async def console(self) -> AsyncIterator[Browser]:
        """Yield the browser of a member who is removed afterwards, and so gets no mail about tasks."""
        browser = await signed_in(self._platform, self._members, organizer=self.organizer)
        yield browser
        for member in await self._members.members(self.organizer):
            await self._members.remove(member.id)

    async def listed_events(self) -> list[dict[str, Any]]:
        """Return the rows of `veltrix events list`."""
        return [event_row(view) async for view in all_events(self._platform.ledger, self.organizer)]

    async def summary_lines(self) -> dict[str, SaleLine]:
        """Return, for each event that it watches, the line of a daily mail that covers all sales so far.

        Waiting for the morning's real mail would let the story's deadlines pass.
        """
        tasks = self._platform.service.features.tasks.list
        listing = await tasks.review(self.organizer, partial(asyncio.sleep, 0))
        state = NotificationState(summary_ms=1, counts_sales=True)
        sales = {event: Sale(event, 0, 0) for event in listing.snapshots}
        sales |= {sale.event: sale for sale in state.take_sales(listing, "UTC", self._clock.now_ms())}
        fmt = Formatter("en", self._clock.now_ms())
        return {event: sale_line(sale, listing, fmt) for event, sale in sales.items()}

    async def row_differences(self) -> list[str]:
        return await platform_row_differences(self._platform, self.organizer)

    async def books_differences(self) -> list[str]:
        return await books_differences(self._platform, self.organizer)

    def new_errors(self) -> list[str]:
        errors = self._loop.defects[:]
        self._loop.defects.clear()
        return errors

    def now(self) -> datetime:
        return datetime.fromtimestamp(self._clock.now_s(), UTC)

    def skip(self, duration: timedelta) -> None:
        """Advance the clock as if the machine had been suspended: overdue timers fire once."""
        self._loop.now_s += duration.total_seconds()

    async def _activity(self) -> tuple[object, ...]:
        log_ends = [await self._platform.log.bounds(partition) for partition in range(PARTITIONS)]
        # An open payment page is polled for as long as it is open.
        provider_changes = sum(request.method != "GET" for request in self.provider.received_requests)
        return log_ends, len(self._mailbox.tries), provider_changes


def run_in_process(seed: int, play: Callable[[Transport], Awaitable[T]], fault: Fault | None = None) -> T:
    """Run `play` against a new platform."""
    loop = SimulatedLoop(Random(seed))
    loop.environment.append(lambda: reloading_decider(seed))

    async def main() -> T:
        transport = InProcessTransport(loop, seed, fault)
        await transport.start()
        try:
            return await play(transport)
        finally:
            await transport.stop()

    logger = logging.getLogger("veltrix")
    error_log = ErrorLog(loop.defects)
    logger.addHandler(error_log)
    try:
        return loop.run(main(), STORY_MAX_S)
    finally:
        logger.removeHandler(error_log)
        loop.dispose()
