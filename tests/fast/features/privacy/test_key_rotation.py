"""Tests that bank details survive the rotation of their payer's encryption key, and are still erased with the
payer.

Deleting form answers or erasing an attendee re-encrypts the remaining data and destroys the old key.
`vault_audit` counts all encrypted items, not only bank details, as either still decryptable or erased.
"""

from unittest.mock import AsyncMock

import pytest

from tests.support.payments.questions import StatementImporter
from tests.support.payments.refund_files import IBAN, OTHER_IBAN, RefundFileClient
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import order_body, running_platform
from tests.support.processing.keys import erase, vault_audit
from tests.support.registrations.erasure import decryptable_data
from tests.support.registrations.retention import delete_answers
from veltrix.features.payments.bank.refund_account_store import BankAccount, ImportedTransfer
from veltrix.features.registrations.register import RegisterHandler
from veltrix.ops.vault_audit import VaultReport

FORM = {"questions": [{"key": "diet", "label": "Diet"}]}
BO = {"name": "Bo", "email": "bo@example.org"}


async def paid_order(platform, **fields):
    """Return a refund client and Ada's transferable €25 registration, paid from `IBAN`."""
    refund_client = RefundFileClient(
        platform,
        await platform.open_event(**TRANSFER_PAYMENT, form=FORM, answers_kept_days=1, passing_on=True),
    )
    body = order_body("Ada", payment="transfer", answers={"diet": "vegan"}) | fields
    ada = (await platform.register(refund_client.event, body)).json()["registration"]
    await refund_client.import_transfer(ada, IBAN, euros=25)
    return refund_client, ada


async def send(platform, method, path, body=None):
    response = await platform.organizer.request(method, path, json=body)
    assert response.is_success, response.text


async def bank_details(platform):
    export = (await platform.organizer.get("/v1/people/export", params={"email": "ada@example.org"})).json()
    return export["bank_accounts"], export["unmatched_payments"]


@pytest.mark.parametrize(
    ("method", "action", "contact", "payer"),
    [
        ("PATCH", "", {"name": "Ada L."}, "ada@example.org"),
        ("PATCH", "", {"email": "lovelace@example.org"}, "lovelace@example.org"),
        ("POST", "/transfer", BO, "ada@example.org"),
    ],
    ids=["renamed", "corrected", "transferred"],
)
async def test_a_pending_refund_keeps_its_account_until_the_payer_is_erased(method, action, contact, payer):
    """The account was stored under a key that is no longer the contact's."""
    async with running_platform() as platform:
        refund_client, ada = await paid_order(platform)
        await send(platform, method, f"/v1/registrations/{ada['id']}{action}", {"contact": contact})
        await refund_client.refund(ada)
        await delete_answers(platform, refund_client.event)
        await erase(platform, refund_client.event, BO["email"])
        assert "vegan" not in await decryptable_data(platform, refund_client.event)
        assert [iban for _, _, iban, _ in await refund_client.pending_refunds()] == [IBAN]
        await erase(platform, refund_client.event, payer)
        assert (await vault_audit(platform).run()).decrypted == 0


async def test_every_kind_of_bank_record_survives_answer_deletion():
    """Ada gets five account records and two unmatched payments ("questions"), one of them dismissed.

    The accounts come from her payment, from manual entry, from refund files, and in the format of release
    0.7.0.
    """
    async with running_platform() as platform:
        refund_client, ada = await paid_order(platform)
        importer = StatementImporter(platform)
        accounts = platform.service.foundation.stores.accounts_by_registration
        await importer.results(
            *(f"2031-01-03,{euros}.00,Ada,{IBAN},{ada['payment']['reference']}" for euros in (70, 80))
        )
        assert (await importer.answer((await importer.questions())[0], "dismiss")).is_success
        await refund_client.refund(ada)
        refund_file_path = f"{refund_client.path}/refund-files/{(await refund_client.create_file())['id']}"
        await send(platform, "POST", f"{refund_file_path}/sent")
        await send(platform, "POST", f"{refund_file_path}/returned", {"transfer": 1})
        entered = {"account_holder": "Ada", "iban": OTHER_IBAN}
        await send(platform, "PUT", f"/v1/registrations/{ada['id']}/refund-account", entered)
        file = await refund_client.create_file()
        stored = await platform.ledger.registration(ada["id"])
        for iban in (IBAN, OTHER_IBAN):
            account = BankAccount("Ada", iban)
            await accounts.save("acme", stored, account, now_ms=1, entered=iban == OTHER_IBAN)
        before = await bank_details(platform)
        audited = await vault_audit(platform).run()
        assert [len(records) for records in before] == [5, 2]

        await delete_answers(platform, refund_client.event)

        assert await bank_details(platform) == before
        assert await refund_client.transfers(file) == [(OTHER_IBAN, "25.00")]
        assert await vault_audit(platform).run() == audited == VaultReport(decrypted=10)
        await erase(platform, refund_client.event, "ada@example.org")
        assert await vault_audit(platform).run() == VaultReport(erased=10)


async def test_erasing_an_attendee_in_the_payers_data_keeps_the_account(monkeypatch):
    """Early releases gave attendees no key of their own."""
    monkeypatch.setattr(RegisterHandler, "_split_off_guests", AsyncMock(return_value=None))
    async with running_platform() as platform:
        refund_client, ada = await paid_order(platform, seats=[{"category": "std", "attendee": BO}])
        await refund_client.refund(ada)
        await erase(platform, refund_client.event, BO["email"])
        assert BO["email"] not in await decryptable_data(platform, refund_client.event)
        assert await refund_client.pending_refunds() == [("Ada", 2500, IBAN, None)]


@pytest.mark.parametrize("payer", ["ada", "lovelace"])
async def test_account_of_a_rules_10_previous_holder_is_kept_until_erasure(payer):
    """Ada paid by bank transfer, set her address to the payer's, and transferred the order to Bo.

    Rules 10 decided this, so the registration holds no data of the payer.
    """
    async with running_platform(snapshot=f"privacy/transferred-by-{payer}") as platform:
        refund_client = RefundFileClient(platform, platform.recorded["event"])
        await refund_client.refund(platform.recorded["order"])
        assert [iban for _, _, iban, _ in await refund_client.pending_refunds()] == [IBAN]
        await delete_answers(platform, refund_client.event)
        assert "vegan" not in await decryptable_data(platform, refund_client.event)
        assert [iban for _, _, iban, _ in await refund_client.pending_refunds()] == [IBAN]
        await erase(platform, refund_client.event, BO["email"])
        assert (await vault_audit(platform).run()).decrypted > 0
        await erase(platform, refund_client.event, f"{payer}@example.org")
        assert (await vault_audit(platform).run()).decrypted == 0


@pytest.mark.parametrize("cause", ["answers", "attendee"])
async def test_record_written_just_before_key_destruction_is_kept(monkeypatch, cause):
    """A bank import has read the registration before its key was replaced."""
    monkeypatch.setattr(RegisterHandler, "_split_off_guests", AsyncMock(return_value=None))
    async with running_platform() as platform:
        refund_client, ada = await paid_order(platform, seats=[{"category": "std", "attendee": BO}])
        old_key = (await platform.ledger.registration(ada["id"])).payload.key_id
        accounts = platform.service.foundation.stores.refund_accounts
        destroy = platform.vault.destroy

        async def write_and_destroy(key_ids):
            if old_key in key_ids:
                await accounts.save_paying(
                    "acme", "late", old_key, ImportedTransfer("Ada", OTHER_IBAN), now_ms=1
                )
            return await destroy(key_ids)

        monkeypatch.setattr(platform.vault, "destroy", write_and_destroy)
        if cause == "answers":
            await delete_answers(platform, refund_client.event)
        else:
            await erase(platform, refund_client.event, BO["email"])
        assert not await platform.vault.existing([old_key])
        assert await accounts.paying("acme", ["late"]) == {"late": BankAccount("Ada", OTHER_IBAN)}
        await erase(platform, refund_client.event, "ada@example.org")
        assert await accounts.paying("acme", ["late"]) == {}
