"""Tests of the console page on which organizers translate an event's texts."""

from __future__ import annotations

import re

import pytest

from tests.support.console.browsing import a_console
from tests.support.console.forms import form_of
from tests.support.house import notices_of, person
from tests.support.series.series import a_series, dates, settled
from tests.support.site.ticket_form import details, shown

pytestmark = pytest.mark.usefixtures("nothing_is_cached")
DINNER = {
    "title": "Dinner",
    "description": "Three courses",
    "venue": "Town hall",
    "payment": {"at_door": True},
    "form": {
        "questions": [{"key": "meal", "label": "Meal", "kind": "choice", "choices": {"default": "Fish"}}]
    },
}
GERMAN = {
    "Dinner": "Abendessen",
    "Three courses": "Drei Gänge",
    "Town hall": "Rathaus",
    "Standard": "Normalpreis",
    "Meal": "Gericht",
    "Fish": "Fisch",
}


async def translate(member, event, translations, meanwhile=None):
    page = await member.open(path := f"/console/events/{event}/settings/translations?into=de")
    names = dict(re.findall(r'<label[^>]*>\s*([^<]*?)\s*<.*?name="(text\.\w+)"', page, re.DOTALL))
    if meanwhile:
        await meanwhile
    return await member.send(form_of(page) | {names[text]: new for text, new in translations.items()}, path)


async def test_translations_reach_visitors_and_can_be_removed():
    """Translating the venue does not relocate the event, so it triggers no mail and no refund offer."""
    async with a_console() as (house, _, browser):
        event, member = await house.open_event(**DINNER), await browser()
        assert (await house.register(event, person())).is_success
        notices = await notices_of(house)
        for is_translated in True, False:
            await translate(member, event, GERMAN if is_translated else dict.fromkeys(GERMAN, ""))
            pages = await shown(house, f"/e/{event}?lang=de") + await details(house, event, "n.std=1&lang=de")
            assert {text in pages for text in GERMAN.values()} == {is_translated}
            assert ("Translations" in await member.open(f"/console/events/{event}/settings")) == is_translated
        assert await notices_of(house) == notices
        assert not (await house.organizer.get(f"/v1/events/{event}")).json()["full_refund_until"]


async def test_translating_a_series_translates_its_occurrences():
    async with a_console() as (house, _, browser):
        first = await house.open_event(**DINNER, starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00")
        series = await a_series(house, event=first)
        await translate(await browser(), series, GERMAN)
        await settled(house, series)
        assert "Rathaus" in await shown(house, f"/e/{(await dates(house, series))[-1]['event']}?lang=de")


async def test_concurrently_changed_original_prevents_saving_and_keeps_other_input():
    async with a_console() as (house, _, browser):
        event = await house.open_event(**DINNER)
        change = house.organizer.patch(f"/v1/events/{event}", json={"title": "Lunch"})
        typed = form_of(await translate(await browser(), event, GERMAN, change)).values()
        assert "Rathaus" in typed
        assert "Abendessen" not in typed
        assert "Rathaus" not in await shown(house, f"/e/{event}?lang=de")


@pytest.mark.parametrize("original", GERMAN)
async def test_overlong_translation_is_marked_at_its_field(original):
    async with a_console() as (house, _, browser):
        page = await translate(await browser(), await house.open_event(**DINNER), {original: "x" * 20_001})
        assert page.count('aria-invalid="true"') == 1
