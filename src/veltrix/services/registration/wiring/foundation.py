"""Constructs the infrastructure that all features build on: stores, caches and command submission.

`RegistrationService` creates one `Foundation` at startup. Ports are the interfaces to external systems, such
as the database, the command log and the clock.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.features.door.access import DoorDevices
from veltrix.features.followers.sale_alerts import SaleAlertStore
from veltrix.features.followers.settings import FollowSettingsStore
from veltrix.features.followers.store import FollowerStore
from veltrix.features.history.rebookings import RebookingJobFinder
from veltrix.features.invitations.store import InvitationStore
from veltrix.features.invoices.bills import Bills
from veltrix.features.invoices.cancelled_events import CancelledEvents
from veltrix.features.invoices.number_prefixes import InvoicePrefixOperations
from veltrix.features.invoices.order_parts import OrderFinder
from veltrix.features.invoices.reconciler import InvoiceReconciler
from veltrix.features.invoices.vat_corrections import VatCorrections
from veltrix.features.journal.balance import BalanceCheck
from veltrix.features.journal.conversion import FactConverter
from veltrix.features.journal.journal import Journal
from veltrix.features.memberships.checks import MembershipChecks
from veltrix.features.memberships.store import MembershipStore
from veltrix.features.memberships.tokens import ProofTokens
from veltrix.features.messaging.combined_mails import CombinedMails
from veltrix.features.messaging.deliverability import DeliverabilityChecker
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.features.messaging.lifted_suppressions import LiftedSuppressions
from veltrix.features.messaging.mail_account_store import MailAccountStore
from veltrix.features.messaging.mail_state import MailStates
from veltrix.features.messaging.message_barriers import MessageBarrierStore
from veltrix.features.organizers.legal_text_store import LegalTextStore
from veltrix.features.payments.bank.refund_account_store import RefundAccountStore
from veltrix.features.payments.bank.refund_accounts import RefundAccounts
from veltrix.features.payments.bank.refund_file_records import RefundFileStore
from veltrix.features.payments.bank.statement_times import StatementTimeStore
from veltrix.features.payments.bank.unconfirmed_refunds import UnconfirmedRefunds
from veltrix.features.payments.bank.unmatched_payments import UnmatchedPaymentStore
from veltrix.features.payments.online.accounts import AccountStore
from veltrix.features.payments.online.announced_refunds import AnnouncedRefunds
from veltrix.features.payments.online.records import payment_records
from veltrix.features.payments.online.test_mode_provider import TEST_MODE_PROVIDER, BuiltInTestProvider
from veltrix.features.payments.online.unaccounted import UnaccountedStore
from veltrix.features.payments.personal_records import bank_records
from veltrix.features.privacy.key_rotation import KeyRotation
from veltrix.features.registrations.booked_occurrences import BookingLookup
from veltrix.features.registrations.bounced_mail import BouncedMail
from veltrix.features.registrations.live.queue_position import WatchersByPartition
from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.features.registrations.order_rows.search_text import encrypt_texts
from veltrix.features.registrations.people import People
from veltrix.features.registrations.people_index import PeopleIndex
from veltrix.features.registrations.rows import RegistrationRows
from veltrix.features.registrations.text_search import TextSearch
from veltrix.features.series.passes.visits import VisitStore
from veltrix.features.series.records import SeriesStore
from veltrix.features.upgrades.refund_accounts import AccountsByRegistration
from veltrix.foundation.commands.cache_updates import CacheUpdates
from veltrix.foundation.commands.code_lookup import AccessCodeLookup
from veltrix.foundation.commands.consistent_reads import ConsistentReads
from veltrix.foundation.commands.decision_responses import DecisionResponses
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.gateway import CommandGateway
from veltrix.foundation.commands.intake import DemandEstimator
from veltrix.foundation.commands.key_reserve import KeyReserve
from veltrix.foundation.commands.mail_limit import MailLimit
from veltrix.foundation.commands.origins import Origins
from veltrix.foundation.commands.rush import RushDetector
from veltrix.foundation.commands.service_state import ServiceState
from veltrix.foundation.commands.settings import LiveSettings, Settings
from veltrix.foundation.commands.submitter import CommandSubmitter, RandomBytes
from veltrix.foundation.commands.waitlist_positions import WaitlistPositions
from veltrix.foundation.jobs.due_times import DueTimes
from veltrix.foundation.jobs.due_work import Retries
from veltrix.foundation.jobs.reactions import ReactionStore
from veltrix.foundation.jobs.stalls import Stalls
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.actors import ActorDirectory
from veltrix.foundation.records.answer_files import AnswerFileStore
from veltrix.foundation.records.audit_log import AuditLog
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.records.change_log import RecordChangeLog
from veltrix.foundation.records.creators import Creators
from veltrix.foundation.records.idempotency import IdempotencyKeys
from veltrix.foundation.records.locks import Locks
from veltrix.foundation.records.notes import NoteStore
from veltrix.foundation.records.presentations import PresentationStore
from veltrix.foundation.records.record_webhooks import RecordWebhooks
from veltrix.foundation.records.restores import RestoreStore
from veltrix.foundation.records.suspensions import Suspensions
from veltrix.foundation.records.withheld_mails import WithheldMailStore
from veltrix.foundation.spreadsheets.code_pages import CodePages
from veltrix.foundation.web.event_streams import StreamHub
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.meters import Meters
from veltrix.foundation.web.rate_limits import RateLimiter
from veltrix.foundation.web.routing import InProcessRouter
from veltrix.observability.tracing import Tracer
from veltrix.pages.console.access.member_directory import ConsoleMembers
from veltrix.pages.console.common.sessions import SignIns
from veltrix.ports.beacon import Beacon
from veltrix.ports.calibrator import Calibrator
from veltrix.ports.identity import IdentityProvider
from veltrix.ports.isolation import Isolation
from veltrix.ports.payment_books import FullPaymentProvider
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.registration import ConsolePorts, NotificationPorts, Ports
from veltrix.ports.system import Clock


@dataclass(frozen=True, slots=True)
class Externals:
    """The external dependencies of the registration service.

    An optional one is None if the process lacks it.
    """

    ports: Ports
    signer: Signer
    isolation: Isolation
    """Runs tasks such as parsing untrusted files in a separate process."""
    meters: Meters
    tracer: Tracer
    payment_providers: Mapping[str, FullPaymentProvider]
    notification: NotificationPorts
    console: ConsolePorts | None
    people: PeopleSearch | None
    """The search index. If None, people are searched in this process's memory."""
    calibrator: Calibrator | None = None
    beacon: Beacon | None = None
    """The public source of randomness for draws."""
    http_processes: int | None = None
    """The number of HTTP processes on this machine, or None in a cluster."""


class Stores:
    """The record stores that several features share."""

    def __init__(self, externals: Externals, base_url: str) -> None:
        ports, signer = externals.ports, externals.signer
        self.series = SeriesStore(ports, signer)
        self.visits = VisitStore(ports.documents, ports.entropy, signer)
        self.payments = payment_records(ports.documents, signer, ports.entropy)
        self.announced_refunds = AnnouncedRefunds(self.payments, ports.clock)
        # The simulated payment provider of test mode.
        self.test_provider = BuiltInTestProvider(
            ports.documents, ports.clock, ports.entropy, signer, base_url
        )
        self.payment_accounts = AccountStore(
            ports.documents,
            ports.clock,
            ports.entropy,
            signer,
            {**externals.payment_providers, TEST_MODE_PROVIDER: self.test_provider},
        )
        self.unaccounted = UnaccountedStore(ports.documents, ports.queries, signer, ports.entropy)
        self.answer_files = AnswerFileStore(ports, signer)
        self.notes = NoteStore(ports.documents, ports.vault, signer, ports.entropy)
        self.invitations = InvitationStore(ports.documents, signer, ports.entropy)
        self.memberships = MembershipStore(ports.documents, signer, ports.entropy, ports.clock)
        self.followers = FollowerStore(ports.documents, signer, ports.entropy, ports.clock)
        self.follow_settings = FollowSettingsStore(ports.documents, signer, ports.entropy, ports.clock)
        self.sale_alerts = SaleAlertStore(ports.documents, signer, ports.entropy, ports.clock)
        self.refund_accounts = RefundAccountStore(ports.documents, ports.vault, signer, ports.entropy)
        self.accounts_by_registration = AccountsByRegistration(
            ports.documents, ports.vault, signer, ports.entropy
        )
        self.unmatched_payments = UnmatchedPaymentStore(
            ports.documents, ports.queries, ports.vault, signer, ports.entropy
        )
        self.refund_files = RefundFileStore(ports.documents, signer, ports.entropy)
        self.bank_records = [
            *bank_records(ports.documents, ports.queries, ports.vault, signer, ports.entropy),
            self.accounts_by_registration.personal,
        ]
        self.changes = RecordChangeLog(ports, signer)
        self.restores = RestoreStore(ports.documents)
        self.lifted_suppressions = LiftedSuppressions(ports.documents, signer, ports.entropy)
        self.suspensions = Suspensions(ports.documents)
        self.statement_times = StatementTimeStore(ports.documents, signer, ports.entropy)
        self.unconfirmed_refunds = UnconfirmedRefunds(
            ports.documents, ports.queries, signer, ports.entropy, self.restores, self.refund_files
        )
        self.brandings = BrandingStore(ports.documents, signer, ports.entropy, ports.clock)
        self.presentations = PresentationStore(ports.documents, signer, ports.entropy, ports.clock)
        self.legal_texts = LegalTextStore(ports.documents, signer, ports.entropy, ports.clock)
        self.mail_accounts = MailAccountStore(ports.documents, signer, ports.entropy, ports.clock)
        self.message_barriers = MessageBarrierStore(ports.documents, signer, ports.entropy, ports.clock)
        self.withheld_mails = WithheldMailStore(ports.documents, signer, ports.entropy)
        self.locks = Locks(ports.documents, signer, ports.entropy, ports.clock)
        # Records the background work that keeps failing.
        self.stalls = Stalls(ports.documents, signer, ports.entropy, ports.clock)
        self.due_times = DueTimes(ports.documents, ports.clock)
        self.retries = Retries(self.stalls, self.due_times, ports.clock, ports.entropy)
        self.reactions = ReactionStore(ports, signer)


class Billing:
    """The services that keep invoices consistent with the journal (the record of charges and payments)."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        signer: Signer,
        event_cache: EventCache,
        system_commands: SystemCommands,
        retries: Retries,
        reactions: ReactionStore,
    ) -> None:
        self.prefixes = InvoicePrefixOperations(ports, signer, event_cache, system_commands)
        self.bills = Bills(OrderFinder(ports, signer, event_cache))
        self.reconciler = InvoiceReconciler(
            ports, signer, system_commands, self.bills, self.prefixes, retries, reactions
        )
        self.vat_corrections = VatCorrections(signer, event_cache, system_commands, retries, reactions)
        self.cancelled_events = CancelledEvents(
            ports, signer, event_cache, system_commands, retries, reactions
        )


class Foundation:
    """The infrastructure that all features share, constructed in dependency order."""

    def __init__(self, externals: Externals, settings: Settings) -> None:
        self.ports = ports = externals.ports
        self.signer = signer = externals.signer
        self.isolation, self.notification = externals.isolation, externals.notification
        self.meters, self.tracer, self.calibrator = externals.meters, externals.tracer, externals.calibrator
        self.beacon, self.http_processes = externals.beacon, externals.http_processes
        self.settings = LiveSettings(settings)
        self.state, self.router = ServiceState(), InProcessRouter()
        self.links = Links(signer, settings.base_url)
        self.stores = stores = Stores(externals, settings.base_url)
        self.code_pages = CodePages(stores.brandings, ports.queries)

        self.sign_ins: SignIns | None = None
        self.identity_provider: IdentityProvider | None = None
        if externals.console is not None:
            self.identity_provider = externals.console.identity_provider
            self.sign_ins = SignIns(
                externals.console.members, signer, ports.clock, ports.entropy, stores.series
            )
        self.actors = self._build_actors()
        self.creators = Creators(ports, signer)
        self.audit_log = AuditLog(ports, signer, self.actors)
        self.idempotency_keys = IdempotencyKeys(
            ports, signer, self.router, settings.body_max_bytes, settings.import_max_bytes
        )

        self.reads = ConsistentReads(ports.queries, ports.log)
        self.event_cache = EventCache(ports.queries, ports.vault, consistent_reads=self.reads)
        self.waitlists = WaitlistPositions(ports.queries)
        self.cache_updates = CacheUpdates(self.event_cache, self.waitlists)

        self.queue_watchers = WatchersByPartition(ports.log.identity.partitions, settings.stream_coalesce_s)
        self.stream_hub = StreamHub(settings.stream_clients_max, settings.stream_heartbeat_s, self.meters)
        self.demand = DemandEstimator()
        self.code_guess_limiter = _code_guesses(ports.clock, settings)
        self.access_codes = AccessCodeLookup(self.code_guess_limiter)
        self.proof_tokens, self.memberships = self._build_membership_checks()
        self.mail_states, self.deliverability = self._build_mail_checks()
        self._random_bytes = RandomBytes(ports.entropy)
        self.mailer, self.combined_mails = self._build_mailers()
        self.submitter = self._build_submitter(settings)
        self.rush = RushDetector(self.submitter.gateway, ports.clock)
        self.orders = _order_rows(ports, self.rush)
        self.people = self._build_people(externals.people)

        self.system_commands = SystemCommands(self.ports.clock, self.submitter.gateway)
        self.key_rotation = KeyRotation(
            self.ports, self.submitter, self.system_commands, self.stores.bank_records
        )
        self.booked_occurrences = BookingLookup(self.ports, self.signer, self.event_cache, self.stores.series)
        self.refund_accounts = self._build_refund_accounts()
        self.billing = self._build_billing()
        self.journal_balance = BalanceCheck(ports.journal, self.meters)
        self.journal = self._build_journal()
        # Queues the webhooks about records, which change without a fact.
        self.record_webhooks = RecordWebhooks(
            self.ports.clock, self.notification, stores.changes, stores.restores
        )
        self.registration_rows = RegistrationRows(self.ports.vault, self.signer, self.stores.notes)

    def _build_actors(self) -> ActorDirectory:
        """Build the directory of whoever can make a change: API keys, team members and door devices."""
        members = None if self.sign_ins is None else ConsoleMembers(self.sign_ins)
        devices = DoorDevices(self.ports.documents, self.ports.entropy, self.signer)
        return ActorDirectory(self.ports.access, members, devices)

    def _build_people(self, index: PeopleSearch | None) -> People:
        queries, vault = self.ports.queries, self.ports.vault
        texts = TextSearch(self.ports, self.orders, self.stores.notes)
        bounces = BouncedMail(self.notification, queries)
        return People(index or PeopleIndex(queries, vault), self.orders, bounces, texts, self.ports)

    def _build_membership_checks(self) -> tuple[ProofTokens, MembershipChecks]:
        tokens = ProofTokens(self.signer, self.ports.clock)
        return tokens, MembershipChecks(
            self.ports.clock, self.ports.queries, self.event_cache, self.stores.memberships, tokens
        )

    def _build_mail_checks(self) -> tuple[MailStates, DeliverabilityChecker]:
        states = MailStates(self.ports.clock, self.settings, self.stores.mail_accounts, self.notification)
        return states, DeliverabilityChecker(states, self.signer, self.notification)

    def _build_mailers(self) -> tuple[DirectMailer, CombinedMails]:
        mailer = DirectMailer(
            self.ports.clock,
            self.ports.entropy,
            self.signer,
            self._random_bytes,
            self.stores.brandings,
            self.notification,
            self.settings.current.base_url,
        )
        return mailer, CombinedMails(
            self.ports,
            self.notification.secret_key,
            self.links,
            self.event_cache,
            self.stores.brandings,
            self.deliverability,
            mailer,
        )

    def _build_journal(self) -> Journal:
        ports = self.ports
        rebookings = RebookingJobFinder(ports.documents, self.signer, ports.entropy)
        return Journal(
            ports.journal,
            ports.queries,
            ports.log.identity.partitions,
            FactConverter(ports.journal, rebookings),
            ports.clock,
            self.journal_balance.rows_stored,
        )

    def _build_billing(self) -> Billing:
        return Billing(
            self.ports,
            self.settings,
            self.signer,
            self.event_cache,
            self.system_commands,
            self.stores.retries,
            self.stores.reactions,
        )

    def _build_refund_accounts(self) -> RefundAccounts:
        return RefundAccounts(
            self.ports.queries,
            self.ports.vault,
            self.ports.clock,
            self.event_cache,
            self.booked_occurrences,
            self.stores.refund_accounts,
            self.stores.accounts_by_registration,
            self.stores.refund_files,
        )

    def _build_submitter(self, settings: Settings) -> CommandSubmitter:
        ports = self.ports
        # A stock of encryption keys for the personal data in new commands.
        reserve = KeyReserve(ports.vault, settings.key_block, settings.keys_reserved_low)
        gateway = CommandGateway(
            ports,
            self.links,
            self.settings,
            self.meters,
            self.tracer,
            on_fact=self.cache_updates.apply,
            on_progress=self.queue_watchers.on_progress,
            on_sweep=lambda: self.meters.gauge("keys_reserved", len(reserve)),
        )
        return CommandSubmitter(
            gateway,
            reserve,
            self._random_bytes,
            MailLimit(ports, self.settings, self.signer, self.combined_mails),
            DecisionResponses(
                ports.queries,
                ports.vault,
                self.signer,
                self.links,
                self.waitlists,
                self.event_cache,
                self.stores.notes,
            ),
            self.links,
            ports.clock,
            Origins(ports.vault, self.code_guess_limiter.address, self.mail_states.of),
        )


def _code_guesses(clock: Clock, settings: Settings) -> RateLimiter:
    """Build the limiter for how often a client may type a wrong access code."""
    per_s = 1 / limits.CODE_GUESS_S
    burst = limits.CODE_GUESSES_MAX
    return RateLimiter(clock, per_s, burst, settings.trusted_proxies, settings.rate_buckets, "codes ")


def _order_rows(ports: Ports, rush: RushDetector) -> OrderRows:
    encrypt = partial(encrypt_texts, ports.vault, ports.entropy)
    partitions = ports.log.identity.partitions
    return OrderRows(ports.order_rows, ports.queries, partitions, ports.clock, encrypt, rush.is_rush)
