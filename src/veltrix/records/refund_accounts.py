"""The bank accounts that refunds are paid to: taken from a bank statement, or entered by the holder.

Each is encrypted with the key of its registration, so that erasing the person erases it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.domain.registration import Registration
from veltrix.encoding.encryption import NONCE_BYTES, decrypt_secret, encrypt_secret
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy
from veltrix.ports.vault import Vault
from veltrix.records.store import RecordStore
from veltrix.schemas.payment_methods import is_sepa


class BankAccount(msgspec.Struct, frozen=True):
    """`holder` is the account holder's name. The IBAN has no spaces."""

    holder: str
    iban: str


NO_ACCOUNT: Final = BankAccount("", "")


class EncryptedAccount(msgspec.Struct, frozen=True):
    """An account, encrypted with the key whose id is `key`. `entered`: by the ticket holder, and not taken
    from a bank statement.

    `holder` is the registration's holder version at that time; the account does not apply to a new holder.
    """

    key: str
    content: bytes
    holder: int
    entered: bool = False

    def belongs_to(self, owner: Registration) -> bool:
        """Whether the account is that of the registration's current holder. One that was entered before the
        e-mail address was corrected may belong to a stranger who received the link."""
        return self.holder == owner.holder if self.entered else owner.is_theirs(self.holder)


class RefundAccountStore:
    def __init__(self, documents: Documents, vault: Vault, signer: Signer, entropy: Entropy) -> None:
        self._records = RecordStore(documents, signer, entropy, "refund-account", EncryptedAccount)
        self._vault = vault
        self._entropy = entropy

    async def save_from_statement(
        self, organizer: str, registration: Registration, account: BankAccount, now_ms: int
    ) -> None:
        """Store the SEPA account that a payment came from, unless the holder has entered one."""
        if is_sepa(account.iban):
            await self._store(organizer, registration, account, now_ms, entered=False)

    async def save_entered(
        self, organizer: str, registration: Registration, account: BankAccount, now_ms: int
    ) -> bool:
        """Store the account that the holder entered. False if the person was erased."""
        return await self._store(organizer, registration, account, now_ms, entered=True)

    async def copy_to_rebooking(
        self, organizer: str, original: Registration, rebooked: Registration, now_ms: int
    ) -> None:
        """Copy the account of a rebooked registration, if it has one, to the new registration."""
        encrypted = await self.load_encrypted(organizer, [original])
        for account in (await self.decrypt(original.event, encrypted)).values():
            await self._store(organizer, rebooked, account, now_ms, entered=encrypted[original.id].entered)

    async def load_encrypted(
        self, organizer: str, registrations: Sequence[Registration]
    ) -> dict[str, EncryptedAccount]:
        """The encrypted accounts of these registrations' current holders, by registration id."""
        owners = {registration.id: registration for registration in registrations}
        records = await self._records.latest(organizer, list(owners))
        return {record.id: record.value for record in records if record.value.belongs_to(owners[record.id])}

    async def decrypt(self, event: str, encrypted: dict[str, EncryptedAccount]) -> dict[str, BankAccount]:
        """Decrypt these accounts, leaving out those of erased people."""
        keys = await self._vault.keys([account.key for account in encrypted.values()]) if encrypted else {}
        return {
            registration_id: msgspec.json.decode(
                decrypt_secret(account.content, keys[account.key], event, registration_id), type=BankAccount
            )
            for registration_id, account in encrypted.items()
            if account.key in keys
        }

    async def get(self, organizer: str, registration: Registration) -> BankAccount | None:
        return (
            await self.decrypt(registration.event, await self.load_encrypted(organizer, [registration]))
        ).get(registration.id)

    async def _store(
        self, organizer: str, owner: Registration, account: BankAccount, now_ms: int, *, entered: bool
    ) -> bool:
        key_id = owner.box.key_id
        key = (await self._vault.keys([key_id])).get(key_id)
        if key is None:
            return False
        nonce = self._entropy.token(NONCE_BYTES)
        content = encrypt_secret(msgspec.json.encode(account), key, nonce, owner.event, owner.id)
        value = EncryptedAccount(key_id, content, owner.holder, entered)
        while True:
            existing = await self._records.get(organizer, owner.id)
            if existing is None:
                record = self._records.new(
                    organizer, owner.id, value, now_ms, event=owner.event, about=owner.id
                )
                stored = all(await self._records.add(record))
            elif existing.value.entered and not entered and existing.value.holder == owner.holder:
                stored = True
            else:
                stored = await self._records.change(existing, value) is not None
            if stored:
                return True
