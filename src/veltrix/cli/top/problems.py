"""Collects the current problems for `veltrix top`, from each process and from their combined metrics.

Problems are ongoing conditions that a single scrape reveals, whereas the incidents in `view.py` are changes
between two scrapes.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from veltrix.cli.top.money import money_figures, money_problems
from veltrix.cli.top.scraping import Scrape
from veltrix.observability.diagnosis import Diagnosis, collect_diagnoses, format_partitions

MAX_LAG_S: Final = 10.0
_CERTIFICATE_WARNING_DAYS: Final = 3
"""A certificate is reported when it expires in fewer days than this."""
_DAY_S: Final = 24 * 3600
_BROKERS_NEEDED: Final = 2
"""The number of Kafka brokers that must run for appends to succeed."""


def problems(scrapes: Sequence[Scrape], partitions: Sequence[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return all current problems, each with the processes that report it."""
    rows: dict[tuple[str, str], dict[str, Any]] = {}
    reports = [(diagnosis, [scrape.name]) for scrape in scrapes for diagnosis in _process_problems(scrape)]
    cluster_wide = (
        *_unreachable_brokers(scrapes),
        *_lagging_partitions(partitions),
        *_failing_targets(scrapes),
        *_expiring_certificates(scrapes),
        *money_problems(money_figures(scrapes)),
    )
    reports += [(diagnosis, []) for diagnosis in cluster_wide]
    for diagnosis, reporters in reports:
        # The key omits the problem's text, because processes describe the same outage differently.
        key = diagnosis.subject, diagnosis.remedy
        if key not in rows:
            rows[key] = {"problem": diagnosis.problem, "remedy": diagnosis.remedy, "processes": []}
        for reporter in reporters:
            if reporter not in rows[key]["processes"]:
                rows[key]["processes"].append(reporter)
    return list(rows.values())


def _process_problems(scrape: Scrape) -> list[Diagnosis]:
    """Return a process's problems from `/readyz`, or from its metrics if `/readyz` has no such list."""
    if scrape.error:
        return [
            Diagnosis("gone", f"the process does not answer: {scrape.error}", "start it, and read its log")
        ]
    if scrape.problems is not None:
        return scrape.problems
    return collect_diagnoses(
        {check: bool(passes) for check, passes in scrape.sum_by("veltrix_ready", "check").items()}
    )


def _unreachable_brokers(scrapes: Sequence[Scrape]) -> Iterator[Diagnosis]:
    """Report Kafka brokers to which no process is connected."""
    connected: dict[str, bool] = {}
    for scrape in scrapes:
        for labels, up in scrape.samples.get("veltrix_kafka_broker_up", {}).items():
            broker = dict(labels).get("broker", "")
            connected[broker] = connected.get(broker, False) or bool(up)
    down = sorted(broker for broker, up in connected.items() if not up)
    if not down:
        return
    subject = (
        f"broker{'s' if len(down) > 1 else ''} {', '.join(down)} of Kafka ({len(down)} of {len(connected)})"
    )
    if len(connected) - len(down) < _BROKERS_NEEDED:
        yield Diagnosis("brokers", f"{subject} gone: nothing can be appended", "start brokers until two run")
    else:
        yield Diagnosis("brokers", f"{subject} gone: one more, and requests get 503", "start it again")


def _failing_targets(scrapes: Sequence[Scrape]) -> Iterator[Diagnosis]:
    """Report mail servers and webhook endpoints whose circuit breaker is open."""
    failing = max((scrape.sum("veltrix_notice_targets", state="open") for scrape in scrapes), default=0)
    if failing:
        yield Diagnosis(
            "breakers",
            f"the mail server or a webhook endpoint keeps failing ({failing:.0f} in all): its notices wait",
            "repair it: breaker_opened in the log of notification has its last answer",
        )


def _expiring_certificates(scrapes: Sequence[Scrape]) -> Iterator[Diagnosis]:
    """Report certificates that have expired, or expire within a few days."""
    expiries: dict[str, float] = {}
    for scrape in scrapes:
        for setting, expires_s in scrape.sum_by(
            "veltrix_certificate_not_after_timestamp_seconds", "setting"
        ).items():
            expiries[setting] = min(expires_s, expiries.get(setting, expires_s))
    for setting, expires_s in expiries.items():
        days = (expires_s - time.time()) / _DAY_S
        if days < _CERTIFICATE_WARNING_DAYS:
            state = f"ends in {days:.0f} days" if days > 0 else "has expired: connections fail"
            yield Diagnosis(
                "certificates",
                f"the certificate in {setting} {state}",
                "renew it, and restart the processes one after the other",
            )


def _lagging_partitions(partitions: Sequence[Mapping[str, Any]]) -> Iterator[Diagnosis]:
    """Report log partitions whose oldest unprocessed ("undecided") command has waited `MAX_LAG_S` or more."""
    late = [row for row in partitions if row["oldest_s"] >= MAX_LAG_S]
    if not late:
        return
    oldest_s = max(row["oldest_s"] for row in late)
    waiting = sum(row["undecided"] for row in late)
    partition_names = format_partitions(sorted(int(row["partition"]) for row in late))
    yield Diagnosis(
        "undecided",
        f"{partition_names}: {waiting:,.0f} commands wait for a decision, one of them for {oldest_s:,.0f} s",
        "start processing; if it runs, read its log for partition_interrupted and partition_stopped",
    )
