"""Puts the console's pages together."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from veltrix.commands.core import Core
from veltrix.console.access.account import AccountPages
from veltrix.console.access.attempt_limits import Attempts
from veltrix.console.access.audit_log import AuditPages
from veltrix.console.access.identities import Identities
from veltrix.console.access.low_booking_alerts import SeriesWarnings
from veltrix.console.access.member_operations import MemberHandlers
from veltrix.console.access.openid import OpenIdPages
from veltrix.console.access.passkeys import Passkeys
from veltrix.console.access.sign_in_mails import SignInMails
from veltrix.console.access.sign_in_pages import Welcome
from veltrix.console.access.team import TeamPages
from veltrix.console.common.api import key_of
from veltrix.console.common.pages import ConsolePages
from veltrix.console.common.sessions import SignIns
from veltrix.console.door.helper_page import HelperPages
from veltrix.console.door.organizer_tab import DoorPages
from veltrix.console.event.event_list import EventListPages
from veltrix.console.event.import_columns import ImportPages
from veltrix.console.event.import_export import FilePages
from veltrix.console.event.jobs import JobPages
from veltrix.console.event.messages import MessagePages
from veltrix.console.event.overview import OverviewPages
from veltrix.console.event.past_attendees import NewsPages
from veltrix.console.event.printing import PrintPages
from veltrix.console.event.reports import ReportPages
from veltrix.console.money.accounting import BookPages
from veltrix.console.money.bank_refunds import BankRefundPages
from veltrix.console.money.invoices import InvoicePages
from veltrix.console.money.payment_account import PaymentAccountPages
from veltrix.console.money.payments import PaymentPages
from veltrix.console.money.statement_import import BankFilePages
from veltrix.console.organization.branding import BrandingPages
from veltrix.console.organization.mail_templates import MailTextPages
from veltrix.console.organization.suppressions import SuppressionPages
from veltrix.console.organization.webhooks import WebhookPages
from veltrix.console.organization.website import WebsitePages
from veltrix.console.people.add_person import AddPersonPages
from veltrix.console.people.people_list import PeoplePages
from veltrix.console.people.person import PersonPages
from veltrix.console.people.personal_data import PersonalDataPages
from veltrix.console.people.ticket_discontinuation import TicketEndingPages
from veltrix.console.setup.answer_retention import PrivacyPages
from veltrix.console.setup.copies import CopyPages
from veltrix.console.setup.new_event import NewEventPages
from veltrix.console.setup.opening import OpeningPages
from veltrix.console.setup.programme import ProgrammePages
from veltrix.console.setup.series import SeriesPages
from veltrix.console.setup.series_updates import LaterDatePages
from veltrix.console.setup.settings import SettingsPages
from veltrix.console.setup.share import SharePages
from veltrix.console.tickets.page import TicketPages
from veltrix.ports.access import ApiKey
from veltrix.ports.identity import IdentityProvider
from veltrix.ports.members import Members
from veltrix.web.routing import InProcessRouter

_ORGANIZATION: Final = (
    BrandingPages,
    PaymentAccountPages,
    InvoicePages,
    WebsitePages,
    MailTextPages,
    SuppressionPages,
    WebhookPages,
)
_SETTING_UP: Final = (NewEventPages, CopyPages, SeriesPages, LaterDatePages, OpeningPages, SettingsPages)


_MONEY: Final = (PaymentPages, BankRefundPages, BookPages, BankFilePages)


def console_of(
    members: Members, provider: IdentityProvider | None = None
) -> Callable[[Core, InProcessRouter], tuple[list[object], SeriesWarnings]]:
    """A function that makes the console's handlers for a registration service. With an identity provider,
    members can sign in with their account there."""

    def handlers(core: Core, router: InProcessRouter) -> tuple[list[object], SeriesWarnings]:
        sign_ins = SignIns(members, core.signer, core.ports.clock, core.ports.entropy)
        console = ConsolePages(core, sign_ins, router)
        core.actors.member_name = partial(_name, sign_ins)
        core.actors.session_key = partial(_key, sign_ins)
        sign_ins.dates_of_series = core.dates_of_series
        core.hand_over_dates = sign_ins.hand_over_dates
        mails = SignInMails(core, sign_ins, Attempts(core))
        passkeys = Passkeys(core, sign_ins)
        identities = Identities(core, sign_ins)
        openid = None if provider is None else OpenIdPages(console, identities, provider)
        access = [
            Welcome(console, mails, passkeys, openid),
            TeamPages(console),
            AccountPages(console, passkeys, identities, "" if provider is None else provider.name),
            MemberHandlers(core, sign_ins, mails),
            *([] if openid is None else [openid]),
        ]
        people = (
            PeoplePages,
            AddPersonPages,
            PersonPages,
            PersonalDataPages,
            PrivacyPages,
            AuditPages,
            PrintPages,
            ReportPages,
            TicketPages,
        )
        pages = (
            EventListPages,
            *_SETTING_UP,
            OverviewPages,
            DoorPages,
            HelperPages,
            FilePages,
            *_MONEY,
            NewsPages,
            MessagePages,
            SharePages,
            ProgrammePages,
        )
        background = (JobPages, ImportPages, TicketEndingPages)
        return [
            console,
            *access,
            *(each(console) for each in (*people, *pages, *_ORGANIZATION, *background)),
        ], SeriesWarnings(core, sign_ins, mails)

    return handlers


async def _key(sign_ins: SignIns, session: str) -> ApiKey | None:
    """The key with which the member of a session uses the API."""
    member = await sign_ins.member_in(session)
    return None if member is None else key_of(member)


async def _name(sign_ins: SignIns, member: str) -> str:
    """A member's name, or else their address; empty for somebody who is gone."""
    found = await sign_ins.members.member(member)
    profile = None if found is None else sign_ins.profile(found)
    return "" if profile is None else profile.name or profile.email
