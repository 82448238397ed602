"""The shipped HAProxy and Caddy files tell Veltrix when a visitor leaves, and a sent order still counts."""

import asyncio
import json
from contextlib import ExitStack, asynccontextmanager, suppress
from functools import partial
from unittest.mock import patch

import httpx
import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.deploy.proxies import (
    caddy_command,
    compose_caddy_command,
    host_balancers,
    lab_balancer,
    veltrix_server,
)
from tests.support.e2e.running import key_of, until
from tests.support.engines import free_port, running
from tests.support.platform import POLL_S, fast_settings, order_body, running_platform
from veltrix.foundation.web.requests import CLIENT_CLOSED
from veltrix.services.registration import asgi

CADDY_COMMANDS = {
    "caddy": caddy_command,
    "compose": partial(compose_caddy_command, service="veltrix"),
    "compose cluster": partial(compose_caddy_command, service="registration"),
}
# The first host has no process of its own, so each request passes two load balancers.
ONLY_OTHER_HOSTS = {r"    server 127\.0\.0\.1 127\.0\.0\.1:\d+.*\n": "", r".*srv_is_up.*": ""}
BALANCERS = ["lab", "two hosts"]

behind_each_proxy = pytest.mark.parametrize("proxy", [*BALANCERS, *CADDY_COMMANDS])


def start_proxy(stack, proxy, directory, address):
    """Start a proxy in front of the server at `address`, and return its port."""
    if proxy == "lab":
        return httpx.URL(stack.enter_context(lab_balancer(directory, [address]))).port
    if proxy == "two hosts":
        urls = stack.enter_context(host_balancers(directory, [address] * 3, ONLY_OTHER_HOSTS))
        return httpx.URL(urls[0]).port
    port = free_port()

    def is_ready():
        with suppress(httpx.TransportError):
            return httpx.get(f"http://127.0.0.1:{port}/metrics", trust_env=False).status_code == 404

    command = CADDY_COMMANDS[proxy](directory, port, address)
    stack.enter_context(running(command, directory / "proxy.log")).wait_until(is_ready, "Caddy")
    return port


class Shop:
    """A platform with an event. It notes the requests for that event that have begun and ended."""

    def __init__(self, platform, event):
        self.platform, self.event, self.port = platform, event, 0
        self.intake = platform.service.foundation.submitter.gateway.intake
        self.begun, self.ended = [], []

    async def __call__(self, scope, receive, send):
        is_noted = self.event in scope["path"]
        self.begun += [scope] * is_noted
        await self.platform.service.app(scope, receive, send)
        self.ended += [scope] * is_noted

    async def send(self, request_line, headers="", body=""):
        """Send a request through the proxy, and return the connection's reader and writer."""
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
        head = f"{request_line} HTTP/1.1\r\nHost: 127.0.0.1\r\n{headers}Content-Length: {len(body)}\r\n"
        writer.write(f"{head}\r\n{body}".encode())
        return reader, writer

    async def send_order(self, number):
        headers = f"Content-Type: application/json\r\nIdempotency-Key: {key_of(number)}\r\n"
        body = json.dumps(order_body(f"Ada{number}"))
        return await self.send(f"POST /v1/events/{self.event}/registrations", headers, body)

    async def wait_for_orders(self, count):
        path = f"/v1/events/{self.event}/registrations"
        async with asyncio.timeout(HANG_TIMEOUT_S):
            while len((await self.platform.organizer.get(path)).json()["items"]) < count:  # noqa: ASYNC110 - no signal
                await asyncio.sleep(POLL_S)

    def queue_until_the_visitor_leaves(self):
        async def wait_to_be_read(_stage, route, _event):
            if "{event}" in route:
                await until(lambda: CLIENT_CLOSED in self.begun[0], "the closed connection")
            return True

        return patch.object(self.intake, "wait_to_be_read", wait_to_be_read)


@asynccontextmanager
async def shop_behind(proxy, directory):
    # A heartbeat would reveal a closed connection to any proxy.
    async with running_platform(fast_settings(stream_heartbeat_s=3600)) as platform:
        shop = Shop(platform, await platform.open_event(pools=[{"key": "main", "capacity": 99}]))
        async with veltrix_server(shop) as address:
            with ExitStack() as stack:
                shop.port = start_proxy(stack, proxy, directory, address)
                yield shop


@behind_each_proxy
async def test_a_queued_page_is_not_rendered_for_a_visitor_who_has_left(proxy, tmp_path, monkeypatch):
    monkeypatch.setattr(asgi, "_ABANDONED_AFTER_S", 0)
    async with shop_behind(proxy, tmp_path) as shop:
        with (
            shop.queue_until_the_visitor_leaves(),
            patch.object(shop.platform.service.app, "_meters") as meters,
        ):
            _, writer = await shop.send(f"GET /e/{shop.event}", "Accept: text/html\r\n")
            await until(lambda: shop.begun, "the request")
            writer.close()
            await until(lambda: shop.ended, "the end of the request")
    assert "/e/{event}" not in [call.args[0] for call in meters.answered.call_args_list]
    assert len(shop.begun) == 1


@behind_each_proxy
async def test_a_stream_arrives_unbuffered_and_is_closed_with_its_visitor(proxy, tmp_path):
    async with shop_behind(proxy, tmp_path) as shop, asyncio.timeout(HANG_TIMEOUT_S):
        reader, writer = await shop.send(f"GET /v1/events/{shop.event}/seats/stream")
        await reader.readuntil(b"data: ")
        writer.close()
        await until(lambda: CLIENT_CLOSED in shop.begun[0], "the closed connection")


@behind_each_proxy
async def test_a_queued_form_learns_that_its_visitor_has_left(proxy, tmp_path):
    """A form without an idempotency key would otherwise take effect twice after a second click."""
    async with shop_behind(proxy, tmp_path) as shop:
        with shop.queue_until_the_visitor_leaves():
            _, writer = await shop.send(f"POST /console/events/{shop.event}/picture", body="name=value")
            await until(lambda: shop.begun, "the request")
            writer.close()
            await until(lambda: shop.ended, "the end of the request")


@pytest.mark.parametrize("proxy", CADDY_COMMANDS)
async def test_a_queued_order_is_placed_although_caddy_aborts_its_request(proxy, tmp_path):
    is_queued = asyncio.Event()

    async def wait_for_turn(*_):
        is_queued.set()
        await until(lambda: CLIENT_CLOSED in shop.begun[0], "the closed connection")

    async with shop_behind(proxy, tmp_path) as shop:
        with patch.object(shop.intake, "wait_for_turn", wait_for_turn):
            _, writer = await shop.send_order(1)
            await asyncio.wait_for(is_queued.wait(), HANG_TIMEOUT_S)
            writer.close()
            await shop.wait_for_orders(1)


@pytest.mark.parametrize("proxy", BALANCERS)
async def test_orders_are_placed_although_their_visitors_leave_at_once(proxy, tmp_path):
    async with shop_behind(proxy, tmp_path) as shop:
        for number in range(20):
            _, writer = await shop.send_order(number)
            writer.close()
        await shop.wait_for_orders(20)
