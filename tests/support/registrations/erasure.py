"""Helpers that erase a person and check which personal data can still be decrypted."""

from __future__ import annotations

import asyncio

from tests.support.platform import Platform
from veltrix.encoding.wire import decode_command
from veltrix.schemas.personal_data import decrypt_payloads


async def decryptable_data(platform: Platform, event: str) -> str:
    """Return all personal data in the log that can still be decrypted, as text."""
    commands = [
        decode_command(record.value)
        for record in await platform.log.read(partition=0, offset=0, max_records=10_000, wait_s=0)
    ]
    # `box` is the encrypted personal data of a command or of a guest.
    payloads = [item.box for item in commands]
    for item in commands:
        payloads += [guest.box for guest in getattr(item.body, "guests", None) or () if guest is not None]
    return "\n".join(
        str(item) for item in await decrypt_payloads(platform.vault, event, payloads) if item is not None
    )


async def erase(platform: Platform, event: str, email: str) -> None:
    """Erase a person, and wait until their keys are destroyed."""
    response = await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": email})
    assert response.status_code == 200, response.text
    offset = response.json()["decision"]["offset"]
    head = None
    async with asyncio.timeout(30):
        while head is None or not await are_keys_destroyed(platform, offset):
            head = await platform.ledger.head(0)
            await asyncio.sleep(0)


async def are_keys_destroyed(platform: Platform, offset: int) -> bool:
    """Return whether the erasure at this offset has destroyed its keys."""
    for erasure_offset, event, person in await platform.ledger.erasures(0, offset - 1, 1):
        return not await platform.vault.keys(await platform.ledger.keys_of(event, person, erasure_offset))
    return False
