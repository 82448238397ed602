"""Helpers for testing the destruction of encryption keys."""

from tests.support.house import House, strong_key, until
from veltrix.ops.vault_audit import VaultAudit
from veltrix.ports.ledger import Ledger
from veltrix.processing.key_ownership import abandoned_keys


async def swept_keys(
    ledger: Ledger, partition: int = 0, after_offset: int = -1, before_ms: int = 2**52, limit: int = 1_000
) -> list[tuple[int, str]]:
    """Return the abandoned keys of one page of decisions, each with its offset."""
    return [
        (decision.offset, key_id)
        for decision in await ledger.unaccepted_with_keys(partition, after_offset, before_ms, limit)
        for key_id in await abandoned_keys(ledger, partition, [decision])
    ]


def vault_audit(house: House) -> VaultAudit:
    return VaultAudit(house.ledger, house.ledger, house.vault, house.documents, house.service.base.signer)


async def erase(house: House, event: str, email: str) -> None:
    """Erase a person, and wait until their keys are destroyed."""
    path, headers = f"/v1/events/{event}/erasures", {"idempotency-key": strong_key()}
    assert (await house.organizer.post(path, json={"email": email}, headers=headers)).is_success
    await wait_for_relay(house, event)


async def wait_for_relay(house: House, event: str) -> None:
    """The relay works in order, so it is done with all earlier decisions once it has erased a spare key."""
    [(spare, _)] = await house.vault.reserve(1)
    entry = await house.service.base.event_cache.latest(event)
    await house.service.features.invoices.keys.destroy(entry, spare)
    await until(lambda: spare not in house.vault._keys)
