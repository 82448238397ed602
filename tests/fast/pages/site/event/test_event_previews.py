"""Secret preview links to draft events."""

from tests.support.platform import EVENT, running_platform


async def test_preview_link_shows_the_draft_and_redirects_once_it_is_open():
    async with running_platform() as platform:
        event = (await platform.organizer.post("/v1/events", json=EVENT)).json()["id"]
        path = f"/v1/events/{event}/preview"
        assert (await platform.organizer.get(path)).json() == {"url": None}
        url = (await platform.organizer.post(path)).json()["url"]
        assert (await platform.organizer.post(path)).json()["url"] == url
        page = await platform.public.get(url)
        assert page.status_code == 200
        assert "Preview. Nobody can register" in page.text
        assert "disabled>Continue<" in page.text
        assert (await platform.public.get(f"/e/{event}")).status_code == 404
        await platform.organizer.post(f"/v1/events/{event}/open")
        assert (await platform.public.get(url)).headers["location"].startswith(f"/e/{event}")
        assert (await platform.organizer.get(path)).json()["url"].endswith(f"/e/{event}")


async def test_revoked_or_forged_preview_link_returns_404():
    async with running_platform() as platform:
        event = (await platform.organizer.post("/v1/events", json=EVENT)).json()["id"]
        path = f"/v1/events/{event}/preview"
        first = (await platform.organizer.post(path)).json()["url"]
        assert (await platform.organizer.delete(path)).status_code == 204
        assert (await platform.public.get(first)).status_code == 404
        second = (await platform.organizer.post(path)).json()["url"]
        assert second != first
        assert (await platform.public.get(first)).status_code == 404
        assert (await platform.public.get(second)).status_code == 200
        assert (await platform.public.get(second[:-2] + "aa")).status_code == 404
