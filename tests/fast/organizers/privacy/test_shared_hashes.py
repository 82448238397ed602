"""People whose address release 0.1 stored under another's hash are found, reported and erased alone."""

from __future__ import annotations

import asyncio

import pytest

from tests.support.house import House, a_house, person
from tests.support.registrations.erasure import erase, readable
from veltrix.schemas import registration_requests as bodies

NEW, OTHER = "ada@straße.de", "ada@strasse.de"
"""Two mailboxes; release 0.1 had one hash for both."""


async def registered(house: House, event: str, email: str) -> str:
    """A registration's id."""
    made = await house.register(event, person() | {"contact": {"name": "Ada", "email": email}})
    assert made.status_code == 201, made.text
    return str(made.json()["registration"]["id"])


async def found(house: House, event: str, email: str) -> list[str]:
    """The ids that the search for an address gives."""
    answer = await house.organizer.get(f"/v1/events/{event}/registrations", params={"email": email})
    return [each["id"] for each in answer.json()["items"]]


async def reported(house: House, email: str) -> list[str]:
    """The ids in the report about an address, which names no other address."""
    answer = await house.organizer.get("/v1/people/export", params={"email": email})
    [somebody_elses] = {NEW, OTHER} - {email}
    assert somebody_elses not in answer.text
    return [each["id"] for event in answer.json()["events"] for each in event["registrations"]]


async def registered_both(house: House, event: str, monkeypatch: pytest.MonkeyPatch) -> tuple[str, str]:
    """Registrations of both under one hash: that of `NEW` as release 0.1 stored it, and that of `OTHER`."""
    with monkeypatch.context() as patch:
        patch.setattr(bodies, "accepted_email", lambda text, private=(): OTHER)  # as release 0.1 read it
        old = await registered(house, event, NEW)
    return old, await registered(house, event, OTHER)


async def test_two_people_under_one_old_hash(monkeypatch):
    """Each finds, and is reported, their own registration alone."""
    async with a_house() as house:
        event = await house.open_event()
        old, other = await registered_both(house, event, monkeypatch)
        assert (await found(house, event, NEW), await found(house, event, OTHER)) == ([old], [other])
        assert (await reported(house, NEW), await reported(house, OTHER)) == ([old], [other])


async def test_erasing_one_of_two_people_under_an_old_hash(monkeypatch):
    """Whichever of them is erased first: nothing can be read of them any more, and all of the other."""
    async with a_house() as house:
        for erased, left in ((NEW, OTHER), (OTHER, NEW)):
            event = await house.open_event()
            ids = dict(zip((NEW, OTHER), await registered_both(house, event, monkeypatch), strict=True))
            await erase(house, event, erased)
            assert erased not in await readable(house, event)
            shown = {
                each: (await house.organizer.get(f"/v1/registrations/{ids[each]}")).json() for each in ids
            }
            assert (shown[erased]["erased"], shown[left]["erased"]) == (True, False)
            changed = await house.organizer.patch(
                f"/v1/registrations/{ids[left]}", json={"metadata": {"a": "b"}}
            )
            assert changed.status_code == 200, changed.text
            await erase(house, event, left)
            assert "ada@" not in await readable(house, event)


async def test_no_change_brings_one_of_two_people_back(monkeypatch):
    """A change that meets the erasure is refused or erased with the rest."""
    async with a_house() as house:
        event = await house.open_event()
        _, other = await registered_both(house, event, monkeypatch)
        erasing = asyncio.create_task(erase(house, event, OTHER))
        body = {"metadata": {"table": "7"}}
        answers = await asyncio.gather(
            *(house.organizer.patch(f"/v1/registrations/{other}", json=body) for _ in range(4))
        )
        assert {answer.status_code for answer in answers} <= {200, 409}
        await erasing
        async with asyncio.timeout(30):
            while OTHER in await readable(house, event):  # noqa: ASYNC110 - refused data goes in the background
                await asyncio.sleep(0)
        assert NEW in await readable(house, event)
