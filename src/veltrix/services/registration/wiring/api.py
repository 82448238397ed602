"""Constructs the API's request handlers, with one function per area.

`base` holds the shared infrastructure, and `features` the services that several handlers use. The order in
`all_handlers` determines the order of operations in the OpenAPI description.
"""

from __future__ import annotations

from dataclasses import replace

from veltrix.features.bulk.actions import BulkActionOperations
from veltrix.features.bulk.job_operations import JobOperations
from veltrix.features.door.cash_payments import DoorPaymentOperations
from veltrix.features.door.checkin import CheckInOperations
from veltrix.features.door.refunds import DoorRefundOperations
from veltrix.features.door.sales import DoorSaleOperations
from veltrix.features.door.summary import DoorSummaryOperations
from veltrix.features.events.beacon_status import BeaconOperations
from veltrix.features.events.code_batches import AccessCodeOperations
from veltrix.features.events.draw_files import DrawFileOperations
from veltrix.features.events.operations import EventOperations
from veltrix.features.events.parts import EventPartOperations
from veltrix.features.imports.file_reader import ListReader
from veltrix.features.imports.operations import ImportOperations
from veltrix.features.imports.run import Importer
from veltrix.features.imports.seating_plans import SeatingPlanOperations
from veltrix.features.journal.finances import FinanceOperations
from veltrix.features.journal.operations import JournalOperations
from veltrix.features.messaging.change_list import ChangeListOperations
from veltrix.features.messaging.mail_accounts import MailAccountOperations
from veltrix.features.messaging.mail_forecast import MailForecastOperations
from veltrix.features.messaging.mail_templates import MailTemplateOperations
from veltrix.features.messaging.messages import MessageOperations
from veltrix.features.messaging.notices import NoticeOperations
from veltrix.features.messaging.past_attendee_operations import PastAttendeeOperations
from veltrix.features.messaging.suppressions import SuppressionOperations
from veltrix.features.messaging.unsent_mails import UnsentMails
from veltrix.features.messaging.webhook_operations import WebhookOperations
from veltrix.features.organizers.aliases import AliasChoice
from veltrix.features.organizers.api_keys import ApiKeyOperations
from veltrix.features.organizers.audit_log import AuditLogOperations
from veltrix.features.organizers.branding import BrandingOperations
from veltrix.features.organizers.drafts import DraftOperations
from veltrix.features.organizers.legal_texts import LegalTextOperations
from veltrix.features.organizers.presentations import PresentationOperations
from veltrix.features.organizers.restores import PauseOperations
from veltrix.features.organizers.short_links import ShortLinkOperations
from veltrix.features.payments.bank.booking_payments import BookingTransferAllocator
from veltrix.features.payments.bank.refund_file_operations import RefundFileOperations
from veltrix.features.payments.bank.returned_refunds import ReturnedRefunds
from veltrix.features.payments.bank.reversed_transfers import ReversedTransfers
from veltrix.features.payments.bank.statement_history import SeenPaymentStore
from veltrix.features.payments.bank.statement_import import StatementImporter, StatementReader
from veltrix.features.payments.bank.statement_matching import PaymentMatcher
from veltrix.features.payments.bank.statement_operations import StatementOperations
from veltrix.features.payments.bank.statement_planner import StatementPlanner
from veltrix.features.payments.bank.statement_recording import BankTransferRecorder
from veltrix.features.payments.bank.unmatched_operations import UnmatchedPaymentOperations
from veltrix.features.payments.booking_operations import BookingPaymentOperations
from veltrix.features.payments.lists import PaymentListOperations
from veltrix.features.payments.online.accounting import OnlineAccountingOperations
from veltrix.features.payments.online.accounting_exports import OnlineAccountingExports
from veltrix.features.payments.online.accounts import ProviderAccounts
from veltrix.features.payments.online.check.operations import AccountChecks
from veltrix.features.payments.online.operations import OnlinePaymentOperations
from veltrix.features.payments.online.reconciliation import Reconciliation, ReconciliationOperations
from veltrix.features.payments.online.unaccounted_operations import UnaccountedOperations
from veltrix.features.payments.online.webhook_monitor import WebhookMonitor
from veltrix.features.payments.operations import ManualPaymentOperations
from veltrix.features.payments.payment_operations import PaymentOperations
from veltrix.features.people.consent_operations import ConsentOperations
from veltrix.features.people.expiry_operations import NameExpiryOperations
from veltrix.features.people.expiry_records import ExpiryStore
from veltrix.features.people.operations import PeopleOperations
from veltrix.features.planning.inputs import Setup
from veltrix.features.planning.operations import PlanOperations
from veltrix.features.printing.certificates import CertificateOperations
from veltrix.features.printing.layouts import PrintLayouts
from veltrix.features.printing.previews import PrintPreviewOperations
from veltrix.features.printing.print_data import AttendeePrintData
from veltrix.features.printing.print_operations import PrintOperations
from veltrix.features.printing.report_files import ReportFileOperations
from veltrix.features.privacy.data_export import PersonalDataExportOperations
from veltrix.features.registrations.applications import ApplicationOperations
from veltrix.features.registrations.attendance import AttendanceOperations
from veltrix.features.registrations.early_ends import EarlyEnds
from veltrix.features.registrations.history import HistoryOperations
from veltrix.features.registrations.lists import RegistrationListOperations
from veltrix.features.registrations.note_operations import NoteOperations
from veltrix.features.registrations.reports import ReportOperations
from veltrix.features.registrations.seat_changes import SeatChanges
from veltrix.features.registrations.summaries import SummaryOperations
from veltrix.features.reports.operations import SalesReportOperations
from veltrix.features.series.branding import SeriesBrandingOperations
from veltrix.features.series.closures import ClosureOperations
from veltrix.features.series.exports import SeriesExportOperations
from veltrix.features.series.operations import SeriesOperations
from veltrix.features.series.presentations import SeriesPresentationOperations
from veltrix.features.series.rebooking.operations import RebookingOperations
from veltrix.features.series.revenue import SeriesRevenueOperations
from veltrix.features.series.update_operations import SeriesUpdateOperations
from veltrix.features.upgrades.duplicate_questions import DuplicateQuestions
from veltrix.features.upgrades.imported_transfers import ImportedTransfers
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.foundation.jobs.files import JobFileOperations
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.event.posters import PosterOperations
from veltrix.pages.site.event.public_series import PublicSeriesOperations
from veltrix.services.registration.health import ProbeOperations
from veltrix.services.registration.wiring.features import Features
from veltrix.services.registration.wiring.followers import follower_handlers
from veltrix.services.registration.wiring.foundation import Foundation
from veltrix.services.registration.wiring.memberships import membership_handlers
from veltrix.services.registration.wiring.messages import news_operations
from veltrix.services.registration.wiring.personal_data import (
    erasure_operations,
    name_expiry,
    organization_erasure,
    person_lookup,
    person_records,
    personal_data_stores,
)
from veltrix.services.registration.wiring.site import (
    PublicEvents,
    address_pages,
    preference_pages,
    series_pages,
    site_handlers,
)


def all_handlers(
    base: Foundation, features: Features, pages: Pages, public_events: PublicEvents, probes: ProbeOperations
) -> list[object]:
    """Return every object that declares API operations, HTML pages, or both."""
    return [
        *_events(base, features, pages),
        *_registrations(base, features),
        *_manual_payments(base, features),
        JournalOperations(base.ports.queries, base.event_cache, base.journal, base.stores.restores),
        FinanceOperations(base.ports, base.signer, base.event_cache, base.journal, base.orders),
        *_lists(base, features),
        features.answer_files.uploads,
        features.answer_files.downloads,
        features.answer_files.blank_forms,
        *_door(base, features),
        *_organizers(base, features),
        probes,
        *site_handlers(base, features, pages, public_events),
        *_notification(base, features),
        *preference_pages(base, features, pages),
        *_personal_data(base, features),
        *_mail_templates(base),
        *_mail_accounts(base, features),
        *address_pages(base, features, pages),
        *_messages(base, features),
        *features.invitations.handlers,
        *membership_handlers(base, features),
        *follower_handlers(base, features, pages),
        *_jobs(base, features),
        *_online_payments(base, features),
        *_invoices(features),
        features.tasks.operations,
        *([] if features.console is None else features.console.handlers),
    ]


def _event_settings(base: Foundation, features: Features) -> list[object]:
    events = EventOperations(
        base.ports,
        base.settings,
        base.links,
        base.event_cache,
        base.submitter,
        base.stores.series,
        features.invitations.removal,
        features.door_access,
        base.memberships,
    )
    return [events, EventPartOperations(events, base.stores.locks)]


def _events(base: Foundation, features: Features, pages: Pages) -> list[object]:
    series = features.series
    actions = features.registrations.actions
    return [
        *_event_settings(base, features),
        BeaconOperations(base.beacon, base.ports.clock),
        DrawFileOperations(base.ports.queries, base.ports.clock, base.settings),
        _plans(base, features),
        SeriesOperations(
            base.ports.queries,
            base.ports.clock,
            base.settings,
            base.event_cache,
            base.submitter,
            base.system_commands,
            base.stores.brandings,
            base.stores.presentations,
            series.generator,
            base.sign_ins,
        ),
        PublicSeriesOperations(base.ports.clock, base.settings, series_pages(base, pages)),
        SeriesUpdateOperations(
            base.ports.clock,
            features.jobs.runner,
            base.stores.series,
            series.updates,
            base.event_cache,
            features.rescheduling,
        ),
        ClosureOperations(
            base.ports.queries,
            base.ports.clock,
            features.jobs.runner,
            base.stores.series,
            series.updates,
        ),
        RebookingOperations(base.links, series.rebooking),
        features.bookings.operations,
        features.mails.membership_proofs,
        BookingPaymentOperations(
            base.ports.queries,
            base.ports.clock,
            base.signer,
            base.submitter,
            actions,
            features.bookings.actions,
            _reversed_transfers(base),
        ),
        features.passes.operations,
        series.pass_sales,
        features.seat_availability,
        SeatChanges(actions),
        EarlyEnds(actions),
    ]


def _registrations(base: Foundation, features: Features) -> list[object]:
    registrations = features.registrations
    return [
        registrations.seats,
        registrations.register,
        registrations.decisions,
        registrations.queue_positions,
        registrations.actions,
        registrations.added_tickets,
        features.corrections,
        ApplicationOperations(base.ports.vault, base.submitter, registrations.actions),
        NoteOperations(
            base.ports.clock, base.stores.notes, base.actors, base.record_webhooks, registrations.actions
        ),
        HistoryOperations(
            base.ports.log,
            base.ports.queries,
            base.stores.notes,
            base.stores.refund_accounts,
            base.audit_log,
            base.notification.deliveries,
        ),
        registrations.offers,
        AccessCodeOperations(base.ports.queries, base.ports.clock, base.event_cache, base.access_codes),
    ]


def _reversed_transfers(base: Foundation) -> ReversedTransfers:
    return ReversedTransfers(base.ports.clock, base.stores.refund_accounts, base.stores.unmatched_payments)


def _manual_payments(base: Foundation, features: Features) -> list[object]:
    """Payments and refunds by hand and by bank transfer."""
    actions = features.registrations.actions
    return [
        PaymentListOperations(base.ports.queries, base.ports.vault, base.orders, base.journal),
        ManualPaymentOperations(base.ports.clock, base.submitter, actions, _reversed_transfers(base)),
        *_bank_statements(base, features),
        RefundFileOperations(
            base.ports.queries,
            base.ports.clock,
            base.event_cache,
            base.refund_accounts,
            features.bank_refunds.refunds,
            base.stores.refund_files,
            features.bank_refunds.files,
            base.stores.unconfirmed_refunds,
        ),
        features.tasks.restores,
    ]


def _bank_statements(base: Foundation, features: Features) -> list[object]:
    ports = base.ports
    event_cache = base.event_cache
    bookings = base.booked_occurrences
    locks = base.stores.locks
    queries = ports.queries
    clock = ports.clock
    history = SeenPaymentStore(ports.documents, base.signer, ports.entropy)
    unmatched = base.stores.unmatched_payments
    allocator = BookingTransferAllocator(queries, features.bookings.actions)
    recorder = BankTransferRecorder(
        queries, clock, event_cache, base.submitter, allocator, base.refund_accounts
    )
    matcher = PaymentMatcher(queries, base.orders, ports.vault, event_cache, bookings, allocator)
    returned_refunds = ReturnedRefunds(
        base.stores.refund_files, base.refund_accounts, features.bank_refunds.files
    )
    imported = ImportedTransfers(unmatched, base.stores.accounts_by_registration, clock)
    duplicates = DuplicateQuestions(unmatched, recorder, clock)
    planner = StatementPlanner(
        queries, clock, matcher, history, unmatched, imported.claim_ids, returned_refunds
    )
    importer = StatementImporter(
        queries,
        clock,
        locks,
        planner,
        history,
        unmatched,
        recorder,
        duplicates.close,
        base.stores.restores,
        base.stores.statement_times,
    )
    reader = StatementReader(base.settings, base.isolation, base.code_pages)
    return [
        StatementOperations(
            ports, base.settings, base.signer, event_cache, features.jobs.files, reader, importer, base.orders
        ),
        UnmatchedPaymentOperations(
            ports,
            event_cache,
            locks,
            bookings,
            allocator,
            history,
            unmatched,
            recorder,
            duplicates.close,
            returned_refunds,
        ),
    ]


def _lists(base: Foundation, features: Features) -> list[object]:
    """Lists, exports, printing, reports and imports."""
    people, isolation = base.people, base.isolation
    print_data = AttendeePrintData(base.ports.queries, base.signer, people, base.registration_rows)
    designs = features.print_designs
    layouts = PrintLayouts(base.stores.brandings, features.images)
    reports = ReportOperations(people)
    return [
        features.registrations.changes,
        RegistrationListOperations(
            base.ports.queries, base.ports.vault, base.signer, base.registration_rows, people
        ),
        features.exports,
        designs,
        PrintOperations(
            base.ports.queries,
            base.links,
            base.event_cache,
            isolation,
            print_data,
            designs,
            layouts,
            features.jobs.runner.create_throttle,
        ),
        CertificateOperations(isolation, print_data, designs, layouts),
        PrintPreviewOperations(base.event_cache, isolation, print_data, layouts),
        SummaryOperations(base.orders, people, base.stores.invitations, base.ports.clock, base.ports.queries),
        reports,
        ReportFileOperations(base.ports.clock, base.event_cache, isolation, reports),
        SalesReportOperations(base.ports, base.orders, base.stores.series, isolation),
        SeatingPlanOperations(base.settings, isolation, base.code_pages),
        ImportOperations(
            base.settings,
            base.event_cache,
            base.submitter,
            base.meters,
            Importer(
                base.ports,
                base.settings,
                base.links,
                base.submitter,
                base.stores.locks,
                base.state,
                features.registrations.register,
            ),
            ListReader(base.settings, base.isolation, base.code_pages),
        ),
    ]


def _door(base: Foundation, features: Features) -> list[object]:
    return [
        CheckInOperations(
            base.ports.queries, base.ports.clock, base.links, base.submitter, base.stores.restores
        ),
        features.door_lists,
        DoorSaleOperations(
            base.ports.queries,
            base.stores.restores,
            base.ports.clock,
            base.settings,
            base.signer,
            base.submitter,
            base.reads,
            features.door_tickets,
            features.door_access,
        ),
        DoorRefundOperations(
            base.ports.queries, base.links, base.submitter, base.ports.clock, features.door_access
        ),
        DoorSummaryOperations(base.ports.queries, base.journal, features.door_tickets),
        DoorPaymentOperations(
            base.ports.queries,
            base.event_cache,
            base.submitter,
            base.reads,
            features.bookings.actions,
            features.door_access,
        ),
        features.door_access,
    ]


def _organizers(base: Foundation, features: Features) -> list[object]:
    short_links = ShortLinkOperations(base.ports, base.settings, base.signer, base.event_cache)
    presentations = PresentationOperations(base.stores.presentations, features.images)
    brandings = BrandingOperations(
        base.settings,
        base.links,
        base.stores.brandings,
        features.images,
        AliasChoice(base.ports, base.notification, base.sign_ins.members if base.sign_ins else None),
    )
    return [
        erasure_operations(base, features),
        PauseOperations(
            base.ports.queries,
            base.event_cache,
            base.system_commands,
            base.stores.restores,
            base.stores.suspensions,
            base.notification.notification_settings,
            features.door_access.replace_link,
        ),
        AuditLogOperations(base.audit_log),
        ApiKeyOperations(base.ports.access, base.ports.clock, base.creators),
        DraftOperations(base.ports.documents, base.ports.clock, base.ports.entropy, base.signer),
        features.images,
        features.websites,
        brandings,
        SeriesBrandingOperations(base.stores.series, brandings),
        presentations,
        SeriesPresentationOperations(
            base.stores.series, presentations, features.jobs.runner, base.event_cache
        ),
        LegalTextOperations(base.settings, base.stores.brandings, base.stores.legal_texts),
        short_links,
        PosterOperations(
            base.ports,
            base.links,
            base.event_cache,
            base.stores.brandings,
            base.isolation,
            short_links,
            features.images,
            base.stores.series,
        ),
    ]


def _plans(base: Foundation, features: Features) -> PlanOperations:
    async def setup_for(organizer: str, setup: Setup) -> Setup:
        account = await base.stores.payment_accounts.current_account(organizer)
        if account and (rate := base.settings.current.provider_rates.get(account.provider)):
            setup = setup.with_provider(rate.buyers_per_s)
        _, budget = await features.messages.backlog.route(organizer)
        return replace(setup, mail_budget=budget)

    return PlanOperations(
        base.ports.queries, base.event_cache, base.isolation, features.measurements, setup_for
    )


def _notification(base: Foundation, features: Features) -> list[object]:
    """Webhooks, notices, suppressions and bounces."""
    notification = base.notification
    hashes = AddressHashes.from_secret(base.signer.secret)
    return [
        WebhookOperations(
            base.ports.clock, base.ports.entropy, base.links, base.submitter, notification, base.creators
        ),
        NoticeOperations(base.ports.clock, base.submitter, notification),
        ChangeListOperations(
            base.ports,
            base.links,
            base.stores.changes,
            base.stores.restores,
            base.event_cache,
            base.registration_rows,
        ),
        SuppressionOperations(base.ports.clock, notification, hashes, base.stores.lifted_suppressions),
        features.mails.bounces,
    ]


def _personal_data(base: Foundation, features: Features) -> list[object]:
    notification = base.notification
    hashes = AddressHashes.from_secret(base.signer.secret)
    return [
        PersonalDataExportOperations(
            base.ports.queries,
            base.ports.vault,
            base.ports.clock,
            base.signer,
            base.event_cache,
            notification,
            hashes,
            base.booked_occurrences,
            personal_data_stores(base, features),
            person_records(base, features),
        ),
        PeopleOperations(
            base.ports.queries,
            base.signer,
            features.names,
            person_lookup(base, features),
            base.stores.memberships,
            base.stores.followers,
            base.notification,
        ),
        ConsentOperations(person_lookup(base, features), features.mails.news_consents),
        organization_erasure(base, features),
        NameExpiryOperations(
            ExpiryStore(base.ports, base.signer),
            name_expiry(base, features),
            features.jobs.runner,
        ),
    ]


def _mail_templates(base: Foundation) -> list[object]:
    notification = base.notification
    return [
        MailTemplateOperations(
            base.ports.clock,
            base.settings,
            base.signer,
            base.event_cache,
            base.submitter,
            base.stores.brandings,
            notification,
            notification.previews,
        )
    ]


def _mail_accounts(base: Foundation, features: Features) -> list[object]:
    notification = base.notification
    mailer = features.mails.mailer
    return [
        MailAccountOperations(
            base.ports.clock,
            base.settings,
            base.stores.mail_accounts,
            base.mail_states,
            UnsentMails(base.ports, base.signer, base.event_cache, notification),
            mailer,
            notification,
            features.mails.inboxes,
        ),
        MailForecastOperations(
            base.ports.clock, notification.deliveries, features.messages.backlog, features.jobs.runner
        ),
    ]


def _messages(base: Foundation, features: Features) -> list[object]:
    """Organizers' messages to attendees."""
    notification = base.notification
    sender = features.messages
    return [
        MessageOperations(
            base.ports,
            base.settings,
            base.links,
            base.submitter,
            base.stores.brandings,
            base.stores.presentations,
            notification,
            notification.previews,
            base.people,
            sender,
        ),
        PastAttendeeOperations(base.ports.queries, sender.past_attendees),
        news_operations(base, features.news),
    ]


def _jobs(base: Foundation, features: Features) -> list[object]:
    """Background jobs, and the operations that start them."""
    jobs, bulk = features.jobs, features.bulk
    return [
        JobOperations(jobs.runner, base.stores.stalls),
        bulk.reports,
        JobFileOperations(jobs.runner, jobs.files),
        BulkActionOperations(
            base.signer,
            base.notification,
            jobs.runner,
            bulk.actions.job_kind,
        ),
        bulk.days,
        features.rescheduling,
        features.repairs.codes,
        features.repairs.vat.wrong_invoices,
        bulk.slots,
        AttendanceOperations(base.ports.queries, base.ports.vault),
        bulk.exports,
        SeriesExportOperations(
            base.ports.queries, base.event_cache, base.stores.series, features.exports, base.isolation
        ),
        SeriesRevenueOperations(base.ports.queries, base.stores.series),
        bulk.imports,
    ]


def _online_payments(base: Foundation, features: Features) -> list[object]:
    payments = features.online_payments
    checks = AccountChecks(base.ports, base.links, payments.accounts)
    online = OnlinePaymentOperations(
        base.ports.queries,
        base.ports.vault,
        base.ports.clock,
        features.registrations.actions,
        payments,
        WebhookMonitor(base.ports.documents, base.ports.clock, base.stores.payments, base.meters),
        features.websites,
        checks,
    )
    accounting = OnlineAccountingOperations(base.event_cache, payments)
    return [
        checks,
        ProviderAccounts(
            base.ports.clock, base.settings, base.stores.payment_accounts, payments.test_cleanup
        ),
        online,
        PaymentOperations(online, features.registrations.actions),
        accounting,
        OnlineAccountingExports(base.event_cache, base.isolation, accounting),
        ReconciliationOperations(
            base.event_cache,
            accounting,
            Reconciliation(
                base.ports.clock, payments.records, base.stores.unaccounted, payments.accounts.providers
            ),
        ),
        UnaccountedOperations(
            base.ports,
            base.event_cache,
            base.stores.unaccounted,
            base.stores.payments,
            features.unaccounted,
        ),
    ]


def _invoices(features: Features) -> list[object]:
    invoices = features.invoices
    return [
        invoices.details,
        invoices.prefixes,
        features.invoice_handlers.operations,
        features.invoice_handlers.exports,
    ]
