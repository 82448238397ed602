"""Tests that `/readyz`, `veltrix doctor` and `veltrix top` explain each failure with the phrases in
failures.toml.

Each case is named after what fails. It fakes the tools' inputs (backend errors, inspection results and
metrics) and runs the real code that explains them. The backends ("engines") are Kafka for the command log,
PostgreSQL for the ledger of decisions and the vault of keys, and etcd, which assigns the log's partitions and
the ticker (timers) and checker roles to processes.
"""

from __future__ import annotations

import asyncio
import errno
import json
import os
import tempfile
import time
import tomllib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest

from tests.support.manual_clock import ManualClock
from tests.support.platform import fast_settings, running_platform
from tests.support.preflight.kafka import cluster_of, kafka_findings
from tests.support.preflight.postgres import STANDBY, VALID_PRIMARY, postgres_findings
from tests.support.preflight.valid_config import load_valid_config
from tests.support.processing.harness import ProcessingHarness
from veltrix.adapters.etcd.inspection import Inspection, Server
from veltrix.adapters.kafka import KafkaLog, KafkaSettings
from veltrix.adapters.kafka.inspection import Cluster
from veltrix.adapters.kafka.topics import Broker
from veltrix.app.clocks import ClusterClock
from veltrix.app.connections import ConnectionLimits, Connections
from veltrix.app.disk_check import DiskCheck
from veltrix.app.engines import EngineChecks, StartupWait
from veltrix.app.operations_server import OperationsApp, Status
from veltrix.app.problems.certificates import Expiry
from veltrix.cli.top.scraping import Scrape, parse_metrics
from veltrix.cli.top.view import View
from veltrix.domain import limits
from veltrix.foundation.commands.append_health import APPENDS_FAIL_S
from veltrix.foundation.jobs.stalls import Stall, WorkKind
from veltrix.observability import catalogue
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.metrics import Metrics
from veltrix.ops.canary import check_notice
from veltrix.ops.doctor import judge_expiry, judge_owners, judge_service, judge_terms
from veltrix.ops.findings import CheckResult, Finding, results_from_findings
from veltrix.ops.open_work import judge_refunds, judge_stalls, judge_webhooks
from veltrix.ops.payment_accounts import judge_unreachable
from veltrix.ops.preflight.etcd import judge_etcd
from veltrix.ops.preflight.postgres import judge_postgres
from veltrix.ops.progress import StalledPartition, judge_progress
from veltrix.ports.client_statistics import BrokerFigures, ClientFigures
from veltrix.ports.documents import Document
from veltrix.ports.errors import TermsBehind, Unavailable

pytestmark = pytest.mark.extended

EXPECTED_BY_FAILURE = tomllib.loads(Path(__file__).with_name("failures.toml").read_text(encoding="utf-8"))
STALE_TERMS_ERROR = (
    "etcd was restored or replaced: the ledger has newer terms. Run: veltrix cluster epoch raise --to 2"
)
TOPIC_DELETED_ERROR = (
    "the topic veltrix.commands no longer exists. Stop, restore log and ledger from the same time"
)
SHORT_LOG_ERROR = (
    "partition 0: the ledger is at offset 9, but the log ends at 4; restore both from the same time"
)


@dataclass
class Failure:
    """The inputs that the tools see during one failure.

    `registration_errors` and `processing_errors` say why each partition is down in that service. `findings`
    come from preflight checks, and `results` from other doctor checks.
    """

    backend_errors: Mapping[str, Exception] = field(default_factory=dict)
    registration_errors: Mapping[int, str] = field(default_factory=dict)
    processing_errors: Mapping[int, str] = field(default_factory=dict)
    transient_errors: Mapping[int, str] = field(default_factory=dict)
    """Temporary processing errors by partition."""
    findings: Sequence[Finding] = ()
    results: Sequence[CheckResult] = ()
    record_metrics: Callable[[Metrics], None] = lambda _: None
    process_unreachable: bool = False
    no_keys: bool = False
    """Whether the reserve of encryption keys is empty."""
    no_reply_partition: bool = False
    """Whether the process lacks a Kafka partition on which to receive replies."""
    stuck: bool = False
    """Whether partition 0 has stopped making progress."""
    broker_shortage: str = ""
    """The log's message about having too few brokers."""
    disk: DiskCheck | None = None
    connections: Connections | None = None
    clock: ClusterClock | None = None
    startup_wait: StartupWait | None = None


def full_disk(monkeypatch: pytest.MonkeyPatch) -> DiskCheck:
    """Return a disk check that has failed with ENOSPC."""

    def refuse(*_: Any, **__: Any) -> None:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    with monkeypatch.context() as patched:
        patched.setattr(tempfile, "TemporaryFile", refuse)
        check = DiskCheck(Path("/"))
        check.check()
    return check


def too_many_connections() -> Connections:
    """Return a connection tracker that has refused one connection."""
    connections = Connections(ConnectionLimits(total=1, per_address=1), Metrics())
    connections._count("full")
    return connections


def skewed_clock(ahead_s: int) -> ClusterClock:
    """Return the clock of a machine that is ahead of the cluster."""
    clock = ClusterClock()
    clock.ahead_s = ahead_s
    return clock


async def broker_shortage_message() -> str:
    """Return the Kafka log's message when only one of three brokers responds."""

    class Admin:
        async def count_responding(self, _: Any) -> int:
            return 1

    log: Any = KafkaLog.__new__(KafkaLog)
    log._admin, log._brokers = Admin(), [Broker(number, "kafka", port=9092) for number in range(3)]
    log._settings = KafkaSettings(("kafka:9092",), min_insync=2)
    return str(await log.shortage())


async def failed_startup_wait() -> StartupWait:
    """Return the startup state of a process that could not reach Kafka."""
    wait = StartupWait(ManualClock(), wait_s=0.0)

    async def attempt() -> None:
        raise Unavailable("no broker answers (refused); check that Kafka runs")

    with pytest.raises(Unavailable):
        await wait.get("Kafka", attempt)
    return wait


def one_broker_gone(metrics: Metrics) -> None:
    """Record metrics in which two of three brokers are connected."""
    brokers = {
        name: BrokerFigures(name != "3", rtt_s=0, rtt_max_s=0, errors=0, timeouts=0, retries=0)
        for name in ("1", "2", "3")
    }
    metrics.kafka_client(
        "log-append",
        ClientFigures(
            queue_messages=0,
            queue_bytes=0,
            sent_messages=0,
            sent_bytes=0,
            received_messages=0,
            received_bytes=0,
            brokers=brokers,
        ),
    )


def lagging_replica_findings() -> list[Finding]:
    """Return the findings for a command topic with one replica out of sync."""
    cluster = cluster_of(load_valid_config().config)
    assert cluster.topics is not None
    commands = replace(cluster.topics.commands, in_sync=2)
    return kafka_findings(replace(cluster, topics=replace(cluster.topics, commands=commands)))


def missing_topic_findings() -> list[Finding]:
    """Return the findings for a Kafka cluster without the command topic."""
    cluster = cluster_of(load_valid_config().config)
    assert cluster.topics is not None
    commands = replace(cluster.topics.commands, exists=False)
    return kafka_findings(replace(cluster, topics=replace(cluster.topics, commands=commands)))


async def failures(monkeypatch: pytest.MonkeyPatch) -> dict[str, Failure]:
    """Return a case for each entry in failures.toml."""
    silent = (("kafka-2:9092", "accepts connections, but does not answer"),)
    primary_lost = list(judge_postgres([STANDBY], "ledger"))
    no_etcd = Inspection((Server("etcd-1:2379", "timed out"),), "no endpoint answers")
    mail = await check_notice(
        "reg_1", lambda _: asyncio.sleep(0, [("email", "pending", "421")]), within_s=0.01
    )
    all_owned = {f"partition/{number}" for number in range(12)} | {"ticker", "checker"}
    return {
        "a Kafka broker": Failure(findings=lagging_replica_findings(), record_metrics=one_broker_gone),
        "two Kafka brokers": Failure(
            backend_errors={"log": TimeoutError()},
            broker_shortage=await broker_shortage_message(),
            findings=kafka_findings(Cluster("timed out", unresponsive=silent)),
        ),
        "the topic of commands deleted": Failure(
            registration_errors={0: TOPIC_DELETED_ERROR},
            processing_errors={0: TOPIC_DELETED_ERROR},
            findings=missing_topic_findings(),
        ),
        "log and ledger do not belong together": Failure(
            registration_errors={0: SHORT_LOG_ERROR}, processing_errors={0: SHORT_LOG_ERROR}
        ),
        "PostgreSQL's primary": Failure(
            backend_errors={"ledger": Unavailable("refused")}, findings=primary_lost
        ),
        "all of PostgreSQL's standbys": Failure(
            transient_errors={0: "PostgreSQL refused: canceling statement due to lock timeout (55P03)"},
            findings=postgres_findings(replace(VALID_PRIMARY, standbys=())),
        ),
        "the vault's database": Failure(no_keys=True, findings=primary_lost),
        "all of etcd": Failure(
            backend_errors={"etcd": Unavailable("timed out")},
            findings=list(judge_etcd(load_valid_config().config, no_etcd)),
        ),
        "etcd restored or replaced": Failure(
            processing_errors={0: STALE_TERMS_ERROR}, results=[judge_terms(TermsBehind(STALE_TERMS_ERROR))]
        ),
        "all of processing": Failure(
            stuck=True,
            results=judge_owners(partitions=12, owned={"ticker", "checker"}),
            record_metrics=lambda metrics: metrics.line(partition=0, undecided=7, oldest_s=24.0),
        ),
        "all of notification": Failure(
            process_unreachable=True, results=judge_owners(partitions=12, owned=all_owned - {"checker"})
        ),
        "the ticker": Failure(
            process_unreachable=True, results=judge_owners(partitions=12, owned=all_owned - {"ticker"})
        ),
        "no partition for replies": Failure(no_reply_partition=True),
        "an engine at the start": Failure(startup_wait=await failed_startup_wait()),
        "the disk is full (one machine)": Failure(disk=full_disk(monkeypatch)),
        "a record that stops a partition": Failure(
            stuck=True,
            processing_errors={0: "record 4 cannot be decided: refused. Repair what this names"},
            results=judge_progress([StalledPartition(partition=0, offset=4, waiting=9)]),
        ),
        "more connections than open files": Failure(connections=too_many_connections()),
        "a wrong clock": Failure(clock=skewed_clock(60)),
        "the mail server": Failure(
            results=[mail], record_metrics=lambda metrics: metrics.targets({"open": 1})
        ),
        "a certificate has expired": Failure(
            results=[judge_expiry("kafka.ca_file", Expiry(time.time() - 1e6))],
            record_metrics=lambda metrics: metrics.certificates({"kafka.ca_file": time.time() - 1e6}),
        ),
    } | money_failures()


def money_failures() -> dict[str, Failure]:
    def provider_down(metrics: Metrics) -> None:
        for _ in range(limits.PROVIDER_FAILING_AFTER):
            metrics.provider_request("stripe", "failed")

    return {
        "a payment provider": Failure(
            results=[judge_unreachable("Stripe account of acme", Unavailable("refused"))],
            record_metrics=provider_down,
        ),
        "a payment, refund, booking or job is stalled": Failure(
            results=judge_stalls(
                [Stall(WorkKind.JOB, "acme", "job_1", "", since_ms=0, problem="unavailable")], now_ms=600_000
            ),
            record_metrics=lambda metrics: metrics.oldest_due("job", 600),
        ),
        "online refunds": Failure(
            results=judge_refunds([Document("acme", "", "pay_1-1", b"", created_ms=0, event="evt_1")]),
            record_metrics=lambda metrics: metrics.refunds_unresolved({"hour": 1}),
        ),
        "a provider's webhooks are refused": Failure(
            results=judge_webhooks(["acme"]),
            record_metrics=lambda metrics: metrics.gauge("webhooks_refusing", 1),
        ),
    }


async def get_readyz(failure: Failure) -> tuple[int, dict[str, Any]]:
    """Return the status and body of the registration service's `/readyz` once the failure has persisted."""
    if failure.startup_wait is not None:
        status = Status(diagnose=failure.startup_wait.diagnose)
        code, body, _ = OperationsApp(status, Metrics("1"))._respond({"path": "/readyz", "method": "GET"})
        return code, json.loads(body)
    checks = EngineChecks({name: failing_probe(error) for name, error in failure.backend_errors.items()})
    for _ in range(2):
        await asyncio.gather(*(checks._probe(name) for name in failure.backend_errors))

    def diagnose() -> list[Diagnosis]:
        sources = (checks, failure.disk, failure.connections, failure.clock)
        return [diagnosis for source in sources if source is not None for diagnosis in source.diagnose()]

    problem = failure.broker_shortage or (failure.disk.problem if failure.disk else "")
    settings = fast_settings(
        halted=failure.registration_errors,
        diagnose=diagnose,
        log_problem=lambda: problem,
        ready_checks={"reply_slot_held": lambda: not failure.no_reply_partition},
    )
    async with running_platform(settings) as platform:
        gateway = platform.service.foundation.submitter.gateway
        clock = ManualClock()
        gateway.append_health.clock = clock
        gateway.append_health.record_check(problem)
        clock.ms += round(APPENDS_FAIL_S * 1000)
        if failure.no_keys:
            platform.service.foundation.submitter.reserve._keys.clear()
        if failure.stuck:
            gateway.progress[0].stalled_s = limits.STANDSTILL_S
        response = await platform.public.get("/readyz")
        return response.status_code, response.json()


def failing_probe(error: Exception) -> Callable[[], Any]:

    async def probe() -> None:
        raise error

    return probe


def metrics_page(service: str, problems: list[Diagnosis], metrics: Callable[[Metrics], None]) -> Scrape:
    """Return the metrics page that `veltrix top` would fetch from a process."""
    registry = Metrics("1", service, catalogue.GROUPS_BY_SERVICE[service] | catalogue.CLUSTER_GROUPS)
    metrics(registry)
    return Scrape(f"http://{service}", 0.0, parse_metrics(registry.page()[0].decode()), problems=problems)


async def tool_outputs(failure: Failure) -> tuple[int, dict[str, str]]:
    """Return the status of `/readyz` and the text that each tool shows."""
    code, document = await get_readyz(failure)
    problems = [Diagnosis(**problem) for problem in document.get("problems", [])]
    results = results_from_findings(failure.findings) + list(failure.results)
    results += judge_service("http://r", document["checks"], problems, ready=code == 200)
    processing = ProcessingHarness().service()
    processing.failed.update(failure.processing_errors)
    processing._interruption_errors.update(failure.transient_errors)
    pages = [
        metrics_page("registration", problems, failure.record_metrics),
        metrics_page("processing", list(processing.diagnose()), lambda _: None),
        metrics_page("notification", [], failure.record_metrics),
    ]
    pages += (
        [Scrape("http://gone", at_s=0.0, error="Connection refused")] if failure.process_unreachable else []
    )
    frame = View().frame(pages, "now")
    assert all(row["remedy"] for row in frame.problems), frame.problems
    return code, {
        "readyz": " ".join(f"{diagnosis.problem}; {diagnosis.remedy}" for diagnosis in problems),
        "doctor": " ".join(f"{result.name}: {result.said}; {result.remedy}" for result in results),
        "top": " ".join(f"{row['problem']}; {row['remedy']}" for row in frame.problems),
    }


@pytest.mark.parametrize("name", EXPECTED_BY_FAILURE)
async def test_each_tool_explains_the_failure(name: str, monkeypatch: pytest.MonkeyPatch):
    expected = EXPECTED_BY_FAILURE[name]
    code, texts = await tool_outputs((await failures(monkeypatch))[name])
    assert code == expected["status"], texts
    for tool, text in texts.items():
        for phrase in expected[tool]:
            assert phrase in text, f"{tool}: {text}"
    assert expected["doctor"] and expected["top"], "both tools must show every failure"


async def test_cases_match_the_entries_in_failures_toml(monkeypatch: pytest.MonkeyPatch):
    assert EXPECTED_BY_FAILURE.keys() == (await failures(monkeypatch)).keys()
