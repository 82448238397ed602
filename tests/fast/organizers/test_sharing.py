"""Short addresses, QR codes and posters."""

from __future__ import annotations

import io

import httpx
import pypdfium2
import pytest
from PIL import Image
from pypdfium2.raw import FPDF_PAGEOBJ_IMAGE

from tests.support.clock import wall_clock
from tests.support.console.browsing import a_console
from tests.support.house import EVENT, a_house
from veltrix.domain import limits


async def choose(client: httpx.AsyncClient, event: str, word: str) -> httpx.Response:
    """Choose a short address."""
    return await client.put(f"/v1/events/{event}/short-address", json={"word": word})


async def test_a_short_address_leads_to_the_event():
    """In capitals too, and also an earlier one, which may be on a poster."""
    async with a_house() as house:
        event = await house.open_event()
        none = await house.organizer.get(f"/v1/events/{event}/short-address")
        assert none.json() == {"word": None, "url": None}
        assert (await choose(house.organizer, event, "party")).status_code == 200
        assert (await choose(house.organizer, event, "Fest-27")).json()["word"] == "fest-27"
        for word in ("party", "FEST-27"):
            found = await house.public.get(f"/s/{word}")
            assert (found.status_code, found.headers["location"]) == (302, f"/e/{event}")
        assert (await house.public.get("/s/nothing")).status_code == 404
        shown = await house.organizer.get(f"/v1/events/{event}/short-address")
        assert shown.json()["url"].endswith("/s/fest-27")


@pytest.mark.parametrize("step_ms", [0, -1_000])
async def test_the_word_chosen_last_is_the_short_address(step_ms):
    """Also within one millisecond, or if the clock of the next process is behind."""
    async with a_house() as house:
        event = await house.open_event()
        wall_clock.freeze()
        for word in ("party", "fest", "ball", "party", "fest"):
            assert (await choose(house.organizer, event, word)).status_code == 200
            shown = await house.organizer.get(f"/v1/events/{event}/short-address")
            assert shown.json()["word"] == word
            wall_clock.advance(step_ms)


async def test_nobody_takes_a_word_that_is_in_use():
    """Neither for another event of the organizer, until the first one is cancelled, nor as somebody else."""
    async with a_house() as house:
        first, second = await house.open_event(), await house.open_event(slug="next")
        assert (await choose(house.organizer, first, "party")).status_code == 200
        other = house.client(await house.new_key("write", "read", organizer="other"))
        theirs = (await other.post("/v1/events", json=EVENT)).json()["id"]
        for client, event in ((house.organizer, second), (other, theirs)):
            taken = await choose(client, event, "party")
            assert (taken.status_code, taken.json()["errors"][0]["field"]) == (422, "/word")
        await house.organizer.post(f"/v1/events/{first}/cancel")
        assert (await choose(other, theirs, "party")).status_code == 422
        assert (await choose(house.organizer, second, "party")).status_code == 200
        assert (await house.public.get("/s/party")).headers["location"] == f"/e/{second}"


@pytest.mark.parametrize("word", ["a", "-party", "my party", "straße", "a/b", "x" * 40 + "y", ""])
async def test_a_word_is_easy_to_type(word):
    """Anything else is refused with its field."""
    async with a_house() as house:
        refused = await choose(house.organizer, await house.open_event(), word)
        assert (refused.status_code, refused.json()["errors"][0]["field"]) == (422, "/word")


async def test_an_event_has_so_many_words():
    """The limit counts all that work."""
    async with a_house() as house:
        event = await house.open_event()
        for number in range(limits.SHORT_ADDRESSES_PER_EVENT_MAX):
            assert (await choose(house.organizer, event, f"party-{number}")).status_code == 200
        assert (await choose(house.organizer, event, "party-0")).status_code == 200
        assert (await choose(house.organizer, event, "party")).status_code == 422


async def test_organizers_share_an_event():
    """The page has the addresses, the code and a poster; a word that is refused stays in its field."""
    async with a_console() as (house, _, browser):
        event = await house.open_event(slug="summer")
        member = await browser()
        page = await member.open(f"/console/events/{event}/share")
        assert "/e/acme/summer" in page and "/embed.js" in page
        assert "is not a short address" in await member.send({"word": "no way"})
        assert 'value="no way"' in member.page.text
        assert "/s/summer" in await member.send({"word": "summer"})
        for kind, begin in (("svg", b"<svg"), ("png", b"\x89PNG"), ("pdf", b"%PDF")):
            await member.open(f"/console/events/{event}/qr-code?format={kind}")
            assert member.page.content.startswith(begin)
        await member.open(f"/console/events/{event}/qr-code?format=gif")
        assert member.page.status_code == 400


async def test_a_poster_has_the_events_own_picture():
    """Without one, it has the picture that is drawn for the event."""
    async with a_house() as house:
        event = await house.open_event()
        path = f"/v1/events/{event}/qr-code?format=pdf"
        photo = io.BytesIO()
        Image.new("RGB", (1200, 800), "#a04010").save(photo, "JPEG")

        async def pictures() -> list[tuple[int, int]]:
            (page,) = pypdfium2.PdfDocument((await house.organizer.get(path)).content)
            return [each.get_px_size() for each in page.get_objects([FPDF_PAGEOBJ_IMAGE])]

        assert await pictures() == []
        headers = {"content-type": "image/jpeg"}
        made = await house.organizer.post("/v1/images?use=picture", content=photo.getvalue(), headers=headers)
        assert made.status_code == 201, made.text
        await house.organizer.put(f"/v1/events/{event}/branding", json={"picture": made.json()["id"]})
        assert await pictures() == [(1200, 800)]
