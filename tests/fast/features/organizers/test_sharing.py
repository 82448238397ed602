"""Tests for sharing an event through short addresses, QR codes and posters, in the API and the organizers'
console.

A short address is a URL `/s/<word>`, with a word chosen by the organizer, that redirects to the event's page.
"""

from __future__ import annotations

import html
import io
import re

import httpx
import pypdfium2
import pytest
import zxingcpp
from PIL import Image
from pypdfium2.raw import FPDF_PAGEOBJ_IMAGE

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.platform import EVENT, running_platform
from tests.support.printing import pages_of, text_of
from tests.support.series.date_changes import create_rebookable_series
from veltrix.domain import limits

pytestmark = pytest.mark.extended


async def set_short_address(client: httpx.AsyncClient, event: str, word: str) -> httpx.Response:
    return await client.put(f"/v1/events/{event}/short-address", json={"word": word})


async def test_current_and_earlier_short_addresses_redirect_ignoring_case():
    """An earlier address may already be printed on a poster."""
    async with running_platform() as platform:
        event = await platform.open_event()
        unset = await platform.organizer.get(f"/v1/events/{event}/short-address")
        assert unset.json() == {"word": None, "url": None}
        assert (await set_short_address(platform.organizer, event, "party")).status_code == 200
        assert (await set_short_address(platform.organizer, event, "Fest-27")).json()["word"] == "fest-27"
        for word in ("party", "FEST-27"):
            redirect = await platform.public.get(f"/s/{word}")
            assert (redirect.status_code, redirect.headers["location"]) == (302, f"/e/{event}")
        assert (await platform.public.get("/s/nothing")).status_code == 404
        response = await platform.organizer.get(f"/v1/events/{event}/short-address")
        assert response.json()["url"].endswith("/s/fest-27")


@pytest.mark.parametrize("step_ms", [0, -1_000])
async def test_the_word_chosen_last_is_the_short_address(step_ms):
    """The order must hold within one millisecond, and if the next process's clock is behind."""
    async with running_platform() as platform:
        event = await platform.open_event()
        wall_clock.freeze()
        for word in ("party", "fest", "ball", "party", "fest"):
            assert (await set_short_address(platform.organizer, event, word)).status_code == 200
            response = await platform.organizer.get(f"/v1/events/{event}/short-address")
            assert response.json()["word"] == word
            wall_clock.advance(step_ms)


async def test_word_is_reusable_only_by_its_organizer_after_cancellation():
    async with running_platform() as platform:
        first, second = await platform.open_event(), await platform.open_event(slug="next")
        assert (await set_short_address(platform.organizer, first, "party")).status_code == 200
        other = platform.client(await platform.new_key("write", "read", organizer="other"))
        other_event = (await other.post("/v1/events", json=EVENT)).json()["id"]
        for client, event in ((platform.organizer, second), (other, other_event)):
            taken = await set_short_address(client, event, "party")
            assert (taken.status_code, taken.json()["errors"][0]["field"]) == (422, "/word")
        await platform.organizer.post(f"/v1/events/{first}/cancel")
        assert (await set_short_address(other, other_event, "party")).status_code == 422
        assert (await set_short_address(platform.organizer, second, "party")).status_code == 200
        assert (await platform.public.get("/s/party")).headers["location"] == f"/e/{second}"


@pytest.mark.parametrize("word", ["a", "-party", "my party", "straße", "a/b", "x" * 40 + "y", ""])
async def test_invalid_word_is_refused(word):
    async with running_platform() as platform:
        refused = await set_short_address(platform.organizer, await platform.open_event(), word)
        assert (refused.status_code, refused.json()["errors"][0]["field"]) == (422, "/word")


async def test_short_addresses_per_event_are_limited():
    """At the limit, an earlier word can be chosen again, but a new one cannot."""
    async with running_platform() as platform:
        event = await platform.open_event()
        for number in range(limits.SHORT_ADDRESSES_PER_EVENT_MAX):
            assert (await set_short_address(platform.organizer, event, f"party-{number}")).status_code == 200
        assert (await set_short_address(platform.organizer, event, "party-0")).status_code == 200
        assert (await set_short_address(platform.organizer, event, "party")).status_code == 422


async def test_share_page_offers_addresses_qr_code_and_poster():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(slug="summer")
        browser = await sign_in()
        page = await browser.open(f"/console/events/{event}/share")
        assert "/e/acme/summer" in page and "/embed.js" in page
        assert "is not a short address" in await browser.send({"word": "no way"})
        assert 'value="no way"' in browser.page.text
        assert "/s/summer" in await browser.send({"word": "summer"})
        for kind, signature in (("svg", b"<svg"), ("png", b"\x89PNG"), ("pdf", b"%PDF")):
            await browser.open(f"/console/events/{event}/qr-code?format={kind}")
            assert browser.page.content.startswith(signature)
        await browser.open(f"/console/events/{event}/qr-code?format=gif")
        assert browser.page.status_code == 400


@pytest.mark.parametrize("of_series", [False, True])
async def test_the_qr_code_and_the_poster_hold_the_link_with_a_source(of_series):
    async with running_console() as (platform, _, sign_in):
        series, _ = await create_rebookable_series(platform)
        event = await platform.open_event()
        browser = await sign_in()
        path = f"/console/series/{series}" if of_series else f"/console/events/{event}"
        page = html.unescape(await browser.open(f"{path}/share?ref=Town+Hall"))
        link = re.search(r'http[^"<\s]*\?ref=town-hall', page)[0]
        poster_path, png_path, _ = re.findall(r'href="([^"]*/qr-code[^"]*)"', page)
        (poster,) = pages_of(await browser.client.get(poster_path))
        png = Image.open(io.BytesIO((await browser.client.get(png_path)).content))
        for image in (poster.render(scale=2).to_pil(), png):
            assert [code.text for code in zxingcpp.read_barcodes(image.convert("L"))] == [link]
        refused = await platform.organizer.get(f"/v1/events/{event}/qr-code?ref=ada@example.org")
        assert refused.json()["errors"][0]["field"] == "query:ref"


@pytest.mark.parametrize("language", ["pl", "pt", "es"])
async def test_a_poster_adds_no_hyphen_where_its_address_wraps(language):
    slug = "koledy-i-pastoralki-choru-swietej-lucji-w-krakowie"
    async with running_platform() as platform:
        assert (await platform.organizer.put("/v1/branding", json={"languages": [language]})).is_success
        event = await platform.open_event(slug=slug)
        (poster,) = pages_of(await platform.organizer.get(f"/v1/events/{event}/qr-code?format=pdf"))
        # PDFium reports a hyphen at the end of a line as U+0002.
        assert slug in "".join(text_of(poster).replace("\x02", "-").split())


async def test_a_poster_has_the_events_own_picture():
    async with running_platform() as platform:
        event = await platform.open_event()
        path = f"/v1/events/{event}/qr-code?format=pdf"
        photo = io.BytesIO()
        Image.new("RGB", (1200, 800), "#a04010").save(photo, "JPEG")

        async def pictures() -> list[tuple[int, int]]:
            (page,) = pypdfium2.PdfDocument((await platform.organizer.get(path)).content)
            return [image.get_px_size() for image in page.get_objects([FPDF_PAGEOBJ_IMAGE])]

        assert await pictures() == []
        headers = {"content-type": "image/jpeg"}
        upload = await platform.organizer.post(
            "/v1/images?use=picture", content=photo.getvalue(), headers=headers
        )
        assert upload.status_code == 201, upload.text
        await platform.organizer.put(f"/v1/events/{event}/branding", json={"picture": upload.json()["id"]})
        assert await pictures() == [(1200, 800)]
