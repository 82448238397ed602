"""Bank accounts to which money goes back: known from a bank's file, or entered by people themselves.

Each is encrypted with the key of its registration, so that erasing the person erases it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.domain.registration import Registration
from veltrix.encoding.encryption import NONCE_BYTES, open_secret, seal_secret
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy
from veltrix.ports.vault import Vault
from veltrix.records.store import Records
from veltrix.schemas.payment_methods import is_sepa


class BankAccount(msgspec.Struct, frozen=True):
    """An account, and who owns it. The IBAN has no spaces."""

    holder: str
    iban: str


NO_ACCOUNT: Final = BankAccount("", "")


class SealedAccount(msgspec.Struct, frozen=True):
    """An account, encrypted with the key that `key` names. `entered` by its owner; else the bank named it.

    `holder` counts how often the registration was passed on. A new holder has another account.
    """

    key: str
    content: bytes
    holder: int
    entered: bool = False

    def is_of(self, owner: Registration) -> bool:
        """Whether it is that of whoever has the registration. One that was entered before the address was
        corrected may be a stranger's, who got the link."""
        return self.holder == owner.holder if self.entered else owner.is_theirs(self.holder)


class RefundAccounts:
    """The accounts of registrations."""

    def __init__(self, documents: Documents, vault: Vault, signer: Signer, entropy: Entropy) -> None:
        self._records = Records(documents, signer, entropy, "refund-account", SealedAccount)
        self._vault = vault
        self._entropy = entropy

    async def learn(self, organizer: str, paid: Registration, account: BankAccount, now_ms: int) -> None:
        """Remember from which account somebody paid, unless they have entered another."""
        if is_sepa(account.iban):
            await self._store(organizer, paid, account, now_ms, entered=False)

    async def enter(self, organizer: str, owed: Registration, account: BankAccount, now_ms: int) -> bool:
        """Store the account that somebody entered. False if they were erased."""
        return await self._store(organizer, owed, account, now_ms, entered=True)

    async def carry(self, organizer: str, before: Registration, new: Registration, now_ms: int) -> None:
        """Let a date that somebody took instead of another have the account of that, if it is known."""
        sealed = await self.sealed(organizer, [before])
        for account in (await self.opened(before.event, sealed)).values():
            await self._store(organizer, new, account, now_ms, entered=sealed[before.id].entered)

    async def sealed(self, organizer: str, owed: Sequence[Registration]) -> dict[str, SealedAccount]:
        """The accounts of these registrations, by their ids, as far as they are known."""
        owners = {each.id: each for each in owed}
        found = await self._records.latest(organizer, list(owners))
        return {each.id: each.value for each in found if each.value.is_of(owners[each.id])}

    async def opened(self, event: str, sealed: dict[str, SealedAccount]) -> dict[str, BankAccount]:
        """These accounts, without those of people who were erased."""
        keys = await self._vault.keys([each.key for each in sealed.values()]) if sealed else {}
        return {
            identity: msgspec.json.decode(
                open_secret(each.content, keys[each.key], event, identity), type=BankAccount
            )
            for identity, each in sealed.items()
            if each.key in keys
        }

    async def of(self, organizer: str, owed: Registration) -> BankAccount | None:
        """The account of one registration."""
        return (await self.opened(owed.event, await self.sealed(organizer, [owed]))).get(owed.id)

    async def _store(
        self, organizer: str, owner: Registration, account: BankAccount, now_ms: int, *, entered: bool
    ) -> bool:
        key_id = owner.box.key_id
        key = (await self._vault.keys([key_id])).get(key_id)
        if key is None:
            return False
        nonce = self._entropy.token(NONCE_BYTES)
        content = seal_secret(msgspec.json.encode(account), key, nonce, owner.event, owner.id)
        value = SealedAccount(key_id, content, owner.holder, entered)
        while True:
            known = await self._records.get(organizer, owner.id)
            if known is None:
                new = self._records.new(organizer, owner.id, value, now_ms, event=owner.event, about=owner.id)
                stored = all(await self._records.add(new))
            elif known.value.entered and not entered and known.value.holder == owner.holder:
                stored = True
            else:
                stored = await self._records.change(known, value) is not None
            if stored:
                return True
