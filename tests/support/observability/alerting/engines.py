"""Prometheus alert test cases for the engines (Kafka, PostgreSQL, etcd), disks and certificates.

A `Case` lists the situation, the alert, the input series, the evaluation time and the expected alerts, if
any. Series use promtool's notation with 15 s steps, so 240 steps are an hour. In the metrics, `log` is Kafka
and `ledger` is PostgreSQL.
"""

from __future__ import annotations

from tests.support.observability.alerting.cases import (
    CRITICAL,
    PROCESSES,
    WARNING,
    Case,
    ExpectedAlert,
    flat,
    process_labels,
    rising,
    step_change,
)
from tests.support.observability.alerting.serving import process

PROCESSING = process_labels("processing")
DAY_S = 86_400


def engine_outage(name: str, affected: set[str] | None = None) -> dict[str, str]:
    """Return series in which the processes in `affected` (default: all) lose an engine after an hour."""
    return {
        f'veltrix_engine_up{{job="veltrix", service="{service}", instance="{instance}", engine="{name}"}}': (
            step_change(1, 0) if affected is None or instance in affected else flat(1)
        )
        for service, instance in PROCESSES
    }


def outage_cases(alert: str, name: str, display_name: str) -> list[Case]:
    """Return two cases: all processes lose the engine, and only one does."""
    return [
        Case(
            "no process reaches the engine",
            alert,
            engine_outage(name),
            "61m",
            [ExpectedAlert(CRITICAL, f"No process gets an answer from {display_name}.")],
        ),
        Case("one process does not reach it", alert, engine_outage(name, {"processing-1"}), "70m"),
    ]


def broker_outage(*brokers: str) -> dict[str, str]:
    """Return series in which all processes lose these brokers after an hour."""
    return {
        f'veltrix_kafka_broker_up{{job="veltrix", service="{service}", instance="{instance}", '
        f'client="log", broker="{broker}"}}': step_change(1, 0)
        for broker in brokers
        for service, instance in PROCESSES
    }


CASES = [
    *outage_cases("VeltrixKafkaLost", "log", "Kafka"),
    Case(
        "two of three brokers are gone, and the last one answers",
        "VeltrixKafkaLost",
        broker_outage("kafka-2", "kafka-3"),
        "61m",
        [ExpectedAlert(CRITICAL, "2 brokers are gone.")],
    ),
    Case("one of three brokers is gone", "VeltrixKafkaLost", broker_outage("kafka-2"), "70m"),
    *outage_cases("VeltrixPostgresLost", "ledger", "PostgreSQL"),
    *outage_cases("VeltrixEtcdLost", "etcd", "etcd"),
    Case(
        "one process does not reach what others do",
        "VeltrixEngineUnreachable",
        engine_outage("ledger", {"processing-1"}),
        "62m",
        [
            ExpectedAlert(
                WARNING | process("processing") | {"engine": "ledger"},
                "processing-1 (processing) gets no answer from ledger.",
            )
        ],
    ),
    Case(
        "a total outage is left to another alert",
        "VeltrixEngineUnreachable",
        engine_outage("ledger"),
        "70m",
    ),
    Case(
        "nobody is connected to one of three",
        "VeltrixBrokerDown",
        broker_outage("kafka-2"),
        "62m",
        [ExpectedAlert(WARNING | {"broker": "kafka-2"}, "Nobody is connected to the broker kafka-2.")],
    ),
    Case(
        "one process is not connected",
        "VeltrixBrokerDown",
        {f'veltrix_kafka_broker_up{{{PROCESSING}, client="log", broker="kafka-2"}}': step_change(1, 0)},
        "70m",
    ),
    Case(
        "three changes within the hour",
        "VeltrixFailovers",
        {f'veltrix_postgres_failovers_total{{{PROCESSING}, database="ledger"}}': "1x240 2x20 3x20 4x200"},
        "80m",
        [
            ExpectedAlert(
                WARNING | {"database": "ledger"},
                "The primary of the ledger changed 3 times within the hour.",
            )
        ],
    ),
    Case(
        "a single failover is normal",
        "VeltrixFailovers",
        {f'veltrix_postgres_failovers_total{{{PROCESSING}, database="ledger"}}': "1x240 2x240"},
        "80m",
    ),
    Case(
        "calls wait all the time",
        "VeltrixPoolExhausted",
        {f'veltrix_postgres_pool_waiting{{{PROCESSING}, database="ledger"}}': flat(7)},
        "5m",
        [
            ExpectedAlert(
                WARNING | process("processing") | {"database": "ledger"},
                "7 calls of processing-1 wait for the ledger.",
            )
        ],
    ),
    Case(
        "calls wait now and then",
        "VeltrixPoolExhausted",
        {f'veltrix_postgres_pool_waiting{{{PROCESSING}, database="ledger"}}': " ".join(["7 7 0"] * 100)},
        "20m",
    ),
    Case(
        "one a second is refused",
        "VeltrixConnectsFail",
        {f'veltrix_postgres_connects_failed_total{{{PROCESSING}, why="refused"}}': rising(1)},
        "10m",
        [
            ExpectedAlert(
                WARNING | {"instance": "processing-1", "why": "refused"},
                "processing-1 fails 1.0 times a second: refused.",
            )
        ],
    ),
    Case(
        "half a gibibyte is left",
        "VeltrixDiskFull",
        {f'veltrix_storage_free_bytes{{{PROCESSING}, directory="data"}}': flat(2**29)},
        "5m",
        [
            ExpectedAlert(
                CRITICAL | process("processing") | {"directory": "data"},
                "512MiB are left for data of processing-1.",
            )
        ],
    ),
    Case(
        "a gibibyte goes each hour, and twenty are left",
        "VeltrixDiskFills",
        {f'veltrix_storage_free_bytes{{{PROCESSING}, directory="data"}}': f"{20 * 2**30}-{2**30 // 240}x480"},
        "100m",
        [
            ExpectedAlert(
                WARNING | process("processing") | {"directory": "data"},
                "What holds data of processing-1 fills up.",
            )
        ],
    ),
    Case(
        "the same on a disk with room for four days",
        "VeltrixDiskFills",
        {
            f'veltrix_storage_free_bytes{{{PROCESSING}, directory="data"}}': (
                f"{100 * 2**30}-{2**30 // 240}x480"
            )
        },
        "100m",
    ),
    Case(
        "two days are left: both severities",
        "VeltrixCertificateExpires",
        {
            f'veltrix_certificate_not_after_timestamp_seconds{{{PROCESSING}, setting="http.tls"}}': flat(
                2 * DAY_S + 600
            )
        },
        "10m",
        [
            ExpectedAlert(
                severity | process("processing") | {"setting": "http.tls"},
                "The certificate in http.tls of processing-1 ends in 2d 0h 0m 0s.",
            )
            for severity in (WARNING, CRITICAL)
        ],
    ),
    Case(
        "two weeks are left: only a warning",
        "VeltrixCertificateExpires",
        {
            f'veltrix_certificate_not_after_timestamp_seconds{{{PROCESSING}, setting="http.tls"}}': flat(
                14 * DAY_S + 600
            )
        },
        "10m",
        [
            ExpectedAlert(
                WARNING | process("processing") | {"setting": "http.tls"},
                "The certificate in http.tls of processing-1 ends in 14d 0h 0m 0s.",
            )
        ],
    ),
]
