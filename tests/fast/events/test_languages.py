"""The language of an event's texts: on its pages, in stored data, for mails."""

from __future__ import annotations

import pytest

from tests.support.house import a_house, person

TITLE = {"default": "en-US", "values": {"en-US": "Evening", "de-DE": "Abend", "it_CH": "Serata"}}


@pytest.mark.parametrize(
    ("query", "accepted", "title", "page"),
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
async def test_a_page_finds_the_text_for_its_reader(query, accepted, title, page):
    """Region and letter case hide no text, and nothing that a browser sends fails a page."""
    async with a_house() as house:
        event = await house.open_event(title=TITLE)
        headers = {"accept-language": accepted.encode("latin-1")} if accepted else {}
        shown = await house.public.get(f"/e/{event}{query}", headers=headers)
        assert shown.status_code == 200
        assert f">{title}</h1>" in shown.text
        assert shown.headers["content-language"] == page


async def test_a_reader_who_names_no_language_gets_the_events():
    """A German event is German for who sends no Accept-Language, unless the address says otherwise."""
    async with a_house() as house:
        event = await house.open_event(title={"default": "de", "values": {"de": "Abend"}})
        assert (await house.public.get(f"/e/{event}")).headers["content-language"] == "de"
        assert (await house.public.get(f"/e/{event}?lang=en")).headers["content-language"] == "en"
        made = (await house.register(event)).json()
        registration = (await house.organizer.get(f"/v1/registrations/{made['registration']['id']}")).json()
        assert registration["contact"]["locale"] == "de"
        page = await house.public.get(f"/r/{made['link']}")
        assert page.headers["content-language"] == "de"


async def test_imported_guests_get_the_events_language():
    """What the importer's browser speaks says nothing about the guests."""
    async with a_house() as house:
        event = await house.open_event(title={"default": "de", "values": {"de": "Abend"}})
        sent = await house.organizer.post(
            f"/v1/events/{event}/imports",
            content=b"name,email,categories\nAda,ada@example.org,std\n",
            headers={"content-type": "text/csv", "accept-language": "en"},
        )
        assert sent.status_code == 200
        (row,) = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert row["contact"]["locale"] == "de"


@pytest.mark.parametrize(
    ("sent", "kept"), [("de_DE", "de-DE"), ("tlh", "tlh"), ("zh-Hant-TW", "zh-Hant-TW"), ("x-own", "x-own")]
)
async def test_well_formed_locales_are_taken(sent, kept):
    """A locale that nobody knows, or that is spelled as systems do, is no reason to turn anybody away."""
    async with a_house() as house:
        event = await house.open_event()
        body = person()
        body["contact"]["locale"] = sent
        made = await house.register(event, body)
        assert made.status_code == 201
        found = await house.organizer.get(f"/v1/registrations/{made.json()['registration']['id']}")
        assert found.json()["contact"]["locale"] == kept


async def test_the_default_may_be_written_in_another_way():
    """`default` names a text whatever letter case or region it is written with."""
    async with a_house() as house:
        event = await house.open_event(title={"default": "DE", "values": {"en": "Evening", "de-DE": "Abend"}})
        title = (await house.public.get(f"/v1/events/{event}")).json()["title"]
        assert title == {"default": "de-DE", "values": {"en": "Evening", "de-DE": "Abend"}}
