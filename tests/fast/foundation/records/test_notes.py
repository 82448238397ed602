"""Organizers' notes and tags about registrations."""

import asyncio
from unittest.mock import patch

from tests.support.platform import order_body, running_platform
from tests.support.registrations.erasure import erase
from veltrix.ports.documents import Selection


async def change_note(platform, registration, **body):
    """Change a note and return the response body."""
    response = await platform.organizer.patch(f"/v1/registrations/{registration}/note", json=body)
    assert response.status_code == 200, response.text
    return response.json()


async def search_names(platform, event, **query):
    body = (await platform.organizer.get(f"/v1/events/{event}/registrations", params=query)).json()
    return [row["contact"]["name"] for row in body["items"]]


async def test_notes_and_tags_are_found_and_exported():
    async with running_platform() as platform:
        event = await platform.open_event()
        ada, bo = [
            (await platform.register(event, order_body(name))).json()["registration"]["id"]
            for name in ("Ada", "Bo")
        ]
        assert await search_names(platform, event, tag="vip") == []
        note = await change_note(platform, ada, text="Arrives late", tags=["VIP", "Vip", "speaker"])
        assert (note["text"], note["tags"], note["version"]) == ("Arrives late", ["VIP", "speaker"], 1)
        assert (await change_note(platform, ada, add_tags=["vip"], text="Arrives late"))["version"] == 1
        assert (await change_note(platform, ada, remove_tags=["Speaker"], add_tags=["press"]))["tags"] == [
            "VIP",
            "press",
        ]
        await change_note(platform, bo, add_tags=["press"])
        assert (
            await search_names(platform, event, tag="vip")
            == await search_names(platform, event, q="late ada")
            == ["Ada"]
        )
        assert await search_names(platform, event, tag="VIP,press") == ["Bo", "Ada"]
        assert await search_names(platform, event, tag="speaker") == []
        totals = (await platform.organizer.get(f"/v1/events/{event}/summary")).json()
        assert totals["tags"] == {"press": 2, "VIP": 1}
        platform.service.foundation.people.texts.clear()
        assert (await platform.organizer.get(f"/v1/events/{event}/summary")).json()["tags"] == totals["tags"]
        rows = (await platform.organizer.get(f"/v1/events/{event}/export?format=csv")).text.splitlines()
        assert ",note,tags," in rows[0]
        assert ',Arrives late,"VIP, press",' in rows[1]


async def test_a_repeated_search_of_events_without_notes_reads_only_recent_notes():
    async with running_platform() as platform:
        past, first, second = [await platform.open_event() for _ in range(3)]
        old, new = [(await platform.register(event)).json()["registration"]["id"] for event in (past, first)]
        for number in range(12):  # more than the first page
            await change_note(platform, old, text=str(number))
            await asyncio.sleep(6)
        notes = platform.service.foundation.stores.notes
        people = platform.service.foundation.people
        await people.texts.search("acme", [first, second], "ada", wait_s=1)
        await change_note(platform, new, tags=["VIP"])
        with patch.object(notes._records, "page", wraps=notes._records.page) as read_page:
            await people.refresh()
            read_page.assert_not_called()
            await people.texts.search("acme", [first, second], "ada", wait_s=1)
        assert read_page.call_count == 1
        assert await people.texts.tag_counts("acme", first) == {"VIP": 1}


async def test_only_organizers_see_notes():
    async with running_platform() as platform:
        event = await platform.open_event()
        created = (await platform.register(event)).json()
        await change_note(platform, created["registration"]["id"], text="Secret", tags=["hidden"])
        path = f"/v1/registrations/{created['link']}"
        for suffix in ("", "/export"):
            response = await platform.public.get(path + suffix)
            assert response.status_code == 200
            assert "Secret" not in response.text and "hidden" not in response.text
        assert (await platform.public.get(f"{path}/note")).status_code == 401
        assert (await platform.organizer.get(f"{path}/note")).json()["type"].endswith("organizers_only")
        reader = platform.client(await platform.new_key("read"))
        note = f"/v1/registrations/{created['registration']['id']}/note"
        assert (await reader.get(note)).json()["text"] == "Secret"
        assert (await reader.patch(note, json={"text": "x"})).status_code == 403
        stranger = platform.client(await platform.new_key("write", organizer="other"))
        assert (await stranger.get(note)).status_code == 404
        report = await platform.organizer.get("/v1/people/export", params={"email": "ada@example.org"})
        assert report.json()["events"][0]["notes"][0]["text"] == "Secret"


async def test_a_note_is_erased_with_its_person():
    async with running_platform() as platform:
        event = await platform.open_event()
        ada, bo = [
            (await platform.register(event, order_body(name))).json()["registration"]["id"]
            for name in ("Ada", "Bo")
        ]
        await change_note(platform, ada, text="Secret", tags=["vip"])
        await change_note(platform, bo, text="Kept")
        assert await search_names(platform, event, q="secret") == ["Ada"]
        (stored,) = await platform.documents.documents(Selection("acme", "note", about=ada), limit=9)
        assert b"Secret" not in stored.content
        await erase(platform, event, "ada@example.org")
        path = f"/v1/events/{event}/registrations"
        for query in ({"q": "secret"}, {"tag": "vip"}):
            assert (await platform.organizer.get(path, params=query)).json()["total"] == 0
        note = f"/v1/registrations/{ada}/note"
        assert (await platform.organizer.get(note)).json()["text"] == ""
        assert (
            (await platform.organizer.patch(note, json={"text": "x"}))
            .json()["type"]
            .endswith("person_erased")
        )
        assert await search_names(platform, event, q="kept") == ["Bo"]


async def test_stale_if_match_is_refused_and_tag_edits_accumulate():
    async with running_platform() as platform:
        event = await platform.open_event()
        ada = (await platform.register(event)).json()["registration"]["id"]
        path = f"/v1/registrations/{ada}/note"
        etag = (await platform.organizer.get(path)).headers["etag"]
        await change_note(platform, ada, text="First")
        late = await platform.organizer.patch(path, json={"text": "Second"}, headers={"if-match": etag})
        assert (late.status_code, late.json()["type"]) == (412, "urn:veltrix:problem:precondition_failed")
        for number in range(25):
            body = {"add_tags": [f"t{number}"], "remove_tags": [f"t{number - 10}"]}
            assert (await platform.organizer.patch(path, json=body)).status_code == 200
        assert (await platform.organizer.get(path)).json()["tags"] == [
            f"t{number}" for number in range(15, 25)
        ]


async def test_invalid_note_is_refused_with_the_field_name():
    async with running_platform() as platform:
        event = await platform.open_event()
        ada = (await platform.register(event)).json()["registration"]["id"]
        await change_note(platform, ada, tags=[str(number) for number in range(20)])
        for body, field in (
            ({"text": "x" * 5_001}, "/text"),
            ({"tags": ["a,b"]}, "/tags/0"),
            ({"add_tags": ["  "]}, "/add_tags/0"),
            ({"add_tags": ["one more"]}, "/add_tags"),
            ({"tag": "x"}, "/tag"),
        ):
            response = await platform.organizer.patch(f"/v1/registrations/{ada}/note", json=body)
            assert (response.status_code, response.json()["errors"][0]["field"]) == (422, field), (
                response.text
            )


async def test_earlier_notes_are_erased_with_a_guest():
    """Earlier notes may be about the guest, although the guest has a separate key. Later notes are kept."""
    async with running_platform() as platform:
        event = await platform.open_event()
        tickets = [{"category": "std", "attendee": {"name": "Bo", "email": "bo@example.org"}}]
        ada = (await platform.register(event, order_body("Ada") | {"seats": tickets})).json()["registration"][
            "id"
        ]
        for text, kept in (("Bo is diabetic", ""), ("Front row", "Front row")):
            await change_note(platform, ada, text=text)
            await erase(platform, event, "bo@example.org")
            assert (await platform.organizer.get(f"/v1/registrations/{ada}/note")).json()["text"] == kept
