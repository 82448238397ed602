"""Lists the stores that hold personal data outside the registrations themselves, for export and erasure."""

from __future__ import annotations

from typing import Any

from veltrix.features.answer_files.personal_data import AnswerFileData
from veltrix.features.followers.personal_data import FollowerRecords
from veltrix.features.invitations.personal_data import InvitationData
from veltrix.features.invoices.personal_data import InvoiceData
from veltrix.features.memberships.days import ListDays
from veltrix.features.memberships.personal_data import MembershipRecords
from veltrix.features.news.personal_data import NewsMailData
from veltrix.features.payments.personal_data import (
    BankAccountData,
    PaymentData,
    UnaccountedPaymentData,
    UnmatchedPaymentData,
)
from veltrix.features.people.erasure import OrganizationErasure
from veltrix.features.people.expiry import NameExpiryWork
from veltrix.features.people.expiry_records import ExpiryStore
from veltrix.features.people.lookup import PersonLookup
from veltrix.features.privacy.erasure_jobs import ErasureFallback
from veltrix.features.privacy.erasure_scope import ErasureScopeFinder
from veltrix.features.privacy.erasures import ErasureOperations
from veltrix.features.privacy.person_records import PersonRecords, PersonRecordStore
from veltrix.features.privacy.stores import (
    DirectMailData,
    MessageData,
    NoteData,
    PersonalDataStore,
    TemporaryFileData,
)
from veltrix.foundation.jobs.runner import JobKind
from veltrix.pages.site.tickets.wallet_data import WalletData
from veltrix.services.registration.wiring.features import Features
from veltrix.services.registration.wiring.foundation import Foundation


def erasure_operations(base: Foundation, features: Features) -> ErasureOperations:
    return ErasureOperations(
        base.ports,
        base.submitter,
        base.system_commands,
        ErasureScopeFinder(base.ports.queries, base.ports.vault, base.event_cache, features.bookings.related),
        personal_data_stores(base, features),
        base.key_rotation,
        ErasureFallback(base.ports.clock, features.jobs.runner),
    )


def person_record_stores(base: Foundation, features: Features) -> list[PersonRecordStore]:
    """The stores of records about a person that belong to no order."""
    days = ListDays(base.ports.queries, base.ports.clock)
    return [
        MembershipRecords(base.stores.memberships, features.jobs.files, days),
        FollowerRecords(base.stores.followers, base.stores.sale_alerts),
    ]


def person_records(base: Foundation, features: Features) -> PersonRecords:
    return PersonRecords(base.ports, base.signer, person_record_stores(base, features))


def person_lookup(base: Foundation, features: Features) -> PersonLookup:
    return PersonLookup(base.ports, base.event_cache, base.stores.invitations, person_records(base, features))


def organization_erasure(base: Foundation, features: Features) -> OrganizationErasure:
    return OrganizationErasure(
        base.ports.queries,
        base.signer,
        person_lookup(base, features),
        erasure_operations(base, features),
        person_records(base, features),
        features.jobs.runner,
    )


def name_expiry(base: Foundation, features: Features) -> NameExpiryWork:
    return NameExpiryWork(
        base.signer,
        ExpiryStore(base.ports, base.signer),
        person_lookup(base, features),
        base.stores.payments,
        features.bookings.related,
        organization_erasure(base, features),
        base.system_commands,
        features.jobs.runner,
    )


def erasure_job_kinds(base: Foundation, features: Features) -> list[JobKind[Any, Any]]:
    expiry = name_expiry(base, features)
    return [organization_erasure(base, features).job_kind, expiry.count_kind, expiry.job_kind]


def personal_data_stores(base: Foundation, features: Features) -> list[PersonalDataStore]:
    accounts = BankAccountData(
        base.stores.refund_accounts, base.stores.accounts_by_registration, base.stores.refund_files
    )
    return [
        NoteData(base.stores.notes),
        TemporaryFileData(features.jobs.files),
        InvoiceData(base.settings, features.invoices),
        AnswerFileData(base.ports.vault, base.stores.answer_files),
        PaymentData(),
        accounts,
        UnmatchedPaymentData(base.stores.unmatched_payments, accounts),
        UnaccountedPaymentData(base.stores.unaccounted),
        WalletData(features.wallet_updates),
        InvitationData(base.stores.invitations, features.invitations.removal, base.event_cache),
        MessageData(base.ports, base.signer, base.notification),
        DirectMailData(base.ports.clock, base.signer, base.notification),
        NewsMailData(base.ports.clock, base.signer, base.notification),
    ]
