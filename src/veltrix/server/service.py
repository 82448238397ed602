"""The registration service: connects all handlers, and runs the background tasks."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import suppress
from functools import cached_property
from typing import Any, Final

from veltrix.commands.core import Core
from veltrix.commands.decisions import Decisions
from veltrix.commands.progress import OffsetPoller
from veltrix.commands.settings import Settings
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.door.access import DoorAccess
from veltrix.door.cash_payments import DoorPayments
from veltrix.door.checkin import CheckIns
from veltrix.door.ticket_list import DoorLists
from veltrix.door.walk_ins import WalkIns
from veltrix.encoding.encryption import AddressHashes
from veltrix.events.code_batches import Codes
from veltrix.events.operations import Events
from veltrix.formatting.qr_codes import prepare_ticket_qr_codes
from veltrix.imports.operations import Imports
from veltrix.invoices.accounting_export import InvoiceBooks
from veltrix.invoices.issuing import Invoices
from veltrix.invoices.operations import InvoiceOperations
from veltrix.jobs.api_requests import JobRequests
from veltrix.jobs.files import Files
from veltrix.jobs.runner import Jobs
from veltrix.messaging.bounces import BounceHandler
from veltrix.messaging.direct_mails import Letters
from veltrix.messaging.fact_feed import Facts
from veltrix.messaging.mail_templates import TemplateHandlers
from veltrix.messaging.message_sending import MessageSender
from veltrix.messaging.messages import MessageHandlers
from veltrix.messaging.notices import NoticeHandlers
from veltrix.messaging.past_attendee_operations import EarlierOperations
from veltrix.messaging.suppressions import Suppressions
from veltrix.messaging.webhook_operations import Webhooks
from veltrix.observability.logging import get_logger
from veltrix.observability.tracing import OFF, Tracer
from veltrix.organizers.api_keys import ApiKeys
from veltrix.organizers.audit_log import AuditOperations
from veltrix.organizers.branding import BrandingHandlers
from veltrix.organizers.drafts import Drafts
from veltrix.organizers.images import Images
from veltrix.organizers.privacy.answer_retention import AnswerDeletion
from veltrix.organizers.privacy.data_export import PersonalDataReports
from veltrix.organizers.privacy.erasures import Erasures
from veltrix.organizers.short_links import ShortAddresses
from veltrix.organizers.websites import Websites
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
from veltrix.payments.online.lifecycle import OnlinePayments
from veltrix.payments.online.operations import OnlinePaymentOperations
from veltrix.payments.online.payer_mails import PayerMails
from veltrix.payments.online.reconciliation import Comparison
from veltrix.payments.operations import Payments
from veltrix.ports.access import Access
from veltrix.ports.documents import Documents
from veltrix.ports.errors import PortError
from veltrix.ports.feed import Feed, Published, Replies
from veltrix.ports.isolation import Isolation
from veltrix.ports.ledger import Head
from veltrix.ports.log import Log
from veltrix.ports.payment_books import BookedProvider
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.queries import Queries
from veltrix.ports.registration import NotificationPorts, Ports
from veltrix.ports.system import Clock, Entropy
from veltrix.ports.vault import Vault
from veltrix.printing.designs import Designs
from veltrix.printing.layouts import Layouts
from veltrix.printing.previews import PrintPreviews
from veltrix.printing.print_data import PrintedPeople
from veltrix.printing.print_operations import PrintedLists
from veltrix.printing.report_files import ReportFiles
from veltrix.registrations.actions import Registrations
from veltrix.registrations.bounced_mail import PeopleWithMail
from veltrix.registrations.corrections import Corrections
from veltrix.registrations.exports import Exports
from veltrix.registrations.history import HistoryOperations
from veltrix.registrations.lists import Lists
from veltrix.registrations.live.availability import SeatStreams
from veltrix.registrations.live.changes import Changes
from veltrix.registrations.live.queue_position import PlaceStreams
from veltrix.registrations.note_operations import NoteOperations
from veltrix.registrations.people_index import PeopleIndex
from veltrix.registrations.register import RegisterHandler
from veltrix.registrations.reports import Reports
from veltrix.registrations.rows import Rows
from veltrix.registrations.summaries import Summaries
from veltrix.registrations.transfer_offers import Offers
from veltrix.series.bookings.booking_actions import AllDates
from veltrix.series.bookings.coordinator import Bookings
from veltrix.series.bookings.email_sync import AddressFollowing
from veltrix.series.bookings.mails import BookingMails
from veltrix.series.bookings.operations import BookingOperations
from veltrix.series.occurrence_generator import LowBookingAlerts, SeriesMaker
from veltrix.series.operations import SeriesOperations
from veltrix.series.passes.operations import CardOperations
from veltrix.series.passes.sales import CardSales
from veltrix.series.passes.sync import CardLikeness
from veltrix.series.passes.visits import CardVisits
from veltrix.series.rebooking import DateChanges
from veltrix.series.rebooking_operations import OtherDateOperations
from veltrix.series.records import SeriesStore
from veltrix.series.update_mails import SeriesMails
from veltrix.series.update_operations import SeriesChangeOperations
from veltrix.series.updates import SeriesChanges
from veltrix.server.asgi import App
from veltrix.server.health import Probes
from veltrix.server.job_wiring import job_handlers
from veltrix.server.middleware import Middleware
from veltrix.server.openapi import Description
from veltrix.site.common.pages import Pages
from veltrix.site.event.embedding import EmbeddedPages
from veltrix.site.event.event_list import EventLists
from veltrix.site.event.event_page import EventPages
from veltrix.site.event.event_previews import EventPreviews
from veltrix.site.event.posters import Posters
from veltrix.site.event.queue_page import RushPages
from veltrix.site.event.series_page import SeriesPages
from veltrix.site.registration.attendee_bounces import FriendPages
from veltrix.site.registration.door_pay_page import DoorPayPages
from veltrix.site.registration.edit_page import EditPage
from veltrix.site.registration.email_change import AddressChanges
from veltrix.site.registration.invoice_pages import InvoicePages
from veltrix.site.registration.mail_preferences import PreferencePages
from veltrix.site.registration.pay_page import PayPages, PracticePages
from veltrix.site.registration.refund_page import RefundPages
from veltrix.site.registration.registration_page import RegistrationPages
from veltrix.site.registration.transfer_page import OfferPages
from veltrix.site.registration.transferred_payments import GivenMoney
from veltrix.site.series.booking_page import BookingPages
from veltrix.site.series.pass_page import CardPages
from veltrix.site.series.rebooking_page import DatePages
from veltrix.site.tickets.apple_wallet_service import AppleService
from veltrix.site.tickets.my_tickets import MyTickets
from veltrix.site.tickets.resend_tickets import TicketsAgain
from veltrix.site.tickets.ticket_files import TicketFiles
from veltrix.site.tickets.ticket_page import TicketPage
from veltrix.site.tickets.valid_tickets import HeldTickets
from veltrix.site.tickets.wallet_updates import WalletUpdates
from veltrix.web.event_streams import Hub
from veltrix.web.meters import Meters, NoMeters
from veltrix.web.operations import operations_of
from veltrix.web.routing import InProcessRouter

_log = get_logger("registration")

MoreHandlers = Callable[[Core, InProcessRouter], tuple[list[object], LowBookingAlerts]]
"""Makes handlers beside those of this service, which may call its operations through the router."""

_RESUBSCRIBE_S: Final = 1.0
_ANSWERING_S: Final = 2.0


class RegistrationService:
    """Takes registrations over HTTP. `app` is the ASGI application; serve it between `start` and `stop`."""

    def __init__(  # noqa: PLR0913 - one keyword a port: who wires it should see each
        self,
        *,
        log: Log,
        queries: Queries,
        vault: Vault,
        feed: Feed,
        replies: Replies,
        access: Access,
        documents: Documents,
        clock: Clock,
        entropy: Entropy,
        signer: Signer,
        isolation: Isolation,
        notification_ports: NotificationPorts | None = None,
        people: PeopleSearch | None = None,
        more: MoreHandlers | None = None,
        payment_providers: Mapping[str, BookedProvider] | None = None,
        settings: Settings | None = None,
        meters: Meters | None = None,
        tracer: Tracer = OFF,
    ) -> None:
        ports = Ports(log, queries, vault, feed, replies, access, clock, entropy, documents)
        self.settings = settings or Settings()
        self.core = Core(ports, signer, self.settings, meters or NoMeters(), tracer)
        self.core.notification = notification_ports
        self._middleware, self._probes = Middleware(self.core), Probes(self.core)
        self._tasks: list[asyncio.Task[None]] = []
        self._following, self._missing = dict[int, int](), dict[int, int]()
        self.jobs, self._files = Jobs(self.core), Files(self.core)
        self.invoices, self._wallets = Invoices(self.core), WalletUpdates(self.core)
        self._router = InProcessRouter()
        console = self._build_series(notification_ports, more)
        self._online_payments = OnlinePayments(self.core, payment_providers or {})
        self.answer_deletion = AnswerDeletion(self.core, self.jobs, self._files.forget)
        gateway = self.core.gateway
        self._offset_polling = OffsetPoller(
            queries, clock, gateway.progress, lambda: gateway.waiting, self._check_position
        )
        decisions, registrations = Decisions(self.core), Registrations(self.core)
        self._hub = Hub(
            clock, self.settings.stream_clients_max, self.settings.stream_heartbeat_s, self.core.meters
        )
        self._seats, self._door_lists = SeatStreams(self.core, self._hub), DoorLists(self.core)
        self._places = PlaceStreams(self.core, decisions, self._hub)
        deliveries = None if notification_ports is None else notification_ports.deliveries
        self._changes = Changes(self.core, self._hub, registrations, deliveries)
        pages = Pages(self.core, decisions, registrations, sends_mail=notification_ports is not None)
        pages.describe(lambda: self.description)
        people = _people(self.core, people, notification_ports)
        handlers = self._handlers(decisions, registrations, pages, isolation, notification_ports, people)
        if notification_ports is not None:
            handlers += self._notification_handlers(notification_ports, pages, registrations)
            handlers += _message_handlers(self.core, notification_ports, people, self.jobs)
        handlers += self._job_handlers(people, isolation)
        handlers += self._money_handlers(registrations, pages, isolation)
        handlers += console
        self._operations = [self.core.audit_log.recorded(each) for each in operations_of(*handlers)]
        self.app = App(self._operations, self._middleware, pages.explain)
        self._router.bind(self.app.paths)

    def _build_series(
        self, notification_ports: NotificationPorts | None, more: MoreHandlers | None
    ) -> list[object]:
        """Build what series need. Returns the console's handlers, which alert about series."""
        core = self.core
        store, requests = SeriesStore(core), JobRequests(core, self.jobs, self._router)
        console, alerts = ([], None) if more is None else more(core, self._router)
        self._likeness = CardLikeness(core, self.jobs, store, requests)
        self.series = SeriesMaker(core, self.jobs, store, requests, self._likeness, alerts)
        mails = None if notification_ports is None else BookingMails(core, Letters(core, notification_ports))
        self._bookings = Bookings(core, self.invoices.together, mails)
        self.all_dates = AllDates(core, self.jobs, mails)
        self.card_visits = CardVisits(core, RegisterHandler(core))
        self.following = AddressFollowing(core, self.jobs, self.card_visits.places_of, mails)
        self.jobs.register(
            self._likeness.job_kind, self.series.job_kind, self.all_dates.job_kind, self.following.job_kind
        )
        return console

    def _job_handlers(self, people: PeopleSearch, isolation: Isolation) -> list[object]:
        """Handlers of background jobs."""
        self.jobs.register(self.answer_deletion.job_kind)
        core, unsent = self.core, self._online_payments.problems.unsent
        return job_handlers(core, self.jobs, self._files, self._router, people, isolation, unsent)

    def _handlers(
        self,
        decisions: Decisions,
        registrations: Registrations,
        pages: Pages,
        isolation: Isolation,
        notification_ports: NotificationPorts | None,
        people: PeopleSearch,
    ) -> list[object]:
        """Handlers of events, registrations, pages and probes, in the order of the API's description."""
        core, register = self.core, RegisterHandler(self.core, self.invoices.wish)
        corrections = Corrections(core, registrations, self.following)
        own_page = self._own_page = RegistrationPages(core, pages, registrations)
        images, websites, reports = Images(core, isolation), Websites(core), Reports(core, people)
        lists = EventLists(core, pages, websites, SeriesPages(core, pages, self.series.store))
        details, accounts = self.invoices.details, self._online_payments.accounts
        events = EventPages(core, register, pages, lists, details, accounts)
        return [
            *self._event_handlers(registrations, pages, notification_ports),
            self._seats,
            register,
            decisions,
            self._places,
            registrations,
            corrections,
            NoteOperations(core, registrations),
            HistoryOperations(
                core, registrations, None if notification_ports is None else notification_ports.deliveries
            ),
            Offers(core, registrations),
            Codes(core),
            *_payment_handlers(core, registrations, self.all_dates, self._files, isolation, people),
            self._changes,
            Lists(core, people),
            Exports(core, isolation, people),
            *_printing_handlers(core, isolation, people, images, self.jobs),
            Summaries(core, people),
            reports,
            ReportFiles(core, isolation, reports),
            Imports(core, register, isolation),
            CheckIns(core),
            self._door_lists,
            WalkIns(core),
            DoorPayments(core, self.all_dates),
            DoorAccess(core),
            Erasures(core, notification_ports, self._files.forget, self.invoices.keys.forget_wish),
            AuditOperations(core),
            ApiKeys(core),
            Drafts(core),
            *_website_handlers(core, images, websites, isolation),
            self._probes,
            pages,
            *_event_pages(core, pages, lists, events),
            RushPages(core, register, self._places, self._hub),
            *_own_pages(core, pages, registrations, own_page, corrections),
            *_ticket_handlers(core, pages, registrations, isolation, self._wallets),
        ]

    def _notification_handlers(
        self, ports: NotificationPorts, pages: Pages, registrations: Registrations
    ) -> list[object]:
        """Handlers of webhooks, notices, mail, mail templates and personal data."""
        core = self.core
        hashes = AddressHashes.under(core.signer.secret)
        tickets = TicketsAgain(core, ports, pages, registrations)
        bounces = BounceHandler(
            ports.notification_settings,
            ports.deliveries,
            core.ports.queries,
            core.ports.vault,
            core.signer,
            hashes,
            core.ports.clock,
        )
        handlers = [
            Webhooks(core, ports),
            NoticeHandlers(core, ports),
            Facts(core),
            Suppressions(core, ports, hashes),
            bounces,
            PreferencePages(core, ports, hashes, pages, registrations, tickets),
            tickets,
            PersonalDataReports(core, ports, hashes, registrations, self.invoices.of_person),
        ]
        if ports.previews is not None:
            letters, corrections = (
                Letters(core, ports),
                Corrections(core, registrations, self.following),
            )
            handlers += [
                TemplateHandlers(core, ports, ports.previews),
                AddressChanges(core, pages, registrations, corrections, letters, ports.secret_key),
                MyTickets(core, pages, letters),
            ]
        return handlers

    def _event_handlers(
        self, registrations: Registrations, pages: Pages, ports: NotificationPorts | None
    ) -> list[object]:
        """Handlers of events, and of those that repeat."""
        core, own_page = self.core, self._own_page
        series_mails = None if ports is None else SeriesMails(core, Letters(core, ports))
        updates = SeriesChanges(core, self.jobs, self.series, series_mails)
        operations = SeriesChangeOperations(core, self.jobs, self.series.store, updates)
        cards = CardOperations(core, registrations, self.card_visits)
        card_pages = CardPages(core, pages, registrations, own_page, self.series.store, cards)
        if ports is not None:
            letters = card_pages.letters = Letters(core, ports)
            mails = BookingMails(core, letters)
            self._online_payments.purchases.tell = mails.tell_done
            self._online_payments.refunds.tell = PayerMails(core, letters).tell
        dates, register = (
            SeriesPages(core, pages, self.series.store),
            RegisterHandler(core, self.invoices.wish),
        )
        changes = DateChanges(core, self.jobs, self.series, register, self.invoices.buyer)
        sales = CardSales(core, self.jobs, self.series.store, self.series.requests, self._likeness)
        self.jobs.register(updates.job_kind, changes.job_kind, sales.job_kind)
        bookings = BookingOperations(core, register, self._bookings)
        return [
            Events(core, self.series),
            SeriesOperations(core, self.series),
            operations,
            DatePages(core, pages, registrations, own_page, changes),
            OtherDateOperations(core, registrations, changes),
            bookings,
            DateOperations(core, registrations, self.all_dates),
            BookingPages(
                core,
                pages,
                own_page,
                dates,
                bookings,
                self.invoices.details,
                self.all_dates,
                self._online_payments.accounts,
            ),
            cards,
            card_pages,
            sales,
        ]

    def _money_handlers(
        self, registrations: Registrations, pages: Pages, isolation: Isolation
    ) -> list[object]:
        """Handlers of payments at organizers' payment providers, and of invoices with their books."""
        core, payments, invoices = self.core, self._online_payments, self.invoices
        images, books = Images(core, isolation), Books(core, payments)
        operations = InvoiceOperations(core, registrations, invoices, images, isolation)
        accounting = InvoiceBooks(core, self.jobs, self._files, isolation, operations)
        self.jobs.register(accounting.job_kind)
        pay_pages = PayPages(pages, registrations, self._own_page, payments)
        GivenMoney(core, pages, self._own_page, payments.records)
        return [
            payments.accounts,
            OnlinePaymentOperations(core, registrations, payments),
            books,
            BookFiles(core, isolation, books),
            Comparison(core, books),
            pay_pages,
            DoorPayPages(core, pages, registrations, pay_pages, payments),
            PracticePages(pages, payments.practice),
            invoices.details,
            invoices.series,
            operations,
            accounting,
            InvoicePages(pages, registrations, self._own_page, invoices),
        ]

    @property
    def held(self) -> int:
        """How many requests wait for a decision."""
        return self.core.gateway.held

    def readiness(self) -> dict[str, bool]:
        """The conditions for readiness, and whether each holds."""
        return self._probes.checks()

    def bounded(self) -> dict[str, tuple[Callable[[], float], Callable[[], float]]]:
        """The bounded resources of this process, by name: functions for current use and limit."""
        core = self.core
        return {
            "held_requests": (lambda: core.gateway.held, lambda: core.settings.held_requests_max),
            "undecided_commands": (
                lambda: max(progress.undecided for progress in core.gateway.progress),
                lambda: core.settings.undecided_max,
            ),
            "stream_clients": (lambda: self._hub.count, lambda: core.settings.stream_clients_max),
            "client_addresses": (lambda: len(self._middleware.rates), lambda: limits.RATE_ADDRESSES_MAX),
        }

    @cached_property
    def description(self) -> dict[str, Any]:
        """The OpenAPI document. Built at the first request, because most processes never need it."""
        return Description(self._operations, self.settings.version, self.settings.base_url).build()

    def reconfigure(self, settings: Settings) -> None:
        """Apply new settings while running: rates, waiting times, and limits of held and undecided requests.

        Other settings (addresses, body sizes, streams, keys) apply only at start.
        """
        self.settings = settings
        self.core.reconfigure(settings)
        self._middleware.rates.limit(settings.rate_per_address_per_s, settings.rate_burst_per_address)

    async def start(self) -> None:
        """Reserve keys, read the partitions' positions, and follow the facts."""
        prepare_ticket_qr_codes(self.core.settings.base_url)
        subscription = self.core.ports.feed.subscribe()
        await self.core.reserve.start()
        await self.core.gateway.start()
        self._tasks = [
            asyncio.create_task(self._follow(subscription), name="registration/facts"),
            asyncio.create_task(self.core.gateway.sweep(), name="registration/sweep"),
            asyncio.create_task(self._offset_polling.run(), name="registration/heads"),
            asyncio.create_task(self._hub.beat(), name="registration/heartbeat"),
            asyncio.create_task(self.jobs.run(), name="registration/jobs"),
            asyncio.create_task(self._online_payments.run(), name="registration/payments"),
            asyncio.create_task(self._wallets.run(), name="registration/wallets"),
            asyncio.create_task(self._bookings.run(), name="registration/bookings"),
            asyncio.create_task(self.card_visits.run(), name="registration/cards"),
            asyncio.create_task(self.answer_deletion.run(), name="registration/answers"),
            asyncio.create_task(self.series.run(), name="registration/series"),
            asyncio.create_task(self.invoices.keys.run(), name="registration/invoices"),
            asyncio.create_task(self.invoices.reviews.run(), name="registration/invoice-reviews"),
            asyncio.create_task(self.core.audit_log.run(), name="registration/audit-log"),
        ]
        self._probes.started = True

    async def stop(self) -> None:
        """Refuse new requests, answer waiting ones, and end streams. Bounded in time; safe to call twice."""
        self._probes.stopping = self._middleware.stopping = self.core.stopping = True
        await self.jobs.close()
        await self._hub.stop()
        await self._places.stop()
        if not await self._middleware.wait_until_idle(self.settings.stop_timeout_s):
            self.core.gateway.give_up()
            await self._middleware.wait_until_idle(_ANSWERING_S)
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        self._tasks = []
        await self._wallets.close()
        with suppress(PortError):
            await self.core.audit_log.store()
        await self.core.reserve.stop()

    async def _follow(self, subscription: AsyncIterator[Published]) -> None:
        """Apply every published fact. What a gap hides is read from the ledger when needed."""
        core = self.core
        while True:
            try:
                async for batch in subscription:
                    self._apply(batch)
                    core.gateway.advanced(batch.partition, batch.next_offset)
            except PortError as error:
                _log.warning("feed_interrupted", error=str(error))
            await asyncio.sleep(_RESUBSCRIBE_S)
            subscription = core.ports.feed.subscribe()
            for partition in range(core.ports.log.identity.partitions):
                self._forget(partition)

    def _apply(self, batch: Published) -> None:
        """Apply new facts. After a partition changes its owner, some come twice."""
        if not batch.facts:
            return
        expected = self._following.get(batch.partition, 0)
        if expected and batch.facts[0].seq > expected:
            self._forget(batch.partition)
        self._following[batch.partition] = max(expected, batch.facts[-1].seq + 1)
        for fact in batch.facts:
            if fact.seq >= expected:
                self.core.apply(fact)
                self._online_payments.learn(fact)
                self.invoices.reviews.learn(fact)
                self.card_visits.learn(fact)
                self._bookings.learn(fact)
                self._wallets.learn(fact)
                self._changes.publish(fact)
                self._door_lists.publish(fact)

    def _check_position(self, head: Head) -> None:
        """Compare a partition with its position in the ledger, polled now and then.

        Facts that were published before the last poll and have not arrived are lost. Without a later fact,
        nothing else would show the gap.
        """
        self.core.gateway.advanced(head.partition, head.next_offset)
        missing = self._missing.get(head.partition, 0)
        if missing and self._following.get(head.partition, 0) <= missing:
            self._forget(head.partition)
            self._following[head.partition] = missing + 1
        behind = head.relayed_seq >= self._following.get(head.partition, 0)
        self._missing[head.partition] = head.relayed_seq if behind else 0

    def _forget(self, partition: int) -> None:
        """Discard everything that was built from a partition's facts, because some were lost."""
        self._following.pop(partition, None)
        self.core.event_cache.forget(partition)
        self.core.waitlists.forget(partition)
        self._seats.forget()
        self._changes.forget(partition)
        self._door_lists.forget(partition)


def _people(core: Core, people: PeopleSearch | None, ports: NotificationPorts | None) -> PeopleSearch:
    """The search of people; of those in memory, unless another one is given."""
    queries = core.ports.queries
    return PeopleWithMail(people or PeopleIndex(queries, core.ports.vault, core.notes), ports, queries)


def _event_pages(core: Core, pages: Pages, lists: EventLists, events: EventPages) -> list[object]:
    """Handlers of the public pages of events, also inside other websites, and of drafts."""
    return [lists, events, EmbeddedPages(pages, events), EventPreviews(core, pages, events)]


def _own_pages(
    core: Core,
    pages: Pages,
    registrations: Registrations,
    own_page: RegistrationPages,
    corrections: Corrections,
) -> list[object]:
    """Handlers of a registration's page and its forms."""
    return [
        own_page,
        OfferPages(core, pages, registrations, own_page),
        RefundPages(core, pages, own_page),
        EditPage(core, pages, registrations, corrections),
        FriendPages(core, pages, own_page, corrections),
    ]


def _ticket_handlers(
    core: Core, pages: Pages, registrations: Registrations, isolation: Isolation, wallets: WalletUpdates
) -> list[object]:
    """Handlers of tickets to show and to keep."""
    tickets = HeldTickets(core, pages, registrations)
    return [
        TicketPage(core, pages, tickets),
        TicketFiles(core, pages, tickets, isolation, wallets),
        AppleService(core, wallets),
    ]


def _message_handlers(core: Core, ports: NotificationPorts, people: PeopleSearch, jobs: Jobs) -> list[object]:
    """The handlers of messages to people of an event."""
    if ports.previews is None or ports.carried_out is None:
        return []
    sender = MessageSender(core, ports, people, jobs)
    jobs.register(sender.job_kind)
    return [
        MessageHandlers(core, ports, ports.previews, people, sender),
        EarlierOperations(core, sender.earlier),
    ]


def _website_handlers(core: Core, images: Images, websites: Websites, isolation: Isolation) -> list[object]:
    """Handlers of how an organizer looks, and of what leads to the pages of events."""
    addresses = ShortAddresses(core)
    posters = Posters(core, isolation, addresses, images)
    return [images, websites, BrandingHandlers(core, images), addresses, posters]


def _printing_handlers(
    core: Core, isolation: Isolation, people: PeopleSearch, images: Images, jobs: Jobs
) -> list[object]:
    """Handlers of badges, certificates and lists, and of how they look."""
    printed, designs = PrintedPeople(core, people, Rows(core)), Designs(core)
    layouts = Layouts(core, images)
    return [
        designs,
        PrintedLists(core, isolation, printed, designs, layouts, jobs.courtesy),
        PrintPreviews(core, isolation, printed, layouts),
    ]


def _payment_handlers(
    core: Core,
    registrations: Registrations,
    all_dates: AllDates,
    files: Files,
    isolation: Isolation,
    people: PeopleSearch,
) -> list[object]:
    """Handlers of payments: their list, by hand, from a bank's file, those in question, and refunds."""
    ports = core.ports
    questions = PaymentQuestions(ports.documents, ports.vault, core.signer, ports.entropy)
    transfers = SharedTransfers(core, all_dates)
    bank_import = BankImport(core, questions, transfers, isolation)
    return [
        PaymentLists(core, people),
        Payments(core, registrations),
        bank_import,
        BankUploads(core, files, bank_import),
        PaymentQuestionOperations(core, questions, transfers),
        RefundFileOperations(
            core,
            registrations,
            None if core.notification is None else BookingMails(core, Letters(core, core.notification)),
        ),
    ]
