"""Reads the refund accounts that releases up to 0.7.0 stored by registration, instead of by payment or order.

A record names an account's owner by holder version, a counter that rises when the tickets go to another
person. It names no payment, so converting it would mean guessing which payments came from the account. The
record therefore stays, and follows the tickets when they move to another date.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.domain.orders.registration import Registration
from veltrix.features.payments.bank.refund_account_store import (
    BankAccount,
    EncryptedAccount,
    RefundAccountStore,
    RegistrationAccounts,
)
from veltrix.foundation.records.personal import PersonalRecords, Transform
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy
from veltrix.ports.vault import Vault


class AccountsByRegistration:
    def __init__(self, documents: Documents, vault: Vault, signer: Signer, entropy: Entropy) -> None:
        self._records = RecordStore(documents, signer, entropy, "refund-account", EncryptedAccount)
        self._accounts = RefundAccountStore(documents, vault, signer, entropy)
        # Exposes the encrypted accounts to key rotation and the vault audit.
        self.personal = PersonalRecords(self._records, _map_accounts)

    async def of_holders(
        self, organizer: str, holders: Sequence[tuple[Registration, int]]
    ) -> list[RegistrationAccounts]:
        """Return the accounts for each (registration, holder version) pair.

        An address correction invalidates an entered account.
        """
        ids = list({registration.id for registration, _ in holders})
        stored = {record.id: record.value for record in await self._records.latest(organizer, ids)}
        # The keys are (index in `holders`, whether the account was entered).
        encrypted: dict[tuple[int, bool], tuple[str, str, EncryptedAccount]] = {}
        for index, (registration, holder_version) in enumerate(holders):
            record = stored.get(registration.id)
            if record is None:
                continue
            for account in (record, record.paid_from):
                if account is not None and _belongs_to(account, registration, holder_version):
                    encrypted[index, account.entered] = registration.event, registration.id, account
        accounts = await self._accounts.decrypt(encrypted)
        return [
            RegistrationAccounts(entered=accounts.get((index, True)), paid_from=accounts.get((index, False)))
            for index in range(len(holders))
        ]

    async def get(self, organizer: str, registration: Registration) -> BankAccount | None:
        """Return the current holder's account, preferably the one that paid."""
        (accounts,) = await self.of_holders(organizer, [(registration, registration.holder)])
        return accounts.paid_from or accounts.entered

    async def save(
        self, organizer: str, registration: Registration, account: BankAccount, now_ms: int, *, entered: bool
    ) -> None:
        """Store the current holder's account.

        A holder's first paying account is kept. A previous holder's paying account is kept until the current
        holder pays.
        """
        new = await self._accounts.encrypt(
            account, registration, registration.payload.key_id, registration.holder, entered=entered
        )
        if new is None:
            return

        def merged(saved: EncryptedAccount | None) -> EncryptedAccount:
            """Return the new record: an entered account with the paying one nested in it, or either alone."""
            paying_account = entered_account = None
            saved_accounts = () if saved is None else (saved, saved.paid_from)
            for stored in saved_accounts:
                if stored is None:
                    continue
                is_current_holders = _belongs_to(stored, registration, registration.holder)
                if stored.entered and is_current_holders:
                    entered_account = stored
                elif not stored.entered and (is_current_holders or entered):
                    # Only a new paying account displaces that of a previous holder.
                    paying_account = stored
            if entered:
                return msgspec.structs.replace(new, paid_from=paying_account)
            paying_account = paying_account or new
            if entered_account is None:
                return paying_account
            return msgspec.structs.replace(entered_account, paid_from=paying_account)

        await self._records.update(
            organizer, registration.id, merged, now_ms, event=registration.event, about=registration.id
        )

    async def copy_to_rebooking(
        self, organizer: str, original: Registration, rebooked: Registration, now_ms: int
    ) -> None:
        """Copy the record, if any, when tickets move to a registration for another date."""
        (accounts,) = await self.of_holders(organizer, [(original, original.holder)])
        for account, entered in ((accounts.paid_from, False), (accounts.entered, True)):
            if account is not None:
                await self.save(organizer, rebooked, account, now_ms, entered=entered)


def _belongs_to(account: EncryptedAccount, registration: Registration, holder_version: int) -> bool:
    """Return whether an account belongs to the person with this holder version.

    An address correction also raises the version. It invalidates an entered account, but not a paying one.
    """
    if account.entered:
        return account.holder == holder_version
    # `held_since` returns the first holder version of a person, so equal results mean the same person.
    return registration.held_since(account.holder) == registration.held_since(holder_version)


def _map_accounts(record: Record[EncryptedAccount], transform: Transform) -> EncryptedAccount:
    return record.value.map_ciphertexts(record.document.event, record.id, transform)
