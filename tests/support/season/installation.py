"""The simulator's cluster, with what a season adds: pages, wallets, inboxes, and skips of quiet time.

This package uses only those parts of `veltrix.lab` that 1.0.0 has too, so that it can test that release.
"""

from __future__ import annotations

import asyncio
import email.policy
from collections import defaultdict
from collections.abc import Iterator, Mapping
from email.parser import BytesHeaderParser
from typing import Any, NamedTuple
from unittest.mock import patch

from tests.support.storage import reloading_decider, serializing
from veltrix.domain.events.event import EventStatus
from veltrix.formats.wallets.pass_content import WalletPassContent
from veltrix.foundation.commands.settings import Settings
from veltrix.foundation.web.authentication import new_api_key
from veltrix.lab.simulator.chance import RandomStreams
from veltrix.lab.simulator.cluster import _DECODERS, NEW_RELEASE, SIMULATION_START_MS, Cluster, Host
from veltrix.lab.simulator.engines import RemoteAdapter
from veltrix.lab.simulator.faults import UnreliableMailbox
from veltrix.lab.simulator.ledger import LedgerBehaviour
from veltrix.lab.simulator.loop import SimulatedLoop
from veltrix.lab.simulator.network import Server
from veltrix.lab.simulator.shop import Shop
from veltrix.lab.simulator.topics import SimReplies
from veltrix.ports.access import Scope
from veltrix.ports.notification.channel import Attempt, Mail, SendOutcome
from veltrix.ports.registration import ConsolePorts
from veltrix.services.registration.service import RegistrationService

SERVICES = ("registration", "processing", "notification")
_NO_WORK_KINDS = ("stall-", "unresolved_refund", "task_review")
"""No worker looks for these records by their due time. Nor does any for a time before the season."""
_REFRESH_S = 7 * 86_400
"""Refreshing the pages' caches and the metrics after every skip would double a season's CPU time."""


class ReceivedMail(NamedTuple):
    subject: str
    at_s: float


class MailServer(UnreliableMailbox):
    """A mail server that can be down. `inboxes` has the mails by recipient, without repeated deliveries."""

    def __init__(self, cluster: Cluster, server: Server) -> None:
        super().__init__(cluster, cluster.chance.stream("mailbox"))
        self._server = server
        self.inboxes = defaultdict[str, dict[str, ReceivedMail]](dict)

    async def send(self, mail: Mail) -> Attempt:
        if not self._server.up:
            return Attempt(SendOutcome.NOT_SENT, "no connection", is_server_unavailable=True)
        attempt = await super().send(mail)
        subject = BytesHeaderParser(policy=email.policy.default).parsebytes(mail.content)["subject"]
        received = ReceivedMail(str(subject), self._cluster.loop.time())
        self.inboxes[mail.recipient].setdefault(mail.notice, received)
        return attempt


class Wallet:
    """A wallet service like Google's. `tickets` has what each registration's wallet pass shows."""

    def __init__(self) -> None:
        self.tickets: dict[str, Mapping[str, Any]] = {}

    def link(self, content: WalletPassContent, now_s: int) -> str:
        return f"https://wallet.example/{content.serial}"

    short_link = link

    def objects(self, content: WalletPassContent) -> dict[str, dict[str, Any]]:
        return {"event": {"id": content.event}, "ticket": {"id": content.serial, **content._asdict()}}

    async def put(self, kind: str, content: Mapping[str, Any]) -> None:
        if kind == "ticket":
            self.tickets[content["registration"]] = content

    async def close(self) -> None:
        """Do nothing: there are no connections."""


class Installation(Cluster):
    """A cluster with one or two processes of each service. `servers` has everything that they call."""

    def __init__(self, seed: int) -> None:
        chance = RandomStreams(seed)
        super().__init__(SimulatedLoop(chance.stream("order")), chance)
        self.loop.environment += [
            lambda: patch.dict(_DECODERS, {b"text/html; charset=utf-8": len}),
            lambda: patch("veltrix.pages.site.event.preloading.PRELOAD_ALL_S", _REFRESH_S),
            lambda: patch("veltrix.services.registration.work_monitor.MONITOR_INTERVAL_S", _REFRESH_S),
            lambda: patch("veltrix.services.notification.metrics.NOTICE_GAUGE_S", _REFRESH_S),
            lambda: reloading_decider(seed),
        ]
        serializing(self.engines.ledger, self.defects)
        self.shop, self.wallet = Shop(self), Wallet()
        self.console = ConsolePorts(self.shop.members)  # only then are the tasks reviewed after a restart
        provider = self.shop.providers["stripe"]
        provider.intercepted = lambda _interceptor: provider  # the only method that is no remote call
        self.servers = self.engines.servers | self.shop.servers
        self.servers |= {name: Server(name, self.loop.start_process(name)) for name in ("mail", "wallet")}
        self.channel = MailServer(self, self.servers["mail"])
        # A commit takes as long as on a disk, so that a fault fits between a command and its decision.
        self.engines.ledger.behaviour = LedgerBehaviour(slow=1.0, slow_s=0.01)
        random = chance.stream("hosts")
        for service in SERVICES:
            for number in range(random.choice((1, 1, 2))):
                self.add(f"{service}-{number}", service).release = NEW_RELEASE

    async def start(self) -> None:
        for host in self.hosts.values():
            self.ensure_running(host)
        await asyncio.sleep(5)  # until the partitions have adopted the newest rules

    async def create_api_key(self, organizer: str) -> str:
        record, key = new_api_key(organizer, list(Scope), self.chance.of(organizer), self.clock)
        await self.access.add(record)
        return key

    def hosts_of(self, *services: str) -> list[Host]:
        return [host for host in self.hosts.values() if host.kind in services]

    def unavailable(self) -> set[str]:
        """Return the servers that are down, and the services that have no process."""
        running = {host.kind for host in self.hosts.values() if host.process is not None}
        return {name for name, server in self.servers.items() if not server.up} | (set(SERVICES) - running)

    def skip(self, seconds: float) -> None:
        """Advance the time at once. Overdue timers fire, but no lease expires and no call times out."""
        self.loop.skip(seconds)
        self.elections._renew_all()
        for waiters in self.loop._timeout_waiters.values():
            for index, (until_s, *waiter) in enumerate(list(waiters)):
                waiters[index] = (until_s + seconds, *waiter)
        # The tasks' periodic review counts only played time, because it is too costly to follow every skip.
        for service in filter(None, (host.service for host in self.hosts_of("registration"))):
            reviews_due_ms = service.features.tasks.notifier._due_ms
            for organizer in reviews_due_ms:
                reviews_due_ms[organizer] += round(seconds * 1000)

    def stored_work(self) -> list[tuple[float, str, str]]:
        """Return the due time (by the loop's clock), kind and id of all stored work, the earliest first."""
        return sorted(((due_ms - SIMULATION_START_MS) / 1000, *work) for due_ms, *work in self._due_times())

    def _due_times(self) -> Iterator[tuple[int, str, str]]:
        for document in self.shop.stored_documents._documents.values():
            if document.due_ms > SIMULATION_START_MS and not document.kind.startswith(_NO_WORK_KINDS):
                yield document.due_ms, document.kind, document.id
        for entry in self.engines.notices._open_entries.values():
            if entry.due_ms is not None:
                yield entry.due_ms, "notice", entry.notice.id
        tables = self.engines.ledger._tables
        for registration, ends_ms in tables.hold_ends.items():
            yield ends_ms, "hold of", registration
        for event in (row.event for row in tables.events.values()):
            if event.status not in (EventStatus.OPEN, EventStatus.CLOSED):
                continue
            if not getattr(event.spec, "postponed_ms", None):  # 1.0.0 cannot postpone
                yield event.spec.ends_ms(), "end of", event.id
            if (remind_ms := event.remind_ms()) and self.clock.now_ms() < event.spec.last_start_ms():
                yield remind_ms, "reminder of", event.id

    async def _registration(self, host: Host) -> RegistrationService:
        replies = SimReplies(self.topic, f"{host.name}.{host.start_count}")
        settings = Settings(
            key_block=50,
            keys_reserved_low=25,
            google_passes=self.wallet,
            pass_objects=RemoteAdapter(self.network, self.servers["wallet"], self.wallet),
        )
        return RegistrationService(self.externals(host.clock, host.chance, replies), settings)
