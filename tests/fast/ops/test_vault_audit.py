"""Tests that the audit of the vault, the store of encryption keys, distinguishes lost keys from erased ones.

A registration and an invoice each have an encrypted payload with its own key, and erasure destroys that key.
Records, such as notes and bank accounts, use the person's key and the master key. Only keys of invoices
within their retention period may be recovered from a backup.
"""

from copy import deepcopy
from dataclasses import replace
from unittest.mock import AsyncMock

from tests.support.invoices.business import invoicing_platform, register_buyer, request_invoice
from tests.support.payments.refund_files import IBAN, RefundFileClient
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import local_today, running_platform
from tests.support.processing.keys import erase, vault_audit, wait_for_relay
from tests.support.registrations.retention import delete_answers
from veltrix.domain.credentials import Signer
from veltrix.features.privacy.key_rotation import KeyRotation
from veltrix.ops.vault_audit import Loss, VaultReport

RETENTION_YEARS = 8


async def register_with_invoice(platform, event, name):
    registration, link = await register_buyer(platform, event, name)
    await request_invoice(platform, link)
    return await platform.ledger.registration(registration)


async def test_erased_and_expired_keys_are_neither_lost_nor_recoverable():
    """Erasing Ada destroys the registration's key.

    The invoice's key is destroyed later, as if it had expired.
    """
    async with invoicing_platform() as (platform, event):
        ada = await register_with_invoice(platform, event, "Ada")
        audit = vault_audit(platform)
        backup = deepcopy(platform.vault)
        assert await audit.run() == VaultReport(decrypted=2)
        await erase(platform, event, "ada@example.org")
        assert await audit.run() == VaultReport(decrypted=1, erased=1)
        cached_event = await platform.service.foundation.event_cache.latest(event)
        await platform.service.features.invoices.keys.destroy(cached_event, ada.invoices[0].payload.key_id)
        await wait_for_relay(platform, event)
        assert await audit.run() == VaultReport(erased=2)
        assert await audit.recoverable_keys(backup, str(local_today()), RETENTION_YEARS) == {}


async def test_lost_keys_are_listed_and_only_those_of_retained_invoices_are_recoverable():
    async with invoicing_platform() as (platform, event):
        await register_buyer(platform, event, "Ada")
        await erase(platform, event, "ada@example.org")  # does not excuse the loss of her later data
        ada = await register_with_invoice(platform, event, "Ada")
        audit = vault_audit(platform)
        [invoice], backup = ada.invoices, deepcopy(platform.vault)
        await platform.vault.destroy([ada.payload.key_id, invoice.payload.key_id])
        assert (await audit.run()).losses == [
            Loss("acme", event, ada.id, invoice.order, "person", []),
            Loss("acme", event, ada.id, invoice.order, "invoice", ["PARTY-0001"]),
        ]
        year = int(invoice.date[:4]) + RETENTION_YEARS
        assert [*await audit.recoverable_keys(backup, f"{year}-12-31", RETENTION_YEARS)] == [
            invoice.payload.key_id
        ]
        assert await audit.recoverable_keys(backup, f"{year + 1}-01-01", RETENTION_YEARS) == {}
        backup._keys[invoice.payload.key_id] = bytes(32)
        assert await audit.recoverable_keys(backup, f"{year}-12-31", RETENTION_YEARS) == {}


async def test_wrong_key_is_reported_as_lost():
    """A vault restored from an old backup reuses key ids, so a key's existence proves nothing."""
    async with invoicing_platform() as (platform, event):
        ada = await register_with_invoice(platform, event, "Ada")
        platform.vault._keys[ada.payload.key_id] = bytes(32)
        assert [loss.owner for loss in (await vault_audit(platform).run()).losses] == ["person"]


async def register_with_records_under_an_old_key(platform):
    """Give Ada a bank account and a note, and rename her, which gives her a new key.

    Return the earlier registration.
    """
    refund_client = RefundFileClient(
        platform, await platform.open_event(**TRANSFER_PAYMENT, answers_kept_days=1)
    )
    ada = await platform.ledger.registration((await refund_client.create_paid_order("Ada", IBAN))["id"])
    for path, body in (("/note", {"text": "Front row"}), ("", {"contact": {"name": "Ada L."}})):
        assert (await platform.organizer.patch(f"/v1/registrations/{ada.id}{path}", json=body)).is_success
    return ada


async def test_lost_keys_of_records_and_events_are_listed():
    async with running_platform() as platform:
        ada = await register_with_records_under_an_old_key(platform)
        await platform.vault.destroy(
            [ada.payload.key_id, (await platform.ledger.event(ada.event)).event.hash_key]
        )
        event, account, note = map(str, (await vault_audit(platform).run()).losses)
        assert event == f"acme, {ada.event}: the event's hash key is missing"
        assert account.startswith("acme: cannot decrypt paying-account ")
        assert note.startswith(f"acme: cannot decrypt note {ada.id}")


async def test_records_that_an_earlier_release_deleted_with_the_answers_are_no_loss(monkeypatch):
    """Release 0.8.0 left these records encrypted with the destroyed key."""
    monkeypatch.setattr(KeyRotation, "_reencrypt_records", AsyncMock())
    async with running_platform() as platform:
        await delete_answers(platform, (await register_with_records_under_an_old_key(platform)).event)
        assert await vault_audit(platform).run() == VaultReport(decrypted=1, erased=2)


async def test_without_their_master_key_records_are_reported_as_unchecked():
    """Registrations can be decrypted without the master key."""
    async with running_platform() as platform:
        await register_with_records_under_an_old_key(platform)
        for signer in (None, Signer(b"x" * 32)):
            report = await replace(vault_audit(platform), signer=signer).run()
            assert report.decrypted == 1
            assert "master key" in report.records_skipped
