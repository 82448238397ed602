"""Creates sample data for a series of hybrid meetups, whose dates follow the series' presentation."""

from __future__ import annotations

from tests.support.filling.announcements import CLUB
from tests.support.filling.organizers import PNG_HEADERS, picture
from tests.support.filling.platform import RemotePlatform
from tests.support.meetups import MEETUP, PRESENTATION, SPEAKERS, STREAM

QUESTIONS = [{"key": "company", "label": "Company"}, {"key": "topic", "label": "Topic"}]


async def create_hybrid_series(platform: RemotePlatform) -> None:
    """Repeat an event with its print design, add sponsors to the series, and give one date its own text."""
    first = await platform.create_event(CLUB, "meetup", form={"questions": QUESTIONS}, **MEETUP)
    await platform.api(CLUB, "PUT", f"/v1/events/{first}/presentation", PRESENTATION)
    design = {"lists": {"question": "company", "more_questions": ["topic"]}}
    await platform.api(CLUB, "PUT", f"/v1/events/{first}/print-design", design)
    series, (_, second) = await platform.repeat_weekly(CLUB, first, 2)

    logo = await platform.api(CLUB, "POST", "/v1/images", content=picture("#aa5500"), **PNG_HEADERS)
    cards = [{"key": "harbour", "name": "Harbour Ltd", "picture": logo["id"]}]
    sponsors = {"key": "sponsors", "title": "Sponsors", "logos": True, "cards": cards}
    shared = PRESENTATION | {"sections": [SPEAKERS, sponsors]}
    await platform.api(CLUB, "PUT", f"/v1/series/{series}/presentation", shared)
    own = shared | {"instructions": "Bring cake."}
    await platform.api(CLUB, "PUT", f"/v1/events/{second}/presentation", own)

    platform.read_later("", f"/e/{second}", has=["On tides", "Harbour Ltd"])
    for name, ticket_type in (("Rosa Room", "room"), ("Onno Online", "online")):
        guest = await platform.register_guest(second, name, ticket_type, answers={"topic": "Tides"})
        # The recording keeps which of these texts each holder sees.
        platform.read_later("", f"/r/{guest['link']}", has=["Bring cake.", "Door code 4711.", STREAM])
