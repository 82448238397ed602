"""The API through which services and adapters record metrics, with one method per observation.

Each process has one `Metrics` object. It implements the metrics protocols of registration (`Meters`),
processing (`ProcessingMetrics`), notification and the adapters, and its `page` method renders `/metrics`.
Methods that take a function register it as a callback for each scrape. `catalogue.py` defines the metrics.
"""

from __future__ import annotations

import platform
from collections.abc import Callable, Mapping
from itertools import product
from typing import TYPE_CHECKING, TypeVar

from veltrix import __version__
from veltrix.domain import limits
from veltrix.observability import catalogue
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.hot_events import HotEvents
from veltrix.observability.instruments import Family, Histogram, Metric, Number, histograms, numbers
from veltrix.observability.logging import get_logger
from veltrix.observability.problems import ProblemKind
from veltrix.ports.client_statistics import ClientFigures, PoolFigures
from veltrix.ports.notification.channel import SendOutcome

if TYPE_CHECKING:
    from veltrix.observability.exposition import Page

_log = get_logger("metrics")
T = TypeVar("T")
Read = Callable[[], float]
AnyFamily = Family[Number] | Family[Histogram]


def _read_or_none(read: Callable[[], T]) -> T | None:
    """Return a reading, or None on an error: while a process stops, the rest of the page must still work."""
    try:
        return read()
    except Exception as error:
        _log.debug("not_read_for_metrics", error=f"{type(error).__name__}: {error}")
        return None


class Readings:
    """Holds the callbacks that supply metric values at each scrape, and renders the `/metrics` page."""

    def __init__(self) -> None:
        self._numbers: list[tuple[Number, Read]] = []
        self._tables: list[tuple[Family[Number], Callable[[], Mapping[tuple[str, ...], float]]]] = []
        self._page: Page | None = None

    def register_value(self, child: Number, read: Read) -> None:
        """Register the function that reads one value."""
        self._numbers.append((child, read))

    def register_family(
        self, family: Family[Number], read: Callable[[], Mapping[tuple[str, ...], float]]
    ) -> None:
        """Register the function that reads all values of a metric. Labels that it omits are dropped."""
        self._tables.append((family, read))

    def refresh(self) -> None:
        """Read all values."""
        for child, read in self._numbers:
            value = _read_or_none(read)
            if value is not None:
                child.set(value)
        for family, read_all in self._tables:
            values = _read_or_none(read_all)
            if values is None:
                continue
            for labels, _ in list(family.items()):
                if labels not in values:
                    family.drop(*labels)
            for labels, value in values.items():
                family.child(*labels).set(value)

    def render(self, accept: str, shown: Callable[[], list[AnyFamily]]) -> tuple[bytes, str]:
        """Render the page of the families that are `shown`."""
        if self._page is None:
            from veltrix.observability.exposition import Page

            self._page = Page(shown())
        return self._page.render(accept)


class EngineMetrics:
    """Metrics of engines and of the process. Methods are cheap; call them from the event loop only."""

    def __init__(self) -> None:
        self._families: dict[str, Family[Number] | Family[Histogram]] = {}
        self._readings = Readings()
        self._connect_seconds = self._histogram(catalogue.CONNECT_SECONDS).child()
        self._connects_failed = self._number(catalogue.CONNECTS_FAILED)
        self._connections = self._number(catalogue.CONNECTIONS)
        self._pool_waiting = self._number(catalogue.POOL_WAITING)
        self._pool_wait_seconds = self._histogram(catalogue.POOL_WAIT_SECONDS).child()
        self._call_seconds = self._histogram(catalogue.CALL_SECONDS)
        self._calls_failed = self._number(catalogue.CALLS_FAILED)
        self._failovers = self._number(catalogue.FAILOVERS)
        self._kafka_clients = [
            self._number(metric)
            for metric in (
                catalogue.QUEUE_MESSAGES,
                catalogue.QUEUE_BYTES,
                catalogue.SENT_MESSAGES,
                catalogue.SENT_BYTES,
                catalogue.RECEIVED_MESSAGES,
                catalogue.RECEIVED_BYTES,
            )
        ]
        self._unlisted_brokers: set[tuple[str, ...]] = set()  # by client and broker
        self._kafka_brokers = [
            self._number(metric)
            for metric in (
                catalogue.BROKER_UP,
                catalogue.BROKER_RTT,
                catalogue.BROKER_RTT_MAX,
                catalogue.BROKER_ERRORS,
                catalogue.BROKER_TIMEOUTS,
                catalogue.BROKER_RETRIES,
            )
        ]
        self._lease_margin = self._number(catalogue.LEASE_MARGIN).child()
        self._leases_lost = self._number(catalogue.LEASES_LOST).child()
        self._engine_up = self._number(catalogue.ENGINE_UP)
        self._certificates = self._number(catalogue.CERTIFICATE)
        self._settings_version = self._number(catalogue.SETTINGS_VERSION).child()
        self._storage_free = self._number(catalogue.STORAGE_FREE)
        self._storage_used = self._number(catalogue.STORAGE_USED)
        self._clock_jumps = self._number(catalogue.CLOCK_JUMPS).child()
        self._clock_ahead = self._number(catalogue.CLOCK_AHEAD).child()
        self._loop_lag = self._histogram(catalogue.LOOP_LAG).child()
        self._problems = self._number(catalogue.PROBLEMS)
        self._ready = self._number(catalogue.READY)
        self._bound_used = self._number(catalogue.BOUND_USED)
        self._bound_max = self._number(catalogue.BOUND_MAX)
        self._log_lines = self._number(catalogue.LOG_LINES)
        self._spans = self._number(catalogue.SPANS)

    def _number(self, metric: Metric) -> Family[Number]:
        self._families[metric.name] = family = numbers(metric)
        return family

    def _histogram(self, metric: Metric) -> Family[Histogram]:
        self._families[metric.name] = family = histograms(metric)
        return family

    # -- PostgreSQL ------------------------------------------------------------------------------
    def connected(self, seconds: float) -> None:
        """A connection to PostgreSQL was opened."""
        self._connect_seconds.observe(seconds)

    def connection_failed(self, timed_out: bool) -> None:
        """A connection to PostgreSQL failed."""
        self._connects_failed.child("timed_out" if timed_out else "refused").add()

    def called(self, writing: bool, waited_s: float, seconds: float) -> None:
        """A call to PostgreSQL ended; `waited_s` is the wait for a connection."""
        self._pool_wait_seconds.observe(waited_s)
        self._call_seconds.child("write" if writing else "read").observe(seconds)

    def call_failed(self, unknown: bool) -> None:
        """A call failed, or the outcome of its commit is unknown."""
        self._calls_failed.child("unknown" if unknown else "unavailable").add()

    def pool(self, database: str, read: Callable[[], PoolFigures], maximum: int) -> None:
        """Register the connection pool of a database."""
        in_use, idle = (self._connections.child(database, state) for state in ("in_use", "idle"))
        self._readings.register_value(in_use, lambda: read().in_use)
        self._readings.register_value(idle, lambda: read().idle)
        self._readings.register_value(self._pool_waiting.child(database), lambda: read().waiting)
        self._readings.register_value(self._failovers.child(database), lambda: read().failovers)
        self.bound(f"postgres_pool_{database}", lambda: read().in_use, maximum)

    # -- Kafka and etcd --------------------------------------------------------------------------
    def kafka_client(self, client: str, figures: ClientFigures) -> None:
        """Statistics of a Kafka client. Brokers that are no longer listed are down."""
        # The fields of `figures` and of each broker's statistics are in the order of the metric lists.
        client_counts = figures[:6]  # all fields except `brokers`
        for family, count in zip(self._kafka_clients, client_counts, strict=True):
            family.child(client).set(count)
        up, *others = self._kafka_brokers
        for broker, statistics in figures.brokers.items():
            if statistics.up is not None:  # unknown: keep the last state
                up.child(client, broker).set(statistics.up)
            elif (client, broker) in self._unlisted_brokers:
                # Nobody connects to a broker that has returned until it leads a partition.
                up.child(client, broker).set(1)
            self._unlisted_brokers.discard((client, broker))
            for family, value in zip(others, statistics[1:], strict=True):
                family.child(client, broker).set(value)
        for (known_client, broker), child in up.items():
            if known_client == client and broker not in figures.brokers:
                child.set(0)
                self._unlisted_brokers.add((client, broker))

    def lease(self, margin_s: Callable[[], float], lost: Callable[[], int]) -> None:
        """Register the remaining lease time and the number of lost leases."""
        self._readings.register_value(self._lease_margin, margin_s)
        self._readings.register_value(self._leases_lost, lost)

    def engines_up(self, read: Callable[[], Mapping[str, bool]]) -> None:
        """Register the state of engines."""
        self._readings.register_family(
            self._engine_up, lambda: {(name,): float(is_up) for name, is_up in read().items()}
        )

    def certificates(self, not_after_s: Mapping[str, float]) -> None:
        """Set the expiry times of certificates by setting."""
        for setting, seconds in not_after_s.items():
            self._certificates.child(setting).set(seconds)

    def settings_applied(self, version: int) -> None:
        """Set the applied version of the cluster settings."""
        self._settings_version.set(version)

    # -- the process -----------------------------------------------------------------------------
    def storage(
        self, free: Callable[[], Mapping[str, float]], used: Callable[[], Mapping[str, float]]
    ) -> None:
        """Register free space by directory and file sizes by name, in bytes."""
        self._readings.register_family(
            self._storage_free, lambda: {(name,): size for name, size in free().items()}
        )
        self._readings.register_family(
            self._storage_used, lambda: {(name,): size for name, size in used().items()}
        )

    def clock_jumped(self) -> None:
        """This machine's clock was set."""
        self._clock_jumps.add()

    def clock_ahead(self, seconds: float) -> None:
        """Set how far this machine's clock is ahead of most others."""
        self._clock_ahead.set(seconds)

    def loop_lag(self, seconds: float) -> None:
        """Add a measured delay of the event loop."""
        self._loop_lag.observe(seconds)

    def readiness(self, read: Callable[[], Mapping[str, bool]]) -> None:
        """Register the checks of /readyz."""
        self._readings.register_family(
            self._ready, lambda: {(name,): float(passes) for name, passes in read().items()}
        )

    def problems(self, diagnose: Callable[[], list[Diagnosis]]) -> None:
        """Register the list of current problems."""

        def counts() -> dict[tuple[str, ...], float]:
            kinds = [ProblemKind(problem.check) for problem in diagnose()]
            return {(kind.value,): kinds.count(kind) for kind in ProblemKind}

        self._readings.register_family(self._problems, counts)

    def bound(self, name: str, used: Callable[[], float], maximum: float | Callable[[], float]) -> None:
        """Register the use and the maximum of a limited resource."""
        self._readings.register_value(self._bound_used.child(name), used)
        if callable(maximum):
            self._readings.register_value(self._bound_max.child(name), maximum)
        else:
            self._bound_max.child(name).set(maximum)

    def register_log_line_counts(self, read_counts: Callable[[], Mapping[str, int]]) -> None:
        """Register the number of log lines by level."""
        self._readings.register_family(
            self._log_lines, lambda: {(level,): float(count) for level, count in read_counts().items()}
        )

    def spans(self, read_counts: Callable[[], tuple[int, int]]) -> None:
        """Register the number of recorded and dropped spans."""
        self._readings.register_value(self._spans.child("recorded"), lambda: read_counts()[0])
        self._readings.register_value(self._spans.child("dropped"), lambda: read_counts()[1])


class Metrics(EngineMetrics):
    """All metrics of a process. Methods are cheap and never raise; call them from the event loop only.

    `groups` selects the groups of the catalogue that the page shows (default: all). `monotonic_s` is the
    clock of the busiest events; by default it stands still, so counts never expire and rates are 0.
    """

    def __init__(
        self,
        version: str = __version__,
        service: str = "",
        groups: frozenset[str] | None = None,
        monotonic_s: Callable[[], float] = lambda: 0.0,
    ) -> None:
        super().__init__()
        self._groups = groups
        self._decides = groups is None or catalogue.DECIDE in groups
        number, histogram = self._number, self._histogram
        self._requests = number(catalogue.REQUESTS)
        self._request_seconds = histogram(catalogue.REQUEST_SECONDS)
        self._pages = number(catalogue.PAGES)
        self._page_wait_seconds = number(catalogue.PAGE_WAIT_SECONDS).child()
        self._requests_rejected = number(catalogue.REQUESTS_REJECTED)
        self._connections_closed = number(catalogue.CONNECTIONS_CLOSED)
        self._connections_limited = number(catalogue.CONNECTIONS_LIMITED).child()
        self._gauges = {
            "held_requests": number(catalogue.HELD_REQUESTS).child(),
            "stream_clients": number(catalogue.STREAM_CLIENTS).child(),
            "keys_reserved": number(catalogue.KEYS_RESERVED).child(),
            "journal_lag": number(catalogue.JOURNAL_LAG).child(),
            "webhooks_refusing": number(catalogue.ORGANIZERS_WITH_REFUSED_WEBHOOKS).child(),
        }
        self._undecided_estimate = number(catalogue.UNDECIDED_ESTIMATE)
        self._oldest_estimate = number(catalogue.OLDEST_ESTIMATE)
        self._accepted = number(catalogue.ACCEPTED)
        self._append_seconds = histogram(catalogue.APPEND_SECONDS).child()
        self._appends_failed = number(catalogue.APPENDS_FAILED)
        self._wait_seconds = histogram(catalogue.WAIT_SECONDS)
        self._undecided = number(catalogue.UNDECIDED)
        self._oldest_undecided = number(catalogue.OLDEST_UNDECIDED)
        self._next_offset = number(catalogue.NEXT_OFFSET)
        self._batch_commands = histogram(catalogue.BATCH_COMMANDS).child()
        self._load_seconds = histogram(catalogue.LOAD_SECONDS).child()
        self._decide_seconds = histogram(catalogue.DECIDE_SECONDS).child()
        self._commit_seconds = histogram(catalogue.COMMIT_SECONDS).child()
        self._commits_failed = number(catalogue.COMMITS_FAILED)
        self._decisions = number(catalogue.DECISIONS)
        self._refusals = number(catalogue.REFUSALS)
        self._fenced = number(catalogue.FENCED).child()
        self._partitions_owned = number(catalogue.PARTITIONS_OWNED).child()
        self._take_overs = number(catalogue.TAKE_OVERS).child()
        self._take_over_seconds = histogram(catalogue.TAKE_OVER_SECONDS).child()
        self._partitions_failed = number(catalogue.PARTITIONS_FAILED).child()
        self._owned: set[int] = set()
        self._due_commands = number(catalogue.DUE_COMMANDS).child()
        self._ticks = number(catalogue.TICKS).child()
        self._tick_seconds = histogram(catalogue.TICK_SECONDS).child()
        self._time_corrections = number(catalogue.TIME_CORRECTIONS).child()
        self._ticks_failed = number(catalogue.TICKS_FAILED)
        self._init_publishing()
        self._init_notices_and_checks()
        self._init_money(monotonic_s)
        number(catalogue.BUILD).child(version, platform.python_version(), service).set(1)
        self._request_metrics: dict[tuple[str, str, int], tuple[Number, Histogram]] = {}
        self.hot = HotEvents(monotonic_s, decides=self._decides)
        """The busiest events."""
        self._hot_rate = number(catalogue.HOT_RATE)

    def _init_publishing(self) -> None:
        number, histogram = self._number, self._histogram
        self._decision_seconds = histogram(catalogue.DECISION_SECONDS).child()
        self._publish_seconds = histogram(catalogue.PUBLISH_SECONDS).child()
        self._published = number(catalogue.PUBLISHED).child()
        self._publish_failed = number(catalogue.PUBLISH_FAILED).child()
        self._unpublished = number(catalogue.UNPUBLISHED)
        self._erased = number(catalogue.ERASED).child()

    def _init_money(self, monotonic_s: Callable[[], float]) -> None:
        number = self._number
        self._monotonic_s = monotonic_s
        self._oldest_due = number(catalogue.OLDEST_DUE)
        self._reaction_lag = number(catalogue.REACTION_LAG)
        self._jobs_failed = number(catalogue.JOBS_FAILED).child()
        self._provider_requests = number(catalogue.PROVIDER_REQUESTS)
        for labels in product(catalogue.PROVIDERS, catalogue.PROVIDER_OUTCOMES):
            self._provider_requests.child(*labels)
        self._provider_failures: dict[str, tuple[int, float]] = {}
        """By provider: the number of failures in a row, and the time of the latest."""
        self._readings.register_family(number(catalogue.PROVIDER_FAILING), self._failing_providers)
        self._provider_webhooks = number(catalogue.PROVIDER_WEBHOOKS)
        self._refunds_failed = number(catalogue.REFUNDS_FAILED).child()
        self._refunds_unresolved = number(catalogue.REFUNDS_UNRESOLVED)
        self._journal_checks = number(catalogue.JOURNAL_CHECKS)

    def _init_notices_and_checks(self) -> None:
        number, histogram = self._number, self._histogram
        self._planned = number(catalogue.NOTICES_PLANNED)
        self._attempts = number(catalogue.ATTEMPTS)
        self._channels: set[str] = set()
        self._attempt_seconds = histogram(catalogue.ATTEMPT_SECONDS).child()
        self._notice_seconds = histogram(catalogue.NOTICE_SECONDS).child()
        self._notices = number(catalogue.NOTICES)
        self._oldest_pending = number(catalogue.OLDEST_PENDING).child()
        self._waiting = number(catalogue.WAITING)
        self._held = number(catalogue.HELD).child()
        self._unknown_attempts = number(catalogue.UNKNOWN_ATTEMPTS).child()
        self._targets = number(catalogue.TARGETS)
        self._checks = number(catalogue.CHECKS)
        self._violations = number(catalogue.VIOLATIONS)
        self._check_seconds = histogram(catalogue.CHECK_SECONDS).child()
        self._checker_active = number(catalogue.CHECKER_ACTIVE).child()
        self._unplanned = number(catalogue.UNPLANNED)

    # -- registration ----------------------------------------------------------------------------
    def answered(self, route: str, method: str, status: int, seconds: float) -> None:
        """A request was answered; `route` is the path's template."""
        key = (route, method, status // 100)
        counter_and_histogram = self._request_metrics.get(key)
        if counter_and_histogram is None:
            # Export the count of failures as 0 from the start, so that a rate sees the first failure.
            self._requests.child(route, method, "5xx")
            counter_and_histogram = (
                self._requests.child(route, method, f"{status // 100}xx"),
                self._request_seconds.child(route, method),
            )
            if len(self._request_metrics) < 10_000:
                self._request_metrics[key] = counter_and_histogram
        counter, histogram = counter_and_histogram
        counter.value += 1.0
        histogram.observe(seconds)

    def page_sent(self, outcome: str) -> None:
        self._pages.child(outcome).add()

    def page_waited(self, seconds: float) -> None:
        self._page_wait_seconds.add(seconds)

    def connection_closed(self, reason: str) -> None:
        """A connection was refused or closed early."""
        self._connections_closed.child(reason).add()

    def connections_limited(self, read: Callable[[], bool]) -> None:
        """Register whether connections were refused or closed early in the last minutes."""
        self._readings.register_value(self._connections_limited, lambda: float(read()))

    def appended(self, kind: str, seconds: float, event: str = "") -> None:
        """A command was appended to the log."""
        self._accepted[kind,].value += 1.0
        self._append_seconds.observe(seconds)
        if event and not self._decides:
            self.hot.count(event, "appended")

    def append_failed(self, why: str) -> None:
        """An append failed: `unavailable`, `rejected` or, with an unknown outcome, `unknown`."""
        self._appends_failed.child(why).add()

    def waited(self, outcome: str, seconds: float) -> None:
        """A request waited for its decision: `decided`, `timed_out` or `read_back`."""
        self._wait_seconds[outcome,].observe(seconds)

    def request_rejected(self, why: str) -> None:
        """A request was rejected because of rate limits or load."""
        self._requests_rejected.child(why).add()

    def gauge(self, name: str, value: float) -> None:
        """Set one of the gauges that `Meters.gauge` names."""
        self._gauges[name].set(value)

    def line(self, partition: int, undecided: int, oldest_s: float) -> None:
        """Set registration's estimate of a partition's undecided commands and their age."""
        name = str(partition)
        self._undecided_estimate.child(name).set(undecided)
        self._oldest_estimate.child(name).set(oldest_s)

    # -- money and jobs --------------------------------------------------------------------------
    def oldest_due(self, kind: str, seconds: float) -> None:
        self._oldest_due.child(kind).set(seconds)

    def reaction_lag(self, reaction: str, seconds: float) -> None:
        self._reaction_lag.child(reaction).set(seconds)

    def job_failed(self) -> None:
        self._jobs_failed.add()

    def provider_request(self, provider: str, outcome: str) -> None:
        self._provider_requests.child(provider, outcome).add()
        failures, _ = self._provider_failures.pop(provider, (0, 0.0))
        if outcome == "failed":
            self._provider_failures[provider] = failures + 1, self._monotonic_s()

    def _failing_providers(self) -> dict[tuple[str, ...], float]:
        since_s = self._monotonic_s() - limits.PROVIDER_FAILING_S
        failing = {
            provider
            for provider, (failures, latest_s) in self._provider_failures.items()
            if failures >= limits.PROVIDER_FAILING_AFTER and latest_s > since_s
        }
        return {(provider,): float(provider in failing) for provider in catalogue.PROVIDERS}

    def provider_webhook(self, outcome: str) -> None:
        self._provider_webhooks.child(outcome).add()

    def refund_failed(self) -> None:
        self._refunds_failed.add()

    def refunds_unresolved(self, by_age: Mapping[str, int]) -> None:
        for (age,), child in self._refunds_unresolved.items():
            child.set(by_age.get(age, 0))

    def journal_checked(self, *, balanced: bool) -> None:
        self._journal_checks.child("balanced" if balanced else "unbalanced").add()

    # -- processing ------------------------------------------------------------------------------
    def batch(self, partition: int, size: int, load_s: float, decide_s: float, commit_s: float) -> None:
        """A batch was committed."""
        self._batch_commands.observe(size)
        self._load_seconds.observe(load_s)
        self._decide_seconds.observe(decide_s)
        self._commit_seconds.observe(commit_s)

    def commit_failed(self, partition: int, why: str) -> None:
        """A commit failed: `unavailable`, `rejected`, `raised` or `unknown`."""
        self._commits_failed.child(why).add()

    def decided(self, kind: str, outcome: str, refusal: str, event: str = "") -> None:
        """A decision was committed; `refusal` is its reason, if it refused the command."""
        self._decisions.child(outcome).add()
        if refusal:
            self._refusals.child(refusal).add()
        if event:
            self.hot.count(event, outcome)

    def progress(self, partition: int, next_offset: int, log_end: int) -> None:
        """Set the next offset to decide and the end of the log."""
        name = str(partition)
        self._next_offset.child(name).set(next_offset)
        self._undecided.child(name).set(max(0, log_end - next_offset))

    def oldest_undecided(self, partition: int, seconds: float) -> None:
        """Set the age of the oldest undecided command."""
        self._oldest_undecided.child(str(partition)).set(seconds)

    def owned(self, partition: int, owned: bool) -> None:
        """A partition was acquired or released; its owner exports its metrics."""
        if owned:
            self._owned.add(partition)
        else:
            self._owned.discard(partition)
            for family in (self._next_offset, self._undecided, self._oldest_undecided, self._unpublished):
                family.drop(str(partition))
        self._partitions_owned.set(len(self._owned))

    def took_over(self, partition: int, seconds: float) -> None:
        """A takeover is complete."""
        self._take_overs.add()
        self._take_over_seconds.observe(seconds)

    def partitions_failed(self, count: int) -> None:
        """Set the number of partitions that need an operator."""
        self._partitions_failed.set(count)

    def fenced(self, partition: int) -> None:
        """A write was rejected because another process took over."""
        self._fenced.add()

    def ticked(self, appended: int, seconds: float) -> None:
        """The ticker completed a round."""
        self._ticks.add()
        self._due_commands.add(appended)
        self._tick_seconds.observe(seconds)

    def time_corrected(self) -> None:
        """A command that corrects log time was appended."""
        self._time_corrections.add()

    def tick_failed(self, why: str) -> None:
        """A round of the ticker failed: `unavailable`, `rejected`, `raised` or `unknown`."""
        self._ticks_failed.child(why).add()

    def decision_latency(self, seconds: float) -> None:
        """A decision was published, this long after the append of its command."""
        self._decision_seconds.observe(seconds)

    def published(self, facts: int, seconds: float) -> None:
        """Facts were published."""
        self._publish_seconds.observe(seconds)
        self._published.add(facts)

    def publish_failed(self, partition: int) -> None:
        """Publishing facts or recording the position failed."""
        self._publish_failed.add()

    def unpublished(self, partition: int, facts: int) -> None:
        """Set the number of committed, unpublished facts."""
        self._unpublished.child(str(partition)).set(facts)

    def erased(self) -> None:
        """An erasure is complete."""
        self._erased.add()

    # -- notification ----------------------------------------------------------------------------
    def planned(self, kind: str, notices: int) -> None:
        """Notices were created for a fact of this kind."""
        self._planned.child(kind).add(notices)

    def attempted(self, channel: str, outcome: str, seconds: float) -> None:
        """A delivery attempt ended."""
        if channel not in self._channels:
            self._channels.add(channel)
            # Export all counts as 0 from the start, so that an alert sees the first unknown outcome.
            for possible_outcome in SendOutcome:
                self._attempts.child(channel, possible_outcome.value)
        self._attempts.child(channel, outcome).add()
        self._attempt_seconds.observe(seconds)

    def delivered(self, seconds: float) -> None:
        """A notice was accepted, this long after the append of its command."""
        self._notice_seconds.observe(seconds)

    def notices(self, by_status: Mapping[str, int], oldest_pending_s: float) -> None:
        """Set the number of notices by status, and the age of the oldest unsent one."""
        for status, count in by_status.items():
            self._notices.child(status).set(count)
        self._oldest_pending.set(oldest_pending_s)

    def queues(self, by_channel: Mapping[str, int], held: int, unknown_attempts: int) -> None:
        """Set the number of waiting notices by channel, held notices, and attempts with unknown outcome."""
        for (channel,), child in list(self._waiting.items()):
            child.set(by_channel.get(channel, 0))
        for channel, count in by_channel.items():
            self._waiting.child(channel).set(count)
        self._held.set(held)
        self._unknown_attempts.set(unknown_attempts)

    def targets(self, by_state: Mapping[str, int]) -> None:
        """Set the number of endpoints and relays by state of their circuit breaker."""
        for state, count in by_state.items():
            self._targets.child(state).set(count)

    # -- invariants --------------------------------------------------------------------------
    def checker_active(self, active: bool) -> None:
        """Set whether the checker runs in this process."""
        self._checker_active.set(float(active))

    def checked(self, invariant: str, violations: int) -> None:
        """An invariant was checked, with this number of violations."""
        self._checks.child(invariant).add()
        if violations:
            self._violations.child(invariant).add()

    def check_round(self, seconds: float) -> None:
        """A round of checks ended."""
        self._check_seconds.observe(seconds)

    def unplanned(self, facts: Mapping[int, int]) -> None:
        """Set the number of published facts without notices, by partition."""
        for partition, count in facts.items():
            self._unplanned.child(str(partition)).set(count)

    # -- the page --------------------------------------------------------------------------------
    def register_gauge(self, name: str, read: Callable[[], float]) -> None:
        """Register a function that supplies one of the named gauges when the page is rendered."""
        self._readings.register_value(self._gauges[name], read)

    def page(self, accept: str = "") -> tuple[bytes, str]:
        """The body and content type of `/metrics` for an Accept header."""
        self.read()
        return self._readings.render(accept, self._exported_families)

    def read(self) -> list[AnyFamily]:
        """All metrics that the page shows, with their present values."""
        self._rank_events()
        self._readings.refresh()
        return self._exported_families()

    def _exported_families(self) -> list[AnyFamily]:
        groups = self._groups
        families = self._families.values()
        return [family for family in families if groups is None or family.metric.group in groups]

    def _rank_events(self) -> None:
        rates = self.hot.rates(len(catalogue.HOT_RANKS))
        for index, rank in enumerate(catalogue.HOT_RANKS):
            self._hot_rate.child(rank).set(rates[index] if index < len(rates) else 0.0)


class NullMetrics(Metrics):
    """Metrics that nobody reads, for tests and single services."""
