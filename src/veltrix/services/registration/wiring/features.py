"""Constructs the feature services that several handlers share or that run background tasks.

Each `...Parts` class groups the services of one area, and `Features` builds them all at startup. `base` holds
the shared infrastructure: stores, caches and command submission.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from veltrix.domain import limits
from veltrix.features.bulk.actions import BulkActions
from veltrix.features.bulk.exports import ExportJobs
from veltrix.features.bulk.job_reports import JobReports
from veltrix.features.bulk.tags import TagChanges
from veltrix.features.bulk.ticket_discontinuation import TicketDiscontinuation
from veltrix.features.door.access import DoorAccess
from veltrix.features.door.ticket_list import DoorListOperations, DoorTicketReader
from veltrix.features.events.draw_worker import DrawWorker
from veltrix.features.events.seat_availability import SeatAvailability
from veltrix.features.imports.file_reader import ListReader
from veltrix.features.imports.jobs import ImportJobs
from veltrix.features.imports.run import Importer
from veltrix.features.invitations.added_tickets import AddedTickets
from veltrix.features.invitations.links import InvitationLinks
from veltrix.features.invoices.accounting_export import AccountingExport
from veltrix.features.invoices.accounting_reader import BooksReader
from veltrix.features.invoices.issuer import InvoiceDetailsOperations
from veltrix.features.invoices.issuing import InvoiceService
from veltrix.features.invoices.operations import InvoiceOperations
from veltrix.features.invoices.retention import InvoiceKeyRetention
from veltrix.features.organizers.images import ImageOperations
from veltrix.features.organizers.record_copies import RecordCopier
from veltrix.features.organizers.websites import WebsiteOperations
from veltrix.features.payments.bank.refund_files import RefundFiles
from veltrix.features.payments.bank.refund_list import BankRefundList
from veltrix.features.payments.online.books.statements import ProviderStatements
from veltrix.features.payments.online.failed_refunds import FailedRefunds
from veltrix.features.payments.online.lifecycle import OnlinePayments
from veltrix.features.payments.online.purchases import Purchases
from veltrix.features.payments.online.shares import PaymentShareLookup
from veltrix.features.payments.online.takeover import PaymentTakeover
from veltrix.features.payments.online.test_mode_cleanup import TestModeCleanup
from veltrix.features.payments.online.unaccounted_work import UnaccountedWork
from veltrix.features.payments.online.unresolved_refunds import UnresolvedRefundIndex
from veltrix.features.payments.sales_pauses import SalesPauses
from veltrix.features.people.name_cache import NameCache
from veltrix.features.planning.measurements import Measurements
from veltrix.features.printing.designs import PrintDesigns
from veltrix.features.privacy.answer_retention import AnswerRetention
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.features.registrations.corrections import CorrectionOperations
from veltrix.features.registrations.exports import RegistrationExports
from veltrix.features.registrations.live.availability import SeatStreams
from veltrix.features.registrations.live.changes import ChangeStreams
from veltrix.features.registrations.live.queue_position import QueuePositionStreams
from veltrix.features.registrations.register import InvoiceWishBuilder, RegisterHandler
from veltrix.features.registrations.transfer_offers import TransferOfferOperations
from veltrix.features.rescheduling.day_operations import DayOperations
from veltrix.features.rescheduling.operations import RescheduleOperations
from veltrix.features.rescheduling.slot_operations import SlotOperations
from veltrix.features.series.bookings.booking_actions import BookingActions
from veltrix.features.series.bookings.coordinator import BookingCoordinator
from veltrix.features.series.bookings.email_sync import EmailSync
from veltrix.features.series.bookings.operations import BookingOperations
from veltrix.features.series.bookings.related import RelatedRegistrations
from veltrix.features.series.date_follower import DateFollower
from veltrix.features.series.occurrence_generator import LowBookingAlerts, OccurrenceGenerator
from veltrix.features.series.passes.sales import PassSaleOperations
from veltrix.features.series.passes.sync import PassSaleSync
from veltrix.features.series.rebooking.copying import RegistrationCopier
from veltrix.features.series.rebooking.job import RebookingJob
from veltrix.features.series.rebooking.offers import Rebookings
from veltrix.features.series.rebooking.replacement import Replacements
from veltrix.features.series.records import SeriesStore
from veltrix.features.series.update_recipients import UpdateRecipients
from veltrix.features.series.updates import SeriesUpdates
from veltrix.features.tasks.change_tasks import ChangeTaskFinder
from veltrix.features.upgrades.failed_refunds import UnrecordedFailureRepair
from veltrix.features.upgrades.rebooking_job import BegunRebookingJob
from veltrix.foundation.commands.decisions import DecisionOperations
from veltrix.foundation.jobs.api_requests import JobApiClient
from veltrix.foundation.jobs.files import TemporaryFiles
from veltrix.foundation.jobs.runner import JobKind, JobRunner
from veltrix.foundation.records.bookings import rebooking_records
from veltrix.pages.site.tickets.resend_tickets import queue_ticket_resend
from veltrix.pages.site.tickets.wallet_updates import WalletUpdates
from veltrix.services.registration.wiring.answer_files import AnswerFiles
from veltrix.services.registration.wiring.console import Console
from veltrix.services.registration.wiring.foundation import Foundation
from veltrix.services.registration.wiring.invitations import InvitationParts
from veltrix.services.registration.wiring.mails import MailParts
from veltrix.services.registration.wiring.messages import message_sender, news_sender
from veltrix.services.registration.wiring.passes import PassParts
from veltrix.services.registration.wiring.repairs import RepairParts
from veltrix.services.registration.wiring.tasks import TaskParts


class JobParts:
    """The job runner, with the temporary files and API client that jobs use."""

    def __init__(self, base: Foundation) -> None:
        self.runner = JobRunner(
            base.ports.documents,
            base.ports.clock,
            base.ports.entropy,
            base.signer,
            base.submitter.gateway,
            base.rush,
            base.stores.retries,
            base.meters,
        )
        self.files = TemporaryFiles(base.ports.documents, base.ports.clock, base.ports.entropy, base.signer)
        self.requests = JobApiClient(base.submitter.random_bytes, self.runner, base.router)


class RegistrationParts:
    """The services that create, change and stream registrations."""

    def __init__(self, base: Foundation, invoices: InvoiceService) -> None:
        self.invitation_links = InvitationLinks(base.ports.queries, base.stores.invitations)
        register_handler = partial(
            RegisterHandler,
            base.ports.clock,
            base.settings,
            base.event_cache,
            base.submitter,
            base.demand,
            base.access_codes,
            base.stores.series,
            base.stores.payment_accounts,
            self.invitation_links,
            base.memberships,
            base.stores.answer_files,
        )
        self.register = register_handler(invoices.build_invoice_request)
        self.decisions = DecisionOperations(
            base.ports.queries, base.ports.clock, base.settings, base.links, base.submitter
        )
        self.actions = _registration_operations(base)
        self.added_tickets = AddedTickets(self.actions, self.invitation_links)
        self.register_without_invoice = register_handler(build_invoice_request=None)
        self.offers = TransferOfferOperations(
            base.ports.queries,
            base.ports.vault,
            base.ports.clock,
            base.links,
            base.event_cache,
            base.submitter,
            base.reads,
            self.actions,
        )
        self.seats = SeatStreams(
            base.ports.queries,
            base.ports.clock,
            base.settings,
            base.event_cache,
            base.cache_updates,
            base.stream_hub,
        )
        self.queue_positions = QueuePositionStreams(
            base.submitter, self.decisions, base.stream_hub, base.queue_watchers
        )
        self.changes = ChangeStreams(
            base.ports.queries,
            base.ports.clock,
            base.settings,
            base.event_cache,
            base.stream_hub,
            self.actions,
            base.notification.deliveries,
            base.stores.restores,
        )


class BankRefundParts:
    """Refunds by bank transfer."""

    def __init__(self, base: Foundation, mails: MailParts, invoices: InvoiceService) -> None:
        stores = base.stores
        self.refunds = BankRefundList(
            base.ports.queries,
            stores.series,
            base.booked_occurrences,
            base.refund_accounts,
            stores.refund_files,
            stores.unconfirmed_refunds,
            invoices.details,
            base.people,
        )
        self.files = RefundFiles(
            base.ports,
            base.event_cache,
            base.submitter.gateway,
            stores.locks,
            stores.refund_files,
            stores.refund_accounts,
            self.refunds,
            stores.unconfirmed_refunds,
            mails.bookings,
            base.stores.retries,
        )


class SeriesParts:
    """The services that generate and change occurrences, rebook orders and sell passes."""

    def __init__(
        self,
        base: Foundation,
        jobs: JobParts,
        mails: MailParts,
        invoices: InvoiceService,
        refund_files: RefundFiles,
        alerts: LowBookingAlerts | None,
        copier: RecordCopier,
    ) -> None:
        store = base.stores.series
        runner = jobs.runner
        self.pass_sync = _pass_sync(base, jobs)
        self.follower = DateFollower(base.stores.reactions, store, self.pass_sync)
        self.generator = OccurrenceGenerator(
            base.ports,
            base.stores.brandings,
            base.record_webhooks,
            runner,
            store,
            jobs.requests,
            self.pass_sync,
            alerts,
            base.stores.retries,
            copier,
        )
        self.updates = SeriesUpdates(
            base.ports.queries,
            base.ports.clock,
            base.event_cache,
            base.stores.announced_refunds,
            runner,
            self.generator,
            UpdateRecipients(
                base.ports, base.links, base.event_cache, mails.series, base.stores.presentations
            ),
            base.stores.message_barriers,
        )
        self.rebooking = _rebookings(
            base, runner, self.generator.store, invoices.build_invoice_request, refund_files
        )
        self.begun_rebookings = BegunRebookingJob(
            base.ports.clock,
            base.event_cache,
            base.system_commands,
            base.stores.accounts_by_registration,
            self.rebooking.replacements,
            invoices.buyer,
        )

        self.pass_sales = PassSaleOperations(
            base.ports.queries,
            base.ports.clock,
            base.settings,
            base.stores.brandings,
            runner,
            store,
            jobs.requests,
            self.pass_sync,
        )


class BookingParts:
    """The services for bookings, which order several occurrences at once."""

    def __init__(
        self,
        base: Foundation,
        runner: JobRunner,
        mails: MailParts,
        registrations: RegistrationParts,
        passes: PassParts,
        availability: SeatAvailability,
    ) -> None:
        self.coordinator = BookingCoordinator(
            base.ports,
            base.signer,
            base.event_cache,
            base.submitter.gateway,
            base.system_commands,
            base.billing.reconciler,
            mails.bookings,
            base.stores.retries,
            base.stores.series,
        )
        self.operations = BookingOperations(
            base.ports,
            base.links,
            base.event_cache,
            base.submitter,
            base.access_codes,
            base.stores.series,
            registrations.register,
            self.coordinator,
            availability,
        )
        self.actions = BookingActions(
            base.ports.queries,
            base.ports.clock,
            base.event_cache,
            base.submitter,
            base.stores.series,
            base.booked_occurrences,
            base.audit_log,
            runner,
            mails.bookings,
            base.stores.announced_refunds,
        )
        self.related = RelatedRegistrations(
            base.ports, base.signer, base.event_cache, base.booked_occurrences, passes.visits.registration_ids
        )
        self.email_sync = EmailSync(
            base.ports,
            base.links,
            base.event_cache,
            base.submitter,
            base.booked_occurrences,
            self.related,
            base.audit_log,
            runner,
            mails.bookings,
            mails.mailer,
        )


class BulkParts:
    """Jobs that work on many registrations: bulk actions, exports and imports."""

    def __init__(
        self,
        base: Foundation,
        jobs: JobParts,
        exports: RegistrationExports,
        payments: OnlinePayments,
        register: RegisterHandler,
        doors: DoorAccess,
    ) -> None:
        notification = base.notification
        runner = jobs.runner
        send_tickets = partial(queue_ticket_resend, base.ports.clock, notification.notification_settings)
        self.reports = JobReports(base.ports, base.signer, runner, jobs.files, base.isolation)
        self.actions = BulkActions(
            base.ports,
            base.signer,
            base.event_cache,
            self.reports,
            jobs.requests,
            base.people,
            send_tickets,
            payments.problems,
            TicketDiscontinuation(base.ports.clock, jobs.requests),
            TagChanges(base.ports.clock, base.stores.notes, base.actors, base.record_webhooks),
        )
        self.slots = SlotOperations(
            base.ports.queries, base.ports.vault, base.event_cache, base.system_commands, jobs.runner
        )
        self.days = DayOperations(
            base.ports.queries,
            base.ports.vault,
            base.ports.clock,
            base.event_cache,
            base.submitter,
            base.system_commands,
            jobs.runner,
            self.slots,
            payments.problems,
            doors,
        )
        self.exports = ExportJobs(
            base.ports.queries, base.signer, base.event_cache, runner, jobs.files, exports, base.people
        )
        self.imports = ImportJobs(
            base.ports,
            base.settings,
            base.signer,
            base.event_cache,
            runner,
            jobs.files,
            self.reports,
            jobs.requests,
            ListReader(base.settings, base.isolation, base.code_pages),
            Importer(
                base.ports, base.settings, base.links, base.submitter, base.stores.locks, base.state, register
            ),
        )


class InvoiceHandlers:
    """The API operations for invoices, and the accounting export, which also runs as a job."""

    def __init__(
        self,
        base: Foundation,
        jobs: JobParts,
        registrations: RegistrationParts,
        invoices: InvoiceService,
        images: ImageOperations,
        statements: ProviderStatements,
    ) -> None:
        self.operations = InvoiceOperations(
            base.ports.queries,
            base.settings,
            base.stores.brandings,
            registrations.actions,
            invoices,
            images,
            base.isolation,
        )
        self.exports = AccountingExport(
            BooksReader(
                base.ports, base.signer, base.journal, base.orders, base.billing.reconciler, statements
            ),
            jobs.runner,
            jobs.files,
            base.isolation,
            self.operations,
            base.stores.unmatched_payments,
        )


def _measurements(base: Foundation) -> Measurements:
    gateway = base.submitter.gateway
    # The callback reports whether many requests are waiting for a decision.
    return Measurements(
        base.ports.documents,
        base.ports.clock,
        base.calibrator,
        lambda: gateway.waiting_requests >= limits.RUSH_OPEN_REQUESTS,
        base.http_processes,
    )


class Features:
    """The services of all features, constructed in dependency order."""

    def __init__(self, base: Foundation) -> None:
        self.jobs = JobParts(base)
        self.mails = MailParts(base)
        self.names = NameCache(base.ports, base.orders)
        self.invoices = _invoices(base)
        self.registrations = RegistrationParts(base, self.invoices)
        self.seat_availability = SeatAvailability(base.ports.queries, base.ports.clock, base.event_cache)
        self.door_tickets = DoorTicketReader(
            base.ports.vault, base.signer, base.event_cache, base.stores.series, base.booked_occurrences
        )
        self.door_access = _door_access(base, self.door_tickets)
        copier = self._build_copier(base)
        self.console = _console(base, self.door_access, self.mails, self.jobs.runner, copier, self.invoices)
        alerts = None if self.console is None else self.console.low_booking_alerts
        self.bank_refunds = BankRefundParts(base, self.mails, self.invoices)
        refund_files = self.bank_refunds.files
        self.series = SeriesParts(base, self.jobs, self.mails, self.invoices, refund_files, alerts, copier)
        self.passes = PassParts(base, self.registrations.register_without_invoice, self.registrations.actions)
        self.bookings = BookingParts(
            base, self.jobs.runner, self.mails, self.registrations, self.passes, self.seat_availability
        )
        self.answer_files = AnswerFiles(base)
        self.corrections = CorrectionOperations(
            base.ports.vault,
            base.ports.clock,
            base.settings,
            base.submitter,
            self.registrations.actions,
            self.bookings.email_sync,
            base.stores.answer_files,
        )
        payments = self._build_payments(base)
        self.door_lists = DoorListOperations(
            base.ports.queries, base.ports.clock, base.signer, self.door_tickets
        )
        self.wallet_updates = _wallet_updates(base)
        self.measurements = _measurements(base)
        self.draw_worker = _draw_worker(base)
        self.exports = RegistrationExports(
            base.ports.queries,
            base.event_cache,
            base.registration_rows,
            base.isolation,
            base.people,
            base.signer,
        )
        self.images = _images(base)
        self.websites = WebsiteOperations(
            base.ports.documents, base.ports.clock, base.ports.entropy, base.signer
        )
        register = self.registrations.register_without_invoice
        self.bulk = BulkParts(base, self.jobs, self.exports, self.online_payments, register, self.door_access)
        self.invitations = InvitationParts(base, self.jobs.runner, self.mails.mailer, self.messages)
        self.news = news_sender(base, self.jobs.runner, self.messages)
        self.answer_deletion = _answer_retention(base, self.jobs, self.invitations)
        self.invoice_handlers = InvoiceHandlers(
            base, self.jobs, self.registrations, self.invoices, self.images, payments.statements
        )
        self.rescheduling = self._build_rescheduling(base)
        self.tasks = self._build_tasks(base)

    def _build_payments(self, base: Foundation) -> OnlinePayments:
        """Set `online_payments`, `payment_takeover` and `unaccounted`, and return the first."""
        self.online_payments = payments = _online_payments(base, self.mails)
        stores = base.stores.unaccounted, base.stores.retries
        pauses = SalesPauses(base.ports.queries, base.event_cache, base.system_commands, base.stores.restores)
        self.payment_takeover = PaymentTakeover(base.ports, base.signer, payments, pauses, *stores)
        self.unaccounted = UnaccountedWork(base.ports, payments, self.payment_takeover, *stores)
        return payments

    def _build_copier(self, base: Foundation) -> RecordCopier:
        """Set `messages` and `print_designs`, and return the copier that uses them."""
        ports = base.ports
        self.messages = message_sender(base, self.jobs.runner)
        self.print_designs = PrintDesigns(ports.documents, ports.clock, ports.entropy, base.signer)
        return RecordCopier(ports.clock, base.event_cache, self.messages, self.print_designs)

    def _build_rescheduling(self, base: Foundation) -> RescheduleOperations:
        return RescheduleOperations(
            base.ports,
            base.links,
            base.event_cache,
            base.submitter,
            base.system_commands,
            self.jobs.runner,
            self.door_access,
            self.wallet_updates.count,
            self.messages,
        )

    def _build_tasks(self, base: Foundation) -> TaskParts:
        """Set `repairs`, and return the organizers' to-do list, which reports on them."""
        self.repairs = RepairParts(base, self.jobs.runner, self.series.follower)
        return TaskParts(
            base,
            self.jobs.runner,
            self.online_payments,
            self.bank_refunds.files,
            self.invoices.details,
            self.mails.inboxes,
            self.console,
            ChangeTaskFinder(
                base.ports,
                self.messages.records,
                self.repairs.codes.repairs,
                self.repairs.vat,
                base.stores.series,
                self.repairs.unseen_consents.results,
            ),
            self.door_access,
        )

    def job_kinds(self) -> list[JobKind[Any, Any]]:
        """The kinds of jobs of these features. The service adds the erasure, which needs all features."""
        series, bulk = self.series, self.bulk
        return [
            series.generator.job_kind,
            series.updates.job_kind,
            series.rebooking.job_kind,
            series.begun_rebookings.job_kind,
            self.bookings.actions.job_kind,
            self.bookings.email_sync.job_kind,
            series.pass_sales.job_kind,
            series.pass_sync.job_kind,
            bulk.actions.job_kind,
            bulk.days.job_kind,
            self.rescheduling.job_kind,
            bulk.slots.job_kind,
            bulk.exports.job_kind,
            bulk.imports.job_kind,
            self.messages.job_kind,
            self.news.job_kind,
            self.answer_deletion.job_kind,
            *self.invitations.job_kinds,
            self.invoice_handlers.exports.job_kind,
        ]


def _online_payments(base: Foundation, mails: MailParts) -> OnlinePayments:
    records = base.stores.payments
    purchases = Purchases(
        base.ports,
        base.event_cache,
        base.system_commands,
        base.stores.payment_accounts,
        base.booked_occurrences,
        mails.bookings,
    )
    shares = PaymentShareLookup(base.ports.queries, base.event_cache)
    rebookings = rebooking_records(base.ports.documents, base.signer, base.ports.entropy)
    unrecorded = UnrecordedFailureRepair(shares, rebookings, purchases.submit)
    test_mode_cleanup = TestModeCleanup(
        records, base.stores.test_provider, purchases.submit, base.ports.clock
    )
    return OnlinePayments(
        base.ports,
        base.links,
        base.event_cache,
        records,
        base.stores.payment_accounts,
        purchases,
        FailedRefunds(
            shares, unrecorded, UnresolvedRefundIndex(base.ports.documents, base.ports.clock, base.meters)
        ),
        test_mode_cleanup,
        mails.payers,
        base.record_webhooks,
        base.stores.retries,
        base.settings.current.provider_rates,
    )


def _invoices(base: Foundation) -> InvoiceService:
    issuer = InvoiceDetailsOperations(
        base.ports.documents,
        base.ports.clock,
        base.ports.entropy,
        base.signer,
        base.stores.brandings,
    )
    keys = InvoiceKeyRetention(
        base.ports, base.settings, base.signer, base.event_cache, base.system_commands, base.stores.retries
    )
    return InvoiceService(
        base.ports,
        base.settings,
        base.signer,
        base.submitter,
        base.stores.payment_accounts,
        base.stores.brandings,
        issuer,
        base.billing.prefixes,
        keys,
        base.billing.reconciler,
    )


def _registration_operations(base: Foundation) -> RegistrationOperations:
    return RegistrationOperations(
        base.ports,
        base.settings,
        base.links,
        base.event_cache,
        base.submitter,
        base.reads,
        base.waitlists,
        base.stores.series,
        base.booked_occurrences,
        base.billing.bills,
        base.stores.notes,
        base.stores.presentations,
        base.memberships,
    )


def _draw_worker(base: Foundation) -> DrawWorker:
    ports = base.ports
    gateway = base.submitter.gateway
    return DrawWorker(
        ports.queries, ports.clock, base.event_cache, gateway, base.beacon, base.meters, base.stores.restores
    )


def _door_access(base: Foundation, tickets: DoorTicketReader) -> DoorAccess:
    return DoorAccess(
        base.ports,
        base.settings,
        base.signer,
        base.actors,
        tickets,
        base.stores.series,
        base.event_cache,
        base.stores.suspensions,
    )


def _wallet_updates(base: Foundation) -> WalletUpdates:
    stores = base.stores
    return WalletUpdates(
        base.ports,
        base.settings,
        base.links,
        base.event_cache,
        stores.brandings,
        stores.retries,
        stores.reactions,
    )


def _images(base: Foundation) -> ImageOperations:
    return ImageOperations(
        base.ports.documents,
        base.ports.clock,
        base.ports.entropy,
        base.settings,
        base.signer,
        base.stores.brandings,
        base.stores.presentations,
        base.isolation,
    )


def _answer_retention(base: Foundation, jobs: JobParts, invitations: InvitationParts) -> AnswerRetention:
    return AnswerRetention(
        base.ports,
        base.signer,
        base.event_cache,
        base.submitter,
        base.system_commands,
        jobs.runner,
        base.key_rotation,
        jobs.files.delete_for_event,
        invitations.removal.delete_last_block,
    )


def _pass_sync(base: Foundation, jobs: JobParts) -> PassSaleSync:
    return PassSaleSync(
        base.ports.queries,
        base.ports.clock,
        base.event_cache,
        base.stores.brandings,
        jobs.runner,
        base.stores.series,
        jobs.requests,
        base.system_commands,
    )


def _rebookings(
    base: Foundation,
    runner: JobRunner,
    store: SeriesStore,
    build_invoice_request: InvoiceWishBuilder,
    refund_files: RefundFiles,
) -> Rebookings:
    clock = base.ports.clock
    cache = base.event_cache
    gateway = base.submitter.gateway
    commands = base.system_commands
    accounts = base.stores.accounts_by_registration
    copier = RegistrationCopier(base.submitter, base.stores.answer_files)
    replacements = Replacements(
        base.ports, base.signer, cache, base.submitter, store, copier, build_invoice_request
    )
    job = RebookingJob(clock, cache, gateway, commands, accounts, replacements)
    return Rebookings(
        base.ports,
        cache,
        base.submitter,
        runner,
        store,
        base.stores.visits,
        replacements,
        refund_files,
        job,
        base.memberships,
    )


def _console(
    base: Foundation,
    door: DoorAccess,
    mails: MailParts,
    jobs: JobRunner,
    copier: RecordCopier,
    invoices: InvoiceService,
) -> Console | None:
    if base.sign_ins is None:
        return None
    return Console(base, base.sign_ins, door, mails.mailer, jobs, copier, invoices.details)
