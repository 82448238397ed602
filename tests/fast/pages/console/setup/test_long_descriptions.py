"""Tests the size limits for event descriptions in the console's form and in the API."""

from tests.support.console.browsing import running_console
from veltrix.domain import limits


async def test_longest_non_ascii_description_fits_the_form_size_limit():
    """URL encoding triples each non-ASCII byte."""
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        event = await platform.open_event()
        await member.open(f"/console/events/{event}/settings/details")
        await member.send({"description": "語" * limits.DESCRIPTION_MAX_CHARS})
        assert (await platform.organizer.get(f"/v1/events/{event}")).text.count(
            "語"
        ) >= limits.DESCRIPTION_MAX_CHARS


async def test_too_much_text_is_refused_with_advice():
    """Each translation is within the limit for a description, but together they make the event too large."""
    async with running_console() as (platform, _, _browser):
        description = dict.fromkeys(("en", "de", "fr", "it"), "ä" * limits.DESCRIPTION_MAX_CHARS)
        response = await platform.organizer.patch(
            f"/v1/events/{await platform.open_event()}", json={"description": description}
        )
        assert response.status_code == 413
        assert "all languages count together" in response.text
