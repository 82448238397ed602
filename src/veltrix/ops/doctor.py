"""`veltrix doctor`: checks engines (Kafka, PostgreSQL, etcd), schemas, files, certificates and processes,
then runs the canary, an end-to-end test registration.

`examine_*` functions collect data, and `judge_*` functions turn data into check results.
"""

from __future__ import annotations

import asyncio
import json
import os
import time
from collections.abc import AsyncIterator, Callable, Collection, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import Final

from msgspec import convert

from veltrix.adapters.outbound.blocking import open_response, read_at_most
from veltrix.adapters.sqlite.faults import permission_advice
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.app.data_directory import DataDirectory
from veltrix.app.disk_check import DiskCheck
from veltrix.app.problems.certificates import (
    RENEWAL_REMEDY,
    Expiry,
    engine_expiries,
    public_address,
    served_expiry,
)
from veltrix.app.replica.fencing import is_retired, refuse_retired
from veltrix.app.telemetry import certificate_files, not_after_s
from veltrix.config import Config, LoadedConfig
from veltrix.config.trial import is_trial
from veltrix.domain import limits
from veltrix.domain.organizer_names import CANARY_ORGANIZER
from veltrix.formats.manual import MANUAL
from veltrix.observability.checker import RESOURCE as CHECKER
from veltrix.observability.diagnosis import (
    Diagnosis,
    collect_diagnoses,
    diagnosis_from_error,
    format_partitions,
)
from veltrix.observability.problems import ProblemKind
from veltrix.ops.canary import Api, CanaryFailed, cancel_event, check_notice, register
from veltrix.ops.findings import (
    SKEW_DANGER_S,
    CheckResult,
    Finding,
    State,
    failed,
    ok,
    results_from_findings,
    skipped,
    warning,
)
from veltrix.ops.open_work import examine_open_work
from veltrix.ops.payment_accounts import examine_payment_accounts
from veltrix.ops.payment_check import examine_open_items
from veltrix.ops.preflight.check import examine_engines
from veltrix.ops.preflight.configuration import judge_files
from veltrix.ops.preflight.early_failover import examine_early_failover
from veltrix.ops.preflight.maintenance import examine_maintenance
from veltrix.ops.preflight.problems import examine_mail, examine_problems, send_test_alerts
from veltrix.ops.progress import examine_progress
from veltrix.ops.rules_pin import examine_rules
from veltrix.ports.errors import PortError, TermsBehind

TIMEOUT_S: Final = 5.0
_ENGINES: Final = {"kafka": "Kafka", "postgres": "PostgreSQL", "etcd": "etcd"}
_UNAVAILABLE_CODES: Final = frozenset(
    f"{name}_{what}" for name in _ENGINES for what in ("unreachable", "version", "primary")
) | {"clients_missing"}
_KEY_VARIABLE: Final = "VELTRIX_DOCTOR_KEY"
Report = Callable[[CheckResult], None]


@dataclass(frozen=True, slots=True)
class DoctorOptions:
    """Options of `veltrix doctor`.

    `url` is the registration service's URL, and `mail_to` receives the canary's mail; both default to the
    configuration.
    """

    url: str = ""
    canary: bool = True
    mail_to: str = ""
    test_alerts: bool = False


async def examine_all(
    loaded_config: LoadedConfig, options: DoctorOptions, report: Report
) -> list[CheckResult]:
    """Run all checks in order; `report` is called with each result at once."""
    results: list[CheckResult] = []

    def add(new_results: Sequence[CheckResult]) -> bool:
        """Record and report results, and return True if none of them failed."""
        results.extend(new_results)
        for result in new_results:
            report(result)
        return all(result.state is not State.FAILED for result in new_results)

    config = loaded_config.config
    add(_check_secret_files(loaded_config))
    add(await asyncio.to_thread(_check_certificates, config))
    has_data = True
    if config.clustered:
        add(_engine_results(await examine_engines(config, processes=None)))
        add(await _check_schemas(config))
        add(await examine_owners(config))
        add(await examine_progress(config))
        add(await examine_rules(config))
        add(await examine_problems(config))
        add(await examine_early_failover(config))
        add(await examine_maintenance(config))
    else:
        disk_ok = add(_check_disk(config.data.directory)) if config.data.directory.is_dir() else True
        has_data = add(_check_data_directory(config)) and disk_ok
        if has_data:
            add(await examine_progress(config))
            add(await examine_rules(config))
            add(await examine_problems(config))
    if options.test_alerts:
        add(await send_test_alerts(config))
    # A retired server has been replaced by a restored copy, and runs no services to check.
    if is_retired(config):
        return results
    url = options.url or await asyncio.to_thread(_registration_url, config)
    # The registration service reports problems too. Collect those that other checks of this run cover.
    reported_checks = {ProblemKind.CERTIFICATE, ProblemKind.FAILOVER, *(result.name for result in results)}
    if has_data:
        reported_checks.add(ProblemKind.MAIL)
    is_serving = add(await asyncio.to_thread(_check_registration_service, url, reported_checks))
    # A trial copy of a deployment must not contact payment providers.
    if not is_trial(config):
        add(await examine_payment_accounts(config))
    add(await examine_open_work(config))
    add(await examine_open_items(config))
    if not options.canary:
        add([skipped("canary", "--no-canary was given", "run without --no-canary for an end-to-end test")])
    elif not is_serving:
        remedy = "fix registration first"
        add([skipped("canary", "registration does not answer or is not ready", remedy)])
    else:
        add(await _run_canary(config, url, options.mail_to))
    if has_data:  # last, because a mail server counts as failing until a mail such as the canary's succeeds
        add(await examine_mail(config))
    return results


def _engine_results(findings: Sequence[Finding]) -> list[CheckResult]:
    """Convert the engines' findings to results, and add one that lists the available engines."""
    unavailable = {
        finding.code.partition("_")[0] for finding in findings if finding.code in _UNAVAILABLE_CODES
    }
    available = [name for code, name in _ENGINES.items() if code not in unavailable]
    if "clients" in unavailable:  # from `clients_missing`: without the libraries, no engine was checked
        available = []
    # Omit the finding that `veltrix_owner` is too privileged: the operator is meant to log in with that role.
    # `veltrix config check` reports a service that uses it.
    results = results_from_findings(
        finding for finding in findings if not finding.what.startswith("the role veltrix_owner ")
    )
    if available:
        results.insert(0, ok("engines", f"{', '.join(available)} answer, in supported versions"))
    return results


def _check_secret_files(loaded_config: LoadedConfig) -> list[CheckResult]:
    key_file = loaded_config.config.secrets.master_key_file
    results = results_from_findings(judge_files(loaded_config))
    exists = os.path.exists(key_file)  # noqa: PTH110 - a Path raises an error for what this user may not see
    if not exists and loaded_config.config.clustered:
        remedy = "copy the deployment's key file there; for a new deployment, run `veltrix cluster prepare`"
        results.append(failed("secrets.master_key_file", f"{key_file} does not exist", remedy))
    elif exists and not os.access(key_file, os.R_OK):
        results.append(
            failed(
                "secrets.master_key_file",
                f"{key_file} cannot be read by this user",
                permission_advice(key_file),
            )
        )
    return results or [ok("secret files", "readable by their owner only")]


def _check_certificates(config: Config) -> list[CheckResult]:
    """Check the configured certificate files, and the certificates of `http.public_url` and the engines."""
    results = []
    for key, path in certificate_files(config):
        try:
            results.append(judge_expiry(key, Expiry(not_after_s(path))))
        except (OSError, ValueError) as error:
            results.append(failed(key, f"{path} cannot be read: {error}", "correct the path or the file"))
    if address := public_address(config):
        name = f"the certificate of {address}"
        try:
            results.append(judge_expiry(name, served_expiry(address)))
        except (OSError, ValueError) as error:
            results.append(skipped(name, str(error), "check that http.public_url is reachable from here"))
    # The engines' own checks fail if an expired certificate prevents connections.
    return results + [
        warning(f"the certificate of {address}", str(expiry), RENEWAL_REMEDY)
        for address, expiry in engine_expiries(config)
        if expiry.is_near
    ]


def judge_expiry(name: str, expiry: Expiry) -> CheckResult:
    if expiry.remaining_s <= 0:
        return failed(name, str(expiry), RENEWAL_REMEDY)
    if expiry.is_near:
        return warning(name, str(expiry), "renew it now, and automate renewal")
    return ok(name, str(expiry))


async def _check_schemas(config: Config) -> list[CheckResult]:
    from veltrix.adapters.postgres.schema import examine_schema
    from veltrix.app.engines import AUDIT_ROLE, REGISTRATION_ROLE, postgres_settings

    results = []
    for database, role, is_vault in (("ledger", AUDIT_ROLE, False), ("vault", REGISTRATION_ROLE, True)):
        name = f"schema of the {database}"
        try:
            settings = postgres_settings(config, "veltrix-doctor", role, vault=is_vault)
            schema = await examine_schema(settings, vault=is_vault)
        except PortError as error:
            results.append(skipped(name, str(error), "fix PostgreSQL first, or grant the role read access"))
            continue
        if schema.pending_changes:
            message = f"missing: {', '.join(schema.pending_changes)}"
            results.append(failed(name, message, "run veltrix cluster prepare"))
        else:
            results.append(ok(name, f"up to date ({schema.step})"))
        if schema.missing_constraints:
            remedy = (
                "a bug could now oversell events: restore them from the migrations, then run veltrix audit"
            )
            results.append(
                failed(
                    f"constraints of the {database}",
                    f"{', '.join(schema.missing_constraints)} missing",
                    remedy,
                )
            )
        elif not is_vault:
            results.append(ok(f"constraints of the {database}", "present and validated"))
    return results


def _check_data_directory(config: Config) -> list[CheckResult]:
    """Check the data directory of a single-machine deployment."""
    directory = config.data.directory
    results = []
    try:
        if not (directory / "ledger.db").is_file() and not (directory / "log.db").is_file():
            return [failed("data", f"{directory} has no data", "start veltrix serve, or set --data")]
        try:
            DataDirectory.of(config).refuse_incomplete()
            refuse_retired(DataDirectory.of(config))
        except PortError as error:
            results.append(_unusable_data_result(error))
        results += _check_sqlite_ledger(directory / "ledger.db")
    except PortError as error:
        return results or [_unusable_data_result(error)]
    except PermissionError as error:
        return [
            failed(
                "data", f"{directory} cannot be used by this user", permission_advice(Path(error.filename))
            )
        ]
    return results


def _check_sqlite_ledger(path: Path) -> list[CheckResult]:
    """Check the ledger's constraints and log time. Raises `PortError` if it cannot be opened."""
    from veltrix.adapters.sqlite.database import Database
    from veltrix.adapters.sqlite.schema import KIND

    connection = Database(path, KIND, read_only=True).connect()
    try:
        (log_time_ms,) = connection.execute("SELECT coalesce(max(log_time_ms), 0) FROM partitions").fetchone()
        rows = connection.execute("SELECT coalesce(sql, '') FROM sqlite_master").fetchall()
    finally:
        connection.close()
    text = "\n".join(row[0] for row in rows)
    # These are the names of the ledger's constraints, which appear in the SQL of its schema.
    missing = [name for name in ("never_oversold", "one_per_email", "one_first_decision") if name not in text]
    if missing:
        remedy = "a bug could now oversell events: restore a backup, then run veltrix audit"
        return [failed("constraints of the ledger", f"{', '.join(missing)} missing", remedy)]
    return [
        ok("schema of the ledger", f"up to date ({KIND.version})"),
        ok("constraints of the ledger", "present"),
        judge_log_time(log_time_ms),
    ]


def _unusable_data_result(error: PortError) -> CheckResult:
    """Return a failure for an unusable data directory, with the remedy from the error."""
    diagnosis = diagnosis_from_error(
        "data", "cannot be used", str(error), f"see {MANUAL}/operators/backup.md#restore"
    )
    return failed("data", diagnosis.problem, diagnosis.remedy)


def judge_log_time(log_time_ms: int) -> CheckResult:
    """Warn if the latest decision is dated in the future, which means that a clock is or was wrong."""
    ahead_s = log_time_ms / 1000 - time.time()
    if ahead_s <= limits.TIME_BACK_MIN_MS / 1000:
        return ok("log time", "follows this machine's clock")
    return warning(
        "log time",
        f"{ahead_s:,.0f} s ahead of this machine's clock, which is wrong or was",
        "once the clock is right, start Veltrix: it corrects log time within a minute",
    )


def _check_disk(directory: Path) -> list[CheckResult]:
    """Check that the disk is writable and has free space."""
    check = DiskCheck(directory)
    check.check()
    make_result = failed if check.problem else warning
    results = [make_result("disk", diagnosis.problem, diagnosis.remedy) for diagnosis in check.diagnose()]
    return results or [ok("disk", f"{check.free_bytes / 2**30:,.0f} GiB are free for {directory}")]


def _registration_url(config: Config) -> str:
    """Return the local URL, or a cluster's public URL if its load balancer does not hide `/readyz`."""
    with suppress(OSError):
        if not config.clustered or _get_readiness(config.http.url())[0] == 404:
            return config.http.local_url()
    return config.http.url()


def _get_readiness(url: str) -> tuple[int, Mapping[str, str], bytes]:
    """Return the status, headers and body of `/readyz`."""
    with open_response("GET", f"{url}/readyz", TIMEOUT_S) as response:
        return response.status_code, response.headers, read_at_most(response, 65_536)


def _check_registration_service(url: str, reported_checks: Collection[str]) -> list[CheckResult]:
    """Check that the registration service responds, is ready and has the right time.

    If it is ready, problems from `reported_checks` are not reported a second time.
    """
    try:
        status, headers, body = _get_readiness(url)
        received_s = time.time()
        document = json.loads(body)
        checks: dict[str, bool] = document["checks"]
        problems = convert(document.get("problems", []), list[Diagnosis])
    except (OSError, ValueError, KeyError, TypeError) as error:
        message = f"{url} does not answer like registration: {error}"
        return [
            failed(
                "registration", message, "start it (veltrix serve, veltrix run registration), or set --url"
            )
        ]
    if status == 200:
        problems = [problem for problem in problems if problem.check not in reported_checks]
    results = judge_service(url, checks, problems, ready=status == 200)
    if date := headers.get("date"):
        ahead_s = parsedate_to_datetime(date).timestamp() - received_s
        if abs(ahead_s) > SKEW_DANGER_S:
            message = f"{abs(ahead_s):.0f} s {'ahead of' if ahead_s > 0 else 'behind'} this machine's"
            results.append(
                failed("the clock of registration", message, "synchronize all machines with NTP (chrony)")
            )
        else:
            results.append(ok("the clock of registration", "agrees with this machine's"))
    return results


def judge_service(
    url: str, checks: Mapping[str, bool], problems: Sequence[Diagnosis], *, ready: bool
) -> list[CheckResult]:
    """Return a result for the registration service's readiness, and one for each problem it reports."""
    if ready:
        warnings = [
            warning("registration", diagnosis.problem, diagnosis.remedy)
            for diagnosis in collect_diagnoses(checks, problems)
        ]
        return [ok("registration", f"ready at {url}"), *warnings]
    failed_checks = ", ".join(sorted(name for name, passed in checks.items() if not passed))
    remedy = "do what the next lines say; veltrix top shows the other processes"
    return [
        failed("registration", f"not ready at {url}: {failed_checks}", remedy),
        *(
            failed("registration", diagnosis.problem, diagnosis.remedy)
            for diagnosis in collect_diagnoses(checks, problems)
        ),
    ]


async def _run_canary(config: Config, url: str, mail_to: str) -> list[CheckResult]:
    try:
        async with _canary_api_key(config) as key:
            api = Api(url, key)
            results, registration, event_id = await asyncio.to_thread(
                register, api, mail_to or _sender_address(config)
            )
            results.append(await _check_canary_mail(config, registration))
            results.append(await asyncio.to_thread(cancel_event, api, event_id))
            return results
    except CanaryFailed as refused:
        return [failed("canary", str(refused), "see registration's log, and veltrix top for delays")]
    except PortError as error:
        return [failed("canary", str(error), f"fix that, or set an API key in {_KEY_VARIABLE}")]


def _sender_address(config: Config) -> str:
    """Return the sender's address, which is the default recipient of the canary's mail."""
    return config.notification.sender.rpartition("<")[2].rstrip(">")


@asynccontextmanager
async def _canary_api_key(config: Config) -> AsyncIterator[str]:
    """Yield the API key from the environment, or else a temporary key."""
    from veltrix.foundation.web.authentication import new_api_key
    from veltrix.ops.stores import api_keys
    from veltrix.ports.access import Scope

    configured_key = os.environ.get(_KEY_VARIABLE)
    if configured_key:
        yield configured_key
        return
    async with api_keys(config) as key_store:
        key, secret = new_api_key(CANARY_ORGANIZER, [Scope.WRITE], SystemEntropy(), SystemClock(), "canary")
        await key_store.add(key)
        try:
            yield secret
        finally:
            await key_store.revoke(key.id)


async def _check_canary_mail(config: Config, registration: str) -> CheckResult:
    from veltrix.ops.stores import opened_trace_stores
    from veltrix.ports.notification.notices import NoticeFilter

    async with opened_trace_stores(config) as (_, _, deliveries, _):

        async def statuses(registration_id: str) -> list[tuple[str, str, str]]:
            matches = await deliveries.search(
                NoticeFilter(registration=registration_id), before=None, limit=10
            )
            return [(delivery.notice.channel, delivery.status.value, delivery.detail) for delivery in matches]

        result = await check_notice(registration, statuses)
    if result.state is State.OK and config.notification.channel == "spool":
        remedy = 'set notification.channel to "smtp", and smtp.host'
        if is_trial(config):
            remedy = "test mail on the live server"
        return warning(result.name, f"not sent, but written to {config.notification.spool_directory}", remedy)
    return result


_START_REMEDY = "start {0}; if it runs, see its log"


async def examine_owners(config: Config) -> list[CheckResult]:
    """Check in etcd that every partition and every elected duty is owned by a process."""
    from veltrix.adapters.etcd.inspection import owned_resources
    from veltrix.app.engines import etcd_settings

    try:
        owned = await owned_resources(etcd_settings(config))
    except PortError as error:
        return [skipped("processing, ticker, notification", str(error), "fix etcd first")]
    results = judge_owners(config.log.partitions, owned)
    if results[0].state is State.FAILED:
        results += await _examine_terms(config)
    return results


def judge_terms(error: TermsBehind) -> CheckResult:
    """Return the failure for an etcd whose terms (fencing tokens) are older than the ledger's."""
    diagnosis = diagnosis_from_error("terms", "no process can take a partition", str(error))
    return failed("processing", diagnosis.problem, diagnosis.remedy)


async def _examine_terms(config: Config) -> list[CheckResult]:
    """Check that etcd grants terms that the ledger accepts; otherwise no process can own a partition."""
    from veltrix.adapters.etcd.epoch import verify_term
    from veltrix.adapters.postgres import PostgresLedger
    from veltrix.app.engines import AUDIT_ROLE, open_etcd, open_postgres

    async with AsyncExitStack() as stack:
        try:
            etcd = await open_etcd(config, stack)
            ledger = PostgresLedger(await open_postgres(config, "veltrix-doctor", AUDIT_ROLE, stack))
            heads = [await ledger.head(partition) for partition in range(config.log.partitions)]
            if terms := [head.term for head in heads if head is not None]:
                await etcd.run(verify_term, etcd, max(terms))
        except TermsBehind as error:
            return [judge_terms(error)]
        except PortError:
            return []  # reported by the engine checks
    return []


def judge_owners(partitions: int, owned: Collection[str]) -> list[CheckResult]:
    """Check that each partition, the ticker and the checker (in notification) have an owner."""
    unowned = [number for number in range(partitions) if f"partition/{number}" not in owned]
    results = [ok("processing", f"all {partitions} partitions have an owner")]
    if unowned:
        message = f"no process owns {format_partitions(unowned)}: registrations are not decided"
        results = [failed("processing", message, _START_REMEDY.format("processing"))]
    for name, resource, duty, consequence in (
        ("ticker", "ticker", "process due work", "holds do not expire, events do not end"),
        (
            "notification",
            CHECKER,
            "check the ledger",
            "errors are not detected, and notices may not be sent",
        ),
    ):
        if resource in owned:
            results.append(ok(name, f"one process is elected to {duty}"))
        else:
            results.append(
                failed(name, f"no process is elected to {duty}: {consequence}", _START_REMEDY.format(name))
            )
    return results
