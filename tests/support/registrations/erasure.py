"""Erases a person, and checks what can still be read."""

from __future__ import annotations

import asyncio

from tests.support.house import House
from veltrix.encoding.wire import decode_command
from veltrix.schemas.personal_data import decrypt_payloads


async def readable(house: House, event: str) -> str:
    """All personal data in the log that any key still opens, as text."""
    commands = [decode_command(record.value) for record in await house.log.read(0, 0, 10_000, 0)]
    boxes = [each.box for each in commands]
    for each in commands:
        boxes += [guest.box for guest in getattr(each.body, "guests", None) or () if guest is not None]
    return "\n".join(
        str(each) for each in await decrypt_payloads(house.vault, event, boxes) if each is not None
    )


async def erase(house: House, event: str, email: str) -> None:
    """Have somebody erased, and wait until the keys are destroyed."""
    answer = await house.organizer.post(f"/v1/events/{event}/erasures", json={"email": email})
    assert answer.status_code == 200, answer.text
    offset = answer.json()["decision"]["offset"]
    head = None
    async with asyncio.timeout(30):
        while head is None or not await relayed(house, offset):
            head = await house.ledger.head(0)
            await asyncio.sleep(0)


async def relayed(house: House, offset: int) -> bool:
    """Whether the keys that an erasure asks for are gone."""
    for erased, event, who in await house.ledger.erasures(0, offset - 1, 1):
        return not await house.vault.keys(await house.ledger.keys_of(event, who, erased))
    return False
