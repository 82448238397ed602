"""Prometheus alert test cases for payments, refunds, jobs and the accounting journal.

A `Case` lists the situation, the alert, the input series, the evaluation time and the expected alerts, if
any. Series use promtool's notation with 15 s steps, and `step_change` switches after an hour (240 steps).
"""

from __future__ import annotations

from tests.support.observability.alerting.cases import (
    CRITICAL,
    WARNING,
    Case,
    ExpectedAlert,
    flat,
    process_labels,
    rising,
    step_change,
)

FIRST_PROCESS, SECOND_PROCESS = process_labels("registration"), process_labels("registration", 2)
REQUESTS_OK = f'veltrix_provider_requests_total{{{FIRST_PROCESS}, provider="stripe", outcome="ok"}}'
REQUESTS_FAILED = f'veltrix_provider_requests_total{{{FIRST_PROCESS}, provider="stripe", outcome="failed"}}'
REFUNDS_FAILED = f"veltrix_refunds_failed_total{{{FIRST_PROCESS}}}"


def unresolved(age: str, process: str = FIRST_PROCESS) -> str:
    return f'veltrix_refunds_unresolved{{{process}, age="{age}"}}'


def oldest_due(kind: str, process: str = FIRST_PROCESS) -> str:
    return f'veltrix_oldest_due_seconds{{{process}, kind="{kind}"}}'


def webhooks(outcome: str) -> str:
    return f'veltrix_provider_webhooks_total{{{FIRST_PROCESS}, outcome="{outcome}"}}'


CASES = [
    Case(
        "every request has failed for four minutes",
        "VeltrixProviderFails",
        {REQUESTS_OK: "0+15x240 3600x100", REQUESTS_FAILED: "0x240 3+3x100"},
        "64m",
        [ExpectedAlert(CRITICAL | {"provider": "stripe"}, "100% of the requests to stripe fail.")],
    ),
    Case(
        "every request failed for a moment",
        "VeltrixProviderFails",
        {REQUESTS_OK: flat(5), REQUESTS_FAILED: step_change(0, 50)},
        "62m45s",
    ),
    Case("one request in a hundred fails", "VeltrixProviderFails", {REQUESTS_FAILED: rising(0.01)}, "60m"),
    Case(
        "two processes see the same payment",
        "VeltrixWorkStalled",
        {oldest_due("payment", process): "0x240 15+15x100" for process in (FIRST_PROCESS, SECOND_PROCESS)},
        "63m",
        [ExpectedAlert(WARNING | {"kind": "payment"}, "The oldest due payment has waited for 3m 0s.")],
    ),
    Case(
        "a backlog is not counted once for each process",
        "VeltrixWorkStalled",
        {oldest_due("job", process): flat(100) for process in (FIRST_PROCESS, SECOND_PROCESS)},
        "60m",
    ),
    Case(
        "ten refunds fail, and are retried at once",
        "VeltrixRefundsFail",
        {REFUNDS_FAILED: step_change(0, 10)},
        "61m",
        [ExpectedAlert(WARNING, "10 refunds failed within the hour.")],
    ),
    Case(
        "ten refunds failed just before a restart",
        "VeltrixRefundsFail",
        {unresolved("hour"): step_change(0, 10)},
        "61m",
        [ExpectedAlert(WARNING, "10 refunds failed within the hour.")],
    ),
    Case(
        "only two refunds fail, as for closed cards",
        "VeltrixRefundsFail",
        {REFUNDS_FAILED: step_change(0, 2)}
        | {unresolved("hour", process): step_change(0, 2) for process in (FIRST_PROCESS, SECOND_PROCESS)},
        "61m",
    ),
    Case(
        "an organizer ignores two failed refunds",
        "VeltrixRefundsUnresolved",
        {unresolved("older"): flat(2)},
        "10m",
        [ExpectedAlert(WARNING, "2 refunds failed more than three days ago, and are unresolved.")],
    ),
    Case("refunds failed yesterday", "VeltrixRefundsUnresolved", {unresolved("days"): flat(2)}, "10m"),
    Case(
        "the signing secret was changed",
        "VeltrixProviderWebhooksRefused",
        {webhooks("refused"): step_change(0, 10)},
        "61m",
        [ExpectedAlert(WARNING, "10 webhooks about payments were refused within 30 minutes.")],
    ),
    Case("strangers post junk", "VeltrixProviderWebhooksRefused", {webhooks("junk"): rising(10)}, "60m"),
    Case(
        "one registration does not add up",
        "VeltrixJournalUnbalanced",
        {f'veltrix_journal_checks_total{{{FIRST_PROCESS}, outcome="unbalanced"}}': step_change(0, 1)},
        "61m",
        [ExpectedAlert(CRITICAL, "1 checks of a registration failed within the hour.")],
    ),
    Case(
        "a reaction reads nothing for five minutes",
        "VeltrixReactionLag",
        {f'veltrix_reaction_lag_seconds{{{FIRST_PROCESS}, reaction="refunds"}}': "0x240 15+15x100"},
        "65m",
        [ExpectedAlert(WARNING | {"reaction": "refunds"}, "The reaction refunds is 5m 0s behind.")],
    ),
    Case(
        "a reaction lags briefly during a traffic peak",
        "VeltrixReactionLag",
        {f'veltrix_reaction_lag_seconds{{{FIRST_PROCESS}, reaction="refunds"}}': "0x240 15+15x11 0x100"},
        "63m",
    ),
    Case(
        "no rows are stored for five minutes",
        "VeltrixJournalLag",
        {f"veltrix_journal_lag_seconds{{{FIRST_PROCESS}}}": "0x240 15+15x100"},
        "65m",
        [ExpectedAlert(WARNING, "The stored journal has been behind for 5m 0s.")],
    ),
    Case(
        "the journal lags briefly during a traffic peak",
        "VeltrixJournalLag",
        {f"veltrix_journal_lag_seconds{{{FIRST_PROCESS}}}": "0x240 15+15x11 0x100"},
        "63m",
    ),
]
