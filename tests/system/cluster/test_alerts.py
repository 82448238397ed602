"""Tests that a cluster alerts the operator only once, even if the alerting process is replaced.

One registration (HTTP) process at a time checks for problems, and sends a heartbeat to the fake chat server
after each check. Stopping the processing service leaves requests undecided, which raises an alert about their
log partition.
"""

import pytest

from tests.support.cluster.running import open_event, register
from tests.support.e2e.running import until
from tests.support.observability.chat import Chat
from tests.support.serving import served_app

SHORT_INTERVAL_PATCH = "from veltrix.domain import limits; limits.ALERT_INTERVAL_S = 0.3"
ALERT_KEYWORD = "partition"


@pytest.mark.slow
async def test_successor_does_not_repeat_an_alert_but_reports_its_resolution(cluster, tmp_path):
    """The process that reported the processing outage exits before the outage ends."""
    (tmp_path / "sitecustomize.py").write_text(SHORT_INTERVAL_PATCH)
    chat = Chat()

    async def wait_for_alert_checks():
        target = chat.heartbeats + 10
        await until(lambda: chat.heartbeats >= target, "more heartbeats")

    async with served_app(chat) as url:
        settings = {
            "VELTRIX_ALERTS_CHAT_URL": url,
            "VELTRIX_ALERTS_HEARTBEAT_URL": url,
            "PYTHONPATH": str(tmp_path),
        }
        first, processing, _ = await cluster.start("registration", "processing", "ticker", **settings)
        await wait_for_alert_checks()
        (second,) = await cluster.start("registration", **settings)
        event = await open_event(first.base_url, await cluster.key())
        await processing.end()
        for number, process in enumerate((second, first)):
            await register(process.base_url, event, [number], wait_s=0)
        await until(lambda: chat.statuses_mentioning(ALERT_KEYWORD), "the alert")
        await wait_for_alert_checks()
        assert await first.end() == 0
        await wait_for_alert_checks()
        assert chat.statuses_mentioning(ALERT_KEYWORD) == ["Problem"]
        await cluster.start("processing")
        await until(
            lambda: chat.statuses_mentioning(ALERT_KEYWORD) == ["Problem", "Resolved"], "the resolution"
        )
