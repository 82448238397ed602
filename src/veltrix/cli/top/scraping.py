"""Fetches and parses the metrics of processes for `veltrix top`."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any, Final

from msgspec import MsgspecError, convert

from veltrix.adapters.outbound.blocking import open_response, read_at_most
from veltrix.observability.diagnosis import Diagnosis

TIMEOUT_S: Final = 2.0
RESPONSE_MAX_BYTES: Final = 16 * 1024 * 1024
HOT_EVENTS_MAX: Final = 10

Labels = tuple[tuple[str, str], ...]
Samples = dict[str, dict[Labels, float]]

# The displayed metrics; others are skipped before parsing.
METRIC_PREFIXES: Final = (
    "veltrix_bound_", "veltrix_build_info", "veltrix_certificate_not_after",
    "veltrix_clock_", "veltrix_commands_accepted_total", "veltrix_commits_failed_total",
    "veltrix_decision_seconds", "veltrix_log_time_corrections_total",
    "veltrix_decisions_total", "veltrix_engine_up", "veltrix_event_loop_lag_seconds",
    "veltrix_facts_published_total", "veltrix_facts_unpublished", "veltrix_fenced_total",
    "veltrix_http_connections_", "veltrix_http_requests_total", "veltrix_http_turned_away_total",
    "veltrix_invariant_violations_total", "veltrix_kafka_broker_up", "veltrix_lease_margin_seconds",
    "veltrix_leases_lost_total", "veltrix_log_append_seconds", "veltrix_log_appends_failed_total",
    "veltrix_log_lines_total", "veltrix_next_offset", "veltrix_notice_attempts_total",
    "veltrix_notice_delivery_seconds", "veltrix_notice_oldest_pending_seconds", "veltrix_notice_targets",
    "veltrix_notices{", "veltrix_oldest_undecided_", "veltrix_partition_take_overs_total",
    "veltrix_partitions_failed", "veltrix_postgres_failovers_total", "veltrix_ready", "veltrix_spans_total",
    "veltrix_terms_held", "veltrix_undecided_", "process_cpu_seconds_total", "process_resident_memory_bytes",
    "process_start_time_seconds", "veltrix_jobs_failed_total", "veltrix_journal_",
    "veltrix_oldest_due_seconds", "veltrix_provider_", "veltrix_refunds_",
)  # fmt: skip


@dataclass(slots=True)
class Scrape:
    """One scrape of a process's metrics."""

    url: str
    at_s: float
    samples: Samples = field(default_factory=dict)
    hot_events: list[dict[str, Any]] = field(default_factory=list)
    """The events with the most recent traffic."""
    error: str = ""
    """Why the scrape failed, or an empty string if it succeeded."""
    name: str = ""
    problems: list[Diagnosis] | None = None
    """The problems from `/readyz`, or None if the process does not report them."""

    def sum(self, name: str, **labels: str) -> float:
        """Sum the samples of a metric that have these labels."""
        wanted = set(labels.items())
        return sum(
            value
            for sample_labels, value in self.samples.get(name, {}).items()
            if wanted <= set(sample_labels)
        )

    def sum_by(self, name: str, label: str) -> Mapping[str, float]:
        """Sum the samples of a metric, grouped by the value of one label."""
        sums: dict[str, float] = {}
        for sample_labels, value in self.samples.get(name, {}).items():
            key = dict(sample_labels).get(label, "")
            sums[key] = sums.get(key, 0.0) + value
        return sums

    def label(self, name: str, label: str) -> str:
        """Return a label's value from a metric that has a single sample, such as the build information."""
        return next((dict(sample_labels).get(label, "") for sample_labels in self.samples.get(name, {})), "")


def fetch_all(urls: Iterable[str]) -> list[Scrape]:
    """Scrape all processes in parallel."""
    url_list = list(urls)
    with ThreadPoolExecutor(max_workers=max(1, min(32, len(url_list)))) as pool:
        return list(pool.map(fetch, url_list))


def fetch(url: str) -> Scrape:
    """Fetch the metrics and the busiest events of a process."""
    try:
        with open_response("GET", f"{url}/metrics", TIMEOUT_S) as response:
            at_s = time.monotonic()  # rates must not include the time that the first request takes to import
            if not response.is_success:
                return Scrape(url, at_s, error=f"answers {response.status_code} {response.reason_phrase}")
            text = read_at_most(response, RESPONSE_MAX_BYTES).decode("utf-8", "replace")
        scrape = Scrape(url, at_s, parse_metrics(text))
    except (OSError, ValueError) as error:
        return Scrape(url, time.monotonic(), error=_describe_error(error))
    if not scrape.samples:
        scrape.error = "answers, but is no process of Veltrix"
        return scrape
    try:
        scrape.hot_events = list(_fetch_json(f"{url}/hot-events")["events"])[:HOT_EVENTS_MAX]
    except (OSError, ValueError, KeyError, TypeError):
        scrape.hot_events = []  # the process does not serve /hot-events, or has no events
    scrape.problems = _fetch_problems(url)
    return scrape


def _fetch_json(url: str) -> Any:
    with open_response("GET", url, TIMEOUT_S) as response:
        return json.loads(read_at_most(response, RESPONSE_MAX_BYTES))


def _fetch_problems(url: str) -> list[Diagnosis] | None:
    """Fetch the problems that `/readyz` reports, or return None if they cannot be read."""
    try:
        document = _fetch_json(f"{url}/readyz")  # a 503 response also lists the problems
        return convert(document.get("problems"), list[Diagnosis] | None)
    except (OSError, ValueError, AttributeError, MsgspecError):
        return None


def parse_metrics(text: str) -> Samples:
    """Parse the displayed metrics from Prometheus text format. Raises `ValueError` if it is invalid."""
    from prometheus_client.parser import text_string_to_metric_families

    lines = "\n".join(line for line in text.splitlines() if line.startswith(METRIC_PREFIXES))
    samples: Samples = {}
    for family in text_string_to_metric_families(lines + "\n"):
        for sample in family.samples:
            labels = tuple(sorted(sample.labels.items()))
            samples.setdefault(sample.name, {})[labels] = sample.value
    return samples


def _describe_error(error: Exception) -> str:
    text = re.sub(r"^\[Errno -?\d+\] ", "", str(error)) or type(error).__name__
    return "does not answer in time" if "timed out" in text else text
