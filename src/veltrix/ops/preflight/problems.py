"""Runs the checks of `app/problems` for `veltrix doctor`, and sends a test alert.

`ops/payment_accounts.py` and `ops/open_work.py` check payments and stalled work in more detail.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from functools import partial
from typing import Final

from veltrix.adapters.sqlite.litestream.state import Status
from veltrix.adapters.system import SystemClock
from veltrix.app.problems.cluster_backup import backup_checks
from veltrix.app.problems.destinations import alert_destinations
from veltrix.app.problems.monitor import Checks
from veltrix.app.problems.public_address import public_address_checks
from veltrix.app.problems.services import check_mail
from veltrix.app.problems.storage import StorageChecks, describe_replica
from veltrix.app.service_settings import mail_budget_of
from veltrix.config import Config
from veltrix.config.trial import is_trial
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.problems import ProblemKind
from veltrix.ops.findings import CheckResult, failed, ok, results_from_findings, skipped, warning
from veltrix.ops.preflight.configuration import judge_safeguards
from veltrix.ops.stores import opened_trace_stores
from veltrix.ports.errors import PortError

_PASSED: Final = {
    ProblemKind.DATABASE: "all pages were read, and their structure is intact",
    ProblemKind.PUBLIC_ADDRESS: "Veltrix answers this machine at http.public_url, with a trusted certificate",
}
"""Success messages by kind. Other kinds have none: there may be no backup, replica or mail to check."""
_FAILURES: Final = (ProblemKind.BACKUP_FAILED, ProblemKind.REPLICA, ProblemKind.DATABASE, ProblemKind.MAIL)
"""The kinds that set the exit code. Others are warnings."""


async def examine_problems(config: Config) -> list[CheckResult]:
    if not config.clustered:
        results = await _examine(config, StorageChecks(config.data.directory, SystemClock()).by_kind())
        if is_trial(config):
            reason = "it uses no mail server, payment provider, replica or alerts"
            return [*results, skipped("trial copy", reason, "check these on the live server")]
        if config.replica.url and all(result.name != ProblemKind.REPLICA for result in results):
            results.append(_check_replica_status(config))
        return results + results_from_findings(judge_safeguards(config))
    from veltrix.adapters.postgres import PostgresTables
    from veltrix.app.engines import command_pool

    async with command_pool(config) as ledger, command_pool(config, vault=True) as vault:
        return await _examine(config, backup_checks(config, PostgresTables(ledger), PostgresTables(vault)))


def _check_replica_status(config: Config) -> CheckResult:
    """Check the replica's status. Any error fails the check, whereas an alert waits for replica lag."""
    status = Status.load(config.data.directory)
    if status is None or config.replica.url not in status.urls:
        return failed(ProblemKind.REPLICA, "replica.url is not in use yet", "restart Veltrix")
    if status.error:
        remedy = "check the storage in replica.url, its credentials, and the network to it"
        return failed(ProblemKind.REPLICA, f"{describe_replica(status)} ({status.error})", remedy)
    return ok(ProblemKind.REPLICA, describe_replica(status))


async def _examine(config: Config, storage: Checks) -> list[CheckResult]:
    if is_trial(config):
        return await run_checks(storage)
    results = await run_checks({**storage, **public_address_checks(config)})
    if not config.alerts.probe_public_url:
        remedy = f"open {config.http.url()} on another machine"
        results.append(skipped(ProblemKind.PUBLIC_ADDRESS, "alerts.probe_public_url is false", remedy))
    return results


async def run_checks(checks: Checks) -> list[CheckResult]:
    results = []
    for kind, check in checks.items():
        make_result = failed if kind in _FAILURES else warning
        try:
            failures = [make_result(kind, problem.problem, problem.remedy) async for problem in check()]
        except (PortError, OSError) as error:
            failures = [skipped(kind, str(error), "fix the data or the engines first")]
        results += failures
        if not failures and kind in _PASSED:
            results.append(ok(kind, _PASSED[kind]))
    return results


async def examine_mail(config: Config) -> list[CheckResult]:
    return [] if is_trial(config) else await run_checks({ProblemKind.MAIL: partial(_check_mail, config)})


async def _check_mail(config: Config) -> AsyncIterator[Diagnosis]:
    async with opened_trace_stores(config) as (_, _, deliveries, _):
        async for problem in check_mail(deliveries, SystemClock(), mail_budget_of(config)):
            yield problem


async def send_test_alerts(config: Config) -> list[CheckResult]:
    results = []
    for name, send in alert_destinations(config).items():
        try:
            await send("Test alert", "This is a test. Alerts from Veltrix will arrive here.")
            results.append(ok(name, "a test alert was accepted"))
        except PortError as error:
            results.append(failed(name, str(error), "correct the setting, or repair the server"))
    return results or [failed("alerts", "nobody receives them", "set alerts.mail_to or alerts.chat_url")]
