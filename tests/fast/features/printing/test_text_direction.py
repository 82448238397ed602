"""Users' text keeps its own direction in a PDF of any language."""

import pytest

from tests.support.platform import running_platform
from tests.support.printing import pages_of


@pytest.mark.parametrize("language", ["ar", "en"])
async def test_a_latin_address_begins_with_its_house_number(language):
    """Without bidi isolation, an Arabic ticket shows the number to the right of the street."""
    async with running_platform() as platform:
        event = await platform.open_event(venue="987 Quay St.", languages=[language])
        link = (await platform.register(event)).json()["link"]
        (page,) = pages_of(await platform.public.get(f"/r/{link}/tickets.pdf?lang={language}"))
    text = page.get_textpage()
    number, street = (text.get_charbox(text.search(word).get_next()[0]) for word in ("987", "Quay"))
    assert number[0] < street[0]
