"""Constructs the objects that several handlers use, or that have background tasks, by area."""

from __future__ import annotations

from functools import partial
from typing import Any

from veltrix.commands.decisions import Decisions
from veltrix.door.access import DoorAccess
from veltrix.door.ticket_list import DoorLists, DoorTicketReader
from veltrix.imports.jobs import ImportJobs
from veltrix.imports.run import Importer
from veltrix.invoices.accounting_export import InvoiceBooks
from veltrix.invoices.booking_invoices import Together
from veltrix.invoices.corrections import Reviews
from veltrix.invoices.issuer import DetailsOperations
from veltrix.invoices.issuing import Invoices
from veltrix.invoices.number_prefixes import SeriesOperations
from veltrix.invoices.operations import InvoiceOperations
from veltrix.invoices.retention import InvoiceKeys
from veltrix.jobs.api_requests import JobRequests
from veltrix.jobs.files import Files
from veltrix.jobs.runner import JobKind, Jobs
from veltrix.messaging.direct_mails import Letters
from veltrix.messaging.message_sending import MessageSender
from veltrix.messaging.past_attendees import EarlierPeople
from veltrix.organizers.bulk.actions import BulkActions
from veltrix.organizers.bulk.exports import ExportJobs
from veltrix.organizers.bulk.job_reports import JobReports
from veltrix.organizers.bulk.tags import TagChanges
from veltrix.organizers.bulk.ticket_discontinuation import TicketEndings
from veltrix.organizers.images import Images
from veltrix.organizers.privacy.answer_retention import AnswerDeletion
from veltrix.organizers.websites import Websites
from veltrix.payments.online.lifecycle import OnlinePayments
from veltrix.payments.online.payer_mails import PayerMails
from veltrix.payments.online.practice_tickets import PracticeTickets
from veltrix.payments.online.purchases import Purchases
from veltrix.registrations.actions import Registrations
from veltrix.registrations.corrections import Corrections
from veltrix.registrations.exports import Exports
from veltrix.registrations.live.availability import SeatStreams
from veltrix.registrations.live.changes import Changes
from veltrix.registrations.live.queue_position import PlaceStreams
from veltrix.registrations.register import RegisterHandler
from veltrix.registrations.transfer_offers import Offers
from veltrix.series.bookings.booking_actions import AllDates
from veltrix.series.bookings.coordinator import Bookings
from veltrix.series.bookings.email_sync import AddressFollowing
from veltrix.series.bookings.mails import BookingMails
from veltrix.series.bookings.operations import BookingOperations
from veltrix.series.occurrence_generator import LowBookingAlerts, SeriesMaker
from veltrix.series.passes.operations import CardOperations
from veltrix.series.passes.sales import CardSales
from veltrix.series.passes.sync import CardLikeness
from veltrix.series.passes.visits import CardVisits
from veltrix.series.rebooking import DateChanges
from veltrix.series.update_mails import SeriesMails
from veltrix.series.updates import SeriesChanges
from veltrix.server.wiring.console import Console
from veltrix.server.wiring.foundation import Foundation
from veltrix.site.tickets.resend_tickets import ask_for_tickets
from veltrix.site.tickets.wallet_updates import WalletUpdates


class JobParts:
    """Background jobs, and what they work with."""

    def __init__(self, base: Foundation) -> None:
        self.runner = Jobs(base.ports, base.signer, base.submitter.gateway)
        self.files = Files(base.ports, base.signer)
        self.requests = JobRequests(base.submitter.random_bytes, self.runner, base.router)


class MailParts:
    """The mails that features send directly. Each is None if the process runs without notification."""

    def __init__(self, base: Foundation) -> None:
        self.letters: Letters | None = None
        self.bookings: BookingMails | None = None
        self.series: SeriesMails | None = None
        self.payers: PayerMails | None = None
        if base.notification is not None:
            self.letters = letters = Letters(
                base.ports, base.signer, base.submitter.random_bytes, base.stores.brandings, base.notification
            )
            self.bookings = BookingMails(
                base.ports, base.links, base.event_cache, base.stores.series, base.mail_reach, letters
            )
            self.series = SeriesMails(base.ports.clock, base.mail_reach, letters)
            self.payers = PayerMails(
                base.ports.queries, base.ports.vault, base.event_cache, base.mail_reach, letters
            )


class RegistrationParts:
    """Registering, acting on a registration, and live updates."""

    def __init__(self, base: Foundation, invoices: Invoices) -> None:
        self.deliveries = None if base.notification is None else base.notification.deliveries
        self.register = RegisterHandler(
            base.ports.clock,
            base.settings,
            base.event_cache,
            base.submitter,
            base.demand,
            base.typed_codes,
            base.stores.series,
            base.stores.payment_accounts,
            invoices.wish,
        )
        self.decisions = Decisions(
            base.ports.queries, base.ports.clock, base.settings, base.links, base.submitter
        )
        self.actions = Registrations(
            base.ports,
            base.settings,
            base.links,
            base.event_cache,
            base.submitter,
            base.reads,
            base.waitlists,
            base.stores.series,
            base.dates_together,
        )
        self.register_without_invoice = RegisterHandler(
            base.ports.clock,
            base.settings,
            base.event_cache,
            base.submitter,
            base.demand,
            base.typed_codes,
            base.stores.series,
            base.stores.payment_accounts,
            wish=None,
        )
        self.offers = Offers(
            base.ports, base.settings, base.links, base.event_cache, base.submitter, base.reads, self.actions
        )
        self.seats = SeatStreams(base.ports, base.settings, base.event_cache, base.cache_updates, base.hub)
        self.queue_positions = PlaceStreams(base.submitter, self.decisions, base.hub, base.lines)
        self.changes = Changes(
            base.ports, base.settings, base.event_cache, base.hub, self.actions, self.deliveries
        )


class SeriesParts:
    """Generating and changing occurrences, rebooking, and selling passes."""

    def __init__(
        self,
        base: Foundation,
        jobs: JobParts,
        mails: MailParts,
        registrations: RegistrationParts,
        invoices: Invoices,
        alerts: LowBookingAlerts | None,
    ) -> None:
        store, runner = base.stores.series, jobs.runner
        self.pass_sync = CardLikeness(base.ports, base.event_cache, runner, store, jobs.requests)
        self.generator = SeriesMaker(
            base.ports,
            base.stores.brandings,
            base.notification,
            runner,
            store,
            jobs.requests,
            self.pass_sync,
            alerts,
        )
        self.updates = SeriesChanges(
            base.ports, base.links, base.event_cache, base.submitter, runner, self.generator, mails.series
        )
        self.rebooking = DateChanges(
            base.ports,
            base.signer,
            base.event_cache,
            base.submitter,
            base.system_commands,
            base.stores.refund_accounts,
            runner,
            self.generator,
            registrations.register,
            invoices.buyer,
        )

        self.pass_sales = CardSales(
            base.ports,
            base.settings,
            base.submitter.random_bytes,
            base.stores.brandings,
            runner,
            store,
            jobs.requests,
            self.pass_sync,
        )


class PassParts:
    """Using a pass for visits."""

    def __init__(self, base: Foundation, registrations: RegistrationParts) -> None:
        self.visits = CardVisits(
            base.ports,
            base.event_cache,
            base.submitter,
            base.system_commands,
            base.stores.visits,
            registrations.register_without_invoice,
        )
        self.operations = CardOperations(
            base.ports,
            base.settings,
            base.links,
            base.event_cache,
            base.submitter,
            registrations.actions,
            self.visits,
        )


class BookingParts:
    """Several occurrences that are booked at once."""

    def __init__(
        self,
        base: Foundation,
        runner: Jobs,
        mails: MailParts,
        registrations: RegistrationParts,
        invoices: Invoices,
        passes: PassParts,
    ) -> None:
        self.coordinator = Bookings(
            base.ports,
            base.signer,
            base.event_cache,
            base.submitter.gateway,
            base.system_commands,
            invoices.together,
            mails.bookings,
        )
        self.operations = BookingOperations(
            base.ports.queries,
            base.settings,
            base.links,
            base.event_cache,
            base.submitter,
            base.typed_codes,
            base.stores.series,
            registrations.register,
            self.coordinator,
        )
        self.actions = AllDates(
            base.ports,
            base.event_cache,
            base.submitter,
            base.stores.series,
            base.dates_together,
            base.audit_log,
            runner,
            mails.bookings,
        )
        self.email_sync = AddressFollowing(
            base.ports,
            base.event_cache,
            base.submitter,
            base.dates_together,
            base.audit_log,
            runner,
            passes.visits.places_of,
            mails.bookings,
        )


class BulkParts:
    """Jobs that work on many registrations: bulk actions, exports, imports and messages."""

    def __init__(
        self,
        base: Foundation,
        jobs: JobParts,
        exports: Exports,
        payments: OnlinePayments,
        register: RegisterHandler,
    ) -> None:
        notification, runner = base.notification, jobs.runner
        send_tickets = None
        if notification is not None:
            send_tickets = partial(
                ask_for_tickets, base.ports.clock, base.submitter.rules, notification.notification_settings
            )
        self.reports = JobReports(base.ports, base.signer, runner, base.isolation)
        self.actions = BulkActions(
            base.ports,
            base.signer,
            base.event_cache,
            self.reports,
            jobs.requests,
            base.people,
            send_tickets,
            payments.problems.unsent,
            TicketEndings(base.ports.clock, jobs.requests),
            TagChanges(base.ports.clock, base.stores.notes, base.actors),
        )
        self.exports = ExportJobs(
            base.ports.queries,
            base.settings,
            base.signer,
            base.event_cache,
            runner,
            jobs.files,
            exports,
            base.people,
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
            base.isolation,
            Importer(
                base.ports, base.settings, base.links, base.submitter, base.stores.turns, base.state, register
            ),
        )
        self.messages = _message_sender(base, runner)


class InvoiceHandlers:
    """The operations of invoices, and their export for accounting, which is also a job."""

    def __init__(
        self,
        base: Foundation,
        jobs: JobParts,
        registrations: RegistrationParts,
        invoices: Invoices,
        images: Images,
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
        self.exports = InvoiceBooks(
            base.ports,
            base.settings,
            base.signer,
            jobs.runner,
            jobs.files,
            base.isolation,
            self.operations,
        )


class Features:
    """All areas, each after those that it needs."""

    def __init__(self, base: Foundation) -> None:
        self.jobs = JobParts(base)
        self.mails = MailParts(base)
        self.invoices = _invoices(base)
        self.invoice_reviews = Reviews(
            base.ports, base.signer, base.event_cache, base.submitter, self.invoices.series
        )
        self.registrations = RegistrationParts(base, self.invoices)

        door_tickets = DoorTicketReader(
            base.ports.vault, base.signer, base.event_cache, base.stores.series, base.dates_together
        )
        self.door_access = DoorAccess(
            base.ports, base.settings, base.signer, base.event_cache, base.actors, door_tickets
        )
        self.console = None if base.sign_ins is None else Console(base, base.sign_ins, self.door_access)
        alerts = None if self.console is None else self.console.low_booking_alerts
        self.series = SeriesParts(base, self.jobs, self.mails, self.registrations, self.invoices, alerts)
        self.passes = PassParts(base, self.registrations)
        self.bookings = BookingParts(
            base, self.jobs.runner, self.mails, self.registrations, self.invoices, self.passes
        )
        self.corrections = Corrections(
            base.ports, base.settings, base.submitter, self.registrations.actions, self.bookings.email_sync
        )
        self.online_payments = _online_payments(base, self.mails)

        self.door_lists = DoorLists(
            base.ports.queries, base.ports.clock, base.signer, base.event_cache, door_tickets
        )
        self.wallet_updates = WalletUpdates(
            base.ports, base.settings, base.links, base.event_cache, base.stores.brandings
        )
        self.answer_deletion = AnswerDeletion(
            base.ports,
            base.signer,
            base.event_cache,
            base.submitter,
            base.system_commands,
            self.jobs.runner,
            self.jobs.files.forget,
        )
        self.exports = Exports(base.ports.queries, base.event_cache, base.rows, base.isolation, base.people)
        self.images = Images(base.ports, base.settings, base.signer, base.stores.brandings, base.isolation)
        self.websites = Websites(base.ports, base.settings, base.signer)
        self.bulk = BulkParts(
            base, self.jobs, self.exports, self.online_payments, self.registrations.register_without_invoice
        )
        self.invoice_handlers = InvoiceHandlers(
            base, self.jobs, self.registrations, self.invoices, self.images
        )

    def job_kinds(self) -> list[JobKind[Any, Any]]:
        """Every kind of job that this process works on."""
        series, bulk = self.series, self.bulk
        return [
            series.generator.job_kind,
            series.updates.job_kind,
            series.rebooking.job_kind,
            self.bookings.actions.job_kind,
            self.bookings.email_sync.job_kind,
            series.pass_sales.job_kind,
            series.pass_sync.job_kind,
            bulk.actions.job_kind,
            bulk.exports.job_kind,
            bulk.imports.job_kind,
            *([] if bulk.messages is None else [bulk.messages.job_kind]),
            self.answer_deletion.job_kind,
            self.invoice_handlers.exports.job_kind,
        ]


def _online_payments(base: Foundation, mails: MailParts) -> OnlinePayments:
    records = base.stores.payments
    purchases = Purchases(
        base.ports,
        base.signer,
        base.event_cache,
        base.submitter.rules,
        base.system_commands,
        base.stores.payment_accounts,
        base.dates_together,
        mails.bookings,
    )
    practice_tickets = PracticeTickets(records, base.stores.practice, purchases.submit, base.ports.clock)
    return OnlinePayments(
        base.ports,
        base.settings,
        base.links,
        base.event_cache,
        records,
        base.stores.payment_accounts,
        purchases,
        practice_tickets,
        mails.payers,
    )


def _invoices(base: Foundation) -> Invoices:
    issuer = DetailsOperations(base.ports, base.settings, base.signer)
    number_prefixes = SeriesOperations(base.ports, base.settings, base.signer, base.event_cache)
    keys = InvoiceKeys(base.ports, base.settings, base.signer, base.event_cache, base.system_commands)
    bookings = Together(base.ports, base.signer, base.event_cache, base.submitter.rules, base.system_commands)
    return Invoices(
        base.ports,
        base.settings,
        base.event_cache,
        base.submitter,
        base.stores.payment_accounts,
        base.stores.brandings,
        issuer,
        number_prefixes,
        keys,
        bookings,
    )


def _message_sender(base: Foundation, runner: Jobs) -> MessageSender | None:
    notification = base.notification
    if notification is None or notification.previews is None or notification.carried_out is None:
        return None
    past_attendees = EarlierPeople(base.ports, base.signer, base.event_cache, notification, base.people)
    return MessageSender(
        base.ports,
        base.links,
        base.event_cache,
        base.submitter.random_bytes,
        notification,
        base.people,
        runner,
        past_attendees,
    )
