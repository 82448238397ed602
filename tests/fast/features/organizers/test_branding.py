"""Tests for organizers' branding (logo, colour and links) in the API and on public pages.

`/e/` pages show events, `/r/` an order and `/o/` an offer to transfer a ticket. `shades_of` adapts a brand
colour to light and dark mode.
"""

from __future__ import annotations

import asyncio
import re

import pytest

from tests.support.organizers.images import image
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import restorable_shop
from tests.support.platform import order_body, running_platform
from veltrix.domain import limits
from veltrix.domain.colours import contrast, shades_of

pytestmark = pytest.mark.extended

BRANDING = {
    "name": "Müller & <b>Söhne</b>",
    "colour": "#FFEE00",
    "contact": "events@example.org",
    "imprint": "https://www.example.org/imprint?a=1&b=2",
    "privacy": "https://www.example.org/privacy",
}


async def test_logo_limit_evicts_the_oldest_unused_images(monkeypatch):
    """Two images too many are uploaded.

    The first is in use as the logo, so the second and third are evicted.
    """
    monkeypatch.setattr(limits, "IMAGE_FRESH_MS", 0)
    async with running_platform() as platform:
        image_ids = []
        for width in range(1, limits.LOGOS_PER_ORGANIZER_MAX + 3):
            response = await platform.organizer.post(
                "/v1/images", content=image("PNG", (width, 9)), headers={"content-type": "image/png"}
            )
            image_ids.append(response.json()["id"])
            if width == 1:
                await platform.organizer.put("/v1/branding", json={"logo": image_ids[0]})
        statuses = [
            (await platform.public.get(f"/images/acme/{image_id}")).status_code for image_id in image_ids
        ]
        assert statuses == [200, 404, 404, *[200] * (len(image_ids) - 3)]


@in_simulated_time
async def test_fresh_uploads_are_kept_until_they_can_be_used(monkeypatch):
    """An image is named by its width here. Uploading it again makes it fresh again."""
    monkeypatch.setattr(limits, "LOGOS_PER_ORGANIZER_MAX", 2)
    monkeypatch.setattr(limits, "FRESH_IMAGES_MAX", 4)
    async with restorable_shop() as shop:
        platform, urls = shop.platform, {}

        async def upload(width):
            response = await platform.organizer.post(
                "/v1/images", content=image("PNG", (width, 9)), headers={"content-type": "image/png"}
            )
            if response.is_success:
                urls[width] = response.json()["url"]
            return response.status_code

        async def kept():
            return [width for width, url in urls.items() if (await platform.public.get(url)).is_success]

        assert [await upload(width) for width in (1, 2, 3, 4, 5, 4)] == [201, 201, 201, 201, 429, 201]
        assert await kept() == [1, 2, 3, 4]
        asyncio.get_running_loop().now_s += limits.IMAGE_FRESH_MS / 1000 + 1
        assert [await upload(width) for width in (1, 5, 6)] == [201] * 3
        assert await kept() == [1, 5, 6]


async def test_public_pages_show_escaped_branding_with_event_overrides():
    async with running_platform() as platform:
        event = await platform.open_event()
        uploaded = await platform.organizer.post(
            "/v1/images", content=image("PNG"), headers={"content-type": "image/png"}
        )
        logo = uploaded.json()["id"]
        saved = await platform.organizer.put("/v1/branding", json=BRANDING | {"logo": logo})
        assert saved.json()["logo_url"] == f"{platform.service.settings.base_url}/images/acme/{logo}"
        assert saved.json() == (await platform.organizer.get("/v1/branding")).json()
        link = (await platform.register(event, order_body("Ada", 2))).json()["link"]
        offer = await platform.public.post(f"/v1/registrations/{link}/offers", json={"seat": 1})
        paths = [f"/e/{event}", f"/r/{link}", f"/r/{link}/change", f"/r/{link}/mail", f"/tickets/{event}"]
        for path in (*paths, f"/o/{offer.json()['offer']}", "/e/acme"):
            page = " ".join((await platform.public.get(path)).text.split())
            assert f'<img src="/images/acme/{logo}" alt="Müller &amp; &lt;b&gt;Söhne&lt;/b&gt;"' in page, path
            assert 'href="/colours/ffee00.css"' in page
            assert 'href="mailto:events@example.org"' in page
            assert 'href="https://www.example.org/imprint?a=1&amp;b=2"' in page
            assert "<b>Söhne" not in page
        failed = await platform.public.post(f"/r/{link}/cancel", data={"key": "short"})
        assert failed.status_code == 400
        assert "/colours/ffee00.css" in failed.text
        await platform.organizer.put(f"/v1/events/{event}/branding", json={"colour": "#aa0000"})
        page = (await platform.public.get(f"/e/{event}")).text
        assert "/colours/aa0000.css" in page
        assert logo in page


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("colour", "red"),
        ("colour", "#12345"),
        ("logo", "0" * 24 + "-1x1.png"),
        ("logo", "../x"),
        ("contact", "nobody"),
        ("imprint", "javascript:alert(1)"),
        ("privacy", "https://"),
        ("privacy", "//example.org"),
    ],
)
async def test_invalid_branding_is_refused_with_the_field_name(field, value):
    async with running_platform() as platform:
        response = await platform.organizer.put("/v1/branding", json={field: value})
        assert response.status_code == 422
        assert [error["field"] for error in response.json()["errors"]] == [f"/{field}"]


def test_every_colour_has_enough_contrast_in_light_and_dark_mode():
    """WCAG AA requires a ratio of 4.5, both against the page background and for text on the colour."""
    channel_values = ("00", "44", "88", "cc", "ff")
    for colour in (
        f"#{red}{green}{blue}"
        for red in channel_values
        for green in channel_values
        for blue in channel_values
    ):
        light, light_text, dark, dark_text = shades_of(colour)
        pairs = ((light, "#f6f6fa"), (light, light_text), (dark, "#1e2030"), (dark, dark_text))
        assert min(contrast(*pair) for pair in pairs) >= 4.5, colour
    assert shades_of("#3b3fb6").light == "#3b3fb6", "a colour that is readable stays"


async def test_style_sheet_is_served_only_for_valid_colours():
    async with running_platform() as platform:
        sheet = await platform.public.get("/colours/ffee00.css")
        assert sheet.headers["content-type"].startswith("text/css")
        assert re.findall("#[0-9a-f]{6}", sheet.text)[0] == shades_of("#ffee00").light
        assert (await platform.public.get("/colours/ffee0.css")).status_code == 404
