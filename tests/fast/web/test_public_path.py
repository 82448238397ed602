"""A public URL with a path: everything works below it, whether or not the proxy removes the path."""

import re

import pytest

from tests.support.console.browsing import a_console
from tests.support.house import a_house, person, quick, strong_key
from veltrix.web.public_path import URL_ATTRIBUTES

PUBLIC = "https://example.org/tickets"
_URLS = re.compile(rf' ({"|".join(URL_ATTRIBUTES)})="(/[^"]*)"')


@pytest.mark.parametrize("seen", ["/tickets", ""])
async def test_people_register_below_a_path(seen):
    """Links, assets, forms, redirects and cookies have the path, and lead to pages. `seen` is what the proxy
    leaves of it."""
    async with a_house(quick(base_url=PUBLIC)) as house:
        event = await house.open_event()

        async def at(method, url, **more):
            assert url.startswith("/tickets/"), f"{url} leads out of the path"
            return await house.public.request(method, seen + url.removeprefix("/tickets"), **more)

        page = await at("GET", f"/tickets/e/{event}?step=details")
        assert 'data-root="/tickets/"' in page.text, "for the script"
        urls = _URLS.findall(page.text)
        assert len(urls) > 5
        for name, url in urls:
            if name in ("href", "src"):
                assert (await at("GET", url.replace("&amp;", "&"))).status_code == 200
        form = {"key": strong_key(), "name": "Ada", "email": "ada@example.org", "s0.category": "std"}
        form |= dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page.text))
        action = next(url for name, url in urls if name == "action")
        answer = await at("POST", action, data=form)
        assert answer.status_code == 303, answer.text
        done = await at("GET", answer.headers["location"])
        assert "Ada" in done.text
        assert "Path=/tickets/e/" in done.headers["set-cookie"]
        api = await house.organizer.post(f"{seen}/v1/events/{event}/registrations", json=person("Bo"))
        assert api.status_code == 201, api.text
        assert (await at("GET", api.headers["location"])).status_code == 200


async def test_answers_in_line_name_the_place_below_the_path():
    """The body repeats the header: clients read either."""
    async with a_house(quick(base_url=PUBLIC)) as house:
        event = await house.open_event()
        await house.pause()
        house.service.reconfigure(quick(base_url=PUBLIC, wait_default_s=0.01))
        answer = await house.organizer.post(f"/v1/events/{event}/registrations", json=person("Ada"))
        assert answer.status_code == 202
        assert answer.headers["location"].startswith("/tickets/v1/decisions/")
        assert answer.json()["location"] == answer.headers["location"]


async def test_texts_of_people_stay_as_they_are():
    """A title that looks like a link is not changed."""
    async with a_house(quick(base_url=PUBLIC)) as house:
        event = await house.open_event(title='Look: href="/e/1"')
        assert "href=&#34;/e/1&#34;" in (await house.public.get(f"/e/{event}")).text


async def test_members_sign_in_below_a_path():
    """The session's cookie is sent to the console below the path."""
    async with a_console(quick(base_url="http://example.org/tickets")) as (_, _sign_ins, browser):
        ada = await browser()
        assert ada.page.url.path == "/tickets/console"
        assert "/tickets/console/events/new" in ada.page.text
