"""Answers a person's request to export or erase their payments, bank accounts and unmatched transfers.

Each class covers the stored record types in its `kinds`. `subject` is the person, and `subject.events` has
their registrations, order ids and encryption key ids for each event. Most data is erased by destroying those
keys, so `erase` deals only with what they do not encrypt. The `Kept…` types are rows of the export or of the
report about an erasure.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.accounts.account import MoneySource, ReceivedPayment, Refund, RefundStatus
from veltrix.domain.statement import statement_of
from veltrix.features.payments.bank.refund_account_store import (
    BankAccount,
    EncryptedAccount,
    RefundAccountStore,
    RegistrationAccountReader,
)
from veltrix.features.payments.bank.refund_file_records import RefundFileStore
from veltrix.features.payments.bank.unmatched_payments import UnmatchedPayment, UnmatchedPaymentStore
from veltrix.features.payments.online.unaccounted import Unaccounted, UnaccountedStore
from veltrix.features.payments.operations import is_imported_reference
from veltrix.features.privacy.data_subject import DataSubject, SubjectEventData
from veltrix.features.privacy.export_schemas import (
    AccountOrigin,
    KeptBankAccount,
    KeptPayment,
    KeptUnmatchedPayment,
    PersonExport,
)
from veltrix.features.privacy.stores import PersonalDataStore
from veltrix.formats.formatting.email_addresses import same_email
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.registration_responses import Erased, KeptReference, format_timestamp
from veltrix.ports.payment_books import KnownPayment

_GENERATED_ID: Final = re.compile(r"[a-z]+[-_][0-9a-f]{16,}")


class PaymentData(PersonalDataStore):
    """A person's payments and refunds, including those for tickets that they have given to somebody else."""

    kinds = ("online_payment",)

    async def export(self, subject: DataSubject, export: PersonExport) -> None:
        export.payments += [payment for event_data in subject.events for payment in _payments(event_data)]

    async def erase(self, subject: DataSubject) -> None:
        """Do nothing: the payer's data is encrypted with their key, which the erasure destroys."""

    def report_retained(self, subject: DataSubject, erased: Erased) -> None:
        """Tell the organizer what outlasts the erasure: typed-in references, and refunds that are still owed.

        Such references are not encrypted and may contain a name. A registration's `external_ref` is listed
        separately only if none of its received payments (`arrivals`) has the same reference.
        """
        references = [
            KeptReference(payment.registration, payment.reference)
            for event_data in subject.events
            for payment in _payments(event_data)
            if _has_manual_reference(payment)
        ]
        for event_data in subject.events:
            for registration in event_data.own_registrations:
                if not registration.external_ref:
                    continue
                received = statement_of(event_data.cached_event.event, registration).arrivals
                if all(payment.reference != registration.external_ref for payment in received):
                    references.append(KeptReference(registration.id, registration.external_ref))
        erased.kept_references = list(dict.fromkeys(references)) or UNSET
        refunds_due = [refund for event_data in subject.events for refund in event_data.refunds_due()]
        erased.not_returned = refunds_due or UNSET


class BankAccountData(PersonalDataStore):
    kinds = ("paying-account", "entered-account", "returned-account", "refund-account", "refund-file")

    def __init__(
        self, accounts: RefundAccountStore, by_registration: RegistrationAccountReader, files: RefundFileStore
    ) -> None:
        self._accounts = accounts
        self._by_registration = by_registration
        self._files = files

    async def export(self, subject: DataSubject, export: PersonExport) -> None:
        export.bank_accounts += await self.find(subject)

    async def erase(self, subject: DataSubject) -> None:
        """Do nothing: each account is encrypted with its payer's key, which the erasure destroys."""

    async def find(self, subject: DataSubject) -> list[KeptBankAccount]:
        """Return the accounts that the person paid from or entered, or to which a refund was sent."""
        organizer, events = subject.organizer, subject.events
        references = {payment.reference for event_data in events for payment in _payments(event_data)}
        if not references:
            return []
        transfers = await self._accounts.transfers(organizer, sorted(references - {""}))
        accounts = [
            KeptBankAccount(AccountOrigin.PAYMENT, transfer.holder, transfer.iban, transfer.text)
            for transfer in transfers.values()
        ]
        for order in sorted({order for event_data in events for order in event_data.orders}):
            accounts += [
                _exported_account(AccountOrigin.ENTERED, entered.account)
                for entered in await self._accounts.all_entered(organizer, order)
                # an account entered under another address may not be theirs
                if same_email(entered.email, subject.email or "")
            ]
            # The accounts from which the bank returned a refund.
            returned = await self._accounts.returned_accounts(organizer, order)
            accounts += [_exported_account(AccountOrigin.RETURNED, account) for account in returned.values()]
        known_ibans = {account.iban for account in accounts}
        accounts += [
            account
            for account in await self._accounts_by_registration(subject)
            if account.iban not in known_ibans
        ]
        accounts += [
            _exported_account(AccountOrigin.REFUND_FILE, account)
            for account in await self._accounts_in_refund_files(subject)
        ]
        return list(dict.fromkeys(accounts))

    async def _accounts_by_registration(self, subject: DataSubject) -> list[KeptBankAccount]:
        holders = [
            (registration, holder_version)
            for event_data in subject.events
            for registration in event_data.registrations
            for holder_version in event_data.holder_versions(registration)
        ]
        accounts = []
        for entered, paid_from in await self._by_registration.of_holders(subject.organizer, holders):
            if paid_from is not None:
                accounts.append(_exported_account(AccountOrigin.PAYMENT, paid_from))
            if entered is not None:
                accounts.append(_exported_account(AccountOrigin.ENTERED, entered))
        return accounts

    async def _accounts_in_refund_files(self, subject: DataSubject) -> list[BankAccount]:
        """Return the person's accounts in the files of refund transfers that were prepared for the bank."""
        key_ids = {key for event_data in subject.events for key in event_data.keys}
        orders = {order for event_data in subject.events for order in event_data.orders}
        encrypted: list[tuple[str, str, EncryptedAccount]] = []
        if not subject.events:
            return []
        # No file is older than its events. One day allows for clocks that differ.
        since_ms = min(event_data.cached_event.event.created_ms for event_data in subject.events)
        async for record in self._files.created_since(subject.organizer, since_ms - limits.DAY_MS):
            encrypted += [
                (entry.event or record.document.event, entry.registration, entry.account)
                for entry in record.value.entries
                if entry.account.key in key_ids or entry.payer in orders
            ]
        return list((await self._accounts.decrypt(dict(enumerate(encrypted)))).values())


class UnmatchedPaymentData(PersonalDataStore):
    """Bank transfers that await the organizer's review, and that may be the person's."""

    kinds = ("payment-question", "payment-dismissed")

    def __init__(self, questions: UnmatchedPaymentStore, accounts: BankAccountData) -> None:
        self._unmatched_payments = questions
        self._accounts = accounts

    async def export(self, subject: DataSubject, export: PersonExport) -> None:
        """Export the transfers that can be reliably attributed to the person.

        An entered IBAN may be someone else's and a match by amount is a guess, so neither counts. Nor does a
        match by name if the person only has a registration's link: anybody can register under any name.
        """
        if not any(
            registration.has_price()
            for event_data in subject.events
            for registration in event_data.registrations
        ):
            return
        accounts = await self._accounts.find(subject)
        ibans = {account.iban for account in accounts if account.origin is AccountOrigin.PAYMENT} - {""}
        # `transfer.by` says what a suggested match was based on.
        reliable_match_kinds = ("reference",) if subject.by_link else ("reference", "name")
        for record, payer in await self._unmatched_payments.with_payers(subject.organizer):
            transfer = record.value
            if _normalize_iban(payer.account) in ibans or (
                transfer.by in reliable_match_kinds and _belongs_to_subject(subject, transfer)
            ):
                export.unmatched_payments.append(
                    KeptUnmatchedPayment(
                        transfer.amount_minor, transfer.currency, transfer.day or None,
                        payer.name, payer.account, payer.text,
                    )
                )  # fmt: skip

    async def erase(self, subject: DataSubject) -> None:
        """Encrypt the transfers from the person's accounts with the person's key, which the erasure destroys.

        Transfers that were suggested as theirs already use that key. The amount stays for the organizer's
        review.
        """
        ibans = {account.iban for account in await self._accounts.find(subject)} - {""}
        key_ids = sorted({key for event_data in subject.events for key in event_data.keys})
        if not ibans:
            return
        for record, payer in await self._unmatched_payments.with_payers(subject.organizer):
            if _normalize_iban(payer.account) in ibans:
                await self._unmatched_payments.add_encryption_key(record, key_ids)


class UnaccountedPaymentData(PersonalDataStore):
    """Online payments without a registration for which the provider has the person's e-mail address."""

    kinds = ("unaccounted_payment",)

    def __init__(self, store: UnaccountedStore) -> None:
        self._store = store

    async def export(self, subject: DataSubject, export: PersonExport) -> None:
        for record, provider_payment in await self._find(subject):
            day = format_timestamp(provider_payment.at_ms).partition("T")[0]
            amount = record.value.amount_minor, record.value.currency
            export.unmatched_payments.append(
                KeptUnmatchedPayment(*amount, day, provider_payment.payer_name, "", provider_payment.title)
            )

    async def erase(self, subject: DataSubject) -> None:
        """Remove the payer's name and address.

        The amount and the provider's id stay for the organizer to decide on.
        """
        # Search again, because a write is skipped if its record has changed meanwhile.
        while payments := await self._find(subject):
            for record, provider_payment in payments:
                record.value.listed = replace(provider_payment, payer_name="", payer_email="")
                await self._store.current.change(record, record.value)

    async def _find(self, subject: DataSubject) -> list[tuple[Record[Unaccounted], KnownPayment]]:
        # A link does not prove that its user owns the address, so nothing is looked up for it.
        emails = [] if subject.by_link or not subject.email else [subject.email, *subject.earlier_emails]
        payments = []
        for record in await self._store.all_current(subject.organizer):
            provider_payment = record.value.listed
            if provider_payment is None or not provider_payment.payer_email:
                continue
            if any(same_email(provider_payment.payer_email, email) for email in emails):
                payments.append((record, provider_payment))
        return payments


def _payments(event_data: SubjectEventData) -> Iterator[KeptPayment]:
    """What the person has paid, and their refunds as negative amounts."""
    for registration in event_data.registrations:
        statement = event_data.statement(registration)
        own_payments = [line for line in statement.payments if line.payment.payer in event_data.orders]
        amounts: list[tuple[ReceivedPayment | Refund, int]] = [
            (line.payment, line.held_minor + line.refunded_minor) for line in own_payments
        ]
        amounts += [
            (refund, -refund.amount_minor)
            for refund in statement.refunds
            if refund.status is not RefundStatus.FAILED
        ]
        for payment_or_refund, amount_minor in amounts:
            recorded_at = format_timestamp(payment_or_refund.at_ms) if payment_or_refund.at_ms else None
            yield KeptPayment(
                registration.id,
                amount_minor,
                statement.currency,
                payment_or_refund.source,
                payment_or_refund.reference,
                recorded_at,
                registration.event,
            )


def _has_manual_reference(payment: KeptPayment) -> bool:
    """Return whether an organizer entered the reference, which may then contain a name."""
    reference = payment.reference
    is_generated = is_imported_reference(reference) or _GENERATED_ID.fullmatch(reference)
    return bool(reference) and not is_generated and payment.source is not MoneySource.PROVIDER


def _belongs_to_subject(subject: DataSubject, transfer: UnmatchedPayment) -> bool:
    """Whether the transfer names one of the person's orders or, naming none, was suggested as theirs.

    A suggested transfer is encrypted with the key of whoever held the registration at that time.
    """
    if transfer.orders:
        return any(not event_data.orders.isdisjoint(transfer.orders) for event_data in subject.events)
    return any(not event_data.keys.isdisjoint(transfer.keys) for event_data in subject.events)


def _exported_account(origin: AccountOrigin, account: BankAccount) -> KeptBankAccount:
    return KeptBankAccount(origin, account.holder, account.iban)


def _normalize_iban(account: str) -> str:
    return "".join(account.split()).upper()
