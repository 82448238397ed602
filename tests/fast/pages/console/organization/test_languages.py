"""Organizers choose their region and the languages that they offer."""

import pytest

from tests.support.console.browsing import running_console
from tests.support.platform import running_platform
from tests.support.site.ticket_form import fetch_html

DIALOG = "/console/branding/languages"
EVENING = {"starts_at": "2037-02-25T19:00", "ends_at": "2037-02-25T21:00"}


async def test_pages_follow_the_region_and_the_offered_languages():
    """An event's own languages take precedence.

    Saving the branding without region and languages keeps both.
    """
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        assert "English, Deutsch, Français" in await member.open("/console/branding")
        await member.open(DIALOG)
        assert 'value="US" selected' in await member.send({"region": "US"})
        assert member.page.status_code == 422
        assert "United States" in await member.send({"region": "US", "language.en": "1", "language.de": "1"})
        saved = (await platform.organizer.put("/v1/branding", json={"name": "Acme"})).json()
        assert (saved["region"], saved["languages"]) == ("US", ["en", "de"])

        event = await platform.open_event(**EVENING)
        page = await fetch_html(platform, f"/e/{event}?lang=fr")
        assert "February 25, 2037" in page
        assert "7:00 PM" in page
        assert 'hreflang="de"' in page
        assert 'hreflang="fr"' not in page
        assert "25. Februar 2037" in await fetch_html(platform, f"/e/{event}?lang=de")
        assert "February 25, 2037" in await member.open(f"/console/events/{event}")
        assert "subject.fr" not in await member.open(f"/console/events/{event}/messages/new")
        link = (await platform.register(event)).json()["link"]
        assert "7:00 PM" in await fetch_html(platform, f"/r/{link}")
        french = await platform.open_event(**EVENING, languages=["fr"])
        assert "25 février 2037" in await fetch_html(platform, f"/e/{french}")


@pytest.mark.parametrize(
    ("body", "field"), [({"region": "XX"}, "/region"), ({"languages": ["en", "tlh"]}, "/languages/1")]
)
async def test_an_unknown_region_or_language_is_refused(body, field):
    async with running_platform() as platform:
        refused = await platform.organizer.put("/v1/branding", json=body)
        assert [error["field"] for error in refused.json()["errors"]] == [field]
