"""Constructs the handlers of the organizers' console."""

from __future__ import annotations

from typing import Final

from veltrix.console.access.account import AccountPages
from veltrix.console.access.attempt_limits import AttemptLimiter
from veltrix.console.access.audit_log import AuditPages
from veltrix.console.access.identities import Identities
from veltrix.console.access.low_booking_alerts import SeriesWarnings
from veltrix.console.access.member_operations import MemberHandlers
from veltrix.console.access.notifications import NotificationPages, Subscribers
from veltrix.console.access.openid import OpenIdPages
from veltrix.console.access.passkeys import Passkeys
from veltrix.console.access.sign_in_mails import SignInMails
from veltrix.console.access.sign_in_pages import SignInPages
from veltrix.console.access.team import TeamPages
from veltrix.console.common.pages import ConsolePages
from veltrix.console.common.sessions import SignIns
from veltrix.console.creation.page import NewEventPages
from veltrix.console.door.box_office import BoxOfficePages
from veltrix.console.door.devices import Devices
from veltrix.console.door.helper_page import HelperPages
from veltrix.console.door.organizer_tab import DoorPages
from veltrix.console.door.scans import Scanner
from veltrix.console.event.days import DayPages
from veltrix.console.event.draw import DrawPages
from veltrix.console.event.event_list import EventListPages
from veltrix.console.event.import_columns import ImportPages
from veltrix.console.event.import_export import FilePages
from veltrix.console.event.jobs import JobPages
from veltrix.console.event.messages import MessagePages
from veltrix.console.event.overview import OverviewPages
from veltrix.console.event.past_attendees import NewsPages
from veltrix.console.event.plan import PlanPages
from veltrix.console.event.printing import PrintPages
from veltrix.console.event.reports import ReportPages
from veltrix.console.money.accounting import AccountingPages
from veltrix.console.money.bank_refunds import BankRefundPages
from veltrix.console.money.books import MonthlyBookPages
from veltrix.console.money.finances import FinancePages
from veltrix.console.money.invoice_settings import InvoiceSettingPages
from veltrix.console.money.invoices import InvoicePages
from veltrix.console.money.payment_account import PaymentAccountPages
from veltrix.console.money.payments import PaymentPages
from veltrix.console.money.statement_import import BankFilePages
from veltrix.console.money.unaccounted_payments import UnaccountedPages
from veltrix.console.organization.branding import BrandingPages
from veltrix.console.organization.mail_account import MailAccountPages
from veltrix.console.organization.mail_templates import MailTextPages
from veltrix.console.organization.restore import RestorePages
from veltrix.console.organization.saved_mails import SavedMailPages
from veltrix.console.organization.seller import SellerPages
from veltrix.console.organization.suppressions import SuppressionPages
from veltrix.console.organization.webhooks import WebhookPages
from veltrix.console.organization.website import WebsitePages
from veltrix.console.people.add_person import AddPersonPages
from veltrix.console.people.answer_files import AnswerFilePages
from veltrix.console.people.guest_list import GuestListPages
from veltrix.console.people.invitations import InvitationPages
from veltrix.console.people.people_list import PeoplePages
from veltrix.console.people.person import PersonPages
from veltrix.console.people.personal_data import PersonalDataPages
from veltrix.console.people.ticket_discontinuation import TicketDiscontinuationPages
from veltrix.console.series.options import SeriesOptionPages
from veltrix.console.series.recurrence_pages import RecurrencePages
from veltrix.console.series.tabs import SeriesTabs
from veltrix.console.setup.blank_forms import BlankFormPages
from veltrix.console.setup.cards import CardPages
from veltrix.console.setup.copies import CopyPages
from veltrix.console.setup.opening import OpeningPages
from veltrix.console.setup.presentation_texts import PresentationTextPages
from veltrix.console.setup.rescheduling import PostponePages
from veltrix.console.setup.series_updates import LaterDatePages
from veltrix.console.setup.settings import SettingsPages
from veltrix.console.setup.share import SharePages
from veltrix.console.setup.translations import TranslationPages
from veltrix.console.tickets.hall_pages import HallPages
from veltrix.console.tickets.inactive_codes import InactiveCodePages
from veltrix.console.tickets.page import TicketPages
from veltrix.console.tickets.slot_pages import SlotPages
from veltrix.console.tickets.vat import VatPages
from veltrix.domain.identifiers import EVENT
from veltrix.door.access import DoorAccess
from veltrix.jobs.runner import JobRunner
from veltrix.messaging.direct_mails import DirectMailer
from veltrix.organizers.record_copies import RecordCopier
from veltrix.records.store import RecordStore
from veltrix.server.wiring.foundation import Foundation

_PAGES: Final = (
    # people
    PeoplePages,
    GuestListPages,
    PersonalDataPages,
    TicketDiscontinuationPages,
    InvitationPages,
    # setting events up
    RecurrencePages,
    SeriesTabs,
    SeriesOptionPages,
    NewEventPages,
    PostponePages,
    InactiveCodePages,
    LaterDatePages,
    OpeningPages,
    BlankFormPages,
    TranslationPages,
    CardPages,
    PresentationTextPages,
    SettingsPages,
    TicketPages,
    SharePages,
    DayPages,
    SlotPages,
    HallPages,
    # running events
    AnswerFilePages,
    VatPages,
    EventListPages,
    PrintPages,
    ReportPages,
    FilePages,
    ImportPages,
    NewsPages,
    MessagePages,
    JobPages,
    PlanPages,
    DrawPages,
    # money
    FinancePages,
    PaymentPages,
    BankRefundPages,
    AccountingPages,
    BankFilePages,
    PaymentAccountPages,
    InvoicePages,
    InvoiceSettingPages,
    MonthlyBookPages,
    UnaccountedPages,
    RestorePages,
    # the organization
    AuditPages,
    BrandingPages,
    WebsitePages,
    MailTextPages,
    SuppressionPages,
    WebhookPages,
    SellerPages,
    MailAccountPages,
    NotificationPages,
)
"""The handlers that take only `ConsolePages`."""


class Console:
    """The handlers of the organizers' web console, including OpenID sign-in if a provider is configured."""

    def __init__(
        self,
        base: Foundation,
        sign_ins: SignIns,
        door: DoorAccess,
        mailer: DirectMailer,
        jobs: JobRunner,
        copier: RecordCopier,
    ) -> None:
        provider = base.identity_provider
        console = _console_pages(base, sign_ins, jobs)
        devices = Devices(console, base.event_cache, door)
        # Helpers are the door staff who check attendees in with their own devices.
        helpers = HelperPages(
            console,
            base.ports.queries,
            base.links,
            base.event_cache,
            base.stores.payment_accounts,
            devices,
            Scanner(base.ports.queries, devices),
        )
        mails = _sign_in_mails(base, sign_ins, mailer)
        passkeys = _passkeys(base, sign_ins)
        identities = Identities(
            base.ports.documents, base.ports.clock, base.ports.entropy, base.signer, sign_ins
        )
        openid = (
            None
            if provider is None
            else OpenIdPages(console, base.signer, base.submitter.random_bytes, identities, provider)
        )
        self.low_booking_alerts = SeriesWarnings(base.ports.clock, base.settings, sign_ins, mails)
        self.subscribers = Subscribers(sign_ins, mails)
        self.handlers: list[object] = [
            console,
            SignInPages(console, base.ports.queries, base.ports.access, mails, passkeys, openid),
            AccountPages(console, passkeys, identities, "" if provider is None else provider.name),
            MemberHandlers(
                base.ports.documents,
                base.ports.clock,
                base.settings,
                base.event_cache,
                base.stores.series,
                sign_ins,
                mails,
                base.creators,
            ),
            TeamPages(console, passkeys, identities),
            OverviewPages(console, base.event_cache),
            PersonPages(console, base.ports.queries),
            AddPersonPages(console, base.ports.queries),
            DoorPages(console, base.event_cache, devices, helpers),
            helpers,
            BoxOfficePages(console, base.ports.queries, base.links, base.stores.payment_accounts, devices),
            *([] if openid is None else [openid]),
            CopyPages(console, copier, base.stores.presentations),
            SavedMailPages(console, base.notification),
            *(pages(console) for pages in _PAGES),
        ]


def _passkeys(base: Foundation, sign_ins: SignIns) -> Passkeys:
    return Passkeys(
        base.ports.documents,
        base.ports.clock,
        base.ports.entropy,
        base.settings,
        base.signer,
        base.submitter.random_bytes,
        sign_ins,
    )


def _sign_in_mails(base: Foundation, sign_ins: SignIns, mailer: DirectMailer) -> SignInMails:
    return SignInMails(
        base.settings,
        base.code_guess_limiter,
        mailer,
        base.notification,
        sign_ins,
        AttemptLimiter(base.ports.documents, base.ports.clock, base.ports.entropy, base.signer),
        base.mail_states,
        base.stores.brandings,
    )


def _console_pages(base: Foundation, sign_ins: SignIns, jobs: JobRunner) -> ConsolePages:
    async def has_rules(event_id: str, version: int) -> bool:
        # The console also edits a series like an event. A series has no partition, so the first one answers.
        partition = (await base.event_cache.find(event_id)).partition if event_id.startswith(EVENT) else 0
        return await base.submitter.gateway.has_rules(partition, version)

    return ConsolePages(
        base.ports,
        base.settings,
        base.submitter.random_bytes,
        base.stores.series,
        base.stores.brandings,
        sign_ins,
        base.router,
        base.mail_states,
        jobs,
        has_rules,
        RecordStore(base.ports.documents, base.signer, base.ports.entropy, "outdated-translation", str),
        {name: provider.traits for name, provider in base.stores.payment_accounts.providers.items()},
    )
