"""Defines test cases for Prometheus alerts: input series, evaluation time and expected alerts.

Values use promtool's notation: `1x20` is 21 samples of 1, `0+15x20` rises by 15 per step, and `_x4` is four
missing samples. A step is 15 s by default.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from veltrix.observability.rules.alerts import alerts
from veltrix.observability.rules.model import RUNBOOKS

STEP_S = 15
STEPS = 480  # two hours


def metrics_of(expr: str) -> set[str]:
    """Return the names of the metrics that an expression reads, without those that rules record."""
    return set(re.findall(r"\b(?:veltrix_[a-z0-9_]+|process_[a-z0-9_]+|up)\b(?!:)", expr))


class ExpectedAlert(NamedTuple):
    labels: Mapping[str, str]
    description: str


@dataclass(frozen=True)
class Case:
    """One evaluation of `alert` at the time `at`, which must fire exactly the alerts in `fires`.

    `claim` describes the situation. If `healthy` is true, `series` extends or overrides the series of a
    healthy platform, from which those in `without` are removed.
    """

    claim: str
    alert: str
    series: Mapping[str, str]
    at: str
    fires: Sequence[ExpectedAlert] = ()
    without: Sequence[str] = ()
    step_s: int = STEP_S
    healthy: bool = True

    def document(self) -> dict[str, Any]:
        """Return the case in promtool's test format."""
        used_metrics = {
            name for rule in alerts() if rule.name == self.alert for name in metrics_of(rule.expr)
        }
        inputs = {
            key: value
            for key, value in HEALTHY.items()
            if self.healthy and key not in self.without and key.partition("{")[0] in used_metrics
        }
        inputs |= self.series
        return {
            "name": f"{self.alert}: {self.claim}",
            "interval": f"{self.step_s}s",
            "input_series": [{"series": name, "values": values} for name, values in inputs.items()],
            "alert_rule_test": [
                {
                    "eval_time": self.at,
                    "alertname": self.alert,
                    "exp_alerts": [self._expected(expected) for expected in self.fires],
                }
            ],
        }

    def _expected(self, fires: ExpectedAlert) -> dict[str, Any]:
        summaries = {
            (rule.summary, rule.severity.value)
            for rule in alerts()
            if rule.name == self.alert and rule.severity.value == fires.labels["severity"]
        }
        ((summary, _),) = summaries
        return {
            "exp_labels": dict(fires.labels),
            "exp_annotations": {
                "summary": summary,
                "description": fires.description,
                "runbook_url": f"{RUNBOOKS}#{self.alert.lower()}",
            },
        }


def flat(value: float, steps: int = STEPS) -> str:
    """Return a constant series."""
    return f"{value:g}x{steps}"


def rising(per_s: float, steps: int = STEPS, step_s: int = STEP_S) -> str:
    """Return a counter series that rises by `per_s` each second."""
    return f"0+{per_s * step_s:g}x{steps}"


def step_change(before: float, after: float, at_step: int = 240, steps: int = STEPS) -> str:
    """Return a series that changes from `before` to `after` at `at_step`."""
    return f"{before:g}x{at_step - 1} {after:g}x{steps - at_step}"


SERVICES = ("registration", "processing", "ticker", "notification")
PROCESSES = [(service, f"{service}-{number}") for service in SERVICES for number in (1, 2)]


def process_labels(service: str, number: int = 1) -> str:
    return f'job="veltrix", service="{service}", instance="{service}-{number}"'


def _healthy() -> dict[str, str]:
    start_s = 1_000_000
    series: dict[str, str] = {}
    for service, instance in PROCESSES:
        labels = f'job="veltrix", service="{service}", instance="{instance}"'
        series |= {
            f"up{{{labels}}}": flat(1),
            f"process_start_time_seconds{{{labels}}}": flat(start_s),
            f"process_open_fds{{{labels}}}": flat(100),
            f"process_max_fds{{{labels}}}": flat(1000),
            f'veltrix_ready{{{labels}, check="started"}}': flat(1),
            f'veltrix_build_info{{{labels}, version="1.0.0", python="3.13"}}': flat(1),
            f'veltrix_problems{{{labels}, kind="payments"}}': flat(0),
            f"veltrix_settings_version{{{labels}}}": flat(3),
            f'veltrix_log_lines_total{{{labels}, level="error"}}': flat(0),
            f"veltrix_clock_ahead_seconds{{{labels}}}": flat(0),
            f"veltrix_clock_jumps_total{{{labels}}}": flat(0),
            f'veltrix_event_loop_lag_seconds_bucket{{{labels}, le="0.25"}}': rising(10),
            f'veltrix_event_loop_lag_seconds_bucket{{{labels}, le="+Inf"}}': rising(10),
            f'veltrix_bound_used{{{labels}, bound="something"}}': flat(10),
            f'veltrix_bound_max{{{labels}, bound="something"}}': flat(100),
            f'veltrix_certificate_not_after_timestamp_seconds{{{labels}, setting="kafka.ca_file"}}': flat(
                90 * 86_400
            ),
            f'veltrix_storage_free_bytes{{{labels}, directory="data"}}': flat(100 * 2**30),
            f"veltrix_lease_margin_seconds{{{labels}}}": flat(1.5),
        }
        for engine in ("log", "ledger", "etcd"):
            series[f'veltrix_engine_up{{{labels}, engine="{engine}"}}'] = flat(1)
        for broker in ("kafka-1", "kafka-2", "kafka-3"):
            series[f'veltrix_kafka_broker_up{{{labels}, client="log", broker="{broker}"}}'] = flat(1)
        series |= {
            f'veltrix_postgres_pool_waiting{{{labels}, database="ledger"}}': flat(0),
            f'veltrix_postgres_connects_failed_total{{{labels}, why="refused"}}': flat(0),
            f'veltrix_postgres_failovers_total{{{labels}, database="ledger"}}': flat(1),
        }
    return series | _healthy_services() | _healthy_money()


def _healthy_money() -> dict[str, str]:
    labels = process_labels("registration")
    return {
        f'veltrix_oldest_due_seconds{{{labels}, kind="payment"}}': flat(1),
        f'veltrix_provider_requests_total{{{labels}, provider="stripe", outcome="ok"}}': rising(1),
        f'veltrix_provider_requests_total{{{labels}, provider="stripe", outcome="failed"}}': flat(0),
        f'veltrix_provider_requests_total{{{labels}, provider="mollie", outcome="failed"}}': flat(0),
        f'veltrix_provider_webhooks_total{{{labels}, outcome="refused"}}': flat(0),
        f'veltrix_provider_webhooks_total{{{labels}, outcome="junk"}}': rising(1),
        f"veltrix_refunds_failed_total{{{labels}}}": flat(0),
        f'veltrix_refunds_unresolved{{{labels}, age="hour"}}': flat(1),
        f'veltrix_refunds_unresolved{{{labels}, age="older"}}': flat(0),
        f'veltrix_journal_checks_total{{{labels}, outcome="unbalanced"}}': flat(0),
        f'veltrix_reaction_lag_seconds{{{labels}, reaction="refunds"}}': flat(25),
        f"veltrix_journal_lag_seconds{{{labels}}}": flat(0.5),
    }


def _healthy_services() -> dict[str, str]:
    registration, processing, ticker, notification = (process_labels(service) for service in SERVICES)
    return {
        f'veltrix_http_requests_total{{{registration}, route="/r", method="POST", status="2xx"}}': rising(10),
        f'veltrix_http_requests_total{{{registration}, route="/r", method="POST", status="5xx"}}': flat(0),
        f'veltrix_pages_total{{{registration}, outcome="served"}}': rising(10),
        f'veltrix_pages_total{{{registration}, outcome="waiting"}}': flat(0),
        f'veltrix_pages_total{{{registration}, outcome="failed"}}': flat(0),
        f'veltrix_http_turned_away_total{{{registration}, reason="overloaded"}}': flat(0),
        f'veltrix_http_turned_away_total{{{registration}, reason="too_many_requests"}}': flat(0),
        f"veltrix_http_connections_limited{{{registration}}}": flat(0),
        f'veltrix_commands_accepted_total{{{registration}, kind="register"}}': rising(10),
        f'veltrix_log_appends_failed_total{{{registration}, why="unavailable"}}': flat(0),
        f'veltrix_ready{{{registration}, check="commands_accepted"}}': flat(1),
        f'veltrix_log_append_seconds_bucket{{{registration}, le="0.05"}}': rising(10),
        f'veltrix_log_append_seconds_bucket{{{registration}, le="+Inf"}}': rising(10),
        f"veltrix_keys_reserved{{{registration}}}": flat(25_000),
        f'veltrix_undecided_estimate{{{registration}, partition="0"}}': flat(0),
        f'veltrix_oldest_undecided_estimate_seconds{{{registration}, partition="0"}}': flat(0),
        f'veltrix_undecided_commands{{{processing}, partition="0"}}': flat(3),
        f'veltrix_oldest_undecided_seconds{{{processing}, partition="0"}}': flat(0.1),
        f'veltrix_decisions_total{{{processing}, outcome="accepted"}}': rising(10),
        f'veltrix_decisions_total{{{processing}, outcome="quarantined"}}': flat(0),
        f'veltrix_decision_seconds_bucket{{{processing}, le="1.0"}}': rising(10),
        f"veltrix_decision_seconds_count{{{processing}}}": rising(10),
        f"veltrix_partitions_failed{{{processing}}}": flat(0),
        f"veltrix_terms_held{{{processing}}}": flat(4),
        f"veltrix_fenced_total{{{processing}}}": flat(0),
        f"veltrix_partition_take_overs_total{{{processing}}}": flat(4),
        f'veltrix_facts_unpublished{{{processing}, partition="0"}}': flat(2),
        f"veltrix_ticks_total{{{ticker}}}": rising(2),
        f"veltrix_log_time_corrections_total{{{ticker}}}": flat(0),
        f'veltrix_invariant_checks_total{{{notification}, invariant="pools_balance"}}': rising(0.1),
        f'veltrix_invariant_violations_total{{{notification}, invariant="pools_balance"}}': flat(0),
        f'veltrix_facts_unplanned{{{notification}, partition="0"}}': flat(0),
        f"veltrix_notice_delivery_seconds_count{{{notification}}}": rising(10),
        f'veltrix_notice_delivery_seconds_bucket{{{notification}, le="60.0"}}': rising(10),
        f"veltrix_notice_oldest_pending_seconds{{{notification}}}": flat(2),
        f'veltrix_notice_attempts_total{{{notification}, channel="email", outcome="accepted"}}': rising(10),
        f'veltrix_notice_attempts_total{{{notification}, channel="email", outcome="refused"}}': rising(0.1),
        f"veltrix_notice_attempts_unknown{{{notification}}}": flat(5),
        f'veltrix_notices{{{notification}, status="dead"}}': flat(5),
        f"veltrix_notices_held{{{notification}}}": flat(0),
        f'veltrix_notices_waiting{{{notification}, channel="email"}}': flat(3),
        f'veltrix_notice_targets{{{notification}, state="closed"}}': flat(2),
        f'veltrix_notice_targets{{{notification}, state="open"}}': flat(0),
    }


HEALTHY = _healthy()
CRITICAL = {"severity": "critical"}
WARNING = {"severity": "warning"}
