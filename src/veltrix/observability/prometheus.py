"""Generates the configuration of Prometheus and Alertmanager."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple
from urllib.parse import urlencode

from veltrix.observability.rules.model import JOB
from veltrix.observability.yaml import to_yaml

# Limit of samples per scrape, far above what a process exports; protects Prometheus.
SAMPLES_MAX: Final = 50_000
SCRAPE_INTERVAL_S: Final = 15
MAIN_QUERIES: Final = {
    "decisions/s": "sum(irate(veltrix_decisions_total[15s]))",
    "undecided": "sum(max by (partition) (veltrix_undecided_estimate))",
    "mails/s": 'sum(irate(veltrix_notice_attempts_total{outcome="accepted"}[15s]))',
    "services up": 'sum(up{job="veltrix"})',
}
"""The queries that show a fault best, by their unit."""


class Target(NamedTuple):
    """A process to scrape: its service, its name, and the "host:port" of /metrics."""

    service: str
    instance: str
    address: str


class Inhibition(NamedTuple):
    """While the alert `source` fires (for `service`, if set), the alerts `targets` are muted if they have the
    same `equal` labels."""

    source: str
    targets: Sequence[str]
    equal: Sequence[str] = ()
    service: str = ""

    def document(self) -> dict[str, object]:
        """The rule in Alertmanager's format."""
        sources = [f'alertname = "{self.source}"']
        if self.service:
            sources.append(f'service = "{self.service}"')
        rule: dict[str, object] = {
            "source_matchers": sources,
            "target_matchers": [f'alertname =~ "{"|".join(self.targets)}"'],
        }
        return rule | ({"equal": list(self.equal)} if self.equal else {})


# Mute alerts that follow from another one.
INHIBITIONS: Final = (
    Inhibition("VeltrixServiceGone", ("VeltrixProcessDown",), ("service",)),
    Inhibition(
        "VeltrixServiceGone",
        ("VeltrixDecidingStopped", "VeltrixLag", "VeltrixOldestUndecided", "VeltrixWorkStalled"),
        service="processing",
    ),
    Inhibition("VeltrixServiceGone", ("VeltrixTickerStands",), service="ticker"),
    Inhibition("VeltrixServiceGone", ("VeltrixNothingChecked",), service="notification"),
    Inhibition(
        "VeltrixKafkaLost",
        (
            "VeltrixAppendsFail",
            "VeltrixAppendsSlow",
            "VeltrixBrokerDown",
            "VeltrixDecidingStopped",
            "VeltrixFactsUnpublished",
            "VeltrixNotReady",
            "VeltrixNothingAccepted",
            "VeltrixOldestUndecided",
            "VeltrixWorkStalled",
        ),
    ),
    Inhibition(
        "VeltrixPostgresLost",
        (
            "VeltrixConnectsFail",
            "VeltrixDecidingStopped",
            "VeltrixJournalLag",
            "VeltrixLag",
            "VeltrixNotReady",
            "VeltrixNoticesLate",
            "VeltrixOldestUndecided",
            "VeltrixPoolExhausted",
            "VeltrixReactionLag",
            "VeltrixWorkStalled",
        ),
    ),
    Inhibition("VeltrixEtcdLost", ("VeltrixLeaseUnsure",)),
    Inhibition("VeltrixDiskFull", ("VeltrixDiskFills", "VeltrixAppendsFail"), ("instance",)),
    Inhibition("VeltrixDiskFull", ("VeltrixNothingAccepted",)),
    Inhibition("VeltrixPartitionFailed", ("VeltrixLag", "VeltrixOldestUndecided")),
)


def prometheus_file(
    targets: Iterable[Target],
    rules: str,
    alertmanagers: Sequence[str] = (),
    interval_s: int = SCRAPE_INTERVAL_S,
    **scrape_options: object,
) -> str:
    """`prometheus.yml`, with scrape targets, the rules file and the Alertmanagers."""
    document: dict[str, object] = {
        "global": {"scrape_interval": f"{interval_s}s", "evaluation_interval": f"{interval_s}s"},
        "rule_files": [rules],
    }
    if alertmanagers:
        document["alerting"] = {"alertmanagers": [{"static_configs": [{"targets": list(alertmanagers)}]}]}
    document["scrape_configs"] = [
        {
            "job_name": JOB,
            "metrics_path": "/metrics",
            "sample_limit": SAMPLES_MAX,
            **scrape_options,
            "static_configs": [
                {
                    "targets": [target.address],
                    "labels": {"service": target.service, "instance": target.instance},
                }
                for target in targets
            ],
        }
    ]
    return to_yaml(document)


def graphs_page(interval_s: int = 5) -> str:
    """Return a page that opens Prometheus's graphs, whose own URL is too long for a terminal.

    Debian's build has the graphs at a path of its own. A rate needs a window of several scrape intervals.
    """
    queries = [query.replace("[15s]", f"[{3 * interval_s}s]") for query in MAIN_QUERIES.values()]
    panels = {
        f"g{number}.{name}": value
        for number, query in enumerate(queries)
        for name, value in {"expr": query, "tab": 0, "range_input": "5m"}.items()
    }
    return f"""<script type="module">
        const path = (await fetch("/classic/graph")).ok ? "/classic/graph" : "/graph";
        location.replace(path + "?{urlencode(panels)}");
    </script>"""


def alertmanager_file(receivers: Sequence[object], *, critical: str, warning: str) -> str:
    """`alertmanager.yml`, with separate receivers for critical alerts and warnings."""
    return to_yaml(
        {
            "route": {
                "receiver": warning,
                "group_by": ["alertname", "service"],
                "group_wait": "15s",
                "group_interval": "2m",
                "repeat_interval": "4h",
                "routes": [
                    {
                        "matchers": ['severity = "critical"'],
                        "receiver": critical,
                        "repeat_interval": "30m",
                    }
                ],
            },
            "inhibit_rules": [rule.document() for rule in INHIBITIONS]
            + [
                {
                    # A critical alert about an error budget mutes the warning of the same name.
                    "source_matchers": ['severity = "critical"', 'alertname =~ "Veltrix.*BudgetBurns"'],
                    "target_matchers": ['severity = "warning"', 'alertname =~ "Veltrix.*BudgetBurns"'],
                    "equal": ["alertname"],
                }
            ],
            "receivers": list(receivers),
        }
    )
