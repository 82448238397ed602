"""Defines every metric's name, type, labels and meaning. docs/operators/metrics.md is generated from them.

The groups follow a request's path: its command is appended to the log and decided (applied or refused), the
resulting facts are published, and notices (mails and webhooks) are sent. The positional arguments of
`counter` and `gauge` are name, group, help text, label names, and known label values.
"""

from __future__ import annotations

from typing import Final

from veltrix.domain.circuit_breakers import TargetState
from veltrix.domain.commands import KINDS
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.observability.instruments import (
    FINE_S,
    MINUTES_S,
    SIZES,
    Metric,
    Type,
    counter,
    gauge,
    histogram,
)
from veltrix.observability.problems import ProblemKind
from veltrix.ports.notification.notices import NoticeStatus

__all__ = ["CATALOGUE", "FINE_S", "MINUTES_S", "OWN_METRICS", "Metric", "Type"]

# The names of the metric groups, which are the headings of the reference.
HTTP: Final = "HTTP"
ACCEPT: Final = "Accepting commands"
WAIT: Final = "Waiting for decisions"
DECIDE: Final = "Deciding"
PUBLISH: Final = "Publishing facts"
TICK: Final = "Due work"
NOTIFY: Final = "Notifications"
CHECK: Final = "Invariants"
MONEY: Final = "Money and jobs"
ALERT: Final = "Problems"
HOT: Final = "Hot events"

POSTGRES: Final = "PostgreSQL"
KAFKA: Final = "Kafka"
COORDINATE: Final = "Partition ownership"
CLUSTER: Final = "Engines"
STORAGE: Final = "Storage"
PROCESS: Final = "Process"

EMBEDDED_GROUPS: Final = frozenset({STORAGE, PROCESS})
CLUSTER_GROUPS: Final = frozenset({POSTGRES, KAFKA, CLUSTER, STORAGE, PROCESS})

DATABASES: Final = ("ledger", "vault")
LEVELS: Final = ("debug", "info", "warning", "error")

# The groups that each kind of process exports; others would always be 0.
GROUPS_BY_SERVICE: Final[dict[str, frozenset[str]]] = {
    "registration": frozenset({HTTP, ACCEPT, WAIT, MONEY, ALERT, HOT, COORDINATE}),
    "processing": frozenset({DECIDE, PUBLISH, HOT, COORDINATE}),
    "ticker": frozenset({TICK, COORDINATE}),
    "notification": frozenset({NOTIFY, CHECK}),
}

KIND_NAMES: Final = tuple(KINDS)
REASONS: Final = tuple(refusal.value for refusal in Refusal)
OUTCOMES: Final = tuple(outcome.value for outcome in Outcome)
WAIT_OUTCOMES: Final = ("decided", "timed_out", "read_back")
REJECTION_REASONS: Final = (
    "too_many_requests",
    "overloaded",
    "event_busy",
    "imports_busy",
    "too_many_streams",
)
CONNECTION_CLOSE_REASONS: Final = ("full", "address", "slow")
APPEND_FAILURE_REASONS: Final = ("unavailable", "unknown", "rejected")
COMMIT_FAILURE_REASONS: Final = ("unavailable", "unknown", "rejected", "raised")
PROVIDERS: Final = ("stripe", "mollie")
PROVIDER_OUTCOMES: Final = ("ok", "refused", "throttled", "failed")
HOT_RANKS: Final = tuple(str(rank) for rank in range(1, 11))
INVARIANTS: Final = (
    "pools_balance",
    "pools_within_capacity",
    "facts_without_gap",
    "decisions_without_gap",
    "decisions_have_notices",
    "terms_grow",
)

REQUESTS = counter(
    "http_requests",
    HTTP,
    "Requests by route and class of the status code.",
    ("route", "method", "status"),
)
REQUEST_SECONDS = histogram(
    "http_request_seconds",
    HTTP,
    "Duration of requests, including the wait for a decision; without streams.",
    ("route", "method"),
    buckets=FINE_S,
)
PAGES = counter(
    "pages",
    HTTP,
    "Responses to browsers: `waiting` pages, error pages with 5xx (`failed`), and all others.",
    ("outcome",),
    ("served", "waiting", "failed"),
)
PAGE_WAIT_SECONDS = counter(
    "page_wait_seconds", HTTP, "Time that visitors spent on waiting pages, or with a form that was held."
)
HELD_REQUESTS = gauge("http_held_requests", HTTP, "Requests that wait for a decision.")
STREAM_CLIENTS = gauge("http_stream_clients", HTTP, "Clients connected to server-sent events.")
REQUESTS_REJECTED = counter(
    "http_turned_away",
    HTTP,
    "Requests rejected because of rate limits or load, by problem code.",
    ("reason",),
    REJECTION_REASONS,
)
CONNECTIONS_CLOSED = counter(
    "http_connections_closed",
    HTTP,
    "Connections refused or closed early: `full` (open-file limit), `address` (too many from one address), "
    "`slow` (headers not sent or answer not read in time).",
    ("reason",),
    CONNECTION_CLOSE_REASONS,
)
CONNECTIONS_LIMITED = gauge(
    "http_connections_limited",
    HTTP,
    "1 if connections were refused or closed early in the last five minutes, except for a few slow ones.",
)
ACCEPTED = counter("commands_accepted", ACCEPT, "Commands appended to the log.", ("kind",), KIND_NAMES)
APPEND_SECONDS = histogram(
    "log_append_seconds", ACCEPT, "Time to append a command to the log durably.", buckets=FINE_S
)
APPENDS_FAILED = counter(
    "log_appends_failed",
    ACCEPT,
    "Commands whose append failed or has an unknown outcome; their clients got 503.",
    ("why",),
    APPEND_FAILURE_REASONS,
)
KEYS_RESERVED = gauge(
    "keys_reserved",
    ACCEPT,
    "Reserved keys for personal data. Registration works without the vault until they are used up.",
)
UNDECIDED_ESTIMATE = gauge(
    "undecided_estimate",
    ACCEPT,
    "Undecided commands, estimated by registration; also available while no process owns the partition.",
    ("partition",),
)
OLDEST_ESTIMATE = gauge(
    "oldest_undecided_estimate_seconds",
    ACCEPT,
    "Age of the oldest undecided command of this registration process, accurate to half a second.",
    ("partition",),
    unit="seconds",
)
WAIT_SECONDS = histogram(
    "decision_wait_seconds",
    WAIT,
    "Time that requests waited for a decision, by outcome.",
    ("outcome",),
    buckets=FINE_S,
    known=WAIT_OUTCOMES,
)
UNDECIDED = gauge(
    "undecided_commands",
    DECIDE,
    "Undecided commands in the log, reported each second by the owner of the partition.",
    ("partition",),
)
OLDEST_UNDECIDED = gauge(
    "oldest_undecided_seconds",
    DECIDE,
    "Age of the oldest undecided command, reported each second by the owner of the partition.",
    ("partition",),
    unit="seconds",
)
NEXT_OFFSET = gauge("next_offset", DECIDE, "Offset of the next command to decide.", ("partition",))
BATCH_COMMANDS = histogram(
    "batch_commands", DECIDE, "Commands per transaction.", buckets=SIZES, unit="commands"
)
LOAD_SECONDS = histogram(
    "batch_load_seconds", DECIDE, "Time to load the data of a batch from the ledger.", buckets=FINE_S
)
DECIDE_SECONDS = histogram(
    "batch_decide_seconds", DECIDE, "Time to decide a batch in memory.", buckets=FINE_S
)
COMMIT_SECONDS = histogram(
    "batch_commit_seconds", DECIDE, "Time to commit a batch to the ledger.", buckets=FINE_S
)
DECISIONS = counter("decisions", DECIDE, "Committed decisions by outcome.", ("outcome",), OUTCOMES)
REFUSALS = counter("refusals", DECIDE, "Refused commands by reason.", ("reason",), REASONS)
COMMITS_FAILED = counter(
    "commits_failed",
    DECIDE,
    "Batches whose commit failed or has an unknown outcome; they are decided again.",
    ("why",),
    COMMIT_FAILURE_REASONS,
)
FENCED = counter("fenced", DECIDE, "Writes rejected because another process took over the partition.")
PARTITIONS_OWNED = gauge("terms_held", DECIDE, "Partitions owned by this process.")
TAKE_OVERS = counter("partition_take_overs", DECIDE, "Takeovers of partitions: a new owner or a new term.")
TAKE_OVER_SECONDS = histogram(
    "partition_take_over_seconds",
    DECIDE,
    "Time from acquiring a partition until this process decides its commands.",
    buckets=FINE_S,
)
PARTITIONS_FAILED = gauge("partitions_failed", DECIDE, "Partitions that stopped and need an operator.")
DUE_COMMANDS = counter("due_commands", TICK, "Commands that the ticker appended for due work.")
TICKS = counter("ticks", TICK, "Rounds of the ticker.")
TIME_CORRECTIONS = counter(
    "log_time_corrections", TICK, "Commands that correct log time, because it followed a wrong clock."
)
TICK_SECONDS = histogram("tick_seconds", TICK, "Duration of a round of the ticker.")
TICKS_FAILED = counter(
    "ticks_failed",
    TICK,
    "Rounds of the ticker that failed or have an unknown outcome; the next round tries again.",
    ("why",),
    COMMIT_FAILURE_REASONS,
)
DECISION_SECONDS = histogram(
    "decision_seconds",
    PUBLISH,
    "Time from the append of a command until its decision is committed and its facts are published.",
    buckets=FINE_S,
)
PUBLISH_SECONDS = histogram(
    "publish_seconds", PUBLISH, "Time to publish the facts of a batch.", buckets=FINE_S
)
PUBLISHED = counter("facts_published", PUBLISH, "Published facts.")
PUBLISH_FAILED = counter(
    "publish_failed",
    PUBLISH,
    "Failed attempts to publish facts or to record that they are published; they are repeated.",
)
UNPUBLISHED = gauge(
    "facts_unpublished", PUBLISH, "Committed facts that are not published yet.", ("partition",)
)
ERASED = counter("people_erased", PUBLISH, "Completed erasures.")
NOTICES_PLANNED = counter("notices_planned", NOTIFY, "Created notices by kind of fact.", ("kind",))
ATTEMPTS = counter(
    "notice_attempts",
    NOTIFY,
    "Delivery attempts by channel and outcome.",
    ("channel", "outcome"),
)
ATTEMPT_SECONDS = histogram(
    "notice_attempt_seconds", NOTIFY, "Duration of a delivery attempt.", buckets=MINUTES_S
)
NOTICE_SECONDS = histogram(
    "notice_delivery_seconds",
    NOTIFY,
    "Time from the append of a command until a channel accepts its notice.",
    buckets=MINUTES_S,
)
NOTICES = gauge(
    "notices",
    NOTIFY,
    "Notices by status.",
    ("status",),
    tuple(status.value for status in NoticeStatus),
)
OLDEST_PENDING = gauge(
    "notice_oldest_pending_seconds",
    NOTIFY,
    "Age of the oldest unsent notice.",
    unit="seconds",
)
WAITING = gauge("notices_waiting", NOTIFY, "Notices waiting to be sent, by channel.", ("channel",))
HELD = gauge("notices_held", NOTIFY, "Notices held for an operator, because they may have been delivered.")
UNKNOWN_ATTEMPTS = gauge(
    "notice_attempts_unknown",
    NOTIFY,
    "Recorded attempts with an unknown outcome, including those of crashed processes. At most this many "
    "arrived twice.",
)
TARGETS = gauge(
    "notice_targets",
    NOTIFY,
    "Webhook endpoints and mail relays that ever failed, by state of their circuit breaker.",
    ("state",),
    tuple(state.value for state in TargetState),
)
CHECKS = counter("invariant_checks", CHECK, "Checks of an invariant.", ("invariant",), INVARIANTS)
VIOLATIONS = counter(
    "invariant_violations",
    CHECK,
    "Checks that found a violation. Any value above 0 is a defect.",
    ("invariant",),
    INVARIANTS,
)
CHECK_SECONDS = histogram("invariant_check_seconds", CHECK, "Duration of a round of checks.")
CHECKER_ACTIVE = gauge(
    "checker_active", CHECK, "1 in the process that runs the checker; there is one per deployment."
)
UNPLANNED = gauge(
    "facts_unplanned",
    CHECK,
    "Published facts without notices yet.",
    ("partition",),
)

PROBLEMS = gauge(
    "problems",
    ALERT,
    "Current problems that the operator is alerted to, by kind.",
    ("kind",),
    tuple(kind.value for kind in ProblemKind),
)
OLDEST_DUE = gauge(
    "oldest_due_seconds",
    MONEY,
    "Age of the oldest item that is overdue or being retried, by kind of work, such as `payment`, `refund`, "
    "`booking` or `job`. All registration processes report the same.",
    ("kind",),
    unit="seconds",
)
REACTION_LAG = gauge(
    "reaction_lag_seconds",
    MONEY,
    "Age of the oldest fact that a reaction, such as `refunds` or `invoices`, has not read. Up to a minute "
    "is normal. Facts on which a reaction has failed show as the oldest due `reaction`.",
    ("reaction",),
    unit="seconds",
)
JOBS_FAILED = counter(
    "jobs_failed",
    MONEY,
    "Jobs that were refused before they changed anything, mostly because of their input. Other jobs never "
    "fail: they are retried, and show as the oldest due `job`.",
)
PROVIDER_REQUESTS = counter(
    "provider_requests",
    MONEY,
    "Requests to payment providers: `ok`, `refused` (4xx), `throttled` (to be repeated later), or `failed` "
    "(5xx, or no usable response).",
    ("provider", "outcome"),
)
PROVIDER_FAILING = gauge(
    "provider_failing",
    MONEY,
    "1 if the last three requests to a provider failed, the latest within two minutes.",
    ("provider",),
    PROVIDERS,
)
PROVIDER_WEBHOOKS = counter(
    "provider_webhooks",
    MONEY,
    "Webhooks of payment providers. A rejected one is `refused` if it names a paid payment that lacks one, "
    "and otherwise `junk`.",
    ("outcome",),
    ("accepted", "refused", "junk"),
)
ORGANIZERS_WITH_REFUSED_WEBHOOKS = gauge(
    "provider_webhooks_refused_organizers",
    MONEY,
    "Organizers with a refused webhook in the last 15 to 30 minutes. All registration processes report the "
    "same.",
)
REFUNDS_FAILED = counter("refunds_failed", MONEY, "Online refunds that failed, without test mode.")
REFUNDS_UNRESOLVED = gauge(
    "refunds_unresolved",
    MONEY,
    "Failed online refunds that no organizer has dealt with, up to 500: of the last hour, of the last three "
    "days, and older ones. All registration processes report the same.",
    ("age",),
    ("hour", "days", "older"),
)
JOURNAL_CHECKS = counter(
    "journal_checks",
    MONEY,
    "Checks that the stored rows of a registration add up to its account, after it got new rows.",
    ("outcome",),
    ("balanced", "unbalanced"),
)
JOURNAL_LAG = gauge(
    "journal_lag_seconds",
    MONEY,
    "How long facts have waited to be added to the stored journal.",
    unit="seconds",
)

HOT_RATE = gauge(
    "hot_event_commands_per_second",
    HOT,
    "Commands per second of the busiest events in the last minute, by rank; /hot-events names the events.",
    ("rank",),
    HOT_RANKS,
)

CONNECT_SECONDS = histogram(
    "postgres_connect_seconds",
    POSTGRES,
    "Time to connect to PostgreSQL and find the primary.",
)
CONNECTS_FAILED = counter(
    "postgres_connects_failed",
    POSTGRES,
    "Failed connections to PostgreSQL.",
    ("why",),
    ("timed_out", "refused"),
)
CONNECTIONS = gauge(
    "postgres_connections", POSTGRES, "Connections of the pool by state.", ("database", "state")
)
POOL_WAITING = gauge(
    "postgres_pool_waiting",
    POSTGRES,
    "Calls waiting for a connection of the pool.",
    ("database",),
    DATABASES,
)
POOL_WAIT_SECONDS = histogram(
    "postgres_pool_wait_seconds",
    POSTGRES,
    "Time that calls waited for a connection of the pool.",
    buckets=FINE_S,
)
CALL_SECONDS = histogram(
    "postgres_call_seconds",
    POSTGRES,
    "Duration of calls that read, and of those that commit.",
    ("kind",),
    buckets=FINE_S,
    known=("read", "write"),
)
CALLS_FAILED = counter(
    "postgres_calls_failed",
    POSTGRES,
    "Failed calls: the server was unavailable, or the outcome of a commit is unknown.",
    ("why",),
    ("unavailable", "unknown"),
)
FAILOVERS = counter(
    "postgres_failovers",
    POSTGRES,
    "Changes of the primary.",
    ("database",),
    DATABASES,
)

QUEUE_MESSAGES = gauge("kafka_client_queue_messages", KAFKA, "Records queued in a Kafka client.", ("client",))
QUEUE_BYTES = gauge(
    "kafka_client_queue_bytes",
    KAFKA,
    "Bytes queued in a Kafka client.",
    ("client",),
    unit="bytes",
)
SENT_MESSAGES = counter("kafka_client_sent_messages", KAFKA, "Records sent to brokers.", ("client",))
SENT_BYTES = counter("kafka_client_sent_bytes", KAFKA, "Bytes sent to brokers.", ("client",), unit="bytes")
RECEIVED_MESSAGES = counter(
    "kafka_client_received_messages", KAFKA, "Records fetched from brokers.", ("client",)
)
RECEIVED_BYTES = counter(
    "kafka_client_received_bytes", KAFKA, "Bytes received from brokers.", ("client",), unit="bytes"
)
BROKER_RTT = gauge(
    "kafka_broker_rtt_seconds",
    KAFKA,
    "Median round-trip time to a broker over some seconds. For consumers it includes the wait for records.",
    ("client", "broker"),
    unit="seconds",
)
BROKER_RTT_MAX = gauge(
    "kafka_broker_rtt_max_seconds",
    KAFKA,
    "Maximum round-trip time to a broker over some seconds.",
    ("client", "broker"),
    unit="seconds",
)
BROKER_UP = gauge(
    "kafka_broker_up", KAFKA, "1 while a client is connected to a broker.", ("client", "broker")
)
BROKER_ERRORS = counter(
    "kafka_broker_errors", KAFKA, "Failed transmissions to or from a broker.", ("client", "broker")
)
BROKER_TIMEOUTS = counter(
    "kafka_broker_timeouts", KAFKA, "Requests to a broker that timed out.", ("client", "broker")
)
BROKER_RETRIES = counter("kafka_broker_retries", KAFKA, "Retried requests to a broker.", ("client", "broker"))

LEASE_MARGIN = gauge(
    "lease_margin_seconds",
    COORDINATE,
    "Time until the lease in etcd may expire. Below 0, another process may take over the partitions.",
    unit="seconds",
)
LEASES_LOST = counter("leases_lost", COORDINATE, "Expired leases; each loses all partitions of the process.")

ENGINE_UP = gauge(
    "engine_up", CLUSTER, "1 while an engine answers this process; checked every two seconds.", ("engine",)
)
CERTIFICATE = gauge(
    "certificate_not_after_timestamp_seconds",
    CLUSTER,
    "Earliest expiry time in a certificate file, since the epoch, by setting.",
    ("setting",),
    unit="seconds",
)
SETTINGS_VERSION = gauge(
    "settings_version", CLUSTER, "Version of the cluster settings that this process uses."
)

STORAGE_FREE = gauge(
    "storage_free_bytes", STORAGE, "Free disk space of a directory.", ("directory",), unit="bytes"
)
STORAGE_USED = gauge(
    "storage_used_bytes",
    STORAGE,
    "Size of a database file, including its temporary files.",
    ("file",),
    unit="bytes",
)

CLOCK_JUMPS = counter("clock_jumps", PROCESS, "How often this machine's clock was set, by seconds or more.")
CLOCK_AHEAD = gauge(
    "clock_ahead_seconds",
    PROCESS,
    "How far this machine's clock is ahead of the clocks of most processes. Below 0, it is behind.",
    unit="seconds",
)
LOOP_LAG = histogram(
    "event_loop_lag_seconds",
    PROCESS,
    "Delay of the event loop, sampled.",
    buckets=FINE_S,
)
READY = gauge(
    "ready",
    PROCESS,
    "1 while a check of /readyz passes. A process may be ready although one fails.",
    ("check",),
)
BOUND_USED = gauge(
    "bound_used",
    PROCESS,
    "Use of a limited resource. Above its maximum, work is rejected, dropped or delayed.",
    ("bound",),
)
BOUND_MAX = gauge("bound_max", PROCESS, "Maximum of a limited resource.", ("bound",))
LOG_LINES = counter("log_lines", PROCESS, "Log lines by level.", ("level",), LEVELS)
SPANS = counter(
    "spans",
    PROCESS,
    "Trace spans: recorded, or dropped because the export queue was full.",
    ("outcome",),
    ("recorded", "dropped"),
)
BUILD = gauge(
    "build_info", PROCESS, "Always 1; the labels name the versions.", ("version", "python", "service")
)


OWN_METRICS: Final = tuple(value for value in list(globals().values()) if isinstance(value, Metric))


def _process(name: str, metric_type: Type, unit: str, meaning: str) -> Metric:
    return Metric(f"process_{name}", metric_type, unit, PROCESS, meaning, linux_only=True)


# Read by ProcessCollector of prometheus_client.
PROCESS_METRICS: Final = (
    _process("virtual_memory_bytes", Type.GAUGE, "bytes", "Virtual memory."),
    _process("resident_memory_bytes", Type.GAUGE, "bytes", "Resident memory."),
    _process("start_time_seconds", Type.GAUGE, "seconds", "Start time of the process, since the epoch."),
    _process("cpu_seconds", Type.COUNTER, "seconds", "CPU time used, in user and system mode."),
    _process("open_fds", Type.GAUGE, "", "Open file descriptors, including connections."),
    _process("max_fds", Type.GAUGE, "", "Maximum number of open file descriptors."),
)
CATALOGUE: Final = OWN_METRICS + PROCESS_METRICS
