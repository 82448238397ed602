"""The server's start page, and listing and validating events through the API."""

import pytest

from tests.support.platform import EVENT, fast_settings, running_platform

pytestmark = pytest.mark.extended


async def test_start_page_links_to_the_console_and_organizers_with_public_events():
    async with running_platform() as platform:
        assert "/e/acme" not in (await platform.public.get("/")).text
        event = await platform.open_event()
        page = (await platform.public.get("/")).text
        assert 'href="/e/acme?lang=en"' in page
        assert 'href="/console"' in page
        assert (await platform.public.get("/e/acme")).status_code == 200, event


async def test_start_page_lists_an_organizer_who_comes_after_many_others():
    async with running_platform() as platform:
        for number in range(25):
            organizer = platform.client(await platform.new_key("write", organizer=f"aa-{number}"))
            (await organizer.post("/v1/events", json=EVENT)).raise_for_status()
        await platform.open_event()
        page = (await platform.public.get("/")).text
        assert "/e/acme" in page and "/e/aa-" not in page


@pytest.mark.parametrize("chosen", ["/e/acme", "https://www.example.org/events"])
async def test_start_page_redirects_to_the_configured_url(chosen):
    async with running_platform(fast_settings(start_page=chosen)) as platform:
        response = await platform.public.get("/", follow_redirects=False)
        assert (response.status_code, response.headers["location"]) == (302, chosen)


async def test_event_list_is_filtered_and_ordered_across_pages():
    async with running_platform() as platform:
        ids = [
            await platform.open_event(
                slug=f"e{day}", starts_at=f"2031-10-0{day}T19:00", ends_at=f"2031-10-0{day}T22:00"
            )
            for day in (2, 3, 1)
        ]
        await platform.organizer.post(f"/v1/events/{ids[0]}/close")

        async def list_ids(query):
            event_ids = []
            cursor = ""
            while cursor is not None:
                page = (await platform.organizer.get(f"/v1/events?limit=1&{query}{cursor}")).json()
                event_ids += [item["id"] for item in page["items"]]
                cursor = page["next_cursor"] and f"&cursor={page['next_cursor']}"
            return event_ids

        assert await list_ids("order=start") == [ids[2], ids[0], ids[1]]
        assert await list_ids("order=-start&status=open") == [ids[1], ids[2]]
        assert await list_ids("status=draft") == []
        assert (await platform.organizer.get("/v1/events?order=title")).status_code == 400


async def test_event_metadata_is_searchable_patchable_and_private():
    async with running_platform() as platform:
        first = await platform.open_event(slug="one", metadata={"crm": "Émile 7", "team": "a"})
        second = await platform.open_event(slug="two", metadata={"crm": "8", "team": "a"})
        third = await platform.open_event(slug="three")

        async def search_ids(entry, **params):
            response = await platform.organizer.get("/v1/events", params={"metadata": entry, **params})
            assert response.status_code == 200, response.text
            return {item["id"] for item in response.json()["items"]}

        assert await search_ids("crm:emile 7") == {first}
        assert await search_ids("team:a") == {first, second}
        assert await search_ids("team:a", order="start", status="open") == {first, second}
        assert await search_ids("team:") == {third}
        assert (await platform.organizer.get("/v1/events?metadata=team")).status_code == 400
        changed = await platform.organizer.patch(
            f"/v1/events/{second}", json={"metadata": {"team": None, "x": "y"}}
        )
        assert changed.json()["metadata"] == {"crm": "8", "x": "y"}
        assert "metadata" not in (await platform.public.get(f"/v1/events/{second}")).json()


async def test_validation_reports_all_invalid_fields_at_once():
    body = {
        "slug": 5,
        "titel": "x",
        "pools": [{"key": "a", "capacity": "two"}, {"capacity": 1}],
        "categories": [],
    }
    async with running_platform() as platform:
        response = (await platform.organizer.post("/v1/events", json=body)).json()
    fields = [item["field"] for item in response["errors"]]
    assert fields[:4] == ["/slug", "/titel", "/pools/0/capacity", "/pools/1/key"]
    assert {"/title", "/time_zone", "/starts_at", "/ends_at"} <= set(fields)
    assert len(fields) == len(set(fields))


async def test_unknown_field_followed_by_malformed_json_returns_400():
    async with running_platform() as platform:
        headers = {"content-type": "application/json"}
        response = await platform.organizer.post("/v1/events", content=b'{"titel": NaN}', headers=headers)
    assert (response.status_code, response.json()["errors"][0]["field"]) == (400, "")
