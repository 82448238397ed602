"""Stores the bank accounts to which refunds can be sent.

Ann pays by bank transfer, and the imported statement gives her "paying" account. The bank returns her refund,
so the account is also stored as "returned". She then types in another one, her "entered" account.
`refund_accounts.py` chooses among them. They are stored by payment reference or order id, which stay the same
if her tickets move to another date. All are encrypted with her key, so erasing her erases them.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final, NamedTuple, Protocol, TypeVar

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import Registration
from veltrix.formats.encoding.encryption import NONCE_BYTES, decrypt_secret, encrypt_secret
from veltrix.foundation.commands.feature_interfaces import OtherRefundAccount
from veltrix.foundation.records.personal import Ciphertext, PersonalRecords, Transform
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.schemas.payment_methods import is_sepa
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy
from veltrix.ports.vault import Vault

_ENTERED_HISTORY_MAX: Final = 20  # the number of entered accounts that are kept for each order

_Key = TypeVar("_Key")
_Value = TypeVar("_Value")


class BankAccount(msgspec.Struct, frozen=True):
    """An account holder's name and an IBAN without spaces."""

    holder: str
    iban: str


NO_ACCOUNT: Final = BankAccount("", "")


class ImportedTransfer(msgspec.Struct, frozen=True):
    """What a bank statement says about a payment; each part may be empty. `iban` has no spaces, and may be
    another kind of account number. `payment_key` identifies its row."""

    holder: str
    iban: str
    text: str = ""
    day: str = ""
    payment_key: str = ""

    @property
    def account(self) -> BankAccount:
        return BankAccount(self.holder, self.iban)


class EnteredAccount(msgspec.Struct, frozen=True):
    """A refund account that the payer or the organizer entered for an order."""

    account: BankAccount
    email: str
    """The payer's address at that time.

    A later correction invalidates the account, because a stranger may have received the order's link.
    """
    paid_from: tuple[str, ...]
    """The IBANs of other accounts from which the order had been paid."""
    by_organizer: bool
    in_registrations: bool
    """Whether the account was also stored by registration. That copy takes precedence."""


class EncryptedAccount(msgspec.Struct, frozen=True, omit_defaults=True):
    """An account for one registration, encrypted with the key whose id is `key`."""

    key: str
    content: bytes
    holder: int
    """The holder version of the account's owner when the account was stored."""
    entered: bool = False
    """Whether the account was typed in rather than read from a bank statement."""
    paid_from: EncryptedAccount | None = None
    """The account from a bank statement that this entered account replaced."""

    def map_ciphertexts(self, event: str, registration: str, transform: Transform) -> EncryptedAccount:
        new = transform(Ciphertext([self.key], self.content, event, registration))
        paid_from = self.paid_from and self.paid_from.map_ciphertexts(event, registration, transform)
        return EncryptedAccount(new.key_ids[0], new.content, self.holder, self.entered, paid_from)


class RegistrationAccounts(NamedTuple):
    """The accounts of one holder that are stored with a registration."""

    entered: BankAccount | None
    paid_from: BankAccount | None


class RegistrationAccountReader(Protocol):
    """Implemented by `upgrades.refund_accounts.AccountsByRegistration`."""

    async def of_holders(
        self, organizer: str, holders: Sequence[tuple[Registration, int]]
    ) -> list[RegistrationAccounts]:
        """Return the accounts for each pair of registration and holder version."""


class _Encrypted(msgspec.Struct, frozen=True):
    key: str
    content: bytes


class RefundAccountStore:
    def __init__(self, documents: Documents, vault: Vault, signer: Signer, entropy: Entropy) -> None:
        self._paying = RecordStore(documents, signer, entropy, "paying-account", _Encrypted)
        self._entered = RecordStore(documents, signer, entropy, "entered-account", _Encrypted)
        self._returned = RecordStore(documents, signer, entropy, "returned-account", _Encrypted)
        self._vault = vault
        self._entropy = entropy
        # Lets the accounts be re-encrypted when a person's key is replaced.
        self.personal: list[PersonalRecords[Any]] = [
            PersonalRecords(store, _map_account) for store in (self._paying, self._entered, self._returned)
        ]

    async def save_paying(
        self, organizer: str, reference: str, key_id: str, transfer: ImportedTransfer, now_ms: int
    ) -> None:
        """Store the bank transfer behind the payment with this reference. It never changes."""
        if content := await self._encrypt(transfer, key_id, organizer, reference):
            value = _Encrypted(key_id, content)
            await self._paying.add(self._paying.new(organizer, reference, value, now_ms, about=reference))

    async def paying(self, organizer: str, references: Collection[str]) -> dict[str, BankAccount]:
        """Return the accounts that these payments came from, where known and in a SEPA country."""
        transfers = await self.transfers(organizer, references)
        return {
            reference: transfer.account for reference, transfer in transfers.items() if is_sepa(transfer.iban)
        }

    async def transfers(self, organizer: str, references: Collection[str]) -> dict[str, ImportedTransfer]:
        """Return the bank transfers behind these payments, where known."""
        return await self._decrypt_records(
            await self._paying.latest(organizer, list(references)), ImportedTransfer
        )

    async def save_entered(
        self, organizer: str, order: str, key_id: str, entered: EnteredAccount, now_ms: int
    ) -> bool:
        """Store an order's account, keeping the last few as history. Return False if the payer was erased."""
        while True:  # repeats if a concurrent writer took the same number
            history = await self._entered.page(organizer, _ENTERED_HISTORY_MAX, about=order)
            number = int(history[0].id.rpartition("/")[2]) + 1 if history else 1
            record_id = f"{order}/{number}"
            content = await self._encrypt(entered, key_id, organizer, record_id)
            if content is None:
                return False
            at_ms = max(now_ms, history[0].document.created_ms + 1) if history else now_ms
            record = self._entered.new(organizer, record_id, _Encrypted(key_id, content), at_ms, about=order)
            if all(await self._entered.add(record)):
                for oldest in history[_ENTERED_HISTORY_MAX - 1 :]:
                    await self._entered.remove(organizer, oldest.id)
                return True

    async def entered(self, organizer: str, orders: Collection[str]) -> dict[str, EnteredAccount]:
        """Return the account that was entered last for each of these orders."""
        records = await self._entered.latest(organizer, list(orders))
        accounts = await self._decrypt_records(records, EnteredAccount)
        return {record.document.about: accounts[record.id] for record in records if record.id in accounts}

    async def all_entered(self, organizer: str, order: str) -> list[EnteredAccount]:
        records = await self._entered.page(organizer, _ENTERED_HISTORY_MAX, about=order)
        return list((await self._decrypt_records(records, EnteredAccount)).values())

    async def save_returned(
        self, organizer: str, order: str, refund: str, key_id: str, account: BankAccount, now_ms: int
    ) -> None:
        """Record that the bank has returned a refund that was sent to `account`. `refund` is its id."""
        if content := await self._encrypt(account, key_id, organizer, refund):
            value = _Encrypted(key_id, content)
            await self._returned.add(self._returned.new(organizer, refund, value, now_ms, about=order))

    async def returned(self, organizer: str, orders: Collection[str]) -> dict[str, frozenset[str]]:
        """Return the IBANs from which refunds came back, for each of these orders that has any."""
        ibans_by_order = {}
        for record in await self._returned.latest(organizer, list(orders)):
            order = record.document.about
            accounts = await self.returned_accounts(organizer, order)
            ibans_by_order[order] = frozenset(account.iban for account in accounts.values())
        return ibans_by_order

    async def forget_returned(self, organizer: str, order: str, iban: str) -> None:
        for refund, account in (await self.returned_accounts(organizer, order)).items():
            if account.iban == iban:
                await self._returned.remove(organizer, refund)

    async def returned_accounts(self, organizer: str, order: str) -> dict[str, BankAccount]:
        """Return the accounts from which the order's refunds came back, by refund id."""
        records = await self._returned.page(organizer, limits.PAGE_MAX_ROWS, about=order)
        return await self._decrypt_records(records, BankAccount)

    async def other_accounts(self, organizer: str, registration: Registration) -> list[OtherRefundAccount]:
        """Return the entered accounts that differ from an account that paid.

        The result covers the current holder and all previous holders who were not erased.
        """
        # A holder whose key is missing from the vault was erased.
        key_ids = {former.order: former.payload.key_id for former in registration.former_holders or ()}
        key_ids[order_of(registration)] = registration.payload.key_id
        keys = await self._vault.keys(list(key_ids.values()))
        records = [
            record
            for order, key_id in key_ids.items()
            if key_id in keys
            for record in await self._entered.page(organizer, _ENTERED_HISTORY_MAX, about=order)
        ]
        accounts = await self._decrypt_records(records, EnteredAccount)
        return [
            OtherRefundAccount(
                record.document.created_ms, entered.account.iban, entered.paid_from, entered.by_organizer
            )
            for record in records
            if (entered := accounts.get(record.id)) and entered.paid_from
        ]

    async def encrypt(
        self, account: BankAccount, registration: Registration, key_id: str, holder: int, *, entered: bool
    ) -> EncryptedAccount | None:
        """Encrypt an account for a registration. Return None if the key was destroyed."""
        content = await self._encrypt(account, key_id, registration.event, registration.id)
        return None if content is None else EncryptedAccount(key_id, content, holder, entered)

    async def decrypt(
        self, encrypted: Mapping[_Key, tuple[str, str, EncryptedAccount]]
    ) -> dict[_Key, BankAccount]:
        """Decrypt accounts given as (event id, registration id, account), omitting those of erased people."""
        return await self._decrypt(encrypted, BankAccount)

    async def _encrypt(self, value: msgspec.Struct, key_id: str, owner: str, name: str) -> bytes | None:
        """Encrypt a value, bound to `owner` and `name`. Return None if the key was destroyed."""
        key = (await self._vault.keys([key_id])).get(key_id)
        if key is None:
            return None
        return encrypt_secret(msgspec.json.encode(value), key, self._entropy.token(NONCE_BYTES), owner, name)

    async def _decrypt_records(
        self, records: Sequence[Record[_Encrypted]], type_: type[_Value]
    ) -> dict[str, _Value]:
        encrypted = {record.id: (record.document.organizer, record.id, record.value) for record in records}
        return await self._decrypt(encrypted, type_)

    async def _decrypt(
        self, encrypted: Mapping[_Key, tuple[str, str, _Encrypted | EncryptedAccount]], type_: type[_Value]
    ) -> dict[_Key, _Value]:
        key_ids = list({value.key for _, _, value in encrypted.values()})
        keys = await self._vault.keys(key_ids) if key_ids else {}
        return {
            label: msgspec.json.decode(
                decrypt_secret(value.content, keys[value.key], owner, name), type=type_
            )
            for label, (owner, name, value) in encrypted.items()
            if value.key in keys
        }


def _map_account(record: Record[_Encrypted], transform: Transform) -> _Encrypted:
    new = transform(
        Ciphertext([record.value.key], record.value.content, record.document.organizer, record.id)
    )
    return _Encrypted(new.key_ids[0], new.content)
