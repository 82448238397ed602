"""Tests of which language is chosen for an event's pages and stored for its registrants.

The organizer's texts and the interface are matched separately. There is no Italian interface, so an Italian
title appears on an English page.
"""

from __future__ import annotations

import pytest

from tests.support.platform import order_body, running_platform

pytestmark = pytest.mark.extended

TITLE = {"default": "en-US", "values": {"en-US": "Evening", "de-DE": "Abend", "it_CH": "Serata"}}


@pytest.mark.parametrize(
    ("query", "accept_language", "title", "page_language"),
    [
        ("?lang=de", "", "Abend", "de"),
        ("?lang=DE", "en", "Abend", "de"),
        ("?lang=de-AT", "en", "Abend", "de"),
        ("", "de-CH,de;q=0.9,en;q=0.5", "Abend", "de"),
        ("", "it-IT,it;q=0.9,en;q=0.5", "Serata", "en"),
        ("?lang=en", "it-IT,it;q=0.9,en;q=0.5", "Serata", "en"),
        ("?lang=de", "it-IT,it;q=0.9,en;q=0.5", "Abend", "de"),
        ("?lang=%F0%9F%98%80", "de", "Abend", "de"),
        ("?lang=", "de;;;q=1", "Abend", "de"),
        ("", "tlh, x-own", "Evening", "en"),
        ("", ";q=0.5,,\xff", "Evening", "en"),
    ],
)
async def test_page_language_follows_the_query_and_accept_language(
    query, accept_language, title, page_language
):
    """Matching tolerates other regions and letter case, and malformed values never cause an error."""
    async with running_platform() as platform:
        event = await platform.open_event(title=TITLE)
        headers = {"accept-language": accept_language.encode("latin-1")} if accept_language else {}
        response = await platform.public.get(f"/e/{event}{query}", headers=headers)
        assert response.status_code == 200
        assert f">{title}</h1>" in response.text
        assert response.headers["content-language"] == page_language


async def test_event_language_is_the_default_without_accept_language():
    async with running_platform() as platform:
        event = await platform.open_event(title={"default": "de", "values": {"de": "Abend"}})
        assert (await platform.public.get(f"/e/{event}")).headers["content-language"] == "de"
        assert (await platform.public.get(f"/e/{event}?lang=en")).headers["content-language"] == "en"
        created = (await platform.register(event)).json()
        registration = (
            await platform.organizer.get(f"/v1/registrations/{created['registration']['id']}")
        ).json()
        assert registration["contact"]["locale"] == "de"
        page = await platform.public.get(f"/r/{created['link']}")
        assert page.headers["content-language"] == "de"


async def test_imported_guests_get_the_events_language():
    """The importer's browser language says nothing about the guests."""
    async with running_platform() as platform:
        event = await platform.open_event(title={"default": "de", "values": {"de": "Abend"}})
        response = await platform.organizer.post(
            f"/v1/events/{event}/imports",
            content=b"name,email,categories\nAda,ada@example.org,std\n",
            headers={"content-type": "text/csv", "accept-language": "en"},
        )
        assert response.status_code == 200
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert row["contact"]["locale"] == "de"


@pytest.mark.parametrize(
    ("locale", "stored"),
    [("de_DE", "de-DE"), ("tlh", "tlh"), ("zh-Hant-TW", "zh-Hant-TW"), ("x-own", "x-own")],
)
async def test_unknown_and_posix_style_locales_are_accepted(locale, stored):
    async with running_platform() as platform:
        event = await platform.open_event()
        body = order_body()
        body["contact"]["locale"] = locale
        created = await platform.register(event, body)
        assert created.status_code == 201
        response = await platform.organizer.get(f"/v1/registrations/{created.json()['registration']['id']}")
        assert response.json()["contact"]["locale"] == stored


async def test_default_language_is_matched_regardless_of_case_and_region():
    async with running_platform() as platform:
        event = await platform.open_event(
            title={"default": "DE", "values": {"en": "Evening", "de-DE": "Abend"}}
        )
        title = (await platform.public.get(f"/v1/events/{event}")).json()["title"]
        assert title == {"default": "de-DE", "values": {"en": "Evening", "de-DE": "Abend"}}
