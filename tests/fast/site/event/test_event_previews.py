"""The page of an event before the public sees it."""

from tests.support.house import EVENT, a_house


async def test_a_link_shows_a_draft_until_it_opens():
    """Nobody needs an account. The public address shows nothing yet, and afterwards the link leads there."""
    async with a_house() as house:
        event = (await house.organizer.post("/v1/events", json=EVENT)).json()["id"]
        path = f"/v1/events/{event}/preview"
        assert (await house.organizer.get(path)).json() == {"url": None}
        url = (await house.organizer.post(path)).json()["url"]
        assert (await house.organizer.post(path)).json()["url"] == url
        page = await house.public.get(url)
        assert (page.status_code, "Preview. Nobody can register" in page.text) == (200, True)
        assert "disabled>Continue<" in page.text
        assert (await house.public.get(f"/e/{event}")).status_code == 404
        await house.organizer.post(f"/v1/events/{event}/open")
        assert (await house.public.get(url)).headers["location"].startswith(f"/e/{event}")
        assert (await house.organizer.get(path)).json()["url"].endswith(f"/e/{event}")


async def test_a_link_to_a_draft_can_be_ended():
    """A new one is another one. Nobody can guess it from the id of the event."""
    async with a_house() as house:
        event = (await house.organizer.post("/v1/events", json=EVENT)).json()["id"]
        path = f"/v1/events/{event}/preview"
        first = (await house.organizer.post(path)).json()["url"]
        assert (await house.organizer.delete(path)).status_code == 204
        assert (await house.public.get(first)).status_code == 404
        second = (await house.organizer.post(path)).json()["url"]
        assert second != first
        assert (await house.public.get(first)).status_code == 404
        assert (await house.public.get(second)).status_code == 200
        assert (await house.public.get(second[:-2] + "aa")).status_code == 404
