"""JSON-LD, Open Graph metadata and preview images of event and series pages."""

from __future__ import annotations

import io
import json
import re
from html import unescape

import pytest
from PIL import Image

from tests.support.console.browsing import running_console
from tests.support.platform import EVENT, running_platform
from tests.support.series.series import create_weekly_series
from veltrix.domain import limits

pytestmark = pytest.mark.extended


def json_ld(page: str) -> dict:
    (script,) = re.findall(r'<script type="application/ld\+json">(.*?)</script>', page)
    return json.loads(script)


def open_graph(page: str) -> dict[str, str]:
    properties = re.findall(r'<meta property="(og:[a-z_:]+)" content="([^"]*)">', page)
    return {name: unescape(text) for name, text in properties}


def photo(width: int, height: int) -> bytes:
    """Return a picture with transparency."""
    buffer = io.BytesIO()
    Image.new("RGBA", (width, height), (200, 40, 40, 128)).save(buffer, "PNG")
    return buffer.getvalue()


async def test_json_ld_has_localized_title_place_time_offers_and_status():
    async with running_platform() as platform:
        event = await platform.open_event(
            venue="Town Hall, Main Street 1, Bern", description="**Come** </script> & see"
        )
        page = (await platform.public.get(f"/e/{event}?lang=de")).text
        data = json_ld(page)
        assert (data["@type"], data["name"]) == ("Event", "Feier")
        assert data["startDate"] == "2031-05-01T10:00:00+02:00"
        assert data["endDate"] == "2031-05-01T18:00:00+02:00"
        assert data["location"] == {"@type": "Place", "name": "Town Hall", "address": "Main Street 1, Bern"}
        assert data["description"] == "Come </script> & see"
        offers = [(offer["name"], offer["price"], offer["availability"]) for offer in data["offers"]]
        assert offers == [
            ("Standard", "25.00", "https://schema.org/InStock"),
            ("VIP", "99.00", "https://schema.org/InStock"),
        ]
        assert re.findall('rel="canonical" href="([^"]+)"', page) == [f"{data['url']}?lang=de"]
        assert data["url"].rpartition("-")[0].endswith("/e/acme/party")
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        data = json_ld((await platform.public.get(f"/e/{event}")).text)
        assert data["eventStatus"] == "https://schema.org/EventCancelled"
        assert "offers" not in data


async def test_preview_image_changes_with_the_title_and_is_hidden_for_drafts():
    async with running_platform() as platform:
        event = await platform.open_event()
        preview = open_graph((await platform.public.get(f"/e/{event}")).text)
        assert preview["og:title"] == "Party"
        assert preview["og:image:width"] == "1200"
        assert preview["og:image:height"] == "630"
        path = preview["og:image"].partition("/e/")[2]
        first = await platform.public.get(f"/e/{path}")
        assert first.headers["content-type"] == "image/png"
        assert Image.open(io.BytesIO(first.content)).size == (1200, 630)
        assert (await platform.public.get(f"/e/{path}")).content == first.content
        await platform.organizer.patch(f"/v1/events/{event}", json={"title": "Feast"})
        assert (await platform.public.get(f"/e/{path}")).content != first.content
        draft = (await platform.organizer.post("/v1/events", json=EVENT | {"slug": "later"})).json()["id"]
        assert (await platform.public.get(f"/e/{draft}/preview.png")).status_code == 404


async def test_uploaded_picture_replaces_the_generated_one_until_removed():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        member = await sign_in()
        path = f"/console/events/{event}"
        await member.open(f"{path}/picture")
        files = {"file": ("me.png", photo(2400, 1500), "image/png")}
        response = await member.client.post(
            f"{path}/picture", data={"csrf": member.hidden_fields()["csrf"]}, files=files
        )
        assert response.status_code == 303
        page = (await platform.public.get(f"/e/{event}")).text
        (picture_url,) = re.findall(
            r'class="cover"\s+src="([^"]+)"\s+alt=""\s+width="1200"\s+height="750"', page
        )
        picture = await platform.public.get(picture_url)
        assert Image.open(io.BytesIO(picture.content)).format == "JPEG"
        assert len(picture.content) <= limits.PICTURE_MAX_BYTES
        assert open_graph(page)["og:image"].endswith(picture_url)
        await member.open(f"{path}/cover")
        assert member.page.content == picture.content
        files = {"file": ("me.txt", b"no picture", "text/plain")}
        await member.open(f"{path}/picture")
        refused = await member.client.post(
            f"{path}/picture", data={"csrf": member.hidden_fields()["csrf"]}, files=files
        )
        assert 'id="file-error"' in refused.text
        assert picture_url in (await platform.public.get(f"/e/{event}")).text
        files = {"file": ("", b"", "application/octet-stream")}
        data = {"csrf": member.hidden_fields()["csrf"], "remove": "1"}
        assert (await member.client.post(f"{path}/picture", data=data, files=files)).status_code == 303
        stored = (await platform.organizer.get(f"/v1/events/{event}/branding")).json()
        assert (stored["picture"], stored["picture_url"]) == ("", None)


@pytest.mark.parametrize(
    ("venue", "mode"),
    [
        ("Web Summit Arena, Lisbon", "Offline"),
        ("Online Marketing House, Bern", "Offline"),
        ("Zoom, Frankfurt", "Offline"),
        ("Hotel Adlon, Berlin (also online)", "Mixed"),
        ("Online und Rathaus", "Mixed"),
        ("Online (Zoom)", "Online"),
        ("En ligne", "Online"),
        ("https://meet.example.org/a", "Online"),
    ],
)
async def test_attendance_mode_is_derived_from_the_venue_without_false_matches(venue, mode):
    """A hybrid event has both locations, and a link to the map."""
    async with running_platform() as platform:
        page = (await platform.public.get(f"/e/{await platform.open_event(venue=venue)}")).text
        data = json_ld(page)
        assert data["eventAttendanceMode"] == f"https://schema.org/{mode}EventAttendanceMode"
        locations = data["location"] if mode == "Mixed" else [data["location"]]
        types = {"Offline": ["Place"], "Online": ["VirtualLocation"], "Mixed": ["Place", "VirtualLocation"]}
        assert [location["@type"] for location in locations] == types[mode]
        assert ("maps/search" in page) == (mode != "Online")


async def test_the_page_of_a_series_has_a_preview_and_its_next_occurrences():
    async with running_platform() as platform:
        path = f"/e/acme/{await create_weekly_series(platform)}"
        page = (await platform.public.get(path)).text
        preview = open_graph(page)
        data = json_ld(page)
        assert (preview["og:title"], data["@type"]) == ("Party", "EventSeries")
        assert preview["og:url"].endswith("/series/acme/party")
        assert "Tuesday" in preview["og:description"]
        assert (await platform.public.get("/e/" + preview["og:image"].partition("/e/")[2])).status_code == 200
        assert [event["startDate"][:10] for event in data["subEvent"][:2]] == ["2031-03-18", "2031-03-25"]
