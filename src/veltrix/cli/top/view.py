"""Computes what `veltrix top` displays from the previous and the current metrics, without I/O.

The metrics follow a write request: its command is appended to a log partition and decided (accepted or
refused), the resulting facts are published, and notices (mails and webhooks) are delivered ("told"). The
labels here appear in `--json`; `rendering.py` rewords some of them.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any, Final, NamedTuple

from veltrix.cli.top.money import MoneyFigures, money_figures
from veltrix.cli.top.problems import problems
from veltrix.cli.top.scraping import Scrape
from veltrix.observability.diagnosis import OPTIONAL_CHECKS

MAX_INCIDENTS: Final = 12
HIGH_UTILIZATION: Final = 0.8
"""The utilization at which a limited resource is highlighted as nearly full."""
LATENCIES: Final = (
    ("log append", "veltrix_log_append_seconds"),
    ("decided", "veltrix_decision_seconds"),
    ("told", "veltrix_notice_delivery_seconds"),
    ("event loop", "veltrix_event_loop_lag_seconds"),
)
RATES: Final[tuple[tuple[str, str, dict[str, str]], ...]] = (
    ("requests", "veltrix_http_requests_total", {}),
    ("turned away", "veltrix_http_turned_away_total", {}),
    ("accepted", "veltrix_commands_accepted_total", {}),
    ("decided", "veltrix_decisions_total", {}),
    ("refused", "veltrix_decisions_total", {"outcome": "refused"}),
    ("facts out", "veltrix_facts_published_total", {}),
    ("notices out", "veltrix_notice_attempts_total", {"outcome": "accepted"}),
)
# Display names of engines; only a cluster has them.
ENGINES: Final = {"log": "Kafka", "ledger": "PostgreSQL"}
# Metrics that are 0 or 1, as (metric, label, text for a change to 1, text for a change to 0).
BOOLEAN_METRICS: Final = (
    ("veltrix_engine_up", "engine", "answers again", "is silent"),
    ("veltrix_ready", "check", "is so again", "is no longer so"),
)
# Counters whose increases are shown as incidents.
INCIDENT_COUNTERS: Final[tuple[tuple[str, dict[str, str], str], ...]] = (
    ("veltrix_fenced_total", {}, "fenced: another process took a partition over"),
    ("veltrix_partition_take_overs_total", {}, "took a partition over"),
    ("veltrix_postgres_failovers_total", {}, "PostgreSQL has another primary"),
    ("veltrix_leases_lost_total", {}, "lost its lease in etcd"),
    ("veltrix_commits_failed_total", {}, "a batch was not committed, and is decided again"),
    ("veltrix_log_appends_failed_total", {}, "commands were not appended: 503"),
    (
        "veltrix_http_connections_closed_total",
        {},
        "connections were refused or closed: too many, or too slow",
    ),
    ("veltrix_decisions_total", {"outcome": "quarantined"}, "a record was quarantined"),
    ("veltrix_invariant_violations_total", {}, "AN INVARIANT IS VIOLATED"),
    ("veltrix_provider_requests_total", {"outcome": "failed"}, "requests to a payment provider failed"),
    ("veltrix_provider_webhooks_total", {"outcome": "refused"}, "webhooks of a provider were refused"),
    ("veltrix_refunds_failed_total", {}, "refunds failed"),
    ("veltrix_jobs_failed_total", {}, "jobs failed"),
    ("veltrix_clock_jumps_total", {}, "its machine's clock was set"),
    ("veltrix_log_time_corrections_total", {}, "log time is corrected: a clock was wrong"),
    ("veltrix_log_lines_total", {"level": "error"}, "errors in its log"),
)


class Incident(NamedTuple):
    """A change between two scrapes that matters to operators."""

    process: str
    description: str
    occurrences: int = 0
    """The increase of the counter behind the incident, or 0 for a change of state such as a restart."""


@dataclass(slots=True)
class Frame:
    """The displayed data. Rates are per second, times in seconds; None means no data."""

    services: list[dict[str, Any]]
    rates: dict[str, float | None]
    latencies: dict[str, dict[str, float | None]]
    partitions: list[dict[str, Any]]
    bounds: list[dict[str, Any]]
    """The usage and the maximum of each limited resource that is in use."""
    hot_events: list[dict[str, Any]]
    """The events with the most commands per second."""
    notices: dict[str, float]
    incidents: list[dict[str, Any]]
    problems: list[dict[str, Any]]
    money: MoneyFigures

    def to_json(self) -> dict[str, Any]:
        return {name: getattr(self, name) for name in self.__slots__}


@dataclass(slots=True)
class View:
    """Keeps the previous scrapes and recent incidents. `names` has the known names of processes by URL."""

    names: dict[str, str] = field(default_factory=dict)
    previous_scrapes: dict[str, Scrape] = field(default_factory=dict)
    """The previous scrape of each process, by URL."""
    incidents: deque[dict[str, Any]] = field(default_factory=lambda: deque(maxlen=MAX_INCIDENTS))

    def frame(self, scrapes: Sequence[Scrape], time_of_day: str) -> Frame:
        """Compute the next frame from these scrapes. New incidents are stamped with `time_of_day`."""
        for scrape in scrapes:
            service = scrape.label("veltrix_build_info", "service")
            if service and not self.names.get(scrape.url):
                self.names[scrape.url] = service
            scrape.name = f"{self.names.get(scrape.url, '')} {scrape.url.partition('://')[2]}".strip()
        pairs = [(self.previous_scrapes.get(scrape.url), scrape) for scrape in scrapes]
        for before, scrape in pairs:
            for incident in _incidents(before, scrape):
                self._add_incident(incident, time_of_day)
        comparable = [
            (before, current)
            for before, current in pairs
            if before is not None and _is_same_run(before, current)
        ]
        partitions = _partitions(pairs)
        frame = Frame(
            [_service_row(before, scrape) for before, scrape in pairs],
            {name: _rate(comparable, metric, labels) for name, metric, labels in RATES},
            {name: _quantiles(comparable, metric) for name, metric in LATENCIES},
            partitions,
            _resource_limits(scrapes),
            _busiest_events(scrapes),
            _notices(scrapes),
            list(self.incidents),
            problems(scrapes, partitions),
            money_figures(scrapes),
        )
        self.previous_scrapes = {scrape.url: scrape for scrape in scrapes}
        return frame

    def _add_incident(self, incident: Incident, time_of_day: str) -> None:
        """Add an incident, newest first. Repeated ones are merged, so that their cause stays visible."""
        since = time_of_day
        count = incident.occurrences
        for earlier in list(self.incidents):
            if count and (earlier["process"], earlier["what"]) == (incident.process, incident.description):
                since = earlier["since"]
                count = count + earlier["count"]
                self.incidents.remove(earlier)
        self.incidents.appendleft(
            {
                "since": since,
                "at": time_of_day,
                "process": incident.process,
                "what": incident.description,
                "count": count,
            }
        )


def _is_same_run(before: Scrape, current: Scrape) -> bool:
    """Return whether both scrapes succeeded, and the process was not restarted between them."""
    start_metric = "process_start_time_seconds"
    return not before.error and not current.error and before.sum(start_metric) == current.sum(start_metric)


def _delta(before: Scrape, current: Scrape, metric: str, **labels: str) -> float:
    return max(0.0, current.sum(metric, **labels) - before.sum(metric, **labels))


def _rate(comparable: Sequence[tuple[Scrape, Scrape]], metric: str, labels: dict[str, str]) -> float | None:
    """Return a counter's increase per second over all processes, or None if no process reports it."""
    rates = [
        _delta(before, current, metric, **labels) / (current.at_s - before.at_s)
        for before, current in comparable
        if metric in current.samples and current.at_s > before.at_s
    ]
    return round(sum(rates), 2) if rates else None


def _quantiles(comparable: Sequence[tuple[Scrape, Scrape]], metric: str) -> dict[str, float | None]:
    """Return the median and the 99th percentile of a histogram's observations between two scrapes."""
    buckets: dict[float, float] = {}
    for before, current in comparable:
        for labels, value in current.samples.get(f"{metric}_bucket", {}).items():
            previous = before.samples.get(f"{metric}_bucket", {}).get(labels, 0.0)
            bound = float(dict(labels)["le"])
            buckets[bound] = buckets.get(bound, 0.0) + max(0.0, value - previous)
    return {"p50": quantile(buckets, 0.5), "p99": quantile(buckets, 0.99)}


def quantile(buckets: dict[float, float], share: float) -> float | None:
    """Interpolate a quantile as Prometheus does, or return None if there are no observations.

    `buckets` maps each upper bound to a cumulative count, so the last bucket holds the total.
    """
    ordered = sorted(buckets.items())
    if not ordered or not ordered[-1][1]:
        return None
    rank = share * ordered[-1][1]
    for (low_bound, low_count), (high_bound, high_count) in pairwise([(0.0, 0.0), *ordered]):
        if high_count >= rank and high_count > low_count:
            if high_bound == float("inf"):
                return low_bound
            return low_bound + (high_bound - low_bound) * (rank - low_count) / (high_count - low_count)
    return None


def _service_row(before: Scrape | None, scrape: Scrape) -> dict[str, Any]:
    readiness_checks = scrape.sum_by("veltrix_ready", "check")
    failed_checks = [check for check, passes in readiness_checks.items() if not passes]
    unreachable = [
        f"{ENGINES.get(engine, engine)} is silent"
        for engine, up in scrape.sum_by("veltrix_engine_up", "engine").items()
        if not up
    ]
    cpu = None
    if before is not None and _is_same_run(before, scrape) and scrape.at_s > before.at_s:
        cpu = _delta(before, scrape, "process_cpu_seconds_total") / (scrape.at_s - before.at_s)
    if scrape.error:
        state = "gone"
    elif readiness_checks and OPTIONAL_CHECKS.issuperset(failed_checks):
        state = "ready"
    else:
        state = "not ready"
    return {
        "name": scrape.name,
        "url": scrape.url,
        "state": state,
        "why": scrape.error or ", ".join([*failed_checks, *unreachable]),
        "version": scrape.label("veltrix_build_info", "version"),
        "cpu": None if cpu is None else round(cpu, 3),
        "memory_bytes": scrape.sum("process_resident_memory_bytes") or None,
        "partitions": _sum_if_reported(scrape, "veltrix_terms_held"),
        "lease_s": _sum_if_reported(scrape, "veltrix_lease_margin_seconds"),
    }


def _sum_if_reported(scrape: Scrape, metric: str) -> float | None:
    return scrape.sum(metric) if metric in scrape.samples else None


def _partitions(pairs: Sequence[tuple[Scrape | None, Scrape]]) -> list[dict[str, Any]]:
    """Return each partition's owner and lag. Without an owner, use the registration service's estimate."""
    rows: dict[str, dict[str, Any]] = {}
    for _, scrape in pairs:
        oldest = scrape.sum_by("veltrix_oldest_undecided_estimate_seconds", "partition")
        for partition, undecided in scrape.sum_by("veltrix_undecided_estimate", "partition").items():
            row = rows.setdefault(partition, _empty_partition_row(partition))
            row["undecided"] = max(row["undecided"], undecided)
            row["oldest_s"] = max(row["oldest_s"], oldest.get(partition, 0.0))
    for before, scrape in pairs:
        offsets = scrape.sum_by("veltrix_next_offset", "partition")
        oldest = scrape.sum_by("veltrix_oldest_undecided_seconds", "partition")
        unpublished = scrape.sum_by("veltrix_facts_unpublished", "partition")
        for partition, undecided in scrape.sum_by("veltrix_undecided_commands", "partition").items():
            row = rows.setdefault(partition, _empty_partition_row(partition))
            per_second = None
            if before is not None:
                previous_offset = before.sum_by("veltrix_next_offset", "partition").get(partition)
                elapsed_s = scrape.at_s - before.at_s
                if previous_offset is not None and elapsed_s > 0:
                    processed_count = offsets.get(partition, previous_offset) - previous_offset
                    per_second = round(processed_count / elapsed_s, 2)
            row |= {
                "owner": scrape.name,
                "undecided": undecided,
                "oldest_s": oldest.get(partition, 0.0),
                "unpublished": unpublished.get(partition, 0.0),
                "next_offset": offsets.get(partition),
                "per_second": per_second,
            }
    return sorted(rows.values(), key=lambda row: int(row["partition"]))


def _empty_partition_row(partition: str) -> dict[str, Any]:
    return {"partition": partition, "owner": "", "undecided": 0.0, "oldest_s": 0.0, "unpublished": 0.0,
            "next_offset": None, "per_second": None}  # fmt: skip


def _resource_limits(scrapes: Sequence[Scrape]) -> list[dict[str, Any]]:
    """Return the limited resources that are in use, highest utilization first."""
    rows = []
    for scrape in scrapes:
        maximums = scrape.sum_by("veltrix_bound_max", "bound")
        for bound, used in scrape.sum_by("veltrix_bound_used", "bound").items():
            if used and maximums.get(bound):
                share = used / maximums[bound]
                rows.append({"process": scrape.name, "bound": bound, "used": used, "max": maximums[bound],
                              "share": round(share, 4)})  # fmt: skip
    return sorted(rows, key=lambda row: -row["share"])


def _busiest_events(scrapes: Sequence[Scrape]) -> list[dict[str, Any]]:
    """Return the ten busiest events, preferring the processing service's counts if it reports any."""
    processing_scrapes = [scrape for scrape in scrapes if "veltrix_decisions_total" in scrape.samples]
    totals_by_event: dict[str, dict[str, Any]] = {}
    for scrape in processing_scrapes or scrapes:
        for row in scrape.hot_events:
            sums = totals_by_event.setdefault(row["event"], dict.fromkeys(row, 0) | {"event": row["event"]})
            for name, value in row.items():
                if name != "event":
                    sums[name] = round(sums.get(name, 0) + value, 3)
    return sorted(totals_by_event.values(), key=lambda row: -row["per_second"])[:10]


def _notices(scrapes: Sequence[Scrape]) -> dict[str, float]:
    """Return the number of notices by status, and under `oldest_pending_s` the oldest pending one's age."""
    counts: dict[str, float] = {}
    for scrape in scrapes:
        if scrape.error:
            continue
        for status, count in scrape.sum_by("veltrix_notices", "status").items():
            counts[status] = max(counts.get(status, 0.0), count)  # each process counts the same store
        oldest_s = scrape.sum("veltrix_notice_oldest_pending_seconds")
        counts["oldest_pending_s"] = max(counts.get("oldest_pending_s", 0.0), round(oldest_s, 3))
    return counts


def _incidents(before: Scrape | None, scrape: Scrape) -> list[Incident]:
    """Return the incidents of a process since its previous scrape."""
    name = scrape.name
    if scrape.error:
        return [Incident(name, f"gone: {scrape.error}")] if before is None or not before.error else []
    if before is None:
        return []
    if before.error:
        return [Incident(name, "answers")]
    if not _is_same_run(before, scrape):
        return [Incident(name, "was started anew")]
    incidents = [
        Incident(name, description, round(count))
        for metric, labels, description in INCIDENT_COUNTERS
        if (count := _delta(before, scrape, metric, **labels))
    ]
    for metric, label, recovered_text, failed_text in BOOLEAN_METRICS:
        previous, current = (snapshot.sum_by(metric, label) for snapshot in (before, scrape))
        incidents += [
            Incident(name, f"{ENGINES.get(subject, subject)} {recovered_text if passes else failed_text}")
            for subject, passes in current.items()
            if subject in previous and previous[subject] != passes
        ]
    return incidents
