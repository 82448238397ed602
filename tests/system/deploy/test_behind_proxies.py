"""Veltrix behind the example nginx and Caddy configurations: outages, forwarded addresses and large
bodies.
"""

import asyncio
from contextlib import suppress

import httpx
import pytest

from tests.support.browser import browser
from tests.support.clock import HANG_TIMEOUT_S
from tests.support.console.browsing import running_console
from tests.support.console.door_page import scan, wait_on_page
from tests.support.deploy.nginx import nginx
from tests.support.deploy.proxies import caddy_command
from tests.support.e2e.running import until
from tests.support.engines import free_port, running
from tests.support.platform import order_body
from tests.support.serving import served_app
from veltrix.domain import limits
from veltrix.formats.texts import texts
from veltrix.foundation.web.rate_limits import forwarded_for

MIB = 2**20
TICKETS_SAVED_OFFLINE = "document.querySelector('article').dataset.kept"
CHECK_IN_PAGE_SAVED_OFFLINE = "document.querySelector('[data-door]').dataset.kept"
ENTRY_REFUSED = "no"


@pytest.fixture(params=[nginx, caddy_command])
def proxy(request, tmp_path):
    """The URL of a running proxy, and the backend port that it forwards to."""
    port, backend_port = free_port(), free_port()
    url = f"http://127.0.0.1:{port}"

    def is_ready():
        """The proxy hides `/metrics`, so it answers this path even without a backend."""
        with suppress(httpx.TransportError):
            return httpx.get(f"{url}/metrics", trust_env=False, timeout=HANG_TIMEOUT_S).status_code == 404

    with running(
        request.param(tmp_path, port, f"127.0.0.1:{backend_port}"), tmp_path / "proxy.log"
    ) as process:
        process.wait_until(is_ready, "the proxy")
        yield url, backend_port


@pytest.mark.alike
async def test_the_door_and_tickets_open_while_veltrix_is_down(proxy, tmp_path):
    """The proxy's error page must not replace pages saved for offline use. The check-in syncs afterwards."""
    (url, backend_port), labels = proxy, texts("en", "console")["door"]
    async with running_console() as (platform, *_):
        event = await platform.open_event()
        order = (await platform.register(event, order_body("Ada"))).json()
        code = order["registration"]["seats"][0]["ticket"]
        helper_url = (await platform.organizer.post(f"/v1/events/{event}/doors")).json()["url"]
        with browser(tmp_path) as tab:
            await tab.emulate(width=390, dark=False, language="en")
            async with served_app(platform.service.app, backend_port):
                await tab.open(f"{url}/r/{order['link']}")
                await wait_on_page(tab, TICKETS_SAVED_OFFLINE)
                await tab.open(url + helper_url[helper_url.index("/door/") :])
                await tab.fill({labels["your_name"]: "Tom"})
                await tab.follow(labels["join_button"])
                await wait_on_page(tab, CHECK_IN_PAGE_SAVED_OFFLINE)
            await tab.open(f"{url}/r/{order['link']}")
            assert code in await tab.run("document.body.textContent")
            for _ in range(2):  # the second visit shows that the first left the saved page intact
                await tab.open(f"{url}/door/{event}")
                await wait_on_page(tab, CHECK_IN_PAGE_SAVED_OFFLINE)
            result_kind, text = await scan(tab, code)
            assert result_kind != ENTRY_REFUSED and "Ada" in text
            async with served_app(platform.service.app, backend_port):
                await tab.open(f"{url}/door/{event}")
                path = f"/v1/registrations/{order['registration']['id']}"
                while True:
                    (ticket,) = (await platform.organizer.get(path)).json()["registration"]["seats"]
                    if ticket.get("checked_in_at"):
                        break
                    await asyncio.sleep(0.1)


class RecordingApp:
    """An application that notes the forwarded addresses and the body's size of the last request."""

    hops, size = (), 0

    async def __call__(self, scope, receive, send):
        self.hops, self.size, message = forwarded_for(dict(scope["headers"])), 0, {"more_body": True}
        while message.get("more_body"):
            message = await receive()
            self.size += len(message.get("body", b""))
        await send({"type": "http.response.start", "status": 204})
        await send({"type": "http.response.body"})


async def test_the_address_that_a_cdn_forwards_reaches_veltrix(proxy):
    """The proxy appends its peer's address, and leaves it to `http.trusted_proxies` whether to trust it."""
    (url, backend_port), app = proxy, RecordingApp()
    transport = httpx.AsyncHTTPTransport(local_address="127.0.0.2")
    async with served_app(app, backend_port), httpx.AsyncClient(transport=transport) as cdn:
        await cdn.post(url)
        assert app.hops == ["127.0.0.2"]
        await cdn.post(url, headers={"x-forwarded-for": "192.0.2.7", "forwarded": "for=192.0.2.8"})
        assert app.hops == ["192.0.2.7", "127.0.0.2"]


async def test_bodies_are_streamed_and_limited(proxy):
    """The largest upload passes, and its beginning arrives before its end is sent."""
    (url, backend_port), app = proxy, RecordingApp()
    largest_mib = max(limits.IMPORT_MAX_BYTES, limits.IMAGE_MAX_BYTES) // MIB

    async def body(mib):
        yield bytes(limits.BODY_MAX_BYTES)
        await until(lambda: app.size, "the beginning of the body")
        for _ in range(mib):
            yield bytes(MIB)

    async with served_app(app, backend_port), httpx.AsyncClient(trust_env=False, timeout=60) as client:
        assert (await client.post(url, content=body(largest_mib))).status_code == 204
        # The proxies allow 1 MiB more than the largest upload, so 8 MiB more is well over their limit.
        with suppress(httpx.TransportError):  # the proxy may close the connection first
            assert (await client.post(url, content=body(largest_mib + 8))).status_code == 413
        assert app.size <= (largest_mib + 1) * MIB
