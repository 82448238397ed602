"""Secret preview links to draft events."""

from tests.support.house import EVENT, a_house


async def test_preview_link_shows_the_draft_and_redirects_once_it_is_open():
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


async def test_revoked_or_forged_preview_link_returns_404():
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
