"""Tests that a link's `ref` reaches the order without JavaScript, and never another visitor."""

import re

import pytest

from tests.support.console.browsing import running_console
from tests.support.platform import order_body, running_platform
from tests.support.series.date_changes import create_rebookable_series
from tests.support.series.passes import create_pass_sale
from tests.support.series.series import fetch_dates
from tests.support.site.outline import Outline
from tests.support.site.ticket_form import fetch_html, registrations, words

ADA = {"name": "Ada", "email": "ada@example.org"}
LEADS_TO_CHECKOUT = re.compile(r"(/e/|/embed/|/series/|\?)(?!.*\.ics)")


async def referrals(platform, event):
    return [order.get("referral") for order in await registrations(platform, event)]


async def order_form(platform, path):
    return Outline((await platform.public.get(path)).text).values | ADA


async def test_every_page_passes_ref_on_and_none_depends_on_utm_source():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform)
        event = (await fetch_dates(platform, series))[1]["event"]
        paths = ["/e/acme?", f"/e/acme/{series}?", f"/e/acme/{series}/dates?", f"/e/{sale}?", f"/e/{event}?"]
        paths += [f"/e/{event}?step=details&js=1&", f"/e/acme/{series}/dates?step=details&d.{event}=1&"]
        paths += [f"/embed/{offer}{part}?" for offer in (event, series) for part in ("", "/seats")]
        for path in paths:
            response = await platform.public.get(path + "ref=Spring+Poster")
            assert (response.status_code, dict(response.cookies)) == (200, {}), path
            page = Outline(response.text)
            links = [link for link in page.addresses if LEADS_TO_CHECKOUT.match(link)]
            assert links, path
            for link in links:
                is_form = f'action="{link}"' in response.text
                assert "ref=spring-poster" in link or is_form, (path, link)
            assert not page.hidden or page.hidden["ref"] == "spring-poster", path
            for query in ("", "utm_source=spring-poster"):
                assert "spring-poster" not in await fetch_html(platform, path + query), path


@pytest.mark.parametrize("parameter", ["ref", "utm_source"])
async def test_redirects_pass_the_source_on_and_are_not_cached(parameter):
    async with running_platform() as platform:
        _, events = await create_rebookable_series(platform, slug="pottery")
        await platform.organizer.put(f"/v1/events/{events[0]}/short-address", json={"word": "clay"})
        page = await platform.public.get(f"/s/clay?{parameter}=Müller", follow_redirects=True)
        assert [step.headers["cache-control"] for step in page.history] == ["no-store", "no-store"]
        assert page.url.params["ref"] == "müller"


@pytest.mark.parametrize(
    ("ref", "stored"),
    [("Poster", "poster"), pytest.param("%00%ff" + "x" * 3_000, "x" * 40, id="long"), ("a%40b.org", None)],
)
@pytest.mark.parametrize("path", ["/e/", "/line/"])
async def test_a_form_orders_with_any_ref(path, ref, stored):
    """`/line/` takes the form from the page's script."""
    async with running_platform() as platform:
        event = await platform.open_event()
        form = await order_form(platform, f"/e/{event}?step=details&ref={ref}")
        response = await platform.public.post(
            path + event, data=form, headers={"idempotency-key": form["key"]}
        )
        assert response.status_code in (201, 303), response.text
        assert await referrals(platform, event) == [stored]


async def test_a_refused_form_keeps_its_referral():
    async with running_platform() as platform:
        event = await platform.open_event()
        form = await order_form(platform, f"/e/{event}?step=details&ref=poster")
        refused = await platform.public.post(f"/e/{event}", data=form | {"email": "ada"})
        assert refused.status_code == 422
        await platform.public.post(f"/e/{event}", data=Outline(refused.text).values | ADA)
        assert await referrals(platform, event) == ["poster"]


async def test_a_booking_has_the_referral_on_each_date_and_is_repeated_without_it():
    async with running_platform() as platform:
        series, events = await create_rebookable_series(platform)
        path = f"/e/acme/{series}/dates"
        form = await order_form(platform, f"{path}?step=details&d.{events[0]}=1&d.{events[1]}=1&ref=poster")
        first = await platform.public.post(path, data=form)
        assert first.status_code == 303, words(first.text)
        again = await platform.public.post(path, data=form | {"ref": ""})
        assert again.headers["location"] == first.headers["location"]
        assert [await referrals(platform, event) for event in events[:2]] == [["poster"], ["poster"]]


async def test_a_changed_unpaid_order_keeps_its_referral():
    async with running_platform() as platform:
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await platform.open_event(payment={"online": {}})
        form = await order_form(platform, f"/e/{event}?step=details")
        response = await platform.public.post(f"/e/{event}", data=form | {"ref": "poster"})
        await platform.public.get(response.headers["location"].removesuffix("&form=1"))
        await platform.public.post(f"/e/{event}", data=form | {"name": "Ada King"})
        assert await referrals(platform, event) == ["poster", "poster"]


async def test_the_console_creates_links_and_shows_the_source_of_an_order():
    async with running_console() as (platform, _, sign_in):
        series, events = await create_rebookable_series(platform)
        browser = await sign_in()
        for path in (f"/console/events/{events[0]}/share", f"/console/series/{series}/share"):
            assert "?ref=" not in await browser.open(path)
            assert "?ref=spring-newsletter" in await browser.open(path + "?ref=Spring+newsletter")
            refused = await browser.open(path + "?ref=ada@example.org")
            assert "no e-mail address" in refused and 'value="ada@example.org"' in refused
        order = (await platform.register(events[0], order_body(referral="poster"))).json()["registration"]
        page = await browser.open(f"/console/events/{events[0]}/people/{order['id']}")
        assert "Source: poster" in words(page)
