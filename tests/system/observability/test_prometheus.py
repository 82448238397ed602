"""A real Prometheus scrapes a real platform and evaluates every dashboard query and alert rule."""

from __future__ import annotations

import asyncio
import http.client
import http.server
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path
from urllib.parse import urlsplit

import httpx
import pytest
from prometheus_client.parser import text_string_to_metric_families

from tests.support.e2e.running import ServerProcess, key_of, person
from tests.support.observability.prometheus_server import Prometheus, prometheus, until
from veltrix.lab.cluster.tools import Tools
from veltrix.observability import catalogue
from veltrix.observability.metrics import Metrics
from veltrix.observability.prometheus import Target

RATE_WINDOW_S = 10
METRIC_GROUPS = frozenset().union(*catalogue.GROUPS_BY_SERVICE.values()) | catalogue.EMBEDDED_GROUPS
# Metrics that may be missing: no mail or webhook has had to wait, and a single server holds no lease.
ABSENT_METRICS = {"veltrix_notices_waiting", "veltrix_lease_margin_seconds"}


async def register_in_loop(platform: ServerProcess, event: str, numbers: Iterator[int]) -> None:
    """Register people until the task is cancelled or a request fails."""
    with suppress(httpx.HTTPError):
        async with platform.public() as client:
            for number in numbers:
                headers = {"Idempotency-Key": key_of(number)}
                await client.post(f"/v1/events/{event}/registrations", json=person(number), headers=headers)


@pytest.mark.slow
async def test_all_queries_return_data_under_load_and_a_stop_raises_an_alert(
    tmp_path: Path, engine_tools: Tools
):
    platform = ServerProcess(tmp_path / "data")
    await platform.start()
    target = Target("embedded", "veltrix-1", urlsplit(platform.url).netloc)
    try:
        with prometheus(engine_tools, tmp_path, [target]) as monitoring:
            event = await platform.open_event(await platform.key())
            numbers = count()
            load = [asyncio.create_task(register_in_loop(platform, event, numbers)) for _ in range(4)]
            await asyncio.to_thread(assert_healthy_under_load, monitoring)
            await platform.stop()
            for task in load:
                task.cancel()
            await asyncio.gather(*load, return_exceptions=True)
            await asyncio.to_thread(assert_reported_down, monitoring)
    finally:
        if platform.process is not None and platform.process.returncode is None:
            await platform.stop()


def assert_healthy_under_load(monitoring: Prometheus) -> None:
    """Wait until all queries return data (rates need two scrapes), and assert that no alert fires."""
    until(
        lambda: not monitoring.query_problems(RATE_WINDOW_S),
        lambda: "\n".join(monitoring.query_problems(RATE_WINDOW_S)),
    )
    assert monitoring.failing_rules() == {}
    assert set(monitoring.missing_metrics(METRIC_GROUPS)) <= ABSENT_METRICS
    assert [name for name, rule in monitoring.rules().items() if rule.get("state") == "firing"] == []


def assert_reported_down(monitoring: Prometheus) -> None:
    until(
        lambda: monitoring.alert("VeltrixServiceGone") == "pending",
        lambda: str(monitoring.targets()),
    )
    assert monitoring.targets() == {"veltrix-1": "down"}


async def test_a_scrape_during_shutdown_is_whole_or_refused(tmp_path: Path):
    platform = ServerProcess(tmp_path / "data")
    await platform.start()
    event = await platform.open_event(await platform.key())
    numbers = count()
    load = [asyncio.create_task(register_in_loop(platform, event, numbers)) for _ in range(4)]
    first_page_received, server_stopped = threading.Event(), threading.Event()
    pages: list[bytes] = []
    refusals: list[str] = []
    scraping = asyncio.create_task(
        asyncio.to_thread(
            scrape, urlsplit(platform.url).netloc, first_page_received, server_stopped, pages, refusals
        )
    )
    await asyncio.to_thread(first_page_received.wait, 30)
    assert await platform.stop() == 0
    server_stopped.set()
    await scraping
    for task in load:
        task.cancel()
    await asyncio.gather(*load, return_exceptions=True)
    for page in pages:
        names = {family.name for family in text_string_to_metric_families(page.decode())}
        assert {"veltrix_http_requests", "veltrix_build_info"} <= names
    assert refusals


def scrape(
    address: str,
    first_page_received: threading.Event,
    server_stopped: threading.Event,
    pages: list[bytes],
    refusals: list[str],
) -> None:
    """Scrape on new connections until `server_stopped` is set and a request has been refused."""
    while not (server_stopped.is_set() and refusals):
        connection = http.client.HTTPConnection(address, timeout=10)
        try:
            connection.request("GET", "/metrics")
            response = connection.getresponse()
            page = response.read()  # raises IncompleteRead if the body is truncated
            assert response.status == 200
            pages.append(page)
            first_page_received.set()
        except OSError as error:
            refusals.append(str(error))
        except http.client.BadStatusLine as error:  # closed before a byte was sent
            refusals.append(str(error))
        finally:
            connection.close()


@contextmanager
def serve_metrics(metrics: Metrics) -> Iterator[str]:
    """Serve these metrics over HTTP, and yield "host:port"."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            body, content_type = metrics.page(self.headers.get("Accept", ""))
            self.send_response(200)
            self.send_header("Content-Type", content_type)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            """Suppress request logging."""

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    try:
        yield f"127.0.0.1:{server.server_address[1]}"
    finally:
        server.shutdown()
        thread.join()
        server.server_close()


def test_label_value_with_newlines_and_quotes_is_escaped(tmp_path: Path, engine_tools: Tools):
    hostile = 'one\nveltrix_forged_total 1\n"two" \\ {three="four"}'
    metrics = Metrics()
    metrics.request_rejected(hostile)
    with (
        serve_metrics(metrics) as address,
        prometheus(engine_tools, tmp_path, [Target("registration", "registration-1", address)]) as monitoring,
    ):
        until(
            lambda: monitoring.query("veltrix_http_turned_away_total > 0"), lambda: str(monitoring.targets())
        )
        (series,) = monitoring.query("veltrix_http_turned_away_total > 0")
        assert series["metric"]["reason"] == hostile
        assert monitoring.query("veltrix_forged_total") == []
        assert monitoring.targets() == {"registration-1": "up"}
