"""The load balancers of deployed hosts cache static files, and keep a visitor with one process."""

import asyncio
from collections import Counter
from contextlib import AsyncExitStack, asynccontextmanager

import httpx
import pytest
from starlette.responses import Response

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.deploy.proxies import host_balancers, lab_balancer, veltrix_server
from tests.support.e2e.running import until
from tests.support.load.browsers import served_shop

BROWSER_CODINGS = "gzip, deflate, br, zstd"
HEALTH_CHECKS = ("/readyz", "/time")
VISITORS = [f"192.0.2.{number}" for number in range(1, 61)]
WITHOUT_CHECKS = {"    default-server check .*": "", " track .*": ""}


class Process:
    """Responds with its name, and with the Cache-Control that the query names. `/held` waits for `resume`."""

    def __init__(self, name):
        self.name, self.paths, self.resume = name, Counter(), asyncio.Event()

    async def __call__(self, scope, receive, send):
        self.paths[scope["path"]] += 1
        if scope["path"] == "/held":
            await self.resume.wait()
        cache_control = httpx.QueryParams(scope["query_string"]).get("cache-control", "no-store")
        await Response(self.name, headers={"cache-control": cache_control})(scope, receive, send)


@asynccontextmanager
async def cluster(directory, stopped=""):
    """Yield three processes, a client, and the URLs of their hosts. No check notices a `stopped` one."""
    processes = [Process(name) for name in "abc"]
    async with AsyncExitStack() as stack:
        addresses = [
            "unix@stopped"
            if process.name == stopped
            else await stack.enter_async_context(veltrix_server(process))
            for process in processes
        ]
        urls = stack.enter_context(host_balancers(directory, addresses, WITHOUT_CHECKS))
        client = httpx.AsyncClient(
            headers={"accept-encoding": BROWSER_CODINGS}, timeout=HANG_TIMEOUT_S, trust_env=False
        )
        yield processes, await stack.enter_async_context(client), urls


async def process_of(client, url, visitor, method="GET"):
    return (await client.request(method, url, headers={"x-forwarded-for": visitor})).raise_for_status().text


@asynccontextmanager
async def shop_behind(balancer, directory):
    """Yield a recording shop whose URL is that of a load balancer."""
    async with served_shop() as shop, AsyncExitStack() as stack:
        addresses = [shop.url.removeprefix("http://")] * 3
        if balancer == "lab":
            shop.url = stack.enter_context(lab_balancer(directory, addresses))
        elif balancer == "hosts":
            shop.url = stack.enter_context(host_balancers(directory, addresses))[0]
        yield shop


@pytest.mark.parametrize(("balancer", "requests_per_buyer"), [("none", 8), ("lab", 4), ("hosts", 4)])
async def test_half_of_a_buyers_requests_end_at_the_balancer(tmp_path, balancer, requests_per_buyer):
    async with shop_behind(balancer, tmp_path) as shop:
        event = await shop.platform.open_event(pools=[{"key": "main", "capacity": 1000}])
        await shop.browse(1, event)
        shop.requests.clear()
        await shop.browse(5, event)
    paths = [request.path for request in shop.requests if request.path not in HEALTH_CHECKS]
    assert len(paths) == 5 * requests_per_buyer, paths


async def test_only_public_and_immutable_responses_are_cached(tmp_path):
    requests_by_header = {
        "public, max-age=31536000, immutable": 1,
        "public, max-age=60": 2,
        "private, max-age=60, immutable": 2,
        "max-age=60, immutable": 2,
        "no-cache": 2,
        "no-store": 2,
    }
    async with cluster(tmp_path) as (processes, client, (url, *_)):
        for header, requests in requests_by_header.items():
            before = sum(process.paths["/file.css"] for process in processes)
            for _ in range(2):
                await client.get(f"{url}/file.css", params={"cache-control": header})
            assert sum(process.paths["/file.css"] for process in processes) - before == requests, header


async def test_each_client_gets_the_coding_that_veltrix_would_send(tmp_path):
    """Whoever asks first, a browser gets Brotli, and a client without Accept-Encoding gets plain text."""
    codings = {"identity": None, "gzip": "gzip", BROWSER_CODINGS: "br", "br;q=0, gzip": "gzip", None: None}
    async with shop_behind("hosts", tmp_path) as shop, httpx.AsyncClient(trust_env=False) as client:
        url = shop.url + shop.platform.service.pages._files.environment.globals["asset"]("kit.css")
        del client.headers["accept-encoding"]
        bodies = set()
        for accepted, coding in [*codings.items()] * 2:
            response = await client.get(url, headers={"accept-encoding": accepted} if accepted else {})
            assert response.raise_for_status().headers.get("content-encoding") == coding, accepted
            bodies.add(response.text)
    assert len(bodies) == 1
    assert [request.headers.get("accept-encoding") for request in shop.requests].count(BROWSER_CODINGS) == 1


async def test_a_browser_that_asks_for_a_fresh_service_worker_gets_the_cached_one(tmp_path):
    headers = {"accept-encoding": BROWSER_CODINGS, "cache-control": "max-age=0"}
    async with shop_behind("hosts", tmp_path) as shop, httpx.AsyncClient(trust_env=False) as client:
        for _ in range(3):
            (await client.get(f"{shop.url}/r/worker.js", headers=headers)).raise_for_status()
    assert [request.path for request in shop.requests].count("/r/worker.js") == 1


async def test_every_host_sends_a_visitor_to_the_same_process(tmp_path):
    """That also holds if the visitor comes through another server of a CDN."""
    async with cluster(tmp_path) as (_, client, urls):
        chosen = Counter()
        for visitor in VISITORS:
            names = {await process_of(client, url, visitor) for url in urls}
            names.add(await process_of(client, f"{urls[0]}/e/event", visitor, "POST"))
            names.add(await process_of(client, urls[0], f"{visitor}, 198.51.100.1"))
            assert len(names) == 1
            chosen.update(names)
    assert len(chosen) == 3 and min(chosen.values()) >= 10


async def test_the_requests_of_one_busy_address_reach_all_processes(tmp_path):
    async with cluster(tmp_path) as (processes, client, (url, *_)):
        responses = asyncio.gather(*(client.get(f"{url}/held") for _ in range(60)))
        await until(lambda: sum(process.paths["/held"] for process in processes) == 60, "all requests")
        for process in processes:
            process.resume.set()
        await responses
    assert max(process.paths["/held"] for process in processes) <= 1.25 * 60 / 3 + 1


@pytest.mark.parametrize("stopped", ["a", "b"])
async def test_the_visitors_of_a_stopped_process_move_on_before_any_check_fails(tmp_path, stopped):
    async with cluster(tmp_path, stopped) as (_, client, (url, *_)):
        names = {await process_of(client, url, visitor) for visitor in VISITORS}
    assert names == set("abc") - {stopped}
