"""Tests the server's cache of rendered public pages, and the cache headers for proxies.

`/e/<event>` is an event's page, `?step=details` is its checkout form, and `/e/acme` lists the sample
organizer's events.
"""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime

import pytest

from tests.support.clock import wall_clock
from tests.support.platform import fast_settings, order_body, running_platform
from tests.support.site.outline import Outline
from tests.support.site.ticket_form import ADA, registrations
from veltrix.adapters.system import SystemClock
from veltrix.domain import limits
from veltrix.formats.texts import texts
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.shared_content import best_coding
from veltrix.pages.site.common.page_cache import PageCache, RenderedPage
from veltrix.pages.site.common.pages import Pages

pytestmark = pytest.mark.extended

MEETUP = {"categories": [{"key": "free", "title": "Admission"}]}


def _request(path):
    return HttpRequest({"method": "GET", "path": path, "query_string": b"", "headers": []}, None, {})


async def test_a_page_is_rendered_once_for_each_change(monkeypatch):
    """Tracking parameters, cookies, forged hosts and equivalent Accept-Language headers share one cache
    entry.
    """
    rendered = []
    render = Pages.page
    monkeypatch.setattr(Pages, "page", lambda *args, **kwargs: rendered.append(1) or render(*args, **kwargs))
    async with running_platform() as platform:
        event = await platform.open_event()
        wall_clock.freeze()
        forged = {"host": "evil.example", "x-forwarded-host": "evil.example", "cookie": "a=b"}
        first = await platform.public.get(
            f"/e/{event}?utm_source=a", headers=forged | {"accept-language": "de-DE,de;q=0.9,en;q=0.8"}
        )
        assert "evil" not in first.text and "utm_" not in first.text
        conditional_headers = {"accept-language": "de-DE,en;q=0.5", "if-none-match": first.headers["etag"]}
        again = await platform.public.get(f"/e/{event}?fbclid=b", headers=conditional_headers)
        assert again.status_code == 304
        assert again.content == b""
        assert len(rendered) == 1
        await platform.organizer.patch(f"/v1/events/{event}", json={"title": "Gala"})
        assert "Gala" in (await platform.public.get(f"/e/{event}", headers=conditional_headers)).text


@pytest.mark.parametrize("query", ["", "?step=details&js=1&n.std=2"])
async def test_order_invalidates_a_page_only_once_it_shows_remaining_seats(query, monkeypatch):
    """The page shows the number of free seats from `FEW_TICKETS_LEFT` down, which the third order reaches."""
    rendered = []
    render = Pages.page
    monkeypatch.setattr(Pages, "page", lambda *args, **kwargs: rendered.append(1) or render(*args, **kwargs))
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": limits.FEW_TICKETS_LEFT + 3}])
        wall_clock.freeze()
        counts = []
        for number in range(5):
            await platform.public.get(f"/e/{event}")  # refreshes the details step's cached availability
            await platform.public.get(f"/e/{event}{query}")
            counts.append(len(rendered))
            await platform.register(event, order_body(f"P{number}"))
    assert counts[0] == counts[1] == counts[2] < counts[3] < counts[4]


@pytest.mark.parametrize("window_field", ["opens_at", "closes_at"])
async def test_no_page_is_kept_past_the_opening_or_closing_of_a_sale(window_field):
    """The proxy lifetime (`s-maxage`) is normally 3 s.

    It drops to 1 and 0 as the change approaches, allowing one second for rounding, and is 3 again afterwards.
    """
    async with running_platform() as platform:
        change_s = platform.clock.now_ms() // 1000 + 3600
        event = await platform.open_event(
            windows=[{window_field: f"{datetime.fromtimestamp(change_s, UTC):%FT%TZ}"}]
        )
        for path in (f"/e/{event}", "/e/acme"):
            pages = []
            for before_ms in (60_000, 2_500, 900, 0):
                wall_clock.freeze(change_s * 1000 - before_ms)
                pages.append(await platform.public.get(path))
            assert [page.headers["cache-control"].rpartition("=")[2] for page in pages] == [
                "3",
                "1",
                "0",
                "3",
            ]
            assert pages[2].text != pages[3].text


async def test_cached_form_without_an_idempotency_key_needs_a_second_submit():
    """JavaScript normally adds the key. Otherwise the server returns the form with one."""
    async with running_platform() as platform:
        event = await platform.open_event(**MEETUP)
        form = ADA | Outline((await platform.public.get(f"/e/{event}")).text).hidden
        assert form["key"] == ""
        page = await platform.public.post(f"/e/{event}", data=form)
        assert texts("en", "pages")["check_order"] in page.text
        assert page.headers["cache-control"].startswith("private")
        assert await registrations(platform, event) == []
        for _ in range(2):
            assert (
                await platform.public.post(f"/e/{event}", data=Outline(page.text).values)
            ).status_code == 303
        assert len(await registrations(platform, event)) == 1


@pytest.mark.parametrize("query", ["code=x", "new_code=x", "replaces=x", "step=details", "js=1&code=x"])
async def test_personal_pages_are_private(query):
    async with running_platform() as platform:
        page = await platform.public.get(f"/e/{await platform.open_event()}?{query}")
        assert page.headers["cache-control"] == "private, no-cache"


async def test_cache_is_bounded_keeps_popular_pages_and_coalesces_renders():
    cache = PageCache(SystemClock(), "http://house", max_bytes=100_000)
    rendered = []

    async def get(path):
        async def render():
            rendered.append(path)
            await asyncio.sleep(0)
            return RenderedPage(HttpResponse(status=200, body=b"x" * 10_000))

        await cache.respond(_request(path), render, fresh_s=600)

    for number in range(20):
        await asyncio.gather(get("/popular"), get("/popular"), get(f"/{number}"))
        assert cache.size <= 100_000
    await get("/0")
    assert (rendered.count("/popular"), rendered.count("/0")) == (1, 2)


@pytest.mark.parametrize(
    ("accepted", "coding"),
    [
        (b"", b""),
        (b"gzip, deflate, br, zstd", b"br"),
        (b"GZIP", b"gzip"),
        (b"br;q=0, *", b"gzip"),
        (b"br; q=0.5, gzip;q=0.8", b"gzip"),
        (b"identity, gzip;q=0.1", b""),
        (b"brotli, ;q=x", b""),
    ],
)
def test_content_encoding_follows_client_weights_then_best_compression(accepted, coding):
    assert best_coding(accepted) == coding


async def test_rate_limited_page_reloads_itself_and_assets_are_exempt():
    async with running_platform(
        fast_settings(rate_per_address_per_s=0.1, rate_burst_per_address=1)
    ) as platform:
        await platform.public.get("/")
        page = await platform.public.get("/")
        assert page.status_code == 429
        assert 'role="alert"' not in page.text
        assert int(page.headers["refresh"]) >= int(page.headers["retry-after"])
        style = await platform.public.get("/assets/kit.css", headers={"accept-encoding": "gzip"})
        assert (style.headers["content-encoding"], style.headers["vary"]) == ("gzip", "Accept-Encoding")


async def test_concurrent_requests_read_the_event_list_once(monkeypatch):
    async with running_platform() as platform:
        await platform.open_event()
        queries = platform.service.foundation.ports.queries
        reads = []
        read = queries.events

        async def slow_events(query, *page):
            reads.append(query.organizer)
            await asyncio.sleep(0.01)
            return await read(query, *page)

        monkeypatch.setattr(queries, "events", slow_events)
        pages = await asyncio.gather(*(platform.public.get("/e/acme") for _ in range(10)))
        assert ({page.status_code for page in pages}, reads) == ({200}, ["acme"])
