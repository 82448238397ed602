"""Constructs the handlers of the API by area, and puts all handlers in the order of the API's description."""

from __future__ import annotations

from veltrix.door.access import DoorAccess
from veltrix.door.cash_payments import DoorPayments
from veltrix.door.checkin import CheckIns
from veltrix.door.walk_ins import WalkIns
from veltrix.encoding.encryption import AddressHashes
from veltrix.events.code_batches import Codes
from veltrix.events.operations import Events
from veltrix.imports.operations import Imports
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
from veltrix.registrations.rows import Rows
from veltrix.registrations.summaries import Summaries
from veltrix.registrations.transfer_offers import Offers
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
    core, series, actions = base.core, features.series, features.registrations.actions
    return [
        Events(core, series.generator),
        SeriesOperations(core, series.generator, base.sign_ins),
        SeriesChangeOperations(core, features.jobs.runner, base.series_store, series.updates),
        OtherDateOperations(core, actions, series.rebooking),
        series.booking_operations,
        DateOperations(core, actions, series.booking_actions),
        series.pass_operations,
        series.pass_sales,
    ]


def _registrations(base: Foundation, features: Features) -> list[object]:
    core, registrations = base.core, features.registrations
    return [
        registrations.seats,
        registrations.register,
        registrations.decisions,
        registrations.queue_positions,
        registrations.actions,
        features.corrections,
        NoteOperations(core, registrations.actions),
        HistoryOperations(core, registrations.actions, registrations.deliveries),
        Offers(core, registrations.actions),
        Codes(core),
    ]


def _manual_payments(base: Foundation, features: Features) -> list[object]:
    """Payments and refunds by hand and by bank transfer."""
    core, actions = base.core, features.registrations.actions
    unmatched = PaymentQuestions(core.ports.documents, core.ports.vault, core.signer, core.ports.entropy)
    transfers = SharedTransfers(core, features.series.booking_actions)
    bank_import = BankImport(core, unmatched, transfers, base.isolation)
    return [
        PaymentLists(core, base.people),
        Payments(core, actions),
        bank_import,
        BankUploads(core, features.jobs.files, bank_import),
        PaymentQuestionOperations(core, unmatched, transfers),
        RefundFileOperations(core, actions, features.mails.bookings),
    ]


def _lists(base: Foundation, features: Features) -> list[object]:
    """Lists, exports, printing, reports and imports."""
    core, people, isolation = base.core, base.people, base.isolation
    printed = PrintedPeople(core, people, Rows(core))
    designs = Designs(core)
    layouts = Layouts(core, features.images)
    reports = Reports(core, people)
    return [
        features.registrations.changes,
        Lists(core, people),
        features.exports,
        designs,
        PrintedLists(core, isolation, printed, designs, layouts, features.jobs.runner.courtesy),
        PrintPreviews(core, isolation, printed, layouts),
        Summaries(core, people),
        reports,
        ReportFiles(core, isolation, reports),
        Imports(core, features.registrations.register, isolation),
    ]


def _door(base: Foundation, features: Features) -> list[object]:
    core = base.core
    return [
        CheckIns(core),
        features.door_lists,
        WalkIns(core),
        DoorPayments(core, features.series.booking_actions),
        DoorAccess(core),
    ]


def _organizers(base: Foundation, features: Features) -> list[object]:
    core = base.core
    short_links = ShortAddresses(core)
    return [
        Erasures(core, core.notification, features.jobs.files.forget, features.invoices.keys.forget_wish),
        AuditOperations(core),
        ApiKeys(core),
        Drafts(core),
        features.images,
        features.websites,
        BrandingHandlers(core, features.images),
        short_links,
        Posters(core, base.isolation, short_links, features.images),
    ]


def _notification(base: Foundation) -> list[object]:
    """Webhooks, notices, suppressions and bounces."""
    core, notification = base.core, base.core.notification
    if notification is None:
        return []
    hashes = AddressHashes.under(core.signer.secret)
    return [
        Webhooks(core, notification),
        NoticeHandlers(core, notification),
        Facts(core),
        Suppressions(core, notification, hashes),
        BounceHandler(
            notification.notification_settings,
            notification.deliveries,
            core.ports.queries,
            core.ports.vault,
            core.signer,
            hashes,
            core.ports.clock,
        ),
    ]


def _personal_data(base: Foundation, features: Features) -> list[object]:
    core, notification = base.core, base.core.notification
    if notification is None:
        return []
    hashes, actions = AddressHashes.under(core.signer.secret), features.registrations.actions
    return [PersonalDataReports(core, notification, hashes, actions, features.invoices.of_person)]


def _mail_templates(base: Foundation) -> list[object]:
    core, notification = base.core, base.core.notification
    if notification is None or notification.previews is None:
        return []
    return [TemplateHandlers(core, notification, notification.previews)]


def _messages(base: Foundation, features: Features) -> list[object]:
    """Organizers' messages to attendees."""
    core, notification, sender = base.core, base.core.notification, features.bulk.messages
    if notification is None or notification.previews is None or sender is None:
        return []
    return [
        MessageHandlers(core, notification, notification.previews, base.people, sender),
        EarlierOperations(core, sender.earlier),
    ]


def _jobs(base: Foundation, features: Features) -> list[object]:
    """Background jobs, and the operations that start them."""
    core, jobs, bulk = base.core, features.jobs, features.bulk
    return [
        JobHandlers(core, jobs.runner),
        bulk.reports,
        FileHandlers(jobs.runner, jobs.files),
        bulk.actions,
        bulk.exports,
        SeriesExports(core, base.series_store, features.exports, base.isolation),
        SeriesMoney(core, base.series_store),
        bulk.imports,
    ]


def _online_payments(base: Foundation, features: Features) -> list[object]:
    core, payments = base.core, features.online_payments
    books = Books(core, payments)
    return [
        Accounts(core, base.payment_accounts, payments.practice_tickets),
        OnlinePaymentOperations(core, features.registrations.actions, payments),
        books,
        BookFiles(core, base.isolation, books),
        Comparison(core, books),
    ]


def _invoices(features: Features) -> list[object]:
    invoices = features.invoices
    return [invoices.details, invoices.series, features.invoice_operations, features.invoice_exports]
