"""Caching with the example nginx configuration: only orders and personal pages should reach Veltrix."""

import asyncio
import time
from contextlib import asynccontextmanager

import httpx

from tests.support.browser import browser
from tests.support.clock import HANG_TIMEOUT_S
from tests.support.deploy.nginx import nginx
from tests.support.draws import open_draw
from tests.support.engines import free_port, running
from tests.support.platform import EVENT, fast_settings, running_platform, until
from tests.support.series.date_changes import create_rebookable_series
from tests.support.serving import served_app
from tests.support.site.outline import Outline
from tests.support.site.ticket_form import registrations
from veltrix.domain import limits
from veltrix.formats.texts import STANDARD_LANGUAGES


@asynccontextmanager
async def behind_nginx(directory, monkeypatch):
    """Yield a platform, a client of its proxy, and the list of requests that reached the platform."""
    monkeypatch.setattr(limits, "PAGE_SHARED_S", 600)
    port = free_port()
    backend_requests = []

    async def app(scope, receive, send):
        backend_requests.append(f"{scope['method']} {scope['path']}?{scope['query_string'].decode()}")
        await platform.service.app(scope, receive, send)

    url = f"http://127.0.0.1:{port}"
    async with running_platform(fast_settings(base_url=url)) as platform, served_app(app) as backend:
        with running(nginx(directory, port, backend.removeprefix("http://")), directory / "log") as proxy:
            async with httpx.AsyncClient(base_url=url, trust_env=False, timeout=60) as client:
                await asyncio.to_thread(proxy.wait_until, lambda: _is_ready(url), "nginx")
                backend_requests.clear()
                yield platform, client, backend_requests


def _is_ready(url):
    try:
        return httpx.get(f"{url}/livez", trust_env=False).status_code == 200
    except httpx.TransportError:
        return False


async def test_cache_ignores_cookies_tracking_parameters_and_language_weights(tmp_path, monkeypatch):
    async with behind_nginx(tmp_path, monkeypatch) as (platform, client, backend_requests):
        event = await platform.open_event()
        paths = ["/?", "/e/acme?", f"/e/{event}?", f"/e/{event}?step=details&js=1&", f"/seats/{event}?"]
        paths += [f"/embed/{event}?"]
        visits = [
            client.get(
                f"{path}utm_source={number}&fbclid={number}",
                headers={"cookie": f"seen={number}", "accept-language": f"de-DE,de;q=0.9,en;q=0.{number}"},
            )
            for path in paths
            for number in range(1, 9)
        ]
        assert {response.status_code for response in await asyncio.gather(*visits)} == {200}
        assert len(backend_requests) == len(paths), backend_requests


async def test_each_buyer_keeps_their_own_source_on_shared_pages(tmp_path, monkeypatch):
    """The first visitor fills the cache. Without JavaScript, only `ref` reaches the order."""
    visits = [
        ("Ada", True, "/e/acme?utm_source=Spring+News&utm_medium=mail", "spring-news"),
        ("Bob", True, "/e/acme", None),
        ("Cy", True, "/e/{event}?utm_source=forum", "forum"),
        ("Di", False, "/e/acme?ref=poster&utm_source=forum", "poster"),
        ("Eve", False, "/e/{event}?utm_source=forum", None),
        ("Flo", True, "/e/{event}?step=details&js=1&utm_source=radio", "radio"),
    ]
    async with behind_nginx(tmp_path, monkeypatch) as (platform, client, backend_requests):
        event = await platform.open_event(title="Gala", pools=[{"key": "main", "capacity": 900}])
        for name, scripts, path, _ in visits:
            with browser(tmp_path) as tab:
                await tab.emulate(width=390, dark=False, language="en")
                await tab.allow_scripts(scripts)
                await tab.open(f"{client.base_url}{path.format(event=event)}")
                if path.startswith("/e/acme"):
                    await tab.follow("Gala")
                if "step=details" not in path:
                    await tab.run("document.querySelector('.stepper input').value = 1")
                    await tab.follow("Continue")
                assert await tab.run("document.cookie") == ""
                await tab.fill({"Name": name, "E-mail": f"{name.lower()}@example.org"})
                await tab.follow("Buy now")
                assert tab.errors == []
        orders = await registrations(platform, event)
        assert [order.get("referral") for order in orders] == [referral for *_, referral in visits]
        assert "GET /e/acme?" not in backend_requests  # Bob got the page that Ada had requested


async def test_utm_source_reaches_a_booking_of_several_dates(tmp_path, monkeypatch):
    async with behind_nginx(tmp_path, monkeypatch) as (platform, client, _):
        series, events = await create_rebookable_series(platform)
        with browser(tmp_path) as tab:
            await tab.emulate(width=390, dark=False, language="en")
            await tab.open(f"{client.base_url}/e/acme/{series}?utm_source=forum")
            await tab.leave("""document.querySelector("a[href*='/dates']").click()""")
            await tab.leave("""document.querySelector("a[href*='all=1']").click()""")
            await tab.follow("Continue")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await tab.leave("document.getElementById('order').click()")
        for event in events:
            assert [order["referral"] for order in await registrations(platform, event)] == ["forum"]


async def test_the_files_of_a_draw_are_fetched_once(tmp_path, monkeypatch):
    """The 404 for the entry list before the draw closes must not be cached."""
    async with behind_nginx(tmp_path, monkeypatch) as (platform, client, backend_requests):
        draw = await open_draw(platform)
        await draw.enter()
        paths = [f"/v1/events/{draw.event}/draw", f"/v1/events/{draw.event}/draw/entries"]
        assert (await client.get(paths[1])).status_code == 404
        await draw.close()
        backend_requests.clear()
        visits = [
            client.get(path, headers={"accept-language": tag}) for path in paths for tag in STANDARD_LANGUAGES
        ]
        assert {response.status_code for response in await asyncio.gather(*visits)} == {200}
        assert len(backend_requests) == len(paths), backend_requests


async def test_proxy_serves_the_time_without_asking_the_backend(tmp_path, monkeypatch):
    async with behind_nginx(tmp_path, monkeypatch) as (_, client, backend_requests):
        before_ms = time.time_ns() // 10**6
        response = await client.get("/time")
        assert before_ms <= response.json()["now_ms"] <= time.time_ns() // 10**6
        assert response.headers["cache-control"] == "no-store"
        assert backend_requests == []


async def test_languages_and_content_encodings_are_cached_separately(tmp_path, monkeypatch):
    """A language hidden in a tracking parameter does not reach the next visitor."""
    async with behind_nginx(tmp_path, monkeypatch) as (platform, client, _):
        path = f"/e/{await platform.open_event()}"
        await client.get(f"{path}?utm_source=x?lang=de", headers={"accept-language": "en"})
        for language in 2 * STANDARD_LANGUAGES:
            for accepted in (language, f"pl-DE,uk;q=0.9,ru;q=0.8,{language};q=0.5"):
                page = await client.get(path, headers={"accept-language": accepted})
                assert page.headers["content-language"] == language, accepted
        assert (await client.get(f"{path}?lang=fr&gclid=1")).headers["content-language"] == "fr"
        for accepted, coding in (("gzip, br", "br"), ("gzip, br;q=0", "gzip"), ("identity", None)):
            page = await client.get(path, headers={"accept-encoding": accepted})
            assert page.headers.get("content-encoding") == coding


async def test_personal_pages_are_never_cached(tmp_path, monkeypatch):
    """Personal pages are those with an access code, a preview token or an idempotency key."""
    async with behind_nginx(tmp_path, monkeypatch) as (platform, client, backend_requests):
        event = await platform.open_event(access_codes=[{"code": "HALF", "discount": {"percent": 50}}])
        draft = (await platform.organizer.post("/v1/events", json=EVENT | {"slug": "draft"})).json()["id"]
        preview = (await platform.organizer.post(f"/v1/events/{draft}/preview")).json()["url"]
        paths = [f"/e/{event}?code=half", f"/e/{event}?%63ode=half", preview, f"/e/{event}?step=details"]
        pages = [await client.get(path) for path in paths for _ in range(2)]
        assert ({page.status_code for page in pages}, len(backend_requests)) == ({200}, len(pages))
        assert len({Outline(page.text).hidden["key"] for page in pages[-2:]}) == 2


async def test_buyers_of_one_cached_form_get_their_own_orders(tmp_path, monkeypatch):
    """Two buyers have JavaScript and one does not. The second is served from the cache until ordering."""
    async with behind_nginx(tmp_path, monkeypatch) as (platform, client, backend_requests):
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        before_order = {}
        for name, scripts in (("Ada", True), ("Bob", True), ("Eve", False)):
            backend_requests.clear()
            with browser(tmp_path) as tab:
                await tab.emulate(width=390, dark=False, language="en")
                await tab.allow_scripts(scripts)
                await tab.open(f"{client.base_url}/e/{event}")
                await tab.run("document.querySelector('.stepper input').value = 1")
                await tab.follow("Continue")
                await tab.fill({"Name": name, "E-mail": f"{name.lower()}@example.org"})
                before_order[name] = list(backend_requests)
                await tab.follow("Buy now")
                assert name in await tab.run("document.body.textContent")
                if scripts:  # or its request for the service worker would count as the next buyer's
                    await tab.until("document.querySelector('article').dataset.kept")
        assert before_order["Bob"] == []
        assert ["step=details" in request for request in before_order["Eve"]] == [True]
        names = [order["contact"]["name"] for order in await registrations(platform, event)]
        assert sorted(names) == ["Ada", "Bob", "Eve"]


async def test_restart_neither_loses_nor_duplicates_an_order(tmp_path):
    """Veltrix stops after appending the order, so the response is lost.

    The proxy's error page reloads itself after a GET, but not after a POST, where that would silently drop
    the form.
    """
    port, backend = free_port(), free_port()
    url = f"http://127.0.0.1:{port}"
    settings = fast_settings(base_url=f"http://127.0.0.1:{port}", queue_shown_after_s=60)
    async with (
        running_platform(settings) as platform,
        httpx.AsyncClient(base_url=url, trust_env=False, timeout=HANG_TIMEOUT_S) as client,
    ):
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        with (
            running(nginx(tmp_path, port, f"127.0.0.1:{backend}"), tmp_path / "log") as proxy,
            browser(tmp_path) as tab,
        ):
            async with served_app(platform.service.app, backend):
                await asyncio.to_thread(proxy.wait_until, lambda: _is_ready(url), "nginx")
                await tab.emulate(width=390, dark=False, language="en")
                await tab.open(f"{url}/e/{event}?step=details")
                await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
                await platform.stop_processing()
                await tab.click("Buy now")
                await until(lambda: platform.service.foundation.submitter.gateway.progress[0].undecided == 1)
            await platform.start_processing()
            page = await client.get("/r/any")
            form = await client.post(f"/e/{event}", data={"name": "Eve"})
            assert (page.status_code, page.headers["refresh"]) == (502, "5")
            assert (form.status_code, form.headers.get("refresh")) == (502, None)
            assert "send your form again" in form.text
            await tab.until("performance.getEntriesByType('resource').some((r) => r.responseStatus === 502)")
            async with served_app(platform.service.app, backend):
                await tab.leave("")
                assert "You’re going" in await tab.run("document.querySelector('h1').textContent")
        assert [order["contact"]["name"] for order in await registrations(platform, event)] == ["Ada"]
