"""Tests that search, export and erasure separate two people whose e-mail addresses have the same hash.

People are looked up by a hash of their address. Release 0.1 normalized "ß" to "ss" first, so its data can
have one hash for two mailboxes.
"""

from __future__ import annotations

import asyncio

import pytest

from tests.support.platform import Platform, order_body, running_platform
from tests.support.registrations.erasure import decryptable_data, erase
from veltrix.foundation.schemas import registration_requests as bodies

UNICODE_EMAIL, ASCII_EMAIL = "ada@straße.de", "ada@strasse.de"
"""Two mailboxes; release 0.1 had one hash for both."""


async def register_email(platform: Platform, event: str, email: str) -> str:
    """Register with this address and return the registration id."""
    response = await platform.register(event, order_body() | {"contact": {"name": "Ada", "email": email}})
    assert response.status_code == 201, response.text
    return str(response.json()["registration"]["id"])


async def search_ids(platform: Platform, event: str, email: str) -> list[str]:
    """Return the registration ids found by a search for the address."""
    response = await platform.organizer.get(f"/v1/events/{event}/registrations", params={"email": email})
    return [registration["id"] for registration in response.json()["items"]]


async def exported_ids(platform: Platform, email: str) -> list[str]:
    """Return the registration ids in the address's export, and check that the other address is absent."""
    response = await platform.organizer.get("/v1/people/export", params={"email": email})
    [other_email] = {UNICODE_EMAIL, ASCII_EMAIL} - {email}
    assert other_email not in response.text
    return [
        registration["id"] for event in response.json()["events"] for registration in event["registrations"]
    ]


async def register_both(platform: Platform, event: str, monkeypatch: pytest.MonkeyPatch) -> tuple[str, str]:
    """Register both addresses under one hash, as release 0.1 did, and return the ids."""
    with monkeypatch.context() as patch:
        patch.setattr(
            bodies, "accepted_email", lambda text, private=(): ASCII_EMAIL
        )  # as release 0.1 read it
        unicode_id = await register_email(platform, event, UNICODE_EMAIL)
    return unicode_id, await register_email(platform, event, ASCII_EMAIL)


async def test_search_and_export_separate_people_who_share_a_hash(monkeypatch):
    async with running_platform() as platform:
        event = await platform.open_event()
        unicode_id, ascii_id = await register_both(platform, event, monkeypatch)
        assert await search_ids(platform, event, UNICODE_EMAIL) == [unicode_id]
        assert await search_ids(platform, event, ASCII_EMAIL) == [ascii_id]
        assert await exported_ids(platform, UNICODE_EMAIL) == [unicode_id]
        assert await exported_ids(platform, ASCII_EMAIL) == [ascii_id]


async def test_erasure_spares_the_other_person_with_the_same_hash(monkeypatch):
    async with running_platform() as platform:
        for erased, remaining in ((UNICODE_EMAIL, ASCII_EMAIL), (ASCII_EMAIL, UNICODE_EMAIL)):
            event = await platform.open_event()
            ids = dict(
                zip(
                    (UNICODE_EMAIL, ASCII_EMAIL),
                    await register_both(platform, event, monkeypatch),
                    strict=True,
                )
            )
            await erase(platform, event, erased)
            assert erased not in await decryptable_data(platform, event)
            views = {
                email: (await platform.organizer.get(f"/v1/registrations/{ids[email]}")).json()
                for email in ids
            }
            assert (views[erased]["erased"], views[remaining]["erased"]) == (True, False)
            changed = await platform.organizer.patch(
                f"/v1/registrations/{ids[remaining]}", json={"metadata": {"a": "b"}}
            )
            assert changed.status_code == 200, changed.text
            await erase(platform, event, remaining)
            assert "ada@" not in await decryptable_data(platform, event)


async def test_concurrent_change_does_not_restore_erased_data(monkeypatch):
    async with running_platform() as platform:
        event = await platform.open_event()
        _, ascii_id = await register_both(platform, event, monkeypatch)
        erasing = asyncio.create_task(erase(platform, event, ASCII_EMAIL))
        body = {"metadata": {"table": "7"}}
        responses = await asyncio.gather(
            *(platform.organizer.patch(f"/v1/registrations/{ascii_id}", json=body) for _ in range(4))
        )
        assert {response.status_code for response in responses} <= {200, 409}
        await erasing
        async with asyncio.timeout(30):
            while ASCII_EMAIL in await decryptable_data(platform, event):  # noqa: ASYNC110 - refused data goes in the background
                await asyncio.sleep(0)
        assert UNICODE_EMAIL in await decryptable_data(platform, event)
