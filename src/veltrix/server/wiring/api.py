"""Constructs the handlers of the API by area, and puts all handlers in the order of the API's description."""

from __future__ import annotations

from veltrix.door.cash_payments import DoorPayments
from veltrix.door.checkin import CheckIns
from veltrix.door.walk_ins import WalkIns
from veltrix.encoding.encryption import AddressHashes
from veltrix.events.code_batches import Codes
from veltrix.events.operations import Events
from veltrix.imports.operations import Imports
from veltrix.imports.run import Importer
from veltrix.jobs.files import FileHandlers
from veltrix.messaging.bounces import BounceHandler
from veltrix.messaging.fact_feed import Facts
from veltrix.messaging.mail_templates import TemplateHandlers
from veltrix.messaging.messages import MessageHandlers
from veltrix.messaging.notices import NoticeHandlers
from veltrix.messaging.past_attendee_operations import EarlierOperations
from veltrix.messaging.suppressions import Suppressions
from veltrix.messaging.webhook_operations import Webhooks
from veltrix.organizers.api_keys import ApiKeys
from veltrix.organizers.audit_log import AuditOperations
from veltrix.organizers.branding import BrandingHandlers
from veltrix.organizers.bulk.actions import BulkActionOperations
from veltrix.organizers.bulk.job_operations import JobHandlers
from veltrix.organizers.drafts import Drafts
from veltrix.organizers.privacy.data_export import PersonalDataReports
from veltrix.organizers.privacy.erasures import Erasures
from veltrix.organizers.short_links import ShortAddresses
from veltrix.payments.bank.booking_payments import SharedTransfers
from veltrix.payments.bank.refund_file_operations import RefundFileOperations
from veltrix.payments.bank.statement_import import BankImport
from veltrix.payments.bank.statement_uploads import BankUploads
from veltrix.payments.bank.unmatched_operations import PaymentQuestionOperations
from veltrix.payments.bank.unmatched_payments import PaymentQuestions
from veltrix.payments.booking_operations import DateOperations
from veltrix.payments.lists import PaymentLists
from veltrix.payments.online.accounting import Books
from veltrix.payments.online.accounting_exports import BookFiles
from veltrix.payments.online.accounts import Accounts
from veltrix.payments.online.operations import OnlinePaymentOperations
from veltrix.payments.online.reconciliation import Comparison
from veltrix.payments.operations import Payments
from veltrix.printing.designs import Designs
from veltrix.printing.layouts import Layouts
from veltrix.printing.previews import PrintPreviews
from veltrix.printing.print_data import PrintedPeople
from veltrix.printing.print_operations import PrintedLists
from veltrix.printing.report_files import ReportFiles
from veltrix.registrations.history import HistoryOperations
from veltrix.registrations.lists import Lists
from veltrix.registrations.note_operations import NoteOperations
from veltrix.registrations.reports import Reports
from veltrix.registrations.summaries import Summaries
from veltrix.series.exports import SeriesExports
from veltrix.series.operations import SeriesOperations
from veltrix.series.rebooking_operations import OtherDateOperations
from veltrix.series.revenue import SeriesMoney
from veltrix.series.update_operations import SeriesChangeOperations
from veltrix.server.health import Probes
from veltrix.server.wiring.features import Features
from veltrix.server.wiring.foundation import Foundation
from veltrix.server.wiring.site import address_pages, preference_pages, site_handlers
from veltrix.site.common.pages import Pages
from veltrix.site.event.posters import Posters


def all_handlers(base: Foundation, features: Features, pages: Pages, probes: Probes) -> list[object]:
    """Every object with operations or pages. Some pages have operations of the API, too."""
    return [
        *_events(base, features),
        *_registrations(base, features),
        *_manual_payments(base, features),
        *_lists(base, features),
        *_door(base, features),
        *_organizers(base, features),
        probes,
        *site_handlers(base, features, pages),
        *_notification(base),
        *preference_pages(base, features, pages),
        *_personal_data(base, features),
        *_mail_templates(base),
        *address_pages(base, features, pages),
        *_messages(base, features),
        *_jobs(base, features),
        *_online_payments(base, features),
        *_invoices(features),
        *([] if features.console is None else features.console.handlers),
    ]


def _events(base: Foundation, features: Features) -> list[object]:
    series, actions = features.series, features.registrations.actions
    return [
        Events(
            base.ports,
            base.settings,
            base.links,
            base.event_cache,
            base.submitter,
            base.stores.series,
            series.generator,
        ),
        SeriesOperations(
            base.ports,
            base.settings,
            base.event_cache,
            base.submitter,
            base.system_commands,
            base.stores.brandings,
            series.generator,
            base.sign_ins,
        ),
        SeriesChangeOperations(
            base.ports.clock,
            base.settings,
            base.submitter.random_bytes,
            features.jobs.runner,
            base.stores.series,
            series.updates,
        ),
        OtherDateOperations(base.ports, base.settings, base.links, actions, series.rebooking),
        features.bookings.operations,
        DateOperations(
            base.ports,
            base.settings,
            base.signer,
            base.submitter.random_bytes,
            actions,
            features.bookings.actions,
        ),
        features.passes.operations,
        series.pass_sales,
    ]


def _registrations(base: Foundation, features: Features) -> list[object]:
    registrations = features.registrations
    return [
        registrations.seats,
        registrations.register,
        registrations.decisions,
        registrations.queue_positions,
        registrations.actions,
        features.corrections,
        NoteOperations(
            base.ports.clock, base.settings, base.stores.notes, base.actors, registrations.actions
        ),
        HistoryOperations(
            base.ports, base.stores.notes, base.audit_log, registrations.actions, registrations.deliveries
        ),
        registrations.offers,
        Codes(base.ports.queries, base.ports.clock, base.settings, base.event_cache, base.typed_codes),
    ]


def _manual_payments(base: Foundation, features: Features) -> list[object]:
    """Payments and refunds by hand and by bank transfer."""
    actions = features.registrations.actions
    unmatched = PaymentQuestions(base.ports.documents, base.ports.vault, base.signer, base.ports.entropy)
    transfers = SharedTransfers(
        base.ports.queries, base.ports.clock, base.stores.refund_accounts, features.bookings.actions
    )
    bank_import = BankImport(
        base.ports,
        base.settings,
        base.event_cache,
        base.submitter,
        base.stores.turns,
        unmatched,
        transfers,
        base.isolation,
    )
    return [
        PaymentLists(base.ports, base.event_cache, base.people),
        Payments(base.ports.clock, base.settings, base.submitter, actions),
        bank_import,
        BankUploads(
            base.ports,
            base.settings,
            base.signer,
            base.event_cache,
            base.submitter.rules,
            features.jobs.files,
            bank_import,
        ),
        PaymentQuestionOperations(
            base.ports, base.settings, base.event_cache, base.submitter, unmatched, transfers
        ),
        RefundFileOperations(
            base.ports,
            base.settings,
            base.event_cache,
            base.submitter,
            base.refund_files,
            actions,
            features.mails.bookings,
        ),
    ]


def _lists(base: Foundation, features: Features) -> list[object]:
    """Lists, exports, printing, reports and imports."""
    people, isolation = base.people, base.isolation
    printed = PrintedPeople(base.ports.queries, base.signer, people, base.rows)
    designs = Designs(base.ports, base.settings, base.signer, base.event_cache)
    layouts = Layouts(base.stores.brandings, features.images)
    reports = Reports(base.ports.queries, base.event_cache, people)
    return [
        features.registrations.changes,
        Lists(base.ports, base.signer, base.event_cache, base.rows, people),
        features.exports,
        designs,
        PrintedLists(
            base.links, base.event_cache, isolation, printed, designs, layouts, features.jobs.runner.courtesy
        ),
        PrintPreviews(base.settings, base.event_cache, isolation, printed, layouts),
        Summaries(base.ports.queries, base.event_cache, people),
        reports,
        ReportFiles(base.ports.clock, base.event_cache, isolation, reports),
        Imports(
            base.settings,
            base.event_cache,
            base.submitter,
            base.meters,
            Importer(
                base.ports,
                base.settings,
                base.links,
                base.submitter,
                base.stores.turns,
                base.state,
                features.registrations.register,
            ),
            isolation,
        ),
    ]


def _door(base: Foundation, features: Features) -> list[object]:
    return [
        CheckIns(base.ports.queries, base.settings, base.links, base.event_cache, base.submitter),
        features.door_lists,
        WalkIns(base.ports.queries, base.settings, base.event_cache, base.submitter),
        DoorPayments(
            base.ports.queries,
            base.settings,
            base.event_cache,
            base.submitter,
            base.reads,
            features.bookings.actions,
        ),
        features.door_access,
    ]


def _organizers(base: Foundation, features: Features) -> list[object]:
    short_links = ShortAddresses(base.ports, base.settings, base.signer, base.event_cache)
    return [
        Erasures(
            base.ports,
            base.settings,
            base.signer,
            base.event_cache,
            base.submitter,
            base.system_commands,
            base.notification,
            features.jobs.files.forget,
            features.invoices.keys.forget_wish,
        ),
        AuditOperations(base.audit_log),
        ApiKeys(base.ports, base.settings),
        Drafts(base.ports, base.settings, base.signer),
        features.images,
        features.websites,
        BrandingHandlers(base.settings, base.links, base.event_cache, base.stores.brandings, features.images),
        short_links,
        Posters(
            base.ports,
            base.links,
            base.event_cache,
            base.stores.brandings,
            base.isolation,
            short_links,
            features.images,
        ),
    ]


def _notification(base: Foundation) -> list[object]:
    """Webhooks, notices, suppressions and bounces."""
    notification = base.notification
    if notification is None:
        return []
    hashes = AddressHashes.under(base.signer.secret)
    return [
        Webhooks(base.ports, base.settings, base.links, base.submitter, notification),
        NoticeHandlers(base.ports.clock, base.settings, base.submitter, notification),
        Facts(base.ports.log, base.ports.queries, base.settings),
        Suppressions(base.ports.clock, base.settings, notification, hashes),
        BounceHandler(
            notification.notification_settings,
            notification.deliveries,
            base.ports.queries,
            base.ports.vault,
            base.signer,
            hashes,
            base.ports.clock,
        ),
    ]


def _personal_data(base: Foundation, features: Features) -> list[object]:
    notification = base.notification
    if notification is None:
        return []
    hashes, actions = AddressHashes.under(base.signer.secret), features.registrations.actions
    return [
        PersonalDataReports(
            base.ports,
            base.signer,
            base.event_cache,
            base.stores.notes,
            notification,
            hashes,
            actions,
            features.invoices.of_person,
        )
    ]


def _mail_templates(base: Foundation) -> list[object]:
    notification = base.notification
    if notification is None or notification.previews is None:
        return []
    return [
        TemplateHandlers(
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


def _messages(base: Foundation, features: Features) -> list[object]:
    """Organizers' messages to attendees."""
    notification, sender = base.notification, features.bulk.messages
    if notification is None or notification.previews is None or sender is None:
        return []
    return [
        MessageHandlers(
            base.ports,
            base.settings,
            base.links,
            base.event_cache,
            base.submitter,
            base.stores.brandings,
            notification,
            notification.previews,
            base.people,
            sender,
        ),
        EarlierOperations(base.ports.queries, base.event_cache, sender.earlier),
    ]


def _jobs(base: Foundation, features: Features) -> list[object]:
    """Background jobs, and the operations that start them."""
    jobs, bulk = features.jobs, features.bulk
    return [
        JobHandlers(base.settings, jobs.runner),
        bulk.reports,
        FileHandlers(jobs.runner, jobs.files),
        BulkActionOperations(
            base.settings,
            base.signer,
            base.event_cache,
            base.submitter.rules,
            base.notification,
            jobs.runner,
            bulk.actions.job_kind,
        ),
        bulk.exports,
        SeriesExports(
            base.ports.queries, base.event_cache, base.stores.series, features.exports, base.isolation
        ),
        SeriesMoney(base.ports.queries, base.stores.series),
        bulk.imports,
    ]


def _online_payments(base: Foundation, features: Features) -> list[object]:
    payments = features.online_payments
    books = Books(base.event_cache, payments)
    return [
        Accounts(base.ports.clock, base.settings, base.stores.payment_accounts, payments.practice_tickets),
        OnlinePaymentOperations(
            base.ports, base.settings, base.event_cache, features.registrations.actions, payments
        ),
        books,
        BookFiles(base.event_cache, base.isolation, books),
        Comparison(base.ports.clock, base.event_cache, books),
    ]


def _invoices(features: Features) -> list[object]:
    invoices = features.invoices
    return [
        invoices.details,
        invoices.series,
        features.invoice_handlers.operations,
        features.invoice_handlers.exports,
    ]
