"""Release 0.1 gave some distinct e-mail addresses the same hash.

Search, export and erasure must still treat their owners separately.
"""

from __future__ import annotations

import asyncio

import pytest

from tests.support.house import House, a_house, person
from tests.support.registrations.erasure import erase, readable
from veltrix.schemas import registration_requests as bodies

NEW, OTHER = "ada@straße.de", "ada@strasse.de"
"""Two mailboxes; release 0.1 had one hash for both."""


async def registered(house: House, event: str, email: str) -> str:
    """Register with this address and return the registration id."""
    response = await house.register(event, person() | {"contact": {"name": "Ada", "email": email}})
    assert response.status_code == 201, response.text
    return str(response.json()["registration"]["id"])


async def found(house: House, event: str, email: str) -> list[str]:
    """Return the registration ids found by a search for the address."""
    response = await house.organizer.get(f"/v1/events/{event}/registrations", params={"email": email})
    return [registration["id"] for registration in response.json()["items"]]


async def reported(house: House, email: str) -> list[str]:
    """Return the registration ids in the address's export, and check that the other address is absent."""
    response = await house.organizer.get("/v1/people/export", params={"email": email})
    [other_email] = {NEW, OTHER} - {email}
    assert other_email not in response.text
    return [
        registration["id"] for event in response.json()["events"] for registration in event["registrations"]
    ]


async def registered_both(house: House, event: str, monkeypatch: pytest.MonkeyPatch) -> tuple[str, str]:
    """Register both addresses under one hash, as release 0.1 did, and return the ids."""
    with monkeypatch.context() as patch:
        patch.setattr(bodies, "accepted_email", lambda text, private=(): OTHER)  # as release 0.1 read it
        old = await registered(house, event, NEW)
    return old, await registered(house, event, OTHER)


async def test_search_and_export_separate_people_who_share_a_hash(monkeypatch):
    async with a_house() as house:
        event = await house.open_event()
        old, other = await registered_both(house, event, monkeypatch)
        assert (await found(house, event, NEW), await found(house, event, OTHER)) == ([old], [other])
        assert (await reported(house, NEW), await reported(house, OTHER)) == ([old], [other])


async def test_erasure_spares_the_other_person_with_the_same_hash(monkeypatch):
    async with a_house() as house:
        for erased, remaining in ((NEW, OTHER), (OTHER, NEW)):
            event = await house.open_event()
            ids = dict(zip((NEW, OTHER), await registered_both(house, event, monkeypatch), strict=True))
            await erase(house, event, erased)
            assert erased not in await readable(house, event)
            views = {
                email: (await house.organizer.get(f"/v1/registrations/{ids[email]}")).json() for email in ids
            }
            assert (views[erased]["erased"], views[remaining]["erased"]) == (True, False)
            changed = await house.organizer.patch(
                f"/v1/registrations/{ids[remaining]}", json={"metadata": {"a": "b"}}
            )
            assert changed.status_code == 200, changed.text
            await erase(house, event, remaining)
            assert "ada@" not in await readable(house, event)


async def test_concurrent_change_does_not_restore_erased_data(monkeypatch):
    async with a_house() as house:
        event = await house.open_event()
        _, other = await registered_both(house, event, monkeypatch)
        erasing = asyncio.create_task(erase(house, event, OTHER))
        body = {"metadata": {"table": "7"}}
        responses = await asyncio.gather(
            *(house.organizer.patch(f"/v1/registrations/{other}", json=body) for _ in range(4))
        )
        assert {response.status_code for response in responses} <= {200, 409}
        await erasing
        async with asyncio.timeout(30):
            while OTHER in await readable(house, event):  # noqa: ASYNC110 - refused data goes in the background
                await asyncio.sleep(0)
        assert NEW in await readable(house, event)
