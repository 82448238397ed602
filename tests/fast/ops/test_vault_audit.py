"""The audit of the vault, which stores the keys of personal data, distinguishes lost keys from erased ones.

Only keys of invoices within their retention period may be recovered from a backup.
"""

from copy import deepcopy
from dataclasses import replace
from unittest.mock import AsyncMock

from tests.support.house import a_house, local_today
from tests.support.invoices.business import a_business, invoiced, registered
from tests.support.payments.refund_files import IBAN, Office
from tests.support.payments.transfers import TERMS
from tests.support.processing.keys import erase, vault_audit, wait_for_relay
from tests.support.registrations.retention import delete_answers
from veltrix.domain.credentials import Signer
from veltrix.ops.vault_audit import Loss, VaultReport
from veltrix.organizers.privacy.key_rotation import KeyRotation

YEARS = 8


async def with_invoice(house, event, name):
    registration, link = await registered(house, event, name)
    await invoiced(house, link)
    return await house.ledger.registration(registration)


async def test_erased_and_expired_keys_are_neither_lost_nor_recoverable():
    async with a_business() as (house, event):
        ada, audit = await with_invoice(house, event, "Ada"), vault_audit(house)
        backup = deepcopy(house.vault)
        assert await audit.run() == VaultReport(decrypted=2)
        await erase(house, event, "ada@example.org")
        assert await audit.run() == VaultReport(decrypted=1, erased=1)
        entry = await house.service.base.event_cache.latest(event)
        await house.service.features.invoices.keys.destroy(entry, ada.invoices[0].box.key_id)
        await wait_for_relay(house, event)
        assert await audit.run() == VaultReport(erased=2)
        assert await audit.recoverable_keys(backup, str(local_today()), YEARS) == {}


async def test_lost_keys_are_listed_and_only_those_of_retained_invoices_are_recoverable():
    async with a_business() as (house, event):
        await registered(house, event, "Ada")
        await erase(house, event, "ada@example.org")  # does not excuse the loss of her later data
        ada, audit = await with_invoice(house, event, "Ada"), vault_audit(house)
        [invoice], backup = ada.invoices, deepcopy(house.vault)
        await house.vault.destroy([ada.box.key_id, invoice.box.key_id])
        assert (await audit.run()).losses == [
            Loss("acme", event, ada.id, invoice.order, "person", []),
            Loss("acme", event, ada.id, invoice.order, "invoice", ["PARTY-0001"]),
        ]
        year = int(invoice.date[:4]) + YEARS
        assert [*await audit.recoverable_keys(backup, f"{year}-12-31", YEARS)] == [invoice.box.key_id]
        assert await audit.recoverable_keys(backup, f"{year + 1}-01-01", YEARS) == {}
        backup._keys[invoice.box.key_id] = bytes(32)
        assert await audit.recoverable_keys(backup, f"{year}-12-31", YEARS) == {}


async def test_wrong_key_is_reported_as_lost():
    """A vault restored from an old backup reuses key ids, so a key's existence proves nothing."""
    async with a_business() as (house, event):
        ada = await with_invoice(house, event, "Ada")
        house.vault._keys[ada.box.key_id] = bytes(32)
        assert [loss.owner for loss in (await vault_audit(house).run()).losses] == ["person"]


async def with_records_under_an_old_key(house):
    office = Office(house, await house.open_event(**TERMS, answers_kept_days=1))
    ada = await house.ledger.registration((await office.paid("Ada", IBAN))["id"])
    for path, body in (("/note", {"text": "Front row"}), ("", {"contact": {"name": "Ada L."}})):
        assert (await house.organizer.patch(f"/v1/registrations/{ada.id}{path}", json=body)).is_success
    return ada


async def test_lost_keys_of_records_and_events_are_listed():
    async with a_house() as house:
        ada = await with_records_under_an_old_key(house)
        await house.vault.destroy([ada.box.key_id, (await house.ledger.event(ada.event)).event.hash_key])
        event, account, note = map(str, (await vault_audit(house).run()).losses)
        assert event == f"acme, {ada.event}: the event's hash key is missing"
        assert account.startswith("acme: cannot decrypt paying-account ")
        assert note.startswith(f"acme: cannot decrypt note {ada.id}")


async def test_records_that_an_earlier_release_deleted_with_the_answers_are_no_loss(monkeypatch):
    """Release 0.8.0 left these records encrypted with the destroyed key."""
    monkeypatch.setattr(KeyRotation, "_move_records", AsyncMock())
    async with a_house() as house:
        await delete_answers(house, (await with_records_under_an_old_key(house)).event)
        assert await vault_audit(house).run() == VaultReport(decrypted=1, erased=2)


async def test_without_their_master_key_records_are_reported_as_unchecked():
    """Registrations can be decrypted without the master key."""
    async with a_house() as house:
        await with_records_under_an_old_key(house)
        for signer in (None, Signer(b"x" * 32)):
            report = await replace(vault_audit(house), signer=signer).run()
            assert (report.decrypted, "master key" in report.records_skipped) == (1, True)
