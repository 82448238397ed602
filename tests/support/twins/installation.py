"""One installation of a twin: the services of `veltrix serve`, as a transport for money stories."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest.mock import patch

import httpx

from tests.support.filling.platform import RemotePlatform
from tests.support.filling.served import config_of
from tests.support.filling.streams import FirstEventOnly
from tests.support.money_stories.in_process import BASE_URL, PROVIDERS, QUIET_S, ErrorLog
from tests.support.money_stories.player import Player, Setup
from tests.support.money_stories.steps import Action
from tests.support.money_stories.transport import Response
from tests.support.platform import FakeDestinations
from tests.support.released.behaviour.transcript import STEP_S
from tests.support.twins.environment import TwinLoop
from tests.support.twins.outputs import MAIL, Outputs, subject_of
from veltrix.adapters.memory import MemoryBeacon, MemoryMailbox
from veltrix.adapters.system import SystemClock
from veltrix.app.embedded import embedded
from veltrix.foundation.web.authentication import new_api_key
from veltrix.ports.access import Scope
from veltrix.ports.ledger import Changes, Ledger
from veltrix.ports.notification.channel import Attempt, SendOutcome, WebhookPost

_SETTINGS = "[log]\npartitions = 2\n"
_WORK_S = 0.35
"""How long the workers run after a skip, which has made all their polls due."""
_QUIET_ROUNDS = 2
_SETTLE_ROUNDS_MAX = 30


class _WebhookReceiver(FakeDestinations):
    def __init__(self) -> None:
        self.posts: list[WebhookPost] = []

    async def post(self, post: WebhookPost) -> Attempt:
        self.posts.append(post)
        return Attempt(SendOutcome.ACCEPTED)

    async def close(self) -> None:
        """Do nothing: there are no connections."""


def _slow_down_commits(ledger: Ledger) -> None:
    """Let a commit take time, as on a disk, so that a decision and its consequence have different times."""
    commit = ledger.commit

    async def slow_commit(changes: Changes):
        await asyncio.sleep(0.001)
        return await commit(changes)

    ledger.commit = slow_commit


class Installation:
    """Records every response, mail and webhook in `outputs`. A twin overrides what differs."""

    organizer = "acme"
    can_skip_time = True
    player_type = Player

    def __init__(self, loop: TwinLoop, directory: Path, seed: int) -> None:
        self._loop = loop
        self._config = config_of(directory, _SETTINGS, BASE_URL)
        double, self._adapter = PROVIDERS[seed // 2 % len(PROVIDERS)]
        self.provider = double(listening=False, now_s=loop.now_s)
        self._duplicate_refunds = 0
        self._mailbox, self._webhooks = MemoryMailbox(), _WebhookReceiver()
        self._process = AsyncExitStack()
        self._errors: list[str] = []
        self.outputs = Outputs()
        self._client = self._connect()
        self.remote = RemotePlatform(self._connect, BASE_URL, "", asyncio.sleep, self._mail_texts, {})

    # Where twins differ

    def adapted(self, setup: Setup) -> Setup:
        """Return a story's settings with what the twin needs."""
        return setup

    async def after_set_up(self, player: Player) -> None:
        """Act before the story's first step."""

    def step_for(self, action: Action) -> Action | None:
        """Return the step to play for one of the story, under the same name, or None to leave it out."""
        return action

    async def after_request(self) -> None:
        """Act after each response."""

    async def before_step(self, player: Player, number: int) -> None:
        """Act before each attempt at the step with this number."""

    async def let_workers_run(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def after_story(self, player: Player) -> None:
        """Act before everything is read."""

    # The process

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        logger, error_log = logging.getLogger("veltrix"), ErrorLog(self._errors)
        logger.addHandler(error_log)
        try:
            await self.start()
            ports = self.platform.ports
            key, self.api_key = new_api_key(self.organizer, list(Scope), ports.entropy, ports.clock)
            await ports.access.add(key)
            self.remote.keys[self.organizer] = self.api_key
            await self.settle()
            yield
        finally:
            await self.stop()
            logger.removeHandler(error_log)

    async def start(self) -> None:
        """Open the databases, and start new services. Everything outside Veltrix is a double."""
        adapter = self._adapter(self.provider.url)
        adapter._http._transport.send = self.provider.send
        with (
            patch("veltrix.app.registration.payment_providers_of", lambda *_: {self.provider.name: adapter}),
            patch("veltrix.app.registration.DrandRelays", lambda *_, **__: MemoryBeacon(SystemClock())),
            patch("veltrix.app.registration._calibrator_of", lambda _: None),
            patch("veltrix.app.embedded.mail_transport_of", lambda _: self._mailbox),
            patch("veltrix.app.notification_ports.poster_of", lambda _: self._webhooks),
            patch("veltrix.app.notification_ports.destinations_of", lambda _: self._webhooks),
        ):
            self.platform = await self._process.enter_async_context(embedded(self._config, 8080))
        self.platform.background = ()  # these tasks monitor the host
        self.platform.registration._middleware.rates.set_limits(1e9, 1e9)
        _slow_down_commits(self.platform.ports.queries)
        await self.platform.start()
        self._process.push_async_callback(self.platform.stop)

    async def stop(self) -> None:
        await self._process.aclose()

    def _connect(self, **headers: str) -> httpx.AsyncClient:
        return httpx.AsyncClient(
            transport=httpx.ASGITransport(self._serve),
            base_url=BASE_URL,
            headers=headers | {"accept-encoding": "identity"},
            event_hooks={"response": [self.outputs.add_response]},
        )

    async def _serve(self, scope, receive, send) -> None:
        if scope["method"] != "GET":
            await self.let_workers_run(_WORK_S)
            self._loop.skip_to_multiple(5)
        await FirstEventOnly(self.platform.registration.app)(scope, receive, send)
        await self.after_request()

    def _mail_texts(self) -> dict[str, str]:
        """Return the mails by label, because their ids would sort differently in each installation."""
        return {mail.label: mail.body.decode() for mail in self.outputs if mail.media_type == MAIL}

    # The transport

    async def request(self, method: str, path: str, headers: Mapping[str, str], body: bytes) -> Response:
        response = await self._client.request(method, path, headers=headers, content=body)
        return Response(response.status_code, response.content)

    async def settle(self) -> None:
        """Skip time until nothing happens any more, and then to the beginning of the next step."""
        await self.let_workers_run(_WORK_S)
        activities = [await self._activity()]
        while activities.count(activities[-1]) <= _QUIET_ROUNDS:
            assert len(activities) < _SETTLE_ROUNDS_MAX, "the platform does not become idle"
            self._loop.skip(QUIET_S)
            if self._duplicate_refunds < self.provider.duplicate_refunds:  # Mollie refuses them for an hour
                self._duplicate_refunds = self.provider.duplicate_refunds
                self.skip(timedelta(hours=1))
            await self.let_workers_run(_WORK_S)
            activities.append(await self._activity())
        self._loop.skip_to_multiple(STEP_S)
        self._loop.review_tasks()
        await self.let_workers_run(_WORK_S)
        self.outputs.add_webhooks(self._webhooks.posts)
        self._webhooks.posts.clear()

    async def _activity(self) -> tuple[object, ...]:
        log = self.platform.ports.log
        log_ends = [await log.bounds(partition) for partition in range(log.identity.partitions)]
        provider_changes = sum(request.method != "GET" for request in self.provider.received_requests)
        return log_ends, len(self._mailbox.tries), len(self._webhooks.posts), provider_changes

    async def has_new_activity(self, within_s: float) -> bool:
        return False

    async def new_mails(self) -> list[tuple[str, bytes]]:
        """Record the new mails, and return those to the story's people."""
        mails, self._mailbox.tries = self._mailbox.tries, []
        mails.sort(key=lambda mail: (mail.recipient, subject_of(mail)))  # they may leave in any order
        for mail in mails:
            self.outputs.add_mail(mail)
        return [(mail.recipient, mail.content) for mail in mails if f"@{self.organizer}." in mail.recipient]

    def new_errors(self) -> list[str]:
        errors = self._errors[:]
        self._errors.clear()
        return errors

    def now(self) -> datetime:
        return datetime.fromtimestamp(self._loop.now_s(), UTC)

    def skip(self, duration: timedelta) -> None:
        self._loop.skip(duration.total_seconds() + 1)  # a full hour must not be rounded to either side
        self._loop.skip_to_multiple(STEP_S)
