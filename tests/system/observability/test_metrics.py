"""Tests that each `Metrics` method updates the expected Prometheus series.

Each case has a call, and the expected `(value, labels)` by metric name without the `veltrix_` prefix.
`CLIENT` and `BROKER` are sample statistics of a Kafka client.
"""

import pytest

from tests.support.observability.samples import BROKER, CLIENT, samples, value
from veltrix.observability.metrics import Metrics
from veltrix.ports.client_statistics import PoolFigures

ROUTE = {"route": "/v1/events/{event}", "method": "POST"}


@pytest.mark.parametrize(
    ("record", "expected"),
    [
        (
            lambda m: m.answered("/v1/events/{event}", "POST", status=201, seconds=0.004),
            {
                "http_requests_total": (1, {**ROUTE, "status": "2xx"}),
                "http_request_seconds_sum": (0.004, ROUTE),
            },
        ),
        (
            lambda m: m.appended("register", seconds=0.001),
            {
                "commands_accepted_total": (1, {"kind": "register"}),
                "log_append_seconds_sum": (0.001, {}),
            },
        ),
        # An HTTP request waited for the result of its command.
        (
            lambda m: m.waited("decided", seconds=0.02),
            {"decision_wait_seconds_count": (1, {"outcome": "decided"})},
        ),
        (lambda m: m.request_rejected("rate"), {"http_turned_away_total": (1, {"reason": "rate"})}),
        (lambda m: m.gauge("held_requests", 7), {"http_held_requests": (7, {})}),
        (lambda m: m.gauge("stream_clients", 8), {"http_stream_clients": (8, {})}),
        (lambda m: m.gauge("keys_reserved", 9), {"keys_reserved": (9, {})}),
        # The backlog of commands that wait to be processed.
        (
            lambda m: m.line(partition=2, undecided=10, oldest_s=1.5),
            {
                "undecided_estimate": (10, {"partition": "2"}),
                "oldest_undecided_estimate_seconds": (1.5, {"partition": "2"}),
            },
        ),
        (lambda m: m.append_failed("unknown"), {"log_appends_failed_total": (1, {"why": "unknown"})}),
        (
            lambda m: m.commit_failed(partition=0, why="raised"),
            {"commits_failed_total": (1, {"why": "raised"})},
        ),
        (
            lambda m: m.took_over(partition=0, seconds=0.2),
            {"partition_take_overs_total": (1, {}), "partition_take_over_seconds_sum": (0.2, {})},
        ),
        (lambda m: m.time_corrected(), {"log_time_corrections_total": (1, {})}),
        (lambda m: m.clock_jumped(), {"clock_jumps_total": (1, {})}),
        (lambda m: m.clock_ahead(-7), {"clock_ahead_seconds": (-7, {})}),
        (lambda m: m.tick_failed("unknown"), {"ticks_failed_total": (1, {"why": "unknown"})}),
        (lambda m: m.partitions_failed(2), {"partitions_failed": (2, {})}),
        (
            lambda m: m.oldest_undecided(partition=1, seconds=2.5),
            {"oldest_undecided_seconds": (2.5, {"partition": "1"})},
        ),
        (lambda m: m.unpublished(partition=1, facts=9), {"facts_unpublished": (9, {"partition": "1"})}),
        (lambda m: m.publish_failed(partition=1), {"publish_failed_total": (1, {})}),
        # A call to PostgreSQL, which first waited for a free connection.
        (
            lambda m: m.called(writing=True, waited_s=0.01, seconds=0.02),
            {
                "postgres_pool_wait_seconds_sum": (0.01, {}),
                "postgres_call_seconds_sum": (0.02, {"kind": "write"}),
            },
        ),
        (lambda m: m.call_failed(unknown=True), {"postgres_calls_failed_total": (1, {"why": "unknown"})}),
        (
            lambda m: m.pool(
                "vault", lambda: PoolFigures(in_use=3, idle=1, waiting=5, failovers=2), maximum=8
            ),
            {
                "postgres_connections": (3, {"database": "vault", "state": "in_use"}),
                "postgres_pool_waiting": (5, {"database": "vault"}),
                "postgres_failovers_total": (2, {"database": "vault"}),
                "bound_used": (3, {"bound": "postgres_pool_vault"}),
                "bound_max": (8, {"bound": "postgres_pool_vault"}),
            },
        ),
        (
            lambda m: m.kafka_client("log-append", CLIENT),
            {
                "kafka_client_queue_messages": (7, {"client": "log-append"}),
                "kafka_client_received_bytes_total": (2000, {"client": "log-append"}),
                "kafka_broker_up": (1, {"client": "log-append", "broker": "1"}),
                "kafka_broker_rtt_seconds": (0.002, {"client": "log-append", "broker": "1"}),
                "kafka_broker_timeouts_total": (2, {"client": "log-append", "broker": "1"}),
            },
        ),
        (
            lambda m: m.lease(margin_s=lambda: -0.5, lost=lambda: 3),
            {"lease_margin_seconds": (-0.5, {}), "leases_lost_total": (3, {})},
        ),
        (
            lambda m: m.engines_up(lambda: {"log": True, "ledger": False}),
            {"engine_up": (1, {"engine": "log"})},
        ),
        (
            lambda m: m.certificates({"kafka.ca_file": 12.0}),
            {"certificate_not_after_timestamp_seconds": (12, {"setting": "kafka.ca_file"})},
        ),
        (lambda m: m.settings_applied(4), {"settings_version": (4, {})}),
        (
            lambda m: m.storage(lambda: {"data": 5.0}, lambda: {"log.db": 6.0}),
            {
                "storage_free_bytes": (5, {"directory": "data"}),
                "storage_used_bytes": (6, {"file": "log.db"}),
            },
        ),
        (lambda m: m.readiness(lambda: {"started": True}), {"ready": (1, {"check": "started"})}),
        (
            lambda m: m.bound("things", used=lambda: 3, maximum=lambda: 4),
            {"bound_used": (3, {"bound": "things"}), "bound_max": (4, {"bound": "things"})},
        ),
        (
            lambda m: m.register_log_line_counts(lambda: {"error": 2}),
            {"log_lines_total": (2, {"level": "error"})},
        ),
        (
            lambda m: m.spans(lambda: (5, 1)),
            {"spans_total": (5, {"outcome": "recorded"})},
        ),
        (lambda m: m.checker_active(True), {"checker_active": (1, {})}),
        (
            lambda m: m.checked("terms_grow", violations=3),
            {
                "invariant_checks_total": (1, {"invariant": "terms_grow"}),
                "invariant_violations_total": (1, {"invariant": "terms_grow"}),
            },
        ),
        (lambda m: m.check_round(0.5), {"invariant_check_seconds_sum": (0.5, {})}),
        (lambda m: m.unplanned({3: 8}), {"facts_unplanned": (8, {"partition": "3"})}),
        (
            lambda m: m.batch(partition=0, size=40, load_s=0.001, decide_s=0.002, commit_s=0.003),
            {
                "batch_commands_sum": (40, {}),
                "batch_load_seconds_sum": (0.001, {}),
                "batch_decide_seconds_sum": (0.002, {}),
                "batch_commit_seconds_sum": (0.003, {}),
            },
        ),
        (lambda m: m.decided("register", "accepted", ""), {"decisions_total": (1, {"outcome": "accepted"})}),
        (
            lambda m: m.decided("register", "refused", "full"),
            {"decisions_total": (1, {"outcome": "refused"}), "refusals_total": (1, {"reason": "full"})},
        ),
        (
            lambda m: m.progress(partition=3, next_offset=40, log_end=100),
            {"next_offset": (40, {"partition": "3"}), "undecided_commands": (60, {"partition": "3"})},
        ),
        (
            lambda m: m.progress(partition=3, next_offset=40, log_end=39),
            {"undecided_commands": (0, {"partition": "3"})},
        ),
        (
            lambda m: (
                m.owned(partition=0, owned=True),
                m.owned(partition=1, owned=True),
                m.owned(partition=1, owned=True),
            ),
            {"terms_held": (2, {})},
        ),
        (
            lambda m: (
                m.owned(partition=0, owned=True),
                m.owned(partition=0, owned=False),
                m.owned(partition=0, owned=False),
            ),
            {"terms_held": (0, {})},
        ),
        (lambda m: m.fenced(partition=0), {"fenced_total": (1, {})}),
        (
            lambda m: m.ticked(appended=4, seconds=0.2),
            {"due_commands_total": (4, {}), "ticks_total": (1, {}), "tick_seconds_sum": (0.2, {})},
        ),
        (
            lambda m: m.published(facts=3, seconds=0.002),
            {"facts_published_total": (3, {}), "publish_seconds_sum": (0.002, {})},
        ),
        (lambda m: m.erased(), {"people_erased_total": (1, {})}),
        (
            lambda m: m.planned("registration_confirmed", notices=2),
            {"notices_planned_total": (2, {"kind": "registration_confirmed"})},
        ),
        (
            lambda m: m.attempted("webhook", "accepted", seconds=0.1),
            {
                "notice_attempts_total": (1, {"channel": "webhook", "outcome": "accepted"}),
                "notice_attempt_seconds_sum": (0.1, {}),
            },
        ),
        (lambda m: m.delivered(0.2), {"notice_delivery_seconds_sum": (0.2, {})}),
        (
            lambda m: m.notices({"pending": 5}, oldest_pending_s=12.5),
            {"notices": (5, {"status": "pending"}), "notice_oldest_pending_seconds": (12.5, {})},
        ),
        (
            lambda m: (
                m.queues({"email": 3, "webhook": 9}, held=1, unknown_attempts=6),
                m.queues({"email": 4}, held=2, unknown_attempts=7),
            ),
            {
                "notices_waiting": (0, {"channel": "webhook"}),
                "notices_held": (2, {}),
                "notice_attempts_unknown": (7, {}),
            },
        ),
        (lambda m: m.targets({"open": 2}), {"notice_targets": (2, {"state": "open"})}),
        (lambda m: m.loop_lag(0.001), {"event_loop_lag_seconds_count": (1, {})}),
    ],
)
def test_every_method_updates_its_metric(record, expected):
    metrics = Metrics()
    before = samples(metrics)
    record(metrics)
    after = samples(metrics)
    for name, (number, labels) in expected.items():
        key = f"veltrix_{name}", tuple(sorted(labels.items()))
        assert after[key] == number
        assert before.get(key, 0) == 0


def test_broker_missing_from_the_statistics_is_reported_as_down():
    """librdkafka omits a dead broker from its statistics.

    An idle client (`up=None`) must not change the metric of a broker that stays listed.
    """
    metrics = Metrics()
    up = "veltrix_kafka_broker_up"
    metrics.kafka_client("log-read", CLIENT)
    metrics.kafka_client("log-append", CLIENT)
    metrics.kafka_client("log-read", CLIENT._replace(brokers={}))
    assert value(metrics, up, client="log-read", broker="1") == 0
    assert value(metrics, up, client="log-append", broker="1") == 1
    metrics.kafka_client("log-read", CLIENT._replace(brokers={"1": BROKER._replace(up=False)}))
    idle = CLIENT._replace(brokers=dict.fromkeys("12", BROKER._replace(up=None)))
    metrics.kafka_client("log-read", idle)
    assert value(metrics, up, client="log-read", broker="1") == 0, "between two attempts to connect"
    assert (up, (("broker", "2"), ("client", "log-read"))) not in samples(metrics)
