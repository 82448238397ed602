"""Checks that a cluster would survive the loss of one more host.

Even with full redundancy, stopping an etcd member can cause a failover of PostgreSQL if Patroni is just
renewing its lease there.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Final

from veltrix.adapters.etcd import EtcdClient
from veltrix.adapters.etcd.names import KeyNames
from veltrix.adapters.kafka import KafkaSettings
from veltrix.adapters.kafka.topics import Admin
from veltrix.adapters.postgres.inspection import inspect_servers, query_replication
from veltrix.app.engines import REGISTRATION_ROLE, postgres_settings
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.observability.checker import RESOURCE as CHECKER
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.problems import ProblemKind
from veltrix.ports.errors import PortError

REDUNDANT_COPIES: Final = 3

_REMEDY: Final = "stop no other host. Start what is missing, or replace its host if the disk is empty"


class RedundancyCheck:
    """Reports each engine that lacks a current copy, and each service that is down to one process.

    An engine that cannot be checked counts as having no redundancy. `unchecked` names the engines that are
    configured with too few copies, as in a test or behind a provider's single address.
    """

    def __init__(self, config: Config, kafka: KafkaSettings, etcd: EtcdClient) -> None:
        self._config = config
        self._kafka = kafka
        self._etcd = etcd
        postgres = config.postgres
        copies = {
            "Kafka": config.kafka.replication,
            "PostgreSQL": min(len(postgres.hosts), len(postgres.vault_hosts)),
            "etcd": len(config.etcd.endpoints),
        }
        self.unchecked = [name for name in copies if copies[name] < REDUNDANT_COPIES]
        engines = {
            "Kafka": self._kafka_faults,
            "PostgreSQL": self._postgres_faults,
            "etcd": self._etcd_faults,
        }
        self._fault_finders = {name: engines[name] for name in engines if name not in self.unchecked}
        if not self.unchecked:
            self._fault_finders["a service"] = self._service_faults

    async def __call__(self) -> AsyncIterator[Diagnosis]:
        for name, find_faults in self._fault_finders.items():
            try:
                faults = [fault async for fault in find_faults()]
            except PortError as error:
                faults = [str(error)]
            if faults:
                problem = f"{name} lacks redundancy: {'; '.join(faults)}"
                yield Diagnosis(ProblemKind.REDUNDANCY, problem, _REMEDY)

    async def _kafka_faults(self) -> AsyncIterator[str]:
        admin = Admin.shared(self._kafka)
        _, brokers = await admin.cluster()
        # Without a majority, Kafka cannot update its lists of brokers and of copies in sync.
        silent_count = len(brokers) - await admin.count_responding(brokers)
        if silent_count:
            yield f"{silent_count} of {len(brokers)} brokers do not answer"
        copies = self._config.kafka.replication
        if 0 < len(brokers) < copies:
            addresses = ", ".join(f"{broker.host}:{broker.port}" for broker in brokers)
            yield f"brokers run only at {addresses}"
        for name in (self._kafka.commands, self._kafka.facts):
            topic = await admin.describe_topic(name)
            if topic.in_sync < copies:
                yield f"{name} has {max(topic.in_sync, 0)} of {copies} copies in sync"

    async def _postgres_faults(self) -> AsyncIterator[str]:
        postgres = self._config.postgres
        databases = [postgres_settings(self._config, "veltrix-check", REGISTRATION_ROLE, vault=False)]
        if postgres.vault_hosts != postgres.hosts:
            databases.append(postgres_settings(self._config, "veltrix-check", REGISTRATION_ROLE, vault=True))
        for settings in databases:
            servers = await inspect_servers(settings, limits.PROBE_TIMEOUT_S, query_replication)
            newest_position = max(server.wal_position for server in servers)
            primaries = sum(server.primary for server in servers)
            if primaries == 0:
                yield "there is no primary"
            elif primaries > 1:
                yield f"{primaries} servers are the primary"
            for server in servers:
                if server.error:
                    yield f"{server.address} does not answer ({server.error})"
                elif primaries and not server.primary and not server.receives_wal:
                    yield f"{server.address} does not follow the primary"
                elif newest_position - server.wal_position > limits.STANDBY_LAG_MAX_BYTES:
                    yield f"{server.address} is behind the primary"

    async def _etcd_faults(self) -> AsyncIterator[str]:
        for address in self._config.etcd.endpoints:
            try:
                # Opening makes a linearizable read, which a member answers only once it has caught up.
                member = await EtcdClient.open(replace(self._etcd.settings, endpoints=(address,)))
                await member.close()
            except PortError:
                yield f"{address} does not answer"

    async def _service_faults(self) -> AsyncIterator[str]:
        """Report each service with exactly one process. Having none, as in a restore, is not reported."""
        members = KeyNames(self._etcd.prefix).members
        listing = await self._etcd.run(self._etcd.list, members)
        groups = Counter(entry.key.removeprefix(members).partition("/")[0] for entry in listing.entries)
        for group, processes in groups.items():
            if processes == 1:
                # Notification processes join etcd only as the group that runs the consistency checks.
                service = "notification" if group == CHECKER else group
                yield f"{service} has only one process"
