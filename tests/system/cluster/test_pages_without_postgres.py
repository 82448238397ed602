"""Tests that visitors can still order while a cluster's PostgreSQL is killed or paused.

Event pages come from a cache that is filled in the background. Orders wait in Kafka, and the visitor sees a
waiting page (`/d/…`) until the database is back. The `console` fixture runs `veltrix cluster` commands.
"""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys

import httpx
import pytest

from tests.support.cluster.running import open_event
from tests.support.platform import new_idempotency_key
from veltrix.lab.browsers.pages import Result, read_page
from veltrix.lab.cluster.local import LocalCluster
from veltrix.pages.site.event.preloading import PRELOAD_PAUSE_S

pytestmark = pytest.mark.slow


def new_api_key(config):
    command = [
        sys.executable,
        "-m",
        "veltrix",
        "key",
        "create",
        "-c",
        config,
        "--organizer",
        "acme",
        "--json",
    ]
    return json.loads(subprocess.check_output(command))["key"]


async def submit_order(client, event, name):
    """Order without JavaScript, and return the redirect's path."""
    page = (await client.get(f"/e/{event}?step=details")).raise_for_status()
    form = read_page(page.content, b"").form
    response = await client.post(
        form.action, data={**form.values, "name": name, "email": f"{name}@example.org"}
    )
    assert response.status_code == 303, response.text
    return response.headers["location"]


async def wait_for_ticket_page(client, path):
    """Reload until the ticket appears, and return its path. Fails at an error page."""
    while True:
        page = await client.get(path, follow_redirects=True)
        assert page.status_code == 200 or "veltrix-waiting" in page.headers, page.text
        if read_page(page.content, b"").result is Result.TICKET:
            return page.url.path
        await asyncio.sleep(0.5)


async def test_visitors_order_and_wait_while_postgres_is_down(console, engine_tools):
    """The event's page was never requested before the outage.

    An earlier order shows a waiting page, and its cancellation completes when PostgreSQL is back.
    """
    assert console.run("up", "--no-watch").returncode == 0
    cluster = LocalCluster.open(console.directory, engine_tools)
    postgres = cluster.plan.nodes_matching("postgres")
    url = f"http://{cluster.plan.nodes_matching('registration')[0].endpoint('http')}"
    key = new_api_key(console.directory / "veltrix.toml")
    faults = {"dead": (cluster.kill, cluster.start), "frozen": (cluster.pause, cluster.resume)}
    async with httpx.AsyncClient(base_url=url, trust_env=False, timeout=90) as client:
        other_event = await open_event(url, key)
        for name, (start_outage, end_outage) in faults.items():
            event = await open_event(url, key, name)
            earlier_order_path = await wait_for_ticket_page(
                client, await submit_order(client, other_event, f"before-{name}")
            )
            await asyncio.sleep(5 * PRELOAD_PAUSE_S)  # polling would itself fill the cache
            start_outage(postgres)
            assert f"/e/acme/{name}" in (await client.get("/e/acme")).text
            waiting_path = await submit_order(client, event, name)
            assert waiting_path.startswith("/d/")
            assert "veltrix-waiting" in (await client.get(earlier_order_path)).headers
            fields = {"key": new_idempotency_key(), "sure": "yes"}
            cancellation = asyncio.create_task(client.post(f"{earlier_order_path}/cancel", data=fields))
            assert (await client.get(waiting_path)).status_code == 200
            end_outage(postgres)
            await wait_for_ticket_page(client, waiting_path)
            assert (await cancellation).headers["location"].endswith("done=cancel")
