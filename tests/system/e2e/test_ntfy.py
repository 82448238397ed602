"""Organizer tasks and operator alerts reach a real ntfy push server, even when mail is not set up."""

from __future__ import annotations

import asyncio
import json
import time
from contextlib import closing

import httpx
import pytest

from tests.support.e2e.running import ServerProcess, key_of, person
from tests.support.engines import answers_http, free_port, running
from tests.support.observability.prometheus_server import prometheus, until
from tests.support.observability.troubles import ALERT_TIMEOUT_S, FaultInjectingShop, FaultyStripe
from tests.support.programs import installed
from veltrix.observability.prometheus import Target


@pytest.fixture
def topic(tmp_path):
    """The URL of a topic on a local ntfy server."""
    program = installed("ntfy") / "bin/ntfy"
    config = tmp_path / "ntfy.yml"
    address = f"127.0.0.1:{free_port()}"
    config.write_text(f'listen-http: "{address}"\n')
    with running([str(program), "serve", "--config", str(config)], tmp_path / "log") as process:
        process.wait_until(lambda: answers_http(f"http://{address}/v1/health"), "ntfy")
        yield f"http://{address}/club"


@pytest.fixture
async def platform(tmp_path):
    started = ServerProcess(tmp_path / "data")
    started.settings["VELTRIX_WEBHOOKS_ALLOW_NETWORKS"] = "127.0.0.1/32"
    await started.start()
    yield started
    await started.stop()


async def test_a_subscriber_reads_the_tasks_and_a_test_message(platform, topic):
    """The push message links to the console and must not name the applicant."""
    key = await platform.key()
    applicant = person(1)
    event = await platform.open_event(key, title="Café @all", needs_approval=True)
    async with (
        platform.organizer(key) as api,
        platform.public() as public,
        httpx.AsyncClient(timeout=60) as subscriber,
    ):
        await public.post(
            f"/v1/events/{event}/registrations", json=applicant, headers={"idempotency-key": key_of(1)}
        )
        assert (await api.get("/v1/tasks")).json()["complete"]
        endpoint = (await api.post("/v1/endpoints", json={"url": topic, "format": "ntfy"})).json()["endpoint"]
        async with subscriber.stream("GET", f"{topic}/json?since=all") as stream:
            lines = (json.loads(line) async for line in stream.aiter_lines())
            messages = (line async for line in lines if line["event"] == "message")
            pushed = await anext(messages)
            await api.post(f"/v1/endpoints/{endpoint['id']}/ping")
            assert (await anext(messages))["message"].startswith("Veltrix ✓")
    text = pushed["message"]
    assert "Mail is not set up" in text and "1 application to answer\nCafé" in text
    assert f"/console/events/{event}/guests" in text and pushed["click"].endswith("/console")
    assert "@" not in text and applicant["contact"]["name"] not in text
    assert platform.errors == []


@pytest.mark.slow
async def test_an_expired_stripe_key_alerts_within_five_minutes(tmp_path, topic, engine_tools):
    """The test uses the production intervals, and expects the alert in both ntfy and Prometheus."""
    platform = ServerProcess(tmp_path / "data")

    def expire_and_wait(key, monitoring):
        with closing(FaultInjectingShop(platform.url, key, stripe)) as shop:
            stripe.secret, began_s = "rk_live_other", time.monotonic()
            shop.try_to_pay()
        for name, has_fired in (
            ("Prometheus", lambda: monitoring.query('ALERTS{alertstate="firing", kind="payments"}')),
            ("ntfy", lambda: "Stripe refuses the API key of acme" in next(pushed)),
        ):
            until(has_fired, lambda name=name: name, timeout_s=began_s + ALERT_TIMEOUT_S - time.monotonic())
            print(name, round(time.monotonic() - began_s))  # noqa: T201 - for docs/operators/monitoring.md

    with (
        closing(FaultyStripe(prompt=True)) as stripe,
        httpx.stream("GET", f"{topic}/json", timeout=ALERT_TIMEOUT_S, trust_env=False) as subscriber,
    ):
        pushed = subscriber.iter_lines()
        platform.settings = {
            "VELTRIX_PAYMENTS_STRIPE_URL": stripe.url,
            "VELTRIX_HTTP_PROCESSES": "2",
            "VELTRIX_ALERTS_CHAT_URL": topic,
            "VELTRIX_ALERTS_CHAT_FORMAT": "ntfy",
        }
        await platform.start()
        try:
            target = Target("embedded", "veltrix-1", platform.url.removeprefix("http://"))
            (tmp_path / "prometheus").mkdir()
            with prometheus(engine_tools, tmp_path / "prometheus", [target], interval_s=15) as monitoring:
                await asyncio.to_thread(expire_and_wait, await platform.key(), monitoring)
        finally:
            await platform.stop()
    assert topic not in "".join(platform.tail)
