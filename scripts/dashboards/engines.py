"""The Grafana dashboard for the engines (Kafka, PostgreSQL, etcd), disks and certificates.

The positional arguments of `Panel` are its title, a description of normal values, the unit, the queries, and
the name of the alert whose runbook applies.
"""

from __future__ import annotations

from typing import Final

from scripts.dashboards.model import (
    INSTANCE,
    Board,
    Kind,
    Panel,
    Query,
    Row,
    Unit,
    good_above,
    good_below,
)

_INSTANCE_FILTER: Final = 'instance=~"$instance"'


def _rate(metric: str, by: str) -> str:
    return f"sum by ({by}) (rate({metric}{{{_INSTANCE_FILTER}}}[$__rate_interval]))"


def _quantile(quantile: float, metric: str, by: str = "le") -> str:
    return (
        f"histogram_quantile({quantile}, sum by ({by}) "
        f"(rate({metric}_bucket{{{_INSTANCE_FILTER}}}[$__rate_interval])))"
    )


_CLUSTER_ONLY: Final = "a deployment on one machine has no engines"

_AVAILABILITY: Final = Row(
    "Availability",
    [
        Panel(
            "Processes that reach each engine",
            "100 %",
            Unit.RATIO,
            [Query("avg by (engine) (veltrix_engine_up)", "{{engine}}")],
            "VeltrixEngineUnreachable",
            Kind.STAT,
            good_above(0.5, 1),
            no_data_reason=_CLUSTER_ONLY,
            width=12,
        ),
        Panel(
            "Next certificate expires in",
            "more than three weeks",
            Unit.SECONDS,
            [
                Query(
                    "min by (setting) (veltrix_certificate_not_after_timestamp_seconds) - time()",
                    "{{setting}}",
                )
            ],
            "VeltrixCertificateExpires",
            Kind.STAT,
            good_above(3 * 86_400, 21 * 86_400),
            no_data_reason="no certificate is configured",
            width=6,
        ),
        Panel(
            "Free disk space",
            "above 50 GiB",
            Unit.BYTES,
            [
                Query(
                    "min by (instance, directory) (veltrix_storage_free_bytes)", "{{instance}} {{directory}}"
                )
            ],
            "VeltrixDiskFull",
            Kind.STAT,
            good_above(2**30, 50 * 2**30),
            no_data_reason=(
                "only a deployment on one machine has files; use node_exporter for the disks of engines"
            ),
            width=6,
        ),
    ],
)
_KAFKA: Final = Row(
    "Kafka",
    [
        Panel(
            "Brokers connected",
            "all of them",
            Unit.NUMBER,
            [Query(f"max by (broker) (veltrix_kafka_broker_up{{{_INSTANCE_FILTER}}})", "{{broker}}")],
            "VeltrixBrokerDown",
            no_data_reason=_CLUSTER_ONLY,
        ),
        Panel(
            "Longest round trip to brokers",
            "below 100 ms",
            Unit.SECONDS,
            [
                Query(
                    f"max by (broker) (veltrix_kafka_broker_rtt_max_seconds{{{_INSTANCE_FILTER}}})",
                    "{{broker}}",
                )
            ],
            "VeltrixAppendsSlow",
            thresholds=good_below(0.1, 1),
            no_data_reason=_CLUSTER_ONLY,
        ),
        Panel(
            "Errors, time-outs, retries",
            "0",
            Unit.PER_SECOND,
            [
                Query(_rate("veltrix_kafka_broker_errors_total", "broker"), "errors {{broker}}"),
                Query(_rate("veltrix_kafka_broker_timeouts_total", "broker"), "time-outs {{broker}}"),
                Query(_rate("veltrix_kafka_broker_retries_total", "broker"), "retries {{broker}}"),
            ],
            "VeltrixKafkaLost",
            no_data_reason=_CLUSTER_ONLY,
        ),
        Panel(
            "Records queued in clients",
            "below a thousand",
            Unit.NUMBER,
            [
                Query(
                    f"sum by (instance, client) (veltrix_kafka_client_queue_messages{{{_INSTANCE_FILTER}}})",
                    "{{instance}} {{client}}",
                )
            ],
            "VeltrixAppendsSlow",
            thresholds=good_below(1_000, 50_000),
            no_data_reason=_CLUSTER_ONLY,
        ),
        Panel(
            "Bytes to and from brokers",
            "in step with the load",
            Unit.BYTES_PER_SECOND,
            [
                Query(_rate("veltrix_kafka_client_sent_bytes_total", "client"), "sent {{client}}"),
                Query(_rate("veltrix_kafka_client_received_bytes_total", "client"), "received {{client}}"),
            ],
            "VeltrixKafkaLost",
            no_data_reason=_CLUSTER_ONLY,
            width=16,
        ),
    ],
)
_POSTGRES: Final = Row(
    "PostgreSQL",
    [
        Panel(
            "Calls, 99 of 100",
            "below 50 ms",
            Unit.SECONDS,
            [Query(_quantile(0.99, "veltrix_postgres_call_seconds", "kind, le"), "{{kind}}")],
            "VeltrixPostgresLost",
            thresholds=good_below(0.05, 0.5),
            no_data_reason=_CLUSTER_ONLY,
        ),
        Panel(
            "Connections of the pools",
            "some idle",
            Unit.NUMBER,
            [
                Query(
                    f"sum by (database, state) (veltrix_postgres_connections{{{_INSTANCE_FILTER}}})",
                    "{{database}} {{state}}",
                )
            ],
            "VeltrixPoolExhausted",
            no_data_reason=_CLUSTER_ONLY,
            stacked=True,
        ),
        Panel(
            "Calls that wait for a connection",
            "0",
            Unit.NUMBER,
            [
                Query(
                    f"sum by (instance, database) (veltrix_postgres_pool_waiting{{{_INSTANCE_FILTER}}})",
                    "{{instance}} {{database}}",
                )
            ],
            "VeltrixPoolExhausted",
            no_data_reason=_CLUSTER_ONLY,
        ),
        Panel(
            "Calls and connections that failed",
            "0",
            Unit.PER_SECOND,
            [
                Query(_rate("veltrix_postgres_calls_failed_total", "why"), "calls {{why}}"),
                Query(_rate("veltrix_postgres_connects_failed_total", "why"), "connections {{why}}"),
            ],
            "VeltrixConnectsFail",
            no_data_reason=_CLUSTER_ONLY,
        ),
        Panel(
            "Wait for a connection, 99 of 100",
            "below 10 ms",
            Unit.SECONDS,
            [Query(_quantile(0.99, "veltrix_postgres_pool_wait_seconds"))],
            "VeltrixPoolExhausted",
            thresholds=good_below(0.01, 0.1),
            no_data_reason=_CLUSTER_ONLY,
        ),
        Panel(
            "Changes of the primary in the last hour",
            "0",
            Unit.NUMBER,
            [
                Query(
                    "max by (database) "
                    f"(increase(veltrix_postgres_failovers_total{{{_INSTANCE_FILTER}}}[1h]))",
                    "{{database}}",
                )
            ],
            "VeltrixFailovers",
            no_data_reason=_CLUSTER_ONLY,
            thresholds=good_below(1, 2),
        ),
    ],
)
_ETCD: Final = Row(
    "etcd",
    [
        Panel(
            "Time until the lease may expire",
            "above a second",
            Unit.SECONDS,
            [
                Query(
                    f'veltrix_lease_margin_seconds{{{_INSTANCE_FILTER}, service!="notification"}}',
                    "{{instance}}",
                )
            ],
            "VeltrixLeaseUnsure",
            thresholds=good_above(0, 1),
            description="Notification holds no lease.",
            no_data_reason=_CLUSTER_ONLY,
        ),
        Panel(
            "Leases lost in the last hour",
            "0",
            Unit.NUMBER,
            [
                Query(
                    f"sum by (instance) (increase(veltrix_leases_lost_total{{{_INSTANCE_FILTER}}}[1h]))",
                    "{{instance}}",
                )
            ],
            "VeltrixLeaseUnsure",
            no_data_reason=_CLUSTER_ONLY,
        ),
        Panel(
            "Version of the cluster settings",
            "the same in every process",
            Unit.UNITLESS,
            [Query(f"veltrix_settings_version{{{_INSTANCE_FILTER}}}", "{{instance}}")],
            "VeltrixSettingsDiffer",
            no_data_reason=_CLUSTER_ONLY,
        ),
    ],
)

ENGINES: Final = Board(
    "veltrix-engines",
    "Veltrix: Kafka, PostgreSQL, etcd",
    "Kafka, PostgreSQL, etcd, disks and certificates, as Veltrix processes see them.",
    [_AVAILABILITY, _KAFKA, _POSTGRES, _ETCD],
    [INSTANCE],
)
