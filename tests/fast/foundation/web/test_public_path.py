"""Tests for serving under a URL path prefix (`/tickets`), whether or not the reverse proxy strips the
prefix.
"""

import re

import pytest

from tests.support.console.browsing import running_console
from tests.support.platform import fast_settings, new_idempotency_key, order_body, running_platform
from veltrix.foundation.web.public_path import URL_ATTRIBUTES

PUBLIC_URL = "https://example.org/tickets"
_URLS = re.compile(rf' ({"|".join(URL_ATTRIBUTES)})="(/[^"]*)"')


@pytest.mark.parametrize("forwarded_prefix", ["/tickets", ""])
async def test_links_assets_forms_redirects_and_cookies_have_the_prefix(forwarded_prefix):
    async with running_platform(fast_settings(base_url=PUBLIC_URL)) as platform:
        event = await platform.open_event()

        async def via_proxy(method, url, **kwargs):
            assert url.startswith("/tickets/"), f"{url} lacks the prefix"
            return await platform.public.request(
                method, forwarded_prefix + url.removeprefix("/tickets"), **kwargs
            )

        page = await via_proxy("GET", f"/tickets/e/{event}?step=details")
        assert 'data-root="/tickets/"' in page.text, "the page's JavaScript needs the prefix"
        urls = _URLS.findall(page.text)
        assert len(urls) > 5
        for name, url in urls:
            if name in ("href", "src"):
                assert (await via_proxy("GET", url.replace("&amp;", "&"))).status_code == 200
        form = {"key": new_idempotency_key(), "name": "Ada", "email": "ada@example.org", "s0.category": "std"}
        form |= dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page.text))
        action = next(url for name, url in urls if name == "action")
        response = await via_proxy("POST", action, data=form)
        assert response.status_code == 303, response.text
        order_page = await via_proxy("GET", response.headers["location"])
        assert "Ada" in order_page.text
        assert "Path=/tickets/e/" in order_page.headers["set-cookie"]
        api = await platform.organizer.post(
            f"{forwarded_prefix}/v1/events/{event}/registrations", json=order_body("Bo")
        )
        assert api.status_code == 201, api.text
        assert (await via_proxy("GET", api.headers["location"])).status_code == 200


async def test_202_response_has_the_prefix_in_header_and_body():
    """With processing stopped, the request stays queued, and the response gives a URL to poll."""
    async with running_platform(fast_settings(base_url=PUBLIC_URL)) as platform:
        event = await platform.open_event()
        await platform.stop_processing()
        platform.service.reconfigure(fast_settings(base_url=PUBLIC_URL, wait_default_s=0.01))
        response = await platform.organizer.post(f"/v1/events/{event}/registrations", json=order_body("Ada"))
        assert response.status_code == 202
        assert response.headers["location"].startswith("/tickets/v1/decisions/")
        assert response.json()["location"] == response.headers["location"]


async def test_user_text_that_looks_like_a_link_is_not_prefixed():
    async with running_platform(fast_settings(base_url=PUBLIC_URL)) as platform:
        event = await platform.open_event(title='Look: href="/e/1"')
        assert "href=&#34;/e/1&#34;" in (await platform.public.get(f"/e/{event}")).text


@pytest.mark.extended
async def test_console_sign_in_works_under_the_prefix():
    async with running_console(fast_settings(base_url="http://example.org/tickets")) as (
        _,
        _sign_ins,
        sign_in,
    ):
        member = await sign_in()
        assert member.page.url.path == "/tickets/console"
        assert "/tickets/console/events/new" in member.page.text
