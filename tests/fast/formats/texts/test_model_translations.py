"""Machine-translated languages are marked as such, and are used only for attendees."""

from tests.support.platform import running_platform
from veltrix.formats.texts import LANGUAGES, STANDARD_LANGUAGES, is_model_translated


def test_all_but_the_standard_languages_are_marked_as_model_translated():
    assert tuple(tag for tag in LANGUAGES if not is_model_translated(tag)) == STANDARD_LANGUAGES


async def test_organizer_falls_back_to_their_next_preferred_language():
    """Texts for organizers have no Italian translation."""
    headers = {"accept-language": "it, de;q=0.5"}
    async with running_platform() as platform:
        for client, language in ((platform.organizer, "de"), (platform.public, "it")):
            response = await client.get("/v1/events/evt_none", headers=headers)
            assert response.headers["content-language"] == language
