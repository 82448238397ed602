"""Stores the bank accounts to which refunds can be sent.

Ann pays by bank transfer, and the imported statement gives her "paying" account. The bank returns her refund,
so the account is also stored as "returned". She then types in another one, her "entered" account.
`refund_accounts.py` chooses among them. They are stored by payment reference or order id, which stay the same
if her tickets move to another date. All are encrypted with her key, so erasing her erases them.

Releases up to 0.7.0 instead store one legacy record per registration. It names the account's owner by holder
version, a counter that rises when the tickets go to another person. Legacy records are still read, and are
written while a rollback is possible.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final, NamedTuple, TypeVar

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
    """Whether legacy records were written too.

    They take precedence, because an older release may change them.
    """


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
    """The accounts of one holder in a registration's legacy record."""

    entered: BankAccount | None
    paid_from: BankAccount | None


class _Encrypted(msgspec.Struct, frozen=True):
    key: str
    content: bytes


class RefundAccountStore:
    def __init__(self, documents: Documents, vault: Vault, signer: Signer, entropy: Entropy) -> None:
        self._paying = RecordStore(documents, signer, entropy, "paying-account", _Encrypted)
        self._entered = RecordStore(documents, signer, entropy, "entered-account", _Encrypted)
        self._returned = RecordStore(documents, signer, entropy, "returned-account", _Encrypted)
        self._by_registration = RecordStore(documents, signer, entropy, "refund-account", EncryptedAccount)
        self._vault = vault
        self._entropy = entropy
        # Lets the accounts be re-encrypted when a person's key is replaced.
        self.personal: list[PersonalRecords[Any]] = [
            *(
                PersonalRecords(store, _map_account)
                for store in (self._paying, self._entered, self._returned)
            ),
            PersonalRecords(self._by_registration, _map_registration_accounts),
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

    async def legacy_accounts(
        self, organizer: str, holders: Sequence[tuple[Registration, int]]
    ) -> list[RegistrationAccounts]:
        """Return the legacy accounts for each (registration, holder version) pair.

        An address correction invalidates an entered account.
        """
        ids = list({registration.id for registration, _ in holders})
        stored = {record.id: record.value for record in await self._by_registration.latest(organizer, ids)}
        # The keys are (index in `holders`, whether the account was entered).
        encrypted: dict[tuple[int, bool], tuple[str, str, EncryptedAccount]] = {}
        for index, (registration, holder_version) in enumerate(holders):
            record = stored.get(registration.id)
            if record is None:
                continue
            for account in (record, record.paid_from):
                if account is not None and _belongs_to(account, registration, holder_version):
                    encrypted[index, account.entered] = registration.event, registration.id, account
        accounts = await self.decrypt(encrypted)
        return [
            RegistrationAccounts(entered=accounts.get((index, True)), paid_from=accounts.get((index, False)))
            for index in range(len(holders))
        ]

    async def get(self, organizer: str, registration: Registration) -> BankAccount | None:
        """Return the current holder's account from the legacy record, preferably the one that paid."""
        (accounts,) = await self.legacy_accounts(organizer, [(registration, registration.holder)])
        return accounts.paid_from or accounts.entered

    async def save_for_registration(
        self, organizer: str, registration: Registration, account: BankAccount, now_ms: int, *, entered: bool
    ) -> None:
        """Store the current holder's account in the legacy format.

        A holder's first paying account is kept. A previous holder's paying account is kept until the current
        holder pays.
        """
        new = await self.encrypt(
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

        await self._by_registration.update(
            organizer, registration.id, merged, now_ms, event=registration.event, about=registration.id
        )

    async def copy_to_rebooking(
        self, organizer: str, original: Registration, rebooked: Registration, now_ms: int
    ) -> None:
        """Copy the legacy record, if any, when tickets move to a registration for another date."""
        (accounts,) = await self.legacy_accounts(organizer, [(original, original.holder)])
        for account, entered in ((accounts.paid_from, False), (accounts.entered, True)):
            if account is not None:
                await self.save_for_registration(organizer, rebooked, account, now_ms, entered=entered)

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


def _belongs_to(account: EncryptedAccount, registration: Registration, holder_version: int) -> bool:
    """Return whether a legacy account belongs to the person with this holder version.

    An address correction also raises the version. It invalidates an entered account, but not a paying one.
    """
    if account.entered:
        return account.holder == holder_version
    # `held_since` returns the first holder version of a person, so equal results mean the same person.
    return registration.held_since(account.holder) == registration.held_since(holder_version)


def _map_account(record: Record[_Encrypted], transform: Transform) -> _Encrypted:
    new = transform(
        Ciphertext([record.value.key], record.value.content, record.document.organizer, record.id)
    )
    return _Encrypted(new.key_ids[0], new.content)


def _map_registration_accounts(record: Record[EncryptedAccount], transform: Transform) -> EncryptedAccount:
    return record.value.map_ciphertexts(record.document.event, record.id, transform)
