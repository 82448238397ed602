"""Defines the Prometheus alerts, and renders the rules file.

`hold` is how long a condition must last before its alert fires. `catalogue.py` explains the metrics.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from veltrix.domain import limits
from veltrix.observability.rules.model import JOB, RUNBOOKS, Alert, Group, Recording, Severity
from veltrix.observability.rules.money import MONEY
from veltrix.observability.rules.objectives import OBJECTIVE_ALERTS, OBJECTIVE_RECORDINGS
from veltrix.observability.yaml import to_yaml


def _problem(severity: Severity, kinds: str) -> Alert:
    return Alert(
        name="VeltrixProblem",
        severity=severity,
        expr=f"max by (kind) (veltrix_problems{{{kinds}}}) > 0",
        hold="1m",
        summary="One of the built-in checks reports a problem.",
        description="Its kind is {{ $labels.kind }}. veltrix doctor names the cause and what to do.",
    )


PROCESSES: Final = Group(
    "veltrix-processes",
    "15s",
    [
        Alert(
            name="VeltrixServiceGone",
            severity=Severity.CRITICAL,
            expr=f'sum by (service) (up{{job="{JOB}"}}) == 0',
            hold="30s",
            summary="No process of a service answers.",
            description="Every process of {{ $labels.service }} is gone, or Prometheus cannot reach it.",
        ),
        Alert(
            name="VeltrixProcessDown",
            severity=Severity.WARNING,
            expr=f'up{{job="{JOB}"}} == 0',
            hold="1m",
            summary="A process does not answer.",
            description="{{ $labels.instance }} ({{ $labels.service }}) has not answered for a minute.",
        ),
        Alert(
            name="VeltrixNotReady",
            severity=Severity.WARNING,
            expr="veltrix_ready == 0",
            hold="1m",
            summary="A process runs but is not ready.",
            description=(
                "{{ $labels.instance }} ({{ $labels.service }}) is not ready: {{ $labels.check }} is not so."
            ),
        ),
        _problem(Severity.CRITICAL, 'kind=~"database|payments|public_address"'),
        # The kinds disk, stalled and other have more detailed alerts of their own.
        _problem(Severity.WARNING, 'kind!~"database|payments|public_address|disk|stalled|other"'),
        Alert(
            name="VeltrixRestarts",
            severity=Severity.WARNING,
            expr=f'changes(process_start_time_seconds{{job="{JOB}"}}[15m]) >= 3',
            hold="0s",
            summary="A process restarts repeatedly.",
            description=(
                "{{ $labels.instance }} ({{ $labels.service }}) started {{ $value }} times within 15 minutes."
            ),
        ),
        Alert(
            name="VeltrixEventLoopLag",
            severity=Severity.WARNING,
            expr=(
                "histogram_quantile(0.99, sum by (service, instance, le) "
                "(rate(veltrix_event_loop_lag_seconds_bucket[5m]))) > 0.25"
            ),
            hold="5m",
            summary="The event loop is delayed: the process has more work than one core can do.",
            description=(
                "One moment in a hundred, {{ $labels.instance }} ({{ $labels.service }}) is held up for "
                "{{ $value | humanizeDuration }}; whoever asks it waits as long."
            ),
        ),
        Alert(
            name="VeltrixOpenFiles",
            severity=Severity.WARNING,
            expr=f'process_open_fds{{job="{JOB}"}} / process_max_fds{{job="{JOB}"}} > 0.8',
            hold="2m",
            summary="A process is close to its open-file limit and will soon reject connections.",
            description=(
                "{{ $labels.instance }} ({{ $labels.service }}) has {{ $value | humanizePercentage }} "
                "of what it may have open."
            ),
        ),
        Alert(
            name="VeltrixErrorsLogged",
            severity=Severity.WARNING,
            expr='sum by (service, instance) (increase(veltrix_log_lines_total{level="error"}[15m])) > 10',
            hold="0s",
            summary="A process logs errors.",
            description=(
                "{{ $labels.instance }} ({{ $labels.service }}) logged "
                '{{ printf "%.0f" $value }} errors within 15 minutes.'
            ),
        ),
        Alert(
            name="VeltrixClockWrong",
            severity=Severity.WARNING,
            expr=(
                "abs(veltrix_clock_ahead_seconds) > 5\n"
                "or increase(veltrix_clock_jumps_total[10m]) > 0\n"
                "or increase(veltrix_log_time_corrections_total[10m]) > 0"
            ),
            hold="0s",
            summary="A clock is wrong, or was until now.",
            description=(
                "The clock of {{ $labels.instance }} ({{ $labels.service }}) was set or differs from the "
                "others, or log time had to be corrected."
            ),
        ),
        Alert(
            name="VeltrixVersionsDiffer",
            severity=Severity.WARNING,
            expr="count(count by (version) (veltrix_build_info)) > 1",
            hold="1h",
            summary="Processes run different versions for longer than an upgrade takes.",
            description="{{ $value }} versions have been running for an hour.",
        ),
        Alert(
            name="VeltrixSettingsDiffer",
            severity=Severity.WARNING,
            expr="max(veltrix_settings_version) - min(veltrix_settings_version) > 0",
            hold="1m",
            summary="A process does not apply the current cluster settings.",
            description="Processes are up to {{ $value }} versions of the settings apart.",
        ),
    ],
)


# This many reserved keys last for half a minute of registrations at full load.
_KEYS_MIN: Final = limits.KEYS_RESERVED_LOW // 4

# These limits are normally reached while many notices are sent.
_MAY_BE_FULL: Final = ".*_in_flight"

INTAKE: Final = Group(
    "veltrix-intake",
    "15s",
    [
        Alert(
            name="VeltrixTurnedAway",
            severity=Severity.CRITICAL,
            expr=(
                "sum by (reason) (rate(veltrix_http_turned_away_total"
                '{reason=~"overloaded|event_busy|imports_busy|too_many_streams"}[5m])) > 0'
            ),
            hold="1m",
            summary="Requests are rejected because a limit of the platform is reached.",
            description='{{ printf "%.2f" $value }} requests a second are refused: {{ $labels.reason }}.',
        ),
        Alert(
            name="VeltrixRateLimited",
            severity=Severity.WARNING,
            expr=(
                'sum by (instance) (rate(veltrix_http_turned_away_total{reason="too_many_requests"}[5m])) > 1'
            ),
            hold="5m",
            summary="Clients exceed the rate limit.",
            description='{{ $labels.instance }} refuses {{ printf "%.1f" $value }} requests a second.',
        ),
        Alert(
            name="VeltrixConnectionsLimited",
            severity=Severity.WARNING,
            expr="veltrix_http_connections_limited == 1",
            hold="1m",
            summary="Connections are refused or closed early: there are too many, or clients are too slow.",
            description="{{ $labels.instance }} refused or closed connections in the last five minutes.",
        ),
        Alert(
            name="VeltrixAppendsFail",
            severity=Severity.CRITICAL,
            expr="sum by (why) (rate(veltrix_log_appends_failed_total[2m])) > 0",
            hold="1m",
            summary="Commands cannot be appended to the log: clients get 503.",
            description='{{ printf "%.2f" $value }} commands a second fail: {{ $labels.why }}.',
        ),
        Alert(
            name="VeltrixNothingAccepted",
            severity=Severity.CRITICAL,
            # A load balancer sends no requests to processes that are not ready, so failed appends end then.
            expr='max(veltrix_ready{check="commands_accepted"}) == 0',
            hold="30s",
            summary="No process can append commands to the log: everybody who registers gets an error.",
            description="/readyz of registration names the cause and what to do.",
        ),
        Alert(
            name="VeltrixAppendsSlow",
            severity=Severity.WARNING,
            expr=(
                "histogram_quantile(0.99, sum by (instance, le) "
                "(rate(veltrix_log_append_seconds_bucket[5m]))) > 0.5"
            ),
            hold="5m",
            summary="Appends to the log are slow, which delays all registrations.",
            description=(
                "At {{ $labels.instance }}, one append in a hundred takes {{ $value | humanizeDuration }}."
            ),
        ),
        Alert(
            name="VeltrixBoundReached",
            severity=Severity.WARNING,
            expr=f'veltrix_bound_used{{bound!~"{_MAY_BE_FULL}"}} / veltrix_bound_max > 0.8',
            hold="1m",
            summary="A limited resource is nearly used up; then work is rejected, dropped or delayed.",
            description=(
                "{{ $labels.bound }} of {{ $labels.instance }} is {{ $value | humanizePercentage }} used."
            ),
        ),
        Alert(
            name="VeltrixKeysRunOut",
            severity=Severity.CRITICAL,
            expr=f'veltrix_keys_reserved{{service=~"registration|embedded"}} < {_KEYS_MIN}',
            hold="30s",
            summary="The reserve of keys for personal data is not refilled: registration stops without keys.",
            description="{{ $labels.instance }} has {{ $value }} keys left.",
        ),
    ],
)


# These queries use the partition owner's figure or, without one, the registration service's estimate.
UNDECIDED: Final = "veltrix_undecided_commands or veltrix_undecided_estimate"
OLDEST_UNDECIDED_AGE: Final = "veltrix_oldest_undecided_seconds or veltrix_oldest_undecided_estimate_seconds"

DECIDING: Final = Group(
    "veltrix-deciding",
    "15s",
    [
        Alert(
            name="VeltrixDecidingStopped",
            severity=Severity.CRITICAL,
            expr=(
                "sum(rate(veltrix_commands_accepted_total[1m])) > 0\n"
                "unless sum(rate(veltrix_decisions_total[1m])) > 0"
            ),
            hold="30s",
            summary="Commands are accepted, but none is decided.",
            description='{{ printf "%.1f" $value }} commands a second are accepted and wait.',
        ),
        Alert(
            name="VeltrixLag",
            severity=Severity.WARNING,
            expr=f"max by (partition) ({UNDECIDED}) > 5000",
            hold="2m",
            summary="A partition has many undecided commands: clients wait for decisions.",
            description="Partition {{ $labels.partition }} is {{ $value }} commands behind.",
        ),
        Alert(
            name="VeltrixOldestUndecided",
            severity=Severity.CRITICAL,
            expr=f"max by (partition) ({OLDEST_UNDECIDED_AGE}) > 10",
            hold="30s",
            summary="Commands of a partition have waited too long for a decision.",
            description=(
                "The oldest undecided command of partition {{ $labels.partition }} has waited for "
                "{{ $value | humanizeDuration }}."
            ),
        ),
        Alert(
            name="VeltrixPartitionFailed",
            severity=Severity.CRITICAL,
            expr="veltrix_partitions_failed > 0",
            hold="0s",
            summary="A partition stopped and needs a repair.",
            description="{{ $labels.instance }} owns {{ $value }} partitions that it must not decide.",
        ),
        Alert(
            name="VeltrixFenceStorm",
            severity=Severity.WARNING,
            expr="sum(increase(veltrix_fenced_total[10m])) > 3 * sum(veltrix_terms_held)",
            hold="0s",
            summary="Processes repeatedly take partitions from each other.",
            description=(
                'Within 10 minutes, {{ printf "%.0f" $value }} writes were refused because a newer term '
                "exists: more than three for each partition."
            ),
        ),
        Alert(
            name="VeltrixOwnersChange",
            severity=Severity.WARNING,
            expr="sum(increase(veltrix_partition_take_overs_total[30m])) > 4 * sum(veltrix_terms_held)",
            hold="0s",
            summary="Partitions change their owner repeatedly.",
            description='Within 30 minutes, partitions were taken over {{ printf "%.0f" $value }} times.',
        ),
        Alert(
            name="VeltrixLeaseUnsure",
            severity=Severity.WARNING,
            expr="veltrix_lease_margin_seconds < 0",
            hold="15s",
            summary="A process cannot renew its lease: others may take over its partitions.",
            description=(
                "The lease of {{ $labels.instance }} ({{ $labels.service }}) may have ended: "
                "{{ $value | humanizeDuration }}."
            ),
        ),
        Alert(
            name="VeltrixFactsUnpublished",
            severity=Severity.WARNING,
            expr="sum by (partition) (veltrix_facts_unpublished) > 1000",
            hold="1m",
            summary="Committed facts are not published: notices and live updates are delayed.",
            description="{{ $value }} facts of partition {{ $labels.partition }} wait.",
        ),
        Alert(
            name="VeltrixTickerStands",
            severity=Severity.WARNING,
            expr="sum(increase(veltrix_ticks_total[5m])) == 0",
            hold="1m",
            summary="Due work is not processed: holds do not expire, events do not end.",
            description="No ticker has looked for due work for five minutes.",
        ),
        Alert(
            name="VeltrixQuarantined",
            severity=Severity.CRITICAL,
            expr='sum(increase(veltrix_decisions_total{outcome="quarantined"}[1h])) > 0',
            hold="0s",
            summary="A command could not be decided and was quarantined: a bug in Veltrix.",
            description='{{ printf "%.0f" $value }} commands were quarantined within the hour.',
        ),
        Alert(
            name="VeltrixInvariantViolated",
            severity=Severity.CRITICAL,
            expr="sum by (invariant) (increase(veltrix_invariant_violations_total[1h])) > 0",
            hold="0s",
            summary="An invariant of the ledger is violated.",
            description="{{ $labels.invariant }} did not hold when it was last looked at.",
        ),
        Alert(
            name="VeltrixNothingChecked",
            severity=Severity.WARNING,
            expr="sum(increase(veltrix_invariant_checks_total[15m])) == 0",
            hold="5m",
            summary="The invariants of the ledger are not checked.",
            description="No invariant has been looked at for 15 minutes.",
        ),
    ],
)


# Single notices may wait for hours for a full mailbox; that is not an outage.
_WAITING_MAX: Final = 20

NOTICES: Final = Group(
    "veltrix-notices",
    "15s",
    [
        Alert(
            name="VeltrixNoticesLate",
            severity=Severity.CRITICAL,
            expr=(
                "max(veltrix_notice_oldest_pending_seconds) > 600\n"
                f"and sum(max by (channel) (veltrix_notices_waiting)) > {_WAITING_MAX}"
            ),
            hold="2m",
            summary="Notices are not sent.",
            description="More than 20 notices wait, the oldest for {{ $value | humanizeDuration }}.",
        ),
        Alert(
            name="VeltrixNoticesUnplanned",
            severity=Severity.WARNING,
            expr="sum by (partition) (veltrix_facts_unplanned) > 1000",
            hold="5m",
            summary="No notices are created for published facts.",
            description="{{ $value }} facts of partition {{ $labels.partition }} wait for notification.",
        ),
        Alert(
            name="VeltrixNoticesRefused",
            severity=Severity.WARNING,
            expr=(
                'sum(increase(veltrix_notice_attempts_total{outcome="refused"}[15m]))\n'
                "/ sum(increase(veltrix_notice_attempts_total[15m])) > 0.2\n"
                'and sum(increase(veltrix_notice_attempts_total{outcome="refused"}[15m])) > 20'
            ),
            hold="5m",
            summary="Many notices are permanently refused.",
            description="Of all attempts within 15 minutes, {{ $value | humanizePercentage }} were refused.",
        ),
        Alert(
            name="VeltrixDeadLetters",
            severity=Severity.WARNING,
            expr=(
                'max(veltrix_notices{status="dead"})\n'
                '> min_over_time(max(veltrix_notices{status="dead"})[1h:1m])'
            ),
            hold="0s",
            summary="Notices failed after all attempts: their recipients were not notified.",
            description="{{ $value }} notices have used up their attempts; there were fewer an hour ago.",
        ),
        Alert(
            name="VeltrixNoticesUnknown",
            severity=Severity.WARNING,
            # This gauge is read from the store, because a process that crashes while sending counts nothing.
            expr=(
                "max(veltrix_notice_attempts_unknown)\n"
                "- min_over_time(max(veltrix_notice_attempts_unknown)[30m:1m]) > 0"
            ),
            hold="0s",
            summary="The outcome of some notices is unknown: they may arrive twice.",
            description='Within 30 minutes, {{ printf "%.0f" $value }} attempts ended so.',
        ),
        Alert(
            name="VeltrixNoticesHeld",
            severity=Severity.WARNING,
            expr="max(veltrix_notices_held) > 0",
            hold="15m",
            summary="Notices with an unknown outcome are held for an operator.",
            description="{{ $value }} notices are held.",
        ),
        Alert(
            name="VeltrixBreakerOpen",
            severity=Severity.WARNING,
            # Includes half-open breakers: a probe of a silent relay takes half a minute.
            expr='max(sum by (instance) (veltrix_notice_targets{state=~"open|half_open|disabled"})) > 0',
            hold="15m",
            summary="A webhook endpoint or mail relay keeps failing, so its circuit breaker is open.",
            description=(
                "{{ $value }} of them: veltrix endpoint list, and the log of notification, say which and why."
            ),
        ),
    ],
)


_DAY_S: Final = 86_400
_GIB: Final = 2**30


def _engine_lost_alert(name: str, label: str, engine: str, summary: str) -> Alert:
    """An alert for an engine that no process can reach."""
    selector = f'veltrix_engine_up{{engine="{label}"}}'
    return Alert(
        name=name,
        severity=Severity.CRITICAL,
        expr=f"max({selector}) == 0",
        hold="20s",
        summary=summary,
        description=f"No process gets an answer from {engine}.",
    )


def _kafka_lost() -> Alert:
    """Return the alert for an unreachable Kafka.

    It also fires when only one of three brokers is left, which cannot acknowledge appends alone.
    """
    lost = _engine_lost_alert(
        "VeltrixKafkaLost", "log", "Kafka", "Too few Kafka brokers answer: no commands are accepted."
    )
    return replace(
        lost,
        expr=f"{lost.expr}\nor count(max by (broker) (veltrix_kafka_broker_up) == 0) > 1",
        description=(
            "{{ if gt $value 1.0 }}{{ $value }} brokers are gone.{{ else }}" + lost.description + "{{ end }}"
        ),
    )


def _certificate(severity: Severity, days: int) -> Alert:
    return Alert(
        name="VeltrixCertificateExpires",
        severity=severity,
        expr=f"veltrix_certificate_not_after_timestamp_seconds - time() < {days} * {_DAY_S}",
        hold="0s",
        summary=f"A certificate expires within {days} days.",
        description=(
            "The certificate in {{ $labels.setting }} of {{ $labels.instance }} ends in "
            "{{ $value | humanizeDuration }}."
        ),
    )


ENGINES: Final = Group(
    "veltrix-engines",
    "15s",
    [
        _kafka_lost(),
        _engine_lost_alert(
            "VeltrixPostgresLost",
            "ledger",
            "PostgreSQL",
            "PostgreSQL does not answer: commands are accepted but not decided.",
        ),
        _engine_lost_alert(
            "VeltrixEtcdLost",
            "etcd",
            "etcd",
            "etcd does not answer: no process can take over the partitions of a failed one.",
        ),
        Alert(
            name="VeltrixEngineUnreachable",
            severity=Severity.WARNING,
            expr="veltrix_engine_up == 0 and on (engine) max by (engine) (veltrix_engine_up) == 1",
            hold="1m",
            summary="A process cannot reach an engine that others can reach.",
            description=(
                "{{ $labels.instance }} ({{ $labels.service }}) gets no answer from {{ $labels.engine }}."
            ),
        ),
        Alert(
            name="VeltrixBrokerDown",
            severity=Severity.WARNING,
            expr="max by (broker) (veltrix_kafka_broker_up) == 0",
            hold="1m",
            summary="A broker is down: if a second one fails, no commands are accepted.",
            description="Nobody is connected to the broker {{ $labels.broker }}.",
        ),
        Alert(
            name="VeltrixFailovers",
            severity=Severity.WARNING,
            expr="max by (database) (increase(veltrix_postgres_failovers_total[1h])) > 1.5",
            hold="0s",
            summary="The primary of PostgreSQL changes repeatedly.",
            description=(
                'The primary of the {{ $labels.database }} changed {{ printf "%.0f" $value }} times '
                "within the hour."
            ),
        ),
        Alert(
            name="VeltrixPoolExhausted",
            severity=Severity.WARNING,
            expr="min_over_time(veltrix_postgres_pool_waiting[1m]) > 0",
            hold="1m",
            summary="Calls constantly wait for a connection to PostgreSQL.",
            description="{{ $value }} calls of {{ $labels.instance }} wait for the {{ $labels.database }}.",
        ),
        Alert(
            name="VeltrixConnectsFail",
            severity=Severity.WARNING,
            expr="sum by (instance, why) (rate(veltrix_postgres_connects_failed_total[5m])) > 0.1",
            hold="2m",
            summary="Connections to PostgreSQL fail.",
            description=(
                '{{ $labels.instance }} fails {{ printf "%.1f" $value }} times a second: {{ $labels.why }}.'
            ),
        ),
        Alert(
            name="VeltrixDiskFull",
            severity=Severity.CRITICAL,
            expr=f"veltrix_storage_free_bytes < {_GIB}",
            hold="1m",
            summary="A disk is nearly full: soon no commands are accepted.",
            description=(
                "{{ $value | humanize1024 }}B are left for {{ $labels.directory }} of {{ $labels.instance }}."
            ),
        ),
        Alert(
            name="VeltrixDiskFills",
            severity=Severity.WARNING,
            expr=(
                f"predict_linear(veltrix_storage_free_bytes[6h], {_DAY_S}) < 0\n"
                f"and veltrix_storage_free_bytes < {50 * _GIB}"
            ),
            hold="30m",
            summary="A disk will be full within a day.",
            description="What holds {{ $labels.directory }} of {{ $labels.instance }} fills up.",
        ),
        _certificate(Severity.WARNING, days=21),
        _certificate(Severity.CRITICAL, days=3),
    ],
)


GROUPS: Final[tuple[Group, ...]] = (
    OBJECTIVE_RECORDINGS,
    OBJECTIVE_ALERTS,
    PROCESSES,
    INTAKE,
    DECIDING,
    NOTICES,
    MONEY,
    ENGINES,
)


def alerts() -> Iterator[Alert]:
    """All alerts. Alerts with the same name share a runbook."""
    for group in GROUPS:
        yield from (rule for rule in group.rules if isinstance(rule, Alert))


def recordings() -> Iterator[Recording]:
    """All recording rules."""
    for group in GROUPS:
        yield from (rule for rule in group.rules if isinstance(rule, Recording))


def rules_file(runbooks: str = RUNBOOKS) -> str:
    """The rules file; `runbooks` is the URL of docs/runbooks.md."""
    return to_yaml({"groups": [group.document(runbooks) for group in GROUPS]})
