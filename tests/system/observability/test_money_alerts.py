"""Payment faults fire alerts on a real Prometheus, and `top` and `doctor` report them."""

from __future__ import annotations

import asyncio
import json
from contextlib import closing
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from tests.support.e2e.running import ServerProcess
from tests.support.observability.prometheus_server import Prometheus, prometheus, until
from tests.support.observability.troubles import (
    BUYERS,
    FaultInjectingShop,
    FaultyStripe,
    plant_stalled_jobs,
    seconds_until_alerts,
)
from veltrix.cli.common.options import load_config
from veltrix.config import Config
from veltrix.lab.cluster.tools import Tools
from veltrix.observability.prometheus import Target
from veltrix.observability.rules.money import MONEY

SCRAPE_S = 5


@pytest.mark.slow
async def test_alerts_fire_for_each_payment_fault_but_not_for_normal_sales(
    tmp_path: Path, engine_tools: Tools
):
    """Refunds fail, webhooks are refused, the provider is down and jobs stall, with two HTTP processes."""
    platform = ServerProcess(tmp_path / "data")
    with closing(FaultyStripe(prompt=True)) as stripe:  # `prompt` sends webhooks immediately
        platform.settings = {"VELTRIX_PAYMENTS_STRIPE_URL": stripe.url, "VELTRIX_HTTP_PROCESSES": "2"}
        await platform.start()
        try:
            target = Target("embedded", "veltrix-1", urlsplit(platform.url).netloc)
            key = await platform.key()
            config = load_config(None, data=str(platform.directory)).config
            with prometheus(engine_tools, tmp_path, [target], SCRAPE_S) as monitoring:
                await asyncio.to_thread(
                    sell_then_inject_faults, platform.url, key, stripe, monitoring, config
                )
            _, top = await platform.run("top", "--once", "--json", platform.url)
            code, doctor = await platform.run("doctor", "--no-canary", "--url", platform.url)
        finally:
            await platform.stop()
    problems = " ".join(row["problem"] for row in json.loads(top)["problems"])
    for expected in (
        "Stripe does not answer",
        "job for",
        "payment for",
        f"unresolved: {BUYERS}",
        "were refused",
    ):
        assert expected in problems
    assert code == 1
    for expected in (
        "the provider does not answer",
        "job_0",
        "failed refunds of acme",
        "refused webhooks of acme",
    ):
        assert expected in doctor


def sell_then_inject_faults(
    url: str, key: str, stripe: FaultyStripe, monitoring: Prometheus, config: Config
) -> None:
    until(lambda: monitoring.query("veltrix_refunds_failed_total"), lambda: "the first scrape")
    with closing(FaultInjectingShop(url, key, stripe)) as shop:
        # Normal traffic includes two junk requests per buyer to the webhook URLs.
        shop.sell_normally()
        for query in (
            f'veltrix_provider_webhooks_total{{outcome="junk"}} == {2 * BUYERS}',
            'veltrix_journal_checks_total{outcome="balanced"} > 0',
        ):
            until(lambda query=query: monitoring.query(query), lambda query=query: query)
        assert [alert.name for alert in MONEY.rules if monitoring.query(alert.expr)] == []
        assert monitoring.query('ALERTS{alertstate="firing"}') == []
        fired_s = seconds_until_alerts(monitoring, shop.provoke_all(lambda: plant_stalled_jobs(config)))
        print(fired_s)  # noqa: T201 - the times in docs/operators/monitoring.md, with pytest -s
    assert monitoring.query(f"sum(veltrix_refunds_unresolved) == {BUYERS}")
    assert monitoring.query(f"veltrix_refunds_failed_total == {BUYERS}")
    assert monitoring.query(f'veltrix_provider_webhooks_total{{outcome="refused"}} == {BUYERS}')
    assert monitoring.alert("VeltrixJournalUnbalanced") == "inactive"
    # All queries of the money dashboard must work, with a rate interval of six scrapes.
    assert [
        problem for problem in monitoring.query_problems(6 * SCRAPE_S) if problem.startswith("veltrix-money")
    ] == []
