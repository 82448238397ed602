"""The first page of a server leads visitors to events, and organizers to the console."""

import pytest

from tests.support.house import a_house, quick


async def test_it_leads_to_events_and_to_the_console():
    """Organizers without public events are not named."""
    async with a_house() as house:
        assert "/e/acme" not in (await house.public.get("/")).text
        event = await house.open_event()
        page = (await house.public.get("/")).text
        assert 'href="/e/acme?lang=en"' in page
        assert 'href="/console"' in page
        assert (await house.public.get("/e/acme")).status_code == 200, event


@pytest.mark.parametrize("chosen", ["/e/acme", "https://www.example.org/events"])
async def test_operators_choose_where_it_leads(chosen):
    """`http.start_page` is a page of Veltrix or of another website."""
    async with a_house(quick(start_page=chosen)) as house:
        answer = await house.public.get("/", follow_redirects=False)
        assert (answer.status_code, answer.headers["location"]) == (302, chosen)


async def test_events_are_filtered_and_ordered():
    """Page by page, and a cursor belongs to its selection."""
    async with a_house() as house:
        ids = [
            await house.open_event(
                slug=f"e{day}", starts_at=f"2031-10-0{day}T19:00", ends_at=f"2031-10-0{day}T22:00"
            )
            for day in (2, 3, 1)
        ]
        await house.organizer.post(f"/v1/events/{ids[0]}/close")

        async def listed(query):
            found, cursor = [], ""
            while cursor is not None:
                page = (await house.organizer.get(f"/v1/events?limit=1&{query}{cursor}")).json()
                found += [each["id"] for each in page["items"]]
                cursor = page["next_cursor"] and f"&cursor={page['next_cursor']}"
            return found

        assert await listed("order=start") == [ids[2], ids[0], ids[1]]
        assert await listed("order=-start&status=open") == [ids[1], ids[2]]
        assert await listed("status=draft") == []
        assert (await house.organizer.get("/v1/events?order=title")).status_code == 400


async def test_events_are_found_by_metadata():
    """Their organizer's own data. Nobody else sees it, a patch changes single entries,."""
    async with a_house() as house:
        first = await house.open_event(slug="one", metadata={"crm": "Émile 7", "team": "a"})
        second = await house.open_event(slug="two", metadata={"crm": "8", "team": "a"})
        third = await house.open_event(slug="three")

        async def found(entry, **more):
            answer = await house.organizer.get("/v1/events", params={"metadata": entry, **more})
            assert answer.status_code == 200, answer.text
            return {each["id"] for each in answer.json()["items"]}

        assert await found("crm:emile 7") == {first}
        assert await found("team:a") == {first, second}
        assert await found("team:a", order="start", status="open") == {first, second}
        assert await found("team:") == {third}
        assert (await house.organizer.get("/v1/events?metadata=team")).status_code == 400
        changed = await house.organizer.patch(
            f"/v1/events/{second}", json={"metadata": {"team": None, "x": "y"}}
        )
        assert changed.json()["metadata"] == {"crm": "8", "x": "y"}
        assert "metadata" not in (await house.public.get(f"/v1/events/{second}")).json()


async def test_an_answer_names_every_mistake():
    """A developer corrects a body once, and not once for each field."""
    body = {
        "slug": 5,
        "titel": "x",
        "pools": [{"key": "a", "capacity": "two"}, {"capacity": 1}],
        "categories": [],
    }
    async with a_house() as house:
        answer = (await house.organizer.post("/v1/events", json=body)).json()
    fields = [each["field"] for each in answer["errors"]]
    assert fields[:4] == ["/slug", "/titel", "/pools/0/capacity", "/pools/1/key"]
    assert {"/title", "/time_zone", "/starts_at", "/ends_at"} <= set(fields)
    assert len(fields) == len(set(fields))


async def test_a_mistake_before_broken_json_is_no_defect():
    """What is wrong with a field is found first, and then that the rest is no JSON."""
    async with a_house() as house:
        headers = {"content-type": "application/json"}
        answer = await house.organizer.post("/v1/events", content=b'{"titel": NaN}', headers=headers)
    assert (answer.status_code, answer.json()["errors"][0]["field"]) == (400, "")
