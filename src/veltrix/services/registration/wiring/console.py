"""Constructs the handlers of the organizers' console."""

from __future__ import annotations

from typing import Final

from veltrix.features.door.access import DoorAccess
from veltrix.features.invoices.issuer import InvoiceDetailsOperations
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.features.organizers.record_copies import RecordCopier
from veltrix.foundation.jobs.runner import JobRunner
from veltrix.foundation.records.store import RecordStore
from veltrix.pages.console.access.account import AccountPages
from veltrix.pages.console.access.attempt_limits import AttemptLimiter
from veltrix.pages.console.access.audit_log import AuditPages
from veltrix.pages.console.access.identities import Identities
from veltrix.pages.console.access.low_booking_alerts import SeriesWarnings
from veltrix.pages.console.access.member_operations import MemberHandlers
from veltrix.pages.console.access.notifications import NotificationPages, Subscribers
from veltrix.pages.console.access.openid import OpenIdPages
from veltrix.pages.console.access.passkeys import Passkeys
from veltrix.pages.console.access.sign_in_mails import SignInMails
from veltrix.pages.console.access.sign_in_pages import SignInPages
from veltrix.pages.console.access.team import TeamPages
from veltrix.pages.console.common.pages import ConsolePages
from veltrix.pages.console.common.sessions import SignIns
from veltrix.pages.console.creation.page import NewEventPages
from veltrix.pages.console.door.box_office import BoxOfficePages
from veltrix.pages.console.door.class_list import ClassListPages
from veltrix.pages.console.door.devices import Devices
from veltrix.pages.console.door.helper_page import HelperPages
from veltrix.pages.console.door.organizer_tab import DoorPages
from veltrix.pages.console.door.scans import Scanner
from veltrix.pages.console.event.days import DayPages
from veltrix.pages.console.event.draw import DrawPages
from veltrix.pages.console.event.event_list import EventListPages
from veltrix.pages.console.event.import_columns import ImportPages
from veltrix.pages.console.event.import_export import FilePages
from veltrix.pages.console.event.jobs import JobPages
from veltrix.pages.console.event.messages import MessagePages
from veltrix.pages.console.event.overview import OverviewPages
from veltrix.pages.console.event.past_attendees import NewsPages
from veltrix.pages.console.event.plan import PlanPages
from veltrix.pages.console.event.printing import PrintPages
from veltrix.pages.console.event.reports import ReportPages
from veltrix.pages.console.followers.page import FollowerPages
from veltrix.pages.console.memberships.importing import MembershipImportPages
from veltrix.pages.console.memberships.lists import MembershipListPages
from veltrix.pages.console.money.accounting import AccountingPages
from veltrix.pages.console.money.bank_refunds import BankRefundPages
from veltrix.pages.console.money.books import MonthlyBookPages
from veltrix.pages.console.money.finances import FinancePages
from veltrix.pages.console.money.invoice_settings import InvoiceSettingPages
from veltrix.pages.console.money.invoices import InvoicePages
from veltrix.pages.console.money.payment_account import PaymentAccountPages
from veltrix.pages.console.money.payments import PaymentPages
from veltrix.pages.console.money.statement_import import BankFilePages
from veltrix.pages.console.money.unaccounted_payments import UnaccountedPages
from veltrix.pages.console.organization.branding import BrandingPages
from veltrix.pages.console.organization.mail_account import MailAccountPages
from veltrix.pages.console.organization.mail_templates import MailTextPages
from veltrix.pages.console.organization.name_expiry import NameExpiryPages
from veltrix.pages.console.organization.restore import RestorePages
from veltrix.pages.console.organization.saved_mails import SavedMailPages
from veltrix.pages.console.organization.seller import SellerPages
from veltrix.pages.console.organization.suppressions import SuppressionPages
from veltrix.pages.console.organization.webhooks import WebhookPages
from veltrix.pages.console.organization.website import WebsitePages
from veltrix.pages.console.people.add_person import AddPersonPages
from veltrix.pages.console.people.all_people import AllPeoplePages
from veltrix.pages.console.people.answer_files import AnswerFilePages
from veltrix.pages.console.people.guest_list import GuestListPages
from veltrix.pages.console.people.invitations import InvitationPages
from veltrix.pages.console.people.news import OrganizationNewsPages
from veltrix.pages.console.people.people_list import PeoplePages
from veltrix.pages.console.people.person import PersonPages
from veltrix.pages.console.people.personal_data import PersonalDataPages
from veltrix.pages.console.people.ticket_discontinuation import TicketDiscontinuationPages
from veltrix.pages.console.reports.page import SalesReportPages
from veltrix.pages.console.series.closure_pages import ClosurePages
from veltrix.pages.console.series.options import SeriesOptionPages
from veltrix.pages.console.series.recurrence_pages import RecurrencePages
from veltrix.pages.console.series.tabs import SeriesTabs
from veltrix.pages.console.setup.blank_forms import BlankFormPages
from veltrix.pages.console.setup.cards import CardPages
from veltrix.pages.console.setup.copies import CopyPages
from veltrix.pages.console.setup.opening import OpeningPages
from veltrix.pages.console.setup.presentation_texts import PresentationTextPages
from veltrix.pages.console.setup.rescheduling import PostponePages
from veltrix.pages.console.setup.series_updates import LaterDatePages
from veltrix.pages.console.setup.settings import SettingsPages
from veltrix.pages.console.setup.share import SharePages
from veltrix.pages.console.setup.translations import TranslationPages
from veltrix.pages.console.tickets.entry_hours import EntryHourPages
from veltrix.pages.console.tickets.hall_pages import HallPages
from veltrix.pages.console.tickets.inactive_codes import InactiveCodePages
from veltrix.pages.console.tickets.page import TicketPages
from veltrix.pages.console.tickets.slot_pages import SlotPages
from veltrix.pages.console.tickets.vat import VatPages
from veltrix.services.registration.wiring.foundation import Foundation

_PAGES: Final = (
    # people
    AllPeoplePages,
    MembershipListPages,
    MembershipImportPages,
    FollowerPages,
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
    ClosurePages,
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
    EntryHourPages,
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
    OrganizationNewsPages,
    JobPages,
    PlanPages,
    DrawPages,
    # money
    FinancePages,
    SalesReportPages,
    PaymentPages,
    BankRefundPages,
    AccountingPages,
    BankFilePages,
    PaymentAccountPages,
    InvoiceSettingPages,
    MonthlyBookPages,
    UnaccountedPages,
    RestorePages,
    # the organization
    AuditPages,
    BrandingPages,
    WebsitePages,
    MailTextPages,
    NameExpiryPages,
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
        invoice_details: InvoiceDetailsOperations,
    ) -> None:
        provider = base.identity_provider
        console = _console_pages(base, sign_ins, jobs)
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
        self.subscribers = Subscribers(sign_ins, mails, base.stores.suspensions)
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
            InvoicePages(console, invoice_details),
            *_door_pages(base, console, door),
            *([] if openid is None else [openid]),
            CopyPages(console, copier, base.stores.presentations),
            SavedMailPages(console, base.notification),
            *(pages(console) for pages in _PAGES),
        ]


def _door_pages(base: Foundation, console: ConsolePages, door: DoorAccess) -> list[object]:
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
    return [
        DoorPages(console, base.event_cache, devices, helpers),
        ClassListPages(console, base.event_cache),
        helpers,
        BoxOfficePages(console, base.ports.queries, base.links, base.stores.payment_accounts, devices),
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
        RecordStore(base.ports.documents, base.signer, base.ports.entropy, "outdated-translation", str),
        {name: provider.traits for name, provider in base.stores.payment_accounts.providers.items()},
        lambda: base.submitter.gateway.append_health.can_append,
        base.stores.suspensions,
        base.stores.memberships.lists,
    )
