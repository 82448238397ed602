"""A browser continues by itself once a web process has started, with and without HAProxy in front of it."""

from __future__ import annotations

from contextlib import ExitStack, asynccontextmanager

import httpx
import pytest

from tests.support.browser import browser
from tests.support.clock import HANG_TIMEOUT_S
from tests.support.deploy.proxies import lab_balancer
from tests.support.payments.shop import eventually
from tests.support.platform import running_platform
from tests.support.serving import served_app
from tests.support.site.ticket_form import registrations
from veltrix.app.operations_server import OperationsApp, State, Status
from veltrix.observability.metrics import Metrics

HEADING = "document.querySelector('h1')?.textContent"
IS_WAITING = f"{HEADING} === 'One moment, please'"
IS_LOADED = "document.readyState === 'complete'"

pytestmark = pytest.mark.parametrize("has_balancer", [False, True])


@asynccontextmanager
async def starting_process(directory, has_balancer):
    """Yield a client, and a function that sets the process's application, or None while it starts."""
    operations = OperationsApp(Status(), Metrics("1"))

    async def balancer_responds():
        return "server" not in (await client.get("/")).headers

    async def serve(app):
        operations.set_status(Status(State.RUNNING, api=app) if app else Status())
        if has_balancer and not app:
            await eventually(balancer_responds)

    async with served_app(operations) as server_url:
        with ExitStack() as stack:
            address = server_url.removeprefix("http://")
            url = stack.enter_context(lab_balancer(directory, [address])) if has_balancer else server_url
            async with httpx.AsyncClient(base_url=url, trust_env=False, timeout=HANG_TIMEOUT_S) as client:
                await serve(None)
                yield client, serve


async def test_a_page_an_order_and_a_form_continue_once_a_process_has_started(tmp_path, has_balancer):
    async with running_platform() as platform, starting_process(tmp_path, has_balancer) as (client, serve):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event()
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{client.base_url}/e/{event}?step=details")
            await tab.until(IS_WAITING)
            await serve(platform.service.app)
            await tab.until(f"Boolean(document.getElementById('line')) && {IS_LOADED}")

            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await serve(None)
            await tab.click("Buy now")
            await tab.until("document.body.innerText.includes('Trying again')")
            await serve(platform.service.app)
            await tab.until(f"{HEADING}?.includes('You’re going') && {IS_LOADED}")

            await tab.run("document.querySelector('a[data-dialog][href*=cancel]').click()")
            await tab.until("Boolean(document.querySelector('dialog[open] form'))")
            await serve(None)
            await tab.leave("document.querySelector('dialog[open] form').submit()")
            await tab.until(IS_WAITING)
            assert (await tab.violations(), await tab.off_screen()) == ([], [])
            await serve(platform.service.app)
            await tab.until("Boolean(document.querySelector('article[data-page]'))")
        assert [row["status"] for row in await registrations(platform, event)] == ["cancelled"]


async def test_the_form_of_another_site_is_not_repeated(tmp_path, has_balancer):
    async with starting_process(tmp_path, has_balancer) as (client, _):
        for site, is_repeated in (("same-origin", True), ("same-site", False), ("cross-site", False)):
            page = await client.post("/console", headers={"accept": "text/html", "sec-fetch-site": site})
            assert (page.status_code, page.headers["veltrix-waiting"]) == (503, "1")
            assert ("script-src" in page.headers["content-security-policy"]) is is_repeated
            assert ("refresh" in page.headers) is not is_repeated
