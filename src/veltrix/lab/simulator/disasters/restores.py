"""Simulates restoring an older backup: reverts the stores to a snapshot, and runs `veltrix restore` on them.

External effects since the backup are not reverted: the provider's payments and refunds, issued invoices, and
refund files that the bank has executed. The checks verify that no money is concealed or refunded twice, and
that no invoice number is reused.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import AbstractAsyncContextManager
from copy import deepcopy
from typing import Any, Final

from veltrix.domain.facts import NumberedFact
from veltrix.formats.encoding.wire import encode_fact
from veltrix.foundation.commands.settings import Settings
from veltrix.lab.invariants.restores import (
    doubled_bank_refunds,
    reused_invoice_numbers,
    unaccounted_money,
    unreported_differences,
    wrong_verdict,
)
from veltrix.lab.simulator.cluster import Cluster
from veltrix.lab.simulator.convergence import await_convergence
from veltrix.lab.simulator.coordinator import SimCoordinator
from veltrix.lab.simulator.disasters.business import REFUNDABLE_MINOR, DisasterWorkload
from veltrix.lab.simulator.engines import SimLog
from veltrix.lab.simulator.exchanges import Recorder
from veltrix.lab.simulator.observer import EngineObserver
from veltrix.lab.simulator.topics import SimFeed
from veltrix.ops.audit import Step
from veltrix.ops.restoring.repair import RestoreReport, Stores, repair, run_steps
from veltrix.ops.restoring.session import RestoreSession, start_restore_session
from veltrix.ports.feed import Replies
from veltrix.ports.log import Log
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault

RESTORES: Final = ("restore", "database_restore")
"""The kinds of restore.

`restore` reverts all stores. `database_restore` keeps the log, the published facts and the vault, as the
restore of a cluster's database does.
"""
LOST_PERIOD_S: Final = 8.0
"""How long sales continue after the backup. The restore loses this period."""
DOWNTIME_S: Final = 30.0
"""How long all hosts stay down, which is longer than any message is in transit."""
RECOVERY_S: Final = 60.0
"""The time from the crash until customers return."""
POLL_CYCLE_S: Final = 20.0
"""The time within which the services poll for all due work."""


class _Backup:
    """A snapshot of all stores, and of the simulator's counts of claimed and delivered mails."""

    def __init__(self, cluster: Cluster, observer: EngineObserver) -> None:
        engines: Any = cluster.engines
        self._cluster = cluster
        self._observer = observer
        self.at_s = cluster.loop.time()
        self._log = engines.log.mark()
        self._ledger = engines.ledger.mark()
        self._notices = engines.notices.mark()
        self._notification_settings = deepcopy(vars(cluster.notification_settings))
        self._keys = dict(engines.vault._keys)
        self._documents = dict(cluster.shop.stored_documents._documents)
        self._journal = deepcopy(vars(cluster.shop.stored_journal))
        self._claims = Counter(observer.claims)
        self._mails = Counter(
            {notice: cluster.channel.arrived[notice] for notice in cluster.finished_notices}
        )

    def restore(self, *, only_database: bool) -> None:
        cluster = self._cluster
        engines: Any = cluster.engines
        self._observer.expect_restore(self._claims)
        engines.ledger.lose_since(self._ledger)
        engines.notices.lose_since(self._notices)
        vars(cluster.notification_settings).update(self._notification_settings)
        cluster.shop.stored_documents._documents = self._documents
        vars(cluster.shop.stored_journal).update(self._journal)
        cluster.channel.arrived = self._mails  # a mail may be sent again after a restore
        if not only_database:
            engines.log.lose_since(self._log)
            engines.vault._keys = self._keys
            cluster.topic.last_seqs.clear()


class Restore:
    """A disaster that restores a backup taken at the virtual time `at_s`."""

    def __init__(
        self, name: str, cluster: Cluster, recorder: Recorder, observer: EngineObserver, at_s: float
    ) -> None:
        self._only_database = name == "database_restore"
        self._cluster = cluster
        self._recorder = recorder
        self._observer = observer
        self._facts_before_restore: list[NumberedFact] = []
        self._report = RestoreReport()
        self._payments_before_restore: set[str] = set()
        self.excused_payments: set[str] = set()
        """The payments that may differ from the accounts, because their excess refund was reported."""
        crash_s = at_s + LOST_PERIOD_S
        recovered_s = at_s + LOST_PERIOD_S + RECOVERY_S
        self.key_times_s = (at_s, at_s + 1, at_s + LOST_PERIOD_S / 2, crash_s, recovered_s, recovered_s + 3)
        """When customers act: around the backup, in the lost period, at the crash and after the recovery."""

    async def strike(self, workload: DisasterWorkload) -> list[str]:
        """Take a backup, let sales continue, crash all hosts, restore and restart. Return the violations."""
        cluster = self._cluster
        backup = _Backup(cluster, self._observer)
        unanswered = [request for request in workload.requests if request.status is None]
        requests_before_backup = len(workload.requests)
        await asyncio.sleep(LOST_PERIOD_S)
        for host in cluster.hosts.values():
            cluster.crash(host)
        await asyncio.sleep(DOWNTIME_S)
        self._facts_before_restore = cluster.facts
        backup.restore(only_database=self._only_database)
        # An unfinished request loses its background job with the database, but the log keeps its commands.
        if self._only_database:
            for request in workload.requests[requests_before_backup:]:
                request.job_was_lost = request.status is None
        # The restore may have undone requests that were answered after the backup, so treat them as
        # unanswered.
        for request in (*unanswered, *workload.requests[requests_before_backup:]):
            request.status = None
        for exchange in self._recorder.exchanges:
            if exchange.received_s is not None and exchange.received_s >= backup.at_s:
                exchange.received_s = exchange.status = exchange.answer = None
        self._payments_before_restore = {payment.payment for payment in cluster.shop.payments()}
        operator = cluster.loop.start_process("operator")
        self._report = await cluster.loop.spawn(operator, self._run_restore())
        cluster.loop.crash(operator)
        for host in cluster.hosts.values():
            cluster.ensure_running(host)
        await asyncio.sleep(POLL_CYCLE_S)
        # A restore holds mails back until the operator releases them.
        await cluster.engines.notices.release(send=True)
        return [] if self._report.can_start else [f"the restore failed: {self._report.reason}"]

    async def follow_up(self, workload: DisasterWorkload) -> list[str]:
        """An hour later, the organizer refunds unknown payments, and sends the bank refunds that are owed."""
        cluster = self._cluster
        random = self._cluster.chance.dice("after the restore")
        cluster.loop.skip(3_600.0)
        await asyncio.sleep(POLL_CYCLE_S)
        violations = await await_convergence(cluster)
        path = "/v1/unaccounted-payments"
        unaccounted_payments = (await workload.ask(random, path, None, workload.headers, "GET"))["items"]
        differences = unaccounted_money(cluster.shop.payments(), cluster.registrations)
        reported_payments = {item.details.get("payment", "") for item in self._report.open_items}
        violations += unreported_differences(differences, unaccounted_payments)
        violations += wrong_verdict(
            sorted(self._payments_before_restore & differences.keys()),
            reported_payments,
            passed=self._report.passed,
        )
        for item in unaccounted_payments:
            if item["kind"] == "unknown_payment":
                await workload.ask(
                    random, f"{path}/{item['id']}/settle", {"action": "refund"}, workload.headers
                )
            elif item["kind"] == "excess_refund":
                self.excused_payments.add(item["payment"])
        await workload.send_refunds(random)
        return violations

    def check(self, workload: DisasterWorkload) -> list[str]:
        return [
            *reused_invoice_numbers([*self._facts_before_restore, *self._cluster.facts]),
            *doubled_bank_refunds(workload.bank_refunds, REFUNDABLE_MINOR),
        ]

    async def _published_facts(self, partition: int, after_seq: int) -> dict[int, bytes]:
        last_seq = self._cluster.topic.last_seqs[partition]
        return {
            fact.seq: encode_fact(fact)
            for fact in self._facts_before_restore
            if fact.partition == partition and after_seq < fact.seq <= last_seq
        }

    async def _run_restore(self) -> RestoreReport:
        cluster = self._cluster
        engines = self._cluster.engines

        def open_session(
            log: Log, queries: Queries, vault: Vault, replies: Replies, progress: Step
        ) -> AbstractAsyncContextManager[RestoreSession]:
            externals = cluster.externals(cluster.clock, cluster.chance.of("operator"), replies)
            return start_restore_session(externals, Settings(), progress)

        stores = Stores(
            SimLog(engines),
            engines.ledger,
            engines.notices,
            engines.vault,
            SimCoordinator(cluster.elections, "operator", cluster.rules_known),
            SimFeed(cluster.topic),
            self._published_facts,
            clock=cluster.clock,
        )
        report = await repair(stores, _no_progress)
        if report.can_start:
            await run_steps(stores, open_session, report, _no_progress)
        return report


def _no_progress(part: str, done: int, total: int) -> None:
    pass
