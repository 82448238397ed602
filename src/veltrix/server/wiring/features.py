"""Constructs the objects that several handlers use, or that have background tasks, by area."""

from __future__ import annotations

from functools import partial
from typing import Any

from veltrix.commands.decisions import Decisions
from veltrix.console.service import Console
from veltrix.door.ticket_list import DoorLists
from veltrix.imports.jobs import ImportJobs
from veltrix.invoices.accounting_export import InvoiceBooks
from veltrix.invoices.issuing import Invoices
from veltrix.invoices.operations import InvoiceOperations
from veltrix.jobs.api_requests import JobRequests
from veltrix.jobs.files import Files
from veltrix.jobs.runner import JobKind, Jobs
from veltrix.messaging.direct_mails import Letters
from veltrix.messaging.message_sending import MessageSender
from veltrix.organizers.bulk.actions import BulkActions
from veltrix.organizers.bulk.exports import ExportJobs
from veltrix.organizers.bulk.job_reports import JobReports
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
from veltrix.server.wiring.foundation import Foundation
from veltrix.site.tickets.resend_tickets import ask_for_tickets
from veltrix.site.tickets.wallet_updates import WalletUpdates


class JobParts:
    """Background jobs, and what they work with."""

    def __init__(self, base: Foundation) -> None:
        core = base.core
        self.runner = Jobs(core)
        self.files = Files(core)
        self.requests = JobRequests(core, self.runner, base.router)


class MailParts:
    """The mails that features send directly. Each is None if the process runs without notification."""

    def __init__(self, base: Foundation) -> None:
        core = base.core
        self.letters = letters = None if core.notification is None else Letters(core, core.notification)
        self.bookings = None if letters is None else BookingMails(core, letters)
        self.series = None if letters is None else SeriesMails(core, letters)
        self.payers = None if letters is None else PayerMails(core, letters)


class RegistrationParts:
    """Registering, acting on a registration, and live updates."""

    def __init__(self, base: Foundation, invoices: Invoices) -> None:
        core = base.core
        self.deliveries = None if core.notification is None else core.notification.deliveries
        self.register = RegisterHandler(core, invoices.wish)
        self.decisions = Decisions(core)
        self.actions = Registrations(core)
        self.seats = SeatStreams(core, base.hub)
        self.queue_positions = PlaceStreams(core, self.decisions, base.hub, base.lines)
        self.changes = Changes(core, base.hub, self.actions, self.deliveries)


class SeriesParts:
    """Occurrences, bookings, passes and rebooking."""

    def __init__(
        self,
        base: Foundation,
        jobs: JobParts,
        mails: MailParts,
        registrations: RegistrationParts,
        invoices: Invoices,
        alerts: LowBookingAlerts | None,
    ) -> None:
        core, store, runner = base.core, base.series_store, jobs.runner
        self.pass_sync = CardLikeness(core, runner, store, jobs.requests)
        self.generator = SeriesMaker(core, runner, store, jobs.requests, self.pass_sync, alerts)
        self.updates = SeriesChanges(core, runner, self.generator, mails.series)
        self.rebooking = DateChanges(core, runner, self.generator, registrations.register, invoices.buyer)

        self.bookings = Bookings(core, invoices.together, mails.bookings)
        self.booking_operations = BookingOperations(core, registrations.register, self.bookings)
        self.booking_actions = AllDates(core, runner, mails.bookings)

        self.visits = CardVisits(core, base.visit_store, RegisterHandler(core))
        self.pass_operations = CardOperations(core, registrations.actions, self.visits)
        self.pass_sales = CardSales(core, runner, store, jobs.requests, self.pass_sync)
        self.email_sync = AddressFollowing(core, runner, self.visits.places_of, mails.bookings)


class BulkParts:
    """Jobs that work on many registrations: bulk actions, exports, imports and messages."""

    def __init__(self, base: Foundation, jobs: JobParts, exports: Exports, payments: OnlinePayments) -> None:
        core, notification, runner = base.core, base.core.notification, jobs.runner
        send_tickets = None
        if notification is not None:
            send_tickets = partial(ask_for_tickets, core, notification.notification_settings)
        self.reports = JobReports(core, runner, base.isolation)
        self.actions = BulkActions(
            core, runner, self.reports, jobs.requests, base.people, send_tickets, payments.problems.unsent
        )
        self.exports = ExportJobs(core, runner, jobs.files, exports, base.people)
        self.imports = ImportJobs(core, runner, jobs.files, self.reports, jobs.requests, base.isolation)
        self.messages: MessageSender | None = None
        if (
            notification is not None
            and notification.previews is not None
            and notification.carried_out is not None
        ):
            self.messages = MessageSender(core, notification, base.people, runner)


class Features:
    """All areas, each after those that it needs."""

    def __init__(self, base: Foundation) -> None:
        core = base.core
        self.jobs = JobParts(base)
        self.mails = MailParts(base)
        self.invoices = Invoices(core)
        self.registrations = RegistrationParts(base, self.invoices)

        self.console = (
            None
            if base.sign_ins is None
            else Console(core, base.sign_ins, base.router, base.identity_provider)
        )
        alerts = None if self.console is None else self.console.low_booking_alerts
        self.series = SeriesParts(base, self.jobs, self.mails, self.registrations, self.invoices, alerts)
        self.corrections = Corrections(core, self.registrations.actions, self.series.email_sync)
        self.online_payments = _online_payments(base, self.mails)

        self.door_lists = DoorLists(core)
        self.wallet_updates = WalletUpdates(core)
        self.answer_deletion = AnswerDeletion(core, self.jobs.runner, self.jobs.files.forget)
        self.exports = Exports(core, base.isolation, base.people)
        self.images = Images(core, base.isolation)
        self.websites = Websites(core)
        self.bulk = BulkParts(base, self.jobs, self.exports, self.online_payments)
        self.invoice_operations = InvoiceOperations(
            core, self.registrations.actions, self.invoices, self.images, base.isolation
        )
        self.invoice_exports = InvoiceBooks(
            core, self.jobs.runner, self.jobs.files, base.isolation, self.invoice_operations
        )

    def job_kinds(self) -> list[JobKind[Any, Any]]:
        """Every kind of job that this process works on."""
        series, bulk = self.series, self.bulk
        return [
            series.generator.job_kind,
            series.updates.job_kind,
            series.rebooking.job_kind,
            series.booking_actions.job_kind,
            series.email_sync.job_kind,
            series.pass_sales.job_kind,
            series.pass_sync.job_kind,
            bulk.actions.job_kind,
            bulk.exports.job_kind,
            bulk.imports.job_kind,
            *([] if bulk.messages is None else [bulk.messages.job_kind]),
            self.answer_deletion.job_kind,
            self.invoice_exports.job_kind,
        ]


def _online_payments(base: Foundation, mails: MailParts) -> OnlinePayments:
    core, records = base.core, base.payment_records
    purchases = Purchases(core, mails.bookings)
    practice_tickets = PracticeTickets(records, base.practice, purchases.submit, core.ports.clock)
    return OnlinePayments(core, records, base.payment_accounts, purchases, practice_tickets, mails.payers)
