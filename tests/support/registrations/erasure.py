"""Helpers that erase a person and check which personal data can still be decrypted.

The log stores commands with their personal data encrypted. An erasure destroys the person's keys in
the vault, in the background.
"""

from __future__ import annotations

import asyncio

from tests.support.clock import within
from tests.support.platform import Platform
from veltrix.formats.encoding.wire import decode_command
from veltrix.foundation.schemas.personal_data import decrypt_payloads

PARTITION = 0
"""The log partition that holds the test platform's commands."""


async def decryptable_data(platform: Platform, event: str) -> str:
    """Return all personal data in the log that can still be decrypted, as text."""
    commands = [
        decode_command(record.value)
        for record in await platform.log.read(partition=PARTITION, offset=0, max_records=10_000, wait_s=0)
    ]
    payloads = [command.payload for command in commands]
    for command in commands:
        guests = getattr(command.body, "guests", None) or ()
        payloads += [guest.payload for guest in guests if guest is not None]
    return "\n".join(
        str(item) for item in await decrypt_payloads(platform.vault, event, payloads) if item is not None
    )


async def erase(platform: Platform, event: str, email: str) -> None:
    """Erase a person, and wait until their keys are destroyed."""
    response = await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": email})
    assert response.status_code == 200, response.text
    offset = response.json()["decision"]["offset"]
    ledger_position = None  # stays None until the ledger (the database of decisions) has the partition
    async with within(30):
        while ledger_position is None or not await are_keys_destroyed(platform, offset):
            ledger_position = await platform.ledger.head(PARTITION)
            await asyncio.sleep(0)


async def are_keys_destroyed(platform: Platform, offset: int) -> bool:
    """Return whether the erasure at this offset has destroyed its keys."""
    after_offset, limit = offset - 1, 1
    erasures = await platform.ledger.erasures(PARTITION, after_offset, limit)
    if not erasures:
        return False
    erasure_offset, event, person = erasures[0]
    key_ids = await platform.ledger.keys_of(event, person, erasure_offset)
    return not await platform.vault.keys(key_ids)
