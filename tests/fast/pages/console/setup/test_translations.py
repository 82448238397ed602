"""Tests of the console page on which organizers translate an event's texts."""

from __future__ import annotations

import re

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.platform import notices_of, order_body
from tests.support.series.series import create_weekly_series, fetch_dates, wait_for_series
from tests.support.site.ticket_form import fetch_details_step, fetch_html

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
DINNER_EVENT = {
    "title": "Dinner",
    "description": "Three courses",
    "venue": "Town hall",
    "payment": {"at_door": True},
    "form": {
        "questions": [{"key": "meal", "label": "Meal", "kind": "choice", "choices": {"default": "Fish"}}]
    },
}
GERMAN_TRANSLATIONS = {
    "Dinner": "Abendessen",
    "Three courses": "Drei Gänge",
    "Town hall": "Rathaus",
    "Standard": "Normalpreis",
    "Meal": "Gericht",
    "Fish": "Fisch",
}


async def translate(member, event, translations, concurrent_change=None):
    """Submit German translations, keyed by their original text, and return the next page.

    `concurrent_change` is awaited between opening and submitting the form.
    """
    page = await member.open(path := f"/console/events/{event}/settings/translations?into=de")
    field_by_original = dict(re.findall(r'<label[^>]*>\s*([^<]*?)\s*<.*?name="(text\.\w+)"', page, re.DOTALL))
    if concurrent_change:
        await concurrent_change
    return await member.send(
        form_of(page) | {field_by_original[text]: new for text, new in translations.items()}, path
    )


async def test_translations_reach_visitors_and_can_be_removed():
    """Translating the venue does not relocate the event, so it triggers no mail and no refund offer."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**DINNER_EVENT)
        member = await sign_in()
        assert (await platform.register(event, order_body())).is_success
        notices = await notices_of(platform)
        for is_translated in True, False:
            await translate(
                member,
                event,
                GERMAN_TRANSLATIONS if is_translated else dict.fromkeys(GERMAN_TRANSLATIONS, ""),
            )
            # Fetch the event page, and the checkout form for one `std` ticket.
            pages = await fetch_html(platform, f"/e/{event}?lang=de") + await fetch_details_step(
                platform, event, "n.std=1&lang=de"
            )
            assert {text in pages for text in GERMAN_TRANSLATIONS.values()} == {is_translated}
            assert ("Translations" in await member.open(f"/console/events/{event}/settings")) == is_translated
        assert await notices_of(platform) == notices
        assert not (await platform.organizer.get(f"/v1/events/{event}")).json()["full_refund_until"]


async def test_translating_a_series_translates_its_occurrences():
    async with running_console() as (platform, _, sign_in):
        first = await platform.open_event(
            **DINNER_EVENT, starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00"
        )
        series = await create_weekly_series(platform, event=first)
        await translate(await sign_in(), series, GERMAN_TRANSLATIONS)
        await wait_for_series(platform, series)
        assert "Rathaus" in await fetch_html(
            platform, f"/e/{(await fetch_dates(platform, series))[-1]['event']}?lang=de"
        )


async def test_concurrently_changed_original_prevents_saving_and_keeps_other_input():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**DINNER_EVENT)
        change = platform.organizer.patch(f"/v1/events/{event}", json={"title": "Lunch"})
        typed = form_of(await translate(await sign_in(), event, GERMAN_TRANSLATIONS, change)).values()
        assert "Rathaus" in typed
        assert "Abendessen" not in typed
        assert "Rathaus" not in await fetch_html(platform, f"/e/{event}?lang=de")


@pytest.mark.parametrize("original", GERMAN_TRANSLATIONS)
async def test_overlong_translation_is_marked_at_its_field(original):
    async with running_console() as (platform, _, sign_in):
        page = await translate(
            await sign_in(), await platform.open_event(**DINNER_EVENT), {original: "x" * 20_001}
        )
        assert page.count('aria-invalid="true"') == 1
