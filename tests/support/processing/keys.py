"""Helpers for testing the destruction of encryption keys.

Each command's personal data has its own key in the vault. The key is destroyed when the person is erased, or
when it is abandoned because its command was not accepted.
"""

from tests.support.platform import Platform, new_idempotency_key, until
from veltrix.ops.vault_audit import VaultAudit
from veltrix.ports.ledger import Ledger
from veltrix.services.processing.key_ownership import abandoned_keys


async def swept_keys(
    ledger: Ledger, partition: int = 0, after_offset: int = -1, before_ms: int = 2**52, limit: int = 1_000
) -> list[tuple[int, str]]:
    """Return the abandoned keys of one page of decisions, each with its offset."""
    return [
        (decision.offset, key_id)
        for decision in await ledger.unaccepted_with_keys(partition, after_offset, before_ms, limit)
        for key_id in await abandoned_keys(ledger, partition, [decision])
    ]


def vault_audit(platform: Platform) -> VaultAudit:
    return VaultAudit(
        platform.ledger,
        platform.ledger,
        platform.vault,
        platform.documents,
        platform.service.foundation.signer,
    )


async def erase(platform: Platform, event: str, email: str) -> None:
    """Erase a person, and wait until their keys are destroyed."""
    path = f"/v1/events/{event}/erasures"
    headers = {"idempotency-key": new_idempotency_key()}
    assert (await platform.organizer.post(path, json={"email": email}, headers=headers)).is_success
    await wait_for_relay(platform, event)


async def wait_for_relay(platform: Platform, event: str) -> None:
    """Wait until the relay, the background task that destroys keys, has handled all decisions so far.

    The relay works in order, so this requests the destruction of a spare key and waits for that.
    """
    [(spare, _)] = await platform.vault.reserve(1)
    entry = await platform.service.foundation.event_cache.latest(event)
    await platform.service.features.invoices.keys.destroy(entry, spare)
    await until(lambda: spare not in platform.vault._keys)
