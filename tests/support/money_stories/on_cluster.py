"""Runs random payment scenarios (stories) against a shared cluster while its processes are killed.

Each story has its own organizer. This module tells the `Killer` about risky moments, such as a running job or
a request to the payment provider, and the `Killer` decides whether to kill the process involved.
"""

from __future__ import annotations

import asyncio
import email
import json
import time
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from datetime import UTC, datetime, timedelta
from email.utils import parseaddr

import asyncpg
import httpx

from tests.payment_doubles.double import Double, ProviderRequest
from tests.payment_doubles.stripe import StripeDouble
from tests.support.cluster.backlog import Backlog, claimed_jobs, read_backlog
from tests.support.cluster.killing import Killer, Moment
from tests.support.cluster.running import PARTITIONS, Cluster, Process
from tests.support.money_stories.transport import Response
from veltrix.app.engines import shared_signer
from veltrix.config import load
from veltrix.domain import limits
from veltrix.foundation.jobs.due_times import WORK_SLEEP_MAX_S

POLL_S = 0.1
JOB_POLL_S = 0.02
QUIET_S = 0.3
"""The time for which the backlog must stay empty before the cluster counts as idle.

Follow-up work is briefly only in a process's memory. If it is stored later than this,
`has_new_activity` notices it.
"""
BUSY_POLL_MAX_S = 1.0
DEADLINE_S = limits.SERIES_RECHECK_MS / 1000 + 2 * WORK_SLEEP_MAX_S
"""The longest recovery time, which a series needs if its process dies just before starting its first job."""
RETRY_STATUSES = (202, 429, 503)
SHORT_MAIL_LEASE = {"VELTRIX_NOTIFICATION_LEASE": "5 s", "VELTRIX_SMTP_TIMEOUT": "4 s"}


class StripeAccounts(Double):
    """Routes requests to one of several fake Stripe accounts by their secret key."""

    def __init__(self, killer: Killer) -> None:
        super().__init__()
        self._killer = killer
        self._loop = asyncio.get_running_loop()
        self._accounts: dict[str, StripeDouble] = {}

    def open_account(self, organizer: str) -> StripeDouble:
        account = StripeDouble(listening=False)
        account.secret = f"rk_live_{organizer}"
        self._accounts[account.secret] = account
        return account

    def answer(self, asked: ProviderRequest):
        response = self._accounts[asked.secret].answer(asked)
        if asked.method != "GET":
            # Stripe has acted. The process that sent the request may now die before it reads the response.
            killing = self._killer.on_provider_request(client_port=asked.port)
            asyncio.run_coroutine_threadsafe(killing, self._loop).result()
        return response


class SharedCluster:
    """The cluster and the connections that all stories share.

    `servers` maps each organizer to the process that received its last write request, and therefore most
    likely runs the resulting job.
    """

    def __init__(
        self,
        cluster: Cluster,
        killer: Killer,
        stripe: StripeAccounts,
        database: asyncpg.Pool,
        client: httpx.AsyncClient,
    ) -> None:
        self.cluster = cluster
        self.killer = killer
        self.database = database
        self.client = client
        self.signer = shared_signer(load(cluster.file, environ={}).config)
        self._stripe = stripe
        self.servers: dict[str, Process] = {}

    async def transport(self, organizer: str) -> ClusterTransport:
        scopes = [f"--scope={scope}" for scope in ("read", "write", "door", "admin")]
        code, out, err = await self.cluster.run("key", "create", "--organizer", organizer, *scopes, "--json")
        assert code == 0, err
        return ClusterTransport(self, organizer, json.loads(out)["key"], self._stripe.open_account(organizer))

    async def watch_jobs(self) -> None:
        seen = set[tuple[str, str]]()
        while self.killer.has_kills_left(Moment.JOB):
            for organizer, job in await claimed_jobs(self.database):
                if (organizer, job) not in seen:
                    seen.add((organizer, job))
                    self.killer.on_job_running(self.servers[organizer])
            await asyncio.sleep(JOB_POLL_S)


@asynccontextmanager
async def open_shared_cluster(cluster: Cluster, killer: Killer) -> AsyncIterator[SharedCluster]:
    """Start the processes, and wait until all partitions have the newest rules."""
    async with AsyncExitStack() as stack:
        stripe = StripeAccounts(killer)
        stack.callback(stripe.close)
        database = await stack.enter_async_context(cluster.connect())
        client = await stack.enter_async_context(httpx.AsyncClient(trust_env=False, timeout=DEADLINE_S))
        await stack.enter_async_context(
            killer.supervising(VELTRIX_PAYMENTS_STRIPE_URL=stripe.url, **SHORT_MAIL_LEASE)
        )
        adopted = "SELECT count(*) FROM ledger.partitions WHERE rules_version = $1"
        while await database.fetchval(adopted, limits.NEWEST_RULES) < PARTITIONS:  # noqa: ASYNC110 - no signal
            await asyncio.sleep(POLL_S)
        shared = SharedCluster(cluster, killer, stripe, database, client)
        async with asyncio.TaskGroup() as group:
            group.create_task(shared.watch_jobs())
            yield shared
            killer.stop_killing()


class ClusterTransport:
    """One story's access to the cluster. Logged errors name no story, so the first to poll receives them."""

    can_skip_time = False

    def __init__(self, shared: SharedCluster, organizer: str, api_key: str, stripe: StripeDouble) -> None:
        self._shared = shared
        self.organizer, self.api_key, self.provider = organizer, api_key, stripe
        self._idle = Backlog(waiting=(), done=0)  # the snapshot from when the cluster was last idle
        self._mails_read: set[str] = set()

    async def request(self, method: str, path: str, headers: Mapping[str, str], body: bytes) -> Response:
        shared = self._shared
        is_new_change = method != "GET"
        async with asyncio.timeout(DEADLINE_S):
            while True:
                server = await shared.killer.server()
                if method != "GET":
                    shared.servers[self.organizer] = server
                if is_new_change:
                    shared.killer.on_request_start(server)
                    is_new_change = False
                with suppress(httpx.TransportError):
                    url = server.base_url + path
                    response = await shared.client.request(method, url, headers=headers, content=body)
                    if response.status_code not in RETRY_STATUSES:
                        return Response(response.status_code, response.content)
                await asyncio.sleep(POLL_S)

    async def settle(self) -> None:
        """Wait until two consecutive reads show the same empty backlog."""
        began_s = time.monotonic()
        backlog = await self._backlog()
        while (waited_s := time.monotonic() - began_s) < DEADLINE_S:
            await asyncio.sleep(min(POLL_S + waited_s / 5, BUSY_POLL_MAX_S) if backlog.waiting else QUIET_S)
            before = backlog
            backlog = await self._backlog()
            if backlog == before and not backlog.waiting:
                self._idle = backlog
                return
        raise TimeoutError(f"the platform does not become idle: {backlog}")

    async def has_new_activity(self, within_s: float) -> bool:
        deadline_s = time.monotonic() + within_s
        while await self._backlog() == self._idle:
            if time.monotonic() >= deadline_s:
                return False
            await asyncio.sleep(QUIET_S)
        return True

    async def new_mails(self) -> list[tuple[str, bytes]]:
        sent = (
            "SELECT id FROM notification.notices WHERE organizer = $1 AND status = 'accepted' ORDER BY place"
        )
        mails = []
        for (notice,) in await self._shared.database.fetch(sent, self.organizer):
            if notice not in self._mails_read:
                self._mails_read.add(notice)
                content = (self._shared.cluster.directory / "spool" / f"{notice}.eml").read_bytes()
                mails.append((parseaddr(email.message_from_bytes(content)["to"])[1], content))
        return mails

    def new_errors(self) -> list[str]:
        errors = self._shared.killer.errors[:]
        self._shared.killer.errors.clear()
        return errors

    def now(self) -> datetime:
        return datetime.now(UTC)

    def skip(self, duration: timedelta) -> None:
        raise NotImplementedError

    async def _backlog(self) -> Backlog:
        return await read_backlog(self._shared.database, self._shared.signer, self.organizer)
